import avocet.client.AvocetClient;
import avocet.client.Message;
import avocet.client.Outcome;
import avocet.client.Schedule;
import avocet.client.WorkOptions;
import java.time.Instant;
import java.util.function.Consumer;

/** The driver for clients/java. Its arguments are a node's port, a user name and a password. */
final class AvocetDriver extends Driver {
  private final AvocetClient client;

  private AvocetDriver(String port, String username, String password) {
    client = AvocetClient.builder("mqtt://127.0.0.1:" + port).login(username, password).connect();
  }

  public static void main(String[] args) {
    new AvocetDriver(args[0], args[1], args[2]).serve();
  }

  @Override
  void schedule(int order, byte[] payload, long dueS, Consumer<Throwable> done) {
    client.async()
        .schedule("order-" + order, Message.of("orders/" + order + "/close", payload),
            Schedule.at(Instant.ofEpochSecond(dueS)))
        .whenComplete((outcome, error) -> done.accept(error != null || outcome == Outcome.ACCEPTED
            ? error : new IllegalStateException(outcome.toString())));
  }

  @Override
  void work(int concurrency, Consumer<byte[]> handler) {
    client.work(WorkOptions.of("orders/+/close").withConcurrency(concurrency),
        job -> handler.accept(job.payload()));
  }
}
