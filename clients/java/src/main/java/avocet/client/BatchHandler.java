package avocet.client;

import java.util.List;

/** Does the work of several jobs, on a thread that may block. A job can run more than once. */
@FunctionalInterface
public interface BatchHandler {
  /** Returns to complete the jobs, or throws. See {@link AvocetClient#workBatch}. */
  void handle(List<Job> jobs) throws Exception;
}
