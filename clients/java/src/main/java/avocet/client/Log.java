package avocet.client;

import java.lang.System.Logger.Level;

/** The library's log. Any thread may use it. */
final class Log {
  private static final System.Logger LOGGER = System.getLogger(Log.class.getPackageName());

  private Log() {}

  static void warning(String message) {
    write(Level.WARNING, message, null);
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
