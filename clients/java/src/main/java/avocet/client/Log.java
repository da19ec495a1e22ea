package avocet.client;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The library's log, for any thread. Appenders are the application's code, so they get a thread of
 * their own. A full buffer drops new records, and a later record counts them.
 */
final class Log {
  private static final int RECORDS_MAX = 16_384;
  /** Nothing waits for a log that is further behind. */
  private static final long PATIENCE_NS = TimeUnit.SECONDS.toNanos(2);
  private static final long DRAIN_MAX_MS = 10_000;
  private static final long NOTICE_MAX_MS = 500;
  /** An appender that takes longer for one record counts as blocked. */
  private static final long BLOCKED_AFTER_NS = TimeUnit.SECONDS.toNanos(5);
  private static final ThreadLocal<Boolean> IN_APPENDER = ThreadLocal.withInitial(() -> false);
  private static final String NAME = Log.class.getPackageName();
  private static final Executor THREAD = new ThreadPoolExecutor(0, 1, 1, TimeUnit.MINUTES,
      new LinkedBlockingQueue<>(), new DefaultThreadFactory("avocet-log", true));
  /** The first is in progress. It also guards the fields that are not final. */
  private static final Deque<Entry> WAITING = new ArrayDeque<>();
  /** The threads that have been in writeHere() for too long. */
  private static final AtomicInteger STUCK = new AtomicInteger();
  /** It is registered only while records wait, because it keeps the class loader alive. */
  private static final Thread EXIT_HOOK =
      new Thread(null, Log::finishAtExit, "avocet-log-exit", 0, false);
  private static long dropped;
  private static long firstBeganNs;
  private static boolean hasExitHook;

  private record Entry(Level level, String message, Throwable cause, long addedAtNs,
      CompletableFuture<Void> written) {}

  /** Finding the logger can start the application's logging framework. */
  private static final class Backend {
    static final System.Logger LOGGER = System.getLogger(NAME);
  }

  private Log() {}

  static void warning(String message) {
    write(Level.WARNING, message, null);
  }

  static void error(String message, Throwable cause) {
    write(Level.ERROR, message, cause);
  }

  /** Never waits. The cause can be null. */
  static void write(Level level, String message, Throwable cause) {
    synchronized (WAITING) {
      if (WAITING.size() >= RECORDS_MAX) {
        dropped++;
        return;
      }
      if (WAITING.isEmpty()) {
        firstBeganNs = System.nanoTime();
        setExitHook(true);
      }
      WAITING.add(new Entry(level, message, cause, System.nanoTime(), new CompletableFuture<>()));
    }
    try {
      THREAD.execute(Log::writeOldest);
    } catch (OutOfMemoryError noThread) {
      // The task is queued, and the next record tries again to start the thread.
    }
  }

