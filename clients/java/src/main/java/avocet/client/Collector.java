package avocet.client;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Function;

/**
 * Gives a worker's jobs to its handler in batches, one batch at a time. The worker never gives it
 * more jobs than a batch has. Owner: the network thread.
 */
final class Collector {
  private record Member(Delivery delivery, CompletableFuture<Throwable> outcome) {}

  private final Network network;
  private final int size;
  private final Function<List<Delivery>, CompletableFuture<Throwable>> invoke;
  private final List<Member> next = new ArrayList<>();
  private long waitMs;
  private Future<?> timer; // null unless the next batch may wait
  private boolean running;

  /** {@code invoke} calls the handler, and completes with its error or null. */
  Collector(Network network, int size, long waitMs,
      Function<List<Delivery>, CompletableFuture<Throwable>> invoke) {
    this.network = network;
    this.size = size;
    this.waitMs = waitMs;
    this.invoke = invoke;
  }

  /** Completes with the job's error or null, as a handler of one job would. */
  CompletableFuture<Throwable> add(Delivery delivery) {
    var member = new Member(delivery, new CompletableFuture<>());
    next.add(member);
    if (next.size() == size) {
      endWait();
    } else if (next.size() == 1) {
      timer = network.after(waitMs, this::endWait);
    }
    return member.outcome;
  }

  void stopWaiting() {
    waitMs = 0;
    endWait();
  }

  private void endWait() {
    if (timer != null) {
      timer.cancel(false);
      timer = null;
    }
    startNext();
  }

  private void startNext() {
    if (running || timer != null || next.isEmpty()) {
      return;
    }
    List<Member> batch = List.copyOf(next);
    next.clear();
    running = true;
    network.watch(run(batch, null).thenRun(() -> {
      running = false;
      startNext();
    }));
  }

  /** {@code earlier} is the error of the larger batch that had these jobs, or null. */
  private CompletableFuture<Void> run(List<Member> members, Throwable earlier) {
    var batch = new ArrayList<Member>();
    for (Member member : members) {
      Job job = member.delivery.job;
      if (job.isCompleting() || job.isAbandoned()) {
        member.outcome.complete(job.isCompleting() ? null : earlier);
      } else {
        batch.add(member);
      }
    }
    if (batch.isEmpty()) {
      return Futures.done();
    }
    return invoke.apply(batch.stream().map(Member::delivery).toList()).thenCompose(error -> {
      if (error == null || batch.size() == 1 || error instanceof RetryException) {
        batch.forEach(member -> member.outcome.complete(error));
        return Futures.done();
      }
      int half = batch.size() / 2;
      return run(batch.subList(0, half), error)
          .thenCompose(_ -> run(batch.subList(half, batch.size()), error));
    });
  }
}
