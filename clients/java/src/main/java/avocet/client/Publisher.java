package avocet.client;

import avocet.client.ClientStatus.State;
import java.util.ArrayDeque;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** Repeats calls until a node answers. Owner: the network thread; any may send and get status. */
final class Publisher {
  /** The items of all calls for many that are sent at a time. Other calls wait behind no more. */
  static final long WINDOW_BYTES = 2 << 20;
  /** The window starts at this size, so that items do not time out behind each other. */
  private static final long WINDOW_BYTES_MIN = 128 << 10;

  private record Item(Packet packet, long bytes, CompletableFuture<Answer> result) {}

  private final Settings settings;
  private final Network network;
  private final Link link;
  private final QuorumWatch quorum;
  private final Set<Pending> unsent = new LinkedHashSet<>(); // they wait for a connection
  private final CompletableFuture<Void> drained = new CompletableFuture<>();
  /** Items of calls for many wait here for room. Each such call has a bounded window. */
  private final Queue<Item> items = new ArrayDeque<>();
  private long itemBytes; // of the sent ones
  private long windowBytes = WINDOW_BYTES_MIN;
  private boolean admissionDue;
  private String aborted; // why abort() was called
  // These are guarded by this.
  private long pendingBytes;
  private int pendingCalls; // with the items that wait
  private String closed; // why further calls are refused
  private final Set<Batch> collections = new HashSet<>(); // close() waits for their unread items

  Publisher(Settings settings, Network network) {
    this.settings = settings;
    this.network = network;
    link = new Link(settings, network, connection -> Futures.done(), this::useConnection);
    quorum = new QuorumWatch(network);
    link.setOutageTest(quorum::isSameOutage);
  }

  private void useConnection() {
    if (link.current() != null) {
      quorum.watch(link.current());
    }
    List.copyOf(unsent).forEach(Pending::send);
  }

  CompletableFuture<Void> start(boolean background) {
    link.start(background);
    return link.started();
  }

  synchronized ClientStatus status() {
    boolean isMoving = quorum.isMoving(); // the next connection resets it, perhaps during this call
    Connection connection = link.current();
    if (connection != null && quorum.hasQuorum(connection)) {
      return new ClientStatus(State.CONNECTED, pendingCalls, null);
    } else if (connection != null
        || (isMoving || quorum.isMoving()) && pendingCalls == 0 && !link.isRefused()) {
      return new ClientStatus(State.CONNECTED, pendingCalls, QuorumWatch.NO_QUORUM);
    }
    return new ClientStatus(
        link.isRefused() ? State.REFUSED : State.CONNECTING, pendingCalls, link.problem());
  }

  <T> CompletableFuture<T> send(Call<T> call) {
    long bytes = call.packet().footprint();
    return Futures.attempt(() -> {
      begin(bytes, null);
      return network.call(() -> new Pending(call.packet()).start()
          .whenComplete((answer, error) -> end(bytes)));
    }).thenCompose(call::finish);
  }

  /** Makes close() wait for endCollection(), unless calls are already refused. */
  synchronized void beginCollection(Batch batch) {
    if (closed == null) {
      collections.add(batch);
    }
  }

  synchronized void endCollection(Batch batch) {
    if (collections.remove(batch)) {
      checkDrained();
    }
  }

  /** Like send(), but waits for room, and leaves half of maxPendingBytes to other calls. */
  CompletableFuture<Answer> sendItem(Packet packet, long bytes, Batch batch) {
    return Futures.attempt(() -> {
      begin(0, batch);
      var item = new Item(packet, bytes, new CompletableFuture<>());
      network.execute(() -> {
        items.add(item);
        admit();
      });
      return item.result();
    });
  }

  /** Refuses further calls, finishes the pending ones, and disconnects. */
  synchronized CompletableFuture<Void> close() {
    closed = closed == null ? Link.CLOSED : closed;
    checkDrained();
    return drained.thenComposeAsync(_ -> link.close(), network);
  }

  /** Fails the pending calls and all later ones, and disconnects at once. */
  void abort(String why) {
    synchronized (this) {
      closed = closed == null ? why : closed;
      List.copyOf(collections).forEach(this::endCollection);
    }
    aborted = why;
    link.stop(new UnavailableException(why));
    if (link.current() != null) {
      link.current().drop(new UnavailableException(why)); // its calls become unsent
    }
    List.copyOf(unsent).forEach(pending -> pending.giveUp(why));
    giveUpItems(why);
  }

  private synchronized void checkDrained() {
    if (closed != null && pendingCalls == 0 && collections.isEmpty()) {
      drained.complete(null);
    }
  }

  /** The batch is null for a single call. */
  private synchronized void begin(long bytes, Batch batch) {
    if (closed != null && !collections.contains(batch)) {
      throw outage(new UnavailableException(closed));
    }
    if (!reserve(bytes)) {
      throw overflow();
    }
    pendingCalls++;
  }

