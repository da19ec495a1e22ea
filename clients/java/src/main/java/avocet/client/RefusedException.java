package avocet.client;

/** The broker refused the call, which had no effect. */
public final class RefusedException extends AvocetException {
  private static final long serialVersionUID = 1;
  private final int code;

  /** Takes an MQTT 5.0 reason code. */
  public RefusedException(String message, int code) {
    super(message);
    this.code = code;
  }

  /** Returns the MQTT 5.0 reason code. */
  public int code() {
    return code;
  }
}
