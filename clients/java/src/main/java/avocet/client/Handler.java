package avocet.client;

/** Does a job's work, on a thread that may block. A job can run more than once. */
@FunctionalInterface
public interface Handler {
  /** Returns to complete the job, or throws to retry it. See {@link PermanentException}. */
  void handle(Job job) throws Exception;
}
