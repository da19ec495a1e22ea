import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttCallback;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;

/** Paho for MQTT 3.1.1, with a clean session and a random id. It exits if it is disconnected. */
record Paho3Worker(Ledger ledger) implements MqttCallback {
  public static void main(String[] args) throws MqttException {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> System.exit(1));
    var client = new MqttClient("tcp://127.0.0.1:" + args[0], MqttClient.generateClientId(), null);
    client.setCallback(new Paho3Worker(new Ledger(args[4])));
    client.connect();
    client.subscribe(args[3], Integer.parseInt(args[2]));
  }

  @Override
  public void messageArrived(String topic, MqttMessage message) {
    ledger.write(topic);
  }

  @Override
  public void connectionLost(Throwable cause) {
    System.exit(1);
  }

  @Override
  public void deliveryComplete(IMqttDeliveryToken token) {}
}
