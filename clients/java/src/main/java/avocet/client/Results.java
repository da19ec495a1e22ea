package avocet.client;

import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/**
 * Reads kept results, which are retained messages. Owner: the network thread; any may call read().
 *
 * <p>It has a connection of its own, because a publish waits for the SUBSCRIBE before it. Each call
 * subscribes with retained-lookup, so its SUBACK follows the topic's value or proves that it has
 * none.
 */
final class Results {
  private static final int CALLS_MAX = 50_000;
  /** A node without a quorum answers pings, but no SUBSCRIBE. */
  private static final long STALL_CHECK_MS = 10_000;
  private static final long CLOSE_MAX_MS = 500;

  private static final class Topic {
    final String name;
    final Set<Read> calls = new LinkedHashSet<>();
    /** The calls for which a connection has proved that there is no value yet. */
    final Set<Read> waiting = new HashSet<>();
    Packet latest;
    Packet kept; // the latest at QoS 0, at which a retained value is sent

    Topic(String name) {
      this.name = name;
    }
  }

  private final Settings settings;
  private final Network network;
  private final Map<String, Topic> topics = new HashMap<>();
  private Link link; // null until a call needs it
  private int count; // of calls
  private long sent; // requests, on the current connection
  private long answered;
  private long stalledAt;
  private volatile String failure; // why it takes no further call; set under the lock

  Results(Settings settings, Network network) {
    this.settings = settings;
    this.network = network;
  }

  /**
   * After the wait, a call without a connection has the client's time-out to get one. Cancelling
   * the future ends the call.
   */
  synchronized CompletableFuture<Optional<StoredResult>> read(String name, long waitMs) {
    if (failure != null) {
      return CompletableFuture.failedFuture(unavailable(name, failure));
    }
    var found = new CompletableFuture<Optional<StoredResult>>();
    Futures.forward(network.call(() -> {
      if (failure != null || count >= CALLS_MAX) {
        throw unavailable(
            name, failure != null ? failure : CALLS_MAX + " calls are already pending");
      }
      var call = new Read(topics.computeIfAbsent(name, Topic::new));
      found.whenComplete((result, error) -> {
        if (found.isCancelled()) {
          network.execute(() -> call.finish(null));
        }
      });
      return call.start(waitMs);
    }).thenApply(packet -> packet.map(kept -> StoredResult.of(kept, settings.codec()))), found);
    return found;
  }

  /** Fails the pending calls, which could wait for hours, and disconnects. */
  CompletableFuture<Void> close() {
    stop(Link.CLOSED);
    if (link == null) {
      return Futures.done();
    }
    Future<?> deadline = network.after(CLOSE_MAX_MS, () -> abort(Link.CLOSED));
    return link.close().whenComplete((_, _) -> deadline.cancel(false));
  }

  void abort(String why) {
    stop(why);
    if (current() != null) {
      current().drop(new UnavailableException(why));
    }
  }

  private void stop(String why) {
    synchronized (this) {
      failure = failure == null ? why : failure;
    }
    calls().forEach(call -> call.fail(unavailable(call.topic.name, why)));
    if (link != null) {
      link.stop();
    }
  }

  private List<Read> calls() {
    return topics.values().stream().flatMap(topic -> topic.calls.stream()).toList();
  }

  private Connection current() {
    return link == null ? null : link.current();
  }

  private void connect() {
    link = new Link(settings, network, Results::requireQuorum, this::useConnection);
    link.started().whenComplete((_, error) -> {
      if (error != null && failure == null) {
        giveUpLink(error);
      }
    });
    link.start(false);
  }

  private void giveUpLink(Throwable error) {
    link = null;
    if (error instanceof RefusedException refusal) {
      calls().forEach(call -> call.fail(refusal));
    } else if (count > 0) {
      connect();
    }
  }

  private static CompletableFuture<Void> requireQuorum(Connection connection) {
    return connection.beganWithoutQuorum()
        ? CompletableFuture.failedFuture(new AvocetException("this node has no quorum"))
        : Futures.done();
  }

