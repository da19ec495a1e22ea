import java.nio.charset.StandardCharsets;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.internal.wire.MqttPublish;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttClient;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.client.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.MqttPersistable;
import org.eclipse.paho.mqttv5.common.MqttPersistenceException;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

/**
 * Consumers with clean sessions, random client ids and manual acknowledgement. After a lost
 * connection, each starts again on the next port. They disconnect on SIGTERM.
 *
 * <p>Arguments: PORT[,PORT...] and then VERSION,QOS,SUBSCRIPTION for each consumer.
 *
 * <p>It prints "done PAYLOAD" after a job, and "pubrec PAYLOAD" just before Paho sends a PUBREC. A
 * job whose payload contains "broken" throws. That ends a connection in MQTT 3.1.1, and in MQTT 5.0
 * only with -Dreconnect=true.
 */
record PahoConsumers(boolean v5, int qos, String subscription) {
  private static final long JOB_MS = 50;
  private static final long PAUSE_MS = 200;
  private static final long DISCONNECT_MS = 1000;
  private static final CountDownLatch STOP = new CountDownLatch(1);

  public static void main(String[] args) {
    String[] ports = args[0].split(",");
    for (int i = 1; i < args.length; i++) {
      String[] words = args[i].split(",");
      var consumer = new PahoConsumers(words[0].equals("5"), Integer.parseInt(words[1]), words[2]);
      var thread = new Thread(() -> consumer.run(ports));
      thread.start();
      Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(thread)));
    }
  }

  static void stop(Thread consumer) {
    STOP.countDown();
    try {
      consumer.join();
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }

  void run(String[] ports) {
    for (int attempt = 0; STOP.getCount() > 0; attempt++) {
      String url = "tcp://127.0.0.1:" + ports[attempt % ports.length];
      try {
        Thread.sleep(PAUSE_MS);
        if (v5) {
          consume5(url);
        } else {
          consume3(url);
        }
      } catch (Exception error) {
        System.err.println(this + ": " + error);
      }
    }
  }

  static void awaitEnd(CountDownLatch lost) throws InterruptedException {
    while (lost.getCount() > 0 && STOP.getCount() > 0) {
      Thread.sleep(JOB_MS);
    }
  }

  static void print(String word, byte[] payload) {
    System.out.println(word + " " + new String(payload, StandardCharsets.UTF_8));
  }

  static void work(byte[] payload) throws InterruptedException {
    Thread.sleep(JOB_MS);
    if (new String(payload, StandardCharsets.UTF_8).contains("broken")) {
      print("failed", payload);
      throw new IllegalArgumentException("a broken job");
    }
    print("done", payload);
  }

  void consume3(String url) throws Exception {
    var store = new org.eclipse.paho.client.mqttv3.persist.MemoryPersistence() {
      @Override
      public void put(String key, org.eclipse.paho.client.mqttv3.MqttPersistable packet)
          throws org.eclipse.paho.client.mqttv3.MqttPersistenceException {
        if (packet instanceof MqttPublish job) {
          print("pubrec", job.getMessage().getPayload());
        }
        super.put(key, packet);
      }
    };
    var lost = new CountDownLatch(1);
    var client =
        new org.eclipse.paho.client.mqttv3.MqttClient(url, UUID.randomUUID().toString(), store);
    client.setManualAcks(true);
    client.setCallback(new org.eclipse.paho.client.mqttv3.MqttCallback() {
      public void messageArrived(String topic, org.eclipse.paho.client.mqttv3.MqttMessage job)
          throws Exception {
        work(job.getPayload());
        client.messageArrivedComplete(job.getId(), job.getQos());
      }

      public void connectionLost(Throwable cause) {
        lost.countDown();
      }

      public void deliveryComplete(IMqttDeliveryToken token) {}
    });
    client.connect();
    client.subscribe(subscription, qos);
    awaitEnd(lost);
    if (client.isConnected()) {
      client.disconnect(DISCONNECT_MS);
    }
  }

  void consume5(String url) throws Exception {
    var store = new MemoryPersistence() {
      @Override
      public void put(String key, MqttPersistable packet) throws MqttPersistenceException {
        if (packet instanceof org.eclipse.paho.mqttv5.common.packet.MqttPublish job) {
          print("pubrec", job.getMessage().getPayload());
        }
        super.put(key, packet);
      }
    };
    var lost = new CountDownLatch(1);
    var client = new MqttClient(url, UUID.randomUUID().toString(), store);
    client.setManualAcks(true);
    client.setCallback(new MqttCallback() {
      public void messageArrived(String topic, MqttMessage job) throws Exception {
        try {
          work(job.getPayload());
        } catch (IllegalArgumentException error) {
          if (Boolean.getBoolean("reconnect")) {
            lost.countDown();
          }
          throw error;
        }
        client.messageArrivedComplete(job.getId(), job.getQos());
      }

      public void disconnected(MqttDisconnectResponse response) {
        lost.countDown();
      }

      public void mqttErrorOccurred(MqttException error) {}

      public void deliveryComplete(IMqttToken token) {}

      public void connectComplete(boolean reconnect, String url) {}

      public void authPacketArrived(int code, MqttProperties properties) {}
    });
    client.connect();
    client.subscribe(subscription, qos);
    awaitEnd(lost);
    if (client.isConnected()) {
      client.disconnect(DISCONNECT_MS);
    }
  }
}
