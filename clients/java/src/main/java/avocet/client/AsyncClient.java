package avocet.client;

import avocet.client.ClientStatus.State;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * The calls of {@link AvocetClient}, as futures. A bad argument throws at once. Dependent stages
 * never run on the network thread, so they may block. They share at most 64 threads in the JVM.
 * Cancelling a future does not stop its call.
 */
public final class AsyncClient {
  private static final ThreadLocal<AsyncClient> IN_HANDLER_OF = new ThreadLocal<>();

  private final Settings settings;
  private final Network network = new Network();
  private final Publisher publisher;
  private final Results results;
  private final Set<Consumer> workers = ConcurrentHashMap.newKeySet();
  /** Completes when the client is closed, or fails when the client does. */
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  // These are guarded by this.
  private String failure;
  private long stopTimeoutMs = WorkOptions.NO_TIMEOUT; // the longest, also of stopped workers
  private boolean hadWorkerWithoutTimeout;
  private Long stopBeganNs; // of the first stopWorkers()
  private CompletableFuture<Void> closing;

  private AsyncClient(Settings settings) {
    this.settings = settings;
    publisher = new Publisher(settings, network);
    results = new Results(settings, network);
    network.failure().thenAccept(this::fail);
  }

  static CompletableFuture<AsyncClient> connect(Settings settings) {
    var client = new AsyncClient(settings);
    return new ApplicationFuture<>(client.network.call(() -> client.publisher.start(false))
        .exceptionallyCompose(error -> failAfter(client.startClosing(), error))
        .thenApply(_ -> client));
  }

  static AsyncClient connectInBackground(Settings settings) {
    var client = new AsyncClient(settings);
    client.network.execute(() -> client.publisher.start(true));
    return client;
  }

  /** See {@link AvocetClient#enqueue(String, Object)}. */
  public CompletableFuture<Outcome> enqueue(String topic, Object data) {
    return enqueue(Message.of(topic, data));
  }

  /** See {@link AvocetClient#enqueue(Message)}. */
  public CompletableFuture<Outcome> enqueue(Message message) {
    return enqueue(message, Duration.ZERO);
  }

  /** See {@link AvocetClient#enqueue(Message, Duration)}. */
  public CompletableFuture<Outcome> enqueue(Message message, Duration delay) {
    return start(Call.enqueue(message, delay, codec()));
  }

  /** See {@link AvocetClient#publish(String, Object)}. */
  public CompletableFuture<PublishOutcome> publish(String topic, Object data) {
    return publish(Message.of(topic, data));
  }

  /** See {@link AvocetClient#publish(Message)}. */
  public CompletableFuture<PublishOutcome> publish(Message message) {
    return start(Call.publish(message, codec()));
  }

  /** See {@link AvocetClient#enqueueMany(Iterable)}. Another thread reads the messages. */
  public CompletableFuture<List<ItemResult>> enqueueMany(Iterable<Message> messages) {
    return enqueueMany(messages, Duration.ZERO);
  }

  /** See {@link AvocetClient#enqueueMany(Iterable, Duration)}. */
  public CompletableFuture<List<ItemResult>> enqueueMany(
      Iterable<Message> messages, Duration delay) {
    return inBackground(enqueueBatch(messages, delay));
  }

  /** See {@link AvocetClient#enqueueSet(String, Collection, Message, Duration)}. */
  public CompletableFuture<SetOutcome> enqueueSet(
      String name, Collection<Message> messages, Message then, Duration deadline) {
    return enqueueSet(name, messages, messages.size(), then, deadline);
  }

  /** The same for an iterable of {@code size} messages. Another thread reads them. */
  public CompletableFuture<SetOutcome> enqueueSet(
      String name, Iterable<Message> messages, int size, Message then, Duration deadline) {
    return inBackground(setBatch(name, messages, size, then, deadline));
  }

  /** See {@link AvocetClient#jobSet}. */
  public CompletableFuture<Optional<JobSet>> jobSet(String name, String topic) {
    return start(SetProducer.read(name, topic));
  }

  /** See {@link AvocetClient#scheduleMany}. Another thread reads the items. */
  public CompletableFuture<List<ItemResult>> scheduleMany(Iterable<ScheduleItem> items) {
    return inBackground(scheduleBatch(items));
  }

  /** See {@link AvocetClient#schedule}. */
  public CompletableFuture<Outcome> schedule(String name, Message message, Schedule schedule) {
    return start(Call.schedule(name, message, schedule, codec()));
  }

