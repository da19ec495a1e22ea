import avocet.client.AsyncClient;
import avocet.client.AvocetClient;
import avocet.client.Message;
import avocet.client.Schedule;
import avocet.client.ScheduleItem;
import avocet.client.Settlement;
import avocet.client.TimeoutState;
import avocet.client.WorkOptions;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.function.Function;
import java.util.stream.IntStream;

/** The Java library in breadth.py. See breadth_driver.py. */
public final class BreadthDriver {
  private static final String DATA = "x".repeat(62);
  private static final Duration HOUR = Duration.ofHours(1);
  private static final int CALLS = 1000;
  private static final int CONCURRENCY = 100;
  private static final int BATCH = 500;

  private BreadthDriver() {}

  /** Runs one command. */
  public static void main(String[] args) throws IOException, InterruptedException {
    List<String> names = IntStream.range(0, Integer.parseInt(args[3]))
        .mapToObj(key -> String.format("%s-%08d", args[2], key)).toList();
    try (var client = AvocetClient.builder(args[0]).login("shop", "shop-password").connect()) {
      System.out.println("ready");
      System.in.read();
      run(client, args[1], args[2], names);
      System.out.println("done");
      System.in.read();
    }
  }

  private static void run(AvocetClient client, String command, String name, List<String> names)
      throws InterruptedException {
    Message job = Message.of("orders/" + name, DATA);
    List<Message> items = Collections.nCopies(names.size(), job);
    AsyncClient async = client.async();
    switch (command) {
      case "enqueue" -> client.enqueueMany(items);
      case "set" -> client.enqueueSet(name, items, Message.of("done/" + name, null), HOUR);
      case "result" -> forEach(names, true, item ->
          async.result("results/" + item.replace('-', '/')).thenApply(found -> found.isPresent()));
      case "schedule" -> client.scheduleMany(
          names.stream().map(item -> new ScheduleItem(item, job, Schedule.after(HOUR))).toList());
      case "settle" ->
          forEach(names, Settlement.ACCEPTED, item -> async.settle(item, job.withDedupId(item)));
      case "cancel" ->
          forEach(names, TimeoutState.CANCELLED, item -> async.cancel(item, job.topic()));
      default -> consume(client, command, WorkOptions.of(job.topic()), names.size());
    }
  }

  private static void consume(AvocetClient client, String command, WorkOptions options, int count)
      throws InterruptedException {
    var handled = new Semaphore(0);
    if (command.equals("batch")) {
      client.workBatch(options, BATCH, Duration.ofSeconds(1), jobs -> handled.release(jobs.size()));
    } else {
      client.work(options.withConcurrency(CONCURRENCY), job -> {
        if (command.equals("keep")) {
          job.keepResult(DATA);
        }
        handled.release();
      });
    }
    handled.acquire(count);
  }

  private static <T> void forEach(
      List<String> names, T expected, Function<String, CompletableFuture<T>> call) {
    for (int first = 0; first < names.size(); first += CALLS) {
      List<String> some = names.subList(first, Math.min(first + CALLS, names.size()));
      for (CompletableFuture<T> outcome : some.stream().map(call).toList()) {
        if (!expected.equals(outcome.join())) {
          throw new IllegalStateException("unexpected outcome: " + outcome.join());
        }
      }
    }
  }
}
