import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttCallbackExtended;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;

/**
 * Publishes a result in each job, and waits for its PUBACK. A job's payload is its duration in
 * milliseconds. The arguments are the nodes' URLs.
 */
record PahoStage(MqttClient client) implements MqttCallbackExtended {
  public static void main(String[] urls) throws MqttException {
    var client = new MqttClient(urls[0], MqttClient.generateClientId(), null);
    var options = new MqttConnectOptions();
    options.setServerURIs(urls);
    options.setAutomaticReconnect(true);
    client.setCallback(new PahoStage(client));
    client.connect(options);
  }

  @Override
  public void connectComplete(boolean reconnect, String url) {
    try {
      client.subscribe("$queue/jobs", 1);
    } catch (MqttException e) {
      System.err.println("cannot subscribe at " + url + ": " + e);
    }
  }

  @Override
  public void messageArrived(String topic, MqttMessage job) throws Exception {
    Thread.sleep(Long.parseLong(job.toString()));
    client.publish("results", job.getPayload(), 1, false);
  }

  @Override
  public void connectionLost(Throwable cause) {
    System.err.println("disconnected: " + cause);
  }

  @Override
  public void deliveryComplete(IMqttDeliveryToken token) {}
}
