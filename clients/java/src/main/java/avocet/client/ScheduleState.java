package avocet.client;

/** The state of a time-out after {@link AvocetClient#trySchedule}. */
public enum ScheduleState {
  /** The time-out is set, by this call or by an earlier one. */
  PENDING,
  FIRED,
  CANCELLED,
  SETTLED,
  /** The call was a duplicate, and the name is forgotten or the cluster is too old to tell. */
  UNKNOWN
}
