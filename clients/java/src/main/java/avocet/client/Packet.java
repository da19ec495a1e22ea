package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;

/**
 * The content of a PUBLISH packet. {@code maxDeliveries} is the limit of a job's group, where 0 is
 * none. It is null unless the broker has stated it. {@code responseTopic} and {@code correlation}
 * can be null too.
 */
record Packet(String topic, byte[] payload, Map<String, String> properties, Long maxDeliveries,
    String responseTopic, byte[] correlation) {
  private static final int OVERHEAD_BYTES = 1024;

  Packet(String topic, byte[] payload, Map<String, String> properties) {
    this(topic, payload, properties, null, null, null);
  }

  /** Returns an upper bound of its size on the wire. */
  long size() {
    return 16L + payload.length + (topic + properties).getBytes(UTF_8).length
        + 2L * properties.size() + (correlation == null ? 0 : 3 + correlation.length);
  }

  /** Returns what it counts towards a bound on memory. */
  long footprint() {
    return size() + (responseTopic == null ? 0 : responseTopic.length()) + OVERHEAD_BYTES;
  }
}
