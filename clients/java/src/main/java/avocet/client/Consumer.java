package avocet.client;

import avocet.client.WorkerStatus.State;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * A member of some groups. Its own connection keeps publishers from delaying acknowledgements.
 * Handlers never run on the network thread, which owns the private methods.
 *
 * <p>A handler that runs past its time limit is overdue, and gives up its slot. With more of them
 * than slots, the worker leaves its groups. So at most twice the concurrency of handlers run.
 * A handler whose job is lost keeps its slot, and the worker asks for that many jobs fewer.
 */
final class Consumer {
  private static final long EXTEND_INTERVAL_MS = 300; // ack_timeout_s can be set to 1 s at any time
  private static final long EXIT_CHECK_INTERVAL_MS = 1000;
  private static final long QOS0_BYTES_MAX = 16 << 20; // the broker's window does not limit these
  /** A handler that is overdue for so long no longer counts, or one job could stop all workers. */
  private static final long HUNG_AFTER_MS = 300_000;
  /** For an abandoned handler to end, and after a stop's deadline also for the DISCONNECT. */
  static final long GRACE_MS = 500;
  private static final ThreadLocal<Consumer> IN_HANDLER_OF = new ThreadLocal<>();

  private final Network network;
  private final Codec codec;
  private final WorkOptions options;
  private final BatchHandler handler;
  private final Collector collector; // null if the handler takes one job
  private final int handlers; // that run at a time
  private final Hook around;
  private final Runnable onEnter;
  private final Retries retries;
  private final Link link;
  private final HandlerPool threads;
  private final Claims claims = new Claims();
  private final Queue<Delivery> waiting = new ArrayDeque<>();
  /** The jobs that have a slot. Another delivery of one of them waits for it. */
  private final Map<Delivery.Identity, Delivery> active = new ConcurrentHashMap<>();
  private final Set<Invocation> inTime = ConcurrentHashMap.newKeySet(); // running, and not overdue
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private CompletableFuture<Void> membership = Futures.done(); // the last change; never fails
  private CompletableFuture<Void> drained; // once close() has unsubscribed
  private volatile boolean closing;
  private volatile String failure; // why it has stopped by itself
  private CompletableFuture<Void> disconnected;
  private List<Delivery> interrupted = List.of(); // by the deadline of a stop
  private List<Delivery> unstarted = List.of(); // at that deadline
  private boolean expired; // the deadline of a stop has passed
  private Connection latest; // it may still be subscribing
  private Connection member; // the connection that has subscribed
  private int memberJobs; // its job-concurrency
  private long qos0Bytes;
  private volatile int overdue;

  /** {@code onEnter} runs on a handler's thread, before the hook. */
  Consumer(Settings settings, Network network, WorkOptions options, BatchHandler handler,
      OptionalLong batchWaitMs, Runnable onEnter) {
    this.network = network;
    this.options = options;
    this.handler = handler;
    collector = batchWaitMs.isEmpty() ? null
        : new Collector(network, options.concurrency, batchWaitMs.getAsLong(), this::invoke);
    handlers = collector == null ? options.concurrency : 1;
    this.onEnter = () -> {
      IN_HANDLER_OF.set(this);
      onEnter.run();
    };
    around = settings.around();
    retries = new Retries(options, network);
    codec = settings.codec();
    link = new Link(settings, network, this::prepare, () -> {
      claims.subscribed();
      updateMembership();
      Connection connection = latest;
      watchClaims().thenRun(() -> shedSurplus(connection));
      dispatch();
    });
    threads = new HandlerPool(network);
  }

  void start(boolean background) {
    network.execute(() -> link.start(background));
  }

  CompletableFuture<Void> started() {
    return link.started();
  }

  WorkerStatus status() {
    int running = inTime.size() + overdue;
    if (closing) {
      return new WorkerStatus(closed.isDone() ? State.STOPPED : State.STOPPING, running, failure);
    } else if (link.current() == null) {
      return new WorkerStatus(
          link.isRefused() ? State.REFUSED : State.CONNECTING, running, link.problem());
    } else if (overdue <= handlers && lostJobs().size() < options.concurrency) {
      return new WorkerStatus(State.WORKING, running, null);
    }
    return new WorkerStatus(State.PAUSED, running, "handlers that were told to stop are running");
  }

