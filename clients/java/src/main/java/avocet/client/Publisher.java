package avocet.client;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** Repeats calls until a node answers. Owner: the network thread, except for send(). */
final class Publisher {
  private final Settings settings;
  private final Network network;
  private final Link link;
  private final Set<Pending> unsent = new LinkedHashSet<>(); // they wait for a connection
  private final CompletableFuture<Void> drained = new CompletableFuture<>();
  private long pendingBytes; // guarded by this
  private boolean closed; // guarded by this

  Publisher(Settings settings, Network network) {
    this.settings = settings;
    this.network = network;
    link = new Link(settings, network, connection -> Futures.done(),
        () -> List.copyOf(unsent).forEach(Pending::send));
  }

  CompletableFuture<Void> start(boolean background) {
    link.start(background);
    return link.started();
  }

  <T> CompletableFuture<T> send(Call<T> call) {
    long bytes = call.packet().footprint();
    return Futures.attempt(() -> {
      reserve(bytes);
      return network.call(() -> new Pending(call.packet()).start()
          .whenComplete((answer, error) -> release(bytes)));
    }).thenCompose(call::finish);
  }

  /** Refuses further calls, finishes the pending ones, and disconnects. */
  synchronized CompletableFuture<Void> close() {
    closed = true;
    release(0);
    return drained.thenComposeAsync(ignored -> link.close(), network);
  }

  /** Ends the wait of close(): disconnects at once, and fails the pending calls. */
  void abort() {
    String why = "close() has reached its deadline";
    link.stop();
    if (link.current() != null) {
      link.current().drop(new UnavailableException(why)); // its calls become unsent
    }
    List.copyOf(unsent).forEach(pending -> pending.giveUp(why));
  }

  private synchronized void reserve(long bytes) {
    if (closed) {
      throw new UnavailableException(Link.CLOSED);
    }
    if (bytes > settings.maxPendingBytes() - pendingBytes) {
      throw new UnavailableException(
          "pending calls exceed maxPendingBytes (" + settings.maxPendingBytes() + ")");
    }
    pendingBytes += bytes;
  }

  private synchronized void release(long bytes) {
    pendingBytes -= bytes;
    assert pendingBytes >= 0;
    if (closed && pendingBytes == 0) {
      drained.complete(null);
    }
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
      giveUp(link.current() == null ? link.problem() : "the node did not answer in time");
    }

    void giveUp(String why) {
      fail(new UnavailableException("cannot publish to " + packet.topic() + ": " + why), why);
      unsent.remove(this);
      if (request != null) {
        request.cancel(false);
      }
    }

    private void fail(AvocetException ifNotStored, String why) {
      result.completeExceptionally(unansweredTries == 0 ? ifNotStored : new UnknownOutcomeException(
          "the message to " + packet.topic() + " may have been stored: " + why,
          packet.properties().get("dedup-id")));
    }
  }
}
