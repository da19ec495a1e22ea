package avocet.client;

import java.util.Locale;
import java.util.Map;

/**
 * The counts of a job set.
 *
 * @param name the set's name
 * @param state how far it is
 * @param size the sum of done, failed, cancelled and unfinished
 * @param added how many jobs the producer has stored
 * @param done the jobs that were acknowledged
 * @param failed dead letters, and jobs that expired or were purged
 * @param cancelled the jobs that were cancelled, or replaced by a newer one
 * @param unfinished the jobs that wait, run or have not been added
 */
public record JobSet(String name, State state, int size, int added, int done, int failed,
    int cancelled, int unfinished) {
  /** Only a follow-up job has the state DEADLINE, and it never has RUNNING. */
  public enum State { RUNNING, FINISHED, CANCELLED, DEADLINE }

  /** Returns the final counts in a follow-up job. Throws IllegalArgumentException for another. */
  public static JobSet of(Job job) {
    String name = job.properties().get("set-name");
    Checks.require(name != null, "the job of " + job.topic() + " is not the follow-up of a set");
    return parse(name, job.properties());
  }

  static JobSet parse(String name, Map<String, String> properties) {
    return new JobSet(name, State.valueOf(properties.get("set-state").toUpperCase(Locale.ROOT)),
        count(properties, "size"), count(properties, "added"), count(properties, "done"),
        count(properties, "failed"), count(properties, "cancelled"),
        count(properties, "unfinished"));
  }

  private static int count(Map<String, String> properties, String what) {
    return Integer.parseInt(properties.get("set-" + what));
  }
}
