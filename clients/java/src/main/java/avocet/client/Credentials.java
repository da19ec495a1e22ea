package avocet.client;

/** A login. The password can be a token, or null. */
public record Credentials(String username, String password) {
  /** Checks the user name. */
  public Credentials {
    Checks.text("username", username, Checks.STRING_BYTES_MAX);
  }

  @Override
  public String toString() {
    return "Credentials[username=" + username + "]";
  }
}
