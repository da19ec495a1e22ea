package avocet.client;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Which jobs a worker takes, and how it runs them. It is immutable. */
public final class WorkOptions {
  final int concurrency;
  final long limitMs;
  private final String prefix;
  private final List<String> filters;

  private WorkOptions(String prefix, List<String> filters, int concurrency, long limitMs) {
    this.prefix = prefix;
    this.filters = filters;
    this.concurrency = concurrency;
    this.limitMs = limitMs;
  }

  /** Joins {@code $queue/FILTER}. Several groups share the concurrency, by their priority. */
  public static WorkOptions of(String... filters) {
    Checks.require(filters.length > 0, "a worker needs at least one filter");
    return new WorkOptions("$queue/", Arrays.stream(filters).map(Checks::filter).toList(), 1,
        TimeUnit.MINUTES.toMillis(30));
  }

  /** Returns a copy that runs up to 1,024 jobs at a time. The default is 1. */
  public WorkOptions withConcurrency(int jobs) {
    Checks.range("concurrency", jobs, 1, 1024);
    return new WorkOptions(prefix, filters, jobs, limitMs);
  }

  /** Returns a copy that interrupts and retries a job after this time instead of 30 minutes. */
  public WorkOptions withTimeLimit(Duration limit) {
    return new WorkOptions(prefix, filters, concurrency,
        Checks.milliseconds("timeLimit", limit, 1, 24 * Checks.DAY_MS));
  }

  /** Returns a copy that joins {@code $share/GROUP/FILTER}. Each group gets every job. */
  public WorkOptions withGroup(String group) {
    return new WorkOptions("$share/" + Checks.group(group) + "/", filters, concurrency, limitMs);
  }

  List<String> subscriptions() {
    return filters.stream().map(prefix::concat).toList();
  }
}
