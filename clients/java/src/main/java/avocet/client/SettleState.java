package avocet.client;

/** The result of {@link AvocetClient#trySettle}: a {@link Settlement}, or PENDING. */
public enum SettleState {
  ACCEPTED,
  DUPLICATE,
  /** The message repeats an earlier one, so the new time-out of this reused name stays set. */
  PENDING,
  FIRED,
  CANCELLED,
  SETTLED,
  UNKNOWN
}