  /** See {@link AvocetClient#trySchedule}. */
  public CompletableFuture<ScheduleState> trySchedule(
      String name, Message message, Schedule schedule) {
    return start(Call.trySchedule(name, message, schedule, codec()));
  }

  /** See {@link AvocetClient#settle}. */
  public CompletableFuture<Settlement> settle(String name, Message message) {
    return start(Call.settle(name, message, codec()));
  }

  /** See {@link AvocetClient#trySettle}. */
  public CompletableFuture<SettleState> trySettle(String name, Message message) {
    return start(Call.trySettle(name, message, codec()));
  }

  /** See {@link AvocetClient#cancel}. */
  public CompletableFuture<TimeoutState> cancel(String name, String topic) {
    return start(Call.cancel(name, topic));
  }

  /** See {@link AvocetClient#result(String)}. */
  public CompletableFuture<Optional<StoredResult>> result(String topic) {
    return result(topic, Duration.ZERO);
  }

  /** See {@link AvocetClient#result(String, Duration)}. Cancelling the future ends the wait. */
  public CompletableFuture<Optional<StoredResult>> result(String topic, Duration wait) {
    var call = read(topic, wait);
    var future = new ApplicationFuture<>(call);
    future.whenComplete((result, error) -> call.cancel(false)); // also after orTimeout()
    return future;
  }

  /** See {@link AvocetClient#work(WorkOptions, Handler)}. A job ends when its handler returns. */
  public CompletableFuture<Void> work(WorkOptions options, Handler handler) {
    return join(options, forOneJob(handler), OptionalLong.empty());
  }

  /** See {@link AvocetClient#workBatch}. */
  public CompletableFuture<Void> workBatch(
      WorkOptions options, int size, Duration wait, BatchHandler handler) {
    Checks.require(options.concurrency == 1, "workBatch() runs one batch at a time");
    Checks.range("size", size, 1, 1024);
    return join(options.withConcurrency(size), Objects.requireNonNull(handler, "handler"),
        OptionalLong.of(Checks.milliseconds("wait", wait, 0, Checks.DAY_MS)));
  }

  private static BatchHandler forOneJob(Handler handler) {
    Objects.requireNonNull(handler, "handler");
    return jobs -> handler.handle(jobs.getFirst());
  }

  private CompletableFuture<Void> join(
      WorkOptions options, BatchHandler handler, OptionalLong batchWaitMs) {
    try {
      Consumer worker = startWorker(options, handler, batchWaitMs, false);
      return new ApplicationFuture<>(
          worker.started().exceptionallyCompose(error -> failAfter(worker.stop(), error)));
    } catch (UnavailableException closed) {
      return CompletableFuture.failedFuture(closed);
    }
  }

  /** See {@link AvocetClient#worker}. */
  public Worker worker(WorkOptions options, Handler handler) {
    return new Worker(startWorker(options, forOneJob(handler), OptionalLong.empty(), true));
  }

  /** See {@link AvocetClient#status}. */
  public ClientStatus status() {
    ClientStatus status = publisher.status();
    synchronized (this) {
      if (failure != null) {
        return new ClientStatus(State.FAILED, status.pending(), failure);
      }
      return closing == null ? status
          : new ClientStatus(ended.isDone() ? State.CLOSED : State.CLOSING, status.pending(), null);
    }
  }

  /** See {@link AvocetClient#close}. */
  public CompletableFuture<Void> close() {
    CompletableFuture<Void> closed = startClosing();
    return IN_HANDLER_OF.get() == this ? Futures.done() : new ApplicationFuture<>(closed);
  }

  /** Starts the deadline of close(). Calls still work. In a handler, it does not wait. */
  synchronized CompletableFuture<Void> stopWorkers() {
    stopBeganNs = Objects.requireNonNullElseGet(stopBeganNs, System::nanoTime);
    CompletableFuture<Void> stopped = Futures.all(workers.stream().map(Consumer::stop).toList());
    return IN_HANDLER_OF.get() == this ? Futures.done() : stopped;
  }

  CompletableFuture<Void> ended() {
    return ended;
  }

  Supplier<List<ItemResult>> enqueueBatch(Iterable<Message> messages, Duration delay) {
    Objects.requireNonNull(messages, "messages");
    Checks.milliseconds("delay", delay, 0, Schedule.DELAY_MAX_MS);
    return new Batch(publisher, Log.isInAppender())
        .begin("enqueueMany", messages, message -> Call.enqueue(message, delay, codec()));
  }

