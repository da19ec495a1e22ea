package avocet.client;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.function.Supplier;

/** Helpers for CompletableFuture. */
final class Futures {
  /** For callbacks of the application, which may block. Idle threads end by themselves. */
  static final Executor CALLBACKS =
      Executors.newCachedThreadPool(new DefaultThreadFactory("avocet-callback", true));

  private Futures() {}

  static CompletableFuture<Void> done() {
    return CompletableFuture.completedFuture(null);
  }

  static CompletableFuture<Void> all(List<? extends CompletableFuture<?>> futures) {
    return CompletableFuture.allOf(futures.toArray(CompletableFuture<?>[]::new));
  }

  /** Calls the operation now. If it throws, the future fails. */
  static <T> CompletableFuture<T> attempt(Supplier<CompletableFuture<T>> operation) {
    return done().thenCompose(ignored -> operation.get());
  }

  static Throwable unwrap(Throwable error) {
    boolean wraps = error instanceof CompletionException || error instanceof ExecutionException;
    return wraps && error.getCause() != null ? error.getCause() : error;
  }

  static <T> void forward(CompletableFuture<T> from, CompletableFuture<T> to) {
    from.whenComplete((value, error) -> complete(to, value, error));
  }

  /** Returns a copy whose dependent stages never run on the network thread. */
  static <T> CompletableFuture<T> forApplication(CompletableFuture<T> future) {
    var copy = new CompletableFuture<T>();
    future.whenCompleteAsync((value, error) -> complete(copy, value, error), CALLBACKS);
    return copy;
  }

  /** An interrupt ends the wait, but not the call, so it makes the outcome unknown. */
  static <T> T await(CompletableFuture<T> future, String dedupId) {
    try {
      return future.get();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new UnknownOutcomeException("the thread was interrupted during the call", dedupId);
    } catch (ExecutionException e) {
      if (e.getCause() instanceof AvocetException ours) {
        ours.fillInStackTrace(); // the network thread's stack would not show the caller
      }
      throw e.getCause() instanceof RuntimeException cause
          ? cause : new AvocetException(e.getMessage(), e.getCause());
    }
  }

  private static <T> void complete(CompletableFuture<T> future, T value, Throwable error) {
    if (error == null) {
      future.complete(value);
    } else {
      future.completeExceptionally(unwrap(error));
    }
  }
}
