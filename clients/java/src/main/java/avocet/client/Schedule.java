package avocet.client;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.HashMap;
import java.util.Map;

/** When a time-out fires. It is immutable. */
public final class Schedule {
  static final long DELAY_MAX_MS = 3650 * Checks.DAY_MS;
  private static final long UNIX_TIME_MIN = 42_949_670; // a smaller number would be a delay

  private final String due;
  private final Map<String, String> properties;
  private final boolean reuse;

  private Schedule(String due, Map<String, String> properties, boolean reuse) {
    this.due = due;
    this.properties = properties;
    this.reuse = reuse;
  }

  /** Fires once, after up to ten years. */
  public static Schedule after(Duration delay) {
    long delayMs = Checks.milliseconds("delay", delay, 0, DELAY_MAX_MS);
    return new Schedule(delayMs + "ms", Map.of(), false);
  }

  /** Fires once, at a time that is rounded up to a second. */
  public static Schedule at(Instant time) {
    long seconds = time.getEpochSecond() + (time.getNano() > 0 ? 1 : 0);
    Checks.range("at as a UNIX time", seconds, UNIX_TIME_MIN, 1L << 32);
    return new Schedule(Long.toString(seconds), Map.of(), false);
  }

  /** Repeats by a cron expression of five fields, in UTC. It implies {@link #withReuse()}. */
  public static Schedule cron(String expression) {
    return new Schedule("0", Map.of("delayed-cron", Checks.text("cron", expression, 512)), true);
  }

  /** Repeats by a cron expression in a named time zone, such as Europe/Berlin. */
  public static Schedule cron(String expression, ZoneId zone) {
    var properties = new HashMap<>(cron(expression).properties);
    properties.put("delayed-timezone", zone.getId().equals("Z") ? "UTC" : zone.getId());
    return new Schedule("0", properties, true);
  }

  /** Returns a copy that also sets a name that has fired, or was cancelled or settled. */
  public Schedule withReuse() {
    return new Schedule(due, properties, true);
  }

  Packet toPacket(String name, Message message, Codec codec) {
    Packet packet = message.toPacket(
        "$delayed/" + due + ";id=" + Checks.name(name) + (reuse ? ";once=false/" : ";once/"),
        codec);
    Checks.require(packet.payload().length > 0, "the payload of a time-out must not be empty");
    packet.properties().putAll(properties);
    return packet;
  }
}
