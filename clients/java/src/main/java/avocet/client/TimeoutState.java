package avocet.client;

/** How a time-out has ended. */
public enum TimeoutState {
  FIRED,
  CANCELLED,
  SETTLED,
  /** The name is not set yet, belongs to another login, or is forgotten. */
  UNKNOWN
}
