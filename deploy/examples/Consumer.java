import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttAsyncClient;
import org.eclipse.paho.client.mqttv3.MqttCallbackExtended;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;

/**
 * A member of two shared groups. It processes four jobs at a time, and
 * acknowledges each when its work is done. If the program dies, its jobs go to
 * another member.
 *
 * <p>While it works, it extends ack_timeout_s. On SIGTERM or SIGINT it
 * unsubscribes, finishes the jobs that it was sent, and exits. Declare the
 * groups, so that they keep their messages when the last member has
 * unsubscribed:
 *
 * <pre>avocetctl groups set '$queue/jobs' prefetch=4 ack_timeout_s=30
 * avocetctl groups set '$share/mail/orders/+' prefetch=4 ack_timeout_s=30</pre>
 *
 * <p>With Paho (Maven: org.eclipse.paho:org.eclipse.paho.client.mqttv3:1.2.5):
 *
 * <pre>java -cp PAHO.jar Consumer.java tcp://127.0.0.1:1883 worker-1</pre>
 *
 * <p>For failover, give the URLs of all nodes, joined by commas.
 */
public final class Consumer implements MqttCallbackExtended {
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    private static final int[] QOS = {1, 1};
    private static final int EXTEND_INTERVAL_S = 1; // well below ack_timeout_s
    private static final int REPLY_TIMEOUT_MS = 10_000;

    private final ExecutorService workers = Executors.newFixedThreadPool(4);
    private final AtomicInteger unfinished = new AtomicInteger();
    private final AtomicInteger lostConnections = new AtomicInteger();
    private final MqttAsyncClient client;
    private volatile boolean stopping;

    private Consumer(String[] urls, String id) throws MqttException {
        client = new MqttAsyncClient(urls[0], id, new MemoryPersistence());
        client.setManualAcks(true);
        // Use one callback. A listener for a filter would wait for topics that
        // begin with "$share/" and never receive a message.
        client.setCallback(this);
        MqttConnectOptions options = new MqttConnectOptions();
        options.setServerURIs(urls);
        options.setCleanSession(false); // makes the groups durable
        options.setAutomaticReconnect(true);
        Runtime.getRuntime().addShutdownHook(new Thread(this::stop));
        client.connect(options).waitForCompletion();
    }

    public static void main(String[] args) throws MqttException {
        Consumer consumer = new Consumer(args[0].split(","), args[1]);
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(
            consumer::extend, 0, EXTEND_INTERVAL_S, TimeUnit.SECONDS);
    }

    @Override
    public void connectComplete(boolean reconnect, String url) {
        try {
            if (!stopping) {
                client.subscribe(FILTERS, QOS);
            }
        } catch (MqttException e) { // repeated on the next connection
            System.err.println("cannot subscribe: " + e);
        }
    }

    @Override
    public void messageArrived(String topic, MqttMessage message) {
        int connection = lostConnections.get();
        unfinished.incrementAndGet();
        workers.execute(() -> handle(topic, message, connection));
    }

    private void handle(String topic, MqttMessage message, int connection) {
        String what = topic + " " + message;
        System.out.println("begin " + what);
        try {
            work(message.toString());
            // On a later connection, the packet id may belong to another job.
            if (connection == lostConnections.get()) {
                client.messageArrivedComplete(message.getId(), message.getQos());
            }
            System.out.println("done " + what);
        } catch (MqttException e) { // the job is redelivered
            System.err.println("cannot acknowledge " + what + ": " + e);
        } catch (InterruptedException | RuntimeException e) {
            // Exit, or extend() would keep the failed job from being retried.
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        } finally {
            unfinished.decrementAndGet();
        }
    }

    private void extend() {
        try {
            if (unfinished.get() > 0) { // empty: all jobs of this client
                client.publish("$job/extend", new byte[0], 0, false);
            }
        } catch (MqttException e) {
            System.err.println("cannot extend: " + e);
        }
    }

    private void stop() {
        stopping = true;
        try {
            client.unsubscribe(FILTERS).waitForCompletion(REPLY_TIMEOUT_MS);
            do { // the library can report UNSUBACK before the last jobs
                Thread.sleep(200);
            } while (unfinished.get() > 0);
            client.disconnect(REPLY_TIMEOUT_MS).waitForCompletion();
        } catch (InterruptedException | MqttException e) {
            System.err.println("cannot stop gracefully: " + e);
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }

    @Override
    public void connectionLost(Throwable why) {
        lostConnections.incrementAndGet();
        System.out.println("lost " + why); // the library reconnects
    }

    @Override
    public void deliveryComplete(IMqttDeliveryToken token) {}
}
