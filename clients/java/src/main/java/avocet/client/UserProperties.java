package avocet.client;

import com.hivemq.client.mqtt.mqtt5.datatypes.Mqtt5UserProperties;
import com.hivemq.client.mqtt.mqtt5.datatypes.Mqtt5UserProperty;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Converts the MQTT client's user properties. Of a repeated name, the last value counts. */
final class UserProperties {
  static final String MAX_DELIVERIES = "job-max-deliveries";
  static final String RESULT_TOPIC = "job-result-topic";

  private UserProperties() {}

  static Mqtt5UserProperties of(Map<String, String> map) {
    var builder = Mqtt5UserProperties.builder();
    map.forEach(builder::add);
    return builder.build();
  }

  static Map<String, String> toMap(List<? extends Mqtt5UserProperty> properties) {
    var map = new HashMap<String, String>();
    for (var property : properties) {
      map.put(property.getName().toString(), property.getValue().toString());
    }
    return map;
  }
}
