import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttException;

/** Passes its handler to subscribe(), as the manual warns not to. Arguments: PORT FILTER. */
final class PahoListener {
  public static void main(String[] args) throws MqttException {
    var client = new MqttClient("tcp://127.0.0.1:" + args[0], MqttClient.generateClientId(), null);
    client.connect();
    client.subscribe(args[1], 1, (topic, message) -> System.out.println("done " + message));
  }
}
