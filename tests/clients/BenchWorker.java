import avocet.client.AvocetClient;
import avocet.client.Codec;
import avocet.client.WorkOptions;
import java.util.ArrayDeque;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

/** The Java side of tests/bench/node_worker.py. It does what node_worker.js does. */
final class BenchWorker {
  record Task(int port, String username, String password, int jobs, int concurrency) {}

  record Mail(int order, String text) {}

  public static void main(String[] args) throws Exception {
    Task task = Codec.json().decode(System.in.readAllBytes(), Task.class);
    var beganMs = new AtomicLong();
    try (AvocetClient client = AvocetClient.builder("mqtt://127.0.0.1:" + task.port())
        .login(task.username(), task.password()).connect()) {
      var pending = new ArrayDeque<CompletableFuture<?>>();
      for (int order = 0; order < task.jobs(); order++) {
        pending.add(client.async().enqueue("orders/mail", new Mail(order, "x".repeat(64))));
        if (pending.size() == 100) {
          pending.remove().join();
        }
      }
      pending.forEach(CompletableFuture::join);
      Set<Integer> done = ConcurrentHashMap.newKeySet();
      var left = new CountDownLatch(task.jobs());
      client.work(WorkOptions.of("orders/mail").withConcurrency(task.concurrency()), job -> {
        beganMs.compareAndSet(0, System.currentTimeMillis());
        if (done.add(job.data(Mail.class).order())) {
          left.countDown();
        }
      });
      left.await();
    }
    System.out.println("{\"began_s\": " + beganMs.get() / 1000.0 + "}");
  }
}
