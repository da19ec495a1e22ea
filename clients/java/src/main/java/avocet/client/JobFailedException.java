package avocet.client;

/** The job that {@link AvocetClient#result} asks for has ended without a result. */
public final class JobFailedException extends AvocetException {
  private static final long serialVersionUID = 1;
  private final String reason;
  private final String error;

  /** The error is empty if the job has none. */
  public JobFailedException(String topic, String reason, String error) {
    super("the job of " + topic + " has ended without a result (" + reason + ")"
        + (error.isEmpty() ? "" : ": " + error));
    this.reason = reason;
    this.error = error;
  }

  /** Returns the broker's reason, such as {@code max_deliveries}. */
  public String reason() {
    return reason;
  }

  /** Returns the job's last error, or an empty string. */
  public String error() {
    return error;
  }
}
