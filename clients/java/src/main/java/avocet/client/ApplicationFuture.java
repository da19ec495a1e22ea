package avocet.client;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * A copy of a future whose dependent stages may block, because they never run on the network
 * thread. They share two pools of 32 threads in the JVM.
 *
 * <p>Stages that wait for further calls must not use up the threads that complete those calls. So
 * a call that a stage makes is completed by the other pool, and waiting for it needs no pool.
 */
final class ApplicationFuture<T> extends CompletableFuture<T> {
  private static final int POOL_THREADS = 32;
  private static final Executor FIRST = pool();
  private static final Executor SECOND = pool();
  private static final ThreadLocal<Executor> OWN_POOL = new ThreadLocal<>();

  private final CompletableFuture<T> source;

  ApplicationFuture(CompletableFuture<T> source) {
    this.source = source;
    Executor pool = OWN_POOL.get() == FIRST ? SECOND : FIRST;
    source.whenCompleteAsync((value, error) -> {
      OWN_POOL.set(pool);
      adopt();
    }, pool);
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    decided().get();
    adopt();
    return super.get();
  }

  @Override
  public T get(long timeout, TimeUnit unit)
      throws InterruptedException, ExecutionException, TimeoutException {
    decided().get(timeout, unit);
    adopt();
    return super.get();
  }

  @Override
  public T join() {
    decided().join();
    adopt();
    return super.join();
  }

  /** The application may also cancel or complete this future. */
  private CompletableFuture<?> decided() {
    var decided = new CompletableFuture<Void>();
    source.whenComplete((value, error) -> decided.complete(null));
    whenComplete((value, error) -> decided.complete(null));
    return decided;
  }

  private void adopt() {
    if (source.isDone()) {
      Futures.forward(source, this);
    }
  }

  private static Executor pool() {
    var pool = new ThreadPoolExecutor(POOL_THREADS, POOL_THREADS, 1, TimeUnit.MINUTES,
        new LinkedBlockingQueue<>(), new DefaultThreadFactory("avocet-stage", true));
    pool.allowCoreThreadTimeOut(true);
    return pool;
  }
}