  boolean isCaller() {
    return IN_HANDLER_OF.get() == this;
  }

  CompletableFuture<Void> stop() {
    return stop(options.stopTimeoutMs);
  }

  /** Of several calls, the earliest deadline counts. */
  CompletableFuture<Void> stop(long timeoutMs) {
    try {
      network.execute(() -> {
        close();
        if (timeoutMs != WorkOptions.NO_TIMEOUT) {
          unlessClosedAfter(timeoutMs, this::expire);
        }
      });
    } catch (RejectedExecutionException clientIsClosed) {
      assert closed.isDone();
    }
    return closed;
  }

  CompletableFuture<Void> stopped() {
    return closed;
  }

  /** Ends at once. Only for the network thread, unless that has ended. */
  void abort(String why) {
    failure = why;
    closing = true;
    closed.complete(null);
    threads.shutdown();
    abandonAll(new UnavailableException(why));
    if (latest != null) {
      latest.drop(new AvocetException(why));
    }
  }

  private void close() {
    if (closing) {
      return;
    }
    closing = true;
    if (collector != null) {
      collector.stopWaiting();
    }
    if (link.current() == null && active.isEmpty()) {
      link.stop();
    }
    // Stack traces of many threads would hold up the network thread.
    network.repeatUntil(closed, EXIT_CHECK_INTERVAL_MS,
        () -> Futures.CALLBACKS.execute(() -> inTime.forEach(Invocation::failIfExiting)));
    closed.thenRun(threads::shutdown);
    Futures.forward(drain().thenCompose(_ -> disconnect()), closed);
  }

  private void unlessClosedAfter(long delayMs, Runnable task) {
    Future<?> timer = network.after(delayMs, task);
    closed.thenRun(() -> timer.cancel(false));
  }

  private void expire() {
    if (expired) {
      return;
    }
    var reason = new AvocetException(Delivery.DEADLINE);
    interrupted =
        active.values().stream().filter(each -> each.job.id() != null && !each.isLost()).toList();
    unstarted = removeWaiting(each -> each.job.id() != null && !active.containsKey(each.identity));
    for (Delivery delivery : active.values()) {
      delivery.interrupt(reason, true);
      if (around == null) {
        delivery.log(reason);
      }
    }
    unlessClosedAfter(GRACE_MS, () -> Futures.forward(disconnect(), closed));
    unlessClosedAfter(2 * GRACE_MS, () -> {
      if (latest != null) {
        latest.drop(reason);
      }
      closed.complete(null);
    });
    abandonAll(new UnavailableException(Link.CLOSED));
  }

  private void abandonAll(Throwable reason) {
    expired = true;
    link.stop(reason);
    removeWaiting(delivery -> true);
    active.values().forEach(Delivery::lose);
    inTime.forEach(Invocation::interrupt);
  }

  /** First returns the jobs that a deadline has left. Their handlers have had time to end. */
  private CompletableFuture<Void> disconnect() {
    if (disconnected == null) {
      active.values().forEach(delivery -> delivery.log(null));
      var returns = new ArrayList<CompletableFuture<?>>();
      Delivery.toReport(interrupted).forEach(delivery -> returns.add(delivery.rejectAbandoned()));
      unstarted.forEach(delivery -> returns.add(delivery.handBack(Delivery.DEADLINE)));
      disconnected = Futures.all(returns).exceptionally(connectionHasEnded -> null)
          .thenCompose(_ -> link.close())
          .runAfterBothAsync(Log.flushed(), () -> {}, network);
    }
    return disconnected;
  }

  /** No job follows the UNSUBACK. After a reconnect, there is another one to wait for. */
  private CompletableFuture<Void> drain() {
    return updateMembership().thenCompose(_ -> {
      boolean preparing = link.current() == null && latest != null && !latest.ended().isDone();
      if (isIdle() && !preparing) {
        return Futures.done();
      }
      drained = new CompletableFuture<>();
      return drained.thenCompose(idle -> drain());
    });
  }

