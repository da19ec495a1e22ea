package avocet.client;

import com.fasterxml.jackson.core.JsonParseException;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/** One attempt at a job. Any thread may use it. */
public final class Job {
  private final Packet packet;
  private final String id;
  private final int attempt;
  private final Codec codec;
  private final Function<Packet, CompletableFuture<Boolean>> publisher;
  private final Function<byte[], CompletableFuture<Boolean>> replier; // null in a unit test
  private final Function<Packet, CompletableFuture<Boolean>> progressKeeper;
  private final AtomicBoolean hasProgressFailed = new AtomicBoolean();
  private final List<Object> replies = new ArrayList<>();
  private final Object lock = new Object(); // for `replies`, `completion` and `ended`
  private volatile boolean abandoned;
  private volatile boolean resultUnstorable;
  private volatile Instant due;
  private volatile Boolean lastAttempt;
  private volatile Message result;
  private CompletableFuture<Boolean> completion;
  private boolean ended;

  Job(Packet packet, String id, int attempt, Codec codec,
      Function<Packet, CompletableFuture<Boolean>> publisher,
      Function<byte[], CompletableFuture<Boolean>> replier,
      Function<Packet, CompletableFuture<Boolean>> progressKeeper) {
    this.packet = packet;
    this.id = id;
    this.attempt = attempt;
    this.codec = codec;
    this.publisher = publisher;
    this.replier = replier;
    this.progressKeeper = progressKeeper;
  }

  /** Returns a job for a handler's unit test. Completing it only sets {@link #result()}. */
  public static Job of(String topic, Object data) {
    return of(Message.of(topic, data), 1, Codec.strictJson());
  }

  /** Returns a job for a unit test, with properties, a later attempt or another codec. */
  public static Job of(Message message, int attempt, Codec codec) {
    return of(message, attempt, codec, null, null);
  }

  /** Returns a job for a unit test that also has circumstances. Each can be null. */
  public static Job of(
      Message message, int attempt, Codec codec, Instant due, Boolean isLastAttempt) {
    var job = new Job(message.toPacket("", codec), "1", attempt, codec,
        result -> CompletableFuture.completedFuture(true), null,
        progress -> CompletableFuture.completedFuture(true));
    job.setCircumstances(due, isLastAttempt);
    return job;
  }

  /** Returns the topic to which the job was published. */
  public String topic() {
    return packet.topic();
  }

  /** Returns a copy of the payload. */
  public byte[] payload() {
    return packet.payload().clone();
  }

  /** Decodes the payload. Throws PermanentException if that fails. */
  public <T> T data(Class<T> type) {
    try {
      return type == byte[].class ? type.cast(payload()) : codec.decode(packet.payload(), type);
    } catch (JsonParseException e) {
      throw undecodable("the payload is not valid JSON", e);
    } catch (IOException | RuntimeException e) {
      throw undecodable("the payload cannot be decoded: " + e.getMessage(), e);
    }
  }

  /** Returns a copy of the publisher's properties, without those that control the broker. */
  public Map<String, String> properties() {
    return packet.ownProperties();
  }

  /** Returns the same id in every attempt, or null for a QoS 0 message, which is never retried. */
  public String id() {
    return id;
  }

  /** Returns the number of this attempt, from 1. */
  public int attempt() {
    return attempt;
  }

  /** Returns whether a failure makes it a dead letter. Empty if the broker is too old to tell. */
  public Optional<Boolean> isLastAttempt() {
    return Optional.ofNullable(lastAttempt);
  }

  /** Returns the time for which a delayed job was scheduled. */
  public Optional<Instant> due() {
    return Optional.ofNullable(due);
  }

  /** Returns true after the time limit or a stop's deadline, or if a reconnect loses the job. */
  public boolean isAbandoned() {
    return abandoned;
  }

  /** Returns the topic on which its producer reads the result. */
  public Optional<String> resultTopic() {
    return Optional.ofNullable(packet.properties().get(UserProperties.RESULT_TOPIC));
  }

  /** Returns the message with which the handler has completed the job. */
  public Optional<Message> result() {
    return Optional.ofNullable(result);
  }

  /** Completes the job and publishes a result in one step. False if it was finished before. */
  public boolean complete(String topic, Object data) {
    return Futures.await(startCompletion(() -> Message.of(topic, data), same -> same), null);
  }

  /** Also keeps the result for {@link AvocetClient#result}, for at least a second. */
  public boolean complete(String topic, Object data, Duration keep) {
    return Futures.await(
        startCompletion(() -> Message.of(topic, data), plain -> plain.keptFor(keep)), null);
  }

  /** Completes the job with a result that has properties. */
  public boolean complete(Message message) {
    return Futures.await(completeAsync(message), null);
  }

