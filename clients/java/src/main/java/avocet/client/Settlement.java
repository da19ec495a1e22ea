package avocet.client;

/** The result of settling a time-out, as with the payment of an order. */
public enum Settlement {
  /** The time-out is cancelled, and the message is published. */
  ACCEPTED,
  /** An earlier call with this deduplication id, or an earlier try of this one, was accepted. */
  DUPLICATE,
  /** Refused: the time-out has fired. */
  FIRED,
  /** Refused: the time-out was cancelled. */
  CANCELLED,
  /** Refused: another message has settled the time-out. */
  SETTLED,
  /** Refused: the name is not set yet, belongs to another login, or is forgotten. */
  UNKNOWN;

  /** Returns whether this message has settled the time-out, now or earlier. */
  public boolean isSuccess() {
    return this == ACCEPTED || this == DUPLICATE;
  }
}
