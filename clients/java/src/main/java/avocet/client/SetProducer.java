package avocet.client;

import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;

/** One call of enqueueSet(). Its requests are those of schedule() and enqueue(), with more. */
final class SetProducer {
  private static final int SIZE_MAX = 1_000_000;
  // A node without job sets would publish their requests as plain messages. With this, it refuses.
  private static final String REQUIRED = "job-required";

  private final String name;
  private final int size;
  private final Codec codec;
  private int count; // only for the thread that reads the messages
  private volatile boolean hasEnded;

  SetProducer(String name, int size, Codec codec) {
    this.name = Checks.name(name);
    this.size = (int) Checks.range("the size of a set", size, 0, SIZE_MAX);
    this.codec = codec;
  }

  static Call<Optional<JobSet>> read(String name, String topic) {
    var packet = new Packet(Checks.topic(topic), new byte[0],
        Map.of(REQUIRED, "true", "job-set", Checks.name(name)));
    return new Call<>(packet, answer -> Optional.of(answer.properties())
        .filter(properties -> properties.containsKey("set-state"))
        .map(properties -> JobSet.parse(name, properties)));
  }

  /** Returns the blocking part, which must be run. */
  Supplier<SetOutcome> begin(
      Publisher publisher, Iterable<Message> messages, Message then, Duration deadline) {
    Objects.requireNonNull(messages, "messages");
    Call<ScheduleState> opening = Call.trySchedule(name, then, Schedule.after(deadline), codec);
    opening.packet().properties().putAll(
        Map.of(REQUIRED, "true", "job-set-size", Integer.toString(size)));
    if (messages instanceof Collection<Message> all && !all.isEmpty()) {
      all.iterator().next().toPacket("", codec); // a mistake that all share opens no set
    }
    return () -> {
      if (Futures.await(publisher.send(opening), null) == ScheduleState.PENDING && isStored(
          Batch.stoppingAtError(publisher).begin("enqueueSet", messages, this::prepare).get())) {
        return SetOutcome.PENDING;
      }
      SetOutcome end = endOf(Futures.await(publisher.send(read(name, then.topic())), null));
      Log.warning("the job set " + name + " has already ended ("
          + end.name().toLowerCase(Locale.ROOT)
          + "), and stores no more jobs; give new jobs a new name");
      Log.flushed().join();
      return end;
    };
  }

  private Call<Outcome> prepare(Message message) {
    Checks.require(!hasEnded, "the set has ended");
    Checks.require(count < size, "there are more messages than the size of the set");
    Packet packet = message.toPacket("", codec);
    packet.properties().putAll(Map.of(
        REQUIRED, "true", "job-set", name, "job-set-index", Integer.toString(count++)));
    return new Call<>(packet, answer -> {
      answer.state().ifPresent(state -> hasEnded = true);
      return answer.outcome();
    });
  }

  private boolean isStored(List<ItemResult> results) {
    if (hasEnded) {
      return false;
    }
    for (ItemResult result : results) {
      if (!result.isSuccess()) {
        throw result.error();
      }
    }
    Checks.require(count == size, "size is " + size + ", but there are " + count + " messages");
    return true;
  }

  private SetOutcome endOf(Optional<JobSet> found) {
    JobSet end = found.filter(set -> set.state() != JobSet.State.RUNNING && set.size() == size)
        .orElseThrow(() -> new RefusedException("the name " + name + " has been used for another "
            + "job set or a time-out; use a new name", Answer.UNSUPPORTED));
    if (end.state() == JobSet.State.DEADLINE && end.added() < size) {
      throw new RefusedException("the job set " + name + " has reached its deadline with only "
          + end.added() + " of " + size + " jobs stored; put the rest into a set with a new name",
          Answer.UNSUPPORTED);
    }
    return SetOutcome.valueOf(end.state().name());
  }
}
