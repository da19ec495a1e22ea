package avocet.client;

import java.io.IOException;
import java.time.Duration;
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
 * @param result the topic on which a job's result or its failure is kept; can be null
 * @param expiry the message is dropped if it has to wait for longer in the cluster; can be null
 */
public record Message(String topic, Object data, Map<String, String> properties, String dedupId,
    String result, Duration expiry) {
  /** Throws IllegalArgumentException for anything that MQTT or the broker does not allow. */
  public Message {
    Checks.topic(topic);
    properties.forEach(Checks::property);
    properties = Map.copyOf(properties);
    if (dedupId != null) {
      Checks.text("dedupId", dedupId, 128);
    }
    if (result != null) {
      Checks.topic(Checks.text("result topic", result, 1024));
    }
    if (expiry != null) {
      Checks.seconds("expiry", expiry);
    }
  }

  /** Constructs a message without a result topic and an expiry. */
  public Message(String topic, Object data, Map<String, String> properties, String dedupId) {
    this(topic, data, properties, dedupId, null, null);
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
    return new Message(topic, data, all, dedupId, result, expiry);
  }

  /** Returns a copy with a deduplication id of up to 128 bytes. */
  public Message withDedupId(String id) {
    return new Message(
        topic, data, properties, Objects.requireNonNull(id, "dedupId"), result, expiry);
  }

  /** Returns a copy for a job that answers on this topic, whose old value it removes. */
  public Message withResult(String resultTopic) {
    return new Message(
        topic, data, properties, dedupId, Objects.requireNonNull(resultTopic, "result"), expiry);
  }

  /** Returns a copy that expires, after at least a second. */
  public Message withExpiry(Duration time) {
    return new Message(
        topic, data, properties, dedupId, result, Objects.requireNonNull(time, "expiry"));
  }

  /** The packet's properties can be changed. */
  Packet toPacket(String prefix, Codec codec) {
    var all = new HashMap<>(properties);
    if (dedupId != null) {
      all.put("dedup-id", dedupId);
    }
    if (result != null) {
      all.put(UserProperties.RESULT_TOPIC, result);
    }
    return new Packet(prefix + topic, encode(data, codec), all, null, null, null, 0,
        expiry == null ? 0 : Checks.seconds("expiry", expiry), false);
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
