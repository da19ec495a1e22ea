import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttCallbackExtended;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptions;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;
import org.fusesource.mqtt.client.MQTT;
import org.fusesource.mqtt.client.QoS;
import org.fusesource.mqtt.client.Topic;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.integration.config.EnableIntegration;
import org.springframework.integration.dsl.IntegrationFlow;
import org.springframework.integration.dsl.context.IntegrationFlowContext;
import org.springframework.integration.mqtt.core.DefaultMqttPahoClientFactory;
import org.springframework.integration.mqtt.inbound.MqttPahoMessageDrivenChannelAdapter;
import org.springframework.integration.mqtt.inbound.Mqttv5PahoMessageDrivenChannelAdapter;

/** Subscribers on the library that their id names. test_outages.py describes the arguments. */
@SuppressWarnings("removal") // Spring's adapters for Paho
record Subscriber(String name, boolean v5, String kind, String[] urls) {
  private static final String FILTER = "orders/#";

  @EnableIntegration
  static class Application {}

  public static void main(String[] args) throws Exception {
    var flows = new AnnotationConfigApplicationContext(Application.class)
        .getBean(IntegrationFlowContext.class);
    for (String argument : args) {
      String[] words = argument.split(",");
      String[] urls = Arrays.stream(words).skip(3).map(port -> "tcp://127.0.0.1:" + port)
          .toArray(String[]::new);
      var subscriber = new Subscriber(words[0], words[1].equals("5"), words[2], urls);
      switch (words[0].split("-")[0] + words[1]) {
        case "java4" -> subscriber.paho3();
        case "java5" -> subscriber.paho5();
        case "spring4", "spring5" -> flows.registration(subscriber.spring()).register();
        case "hivemq5" -> subscriber.hivemq();
        case "fuse4" -> subscriber.fusesource();
        default -> throw new IllegalArgumentException(argument);
      }
    }
    Thread.currentThread().join();
  }

  void write(byte[] payload) {
    try {
      Files.write(Path.of(name), payload);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  MqttConnectOptions options3() {
    var options = new MqttConnectOptions();
    options.setAutomaticReconnect(true);
    options.setServerURIs(urls);
    options.setCleanSession(!kind.equals("session"));
    if (kind.equals("will")) {
      options.setWill("gone", name.getBytes(), 0, false);
    }
    return options;
  }

  MqttConnectionOptions options5() {
    var options = new MqttConnectionOptions();
    options.setAutomaticReconnect(true);
    options.setServerURIs(urls);
    if (kind.equals("will")) {
      options.setWill("gone", new MqttMessage(name.getBytes()));
    }
    return options;
  }

  void paho3() throws Exception {
    var client = new org.eclipse.paho.client.mqttv3.MqttAsyncClient(urls[0], name, null);
    client.setCallback(new MqttCallbackExtended() {
      public void connectComplete(boolean reconnect, String url) {
        try {
          client.subscribe(FILTER, 1);
        } catch (org.eclipse.paho.client.mqttv3.MqttException e) {
          e.printStackTrace();
        }
      }

      public void messageArrived(String topic, org.eclipse.paho.client.mqttv3.MqttMessage message) {
        write(message.getPayload());
      }

      public void connectionLost(Throwable cause) {}

      public void deliveryComplete(IMqttDeliveryToken token) {}
    });
    client.connect(options3());
  }

  void paho5() throws MqttException {
    var client = new MqttAsyncClient(urls[0], name, null);
    client.setCallback(new MqttCallback() {
      public void connectComplete(boolean reconnect, String url) {
        try {
          client.subscribe(FILTER, 1);
        } catch (MqttException e) {
          e.printStackTrace();
        }
      }

      public void messageArrived(String topic, MqttMessage message) {
        write(message.getPayload());
      }

      public void disconnected(MqttDisconnectResponse response) {}

      public void mqttErrorOccurred(MqttException error) {}

      public void deliveryComplete(IMqttToken token) {}

      public void authPacketArrived(int code, MqttProperties properties) {}
    });
    client.connect(options5());
  }

  IntegrationFlow spring() {
    var factory = new DefaultMqttPahoClientFactory();
    factory.setConnectionOptions(options3());
    var adapter = v5 ? new Mqttv5PahoMessageDrivenChannelAdapter(options5(), name, FILTER)
        : new MqttPahoMessageDrivenChannelAdapter(name, factory, FILTER);
    return IntegrationFlow.from(adapter).handle(message -> write(
        v5 ? (byte[]) message.getPayload() : message.getPayload().toString().getBytes())).get();
  }

  void hivemq() {
    var client = Mqtt5Client.builder().identifier(name).serverHost("127.0.0.1")
        .serverPort(URI.create(urls[0]).getPort()).automaticReconnectWithDefaultConfig()
        .buildAsync();
    var connect = client.connectWith();
    if (kind.equals("will")) {
      connect.willPublish().topic("gone").applyWillPublish();
    }
    connect.send().join();
    client.subscribeWith().topicFilter(FILTER).qos(MqttQos.AT_LEAST_ONCE)
        .callback(message -> write(message.getPayloadAsBytes())).send();
  }

  void fusesource() throws Exception {
    var options = new MQTT();
    options.setHost(urls[0]);
    options.setVersion("3.1.1");
    options.setClientId(name);
    options.setCleanSession(!kind.equals("session"));
    if (kind.equals("will")) {
      options.setWillTopic("gone");
      options.setWillMessage(name);
    }
    var connection = options.blockingConnection();
    connection.connect();
    connection.subscribe(new Topic[] {new Topic(FILTER, QoS.AT_LEAST_ONCE)});
    new Thread(() -> {
      try {
        while (true) {
          var message = connection.receive();
          write(message.getPayload());
          message.ack();
        }
      } catch (Exception e) {
        e.printStackTrace();
      }
    }).start();
  }
}
