package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Checks of arguments. A malformed packet would end the connection that other calls share. */
final class Checks {
  static final long DAY_MS = 86_400_000;
  static final int STRING_BYTES_MAX = 65_535;
  static final Set<String> BROKER_PROPERTIES = Set.of(
      "dedup-id", "job-id", "job-attempt", "job-due", "job-timeout-ms", "job-delay-ms", "job-ack",
      "job-required", "delayed-id", "delayed-once", "delayed-every", "delayed-times",
      "delayed-until", "delayed-cron", "delayed-timezone", "delayed-cancel", "if-job-unfinished",
      UserProperties.RESULT_TOPIC, "job-failure", "retained-expiry",
      "job-set", "job-set-index", "job-set-size");

  private static final int LEVELS_MAX = 198; // the broker's fixed limit, less a prefix
  private static final Pattern NOT_IN_MQTT =
      Pattern.compile("[\\p{Cc}\\p{Cs}\\p{IsNoncharacter_Code_Point}]");
  private static final Pattern NOT_IN_NAME = Pattern.compile("[/;+#]");
  private static final Pattern NOT_IN_GROUP = Pattern.compile("[/+#]");
  private static final Pattern NOT_IN_TOPIC = Pattern.compile("^\\$|[+#]");
  private static final Pattern NOT_IN_FILTER =
      Pattern.compile("^\\$(queue|share)/|#.|[^/][+#]|\\+[^/]");

  private Checks() {}

  static void require(boolean condition, String message) {
    if (!condition) {
      throw new IllegalArgumentException(message);
    }
  }

  static long range(String what, long value, long min, long max) {
    if (value < min || value > max) {
      throw new IllegalArgumentException(
          what + " must be from " + min + " to " + max + ", not " + value);
    }
    return value;
  }

  static long milliseconds(String what, Duration value, long min, long max) {
    require(value != null, what + " must not be null");
    return range(what + " in milliseconds", TimeUnit.MILLISECONDS.convert(value), min, max);
  }

  /** The broker counts whole seconds. */
  static long seconds(String what, Duration value) {
    return (milliseconds(what, value, 1000, 3650 * DAY_MS) + 999) / 1000;
  }

  static String text(String what, String value, int maxBytes) {
    if (value == null || value.isEmpty() || value.getBytes(UTF_8).length > maxBytes) {
      throw new IllegalArgumentException(what + " must be a string of 1 to " + maxBytes + " bytes");
    }
    return without(NOT_IN_MQTT, what, value);
  }

  static String name(String name) {
    return without(NOT_IN_NAME, "name", text("name", name, 64));
  }

  static String group(String group) {
    return without(NOT_IN_GROUP, "group", text("group", group, 256));
  }

  static String topic(String topic) {
    return without(NOT_IN_TOPIC, "topic", levels("topic", topic));
  }

  static String replyPrefix(String prefix) {
    return "".equals(prefix)
        ? prefix : without(NOT_IN_TOPIC, "replyPrefix", levels("replyPrefix", prefix));
  }

  static String filter(String filter) {
    return without(NOT_IN_FILTER, "filter", levels("filter", filter));
  }

  static void property(String name, String value) {
    require(!BROKER_PROPERTIES.contains(text("property name", name, STRING_BYTES_MAX)),
        "the property " + name + " is reserved for the broker");
    if (!"".equals(value)) {
      text("property " + name, value, STRING_BYTES_MAX);
    }
  }

  private static String levels(String what, String value) {
    int count = text(what, value, 65_000).split("/", -1).length;
    range("the number of levels in the " + what, count, 1, LEVELS_MAX);
    return value;
  }

  private static String without(Pattern reserved, String what, String value) {
    Matcher bad = reserved.matcher(value);
    if (bad.find()) {
      throw new IllegalArgumentException(
          quoted(bad.group()) + " is not allowed in the " + what + " " + quoted(value));
    }
    return value;
  }

  private static String quoted(String value) {
    return "'" + NOT_IN_MQTT.matcher(value)
        .replaceAll(match -> String.format("<U+%04X>", match.group().codePointAt(0))) + "'";
  }
}
