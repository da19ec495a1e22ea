package avocet.client;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Runs handlers, none of which waits for another. The worker limits their number.
 *
 * <p>Waking a thread costs more than a short job. So one thread is woken at a time, and it wakes
 * the next one before it runs a handler, if others still wait.
 */
final class HandlerPool {
  private final Network network;
  private final Queue<Invocation> waiting = new ConcurrentLinkedQueue<>();
  private final AtomicBoolean waking = new AtomicBoolean();
  // Daemon threads, so that a handler that never returns cannot keep the JVM from exiting.
  private final ThreadPoolExecutor threads = new ThreadPoolExecutor(0, Integer.MAX_VALUE,
      1, TimeUnit.MINUTES, new SynchronousQueue<>(),
      new DefaultThreadFactory("avocet-handler", true), new ThreadPoolExecutor.DiscardPolicy());

  HandlerPool(Network network) {
    this.network = network;
  }

  void execute(Invocation invocation) {
    waiting.add(invocation);
    if (claimWakeUp()) {
      network.execute(this::wake); // after the other jobs of this event-loop iteration
    }
  }

  void shutdown() {
    threads.shutdown();
  }

  private boolean claimWakeUp() {
    return !waiting.isEmpty() && waking.compareAndSet(false, true);
  }

  private void wake() {
    try {
      threads.execute(this::drain);
    } catch (OutOfMemoryError e) {
      network.after(1000, this::wake);
      Log.error("cannot start a thread for a handler; trying again in a second", e);
    }
  }

  private void drain() {
    waking.set(false);
    for (Invocation next = waiting.poll(); next != null; next = waiting.poll()) {
      if (claimWakeUp()) {
        wake();
      }
      next.run();
      Thread.interrupted(); // an interrupt must not reach the next job
    }
  }
}
