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
  /** For DNS and the application's code, which may block: one task for each attempt or job. */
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
    return done().thenCompose(_ -> operation.get());
  }

  static Throwable unwrap(Throwable error) {
    boolean wraps = error instanceof CompletionException || error instanceof ExecutionException;
    return wraps && error.getCause() != null ? error.getCause() : error;
  }

  static <T> void forward(CompletableFuture<T> from, CompletableFuture<T> to) {
    from.whenComplete((value, error) -> complete(to, value, error));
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
      throw unchecked(e);
    }
  }

  static RuntimeException unchecked(Throwable error) {
    return unwrap(error) instanceof RuntimeException cause
        ? cause : new AvocetException(error.getMessage(), unwrap(error));
  }

  private static <T> void complete(CompletableFuture<T> future, T value, Throwable error) {
    if (error == null) {
      future.complete(value);
    } else {
      future.completeExceptionally(unwrap(error));
    }
  }
}
