package avocet.client;

/** The result of {@link AvocetClient#enqueueSet}: PENDING, or how the set has ended. */
public enum SetOutcome {
  /** All jobs are stored, by this call or by an earlier one. */
  PENDING,
  FINISHED,
  CANCELLED,
  /** All jobs were stored, but some had not ended at the deadline. */
  DEADLINE
}