  private synchronized boolean reserve(long bytes) {
    boolean fits = bytes <= settings.maxPendingBytes() - pendingBytes;
    pendingBytes += fits ? bytes : 0;
    return fits;
  }

  private synchronized void end(long bytes) {
    pendingBytes -= bytes;
    assert pendingBytes >= 0;
    pendingCalls--;
    checkDrained();
    if (!items.isEmpty() && !admissionDue) {
      admissionDue = true;
      network.execute(() -> {
        admissionDue = false;
        admit();
      });
    }
  }

  private void admit() {
    long mostBytes = Math.min(windowBytes, settings.maxPendingBytes() / 2);
    while (!items.isEmpty()) {
      Item item = items.element();
      if (item.bytes() > settings.maxPendingBytes()) {
        items.remove().result().completeExceptionally(overflow());
        end(0);
      } else if (itemBytes > 0 && itemBytes + item.bytes() > mostBytes
          || !reserve(item.bytes())) {
        return;
      } else {
        itemBytes += items.remove().bytes();
        long sentAtNs = System.nanoTime();
        Futures.forward(new Pending(item.packet()).start().whenComplete((answer, error) -> {
          releaseItem(item.bytes(), sentAtNs);
          end(item.bytes());
        }), item.result());
      }
    }
  }

  /** A full window doubles in each round trip, until that takes a quarter of the time-out. */
  private void releaseItem(long bytes, long sentAtNs) {
    itemBytes -= bytes;
    if (System.nanoTime() - sentAtNs > TimeUnit.MILLISECONDS.toNanos(settings.timeoutMs()) / 4) {
      windowBytes = Math.max(windowBytes - bytes / 2, WINDOW_BYTES_MIN);
    } else if (!items.isEmpty()) {
      windowBytes = Math.min(windowBytes + bytes, WINDOW_BYTES);
    } else if (itemBytes == 0) {
      windowBytes = WINDOW_BYTES_MIN;
    }
  }

  private void giveUpItems(String why) {
    while (!items.isEmpty()) {
      Item item = items.remove();
      item.result().completeExceptionally(outage(unavailable(item.packet(), why)));
      end(0);
    }
  }

  private UnavailableException overflow() {
    return new UnavailableException(
        "pending calls exceed maxPendingBytes (" + settings.maxPendingBytes() + ")");
  }

  private static UnavailableException unavailable(Packet packet, String why) {
    return new UnavailableException("cannot publish to " + packet.topic() + ": " + why);
  }

  private static AvocetException outage(AvocetException error) {
    error.isOutage = true;
    return error;
  }

  private final class Pending {
    private final Packet packet;
    private final CompletableFuture<Answer> result = new CompletableFuture<>();
    private CompletableFuture<Answer> request;
    private int unansweredTries;

    Pending(Packet packet) {
      this.packet = packet;
    }

    CompletableFuture<Answer> start() {
      if (aborted != null) {
        giveUp(aborted);
        return result;
      }
      Future<?> deadline = network.after(settings.timeoutMs(), this::expire);
      send();
      return result.whenComplete((answer, error) -> deadline.cancel(false));
    }

    void send() {
      Connection connection = link.current();
      if (connection == null) {
        unsent.add(this);
        return;
      }
      unsent.remove(this);
      request = connection.publish(packet, () -> unansweredTries++);
      request.whenComplete((answer, error) -> {
        if (answer != null) {
          unansweredTries--;
          receive(connection, answer);
        } else if (error instanceof RefusedException refusal) {
          fail(refusal, refusal.getMessage());
        } else if (!result.isDone()) {
          send();
        }
      });
    }

    private void receive(Connection connection, Answer answer) {
      quorum.note(connection, answer);
      if (packet.properties().containsKey("job-required") && answer.lacksGroup()) {
        result.completeExceptionally(new NoGroupException(packet.topic()));
      } else if (answer.code() < Answer.FAILURE || answer.state().isPresent()) {
        result.complete(answer);
      } else if (answer.lacksQuorum()) {
        unsent.add(this); // ahead of the later calls that the drop returns
        connection.drop(new AvocetException(answer.reason()));
      } else {
        fail(answer.refusal(packet.topic()), answer.reason());
      }
    }

    private void expire() {
      String why = link.current() == null ? link.problem() : "the node did not answer in time";
      giveUp(why);
      giveUpItems(why);
    }

    void giveUp(String why) {
      result.completeExceptionally(outage(failure(unavailable(packet, why), why)));
      unsent.remove(this);
      if (request != null) {
        request.cancel(false);
      }
    }

    private void fail(AvocetException ifNotStored, String why) {
      result.completeExceptionally(failure(ifNotStored, why));
    }

    private AvocetException failure(AvocetException ifNotStored, String why) {
      return unansweredTries == 0 ? ifNotStored : new UnknownOutcomeException(
          "the message to " + packet.topic() + " may have been stored: " + why,
          packet.properties().get("dedup-id"));
    }
  }
}
