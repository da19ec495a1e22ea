package avocet.client;

import java.time.Duration;

/** Thrown by a handler to choose the delay before the next attempt. */
public class RetryException extends AvocetException {
  private static final long serialVersionUID = 1;
  private final long delayMs;

  /** The delay replaces the group's back-off, and is at most a day. */
  public RetryException(String message, Duration delay) {
    super(message);
    delayMs = Checks.milliseconds("delay", delay, 0, Checks.DAY_MS);
  }

  /** Returns the delay before the next attempt. */
  public Duration delay() {
    return Duration.ofMillis(delayMs);
  }
}
