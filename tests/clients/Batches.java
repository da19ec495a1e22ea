import avocet.client.AvocetClient;
import avocet.client.ItemResult;
import avocet.client.Message;
import avocet.client.Schedule;
import avocet.client.ScheduleItem;
import avocet.client.WorkOptions;
import java.time.Duration;
import java.util.AbstractList;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import java.util.function.IntFunction;

/** A program of test_library_batches.py, which describes the arguments and the output. */
public final class Batches {
  private Batches() {}

  /** Closes the client right after the call. */
  public static void main(String[] args) {
    String topic = args[1];
    String scenario = args[3];
    int count = Integer.parseInt(args[4]);
    boolean isSlow = scenario.equals("slow") || scenario.equals("deadline");
    AvocetClient client = AvocetClient.builder(args[0]).connect();
    if (scenario.equals("deadline")) {
      client.work(
          WorkOptions.of(topic + "/idle").withStopTimeout(Duration.ofSeconds(1)), job -> {});
    } else if (scenario.equals("late")) {
      client.close();
    }
    var results = args[2].equals("enqueue")
        ? client.async().enqueueMany(list(count, isSlow, number -> Message.of(topic, number)))
        : client.async().scheduleMany(list(count, isSlow, number -> new ScheduleItem(
            topic + "-" + number, Message.of(topic, number),
            Schedule.after(Duration.ofMillis(1)))));
    client.close();
    System.out.println(results.join().stream().filter(ItemResult::isSuccess).count());
  }

  private static <T> List<T> list(int count, boolean isSlow, IntFunction<T> item) {
    return new AbstractList<>() {
      @Override
      public T get(int number) {
        LockSupport.parkNanos(isSlow ? 32_000_000 : 0);
        return item.apply(number);
      }

      @Override
      public int size() {
        return count;
      }
    };
  }
}
