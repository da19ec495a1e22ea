import java.util.UUID;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttClient;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

/** Paho for MQTT 5.0, with a clean session and a random id. It exits if it is disconnected. */
record Paho5Worker(MqttClient client, Ledger ledger) implements MqttCallback {
  public static void main(String[] args) throws MqttException {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> System.exit(1));
    var client = new MqttClient("tcp://127.0.0.1:" + args[0], UUID.randomUUID().toString(), null);
    client.setManualAcks(true); // or Paho acknowledges a job whose handler has thrown
    client.setCallback(new Paho5Worker(client, new Ledger(args[4])));
    client.connect();
    client.subscribe(args[3], Integer.parseInt(args[2]));
  }

  @Override
  public void messageArrived(String topic, MqttMessage message) throws MqttException {
    ledger.write(topic);
    client.messageArrivedComplete(message.getId(), message.getQos());
  }

  @Override
  public void disconnected(MqttDisconnectResponse response) {
    System.exit(1);
  }

  @Override
  public void mqttErrorOccurred(MqttException error) {}

  @Override
  public void deliveryComplete(IMqttToken token) {}

  @Override
  public void connectComplete(boolean reconnect, String url) {}

  @Override
  public void authPacketArrived(int code, MqttProperties properties) {}
}
