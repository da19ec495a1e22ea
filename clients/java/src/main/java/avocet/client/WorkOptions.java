package avocet.client;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

/** Which jobs a worker takes, and how it runs them. It is immutable. */
public final class WorkOptions {
  static final long TIME_MAX_MS = 24 * Checks.DAY_MS;
  static final long NO_TIMEOUT = -1;
  static final int NO_LIMIT = Integer.MAX_VALUE;
  private static final int ATTEMPTS_MAX = 65_535; // the broker counts no further

  final int concurrency;
  final long limitMs;
  final long stopTimeoutMs;
  final int attempts;
  final Backoff backoff; // null: the group's
  final String replyPrefix;
  private final String prefix;
  private final List<String> filters;

  private WorkOptions(String prefix, List<String> filters, int concurrency, long limitMs,
      long stopTimeoutMs, int attempts, Backoff backoff, String replyPrefix) {
    this.prefix = prefix;
    this.filters = filters;
    this.concurrency = concurrency;
    this.limitMs = limitMs;
    this.stopTimeoutMs = stopTimeoutMs;
    this.attempts = attempts;
    this.backoff = backoff;
    this.replyPrefix = replyPrefix;
  }

  /** Joins {@code $queue/FILTER}. Several groups share the concurrency, by their priority. */
  public static WorkOptions of(String... filters) {
    Checks.require(filters.length > 0, "a worker needs at least one filter");
    return new WorkOptions("$queue/", Arrays.stream(filters).map(Checks::filter).toList(), 1,
        TimeUnit.MINUTES.toMillis(30), NO_TIMEOUT, NO_LIMIT, null, "replies/");
  }

  /** Returns a copy that runs up to 1,024 jobs at a time. The default is 1. */
  public WorkOptions withConcurrency(int jobs) {
    Checks.range("concurrency", jobs, 1, 1024);
    return new WorkOptions(prefix, filters, jobs, limitMs, stopTimeoutMs, attempts, backoff,
        replyPrefix);
  }

  /** Returns a copy that interrupts and retries a job after this time instead of 30 minutes. */
  public WorkOptions withTimeLimit(Duration limit) {
    return new WorkOptions(prefix, filters, concurrency,
        Checks.milliseconds("timeLimit", limit, 1, TIME_MAX_MS), stopTimeoutMs, attempts, backoff,
        replyPrefix);
  }

  /** Returns a copy with a deadline for the client's close() and for {@link Worker#stop()}. */
  public WorkOptions withStopTimeout(Duration timeout) {
    return new WorkOptions(prefix, filters, concurrency, limitMs,
        Checks.milliseconds("stopTimeout", timeout, 0, TIME_MAX_MS), attempts, backoff,
        replyPrefix);
  }

  /** Returns a copy that joins {@code $share/GROUP/FILTER}. Each group gets every job. */
  public WorkOptions withGroup(String group) {
    return new WorkOptions("$share/" + Checks.group(group) + "/", filters, concurrency, limitMs,
        stopTimeoutMs, attempts, backoff, replyPrefix);
  }

  /** Returns a copy that gives a job up after so many attempts, or its group's lower limit. */
  public WorkOptions withAttempts(int count) {
    Checks.range("attempts", count, 1, ATTEMPTS_MAX);
    return new WorkOptions(prefix, filters, concurrency, limitMs, stopTimeoutMs, count, backoff,
        replyPrefix);
  }

  /** Returns a copy with a delay for each retry. The last one repeats. */
  public WorkOptions withBackoff(Duration... delays) {
    Checks.require(delays.length > 0, "backoff needs at least one duration");
    Duration[] copy = delays.clone();
    Arrays.stream(copy).forEach(delay -> Checks.milliseconds("backoff", delay, 0, Checks.DAY_MS));
    return withBackoff((attempt, error) -> copy[Math.min(attempt, copy.length) - 1]);
  }

  /** Returns a copy that replaces the group's delay before a retry, and adds up to 20 % to it. */
  public WorkOptions withBackoff(Backoff function) {
    return new WorkOptions(prefix, filters, concurrency, limitMs, stopTimeoutMs, attempts,
        Objects.requireNonNull(function, "backoff"), replyPrefix);
  }

  /** Returns a copy whose jobs reply to topics with this prefix instead of {@code replies/}. */
  public WorkOptions withReplyPrefix(String topicPrefix) {
    return new WorkOptions(prefix, filters, concurrency, limitMs, stopTimeoutMs, attempts, backoff,
        Checks.replyPrefix(topicPrefix));
  }

  List<String> subscriptions() {
    return filters.stream().map(prefix::concat).toList();
  }

  List<String> subscriptionsOf(String topic) {
    return filters.stream().filter(filter -> matches(filter, topic)).map(prefix::concat).toList();
  }

  private static boolean matches(String filter, String topic) {
    String[] wanted = filter.split("/", -1);
    String[] levels = topic.split("/", -1);
    for (int at = 0; at < wanted.length; at++) {
      if (wanted[at].equals("#")) {
        return true;
      } else if (at == levels.length || !wanted[at].equals("+") && !wanted[at].equals(levels[at])) {
        return false;
      }
    }
    return wanted.length == levels.length;
  }
}
