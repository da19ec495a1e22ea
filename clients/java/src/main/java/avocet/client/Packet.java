package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.function.UnaryOperator;

/**
 * The content of a PUBLISH packet. {@code maxDeliveries} is the limit of a job's group, where 0 is
 * none. It is null unless the broker has stated it. {@code responseTopic} and {@code correlation}
 * can be null too. With {@code keepS}, it is retained for so many seconds, and with {@code expiryS}
 * no receiver gets it later. {@code isMarked} means that it came with a Subscription Identifier, as
 * for each subscription of this library.
 */
record Packet(String topic, byte[] payload, Map<String, String> properties, Long maxDeliveries,
    String responseTopic, byte[] correlation, long keepS, long expiryS, boolean isMarked) {
  private static final int OVERHEAD_BYTES = 1024;

  Packet(String topic, byte[] payload, Map<String, String> properties) {
    this(topic, payload, properties, null, null, null, 0, 0, false);
  }

  /** The broker takes an empty payload for a deletion. */
  Packet keptFor(Duration keep) {
    Checks.require(payload.length > 0, "with keep, the payload must not be empty");
    long seconds = Checks.seconds("keep", keep);
    var all = new HashMap<>(properties);
    all.put("retained-expiry", Long.toString(seconds));
    return new Packet(topic, payload, all, null, null, null, seconds, expiryS, false);
  }

  /** Returns a copy without the mount point in the topics that its properties name. */
  Packet unmounted(String mountPoint) {
    UnaryOperator<String> strip = full ->
        full != null && full.startsWith(mountPoint) ? full.substring(mountPoint.length()) : full;
    var all = new HashMap<>(properties);
    all.computeIfPresent(UserProperties.RESULT_TOPIC, (name, full) -> strip.apply(full));
    return new Packet(topic, payload, all, maxDeliveries, strip.apply(responseTopic), correlation,
        keepS, expiryS, isMarked);
  }

  /** Returns a copy of the properties, without those that control the broker. */
  Map<String, String> ownProperties() {
    var own = new HashMap<>(properties);
    own.keySet().removeAll(Checks.BROKER_PROPERTIES);
    return own;
  }

  /** Returns an upper bound of its size on the wire. */
  long size() {
    return 16L + payload.length + (topic + properties).getBytes(UTF_8).length
        + 2L * properties.size() + (correlation == null ? 0 : 3 + correlation.length)
        + (expiryS == 0 ? 0 : 5);
  }

  /** Returns what it counts towards a bound on memory. */
  long footprint() {
    return size() + (responseTopic == null ? 0 : responseTopic.length()) + OVERHEAD_BYTES;
  }
}
