import avocet.client.AvocetClient;
import avocet.client.JobSet;
import avocet.client.Message;
import avocet.client.NoGroupException;
import avocet.client.PermanentException;
import avocet.client.RefusedException;
import avocet.client.WorkOptions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;

/** A program of test_library_sets.py, which has its output. */
public final class Sets {
  private static final Duration HOUR = Duration.ofHours(1);

  private Sets() {}

  /** Runs the sets. */
  public static void main(String[] args) throws InterruptedException {
    String topic = args[1];
    Message then = Message.of("done/" + topic, null);
    List<Message> items = IntStream.range(0, 3000).mapToObj(n -> Message.of(topic, n)).toList();
    var ends = new LinkedBlockingQueue<JobSet>();
    var runs = new ConcurrentLinkedQueue<Integer>();
    try (AvocetClient client = AvocetClient.connect(args[0])) {
      if (args.length > 2) {
        show("read:", fails(RefusedException.class, () -> client.jobSet("one", then.topic())));
        var keyed = List.of(Message.of(topic, 1).withDedupId("a"));
        show("open:",
            fails(RefusedException.class, () -> client.enqueueSet("one", keyed, then, HOUR)));
        return;
      }
      client.work(WorkOptions.of(then.topic()), job -> ends.add(JobSet.of(job)));
      var broken = new ArrayList<>(items);
      broken.set(3, null);
      show("bad item:",
          fails(NullPointerException.class, () -> client.enqueueSet("one", broken, then, HOUR)));
      JobSet progress = client.jobSet("one", then.topic()).orElseThrow();
      show("progress:", progress.state(), progress.added(), progress.done());
      var reversed = new ArrayList<>(items);
      Collections.reverse(reversed);
      show("other order:",
          fails(RefusedException.class, () -> client.enqueueSet("one", reversed, then, HOUR)));
      show("repeat:", client.async().enqueueSet("one", items::iterator, 3000, then, HOUR).join());
      var worker = client.worker(WorkOptions.of(topic).withConcurrency(20), job -> {
        runs.add(job.data(Integer.class));
        if (job.data(Integer.class) == 7) {
          throw new PermanentException("bad");
        }
      });
      showFollowUp(ends.take());
      worker.stop();
      show("ran once:", Set.copyOf(runs).size() == runs.size() ? runs.size() : -1);
      show("after the end:", client.enqueueSet("one", items, then, HOUR),
          client.jobSet("one", then.topic()).orElseThrow().done());
      show("other size:", fails(RefusedException.class,
          () -> client.enqueueSet("one", items.subList(0, 9), then, HOUR)));

      show("short:", fails(IllegalArgumentException.class,
          () -> client.enqueueSet("two", items.subList(0, 4), 5, then, HOUR)));
      show("cancel:", client.cancel("two", then.topic()));
      showFollowUp(ends.take());
      show("after cancel:", client.enqueueSet("two", items.subList(0, 5), then, HOUR));
      show("no group:", fails(NoGroupException.class,
          () -> client.enqueueSet("three", List.of(Message.of("nowhere", 1)), then, HOUR)));
      show("bad first item:", fails(NullPointerException.class,
          () -> client.enqueueSet("four", Collections.singletonList(null), then, HOUR)),
          client.jobSet("four", then.topic()).map(JobSet::toString).orElse("none"));

      show("short:", fails(IllegalArgumentException.class,
          () -> client.enqueueSet("five", List.of(), 5, then, Duration.ofMillis(500))));
      showFollowUp(ends.take());
      show("after the deadline:", fails(RefusedException.class,
          () -> client.enqueueSet("five", items.subList(0, 5), then, HOUR)));
    }
  }

  private static String fails(Class<?> kind, Runnable call) {
    try {
      call.run();
      return "none";
    } catch (RuntimeException e) {
      return kind.isInstance(e) ? "error" : e.toString();
    }
  }

  private static void showFollowUp(JobSet end) {
    show("follow-up:", end.state(), end.size(), end.done(), end.failed(), end.cancelled());
  }

  private static void show(String label, Object... values) {
    var line = new StringBuilder(label);
    for (Object value : values) {
      line.append(' ').append(value.toString().toLowerCase(Locale.ROOT));
    }
    System.out.println(line);
  }
}
