package avocet.client;

import java.util.Arrays;
import java.util.concurrent.CompletableFuture;

/** One call of a handler inside its hook, which another thread can interrupt. */
final class Invocation implements Runnable {
  private final Handler handler;
  private final Hook around;
  private final Delivery delivery;
  private final boolean isAlone; // otherwise its job may run again, in a smaller batch
  private final Runnable onEnter;
  private final CompletableFuture<Throwable> ended = new CompletableFuture<>();
  private volatile boolean succeeded;
  private volatile Exception failure;
  private Thread thread; // guarded by this
  private boolean interrupted; // guarded by this

  /** The hook can be null. {@code onEnter} runs first on the handler's thread. */
  Invocation(Handler handler, Hook around, Delivery delivery, boolean isAlone, Runnable onEnter) {
    this.handler = handler;
    this.around = around;
    this.delivery = delivery;
    this.isAlone = isAlone;
    this.onEnter = onEnter;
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
      onEnter.run();
      if (around == null) {
        handler.handle(delivery.job);
      } else {
        runHook();
      }
    } catch (Throwable e) { // even a StackOverflowError fails only this job
      error = Futures.unwrap(e);
    }
    synchronized (this) {
      thread = null;
    }
    if (isAlone) {
      delivery.job.end();
    }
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

  private void runHook() throws Exception {
    around.around(delivery.job, job -> {
      try {
        handler.handle(job);
        succeeded = true;
      } catch (Exception | Error e) {
        failure = e instanceof Exception exception ? exception : null;
        logInsideHook(Futures.unwrap(e));
        throw e;
      }
      logInsideHook(null);
    });
    if (!succeeded) {
      throw failure != null
          ? failure : new AvocetException("the hook did not run the handler to its end");
    }
  }

  /** Only this thread has the hook's context. An appender that hangs does not keep the job. */
  private void logInsideHook(Throwable error) {
    if (isAlone) {
      delivery.logHere(error, () -> ended.complete(error));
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