  private CompletableFuture<Void> prepare(Connection connection) {
    latest = connection;
    connection.onMessage((packet, packetId) -> accept(connection, packet, packetId));
    network.watch(connection.ended().thenRun(this::detachAll));
    network.repeatUntil(connection.ended(), EXTEND_INTERVAL_MS, () -> {
      if (!isIdle()) {
        connection.extendJobs();
      }
    });
    return updateMembership(connection);
  }

  private CompletableFuture<Void> watchClaims() {
    return Futures.all(claims.awaited().stream().map(Delivery::boundOrLost).toList())
        .thenCompose(_ -> updateMembership());
  }

  /** Returns the jobs that come in place of lost ones, while those handlers have the slots. */
  private void shedSurplus(Connection connection) {
    network.after(GRACE_MS, () -> {
      if (connection == link.current() && !lostJobs().isEmpty()) {
        removeWaiting(each -> each.job.id() != null && !active.containsKey(each.identity))
            .forEach(delivery -> delivery.handBack("the worker has no free slot"));
        shedSurplus(connection);
      }
    });
  }

  private Set<Delivery.Identity> lostJobs() {
    return active.values().stream().filter(Delivery::isLost).map(delivery -> delivery.identity)
        .collect(Collectors.toSet());
  }

  /** Returns the job-concurrency to subscribe with, or 0 to leave. It takes the present one. */
  private int wantedJobs(int current) {
    if (closing || overdue > handlers) {
      int awaited = claims.awaited().size(); // it subscribes only to get these back
      return awaited == 0 ? 0 : Math.max(awaited, current);
    }
    Set<Delivery.Identity> lost = lostJobs();
    long resent = waiting.stream().filter(delivery -> lost.contains(delivery.identity)).count();
    return options.concurrency - (int) Math.max(lost.size() - resent, 0);
  }

  private CompletableFuture<Void> updateMembership() {
    return link.current() == null ? Futures.done() : updateMembership(link.current());
  }

  private CompletableFuture<Void> updateMembership(Connection connection) {
    membership = membership.thenCompose(_ -> joinOrLeave(connection))
        .exceptionallyAsync(error -> {
          connection.drop(error);
          return null;
        }, network);
    return membership;
  }

  private CompletableFuture<Void> joinOrLeave(Connection connection) {
    int current = member == connection ? memberJobs : 0;
    int wanted = wantedJobs(current);
    if (wanted == current) {
      return Futures.done();
    }
    member = connection;
    memberJobs = wanted;
    var properties = Map.of("job-properties", "true", "job-token", claims.token(),
        "job-concurrency", Integer.toString(wanted), UserProperties.MAX_DELIVERIES, "true");
    var requests = new ArrayList<CompletableFuture<?>>();
    for (String filter : options.subscriptions()) {
      requests.add(wanted > 0
          ? connection.subscribe(filter, properties).thenAccept(ack -> ack.requireSuccess(filter))
          : connection.unsubscribe(filter));
    }
    return Futures.all(requests);
  }

  private void detachAll() {
    claims.disconnected(active.values());
    removeWaiting(delivery -> true);
    dispatch();
  }

  private List<Delivery> removeWaiting(Predicate<Delivery> condition) {
    List<Delivery> removed = waiting.stream().filter(condition).toList();
    waiting.removeIf(condition);
    removed.forEach(delivery -> qos0Bytes -= delivery.qos0Bytes);
    return removed;
  }

  private void accept(Connection connection, Packet packet, int packetId) {
    var delivery =
        new Delivery(network, connection, packet, packetId, codec, retries, options.replyPrefix);
    if (packetId != 0 && delivery.job.id() == null) {
      connection.drop(new AvocetException("a job has no id"));
    } else if (packetId == 0 && qos0Bytes > QOS0_BYTES_MAX) {
      Log.error(
          "dropped a QoS 0 message to " + packet.topic() + ": too many wait; use QoS 1", null);
    } else if (!claims.recognize(delivery) && !expired) {
      qos0Bytes += delivery.qos0Bytes;
      waiting.add(delivery);
      if (active.containsKey(delivery.identity)) {
        updateMembership();
      }
      dispatch();
    }
  }

  private boolean isIdle() {
    return active.isEmpty() && waiting.isEmpty();
  }

