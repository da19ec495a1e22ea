import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.client.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.MqttSubscription;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;
import org.eclipse.paho.mqttv5.common.packet.UserProperty;

/**
 * A member of two shared groups, which follows docs/contributing/writing-clients.md and needs
 * no policy. It processes four jobs at a time, and acknowledges each when its
 * work is done. A job that throws or exceeds its time limit is retried, and an
 * IllegalArgumentException makes it a dead letter. On SIGTERM or SIGINT the
 * program unsubscribes, finishes the jobs that it was sent, and exits.
 *
 * <p>With Paho (Maven: org.eclipse.paho:org.eclipse.paho.mqttv5.client:1.2.5):
 *
 * <pre>java -cp JARS Consumer.java tcp://127.0.0.1:1883 worker-1</pre>
 *
 * <p>For failover, give the URLs of all nodes, joined by commas. An instance is
 * one connection, so no acknowledgement crosses a reconnect.
 */
public final class Consumer implements MqttCallback {
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    private static final int CONCURRENCY = 4;
    private static final int TIME_LIMIT_S = Integer.getInteger("limit", 1800);
    private static final int EXTEND_INTERVAL_MS = 300;
    private static final int REPLY_TIMEOUT_MS = 10_000;

    private static final ExecutorService SLOTS =
        Executors.newFixedThreadPool(CONCURRENCY);
    private static final ExecutorService HANDLERS =
        Executors.newCachedThreadPool();
    private static final CompletableFuture<Void> FINISHED =
        new CompletableFuture<>();
    private static volatile boolean stopping;

    private final AtomicInteger unfinished = new AtomicInteger();
    private volatile boolean broken;
    private final MqttAsyncClient client;

    private Consumer(String url, String id) throws MqttException {
        client = new MqttAsyncClient(url, id, new MemoryPersistence());
        client.setManualAcks(true);
        // Use one callback. A listener for a filter would wait for topics that
        // begin with "$share/" and never receive a message.
        client.setCallback(this);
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
                    new Consumer(urls[turn % urls.length], id).run();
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
            client.connect().waitForCompletion(REPLY_TIMEOUT_MS);
            for (String filter : FILTERS) {
                MqttSubscription[] one = {new MqttSubscription(filter, 1)};
                await(client.subscribe(one, null, null, properties(
                    new UserProperty("job-properties", "true"),
                    new UserProperty("job-concurrency", "" + CONCURRENCY))));
            }
            while (!stopping) {
                extendAndPause();
            }
            await(client.unsubscribe(FILTERS));
            do { // the library can report UNSUBACK before the last jobs
                extendAndPause();
            } while (unfinished.get() > 0);
            client.disconnect(REPLY_TIMEOUT_MS).waitForCompletion();
        } finally {
            broken = true;
            client.disconnectForcibly(0, 1, false);
            client.close(true);
        }
    }

    private void extendAndPause() throws Exception {
        if (broken) {
            throw new IOException("the connection has failed");
        }
        if (unfinished.get() > 0) { // empty: all jobs of this connection
            client.publish("$job/extend", new byte[0], 0, false);
        }
        Thread.sleep(EXTEND_INTERVAL_MS);
    }

    @Override
    public void messageArrived(String topic, MqttMessage job) {
        unfinished.incrementAndGet();
        SLOTS.execute(() -> handle(topic, job));
    }

    private void handle(String topic, MqttMessage job) {
        try {
            if (!broken) {
                Throwable error = attempt(topic, job.getPayload());
                if (error != null) {
                    reject(job, error);
                }
                client.messageArrivedComplete(job.getId(), job.getQos());
            }
        } catch (MqttException | RuntimeException e) {
            System.err.println("cannot finish a job: " + e);
            broken = true; // the end of the connection returns the job
        } finally {
            unfinished.decrementAndGet();
        }
    }

    private void reject(MqttMessage job, Throwable error) throws MqttException {
        System.out.println("failed: " + error);
        if (job.getQos() == 0) {
            return;
        }
        String verb = error instanceof IllegalArgumentException ? "fail" : "retry";
        await(client.publish(
            "$job/" + verb + "/" + property(job, "job-id").getValue(),
            new MqttMessage(String.format("%.512s", error).getBytes(UTF_8), 1,
                            false, properties(property(job, "job-attempt")))));
    }

    /** The library does not throw when the broker refuses a request. */
    private static void await(IMqttToken token) throws MqttException {
        token.waitForCompletion(REPLY_TIMEOUT_MS);
        for (int code : token.getReasonCodes()) {
            if (code >= 0x80) {
                throw new MqttException(code);
            }
        }
    }

    private static UserProperty property(MqttMessage job, String name) {
        return job.getProperties().getUserProperties().stream()
            .filter(property -> property.getKey().equals(name))
            .findFirst().orElseThrow();
    }

    private static MqttProperties properties(UserProperty... list) {
        MqttProperties properties = new MqttProperties();
        properties.setUserProperties(List.of(list));
        return properties;
    }

    @Override
    public void disconnected(MqttDisconnectResponse why) {
        broken = true;
    }

    @Override
    public void mqttErrorOccurred(MqttException why) {
        broken = true;
    }

    @Override
    public void connectComplete(boolean reconnect, String url) {}

    @Override
    public void deliveryComplete(IMqttToken token) {}

    @Override
    public void authPacketArrived(int code, MqttProperties properties) {}

    /** Returns why the job has failed, or null. */
    private static Throwable attempt(String topic, byte[] bytes) {
        String payload = new String(bytes, UTF_8);
        System.out.println("begin " + topic + " " + payload);
        Future<?> handler = HANDLERS.submit(() -> {
            work(payload);
            return null;
        });
        try {
            handler.get(TIME_LIMIT_S, TimeUnit.SECONDS);
            System.out.println("done " + topic + " " + payload);
            return null;
        } catch (ExecutionException e) {
            return e.getCause();
        } catch (InterruptedException | TimeoutException e) {
            handler.cancel(true);
            return e;
        }
    }

    /** Replace this. In the example, the payload is a duration in seconds. */
    private static void work(String seconds) throws InterruptedException {
        Thread.sleep(1000L * Integer.parseInt(seconds));
    }
}
