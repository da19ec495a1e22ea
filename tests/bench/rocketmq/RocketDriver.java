import java.util.Map;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** The driver for rocketmq-client. Its arguments are the name server's port and a pull's size. */
final class RocketDriver extends Driver {
  private static final String TOPIC = "orders";
  private static final int QUEUES = 4; // as in a topic that the broker creates by itself
  private static final int CREATE_TRIES_MAX = 120;
  private static final int SEND_TIMEOUT_MS = 30_000; // as in Avocet's library

  private final DefaultMQProducer producer = new DefaultMQProducer("shop");
  private final int pullMessages;

  private RocketDriver(String port, int pullMessages) throws Exception {
    this.pullMessages = pullMessages;
    producer.setNamesrvAddr("127.0.0.1:" + port);
    producer.setSendMsgTimeout(SEND_TIMEOUT_MS);
    producer.start();
  }

  public static void main(String[] args) throws Exception {
    new RocketDriver(args[0], Integer.parseInt(args[1])).serve();
  }

  @Override
  void schedule(int order, byte[] payload, long dueS, Consumer<Throwable> done) throws Exception {
    var message = new Message(TOPIC, "close", "order-" + order, payload);
    message.setDeliverTimeMs(1000 * dueS);
    producer.send(message, new SendCallback() {
      @Override
      public void onSuccess(SendResult result) {
        done.accept(result.getSendStatus() == SendStatus.SEND_OK
            ? null : new IllegalStateException(result.toString()));
      }

      @Override
      public void onException(Throwable error) {
        done.accept(error);
      }
    });
  }

  @Override
  void work(int concurrency, Consumer<byte[]> handler) throws Exception {
    createTopic();
    var consumer = new DefaultMQPushConsumer("workers");
    consumer.setNamesrvAddr(producer.getNamesrvAddr());
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.setConsumeThreadMin(concurrency);
    consumer.setConsumeThreadMax(concurrency);
    consumer.setPullBatchSize(pullMessages);
    consumer.subscribe(TOPIC, "*");
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      messages.forEach(message -> handler.accept(message.getBody()));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
  }

  /** The name server learns of the broker, and then of the topic, only after a while. */
  @SuppressWarnings("deprecation") // its successor needs the administration tools
  private void createTopic() throws Exception {
    for (int tries = 1; ; tries++) {
      try {
        producer.createTopic(producer.getCreateTopicKey(), TOPIC, QUEUES, Map.of());
        producer.fetchPublishMessageQueues(TOPIC);
        return;
      } catch (MQClientException e) {
        if (tries == CREATE_TRIES_MAX) {
          throw e;
        }
        Thread.sleep(500);
      }
    }
  }
}
