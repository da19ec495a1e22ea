package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;

/**
 * A job that the broker has sent. When its connection ends, it is either rebound to the next one,
 * or lost. Owner: the network thread.
 */
final class Delivery {
  static final String DEADLINE = "the worker has reached the deadline of its stop";
  private static final long RESULT_RETRY_MS = 1000;

  /** It has a mark of the message, because a restored cluster uses job ids again. */
  record Identity(String jobId, Object mark) {}

  final Job job;
  final Identity identity;
  /** What it counts towards the bound on QoS 0 messages. */
  final long qos0Bytes;
  private final Network network;
  private final Retries retries;
  private final AtomicReference<Throwable> logged = new AtomicReference<>();
  private final List<Future<?>> deadlines = new ArrayList<>();
  private CompletableFuture<Void> changed = new CompletableFuture<>();
  private Connection connection;
  private int packetId;
  private int attempt; // of the latest delivery, which a failure report names
  private Long maxDeliveries; // null unless the broker has stated it
  private boolean failed;
  private volatile boolean lost;
  private volatile Throwable interruption; // the time limit or the deadline of a stop
  private volatile boolean pastDeadline;
  private int unansweredTries;

  Delivery(Network network, Connection connection, Packet packet, int packetId, Codec codec,
      Retries retries, String replyPrefix) {
    this.network = network;
    this.retries = retries;
    this.connection = connection;
    this.packetId = packetId;
    qos0Bytes = packetId == 0 ? packet.footprint() : 0;
    Map<String, String> trusted = packetId == 0 ? Map.of() : packet.properties();
    job = new Job(packet, trusted.get("job-id"),
        Integer.parseInt(trusted.getOrDefault("job-attempt", "1")), codec,
        result -> network.call(() -> publishResult(result)),
        payload -> network.call(() -> publishReply(packet, replyPrefix, payload)),
        progress -> network.call(() -> publishProgress(progress)));
    attempt = job.attempt();
    maxDeliveries = packet.maxDeliveries();
    readCircumstances(trusted, packet.maxDeliveries());
    Object mark = packetId == 0 ? new Object() : trusted.get("dedup-id");
    identity = new Identity(job.id(),
        mark != null ? mark : List.of(packet.topic(), Arrays.hashCode(packet.payload())));
  }

  private void readCircumstances(Map<String, String> trusted, Long limit) {
    Boolean isLast = job.id() == null || retries.isLast(attempt) ? true : null;
    if (limit != null) {
      isLast = isLast != null || limit > 0 && attempt >= limit;
      retries.checkLimit(job.topic(), (int) Math.min(limit, Integer.MAX_VALUE));
    }
    String dueMs = trusted.get("job-due");
    Instant due = dueMs == null ? null : Instant.ofEpochMilli(Long.parseLong(dueMs));
    job.setCircumstances(due, isLast);
  }

  /** Sets the error to log, in place of the one with which the interrupted handler ends. */
  void interrupt(Throwable reason, boolean isDeadline) {
    pastDeadline = isDeadline;
    interruption = reason;
  }

  /** Logs an error or the interruption once, for any thread. Both can be null. */
  void log(Throwable error) {
    logHere(error, null);
  }