  /**
   * Logs on this thread, with its thread-local context. If that takes too long, {@code onStuck}
   * runs on another thread, and further calls use the buffer until this one has returned.
   */
  static void writeHere(Level level, String message, Throwable cause, Runnable onStuck) {
    if (STUCK.get() > 0) {
      write(level, message, cause);
      return;
    }
    var written = new CompletableFuture<Void>();
    var inTime = new CompletableFuture<Void>().orTimeout(PATIENCE_NS, TimeUnit.NANOSECONDS);
    inTime.exceptionally(late -> {
      STUCK.incrementAndGet();
      written.thenRun(STUCK::decrementAndGet);
      onStuck.run();
      return null;
    });
    final boolean wasInterrupted = Thread.interrupted(); // it would close an appender's channel
    emit(level, message, cause);
    inTime.complete(null);
    written.complete(null);
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Completes when the records so far are written, or the oldest is too old. It never fails. */
  static CompletableFuture<Void> flushed() {
    synchronized (WAITING) {
      long leftNs =
          WAITING.isEmpty() ? 0 : WAITING.getFirst().addedAtNs() + PATIENCE_NS - System.nanoTime();
      return leftNs <= 0 ? Futures.done() : WAITING.getLast().written().copy()
          .completeOnTimeout(null, leftNs, TimeUnit.NANOSECONDS);
    }
  }

  /**
   * Like flushed(), but also waits for a log that is far behind, unless it is blocked. If it gives
   * up during the JVM's shutdown, and EXIT_HOOK is not set, it counts the rest on standard error.
   */
  static CompletableFuture<Void> drained(long limitMs) {
    return isWrittenWithin(limitMs).thenCompose(isWritten -> {
      synchronized (WAITING) {
        return isWritten || hasExitHook || !isShuttingDown() ? Futures.done() : reportLoss();
      }
    });
  }

  /** Whether an appender has made the current call. */
  static boolean isInAppender() {
    return IN_APPENDER.get();
  }

  private static CompletableFuture<Boolean> isWrittenWithin(long limitMs) {
    CompletableFuture<Void> written;
    synchronized (WAITING) {
      written = WAITING.isEmpty() ? Futures.done() : WAITING.getLast().written();
    }
    CompletableFuture<Void> drained = written.copy();
    completeIfBlocked(drained);
    return drained.completeOnTimeout(null, Math.min(limitMs, DRAIN_MAX_MS), TimeUnit.MILLISECONDS)
        .thenApply(_ -> written.isDone());
  }

  private static void setExitHook(boolean isWanted) {
    try {
      if (isWanted && !hasExitHook) {
        Runtime.getRuntime().addShutdownHook(EXIT_HOOK);
      } else if (!isWanted) {
        Runtime.getRuntime().removeShutdownHook(EXIT_HOOK);
      }
      hasExitHook = isWanted;
    } catch (IllegalStateException shutdownInProgress) {
      // Only close() can still wait for the log.
    }
  }

  private static void finishAtExit() {
    if (!isWrittenWithin(DRAIN_MAX_MS).join()) {
      reportLoss().join();
      return;
    }
    synchronized (WAITING) {
      hasExitHook = false;
    }
  }

  /** Another thread prints, because standard error may be what blocks the appender. */
  private static CompletableFuture<Void> reportLoss() {
    long lost;
    synchronized (WAITING) {
      lost = WAITING.size() + dropped;
    }
    String line = NAME + ": " + lost + " log records were not written before the exit, because an "
        + "appender was too slow";
    return CompletableFuture.runAsync(() -> print(line, null), Futures.CALLBACKS)
        .completeOnTimeout(null, NOTICE_MAX_MS, TimeUnit.MILLISECONDS);
  }

  private static void completeIfBlocked(CompletableFuture<Void> drained) {
    long leftNs;
    synchronized (WAITING) {
      leftNs = firstBeganNs + BLOCKED_AFTER_NS - System.nanoTime();
    }
    if (leftNs <= 0 || drained.isDone()) {
      drained.complete(null);
    } else {
      CompletableFuture.delayedExecutor(leftNs, TimeUnit.NANOSECONDS, Runnable::run)
          .execute(() -> completeIfBlocked(drained));
    }
  }

  private static void writeOldest() {
    Entry entry;
    synchronized (WAITING) {
      entry = WAITING.getFirst();
    }
    emit(entry.level(), entry.message(), entry.cause());
    synchronized (WAITING) {
      WAITING.removeFirst();
      firstBeganNs = System.nanoTime();
      if (dropped > 0 && WAITING.size() <= RECORDS_MAX / 2) {
        error("dropped " + dropped + " log records, because an appender was too slow", null);
        dropped = 0;
      }
      if (WAITING.isEmpty()) {
        setExitHook(false);
      }
    }
    entry.written().complete(null);
  }

  /** At the JVM's shutdown, java.util.logging drops its handlers while jobs are still running. */
  private static void emit(Level level, String message, Throwable cause) {
    IN_APPENDER.set(true);
    try {
      Backend.LOGGER.log(level, message, cause);
      if (isShuttingDown()) {
        print(level + " " + NAME + ": " + message, cause);
      }
    } catch (Throwable failure) {
      print("a log handler failed on: " + message, failure);
    } finally {
      IN_APPENDER.remove();
    }
  }

  private static void print(String line, Throwable cause) {
    try {
      System.err.println(line);
      if (cause != null) {
        cause.printStackTrace();
      }
    } catch (Throwable unprintable) {
      // No other place is left to report it.
    }
  }

  private static boolean isShuttingDown() {
    try {
      Runtime.getRuntime().removeShutdownHook(Thread.currentThread()); // it is not a pending hook
      return false;
    } catch (IllegalStateException shutdownInProgress) {
      return true;
    }
  }
}
