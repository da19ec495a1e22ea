package avocet.client;

/** Runs around each handler, on the handler's thread. */
@FunctionalInterface
public interface Hook {
  /** Calls {@code handler.handle(job)}. If that throws, the job fails even if this returns. */
  void around(Job job, Handler handler) throws Exception;
}
