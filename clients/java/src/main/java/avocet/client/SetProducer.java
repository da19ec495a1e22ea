package avocet.client;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;

/** One call of enqueueSet(). Its requests are those of schedule() and enqueue(), with more. */
final class SetProducer {
  private static final int SIZE_MAX = 1_000_000;

  private final String name;
  private final int size;
  private final Codec codec;
  private int count; // only for the thread that reads the messages
  private volatile ScheduleState state = ScheduleState.PENDING;

  SetProducer(String name, int size, Codec codec) {
    this.name = Checks.name(name);
    this.size = (int) Checks.range("the size of a set", size, 0, SIZE_MAX);
    this.codec = codec;
  }

  static Call<Optional<JobSet>> read(String name, String topic) {
    var packet = new Packet(Checks.topic(topic), new byte[0], Map.of("job-set", Checks.name(name)));
    return new Call<>(packet, answer -> Optional.of(answer.properties())
        .filter(properties -> properties.containsKey("set-state"))
        .map(properties -> JobSet.parse(name, properties)));
  }

  /** Returns the blocking part, which must be run. */
  Supplier<ScheduleState> begin(
      Publisher publisher, Iterable<Message> messages, Message then, Duration deadline) {
    Objects.requireNonNull(messages, "messages");
    Call<ScheduleState> opening = Call.trySchedule(name, then, Schedule.after(deadline), codec);
    opening.packet().properties().put("job-set-size", Integer.toString(size));
    return () -> {
      state = Futures.await(publisher.send(opening), null);
      return state != ScheduleState.PENDING ? state : outcome(
          Batch.stoppingAtError(publisher).begin("enqueueSet", messages, this::prepare).get());
    };
  }

  private Call<Outcome> prepare(Message message) {
    Checks.require(state == ScheduleState.PENDING, "the set has ended");
    Checks.require(count < size, "there are more messages than the size of the set");
    Packet packet = message.toPacket("", codec);
    packet.properties().putAll(Map.of(
        "job-required", "true", "job-set", name, "job-set-index", Integer.toString(count++)));
    return new Call<>(packet, answer -> {
      answer.state().ifPresent(ended -> state = ScheduleState.valueOf(ended));
      return answer.outcome();
    });
  }

  private ScheduleState outcome(List<ItemResult> results) {
    if (state == ScheduleState.PENDING) {
      for (ItemResult result : results) {
        if (!result.isSuccess()) {
          throw result.error();
        }
      }
      Checks.require(count == size, "size is " + size + ", but there are " + count + " messages");
    }
    return state;
  }
}
