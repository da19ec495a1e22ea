import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;

/** HiveMQ's client, with manual acknowledgement. It exits if a job or the connection fails. */
final class HivemqWorker {
  public static void main(String[] args) throws InterruptedException {
    var client = Mqtt5Client.builder().serverHost("127.0.0.1").serverPort(Integer.parseInt(args[0]))
        .buildBlocking();
    try {
      var jobs = client.publishes(MqttGlobalPublishFilter.ALL, true);
      client.connect();
      client.subscribeWith().topicFilter(args[3]).qos(MqttQos.AT_LEAST_ONCE).send();
      while (true) {
        Mqtt5Publish job = jobs.receive();
        new Ledger(args[4]).write(job.getTopic().toString());
        job.acknowledge();
      }
    } finally {
      System.exit(1);
    }
  }
}
