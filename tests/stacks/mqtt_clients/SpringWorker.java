import java.util.UUID;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.integration.StaticMessageHeaderAccessor;
import org.springframework.integration.config.EnableIntegration;
import org.springframework.integration.dsl.IntegrationFlow;
import org.springframework.integration.mqtt.core.DefaultMqttPahoClientFactory;
import org.springframework.integration.mqtt.inbound.MqttPahoMessageDrivenChannelAdapter;
import org.springframework.integration.mqtt.inbound.Mqttv5PahoMessageDrivenChannelAdapter;
import org.springframework.integration.mqtt.support.MqttHeaders;

/**
 * The inbound adapters of Spring Integration, with manual acknowledgement. A sixth argument is the
 * client id of a persistent session in MQTT 3.1.1.
 */
@EnableIntegration
@SuppressWarnings("removal") // 7.2 deprecates the adapters for Paho, which existing programs use
final class SpringWorker {
  public static void main(String[] args) {
    String url = "tcp://127.0.0.1:" + args[0];
    String id = args.length > 5 ? args[5] : UUID.randomUUID().toString();
    var factory = new DefaultMqttPahoClientFactory();
    factory.getConnectionOptions().setAutomaticReconnect(true); // an exception disconnects 3.1.1
    factory.getConnectionOptions().setCleanSession(args.length <= 5);
    var adapter = args[1].equals("5")
        ? new Mqttv5PahoMessageDrivenChannelAdapter(url, id, args[3])
        : new MqttPahoMessageDrivenChannelAdapter(url, id, factory, args[3]);
    adapter.setManualAcks(true); // or Paho for MQTT 5.0 acknowledges a job that has failed
    var ledger = new Ledger(args[4]);
    var context = new AnnotationConfigApplicationContext();
    context.register(SpringWorker.class);
    context.registerBean(IntegrationFlow.class, () -> IntegrationFlow.from(adapter)
        .handle(job -> {
          ledger.write(job.getHeaders().get(MqttHeaders.RECEIVED_TOPIC, String.class));
          StaticMessageHeaderAccessor.getAcknowledgment(job).acknowledge();
        })
        .get());
    context.registerShutdownHook();
    context.refresh();
  }
}
