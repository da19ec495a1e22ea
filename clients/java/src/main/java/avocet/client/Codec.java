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
   * Returns a codec like {@link #json()} that rejects a missing or null value of a primitive type,
   * and a number in place of an enum constant's name. Both codecs write the same payloads.
   */
  static Codec strictJson() {
    return JsonCodec.STRICT;
  }

  /**
   * Returns the default: JSON with times in ISO 8601. Unknown fields are ignored. A missing number
   * is read as 0, so prefer {@link #strictJson()}.
   */
  static Codec json() {
    return JsonCodec.DEFAULT;
  }

  /** Returns a codec that uses the application's own mapper. */
  static Codec json(ObjectMapper mapper) {
    return new JsonCodec(Objects.requireNonNull(mapper, "mapper"));
  }
}
