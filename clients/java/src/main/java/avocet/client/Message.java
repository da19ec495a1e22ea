package avocet.client;

import java.io.IOException;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;

/**
 * A message to publish. It is immutable.
 *
 * @param topic has no wildcards, and does not start with {@code $}
 * @param data a byte array is sent unchanged, and anything else through the client's codec
 * @param properties such as {@code traceparent}, or the key of a fair or ordered group
 * @param dedupId a second message with this id is dropped as a duplicate; can be null
 */
public record Message(String topic, Object data, Map<String, String> properties, String dedupId) {
  /** Throws IllegalArgumentException for anything that MQTT or the broker does not allow. */
  public Message {
    Checks.topic(topic);
    properties.forEach(Checks::property);
    properties = Map.copyOf(properties);
    if (dedupId != null) {
      Checks.text("dedupId", dedupId, 128);
    }
  }

  /** Returns a message without properties and deduplication id. */
  public static Message of(String topic, Object data) {
    return new Message(topic, data, Map.of(), null);
  }

  /** Returns a copy with one more property. */
  public Message withProperty(String name, String value) {
    return withProperties(Collections.singletonMap(name, value));
  }

  /** Returns a copy with further properties. */
  public Message withProperties(Map<String, String> added) {
    var all = new HashMap<>(properties);
    all.putAll(added);
    return new Message(topic, data, all, dedupId);
  }

  /** Returns a copy with a deduplication id of up to 128 bytes. */
  public Message withDedupId(String id) {
    return new Message(topic, data, properties, Objects.requireNonNull(id, "dedupId"));
  }

  /** The packet's properties can be changed. */
  Packet toPacket(String prefix, Codec codec) {
    var all = new HashMap<>(properties);
    if (dedupId != null) {
      all.put("dedup-id", dedupId);
    }
    return new Packet(prefix + topic, encode(data, codec), all);
  }

  static byte[] encode(Object data, Codec codec) {
    try {
      byte[] payload = data instanceof byte[] bytes ? bytes.clone() : codec.encode(data);
      return Objects.requireNonNull(payload, "the encoded data");
    } catch (IOException e) {
      throw new IllegalArgumentException("the data cannot be encoded: " + e.getMessage(), e);
    }
  }
}
