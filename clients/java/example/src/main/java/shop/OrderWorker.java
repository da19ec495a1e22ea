package shop;

import avocet.client.AvocetClient;
import avocet.client.Job;
import avocet.client.WorkOptions;
import avocet.client.Worker;
import java.time.Duration;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Ships paid orders, and closes unpaid ones. */
@Configuration
class OrderWorker {
  private static final Logger LOG = LoggerFactory.getLogger(OrderWorker.class);

  private final Orders orders;
  private final Duration workTime;

  OrderWorker(Orders orders, @Value("${shop.work-time}") Duration workTime) {
    this.orders = orders;
    this.workTime = workTime;
  }

  /** On SIGTERM, its jobs get 20 s to finish before Spring closes the database pool. */
  @Bean
  Worker worker(AvocetClient avocet) {
    return avocet.worker(
        WorkOptions.of("orders/+/+").withConcurrency(8).withStopTimeout(Duration.ofSeconds(20)),
        this::handle);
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
