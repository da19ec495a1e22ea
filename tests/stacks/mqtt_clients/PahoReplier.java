import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttCallback;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;

/**
 * A consumer with a client id of its own, which publishes a reply in each job. The arguments are
 * the port, the subscription, the QoS, and a job's duration in milliseconds.
 */
record PahoReplier(MqttClient client, long jobMs) implements MqttCallback {
  public static void main(String[] args) throws MqttException {
    var client = new MqttClient("tcp://127.0.0.1:" + args[0], "billing-1", null);
    client.setCallback(new PahoReplier(client, Long.parseLong(args[3])));
    client.connect();
    client.subscribe(args[1], Integer.parseInt(args[2]));
  }

  @Override
  public void messageArrived(String topic, MqttMessage job) throws Exception {
    System.out.println("began " + job);
    Thread.sleep(jobMs);
    client.publish("replies", job.getPayload(), job.getQos(), false);
    System.out.println("done " + job);
  }

  @Override
  public void connectionLost(Throwable cause) {
    System.err.println("disconnected: " + cause);
  }

  @Override
  public void deliveryComplete(IMqttDeliveryToken token) {}
}
