package shop;

import avocet.client.AvocetClient;
import avocet.client.Job;
import avocet.client.WorkOptions;
import avocet.client.Worker;
import avocet.client.WorkerStatus;
import java.time.Duration;
import java.util.Optional;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;

/** Ships paid orders, and closes unpaid ones. */
@Component
class OrderWorker {
  private static final Logger LOG = LoggerFactory.getLogger(OrderWorker.class);

  private final AvocetClient avocet;
  private final Orders orders;
  private final Duration workTime;
  private volatile Worker worker;

  OrderWorker(AvocetClient avocet, Orders orders, @Value("${shop.work-time}") Duration workTime) {
    this.avocet = avocet;
    this.orders = orders;
    this.workTime = workTime;
  }

  /**
   * Waiting jobs run at once, so the worker starts only when all beans and listeners are there. On
   * SIGTERM, its jobs get 20 s to finish before Spring closes the database pool.
   */
  @EventListener(ApplicationReadyEvent.class)
  void start() {
    worker = avocet.worker(
        WorkOptions.of("orders/+/+").withConcurrency(8).withStopTimeout(Duration.ofSeconds(20)),
        this::handle);
  }

  /** Empty until the application is ready. */
  Optional<WorkerStatus> status() {
    return Optional.ofNullable(worker).map(Worker::status);
  }

  void handle(Job job) throws InterruptedException {
    long id = job.data(Order.class).id();
    if (job.topic().endsWith("/ship")) {
      Thread.sleep(workTime.toMillis()); // ask the warehouse, with the order as idempotency key
      change(id, "paid", "shipped");
    } else {
      change(id, "open", "closed");
    }
  }

  private void change(long id, String from, String to) {
    if (orders.change(id, from, to)) {
      LOG.info("order {} is {}", id, to);
    }
  }
}
