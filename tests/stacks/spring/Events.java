package shop;

import avocet.client.AvocetClient;
import avocet.client.WorkOptions;
import avocet.client.Worker;
import java.util.concurrent.CountDownLatch;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Primary;
import org.springframework.context.event.EventListener;

/** Added to the example shop. Each job publishes an event, which a listener prints. */
@Configuration
class Events {
  record Handled(String topic) {}

  @Bean
  @Primary
  AvocetClient publishing(@Value("${avocet.urls}") String url, ApplicationEventPublisher events) {
    return AvocetClient.builder(url).around((job, handler) -> {
      handler.handle(job);
      events.publishEvent(new Handled(job.topic()));
    }).connectInBackground();
  }

  /** A worker that starts too early, in a bean that waits for three of its jobs. */
  @Bean
  @ConditionalOnProperty("early")
  Worker early(AvocetClient avocet) throws InterruptedException {
    var jobs = new CountDownLatch(3);
    Worker worker = avocet.worker(WorkOptions.of("early"), job -> jobs.countDown());
    jobs.await();
    return worker;
  }

  @EventListener
  void print(Handled event) {
    System.out.println("heard " + event.topic());
  }
}
