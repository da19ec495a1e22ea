package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One of a client's URLs. {@code login} is null unless the URL has one. */
record Address(String host, int port, boolean tls, Credentials login) {
  // java.net.URI rejects the underscore that the names of containers often have.
  private static final Pattern FORM = Pattern.compile("(?i)(?<scheme>mqtts?|tcp|ssl)://"
      + "((?<user>[^:@/]+)(:(?<password>[^/]*))?@)?"
      + "(?<host>[\\w.-]+|\\[[\\w:.%]+])(:(?<port>\\d{1,5}))?/?");

  /** An error does not quote the URL, which may hold a password. */
  static Address parse(String text) {
    Matcher url = FORM.matcher(text.strip());
    Checks.require(url.matches(), "each URL must be mqtt://HOST:PORT or mqtts://HOST:PORT");
    boolean tls = url.group("scheme").matches("(?i)mqtts|ssl");
    int port = Integer.parseInt(
        Objects.requireNonNullElse(url.group("port"), tls ? "8883" : "1883"));
    Checks.range("the port", port, 1, 65_535);
    String user = decode(url.group("user"));
    return new Address(url.group("host"), port, tls,
        user == null ? null : new Credentials(user, decode(url.group("password"))));
  }

  private static String decode(String text) {
    try {
      return text == null ? null : URLDecoder.decode(text.replace("+", "%2B"), UTF_8);
    } catch (IllegalArgumentException quotesThePassword) {
      throw new IllegalArgumentException("write % as %25 in the login of a URL");
    }
  }

  @Override
  public String toString() {
    return host + ":" + port;
  }
}
