package avocet.client;

import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletionException;

/**
 * Jobs and time-outs on Avocet, with blocking calls. Any thread may use it. It keeps the JVM
 * running until it is closed.
 *
 * <p>A call is repeated through a failover, and takes effect once. After an
 * {@link UnknownOutcomeException} it may have taken effect. After any other exception it has not.
 */
public final class AvocetClient implements AutoCloseable {
  private final AsyncClient async;

  AvocetClient(AsyncClient async) {
    this.async = async;
  }

  /** Connects to one of the nodes with the default options, and fails over to the others. */
  public static AvocetClient connect(String... urls) {
    return builder(urls).connect();
  }

  /** Starts a client with options. A URL is mqtt://HOST:PORT or mqtts://HOST:PORT. */
  public static ClientBuilder builder(String... urls) {
    return new ClientBuilder(urls);
  }

  /** Returns this client with calls that do not block. */
  public AsyncClient async() {
    return async;
  }

  /** Stores a job in every group whose filter matches the topic, or throws NoGroupException. */
  public Outcome enqueue(String topic, Object data) {
    return enqueue(Message.of(topic, data));
  }

  /** Stores a job that has properties or a deduplication id. */
  public Outcome enqueue(Message message) {
    return enqueue(message, Duration.ZERO);
  }

  /** Stores a job after a delay. If no group exists then, it is a dead letter of $delayed. */
  public Outcome enqueue(Message message, Duration delay) {
    return async.await(Call.enqueue(message, delay, async.codec()));
  }

  /** Sends a message to all subscribers, such as a device's session. It needs no group. */
  public PublishOutcome publish(String topic, Object data) {
    return publish(Message.of(topic, data));
  }

  /** Sends a message that has an expiry, properties or a deduplication id. */
  public PublishOutcome publish(Message message) {
    return async.await(Call.publish(message, async.codec()));
  }

  /**
   * Enqueues each message, and returns each one's result, in their order. It is not one
   * transaction. It reads the messages as there is room for them. Once one has had no answer within
   * the time-out, or after an interrupt, the rest are not sent.
   */
  public List<ItemResult> enqueueMany(Iterable<Message> messages) {
    return enqueueMany(messages, Duration.ZERO);
  }

  /** Enqueues each message after a delay. */
  public List<ItemResult> enqueueMany(Iterable<Message> messages, Duration delay) {
    return async.enqueueBatch(messages, delay).get();
  }

  /**
   * Stores up to a million jobs, and the job {@code then} for when they have all ended, or for the
   * deadline. Returns PENDING once all are stored. After an error or a crash, repeat the call with
   * the same messages in the same order: that doubles nothing. If the set has ended, this logs a
   * warning and returns how; if its deadline came before all were stored, it throws.
   */
  public SetOutcome enqueueSet(
      String name, Collection<Message> messages, Message then, Duration deadline) {
    return enqueueSet(name, messages, messages.size(), then, deadline);
  }

  /** The same for an iterable of {@code size} messages, which it reads as there is room. */
  public SetOutcome enqueueSet(
      String name, Iterable<Message> messages, int size, Message then, Duration deadline) {
    return async.setBatch(name, messages, size, then, deadline).get();
  }

  /** Returns the counts of a set, also after its end. The topic is the follow-up's. */
  public Optional<JobSet> jobSet(String name, String topic) {
    return async.await(SetProducer.read(name, topic));
  }

  /** Like enqueueMany(), with the arguments of schedule(). */
  public List<ItemResult> scheduleMany(Iterable<ScheduleItem> items) {
    return async.scheduleBatch(items).get();
  }

  /**
   * Sets a time-out, or replaces a pending one. An ended name gives DUPLICATE and a warning. So
   * does a deduplication id that another message to the topic has used.
   */
  public Outcome schedule(String name, Message message, Schedule schedule) {
    return async.await(Call.schedule(name, message, schedule, async.codec()));
  }

  /** Like schedule(), but returns PENDING if the time-out is set, or else how it has ended. */
  public ScheduleState trySchedule(String name, Message message, Schedule schedule) {
    return async.await(Call.trySchedule(name, message, schedule, async.codec()));
  }

  /**
   * Cancels a pending time-out and publishes a job in one step, or returns why it cannot. The
   * message needs a deduplication id, which identifies the payment. A repeat is recognised for
   * seven days; a later one can settle a name that was set again with reuse.
   */
  public Settlement settle(String name, Message message) {
    return async.await(Call.settle(name, message, async.codec()));
  }

  /** Like settle(), but returns PENDING if a repeat leaves a reused name's time-out pending. */
  public SettleState trySettle(String name, Message message) {
    return async.await(Call.trySettle(name, message, async.codec()));
  }

  /**
   * Cancels a time-out, and returns how it has ended. The topic is the time-out's. For a job set,
   * it ends the waiting jobs, and the follow-up still comes.
   */
  public TimeoutState cancel(String name, String topic) {
    return async.await(Call.cancel(name, topic));
  }

  /**
   * Returns what a job has kept on this topic. It is never empty for a value that was kept before
   * the call, and has not expired. Throws JobFailedException if the job that names this topic has
   * ended without a result.
   */
  public Optional<StoredResult> result(String topic) {
    return result(topic, Duration.ZERO);
  }

  /** The same, but waits for the value if there is none yet, for at most a day. */
  public Optional<StoredResult> result(String topic, Duration wait) {
    var call = async.read(topic, wait);
    try {
      return Futures.await(call, null);
    } finally {
      call.cancel(false); // after an interrupt
    }
  }

  /** Runs the jobs of {@code $queue/FILTER} one at a time. Returns when it has joined the group. */
  public void work(String filter, Handler handler) {
    work(WorkOptions.of(filter), handler);
  }

  /** Runs the handler for each job until close(). Returns when it has joined the groups. */
  public void work(WorkOptions options, Handler handler) {
    Futures.await(async.work(options, handler), null);
  }

  /**
   * Like work(), but the handler gets a list of up to {@code size} jobs, one list at a time. It
   * starts when the list is full, or its first job has waited for {@code wait}. If it throws, it
   * runs again for each half, so only a job that fails alone uses an attempt. RetryException and
   * the time limit fail the whole list.
   */
  public void workBatch(WorkOptions options, int size, Duration wait, BatchHandler handler) {
    Futures.await(async.workBatch(options, size, wait, handler), null);
  }

  /** Like work(), but returns the worker at once. It tries to connect until it is stopped. */
  public Worker worker(WorkOptions options, Handler handler) {
    return async.worker(options, handler);
  }

  /** Returns its present status, as for a producer's health check. */
  public ClientStatus status() {
    return async.status();
  }

  /**
   * Waits until close() or the JVM's shutdown, as on SIGTERM, has closed the client. Throws
   * AvocetException if an error in the library has ended the client.
   */
  public void run() {
    var hook = new Thread(this::close, "avocet-shutdown");
    Runtime.getRuntime().addShutdownHook(hook);
    try {
      async.ended().join();
    } catch (CompletionException e) {
      throw Futures.unchecked(e);
    } finally {
      try {
        Runtime.getRuntime().removeShutdownHook(hook);
      } catch (IllegalStateException shutdownInProgress) {
        // The hook has closed the client.
      }
    }
  }

  /**
   * Finishes running jobs and pending calls, and disconnects. In a handler, it does not wait.
   * If every worker has a stop time-out, calls that are still pending after the longest fail.
   */
  @Override
  public void close() {
    async.close().join();
  }
}
