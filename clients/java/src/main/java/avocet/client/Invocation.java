package avocet.client;

import java.util.Arrays;
import java.util.concurrent.CompletableFuture;

/** One call of a handler, which another thread can interrupt. */
final class Invocation implements Runnable {
  private final Handler handler;
  private final Job job;
  private final CompletableFuture<Throwable> ended = new CompletableFuture<>();
  private Thread thread; // guarded by this
  private boolean interrupted; // guarded by this

  Invocation(Handler handler, Job job) {
    this.handler = handler;
    this.job = job;
  }

  /** Completes with the handler's error or null, when the handler has really ended. */
  CompletableFuture<Throwable> ended() {
    return ended;
  }

  @Override
  public void run() {
    Throwable error = null;
    try {
      enter();
      handler.handle(job);
    } catch (Throwable e) { // even a StackOverflowError fails only this job
      error = Futures.unwrap(e);
    }
    synchronized (this) {
      thread = null;
    }
    job.end();
    ended.complete(error);
  }

  synchronized void interrupt() {
    interrupted = true;
    if (thread != null) {
      thread.interrupt();
    }
  }

  /** System.exit() never returns, and it waits for the shutdown hook that closes the client. */
  synchronized void failIfExiting() {
    if (thread != null && Arrays.stream(thread.getStackTrace()).anyMatch(Invocation::isExit)) {
      ended.complete(new AvocetException("the handler called System.exit()"));
    }
  }

  private static boolean isExit(StackTraceElement frame) {
    return frame.getClassName().equals(Runtime.class.getName())
        && frame.getMethodName().equals("exit");
  }

  private synchronized void enter() throws InterruptedException {
    if (interrupted) {
      throw new InterruptedException();
    }
    thread = Thread.currentThread();
  }
}
