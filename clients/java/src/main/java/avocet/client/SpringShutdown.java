package avocet.client;

import java.util.stream.Stream;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.ContextRefreshedEvent;

/**
 * Stops the workers of every client bean before Spring destroys any bean, such as the database
 * pool that their handlers need. It also lets the library warn of a job that starts before the
 * context has. Spring Boot finds this class by itself.
 */
public final class SpringShutdown
    implements ApplicationContextInitializer<ConfigurableApplicationContext> {
  @Override
  public void initialize(ConfigurableApplicationContext context) {
    var stopper = new Stopper(context);
    context.addApplicationListener(stopper);
    context.addBeanFactoryPostProcessor(
        beans -> beans.registerSingleton(Stopper.class.getName(), stopper));
    var startup = new Startup();
    context.addBeanFactoryPostProcessor(beans -> startup.begin(context::isActive));
    context.addApplicationListener(new StartListener(context, startup));
  }

  private record StartListener(ConfigurableApplicationContext context, Startup startup)
      implements ApplicationListener<ContextRefreshedEvent> {
    @Override
    public void onApplicationEvent(ContextRefreshedEvent event) {
      if (event.getApplicationContext() == context) { // not a child, such as Actuator's
        startup.end();
      }
    }
  }

  private static final class Stopper
      implements SmartLifecycle, ApplicationListener<ContextClosedEvent> {
    private final ConfigurableApplicationContext context;
    private volatile boolean closing; // a context that is only paused keeps its workers

    Stopper(ConfigurableApplicationContext context) {
      this.context = context;
    }

    @Override
    public void onApplicationEvent(ContextClosedEvent event) {
      closing |= event.getApplicationContext() == context;
    }

    @Override
    public void start() {}

    @Override
    public void stop() {
      if (closing) {
        Stream<AsyncClient> clients = Stream.concat(
            beans(AsyncClient.class), beans(AvocetClient.class).map(AvocetClient::async));
        Futures.all(clients.map(AsyncClient::stopWorkers).toList()).join();
      }
    }

    @Override
    public boolean isRunning() {
      return true;
    }

    /** After the web server, whose last requests may wait for jobs, and before the executors. */
    @Override
    public int getPhase() {
      return DEFAULT_PHASE / 2 + 1;
    }

    /** Creates no lazy bean. */
    private <T> Stream<T> beans(Class<T> type) {
      var factory = context.getBeanFactory();
      return Stream.of(factory.getSingletonNames()).map(factory::getSingleton)
          .filter(type::isInstance).map(type::cast);
    }
  }
}
