package avocet.client;

import java.time.Duration;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;

/** A worker's retry policy: what it tells the broker about a failed job. Owner: network thread. */
final class Retries {
  /** A delay of the back-off grows by a random part of up to this. */
  private static final double JITTER = 0.2;
  /** For the back-off function, and the text of an error. */
  private static final long ASSESS_MAX_MS = 5000;
  private static final int ERROR_LENGTH_MAX = 512;
  private static final int CAUSES_MAX = 4;
  private static final int FRAMES_MAX = 40;
  private static final String FRAMES_MARK = "\n--- stack trace ---\n";

  /** A final one makes the job a dead letter. With a null delay, the group's back-off applies. */
  record Failure(String text, String frames, boolean isFinal, Duration delay) {
    Failure withoutFrames() {
      return new Failure(text, "", isFinal, delay);
    }
  }

  private final WorkOptions options;
  private final Network network;
  private final AtomicInteger assessing = new AtomicInteger();
  /** The subscriptions whose low max_deliveries was logged. */
  private final Set<String> limited = new HashSet<>();

  Retries(WorkOptions options, Network network) {
    this.options = options;
    this.network = network;
  }

  boolean isLast(int attempt) {
    return attempt >= options.attempts;
  }

  /** Takes the group's limit, where 0 is none. */
  void checkLimit(String topic, int limit) {
    if (limit == 0 || limit >= options.attempts || options.attempts == WorkOptions.NO_LIMIT) {
      return;
    }
    List<String> groups = options.subscriptionsOf(topic);
    if (limited.addAll(groups)) {
      Log.warning("jobs on " + topic + " get " + limit + " attempts instead of " + options.attempts
          + ", because of their group's limit; raise it with: " + groups.stream()
          .map(group -> "avocetctl queues set '" + group.replace("'", "'\\''")
              + "' max_deliveries=" + options.attempts).collect(Collectors.joining(" or ")));
    }
  }

  /** The error's methods and the back-off are the application's code, so they get a thread. */
  CompletableFuture<Failure> assess(Job job, int attempt, Throwable error) {
    boolean isFinal =
        error instanceof PermanentException || isLast(attempt) || job.isResultUnstorable();
    var assessed = new CompletableFuture<Failure>();
    if (assessing.get() >= 2 * options.concurrency) { // the others hang
      assessed.complete(null);
    } else {
      Futures.CALLBACKS.execute(() -> {
        assessing.incrementAndGet();
        Failure failure = describe(error, isFinal, isFinal ? null : delay(job, attempt, error));
        assessing.decrementAndGet();
        assessed.complete(failure);
      });
    }
    return assessed.completeOnTimeout(null, ASSESS_MAX_MS, TimeUnit.MILLISECONDS)
        .thenApplyAsync(failure -> {
          if (failure != null) {
            return failure;
          }
          Log.error("the backoff function or the error's getMessage() hangs for " + job
              + ", so the group's delay applies", null);
          return new Failure(nameOf(error), "", isFinal, null);
        }, network);
  }

  private Duration delay(Job job, int attempt, Throwable error) {
    try {
      if (error instanceof RetryException retry) {
        return retry.delay();
      } else if (options.backoff == null) {
        return null;
      }
      long ms =
          Checks.milliseconds("backoff", options.backoff.delay(attempt, error), 0, Long.MAX_VALUE);
      double factor = 1 + ThreadLocalRandom.current().nextDouble(JITTER);
      return Duration.ofMillis(Math.min(Math.round(ms * factor), Checks.DAY_MS));
    } catch (Throwable e) {
      Log.error("the backoff function failed for " + job + ", so the group's delay applies", e);
      return null;
    }
  }

  private static Failure describe(Throwable error, boolean isFinal, Duration delay) {
    try {
      String text = textOf(error, CAUSES_MAX);
      return new Failure(text.substring(0, Math.min(text.length(), ERROR_LENGTH_MAX)),
          framesOf(error), isFinal, delay);
    } catch (Throwable unprintable) {
      return new Failure(nameOf(error), "", isFinal, delay);
    }
  }

  private static String framesOf(Throwable error) {
    StackTraceElement[] frames = error.getStackTrace();
    if (frames.length == 0 || error instanceof RetryException) {
      return "";
    }
    return Arrays.stream(frames).limit(FRAMES_MAX).map(frame -> "  at " + frame)
        .collect(Collectors.joining("\n", FRAMES_MARK, ""));
  }

  private static String textOf(Throwable error, int causes) {
    String text = nameOf(error) + (error.getMessage() == null ? "" : ": " + error.getMessage());
    if (error.getCause() == null || causes == 0
        || error instanceof AvocetException ours && ours.namesItsCause) {
      return text;
    }
    return text + "; caused by " + textOf(error.getCause(), causes - 1);
  }

  private static String nameOf(Throwable error) {
    return error.getClass().getSimpleName();
  }
}
