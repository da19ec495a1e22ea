package avocet.client;

import java.util.Map;
import java.util.concurrent.TimeUnit;

/**
 * A node without a quorum accepts connections and answers pings, but acknowledges no message. So
 * the probe is a message: $job/extend needs no permission, and does nothing without jobs. Owner:
 * the network thread; any may use the getters.
 */
final class QuorumWatch {
  static final String NO_QUORUM =
      "the node has not confirmed a quorum, without which nothing can be stored";
  private static final Packet PROBE = new Packet("$job/extend", new byte[0], Map.of());
  private static final int PROBE_INTERVAL_MS = 5000;
  /** Other nodes may have the quorum. So it moves after the first refusals, then each minute. */
  private static final int FIRST_MOVES = 2;
  private static final int PROBES_PER_MOVE = 12;
  /** From a probe to the next connection, past nodes that do not answer. */
  private static final long MOVE_MAX_NS = TimeUnit.SECONDS.toNanos(20);

  private final Network network;
  private Connection latest;
  /** The first that began with a quorum, or the last with an acknowledgement. */
  private volatile Connection trusted;
  private volatile Connection probed; // its probe is unanswered, or has ended it
  private volatile long probedAtNs;
  private int refusals; // of probes, in a row

  QuorumWatch(Network network) {
    this.network = network;
  }

  boolean hasQuorum(Connection connection) {
    return trusted == null ? !connection.beganWithoutQuorum() : trusted == connection;
  }

  /** Returns whether a probe has just cost the connection. */
  boolean isMoving() {
    Connection connection = probed;
    return connection != null && connection.wasRedirected()
        && System.nanoTime() - probedAtNs < MOVE_MAX_NS;
  }

  boolean isSameOutage(Connection ended) {
    return ended.wasRedirected() && !hasQuorum(ended);
  }

  /** Probes at once only after a good connection. In an outage, a probe can end one. */
  void watch(Connection connection) {
    probed = null;
    if (latest != null && trusted == latest) {
      probe(connection);
    }
    latest = connection;
    if (hasQuorum(connection)) {
      trusted = connection;
    }
    network.repeatUntil(connection.ended(), PROBE_INTERVAL_MS, () -> probe(connection));
  }

  void note(Connection connection, Answer answer) {
    if (answer.code() < Answer.FAILURE) {
      refusals = 0;
      trusted = connection;
    }
  }

  private void probe(Connection connection) {
    if (probed != null) {
      return;
    }
    probedAtNs = System.nanoTime();
    probed = connection;
    connection.probe(PROBE).thenAccept(answer -> {
      refusals = answer.lacksQuorum() ? refusals + 1 : 0;
      if (refusals == 0) {
        trusted = connection;
        probed = null;
      } else if (refusals <= FIRST_MOVES || refusals % PROBES_PER_MOVE == 0) {
        connection.redirect(answer.reason());
      } else {
        probed = null;
      }
    });
  }
}
