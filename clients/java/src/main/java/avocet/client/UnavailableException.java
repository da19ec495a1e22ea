package avocet.client;

/** The call could not be sent, and had no effect. */
public final class UnavailableException extends AvocetException {
  private static final long serialVersionUID = 1;

  /** Takes the reason why the call could not be sent. */
  public UnavailableException(String message) {
    super(message);
  }
}
