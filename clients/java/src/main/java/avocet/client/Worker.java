package avocet.client;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/** Runs jobs until it is stopped, or its client is closed. Any thread may use it. */
public final class Worker implements AutoCloseable {
  private final Consumer consumer;

  Worker(Consumer consumer) {
    this.consumer = consumer;
  }

  /** Returns its present status. */
  public WorkerStatus status() {
    return consumer.status();
  }

  /** Completes when it has first joined its groups, or fails if it is stopped before that. */
  public CompletableFuture<Void> ready() {
    return new ApplicationFuture<>(consumer.started());
  }

  /** Finishes the running jobs, and disconnects. In a handler, it does not wait. */
  public void stop() {
    await(consumer.stop());
  }

  /** After the time-out, it interrupts the handlers, and returns their jobs within a second. */
  public void stop(Duration timeout) {
    await(consumer.stop(Checks.milliseconds("timeout", timeout, 0, WorkOptions.TIME_MAX_MS)));
  }

  /** The same as {@link #stop()}. */
  @Override
  public void close() {
    stop();
  }

  private void await(CompletableFuture<Void> stopped) {
    if (!consumer.isCaller()) {
      stopped.join();
    }
  }
}
