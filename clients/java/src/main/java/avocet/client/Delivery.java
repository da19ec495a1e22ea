package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * A job that the broker has sent. When its connection ends, it is either rebound to the next one,
 * or lost. Owner: the network thread.
 */
final class Delivery {
  private static final int ERROR_LENGTH_MAX = 512;
  private static final int CAUSES_MAX = 4;
  private static final int FRAMES_MAX = 40;
  private static final String FRAMES_MARK = "\n--- stack trace ---\n";

  /** It has a mark of the message, because a restored cluster uses job ids again. */
  record Identity(String jobId, Object mark) {}

  final Job job;
  final Identity identity;
  /** What it counts towards the bound on QoS 0 messages. */
  final long qos0Bytes;
  private final Network network;
  private final List<Future<?>> deadlines = new ArrayList<>();
  private CompletableFuture<Void> changed = new CompletableFuture<>();
  private Connection connection;
  private int packetId;
  private int attempt; // of the latest delivery, which a failure report names
  private boolean failed;
  private volatile boolean lost;
  private int unansweredTries;

  Delivery(Network network, Connection connection, Packet packet, int packetId, Codec codec) {
    this.network = network;
    this.connection = connection;
    this.packetId = packetId;
    qos0Bytes = packetId == 0 ? packet.footprint() : 0;
    Map<String, String> trusted = packetId == 0 ? Map.of() : packet.properties();
    job = new Job(packet, trusted.get("job-id"),
        Integer.parseInt(trusted.getOrDefault("job-attempt", "1")), codec,
        result -> network.call(() -> publishResult(result)));
    attempt = job.attempt();
    Object mark = packetId == 0 ? new Object() : trusted.get("dedup-id");
    identity = new Identity(job.id(),
        mark != null ? mark : List.of(packet.topic(), Arrays.hashCode(packet.payload())));
  }

  void loseAfter(long delayMs) {
    deadlines.add(network.after(delayMs, this::lose));
  }

  /** This is final: the handler may now return without having done the work. */
  void lose() {
    lost = true;
    job.abandon();
    signalChange();
  }

  boolean isLost() {
    return lost;
  }

  boolean isDetached() {
    return connection.ended().isDone();
  }

  /** A handler also takes over a later attempt, unless a failure or an operator has caused it. */
  boolean rebind(Delivery copy) {
    boolean hasEnded = failed || job.isAbandoned() || connection.wasKicked();
    if (lost || copy.attempt != attempt && hasEnded) {
      lose();
      return false;
    }
    connection = copy.connection;
    packetId = copy.packetId;
    attempt = copy.attempt;
    signalChange();
    return true;
  }

  /** Takes the handler's error, or null. Fails if a failure was not reported. */
  CompletableFuture<Void> finish(Throwable error, Runnable onSuccess) {
    CompletableFuture<Boolean> completion = job.end();
    if (completion == null) {
      return conclude(error, false, onSuccess);
    }
    // The handler may have ignored its failure, and a PUBACK would then lose the result.
    return completion.handleAsync(
        (first, failure) -> conclude(error == null ? failure : error, failure == null, onSuccess),
        network).thenCompose(Function.identity());
  }

  private CompletableFuture<Void> conclude(Throwable error, boolean completed, Runnable onSuccess) {
    if (error != null) {
      failed = true;
      return report(error, completed).thenRun(this::acknowledge);
    }
    if (!lost && packetId != 0) {
      onSuccess.run();
    }
    return (completed ? Futures.done() : boundOrLost()).thenRun(this::acknowledge);
  }

  /** Returns a job that has not started, without an attempt. */
  void handBack() {
    var packet = new Packet("$job/retry/" + job.id(), "the worker has no free slot".getBytes(UTF_8),
        Map.of("job-attempt", Integer.toString(attempt), "job-started", "false"));
    connection.publish(packet, () -> {})
        .thenAccept(answer -> answer.requireSuccess(packet.topic()))
        .whenComplete((ignored, error) -> {
          if (error == null) {
            acknowledge();
          } else {
            connection.drop(error);
          }
        });
  }

