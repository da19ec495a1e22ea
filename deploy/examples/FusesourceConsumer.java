import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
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
 * another member. It follows docs/contributing/writing-clients.md as far as MQTT 3.1.1 can:
 * to return a job that throws or exceeds its time limit, it reconnects.
 *
 * <p>While it works, it extends ack_timeout_s. On SIGTERM or SIGINT it
 * unsubscribes, finishes the jobs that it was sent, and exits. Declare the
 * groups, so that they keep their messages when the last member has
 * unsubscribed:
 *
 * <pre>avocetctl queues set '$queue/jobs' prefetch=1
 * avocetctl queues set '$share/mail/orders/+' declared=true prefetch=1 \
 *     retry_min_s=1 max_deliveries=10</pre>
 *
 * <p>It uses FuseSource's client (Debian: libmqtt-client-java; Maven:
 * org.fusesource.mqtt-client:mqtt-client:1.16):
 *
 * <pre>java -cp JARS FusesourceConsumer.java tcp://127.0.0.1:1883 worker-1</pre>
 *
 * <p>On Debian, JARS are mqtt-client.jar, hawtbuf.jar, hawtdispatch.jar and
 * hawtdispatch-transport.jar in /usr/share/java, joined by colons.
 *
 * <p>For failover, give the URLs of all nodes, joined by commas. An instance is
 * one connection, so no acknowledgement crosses a reconnect.
 */
public final class FusesourceConsumer {
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    private static final int TIME_LIMIT_S = Integer.getInteger("limit", 1800);
    private static final int EXTEND_INTERVAL_MS = 300;

    private static final ExecutorService HANDLERS =
        Executors.newCachedThreadPool();
    private static final CompletableFuture<Void> FINISHED =
        new CompletableFuture<>();
    private static volatile boolean stopping;

    private final BlockingConnection connection;
    private boolean unsubscribed;

    private FusesourceConsumer(String url, String id) throws Exception {
        MQTT mqtt = new MQTT();
        mqtt.setHost(url);
        mqtt.setClientId(id);
        mqtt.setVersion("3.1.1");
        mqtt.setConnectAttemptsMax(0);
        mqtt.setReconnectAttemptsMax(0);
        connection = mqtt.blockingConnection();
        connection.connect();
    }

    public static void main(String[] args) throws InterruptedException {
        String[] urls = args[0].split(",");
        String id = args[1];
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping = true;
            FINISHED.join();
        }));
        try {
            for (int turn = 0; !stopping; turn++) {
                try {
                    new FusesourceConsumer(urls[turn % urls.length], id).run();
                } catch (Exception e) {
                    System.err.println("reconnecting: " + e);
                    Thread.sleep(500);
                }
            }
        } finally {
            FINISHED.complete(null);
        }
    }

    private void run() throws Exception {
        try {
            consume();
        } catch (Exception e) {
            connection.kill(); // which returns its jobs
            throw e;
        }
    }

    private void consume() throws Exception {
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

    /** Returns false if no job has arrived. */
    private boolean handleNext() throws Exception {
        if (!connection.isConnected()) {
            throw new IOException("the connection has failed");
        }
        Message message = connection.receive(200, TimeUnit.MILLISECONDS);
        if (message == null) {
            return false;
        }
        String payload =
            new String(message.getPayload(), StandardCharsets.UTF_8);
        String label = message.getTopic() + " " + payload;
        System.out.println("begin " + label);
        extendUntilDone(HANDLERS.submit(() -> {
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
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIME_LIMIT_S);
        try {
            while (System.nanoTime() - end < 0) {
                try {
                    job.get(EXTEND_INTERVAL_MS, TimeUnit.MILLISECONDS);
                    return;
                } catch (TimeoutException e) { // empty: all jobs of this client
                    connection.publish("$job/extend", new byte[0],
                                       QoS.AT_MOST_ONCE, false);
                }
            }
            throw new TimeoutException("the job exceeded its time limit");
        } finally {
            job.cancel(true);
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }
}
