package avocet.client;

/** The call may have taken effect. Repeat it with {@link #dedupId()} to find out. */
public final class UnknownOutcomeException extends AvocetException {
  private static final long serialVersionUID = 1;
  private final String dedupId;

  /** Takes the call's deduplication id, or null. */
  public UnknownOutcomeException(String message, String dedupId) {
    super(message);
    this.dedupId = dedupId;
  }

  /** Returns the call's deduplication id, or null if the call needs none. */
  public String dedupId() {
    return dedupId;
  }
}
