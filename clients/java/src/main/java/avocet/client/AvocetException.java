package avocet.client;

/** The base of the errors that calls throw, and of those that handlers can throw. */
public class AvocetException extends RuntimeException {
  private static final long serialVersionUID = 1;

  AvocetException(String message) {
    super(message);
  }

  AvocetException(String message, Throwable cause) {
    super(message, cause);
  }
}
