import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.fusesource.mqtt.client.BlockingConnection;
import org.fusesource.mqtt.client.MQTT;
import org.fusesource.mqtt.client.Message;
import org.fusesource.mqtt.client.QoS;
import org.fusesource.mqtt.client.Topic;

/**
 * A member of two shared groups. It processes one job at a time, and
 * acknowledges it when the work is done. If the program dies, its jobs go to
 * another member.
 *
 * <p>While it works, it extends ack_timeout_s. On SIGTERM or SIGINT it
 * unsubscribes, finishes the jobs that it was sent, and exits. Declare the
 * groups, so that they keep their messages when the last member has
 * unsubscribed:
 *
 * <pre>avocetctl groups set '$queue/jobs' ack_timeout_s=30
 * avocetctl groups set '$share/mail/orders/+' ack_timeout_s=30</pre>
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
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    private static final int EXTEND_INTERVAL_S = 1; // well below ack_timeout_s

    private final ExecutorService worker = Executors.newSingleThreadExecutor();
    private final CountDownLatch finished = new CountDownLatch(1);
    private final BlockingConnection connection;
    private volatile boolean stopping;
    private boolean unsubscribed;

    private FusesourceConsumer(String url, String id) throws Exception {
        MQTT mqtt = new MQTT();
        mqtt.setHost(url);
        mqtt.setClientId(id);
        mqtt.setVersion("3.1.1");
        mqtt.setCleanSession(false); // makes the groups durable
        connection = mqtt.blockingConnection();
        connection.connect();
    }

    public static void main(String[] args) throws Exception {
        FusesourceConsumer consumer = new FusesourceConsumer(args[0], args[1]);
        Runtime.getRuntime().addShutdownHook(new Thread(consumer::stop));
        try {
            consumer.run();
        } finally { // after an exception, the job is redelivered
            consumer.worker.shutdownNow();
            consumer.finished.countDown();
        }
    }

    private void run() throws Exception {
        connection.subscribe(Arrays.stream(FILTERS)
                                 .map(f -> new Topic(f, QoS.AT_LEAST_ONCE))
                                 .toArray(Topic[]::new));
        while (!stopping) {
            handleNext();
        }
        leave();
        while (handleNext()) {
            // UNSUBACK follows the last job, so the library has them all.
        }
        connection.disconnect();
    }

    private void leave() throws Exception {
        if (!unsubscribed) {
            connection.unsubscribe(FILTERS);
            unsubscribed = true;
        }
    }

    private void stop() {
        stopping = true;
        try {
            finished.await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Returns false if no job has arrived. */
    private boolean handleNext() throws Exception {
        Message message = connection.receive(200, TimeUnit.MILLISECONDS);
        if (message == null) {
            return false;
        }
        String payload =
            new String(message.getPayload(), StandardCharsets.UTF_8);
        String label = message.getTopic() + " " + payload;
        System.out.println("begin " + label);
        extendUntilDone(worker.submit(() -> {
            work(payload);
            return null;
        }));
        if (stopping) {
            leave(); // first, or the acknowledgement would fetch another job
        }
        message.ack();
        System.out.println("done " + label);
        return true;
    }

    private void extendUntilDone(Future<?> job) throws Exception {
        while (true) {
            try {
                job.get(EXTEND_INTERVAL_S, TimeUnit.SECONDS);
                return;
            } catch (TimeoutException e) { // empty: all jobs of this client
                connection.publish("$job/extend", new byte[0],
                                   QoS.AT_MOST_ONCE, false);
            }
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }
}