  /** The same on the calling thread, unless {@code onStuck} is null. See Log.writeHere(). */
  void logHere(Throwable thrown, Runnable onStuck) {
    Throwable error = interruption != null ? interruption : thrown;
    if (error == null || logged.getAndSet(error) == error) {
      return;
    }
    boolean postponed = error instanceof RetryException && !job.isLastAttempt().orElse(false);
    Level level = postponed ? Level.INFO : Level.ERROR;
    String text = pastDeadline ? "abandoned " + job + ": " + DEADLINE
        : job + (postponed ? " is postponed" : " failed");
    Throwable cause = postponed || pastDeadline ? null : error;
    if (onStuck != null) {
      Log.writeHere(level, text, cause, onStuck);
    } else { // the log's thread lacks the hook's context
      String trace = job.properties().get("traceparent");
      Log.write(level, trace == null ? text : text + " (traceparent " + trace + ")", cause);
    }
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
    maxDeliveries = copy.maxDeliveries;
    attempt = copy.attempt;
    job.setCircumstances(job.due().orElse(null), copy.job.isLastAttempt().orElse(null));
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
  CompletableFuture<Void> handBack(String why) {
    var packet = new Packet("$job/retry/" + job.id(), why.getBytes(UTF_8),
        Map.of("job-attempt", Integer.toString(attempt), "job-started", "false"));
    return connection.publish(packet, () -> {})
        .thenAccept(answer -> answer.requireSuccess(packet.topic()))
        .whenComplete((_, error) -> {
          if (error == null) {
            acknowledge();
          } else {
            connection.drop(error);
          }
        });
  }

  /**
   * Returns the jobs that fail with a stop's deadline as their error. The DISCONNECT returns the
   * others.
   *
   * <p>A report in the group's last attempt makes a dead letter. The broker grants that job one
   * more attempt if its connection ends instead, but only if the connection holds a second job.
   */
  static List<Delivery> toReport(List<Delivery> interrupted) {
    var others = new ArrayList<>(interrupted);
    others.removeIf(Delivery::mayBeSpared);
    if (interrupted.size() - others.size() == 1) {
      if (others.isEmpty()) {
        return interrupted;
      }
      others.remove(others.stream().filter(each -> !each.job.isLastAttempt().orElse(false))
          .findFirst().orElse(others.getFirst()));
    }
    return others;
  }

  private boolean mayBeSpared() {
    return attempt > 1 && (maxDeliveries == null || maxDeliveries == attempt)
        && !retries.isLast(attempt);
  }

  /** Tries once. Otherwise the end of the connection returns the job, without an error. */
  CompletableFuture<?> rejectAbandoned() {
    return connection.publish(reportOf(new Retries.Failure(
        "AvocetException: " + DEADLINE, "", retries.isLast(attempt), Duration.ZERO)), () -> {});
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
        ? Futures.done() : changed.thenComposeAsync(_ -> boundOrLost(), network);
  }

  private CompletableFuture<Answer> send(Packet packet) {
    return boundOrLost().thenCompose(_ -> {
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
    return send(result).thenCompose(answer -> {
      if (answer.lacksSpace()) {
        Log.warning("the result of " + job + " waits for space: " + answer.reason());
      }
      var last = new CompletableFuture<Answer>();
      awaitSpace(result, answer, last);
      return last;
    }).thenApply(answer -> {
      if (answer.code() > Answer.FAILURE) {
        throw answer.refusal(result.topic());
      }
      return answer.code() != Answer.FAILURE;
    });
  }

  /** Repeats a refused result, because a failure would use an attempt and repeat the work. */
  private void awaitSpace(Packet result, Answer refused, CompletableFuture<Answer> last) {
    if (!refused.lacksSpace() || job.isAbandoned()) {
      last.complete(refused);
      return;
    }
    network.after(RESULT_RETRY_MS, () -> send(result).whenComplete((answer, error) -> {
      if (error == null) {
        awaitSpace(result, answer, last);
      } else {
        last.completeExceptionally(error);
      }
    }));
  }

  /** Tries once, and never ends the connection, which could cost the job. */
  private CompletableFuture<Boolean> publishProgress(Packet progress) {
    if (job.id() != null) {
      progress.properties().put("if-job-unfinished", job.id());
    }
    return boundOrLost().thenCompose(_ -> lost ? CompletableFuture.completedFuture(false)
        : connection.publish(progress, () -> {}).thenApply(answer -> {
          answer.requireSuccess(progress.topic());
          return true;
        }));
  }

  /** Tries once: a publisher has chosen the topic, and must not cause a loop of reconnects. */
  private CompletableFuture<Boolean> publishReply(Packet request, String prefix, byte[] payload) {
    return boundOrLost().thenCompose(_ -> {
      String topic = Checks.topic(request.responseTopic());
      Checks.require(topic.startsWith(prefix),
          "its Response Topic '" + topic + "' is not under the replyPrefix '" + prefix + "'");
      if (lost) {
        return CompletableFuture.completedFuture(false);
      }
      var reply =
          new Packet(topic, payload, Map.of(), null, null, request.correlation(), 0, 0, false);
      return connection.publish(reply, () -> {}).thenApply(answer -> {
        answer.requireSuccess(topic);
        return answer.code() != Answer.NO_MATCH;
      });
    });
  }

  /** Returns a failed job to the broker. Fails if a PUBACK could still complete it. */
  private CompletableFuture<Void> report(Throwable error, boolean completed) {
    log(error);
    return Log.flushed().thenComposeAsync(_ -> completed || lost || job.id() == null
        ? Futures.done() : retries.assess(job, attempt, error).thenCompose(this::reject), network);
  }

  private CompletableFuture<Void> reject(Retries.Failure failure) {
    Packet report = reportOf(failure);
    return send(report)
        .thenAccept(answer -> answer.requireSuccess(report.topic()))
        .exceptionallyCompose(error -> failure.frames().isEmpty() // they may exceed a size limit
            ? CompletableFuture.failedFuture(error) : reject(failure.withoutFrames()));
  }

  private Packet reportOf(Retries.Failure failure) {
    var properties = new HashMap<>(Map.of("job-attempt", Integer.toString(attempt)));
    if (failure.delay() != null && !failure.isFinal()) {
      properties.put("job-delay-ms", Long.toString(failure.delay().toMillis()));
    }
    return new Packet((failure.isFinal() ? "$job/fail/" : "$job/retry/") + job.id(),
        (failure.text() + failure.frames()).getBytes(UTF_8), properties);
  }
}
