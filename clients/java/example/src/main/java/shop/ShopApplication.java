package shop;

import avocet.client.AvocetClient;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;

/** A shop in which each order is either paid or closed. Its copies can share one database. */
@EnableScheduling
@SpringBootApplication
public class ShopApplication {
  /** Takes Spring's usual arguments, such as {@code --avocet.urls=mqtt://host:1883}. */
  public static void main(String[] args) {
    SpringApplication.run(ShopApplication.class, args);
  }

  @Bean
  AvocetClient avocet(@Value("${avocet.urls}") String[] urls) {
    return AvocetClient.builder(urls).connectInBackground();
  }
}