  private void useConnection() {
    sent = 0;
    answered = 0;
    stalledAt = -1;
    Connection connection = current();
    network.repeatUntil(connection.ended(), STALL_CHECK_MS, () -> {
      if (answered == stalledAt) {
        connection.drop(new AvocetException("the node does not confirm subscriptions"));
      }
      stalledAt = sent > answered ? answered : -1;
    });
    connection.onMessage((packet, packetId) -> receive(connection, packet, packetId));
    topics.values().forEach(topic -> topic.waiting.clear());
    calls().forEach(call -> call.subscribe(connection));
  }

  /** A request fails only if its connection ends. The next connection repeats the calls. */
  private CompletableFuture<Answer> counted(CompletableFuture<Answer> request) {
    sent++;
    return request.whenComplete((answer, error) -> answered++);
  }

  private void receive(Connection connection, Packet packet, int packetId) {
    if (!packet.isMarked()) { // a plugin has subscribed the connection, perhaps to jobs
      return;
    }
    if (packetId != 0) {
      connection.acknowledge(packetId);
    }
    Topic topic = topics.get(packet.topic());
    if (topic != null && packet.payload().length > 0) {
      topic.latest = packet;
      topic.kept = packetId == 0 ? packet : topic.kept;
      List.copyOf(topic.waiting).forEach(call -> call.finish(packet));
    }
  }

  private static UnavailableException unavailable(String topic, String why) {
    return new UnavailableException("cannot read " + topic + ": " + why);
  }

  private final class Read {
    private final Topic topic;
    private final Packet before; // the topic's latest message when the call began
    private final CompletableFuture<Optional<Packet>> outcome = new CompletableFuture<>();
    private boolean mayWait;

    Read(Topic topic) {
      this.topic = topic;
      before = topic.latest;
    }

    CompletableFuture<Optional<Packet>> start(long waitMs) {
      mayWait = waitMs > 0;
      topic.calls.add(this);
      count++;
      final List<Future<?>> timers = List.of(network.after(waitMs, this::endWait),
          network.after(waitMs + settings.timeoutMs(), this::expire));
      if (link == null) {
        connect();
      } else if (current() != null) {
        subscribe(current());
      }
      return outcome.whenComplete((packet, error) -> {
        timers.forEach(timer -> timer.cancel(false));
        forget();
      });
    }

    void subscribe(Connection connection) {
      counted(connection.subscribe(topic.name, Map.of("retained-lookup", "true")))
          .thenAccept(answer -> takeSuback(connection, answer));
    }

    /** The packet is null for no value. */
    void finish(Packet packet) {
      outcome.complete(Optional.ofNullable(packet));
    }

    void fail(AvocetException error) {
      outcome.completeExceptionally(error);
    }

    private void takeSuback(Connection connection, Answer answer) {
      String wasSent = answer.properties().get("retained-sent");
      if (outcome.isDone()) {
        return;
      } else if (answer.code() >= Answer.FAILURE) {
        fail(answer.refusal(topic.name));
      } else if ("retry".equals(wasSent)) {
        subscribe(connection);
      } else if ("true".equals(wasSent) && topic.kept != null) {
        finish(topic.kept);
      } else if (!"false".equals(wasSent)) {
        String why = "true".equals(wasSent) ? "the node has sent it under another topic"
            : "the node cannot prove that there is none; upgrade it to Avocet 0.9.0";
        fail(new RefusedException("cannot read " + topic.name + ": " + why, Answer.UNSUPPORTED));
      } else if (!mayWait) {
        finish(null);
      } else if (topic.latest != before) {
        finish(topic.latest);
      } else {
        topic.waiting.add(this);
      }
    }

    /** Asks again: the node may hang, or may have dropped the live message. */
    private void endWait() {
      mayWait = false;
      if (topic.waiting.contains(this) && current() != null) {
        subscribe(current());
      }
    }

    private void expire() {
      fail(unavailable(topic.name,
          link != null && current() == null ? link.problem() : "the node did not answer in time"));
    }

    private void forget() {
      topic.calls.remove(this);
      topic.waiting.remove(this);
      count--;
      if (topic.calls.isEmpty()) {
        topics.remove(topic.name);
        if (failure == null && current() != null) {
          counted(current().unsubscribe(topic.name));
        }
      }
    }
  }
}
