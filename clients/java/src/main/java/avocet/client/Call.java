package avocet.client;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/** A publishing call: what it sends, and how it reads the answer. */
record Call<T>(Packet packet, Function<Answer, T> result,
    Function<Answer, Optional<String>> warning) {
  Call(Packet packet, Function<Answer, T> result) {
    this(packet, result, answer -> Optional.empty());
  }

  /** Completes with the result, once the warning is logged, if there is one. */
  CompletableFuture<T> finish(Answer answer) {
    Optional<String> text = warning.apply(answer);
    text.ifPresent(Log::warning);
    return (text.isPresent() ? Log.flushed() : Futures.done())
        .thenApply(_ -> result.apply(answer));
  }

  static Call<Outcome> enqueue(Message message, Duration delay, Codec codec) {
    long delayMs = Checks.milliseconds("delay", delay, 0, Schedule.DELAY_MAX_MS);
    Packet packet = message.toPacket(delayMs > 0 ? "$delayed/" + delayMs + "ms/" : "", codec);
    if (delayMs == 0) {
      packet.properties().put("job-required", "true");
    }
    return new Call<>(repeatable(packet),
        message.dedupId() == null ? answer -> Outcome.ACCEPTED : Answer::outcome);
  }

  static Call<PublishOutcome> publish(Message message, Codec codec) {
    return new Call<>(repeatable(message.toPacket("", codec)), answer -> {
      if (answer.code() == Answer.NO_MATCH) {
        return PublishOutcome.UNMATCHED;
      }
      return message.dedupId() != null && answer.outcome() == Outcome.DUPLICATE
          ? PublishOutcome.DUPLICATE : PublishOutcome.ACCEPTED;
    });
  }

  static Call<Outcome> schedule(String name, Message message, Schedule schedule, Codec codec) {
    return new Call<>(repeatable(schedule.toPacket(name, message, codec)), Answer::outcome,
        answer -> whyNotSet(answer, message.dedupId())
            .map(why -> "the time-out " + name + " was not set, because " + why));
  }

  static Call<ScheduleState> trySchedule(
      String name, Message message, Schedule schedule, Codec codec) {
    return new Call<>(repeatable(schedule.toPacket(name, message, codec)), Answer::scheduleState);
  }

  static Call<Settlement> settle(String name, Message message, Codec codec) {
    return new Call<>(trySettle(name, message, codec).packet(), Answer::settlement,
        answer -> Optional.of(answer.settleState()).filter(SettleState.PENDING::equals)
            .map(state -> "the time-out " + name + " is still pending, because settle() has "
                + "repeated an earlier payment; give each payment its own dedupId, "
                + "or check with trySettle()"));
  }

  static Call<SettleState> trySettle(String name, Message message, Codec codec) {
    Checks.require(message.dedupId() != null,
        "settle() needs a message with a dedupId, the payment's idempotency key");
    Packet packet = message.toPacket("", codec);
    packet.properties().put("delayed-cancel", Checks.name(name));
    return new Call<>(packet, Answer::settleState);
  }

  /** With a deduplication id, a repeat would be answered as a duplicate, without the state. */
  static Call<TimeoutState> cancel(String name, String topic) {
    String target = "$delayed/0;id=" + Checks.name(name) + "/" + Checks.topic(topic);
    return new Call<>(new Packet(target, new byte[0], Map.of()), answer -> answer.state()
        .map(TimeoutState::valueOf)
        .orElse(answer.code() == Answer.NO_MATCH ? TimeoutState.UNKNOWN : TimeoutState.CANCELLED));
  }

  private static Optional<String> whyNotSet(Answer answer, String dedupId) {
    String state = answer.properties().getOrDefault("schedule-state", "pending");
    return switch (state) {
      case "pending" -> Optional.empty();
      case "unknown" -> Optional.ofNullable(dedupId).map(id -> "another message to its topic has "
          + "used the dedupId " + id + "; give each time-out its own dedupId, or none");
      default -> Optional.of("it has already ended (" + state + "); use a new name or "
          + "withReuse(), and no earlier dedupId, or check with trySchedule()");
    };
  }

  private static Packet repeatable(Packet packet) {
    packet.properties().computeIfAbsent("dedup-id", name -> UUID.randomUUID().toString());
    return packet;
  }
}
