package shop;

import avocet.client.AvocetClient;
import avocet.client.Job;
import avocet.client.WorkOptions;
import java.time.Duration;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.SmartLifecycle;
import org.springframework.stereotype.Component;

/** Handles paid and closed orders. A stop finishes the running jobs while all beans still work. */
@Component
class OrderWorker implements SmartLifecycle {
  private static final Logger LOG = LoggerFactory.getLogger(OrderWorker.class);

  private final AvocetClient avocet;
  private final Duration workTime;
  private volatile boolean running;

  OrderWorker(AvocetClient avocet, @Value("${shop.work-time}") Duration workTime) {
    this.avocet = avocet;
    this.workTime = workTime;
  }

  /** A job can run twice, so a real handler must be idempotent. */
  void handle(Job job) throws InterruptedException {
    Order order = job.data(Order.class);
    Thread.sleep(workTime.toMillis()); // ship the goods, or return them to the stock
    LOG.info("order {} is {}", order.id(), job.topic().endsWith("/paid") ? "paid" : "closed");
  }

  @Override
  public void start() {
    avocet.work(WorkOptions.of("orders/+/+").withConcurrency(8), this::handle);
    running = true;
  }

  @Override
  public void stop() {
    avocet.close();
    running = false;
  }

  @Override
  public boolean isRunning() {
    return running;
  }

  /** Starts before the web server and stops after it, whose last requests need the client. */
  @Override
  public int getPhase() {
    return DEFAULT_PHASE / 2;
  }

  /** Spring's test framework would otherwise stop a cached context, and start it again. */
  @Override
  public boolean isPauseable() {
    return false;
  }
}
