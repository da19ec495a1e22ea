package avocet.client;

import java.io.IOException;
import java.util.Map;

/** What a job has kept with complete() or progress(). It is immutable. */
public final class StoredResult {
  private final Packet packet;
  private final Codec codec;

  StoredResult(Packet packet, Codec codec) {
    this.packet = packet;
    this.codec = codec;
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
