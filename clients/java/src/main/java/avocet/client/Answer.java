package avocet.client;

import com.hivemq.client.mqtt.datatypes.MqttUtf8String;
import com.hivemq.client.mqtt.mqtt5.datatypes.Mqtt5UserProperties;
import com.hivemq.client.mqtt.mqtt5.exceptions.Mqtt5MessageException;
import com.hivemq.client.mqtt.mqtt5.message.Mqtt5ReasonCode;
import com.hivemq.client.mqtt.mqtt5.message.connect.connack.Mqtt5ConnAck;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5PublishResult.Mqtt5Qos1Result;
import com.hivemq.client.mqtt.mqtt5.message.publish.puback.Mqtt5PubAck;
import com.hivemq.client.mqtt.mqtt5.message.subscribe.suback.Mqtt5SubAck;
import com.hivemq.client.mqtt.mqtt5.message.unsubscribe.unsuback.Mqtt5UnsubAck;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;

/** A node's acknowledgement of any kind. */
record Answer(int code, String reason, Map<String, String> properties) {
  static final int NO_MATCH = 0x10;
  static final int FAILURE = 0x80;
  static final int UNSUPPORTED = 0x83;
  static final int TOPIC_INVALID = 0x90;
  static final int TOO_LARGE = 0x95;
  static final int QUOTA = 0x97;
  static final int RETAIN_UNAVAILABLE = 0x9a;

  /** Reads a result or an error of the MQTT client. Returns null if it has no answer. */
  static Answer of(Object from) {
    return switch (from) {
      case Mqtt5MessageException error -> of(error.getMqttMessage());
      case Mqtt5Qos1Result result -> of(result.getPubAck());
      case Mqtt5PubAck ack ->
          of(ack.getReasonCode(), ack.getReasonString(), ack.getUserProperties());
      case Mqtt5ConnAck ack ->
          of(ack.getReasonCode(), ack.getReasonString(), ack.getUserProperties());
      case Mqtt5SubAck ack ->
          of(ack.getReasonCodes().getFirst(), ack.getReasonString(), ack.getUserProperties());
      case Mqtt5UnsubAck ack ->
          of(ack.getReasonCodes().getFirst(), ack.getReasonString(), ack.getUserProperties());
      case null, default -> null;
    };
  }

  private static Answer of(
      Mqtt5ReasonCode code, Optional<MqttUtf8String> reason, Mqtt5UserProperties properties) {
    return new Answer(code.getCode(), reason.map(Object::toString).orElse(code.toString()),
        UserProperties.toMap(properties.asList()));
  }

  Outcome outcome() {
    return properties.containsKey("duplicate") ? Outcome.DUPLICATE : Outcome.ACCEPTED;
  }

  /** Returns the name of a TimeoutState. */
  Optional<String> state() {
    return Optional.ofNullable(properties.get("timeout-state"))
        .map(state -> state.toUpperCase(Locale.ROOT));
  }

  ScheduleState scheduleState() {
    return outcome() == Outcome.ACCEPTED ? ScheduleState.PENDING : ScheduleState.valueOf(
        properties.getOrDefault("schedule-state", "unknown").toUpperCase(Locale.ROOT));
  }

  Settlement settlement() {
    return Settlement.valueOf(state().orElse(outcome().name()));
  }

  SettleState settleState() {
    return properties.containsKey("timeout-pending")
        ? SettleState.PENDING : SettleState.valueOf(settlement().name());
  }

  boolean lacksGroup() {
    return code == NO_MATCH || code == TOPIC_INVALID && reason.startsWith("job-required: no group");
  }

  boolean lacksQuorum() {
    return code == QUOTA && reason.startsWith("this node has no quorum");
  }

  boolean lacksSpace() {
    return code == QUOTA && !reason.contains("message_size_limit");
  }

  /** Returns whether every repeat of the message would be refused too. */
  boolean isFinal() {
    return code == TOPIC_INVALID || code == TOO_LARGE || code == RETAIN_UNAVAILABLE
        || code == QUOTA && !lacksSpace();
  }

  RefusedException refusal(String what) {
    return new RefusedException(what + " was refused: " + reason, code);
  }

  void requireSuccess(String what) {
    if (code >= FAILURE) {
      throw refusal(what);
    }
  }
}
