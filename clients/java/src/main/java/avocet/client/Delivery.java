package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/** A job that the broker has sent, and its way back. Owner: the network thread. */
final class Delivery {
  private static final System.Logger LOG = System.getLogger(Delivery.class.getPackageName());
  private static final int ERROR_LENGTH_MAX = 512;
  private static final int CAUSES_MAX = 4;

  final Job job;
  /** What it counts towards the bound on QoS 0 messages. */
  final long qos0Bytes;
  private final Network network;
  // Only these two tie the job to a connection. They are read at each use.
  private final Connection connection;
  private final int packetId;

  Delivery(Network network, Connection connection, Packet packet, int packetId, Codec codec) {
    this.network = network;
    this.connection = connection;
    this.packetId = packetId;
    qos0Bytes = packetId == 0 ? packet.footprint() : 0;
    Map<String, String> trusted = packetId == 0 ? Map.of() : packet.properties();
    job = new Job(packet, trusted.get("job-id"),
        Integer.parseInt(trusted.getOrDefault("job-attempt", "1")), codec,
        result -> network.call(() -> publishResult(result)));
  }

  /** Takes the handler's error, or null. The future never fails. */
  CompletableFuture<Void> finish(Throwable error) {
    CompletableFuture<Boolean> completion = job.end();
    // The handler may have ignored a failure of complete(). A PUBACK would then lose the result.
    CompletableFuture<Void> reported = completion == null ? report(error, false) : completion
        .handleAsync((first, failure) -> report(error == null ? failure : error, failure == null),
            network)
        .thenCompose(Function.identity());
    return reported.handle((ignored, failure) -> {
      if (failure != null) {
        connection.drop(failure); // which returns the job
      } else if (packetId != 0) {
        connection.acknowledge(packetId);
      }
      return null;
    });
  }

  private CompletableFuture<Boolean> publishResult(Packet result) {
    if (job.id() != null) {
      result.properties().put("job-ack", job.id());
    }
    return connection.publish(result).thenApply(answer -> {
      if (answer.code() > Answer.FAILURE) {
        throw answer.refusal(result.topic());
      }
      return answer.code() != Answer.FAILURE;
    });
  }

  /** Returns a failed job to the broker. Fails if a PUBACK could still complete it. */
  private CompletableFuture<Void> report(Throwable error, boolean completed) {
    if (error == null) {
      return Futures.done();
    }
    // An exception's methods and the log's appenders are the application's code, and may block.
    return CompletableFuture.supplyAsync(() -> logAndDescribe(error), Futures.CALLBACKS)
        .handleAsync((text, unprintable) -> text == null ? nameOf(error) : text, network)
        .thenCompose(text -> completed || job.id() == null ? Futures.done() : reject(error, text));
  }

  private CompletableFuture<Void> reject(Throwable error, String text) {
    String topic = (error instanceof PermanentException ? "$job/fail/" : "$job/retry/") + job.id();
    var properties = new HashMap<>(Map.of("job-attempt", Integer.toString(job.attempt())));
    if (error instanceof RetryException retry) {
      properties.put("job-delay-ms", Long.toString(retry.delay().toMillis()));
    }
    byte[] payload = text.substring(0, Math.min(text.length(), ERROR_LENGTH_MAX)).getBytes(UTF_8);
    return connection.publish(new Packet(topic, payload, properties))
        .thenAccept(answer -> answer.requireSuccess(topic));
  }

  private String logAndDescribe(Throwable error) {
    LOG.log(Level.ERROR, job + " failed", error);
    return describe(error, CAUSES_MAX);
  }

  /** An error and its causes. The message of an AvocetException is the whole reason. */
  private static String describe(Throwable error, int causes) {
    String text = nameOf(error) + (error.getMessage() == null ? "" : ": " + error.getMessage());
    if (error.getCause() == null || causes == 0 || error instanceof AvocetException) {
      return text;
    }
    return text + "; caused by " + describe(error.getCause(), causes - 1);
  }

  private static String nameOf(Throwable error) {
    return error.getClass().getSimpleName();
  }
}
