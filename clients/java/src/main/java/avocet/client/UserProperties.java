package avocet.client;

import com.hivemq.client.mqtt.mqtt5.datatypes.Mqtt5UserProperties;
import java.util.HashMap;
import java.util.Map;

/** Converts the MQTT client's user properties. Of a repeated name, the last value counts. */
final class UserProperties {
  private UserProperties() {}

  static Mqtt5UserProperties of(Map<String, String> map) {
    var builder = Mqtt5UserProperties.builder();
    map.forEach(builder::add);
    return builder.build();
  }

  static Map<String, String> toMap(Mqtt5UserProperties properties) {
    var map = new HashMap<String, String>();
    for (var property : properties.asList()) {
      map.put(property.getName().toString(), property.getValue().toString());
    }
    return map;
  }
}
