import static java.nio.charset.StandardCharsets.UTF_8;

import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import java.io.IOException;
import java.net.URI;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A member of two shared groups, which follows docs/contributing/writing-clients.md and needs
 * no policy. It processes one job at a time, and acknowledges each when its
 * work is done. A job that throws or exceeds its time limit is retried, and an
 * IllegalArgumentException makes it a dead letter. On SIGTERM or SIGINT the
 * program unsubscribes, finishes the jobs that it was sent, and exits.
 *
 * <p>With HiveMQ's client (Maven: com.hivemq:hivemq-mqtt-client:1.3.15):
 *
 * <pre>java -cp JARS HivemqConsumer.java tcp://127.0.0.1:1883 worker-1</pre>
 *
 * <p>For failover, give the URLs of all nodes, joined by commas. An instance is
 * one connection, so no acknowledgement crosses a reconnect.
 */
public final class HivemqConsumer {
    private static final String[] FILTERS =
        {"$queue/jobs", "$share/mail/orders/+"};
    // The library acknowledges in order, so a long job delays those behind it.
    private static final int CONCURRENCY = 1;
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
    private final Mqtt5AsyncClient client;

    private HivemqConsumer(String url, String id) {
        client = Mqtt5Client.builder()
                     .serverHost(URI.create(url).getHost())
                     .serverPort(URI.create(url).getPort())
                     .identifier(id)
                     .addDisconnectedListener(context -> broken = true)
                     .buildAsync();
        // Use one callback. A subscription's own callback does not get the jobs
        // of "$queue/...", and the library acknowledges and discards them.
        client.publishes(MqttGlobalPublishFilter.ALL, this::accept,
                         Runnable::run, true); // true: acknowledge manually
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
                    new HivemqConsumer(urls[turn % urls.length], id).run();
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
            await(client.connect());
            for (String filter : FILTERS) {
                await(client.subscribeWith()
                          .topicFilter(filter)
                          .qos(MqttQos.AT_LEAST_ONCE)
                          .userProperties()
                          .add("job-properties", "true")
                          .add("job-concurrency", "" + CONCURRENCY)
                          .applyUserProperties()
                          .send());
            }
            while (!stopping) {
                extendAndPause();
            }
            for (String filter : FILTERS) {
                await(client.unsubscribeWith().topicFilter(filter).send());
            }
            while (unfinished.get() > 0) { // UNSUBACK follows the last job
                extendAndPause();
            }
        } finally {
            broken = true;
            await(client.disconnect().exceptionally(notConnected -> null));
        }
    }

    private void extendAndPause() throws Exception {
        if (broken) {
            throw new IOException("the connection has failed");
        }
        if (unfinished.get() > 0) { // empty: all jobs of this connection
            client.publishWith().topic("$job/extend").send();
        }
        Thread.sleep(EXTEND_INTERVAL_MS);
    }

    private void accept(Mqtt5Publish job) {
        unfinished.incrementAndGet();
        SLOTS.execute(() -> handle(job));
    }

    private void handle(Mqtt5Publish job) {
        try {
            if (!broken) {
                Throwable error =
                    attempt(job.getTopic().toString(), job.getPayloadAsBytes());
                if (error != null) {
                    reject(job, error);
                }
                job.acknowledge();
            }
        } catch (Exception e) {
            System.err.println("cannot finish a job: " + e);
            broken = true; // the end of the connection returns the job
        } finally {
            unfinished.decrementAndGet();
        }
    }

    private void reject(Mqtt5Publish job, Throwable error) throws Exception {
        System.out.println("failed: " + error);
        if (job.getQos() == MqttQos.AT_MOST_ONCE) {
            return;
        }
        String verb = error instanceof IllegalArgumentException ? "fail" : "retry";
        var result = await(client.publishWith()
            .topic("$job/" + verb + "/" + property(job, "job-id"))
            .qos(MqttQos.AT_LEAST_ONCE)
            .payload(String.format("%.512s", error).getBytes(UTF_8))
            .userProperties()
            .add("job-attempt", property(job, "job-attempt"))
            .applyUserProperties()
            .send());
        if (result.getError().isPresent()) {
            throw new IOException(result.getError().get());
        }
    }

    private static <T> T await(Future<T> reply) throws Exception {
        return reply.get(REPLY_TIMEOUT_MS, TimeUnit.MILLISECONDS);
    }

    private static String property(Mqtt5Publish job, String name) {
        return job.getUserProperties().asList().stream()
            .filter(property -> property.getName().toString().equals(name))
            .findFirst().orElseThrow().getValue().toString();
    }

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
