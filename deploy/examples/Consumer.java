import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttCallback;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;

/**
 * A member of two shared groups. It processes four messages at a time and
 * acknowledges each when its work is done. If the program dies, its
 * unacknowledged messages go to another member.
 *
 * <p>With Paho (Maven: org.eclipse.paho:org.eclipse.paho.client.mqttv3:1.2.5):
 *
 * <pre>java -cp PAHO.jar Consumer.java tcp://127.0.0.1:1883 worker-1</pre>
 */
public final class Consumer implements MqttCallback {
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    private static final int[] QOS = {1, 1};

    private final ExecutorService workers = Executors.newFixedThreadPool(4);
    private final MqttClient client;

    private Consumer(String url, String id) throws MqttException {
        client = new MqttClient(url, id, new MemoryPersistence());
        client.setManualAcks(true);
        // Use one callback. A listener for a filter would wait for topics that
        // begin with "$share/" and never receive a message.
        client.setCallback(this);
        MqttConnectOptions options = new MqttConnectOptions();
        options.setCleanSession(false); // makes the groups durable
        options.setAutomaticReconnect(true);
        client.connect(options);
        client.subscribe(FILTERS, QOS);
    }

    public static void main(String[] words) throws MqttException {
        new Consumer(words[0], words[1]);
    }

    @Override
    public void messageArrived(String topic, MqttMessage message) {
        workers.execute(() -> handle(topic, message));
    }

    private void handle(String topic, MqttMessage message) {
        String what = topic + " " + message;
        System.out.println("begin " + what);
        try {
            work(message.toString());
            client.messageArrivedComplete(message.getId(), message.getQos());
            System.out.println("done " + what);
        } catch (InterruptedException | MqttException e) {
            System.out.println("failed " + what + ": " + e); // not acknowledged
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }

    @Override
    public void connectionLost(Throwable why) {
        System.out.println("lost " + why); // the library reconnects
    }

    @Override
    public void deliveryComplete(IMqttDeliveryToken token) {}
}