  Supplier<SetOutcome> setBatch(
      String name, Iterable<Message> messages, int size, Message then, Duration deadline) {
    return new SetProducer(name, size, codec()).begin(publisher, messages, then, deadline);
  }

  Supplier<List<ItemResult>> scheduleBatch(Iterable<ScheduleItem> items) {
    Objects.requireNonNull(items, "items");
    return new Batch(publisher, Log.isInAppender()).begin("scheduleMany", items,
        item -> Call.schedule(item.name(), item.message(), item.schedule(), codec()));
  }

  CompletableFuture<Optional<StoredResult>> read(String topic, Duration wait) {
    return results.read(Checks.topic(topic), Checks.milliseconds("wait", wait, 0, Checks.DAY_MS));
  }

  Codec codec() {
    return settings.codec();
  }

  <T> T await(Call<T> call) {
    return Futures.await(publisher.send(call), call.packet().properties().get("dedup-id"));
  }

  private <T> CompletableFuture<T> start(Call<T> call) {
    return new ApplicationFuture<>(publisher.send(call));
  }

  private static <T> CompletableFuture<T> inBackground(Supplier<T> blocking) {
    return new ApplicationFuture<>(CompletableFuture.supplyAsync(blocking, Futures.CALLBACKS));
  }

  private synchronized Consumer startWorker(
      WorkOptions options, BatchHandler handler, OptionalLong batchWaitMs, boolean background) {
    if (closing != null || failure != null) {
      throw new UnavailableException(Objects.requireNonNullElse(failure, Link.CLOSED));
    }
    Runnable warnIfEarly = Startup.watch();
    var worker = new Consumer(settings, network, options, handler, batchWaitMs, () -> {
      IN_HANDLER_OF.set(this);
      warnIfEarly.run();
    });
    worker.start(background);
    workers.add(worker);
    stopTimeoutMs = Math.max(stopTimeoutMs, options.stopTimeoutMs);
    hadWorkerWithoutTimeout |= options.stopTimeoutMs == WorkOptions.NO_TIMEOUT;
    worker.stopped().thenRun(() -> workers.remove(worker));
    return worker;
  }

  /** Ends the client after an error in the library. */
  private void fail(Throwable cause) {
    String why = "the client has failed: " + cause;
    var error = new AvocetException(why, cause);
    List<Consumer> running;
    synchronized (this) {
      failure = why;
      running = List.copyOf(workers);
    }
    Log.error(why, cause);
    var steps = new ArrayList<Runnable>();
    running.forEach(worker -> steps.add(() -> worker.abort(why)));
    steps.add(() -> publisher.abort(why));
    steps.add(() -> results.abort(why));
    steps.add(network::release);
    for (Runnable step : steps) {
      try {
        step.run();
      } catch (Throwable e) {
        error.addSuppressed(e);
      }
    }
    ended.completeExceptionally(error);
  }

  private synchronized CompletableFuture<Void> startClosing() {
    if (closing == null) {
      closing = ended.exceptionally(hasFailed -> null);
      if (failure == null) {
        network.watch(network.call(() -> stopWorkers()
            .thenCompose(_ -> drainLog())
            .thenComposeAsync(
                _ -> Futures.all(List.of(results.close(), closePublisher())), network)
            .thenRun(() -> {
              network.release();
              ended.complete(null);
            })));
      }
    }
    return closing;
  }

  /** Calls still work, for an appender that enqueues an alert about the last jobs. */
  private synchronized CompletableFuture<Void> drainLog() {
    if (hadWorkerWithoutTimeout) {
      return Log.drained(Long.MAX_VALUE);
    }
    return stopTimeoutMs == WorkOptions.NO_TIMEOUT ? Futures.done() : Log.drained(stopLeftMs());
  }

  private synchronized long stopLeftMs() {
    long passedMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - stopBeganNs);
    return Math.max(stopTimeoutMs - passedMs, 0);
  }

  private synchronized CompletableFuture<Void> closePublisher() {
    CompletableFuture<Void> closed = publisher.close();
    if (stopTimeoutMs == WorkOptions.NO_TIMEOUT || hadWorkerWithoutTimeout) {
      return closed;
    }
    Future<?> deadline = network.after(stopLeftMs() + Consumer.GRACE_MS,
        () -> publisher.abort("close() has reached its deadline"));
    return closed.whenComplete((_, _) -> deadline.cancel(false));
  }

  private static CompletableFuture<Void> failAfter(CompletableFuture<?> cleanUp, Throwable error) {
    return cleanUp.thenCompose(_ -> CompletableFuture.failedFuture(error));
  }
}
