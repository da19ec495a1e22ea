import java.nio.charset.StandardCharsets;
import org.fusesource.mqtt.client.BlockingConnection;
import org.fusesource.mqtt.client.MQTT;
import org.fusesource.mqtt.client.Message;
import org.fusesource.mqtt.client.QoS;
import org.fusesource.mqtt.client.Topic;

/**
 * A member of two shared groups. It processes one message at a time and
 * acknowledges it when the work is done. If the program dies, its
 * unacknowledged messages go to another member.
 *
 * <p>It uses FuseSource's client (Debian: libmqtt-client-java; Maven:
 * org.fusesource.mqtt-client:mqtt-client:1.16), which reconnects by itself:
 *
 * <pre>java -cp JARS FusesourceConsumer.java tcp://127.0.0.1:1883 worker-1</pre>
 *
 * <p>On Debian, JARS are mqtt-client.jar, hawtbuf.jar, hawtdispatch.jar and
 * hawtdispatch-transport.jar in /usr/share/java, joined by colons.
 */
public final class FusesourceConsumer {
    private static final Topic[] FILTERS = {
        new Topic("$queue/jobs", QoS.AT_LEAST_ONCE),
        new Topic("$share/mail/orders/+", QoS.AT_LEAST_ONCE),
    };

    private FusesourceConsumer() {}

    public static void main(String[] args) throws Exception {
        MQTT mqtt = new MQTT();
        mqtt.setHost(args[0]);
        mqtt.setClientId(args[1]);
        mqtt.setVersion("3.1.1");
        mqtt.setCleanSession(false); // makes the groups durable
        BlockingConnection connection = mqtt.blockingConnection();
        connection.connect();
        connection.subscribe(FILTERS);
        while (true) {
            Message message = connection.receive();
            String payload =
                new String(message.getPayload(), StandardCharsets.UTF_8);
            String label = message.getTopic() + " " + payload;
            System.out.println("begin " + label);
            work(payload);
            message.ack();
            System.out.println("done " + label);
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }
}
