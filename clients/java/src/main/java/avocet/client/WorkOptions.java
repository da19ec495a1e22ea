package avocet.client;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Which jobs a worker takes, and how it runs them. It is immutable. */
public final class WorkOptions {
  static final long TIME_MAX_MS = 24 * Checks.DAY_MS;
  static final long NO_TIMEOUT = -1;

  final int concurrency;
  final long limitMs;
  final long stopTimeoutMs;
  private final String prefix;
  private final List<String> filters;

  private WorkOptions(
      String prefix, List<String> filters, int concurrency, long limitMs, long stopTimeoutMs) {
    this.prefix = prefix;
    this.filters = filters;
    this.concurrency = concurrency;
    this.limitMs = limitMs;
    this.stopTimeoutMs = stopTimeoutMs;
  }

  /** Joins {@code $queue/FILTER}. Several groups share the concurrency, by their priority. */
  public static WorkOptions of(String... filters) {
    Checks.require(filters.length > 0, "a worker needs at least one filter");
    return new WorkOptions("$queue/", Arrays.stream(filters).map(Checks::filter).toList(), 1,
        TimeUnit.MINUTES.toMillis(30), NO_TIMEOUT);
  }

  /** Returns a copy that runs up to 1,024 jobs at a time. The default is 1. */
  public WorkOptions withConcurrency(int jobs) {
    Checks.range("concurrency", jobs, 1, 1024);
    return new WorkOptions(prefix, filters, jobs, limitMs, stopTimeoutMs);
  }

  /** Returns a copy that interrupts and retries a job after this time instead of 30 minutes. */
  public WorkOptions withTimeLimit(Duration limit) {
    return new WorkOptions(prefix, filters, concurrency,
        Checks.milliseconds("timeLimit", limit, 1, TIME_MAX_MS), stopTimeoutMs);
  }

  /** Returns a copy with a deadline for the client's close() and for {@link Worker#stop()}. */
  public WorkOptions withStopTimeout(Duration timeout) {
    return new WorkOptions(prefix, filters, concurrency, limitMs,
        Checks.milliseconds("stopTimeout", timeout, 0, TIME_MAX_MS));
  }

  /** Returns a copy that joins {@code $share/GROUP/FILTER}. Each group gets every job. */
  public WorkOptions withGroup(String group) {
    return new WorkOptions(
        "$share/" + Checks.group(group) + "/", filters, concurrency, limitMs, stopTimeoutMs);
  }

  List<String> subscriptions() {
    return filters.stream().map(prefix::concat).toList();
  }
}