  private void dispatch() {
    assert network.isCurrentThread();
    // Until the SUBACK is handled, close() would drop the connection under a running job.
    while (link.current() != null && active.size() < options.concurrency && !waiting.isEmpty()) {
      Delivery delivery = takeStartable();
      if (delivery == null) {
        break;
      }
      active.put(delivery.identity, delivery);
      network.watch(run(delivery)
          .thenCompose(error -> delivery.finish(error, () -> succeed(delivery)))
          .handle((_, error) -> error).thenAccept(error -> release(delivery, error)));
    }
    if (drained != null && isIdle()) {
      drained.complete(null);
    }
  }

  private Delivery takeStartable() {
    for (var each = waiting.iterator(); each.hasNext(); ) {
      Delivery delivery = each.next();
      if (!active.containsKey(delivery.identity)) {
        each.remove();
        return delivery;
      }
    }
    return null;
  }

  /** A job that timed out on a stalled link may have been sent again while it ran. */
  private void succeed(Delivery delivery) {
    claims.succeeded(delivery);
    if (!waiting.isEmpty()) {
      removeWaiting(copy -> copy.identity.equals(delivery.identity)).forEach(Delivery::acknowledge);
    }
  }

  private void release(Delivery delivery, Throwable error) {
    active.remove(delivery.identity);
    qos0Bytes -= delivery.qos0Bytes;
    if (delivery.isLost()) {
      updateMembership();
    } else if (error != null) {
      delivery.dropConnection(error); // only that can return the job
      claims.giveUp();
    }
    dispatch();
  }

  /** Completes with the job's error or null, when the handler ends or at its time limit. */
  private CompletableFuture<Throwable> run(Delivery delivery) {
    Job job = delivery.job;
    if (retries.isLast(job.attempt() - 1)) {
      return CompletableFuture.completedFuture(
          new AvocetException("the job has used its " + options.attempts + " attempts"));
    }
    return collector != null ? collector.add(delivery) : invoke(List.of(delivery));
  }

  /** The hook gets the first job. */
  private CompletableFuture<Throwable> invoke(List<Delivery> deliveries) {
    List<Job> jobs = deliveries.stream().map(delivery -> delivery.job).toList();
    if (inTime.size() + overdue >= 2 * handlers) { // the job came before the UNSUBACK
      jobs.forEach(Job::abandon);
      // Leave first, or each failure would bring the next job.
      return watchClaims().thenApply(
          _ -> new AvocetException("too many handlers are running past their time limit"));
    }
    var invocation = new Invocation(
        first -> handler.handle(collector == null ? List.of(first) : jobs),
        around, deliveries.getFirst(), jobs.size() == 1, onEnter);
    var outcome = new CompletableFuture<Throwable>();
    inTime.add(invocation);
    Future<?> limit = network.after(options.limitMs, () -> {
      inTime.remove(invocation);
      jobs.forEach(Job::end);
      var error =
          new AvocetException("the job exceeded its time limit of " + options.limitMs + " ms");
      deliveries.forEach(delivery -> delivery.interrupt(error, false));
      jobs.forEach(Job::abandon);
      watchOverdue(invocation);
      // A handler that obeys the interrupt logs the error itself, in the context of its hook.
      CompletableFuture<?> ended = around == null ? Futures.done()
          : invocation.ended().copy().completeOnTimeout(null, GRACE_MS, TimeUnit.MILLISECONDS);
      // Leaves before the failure report makes room for another job.
      updateMembership().runAfterBothAsync(ended, () -> outcome.complete(error), network);
    });
    invocation.ended().thenAcceptAsync(error -> {
      if (limit.cancel(false)) {
        inTime.remove(invocation);
        outcome.complete(error);
      }
    }, network);
    threads.execute(invocation);
    return outcome;
  }

  private void watchOverdue(Invocation invocation) {
    invocation.interrupt();
    if (overdue++ == handlers) {
      Log.error("the worker of " + String.join(", ", options.subscriptions())
          + " pauses: " + overdue + " handlers are running past their time limit", null);
    }
    invocation.ended().copy()
        .completeOnTimeout(null, HUNG_AFTER_MS, TimeUnit.MILLISECONDS)
        .thenRunAsync(() -> {
          overdue--;
          updateMembership();
        }, network);
  }
}
