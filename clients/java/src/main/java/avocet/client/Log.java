package avocet.client;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The library's log. Any thread may use it. */
final class Log {
  private static final System.Logger LOGGER = System.getLogger(Log.class.getPackageName());
  private static final Executor BACKGROUND = new ThreadPoolExecutor(0, 1, 1, TimeUnit.MINUTES,
      new LinkedBlockingQueue<>(), new DefaultThreadFactory("avocet-log", true));

  private Log() {}

  static void warning(String message) {
    write(Level.WARNING, message, null);
  }

  /** For the network thread, because an appender may block. The future never fails. */
  static CompletableFuture<Void> warningInBackground(String message) {
    return CompletableFuture.runAsync(() -> warning(message), BACKGROUND)
        .exceptionally(appenderError -> null);
  }

  /** The cause can be null. */
  static void error(String message, Throwable cause) {
    write(Level.ERROR, message, cause);
  }

  /** At the JVM's shutdown, java.util.logging drops its handlers while jobs are still running. */
  private static void write(Level level, String message, Throwable cause) {
    LOGGER.log(level, message, cause);
    if (isShuttingDown()) {
      System.err.println(level + " " + LOGGER.getName() + ": " + message);
      if (cause != null) {
        cause.printStackTrace();
      }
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
