import avocet.client.Codec;
import avocet.client.Job;
import avocet.client.Message;
import avocet.client.PermanentException;
import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.annotation.JsonValue;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.UUID;

/**
 * Without arguments, it prints the payload of a sample. With a codec and pairs of a class and a
 * payload, it prints a line for each: the data that it has read, as JSON, or the error.
 */
public final class TypedData {
  enum State { OPEN, PAID }

  enum Coded {
    OPEN, PAID;

    @JsonValue
    int code() {
      return ordinal() + 1;
    }
  }

  record Sample(Instant at, OffsetDateTime offset, ZonedDateTime zoned, LocalDateTime local,
      LocalDate day, LocalTime clock, BigDecimal price, BigDecimal total, UUID token, long id,
      BigInteger huge, State state) {}

  @JsonTypeInfo(use = JsonTypeInfo.Id.SIMPLE_NAME, property = "kind")
  @JsonSubTypes(@JsonSubTypes.Type(Paid.class))
  interface Event {}

  record Paid(long cents) implements Event {}

  record Order(@JsonAlias("number") long id, Long discount) {}

  record Cached(long id, @JsonIgnore int hash) {}

  static class Bean {
    @JsonAlias("number")
    public long id;
    public Bean next;
  }

  static class Flat {
    public boolean gift;
    @JsonUnwrapped(prefix = "order_")
    public Bean order;
  }

  private static void print(Object data) {
    System.out.println(new String(Job.of("orders", data).payload(), StandardCharsets.UTF_8));
  }

  /** See the class. */
  public static void main(String[] args) throws ClassNotFoundException {
    if (args.length == 0) {
      var time = OffsetDateTime.parse("2027-01-02T19:20:12.26+01:00");
      print(new Sample(Instant.parse("2027-01-02T18:20:12.260911102Z"), time,
          time.atZoneSameInstant(ZoneId.of("Europe/Paris")), time.toLocalDateTime(),
          time.toLocalDate(), time.toLocalTime(), new BigDecimal("19.90"),
          new BigDecimal("12345678901234567.89"), new UUID(0, 7), Long.MAX_VALUE,
          BigInteger.TWO.pow(80).negate(), State.PAID));
      return;
    }
    Codec codec = args[0].equals("strict") ? Codec.strictJson() : Codec.json();
    for (int i = 1; i < args.length; i += 2) {
      var message = Message.of("orders", args[i + 1].getBytes(StandardCharsets.UTF_8));
      try {
        print(Job.of(message, 1, codec).data(Class.forName("TypedData$" + args[i])));
      } catch (PermanentException e) {
        print(e.getMessage());
      }
    }
  }
}
