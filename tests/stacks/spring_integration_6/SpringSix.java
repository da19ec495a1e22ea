import java.util.UUID;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.integration.config.EnableIntegration;
import org.springframework.integration.dsl.IntegrationFlow;
import org.springframework.integration.mqtt.inbound.MqttPahoMessageDrivenChannelAdapter;
import org.springframework.integration.mqtt.inbound.Mqttv5PahoMessageDrivenChannelAdapter;

/** The inbound adapters of Spring Integration 6, at their defaults: PORT VERSION FILTER. */
@EnableIntegration
final class SpringSix {
  public static void main(String[] args) {
    String url = "tcp://127.0.0.1:" + args[0];
    String id = UUID.randomUUID().toString();
    var adapter = args[1].equals("5")
        ? new Mqttv5PahoMessageDrivenChannelAdapter(url, id, args[2])
        : new MqttPahoMessageDrivenChannelAdapter(url, id, args[2]);
    var context = new AnnotationConfigApplicationContext();
    context.register(SpringSix.class);
    context.registerBean(IntegrationFlow.class, () -> IntegrationFlow.from(adapter)
        .handle(job -> System.out.println("done " + job.getHeaders().getId())).get());
    context.refresh();
  }
}
