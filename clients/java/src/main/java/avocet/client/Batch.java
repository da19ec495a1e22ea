package avocet.client;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.function.Function;
import java.util.function.Supplier;

/** A call for many items. The calling thread reads and encodes them, a window at a time. */
final class Batch {
  private static final ItemResult ACCEPTED = new ItemResult(Outcome.ACCEPTED, null);
  private static final ItemResult DUPLICATE = new ItemResult(Outcome.DUPLICATE, null);

  private final Publisher publisher;
  /** A warning would bring the appender's next call. */
  private final boolean isOfAppender;
  /** Its caller then throws that error. */
  private final boolean stopsAtError;
  // These are guarded by this.
  private final List<ItemResult> results = new ArrayList<>();
  private long openBytes;
  private long wakeAtBytes;
  private ItemResult halt; // the result of all further items
  private boolean interrupted;

  Batch(Publisher publisher, boolean isOfAppender) {
    this(publisher, isOfAppender, false);
  }

  private Batch(Publisher publisher, boolean isOfAppender, boolean stopsAtError) {
    this.publisher = publisher;
    this.isOfAppender = isOfAppender;
    this.stopsAtError = stopsAtError;
  }

  static Batch stoppingAtError(Publisher publisher) {
    return new Batch(publisher, false, true);
  }

  /** Returns the blocking part, which must be run. From now on, close() waits for a collection. */
  <T> Supplier<List<ItemResult>> begin(
      String name, Iterable<T> items, Function<T, Call<Outcome>> prepare) {
    if (items instanceof Collection) { // another iterable may never end
      publisher.beginCollection(this);
    }
    return () -> run(name, items, prepare);
  }

  private <T> List<ItemResult> run(
      String name, Iterable<T> items, Function<T, Call<Outcome>> prepare) {
    try {
      for (T item : items) {
        add(item, prepare);
      }
    } finally {
      publisher.endCollection(this);
      awaitOpenBytes(0);
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
    if (!isOfAppender && !stopsAtError) {
      warnOfFailures(name);
      Log.flushed().join();
    }
    return Collections.unmodifiableList(results);
  }

  private void warnOfFailures(String name) {
    List<ItemResult> failed = results.stream().filter(result -> !result.isSuccess()).toList();
    if (!failed.isEmpty()) {
      Log.warning(failed.size() + " of " + results.size() + " items of " + name
          + "() failed; the first: " + failed.getFirst().error().getMessage());
    }
  }

  private <T> void add(T item, Function<T, Call<Outcome>> prepare) {
    int index = reserveResult();
    if (index < 0) {
      return;
    }
    Call<Outcome> call;
    try {
      call = prepare.apply(item);
    } catch (RuntimeException e) {
      finish(index, 0, new ItemResult(null, e));
      return;
    }
    long bytes = call.packet().footprint();
    synchronized (this) {
      openBytes += bytes;
    }
    publisher.sendItem(call.packet(), bytes, this).thenApply(answer -> {
      call.warning().apply(answer).ifPresent(Log::warning);
      return call.result().apply(answer) == Outcome.ACCEPTED ? ACCEPTED : DUPLICATE;
    }).exceptionally(error -> new ItemResult(null, Futures.unchecked(error)))
        .thenAccept(result -> finish(index, bytes, result));
  }

  /** Waits for room in the window. Returns the next item's index, or -1 if it is not to be sent. */
  private synchronized int reserveResult() {
    if (openBytes >= Publisher.WINDOW_BYTES) {
      awaitOpenBytes(Publisher.WINDOW_BYTES / 2);
    }
    if (interrupted || Thread.currentThread().isInterrupted()) {
      halt("the thread was interrupted");
    }
    results.add(halt);
    return halt == null ? results.size() - 1 : -1;
  }

  private synchronized void finish(int index, long bytes, ItemResult result) {
    results.set(index, result);
    if (result.error() instanceof AvocetException error && error.isOutage
        || stopsAtError && !result.isSuccess()) {
      halt(result.error().getMessage());
    }
    openBytes -= bytes;
    assert openBytes >= 0;
    if (openBytes <= wakeAtBytes) {
      notifyAll();
    }
  }

  private void halt(String why) {
    if (halt == null) {
      halt = new ItemResult(
          null, new UnavailableException("not sent after an earlier failure: " + why));
    }
  }

  /** An interrupt does not end the wait, which the client's time-out limits. */
  private synchronized void awaitOpenBytes(long most) {
    wakeAtBytes = most;
    while (openBytes > most) {
      try {
        wait();
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
  }
}
