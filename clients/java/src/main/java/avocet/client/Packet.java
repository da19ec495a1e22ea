package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;

/** The content of a PUBLISH packet. */
record Packet(String topic, byte[] payload, Map<String, String> properties) {
  private static final int OVERHEAD_BYTES = 1024;

  /** Returns an upper bound of its size on the wire. */
  long size() {
    return 16L + payload.length + (topic + properties).getBytes(UTF_8).length
        + 2L * properties.size();
  }

  /** Returns what it counts towards a bound on memory. */
  long footprint() {
    return size() + OVERHEAD_BYTES;
  }
}
