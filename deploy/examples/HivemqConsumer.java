import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A member of two shared groups. It processes one job at a time, and
 * acknowledges it when the work is done. If the program dies, its jobs go to
 * another member. A job that fails is not acknowledged, and times out.
 *
 * <p>While it works, it extends ack_timeout_s. On SIGTERM or SIGINT it
 * unsubscribes, finishes the jobs that it was sent, and exits. Declare the
 * groups, so that they keep their messages when the last member has
 * unsubscribed:
 *
 * <pre>
 * avocetctl groups set '$queue/jobs' prefetch=2 ack_timeout_s=30 max_deliveries=5
 * avocetctl groups set '$share/mail/orders/+' prefetch=2 ack_timeout_s=30 max_deliveries=5
 * </pre>
 *
 * <p>With HiveMQ's client (Maven: com.hivemq:hivemq-mqtt-client:1.3.15):
 *
 * <pre>java -cp JARS HivemqConsumer.java tcp://127.0.0.1:1883 worker-1</pre>
 */
public final class HivemqConsumer {
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    private static final int EXTEND_INTERVAL_S = 1; // well below ack_timeout_s
    private static final int REPLY_TIMEOUT_S = 10;
    private static final int SESSION_EXPIRY_S = 3600;

    private final ExecutorService worker = Executors.newSingleThreadExecutor();
    private final AtomicInteger unfinished = new AtomicInteger();
    // By identity, because two jobs with the same content are equal.
    private final Set<Mqtt5Publish> unacknowledged =
        Collections.newSetFromMap(new IdentityHashMap<>());
    private final Mqtt5AsyncClient client;

    private HivemqConsumer(URI url, String id) {
        client = Mqtt5Client.builder()
                     .serverHost(url.getHost())
                     .serverPort(url.getPort())
                     .identifier(id)
                     .automaticReconnectWithDefaultConfig()
                     .addDisconnectedListener(context -> releaseAll())
                     .buildAsync();
    }

    public static void main(String[] args) {
        new HivemqConsumer(URI.create(args[0]), args[1]).start();
    }

    private void start() {
        // Use one callback. A subscription's own callback does not get the jobs
        // of "$queue/...", and the library acknowledges and discards them.
        client.publishes(MqttGlobalPublishFilter.ALL, this::accept,
                         Runnable::run, true); // true: acknowledge manually
        client.connectWith()
            .cleanStart(false)
            .sessionExpiryInterval(SESSION_EXPIRY_S) // makes the groups durable
            .send()
            .join();
        Runtime.getRuntime().addShutdownHook(new Thread(this::stop));
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(
            this::extend, 0, EXTEND_INTERVAL_S, TimeUnit.SECONDS);
        for (String filter : FILTERS) {
            client.subscribeWith()
                .topicFilter(filter)
                .qos(MqttQos.AT_LEAST_ONCE)
                .send();
        }
    }

    private synchronized void accept(Mqtt5Publish job) {
        unacknowledged.add(job);
        unfinished.incrementAndGet();
        worker.execute(() -> handle(job));
    }

    private synchronized void acknowledge(Mqtt5Publish job) {
        if (unacknowledged.remove(job)) {
            job.acknowledge();
        }
    }

    /**
     * The library acknowledges in order of arrival, and keeps that order across
     * connections. Without this, one failed job would block all acknowledgements
     * until the program ends. The connection is gone, so nothing is sent, and
     * the broker delivers these jobs again.
     */
    private synchronized void releaseAll() {
        unacknowledged.forEach(Mqtt5Publish::acknowledge);
        unacknowledged.clear();
    }

    private void handle(Mqtt5Publish job) {
        String payload =
            new String(job.getPayloadAsBytes(), StandardCharsets.UTF_8);
        String label = job.getTopic() + " " + payload;
        System.out.println("begin " + label);
        try {
            work(payload);
            acknowledge(job);
            System.out.println("done " + label);
        } catch (InterruptedException | RuntimeException e) {
            System.out.println("failed " + label + ": " + e);
        } finally {
            unfinished.decrementAndGet();
        }
    }

    private void extend() {
        if (unfinished.get() > 0 && client.getState().isConnected()) {
            // An empty payload extends all jobs of this client.
            client.publishWith().topic("$job/extend").send();
        }
    }

    private void stop() {
        try {
            client.unsubscribeWith()
                .topicFilter(FILTERS[0])
                .addTopicFilter(FILTERS[1])
                .send()
                .get(REPLY_TIMEOUT_S, TimeUnit.SECONDS);
            worker.submit(() -> {}).get(); // UNSUBACK follows the last job
            client.disconnect().get(REPLY_TIMEOUT_S, TimeUnit.SECONDS);
        } catch (InterruptedException | ExecutionException | TimeoutException e) {
            System.err.println("cannot stop gracefully: " + e);
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }
}
