import static java.nio.charset.StandardCharsets.UTF_8;

import avocet.client.AvocetClient;
import avocet.client.Message;
import avocet.client.Schedule;
import avocet.client.WorkOptions;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.Arrays;
import java.util.Locale;

/** The shop on the Java library. Its arguments are worker or front, the ledger, and the URLs. */
final class LibraryShop {
  record Order(String id) {}

  public static void main(String[] args) {
    AvocetClient avocet = AvocetClient.connect(Arrays.copyOfRange(args, 2, args.length));
    Runtime.getRuntime().addShutdownHook(new Thread(avocet::close));
    if (args[0].equals("worker")) {
      avocet.work(WorkOptions.of("orders/+/+").withConcurrency(2), job -> {
        Thread.sleep(50);
        String line = Long.parseLong(job.data(Order.class).id()) + " " + job.topic().split("/")[2];
        Files.writeString(Path.of(args[1]), line + "\n", StandardOpenOption.APPEND);
      });
      return;
    }
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(request -> {
      String[] words = request.split(" ");
      var order = new Order(words[1]);
      String name = "order-" + order.id();
      String topic = "orders/" + order.id();
      Enum<?> outcome = words[0].equals("pay")
          ? avocet.settle(name, Message.of(topic + "/paid", order).withDedupId(words[2]))
          : avocet.schedule(name, Message.of(topic + "/close", order),
              Schedule.after(Duration.parse("PT" + words[2])));
      System.out.println(outcome.name().toLowerCase(Locale.ROOT));
    });
  }
}
