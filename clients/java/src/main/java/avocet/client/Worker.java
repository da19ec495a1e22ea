package avocet.client;

import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * A member of some groups. Its own connection keeps publishers from delaying acknowledgements.
 * Handlers never run on the network thread, which owns the rest.
 *
 * <p>A handler that runs past its time limit is overdue, and gives up its slot. With more of them
 * than slots, the worker leaves its groups. So at most twice the concurrency of handlers run.
 */
final class Worker {
  private static final System.Logger LOG = System.getLogger(Worker.class.getPackageName());
  private static final long EXTEND_INTERVAL_MS = 300; // ack_timeout_s can be set to 1 s at any time
  private static final long EXIT_CHECK_INTERVAL_MS = 1000;
  private static final long QOS0_BYTES_MAX = 16 << 20; // the broker's window does not limit these
  /** A handler that is overdue for so long no longer counts, or one job could stop all workers. */
  private static final long HUNG_AFTER_MS = 300_000;

  private final Network network;
  private final Codec codec;
  private final WorkOptions options;
  private final Handler handler;
  private final Link link;
  private final HandlerPool threads;
  private final Claims claims = new Claims();
  private final Queue<Delivery> waiting = new ArrayDeque<>();
  /** The jobs that have a slot. Those of a lost connection keep it until they end. */
  private final Set<Delivery> active = new HashSet<>();
  private final Set<Invocation> inTime = new HashSet<>(); // running handlers that are not overdue
  private CompletableFuture<Void> membership = Futures.done(); // the last change; never fails
  private CompletableFuture<Void> drained; // once close() has unsubscribed
  private CompletableFuture<Void> closed;
  private Connection latest; // it may still be subscribing
  private Connection member; // the connection that has subscribed
  private int memberJobs; // its job-concurrency
  private long qos0Bytes;
  private int overdue;

  Worker(Settings settings, Network network, WorkOptions options, Handler handler) {
    this.network = network;
    this.options = options;
    this.handler = handler;
    codec = settings.codec();
    link = new Link(settings, network, this::prepare, () -> {
      claims.subscribed();
      updateMembership();
      watchClaims();
      dispatch();
    });
    threads = new HandlerPool(network);
  }

  CompletableFuture<Void> start() {
    return link.start();
  }

  CompletableFuture<Void> close() {
    if (closed == null) {
      closed = new CompletableFuture<>();
      if (link.current() == null && active.isEmpty()) {
        link.stop();
      }
      // Stack traces of many threads would hold up the network thread.
      network.repeatUntil(closed, EXIT_CHECK_INTERVAL_MS, () -> {
        List<Invocation> running = List.copyOf(inTime);
        Futures.CALLBACKS.execute(() -> running.forEach(Invocation::failIfExiting));
      });
      Futures.forward(drain()
          .thenCompose(ignored -> link.close())
          .thenRun(threads::shutdown), closed);
    }
    return closed;
  }

  /** No job follows the UNSUBACK. After a reconnect, there is another one to wait for. */
  private CompletableFuture<Void> drain() {
    return updateMembership().thenCompose(ignored -> {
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
    connection.ended().thenRun(this::detachAll);
    network.repeatUntil(connection.ended(), EXTEND_INTERVAL_MS, () -> {
      if (!isIdle()) {
        connection.extendJobs();
      }
    });
    return updateMembership(connection);
  }

  private CompletableFuture<Void> watchClaims() {
    return Futures.all(claims.awaited().stream().map(Delivery::boundOrLost).toList())
        .thenCompose(ignored -> updateMembership());
  }

  private CompletableFuture<Void> updateMembership() {
    return link.current() == null ? Futures.done() : updateMembership(link.current());
  }

  private CompletableFuture<Void> updateMembership(Connection connection) {
    membership = membership.thenCompose(ignored -> joinOrLeave(connection))
        .exceptionallyAsync(error -> {
          connection.drop(error);
          return null;
        }, network);
    return membership;
  }

  private CompletableFuture<Void> joinOrLeave(Connection connection) {
    // A closing or paused worker subscribes only to get its started jobs back.
    boolean paused = overdue > options.concurrency;
    int wanted = closed != null || paused ? claims.awaited().size() : options.concurrency;
    boolean join = wanted > 0;
    if (member == connection ? join && wanted <= memberJobs : !join) {
      return Futures.done();
    }
    member = join ? connection : null;
    memberJobs = wanted;
    var properties = Map.of("job-properties", "true", "job-token", claims.token(),
        "job-concurrency", Integer.toString(wanted));
    var requests = new ArrayList<CompletableFuture<?>>();
    for (String filter : options.subscriptions()) {
      requests.add(join
          ? connection.subscribe(filter, properties).thenAccept(ack -> ack.requireSuccess(filter))
          : connection.unsubscribe(filter));
    }
    return Futures.all(requests);
  }

  private void detachAll() {
    claims.disconnected(active);
    waiting.forEach(delivery -> qos0Bytes -= delivery.qos0Bytes);
    waiting.clear();
    dispatch();
  }

  private void accept(Connection connection, Packet packet, int packetId) {
    var delivery = new Delivery(network, connection, packet, packetId, codec);
    if (packetId != 0 && delivery.job.id() == null) {
      connection.drop(new AvocetException("a job has no id"));
    } else if (packetId == 0 && qos0Bytes > QOS0_BYTES_MAX) {
      LOG.log(Level.ERROR,
          "dropped a QoS 0 message to " + packet.topic() + ": too many wait; use QoS 1");
    } else if (!claims.recognize(delivery)) {
      qos0Bytes += delivery.qos0Bytes;
      waiting.add(delivery);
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
      Delivery delivery = waiting.remove();
      active.add(delivery);
      run(delivery.job).thenCompose(delivery::finish)
          .whenComplete((succeeded, error) -> release(delivery, succeeded, error));
    }
    if (drained != null && isIdle()) {
      drained.complete(null);
    }
  }

  private void release(Delivery delivery, Boolean succeeded, Throwable error) {
    active.remove(delivery);
    qos0Bytes -= delivery.qos0Bytes;
    if (error == null && succeeded) {
      claims.succeeded(delivery);
    } else if (error != null && !delivery.isLost()) {
      delivery.dropConnection(error); // only that can return the job
      claims.giveUp();
    }
    dispatch();
  }

  /** Completes with the job's error or null, when the handler ends or at its time limit. */
  private CompletableFuture<Throwable> run(Job job) {
    if (inTime.size() + overdue >= 2 * options.concurrency) { // the job came before the UNSUBACK
      // Leave first, or each failure would bring the next job.
      return watchClaims().thenApply(
          ignored -> new AvocetException("too many handlers are running past their time limit"));
    }
    var invocation = new Invocation(handler, job);
    var outcome = new CompletableFuture<Throwable>();
    inTime.add(invocation);
    Future<?> limit = network.after(options.limitMs, () -> {
      inTime.remove(invocation);
      job.end();
      job.abandon();
      watchOverdue(invocation);
      // Leaves before the failure report makes room for another job.
      updateMembership().thenRun(() -> outcome.complete(
          new AvocetException("the job exceeded its time limit of " + options.limitMs + " ms")));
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
    if (overdue++ == options.concurrency) {
      LOG.log(Level.ERROR, "the worker of " + String.join(", ", options.subscriptions())
          + " pauses: " + overdue + " handlers are running past their time limit");
    }
    invocation.ended().copy()
        .completeOnTimeout(null, HUNG_AFTER_MS, TimeUnit.MILLISECONDS)
        .thenRunAsync(() -> {
          overdue--;
          updateMembership();
        }, network);
  }
}
