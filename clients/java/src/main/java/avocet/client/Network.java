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
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** A client's network thread, which it shares with its MQTT clients. Any thread may use this. */
final class Network implements Executor {
  private final Executor threads =
      new ThreadPerTaskExecutor(new DefaultThreadFactory("avocet-network"));
  // The provider knows the transport that the MQTT client uses, and counts the loop's users.
  private final EventLoop loop = NettyEventLoopProvider.INSTANCE.acquireEventLoop(threads, 1);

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
    loop.execute(task);
  }

  <T> CompletableFuture<T> call(Supplier<CompletableFuture<T>> operation) {
    return Futures.done().thenComposeAsync(ignored -> operation.get(), loop);
  }

  Future<?> after(long delayMs, Runnable task) {
    return loop.schedule(task, delayMs, TimeUnit.MILLISECONDS);
  }

  void repeatUntil(CompletableFuture<?> end, long intervalMs, Runnable task) {
    var timer = loop.scheduleWithFixedDelay(task, intervalMs, intervalMs, TimeUnit.MILLISECONDS);
    end.thenRun(() -> timer.cancel(false));
  }

  /** The thread ends with its last connection. */
  void release() {
    NettyEventLoopProvider.INSTANCE.releaseEventLoop(threads);
  }
}
