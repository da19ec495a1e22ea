package avocet.client;

import com.hivemq.client.internal.netty.NettyEventLoopProvider;
import com.hivemq.client.mqtt.MqttClientExecutorConfig;
import io.netty.channel.EventLoop;
import io.netty.util.concurrent.DefaultThreadFactory;
import io.netty.util.concurrent.ThreadPerTaskExecutor;
import io.reactivex.schedulers.Schedulers;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/** A client's network thread, which it shares with its MQTT clients. Any thread may use this. */
final class Network implements Executor {
  private final Executor threads =
      new ThreadPerTaskExecutor(new DefaultThreadFactory("avocet-network"));
  // The provider knows the transport that the MQTT client uses, and counts the loop's users.
  private final EventLoop loop = NettyEventLoopProvider.INSTANCE.acquireEventLoop(threads, 1);
  private final AtomicBoolean released = new AtomicBoolean();
  private final CompletableFuture<Throwable> failure = new CompletableFuture<>();

  Network() {
    loop.terminationFuture().addListener(
        ended -> fail(new AvocetException("the network thread has ended")));
  }

  /** Completes with the first error in the library's own tasks, before release(). */
  CompletableFuture<Throwable> failure() {
    return failure;
  }

  /** For a stage that must not fail, and whose error no caller would see. */
  void watch(CompletableFuture<?> stage) {
    stage.whenComplete((_, error) -> {
      if (error != null) {
        fail(Futures.unwrap(error));
      }
    });
  }

  MqttClientExecutorConfig executorConfig() {
    return MqttClientExecutorConfig.builder()
        .nettyExecutor(threads)
        .applicationScheduler(Schedulers.from(Runnable::run))
        .build();
  }

  boolean isCurrentThread() {
    return loop.inEventLoop();
  }

  @Override
  public void execute(Runnable task) {
    loop.execute(guarded(task));
  }

  <T> CompletableFuture<T> call(Supplier<CompletableFuture<T>> operation) {
    return Futures.done().thenComposeAsync(_ -> operation.get(), loop);
  }

  Future<?> after(long delayMs, Runnable task) {
    return loop.schedule(guarded(task), delayMs, TimeUnit.MILLISECONDS);
  }

  void repeatUntil(CompletableFuture<?> end, long intervalMs, Runnable task) {
    var timer =
        loop.scheduleWithFixedDelay(guarded(task), intervalMs, intervalMs, TimeUnit.MILLISECONDS);
    end.thenRun(() -> timer.cancel(false));
  }

  /** The thread ends with its last connection. */
  void release() {
    if (released.compareAndSet(false, true)) {
      NettyEventLoopProvider.INSTANCE.releaseEventLoop(threads);
    }
  }

  private Runnable guarded(Runnable task) {
    return () -> {
      try {
        task.run();
      } catch (Throwable e) {
        fail(e);
      }
    };
  }

  private void fail(Throwable error) {
    if (released.get()) {
      return;
    }
    try {
      loop.execute(() -> failure.complete(error));
    } catch (RejectedExecutionException threadHasEnded) {
      failure.complete(error);
    }
  }
}
