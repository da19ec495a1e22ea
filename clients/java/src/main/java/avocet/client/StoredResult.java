package avocet.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.util.Map;

/** What a job has kept with complete() or progress(). It is immutable. */
public final class StoredResult {
  private final Packet packet;
  private final Codec codec;

  private StoredResult(Packet packet, Codec codec) {
    this.packet = packet;
    this.codec = codec;
  }

  /** Throws JobFailedException if the packet reports a failure. */
  static StoredResult of(Packet packet, Codec codec) {
    String reason = packet.properties().get("job-failure");
    if (reason == null) {
      return new StoredResult(packet, codec);
    }
    String error;
    try {
      error = Codec.json().decode(packet.payload(), JsonNode.class).path("error").asText();
    } catch (IOException notFromTheBroker) {
      error = "";
    }
    throw new JobFailedException(packet.topic(), reason, error);
  }

  /** Returns the topic on which it is kept. */
  public String topic() {
    return packet.topic();
  }

  /** Returns a copy of the payload. */
  public byte[] payload() {
    return packet.payload().clone();
  }

  /** Decodes the payload. Throws AvocetException if that fails. */
  public <T> T data(Class<T> type) {
    try {
      return type == byte[].class ? type.cast(payload()) : codec.decode(packet.payload(), type);
    } catch (IOException | RuntimeException e) {
      throw new AvocetException(
          "the result " + topic() + " cannot be decoded: " + e.getMessage(), e);
    }
  }

  /** Returns a copy of the publisher's properties, without those that control the broker. */
  public Map<String, String> properties() {
    return packet.ownProperties();
  }

  @Override
  public String toString() {
    return "StoredResult[topic=" + topic() + ", " + packet.payload().length + " bytes]";
  }
}
