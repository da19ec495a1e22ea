package avocet.client;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.datatype.jdk8.Jdk8Module;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import java.io.IOException;

record JsonCodec(ObjectMapper mapper) implements Codec {
  static final Codec LENIENT = new JsonCodec(defaults().build());
  static final Codec STRICT = new JsonCodec(defaults()
      .addModule(new SimpleModule().setDeserializerModifier(new RequiredPrimitives()))
      .enable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
      .enable(DeserializationFeature.FAIL_ON_NUMBERS_FOR_ENUMS) // Python counts from 1, Java from 0
      .build());

  private static JsonMapper.Builder defaults() {
    return JsonMapper.builder()
        .addModules(new JavaTimeModule(), new Jdk8Module())
        .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
        .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
        .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
        .enable(MapperFeature.ACCEPT_CASE_INSENSITIVE_ENUMS) // for Python's PAID = "paid"
        .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS);
  }

  @Override
  public byte[] encode(Object data) throws IOException {
    return mapper.writeValueAsBytes(data);
  }

  @Override
  public <T> T decode(byte[] payload, Class<T> type) throws IOException {
    return mapper.readValue(payload, type);
  }
}
