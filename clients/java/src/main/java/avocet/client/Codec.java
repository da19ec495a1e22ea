package avocet.client;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.Objects;

/** Converts between data and payloads, on any thread. A byte array never passes through it. */
public interface Codec {
  /** Returns the payload for the data, which can be null. */
  byte[] encode(Object data) throws IOException;

  /** Returns the data of a payload. An exception makes the job a dead letter. */
  <T> T decode(byte[] payload, Class<T> type) throws IOException;

  /**
   * Returns the default: JSON with times in ISO 8601. It ignores unknown fields. It rejects a
   * missing or null value of a primitive type, and a number in place of an enum constant's name.
   */
  static Codec strictJson() {
    return JsonCodec.STRICT;
  }

  /**
   * Returns a codec that writes the same payloads as {@link #strictJson()}, but reads a missing
   * number as 0, and a number as the enum constant at that position.
   */
  static Codec json() {
    return JsonCodec.LENIENT;
  }

  /** Returns a codec that uses the application's own mapper. */
  static Codec json(ObjectMapper mapper) {
    return new JsonCodec(Objects.requireNonNull(mapper, "mapper"));
  }
}