  /** Completes the job with a result that has properties, and keeps that result. */
  public boolean complete(Message message, Duration keep) {
    return Futures.await(completeAsync(message, keep), null);
  }

  /** Starts the completion. If it fails, so does the job, even after the handler has returned. */
  public CompletableFuture<Boolean> completeAsync(Message message) {
    return startCompletion(() -> message, same -> same);
  }

  /** Starts the completion with a result that is kept. */
  public CompletableFuture<Boolean> completeAsync(Message message, Duration keep) {
    return startCompletion(() -> message, plain -> plain.keptFor(keep));
  }

  /** Keeps the result for an hour. */
  public boolean keepResult(Object data) {
    return keepResult(data, Duration.ofHours(1));
  }

  /** Completes the job on its {@link #resultTopic()}. Without one, it only returns false. */
  public boolean keepResult(Object data, Duration keep) {
    return resultTopic().map(topic -> complete(topic, data, keep)).orElse(false);
  }

  /** Keeps a value for an hour. */
  public boolean progress(String topic, Object data) {
    return progress(topic, data, Duration.ofHours(1));
  }

  /**
   * Keeps a value for {@link AvocetClient#result}, without completing the job. It never throws. It
   * returns false if the value may not be kept, and warns once for each job. After an interrupt,
   * it returns false at once, and the thread stays interrupted.
   */
  public boolean progress(String topic, Object data, Duration keep) {
    synchronized (lock) {
      if (ended || abandoned) {
        return false;
      }
    }
    try {
      Checks.require(!resultTopic().equals(Optional.of(topic)),
          "progress needs a topic other than that of the result");
      Checks.seconds("keep", keep);
      Packet value = Message.of(topic, data).withExpiry(keep).toPacket("", codec).keptFor(keep);
      return Futures.await(progressKeeper.apply(value), null);
    } catch (RuntimeException e) {
      if (hasProgressFailed.compareAndSet(false, true)) {
        Log.warning("cannot keep the progress of " + this + ": " + e.getMessage());
      }
      return false;
    }
  }

  /**
   * Answers the job's Response Topic, if that is under the worker's reply prefix. Returns false if
   * no receiver is known to get it, as when the caller has left or has asked for no reply. It does
   * not complete the job, and throws only if the data cannot be encoded, or on an interrupt.
   */
  public boolean reply(Object data) {
    byte[] payload = Message.encode(data, codec);
    synchronized (lock) {
      if (replier == null) {
        return replies.add(data);
      } else if (ended || abandoned || packet.responseTopic() == null) {
        return false;
      }
    }
    return Futures.await(Futures.attempt(() -> replier.apply(payload)).exceptionally(error -> {
      Log.warning("cannot reply to " + this + ": " + Futures.unwrap(error).getMessage());
      return false;
    }), null);
  }

  /** Returns the data of each reply, if a unit test has constructed the job. */
  public List<Object> replies() {
    synchronized (lock) {
      return new ArrayList<>(replies);
    }
  }

  @Override
  public String toString() {
    return "Job[id=" + id + ", topic=" + topic() + ", attempt=" + attempt + "]";
  }

  void setCircumstances(Instant due, Boolean isLastAttempt) {
    this.due = due;
    lastAttempt = isLastAttempt;
  }

  void abandon() {
    abandoned = true;
  }

  /** Another attempt would then only repeat the work. */
  boolean isResultUnstorable() {
    return resultUnstorable;
  }

  boolean isCompleting() {
    synchronized (lock) {
      return completion != null;
    }
  }

  /** Refuses later completions. Returns the one that has begun, or null. */
  CompletableFuture<Boolean> end() {
    synchronized (lock) {
      ended = true;
      return completion;
    }
  }

  /** Any error but the library's is from the check or the encoding of the result. */
  private static boolean wouldRepeat(Throwable failure) {
    return failure instanceof RefusedException refusal
        ? new Answer(refusal.code(), refusal.getMessage(), Map.of()).isFinal()
        : !(failure instanceof AvocetException);
  }

  private static PermanentException undecodable(String message, Exception cause) {
    var error = new PermanentException(message, cause);
    error.namesItsCause = true;
    return error;
  }

  private CompletableFuture<Boolean> startCompletion(
      Supplier<Message> message, UnaryOperator<Packet> keep) {
    var begun = new CompletableFuture<Boolean>();
    synchronized (lock) {
      if (ended || completion != null) {
        throw new AvocetException("complete() works only once, while the job runs");
      }
      completion = begun;
    }
    Futures.forward(Futures.attempt(() -> {
      result = message.get();
      return publisher.apply(keep.apply(result.toPacket("", codec)));
    }).whenComplete((first, failure) -> {
      if (failure != null && wouldRepeat(Futures.unwrap(failure))) {
        resultUnstorable = true;
        lastAttempt = true;
      }
    }), begun);
    return new ApplicationFuture<>(begun);
  }
}