  void acknowledge() {
    if (packetId != 0 && !lost) {
      connection.acknowledge(packetId);
    }
  }

  void dropConnection(Throwable reason) {
    connection.drop(reason);
  }

  private void signalChange() {
    deadlines.forEach(deadline -> deadline.cancel(false));
    deadlines.clear();
    changed.complete(null);
    changed = new CompletableFuture<>();
  }

  CompletableFuture<Void> boundOrLost() {
    return lost || !isDetached()
        ? Futures.done() : changed.thenComposeAsync(ignored -> boundOrLost(), network);
  }

  private CompletableFuture<Answer> send(Packet packet) {
    return boundOrLost().thenCompose(ignored -> {
      if (lost) {
        String why = "the job's connection has ended: "
            + (isDetached() ? connection.ended().join().getMessage() : "stopped");
        throw unansweredTries > 0
            ? new UnknownOutcomeException(why, null) : new UnavailableException(why);
      }
      return connection.publish(packet, () -> unansweredTries++)
          .handle((answer, error) -> acceptOrRepeat(packet, answer, error))
          .thenCompose(Function.identity());
    });
  }

  private CompletableFuture<Answer> acceptOrRepeat(Packet packet, Answer answer, Throwable error) {
    if (answer == null) {
      return isDetached() ? send(packet) : CompletableFuture.failedFuture(error);
    }
    unansweredTries--;
    if (!answer.lacksQuorum()) {
      return CompletableFuture.completedFuture(answer);
    }
    connection.drop(new AvocetException(answer.reason()));
    return send(packet);
  }

  private CompletableFuture<Boolean> publishResult(Packet result) {
    if (job.id() != null) {
      result.properties().put("job-ack", job.id());
    }
    return send(result).thenApply(answer -> {
      if (answer.code() > Answer.FAILURE) {
        throw answer.refusal(result.topic());
      }
      return answer.code() != Answer.FAILURE;
    });
  }

  /** Returns a failed job to the broker. Fails if a PUBACK could still complete it. */
  private CompletableFuture<Void> report(Throwable error, boolean completed) {
    // An exception's methods and the log's appenders are the application's code, and may block.
    return CompletableFuture.supplyAsync(() -> logAndDescribe(error), Futures.CALLBACKS)
        .handleAsync((text, unprintable) -> text == null ? nameOf(error) : text, network)
        .thenCompose(text -> completed || job.id() == null ? Futures.done() : reject(error, text));
  }

  private CompletableFuture<Void> reject(Throwable error, String text) {
    String topic = (error instanceof PermanentException ? "$job/fail/" : "$job/retry/") + job.id();
    var properties = new HashMap<>(Map.of("job-attempt", Integer.toString(attempt)));
    if (error instanceof RetryException retry) {
      properties.put("job-delay-ms", Long.toString(retry.delay().toMillis()));
    }
    int frames = text.indexOf(FRAMES_MARK); // They may exceed a size limit of the node.
    return send(new Packet(topic, text.getBytes(UTF_8), properties))
        .thenAccept(answer -> answer.requireSuccess(topic))
        .exceptionallyCompose(failure -> frames < 0
            ? CompletableFuture.failedFuture(failure) : reject(error, text.substring(0, frames)));
  }

  private String logAndDescribe(Throwable error) {
    Log.error(job + " failed", error);
    String text = describe(error, CAUSES_MAX);
    return text.substring(0, Math.min(text.length(), ERROR_LENGTH_MAX)) + framesOf(error);
  }

  private static String framesOf(Throwable error) {
    StackTraceElement[] frames = error.getStackTrace();
    if (frames.length == 0 || error instanceof RetryException) {
      return "";
    }
    return Arrays.stream(frames).limit(FRAMES_MAX).map(frame -> "  at " + frame)
        .collect(Collectors.joining("\n", FRAMES_MARK, ""));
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
