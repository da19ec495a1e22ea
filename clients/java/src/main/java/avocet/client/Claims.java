package avocet.client;

import java.util.ArrayDeque;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * Keeps a worker's jobs across a reconnect. The broker holds the jobs of a lost connection for
 * some seconds, and sends them again to the connection that subscribes with the same token.
 * Owner: the network thread.
 */
final class Claims {
  private static final long AWAY_MAX_MS = 15_000; // the broker holds no job for longer
  private static final long RESEND_WAIT_MS = 5000; // after the SUBACK
  // The PUBACKs of the latest jobs may have been lost with the connection.
  private static final int SUCCESSES_MAX = 4096;
  // A cluster that is restored later uses job ids again.
  private static final long SUCCESS_AGE_MAX_NS = TimeUnit.SECONDS.toNanos(300);

  private record Success(Delivery.Identity identity, long atNs) {}

  private final Map<Delivery.Identity, Delivery> detached = new HashMap<>();
  private final Queue<Success> successes = new ArrayDeque<>();
  private final Map<Delivery.Identity, Long> unconfirmed = new HashMap<>();
  private UUID token = UUID.randomUUID();

  String token() {
    return token.toString();
  }

  void succeeded(Delivery delivery) {
    if (successes.size() == SUCCESSES_MAX) {
      successes.remove();
    }
    successes.add(new Success(delivery.identity, System.nanoTime()));
    if (delivery.isDetached()) {
      unconfirmed.put(delivery.identity, System.nanoTime());
    }
  }

  void disconnected(Collection<Delivery> started) {
    unconfirmed.clear();
    successes.forEach(success -> unconfirmed.put(success.identity(), success.atNs()));
    detached.clear();
    for (Delivery delivery : started) {
      if (delivery.job.id() != null && !delivery.isLost()) {
        detached.put(delivery.identity, delivery);
        delivery.loseAfter(AWAY_MAX_MS);
      } else {
        delivery.lose();
      }
    }
  }

  void subscribed() {
    detached.values().forEach(delivery -> delivery.loseAfter(RESEND_WAIT_MS));
  }

  /** Returns the started jobs that the broker may still send again. */
  List<Delivery> awaited() {
    return detached.values().stream().filter(delivery -> !delivery.isLost()).toList();
  }

  /** Returns whether this is a job that has already begun or succeeded, and so must not run. */
  boolean recognize(Delivery copy) {
    Delivery delivery = detached.remove(copy.identity);
    if (delivery != null && delivery.rebind(copy)) {
      return true;
    }
    Long atNs = unconfirmed.isEmpty() ? null : unconfirmed.remove(copy.identity);
    if (atNs == null || System.nanoTime() - atNs > SUCCESS_AGE_MAX_NS) {
      return false;
    }
    copy.acknowledge();
    return true;
  }

  /** Lets the jobs of lost connections return to their groups. */
  void giveUp() {
    token = UUID.randomUUID();
    detached.values().forEach(Delivery::lose);
    detached.clear();
  }
}
