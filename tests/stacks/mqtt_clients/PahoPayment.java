import java.util.Arrays;
import java.util.List;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;
import org.eclipse.paho.mqttv5.common.packet.UserProperty;

/** Pays order 1 twice on the given port, and reads the answers as the manual says. */
final class PahoPayment {
  public static void main(String[] args) throws MqttException {
    var client = new MqttAsyncClient("tcp://127.0.0.1:" + args[0], "payments", null);
    client.connect().waitForCompletion();
    for (String payment : List.of("card", "cash")) {
      var properties = new MqttProperties();
      properties.setUserProperties(List.of(
          new UserProperty("dedup-id", payment), new UserProperty("delayed-cancel", "order-1")));
      IMqttToken token =
          client.publish("orders/1/paid", new MqttMessage(new byte[1], 1, false, properties));
      token.waitForCompletion();
      System.out.println(Arrays.toString(token.getReasonCodes()));
      token.getResponseProperties().getUserProperties()
          .forEach(property -> System.out.println(property.getKey() + "=" + property.getValue()));
    }
    System.exit(0);
  }
}
