import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.BitSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/**
 * One process of java_race.py, for either product. It reads a command from each line of its input,
 * and answers with a line of numbers. Any error ends it, except the refusal of a probe.
 */
abstract class Driver {
  private static final int PAYLOAD_BYTES = 100;
  private static final int ORDER_DIGITS = 9;
  private static final long WAIT_MAX_S = 300;

  private final BitSet handled = new BitSet(); // guarded by this, like the next three
  private int missing;
  private long firstMs;
  private long lastMs;

  /** Stores one time-out, and then calls {@code done} with null or the error. */
  abstract void schedule(int order, byte[] payload, long dueS, Consumer<Throwable> done)
      throws Exception;

  /** Starts a consumer that runs up to so many handlers at once. */
  abstract void work(int concurrency, Consumer<byte[]> handler) throws Exception;

  final void serve() {
    try (var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        System.out.println(execute(line.split(" ")));
      }
    } catch (Exception e) {
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  private String execute(String[] words) throws Exception {
    switch (words[0]) {
      case "work" -> work(Integer.parseInt(words[1]), this::handle);
      case "expect" -> expect(Integer.parseInt(words[1]));
      case "schedule" -> scheduleAll(Integer.parseInt(words[1]), Integer.parseInt(words[2]),
          Long.parseLong(words[3]), Integer.parseInt(words[4]));
      case "probe" -> {
        return isAccepted() ? "1" : "0";
      }
      case "await" -> {
        return awaitAll();
      }
      default -> throw new IllegalArgumentException("unknown command " + words[0]);
    }
    return "0";
  }

  private void scheduleAll(int first, int count, long dueS, int calls) throws Exception {
    var window = new Semaphore(calls);
    var failure = new AtomicReference<Throwable>();
    for (int order = first; order < first + count && failure.get() == null; order++) {
      window.acquire();
      schedule(order, payloadOf(order), dueS, error -> {
        failure.compareAndSet(null, error);
        window.release();
      });
    }
    window.acquire(calls);
    if (failure.get() != null) {
      throw new IllegalStateException("a time-out was not stored", failure.get());
    }
  }

  /** Tries to store a time-out that is not due during the run. */
  private boolean isAccepted() throws Exception {
    var answer = new CompletableFuture<Boolean>();
    long dueS = Instant.now().plus(Duration.ofDays(1)).getEpochSecond();
    schedule(0, payloadOf(0), dueS, error -> answer.complete(error == null));
    return answer.get();
  }

  private static byte[] payloadOf(int order) {
    String digits = Integer.toString(order);
    return ("0".repeat(ORDER_DIGITS - digits.length()) + digits
        + "x".repeat(PAYLOAD_BYTES - ORDER_DIGITS)).getBytes(StandardCharsets.US_ASCII);
  }

  private synchronized void expect(int count) {
    missing = count;
    firstMs = 0;
  }

  /** An order that arrives twice counts once. */
  private void handle(byte[] payload) {
    int order = Integer.parseInt(new String(payload, 0, ORDER_DIGITS, StandardCharsets.US_ASCII));
    synchronized (this) {
      if (handled.get(order)) {
        return;
      }
      handled.set(order);
      if (firstMs == 0) {
        firstMs = System.currentTimeMillis();
      }
      if (--missing == 0) {
        lastMs = System.currentTimeMillis();
        notifyAll();
      }
    }
  }

  /** Returns the UNIX times in ms at which the first and the last order reached the handler. */
  private synchronized String awaitAll() throws InterruptedException {
    long endNs = System.nanoTime() + TimeUnit.SECONDS.toNanos(WAIT_MAX_S);
    while (missing > 0) {
      if (System.nanoTime() - endNs >= 0) {
        throw new IllegalStateException(missing + " time-outs have not arrived");
      }
      TimeUnit.NANOSECONDS.timedWait(this, endNs - System.nanoTime());
    }
    return firstMs + " " + lastMs;
  }
}
