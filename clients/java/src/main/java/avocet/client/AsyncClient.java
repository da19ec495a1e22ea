package avocet.client;

import java.time.Duration;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The calls of {@link AvocetClient}, as futures. A bad argument throws at once. Dependent stages
 * never run on the network thread, so they may block. Cancelling a future does not stop its call.
 */
public final class AsyncClient {
  private static final ThreadLocal<AsyncClient> IN_HANDLER_OF = new ThreadLocal<>();

  private final Settings settings;
  private final Network network = new Network();
  private final Publisher publisher;
  private final Set<Worker> workers = ConcurrentHashMap.newKeySet();
  private CompletableFuture<Void> closing; // guarded by this

  private AsyncClient(Settings settings) {
    this.settings = settings;
    publisher = new Publisher(settings, network);
  }

  static CompletableFuture<AsyncClient> connect(Settings settings) {
    var client = new AsyncClient(settings);
    return Futures.forApplication(client.network.call(client.publisher::start)
        .exceptionallyCompose(error -> failAfter(client.startClosing(), error))
        .thenApply(ignored -> client));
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

  /** See {@link AvocetClient#schedule}. */
  public CompletableFuture<Outcome> schedule(String name, Message message, Schedule schedule) {
    return start(Call.schedule(name, message, schedule, codec()));
  }

  /** See {@link AvocetClient#settle}. */
  public CompletableFuture<Settlement> settle(String name, Message message) {
    return start(Call.settle(name, message, codec()));
  }

  /** See {@link AvocetClient#cancel}. */
  public CompletableFuture<TimeoutState> cancel(String name, String topic) {
    return start(Call.cancel(name, topic));
  }

  /** See {@link AvocetClient#work(WorkOptions, Handler)}. A job ends when its handler returns. */
  public synchronized CompletableFuture<Void> work(WorkOptions options, Handler handler) {
    Objects.requireNonNull(handler, "handler");
    if (closing != null) {
      return CompletableFuture.failedFuture(new UnavailableException(Link.CLOSED));
    }
    var worker = new Worker(settings, network, options, job -> handle(handler, job));
    workers.add(worker);
    return Futures.forApplication(network.call(() -> worker.start().exceptionallyCompose(
        error -> failAfter(worker.close().thenRun(() -> workers.remove(worker)), error))));
  }

  /** See {@link AvocetClient#close}. */
  public CompletableFuture<Void> close() {
    CompletableFuture<Void> closed = startClosing();
    return IN_HANDLER_OF.get() == this ? Futures.done() : Futures.forApplication(closed);
  }

  Codec codec() {
    return settings.codec();
  }

  <T> T await(Call<T> call) {
    return Futures.await(publisher.send(call), call.packet().properties().get("dedup-id"));
  }

  private <T> CompletableFuture<T> start(Call<T> call) {
    return Futures.forApplication(publisher.send(call));
  }

  private void handle(Handler handler, Job job) throws Exception {
    IN_HANDLER_OF.set(this);
    if (settings.around() == null) {
      handler.handle(job);
      return;
    }
    var failure = new AtomicReference<Exception>();
    var succeeded = new AtomicBoolean();
    settings.around().around(job, same -> {
      try {
        handler.handle(same);
        succeeded.set(true);
      } catch (Exception e) {
        failure.set(e);
        throw e;
      }
    });
    if (!succeeded.get()) {
      throw Objects.requireNonNullElseGet(failure.get(),
          () -> new AvocetException("the hook did not run the handler to its end"));
    }
  }

  private synchronized CompletableFuture<Void> startClosing() {
    if (closing == null) {
      closing = network.call(() -> Futures.all(workers.stream().map(Worker::close).toList())
          .thenCompose(ignored -> publisher.close())
          .whenComplete((ignored, error) -> network.release()));
    }
    return closing;
  }

  private static CompletableFuture<Void> failAfter(CompletableFuture<?> cleanUp, Throwable error) {
    return cleanUp.thenCompose(ignored -> CompletableFuture.failedFuture(error));
  }
}
