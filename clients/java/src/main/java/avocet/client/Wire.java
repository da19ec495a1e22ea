package avocet.client;

import com.hivemq.client.internal.mqtt.MqttClientConfig;
import com.hivemq.client.internal.mqtt.codec.decoder.MqttDecoder;
import com.hivemq.client.internal.mqtt.message.publish.MqttStatefulPublish;
import com.hivemq.client.internal.mqtt.message.subscribe.MqttSubscribe;
import com.hivemq.client.internal.mqtt.message.subscribe.suback.MqttSubAck;
import com.hivemq.client.internal.mqtt.message.unsubscribe.MqttUnsubscribe;
import com.hivemq.client.internal.mqtt.message.unsubscribe.unsuback.MqttUnsubAck;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import com.hivemq.client.mqtt.mqtt5.message.subscribe.Mqtt5Subscribe;
import com.hivemq.client.mqtt.mqtt5.message.unsubscribe.Mqtt5Unsubscribe;
import io.netty.buffer.Unpooled;
import io.netty.channel.Channel;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntFunction;
import java.util.function.ObjIntConsumer;

/**
 * Direct access to the channel of HiveMQ's client, through its internal classes.
 *
 * <p>Its public interface acknowledges only in the order of arrival, so one long job would withhold
 * the acknowledgements of all later ones. It also cannot ping more often than the keep-alive,
 * leave a hung node at once, or have more than ten subscriptions unanswered. Owner: the network
 * thread.
 */
final class Wire {
  private static final byte[] PUBACK_HEADER = {0x40, 2};
  private static final byte[] PINGREQ = {(byte) 0xc0, 0};
  private static final byte[] DISCONNECT = {(byte) 0xe0, 0};
  /** The MQTT client gives its messages the lowest free ids, and has at most 1,024 in flight. */
  private static final int FIRST_REQUEST_ID = 0x8000;

  private final Channel channel;
  private final Map<Integer, CompletableFuture<Object>> requests = new HashMap<>();
  private final ByteArrayOutputStream pubacks = new ByteArrayOutputStream();
  private int unansweredPings;
  private int requestCount;

  /** Takes over the messages of a connected client. The packet id is 0 at QoS 0. */
  Wire(Mqtt5Client client, ObjIntConsumer<Packet> receiver) {
    channel = ((MqttClientConfig) client.getConfig()).getRawConnectionConfig().getChannel();
    channel.pipeline().addFirst(new ChannelInboundHandlerAdapter() {
      @Override
      public void channelRead(ChannelHandlerContext context, Object bytes) {
        unansweredPings = 0;
        context.fireChannelRead(bytes);
      }
    });
    channel.pipeline().addAfter(MqttDecoder.NAME, "jobs", new ChannelInboundHandlerAdapter() {
      @Override
      public void channelRead(ChannelHandlerContext context, Object message) {
        if (message instanceof MqttStatefulPublish publish) {
          receiver.accept(packet(publish), Math.max(publish.getPacketIdentifier(), 0));
        } else if (message instanceof MqttSubAck ack) {
          requests.remove(ack.getPacketIdentifier()).complete(ack);
        } else if (message instanceof MqttUnsubAck ack) {
          requests.remove(ack.getPacketIdentifier()).complete(ack);
        } else {
          context.fireChannelRead(message);
        }
      }
    });
  }

  /** The PUBACKs of one event-loop iteration share a system call. */
  void acknowledge(int packetId) {
    if (pubacks.size() == 0) {
      channel.eventLoop().execute(this::flush);
    }
    pubacks.writeBytes(PUBACK_HEADER);
    pubacks.write(packetId >> 8);
    pubacks.write(packetId);
  }

  /** Subscribes at QoS 1. It completes with the SUBACK, or never if the connection ends. */
  CompletableFuture<Object> subscribe(String filter, Map<String, String> properties) {
    var packet = (MqttSubscribe) Mqtt5Subscribe.builder().topicFilter(filter)
        .qos(MqttQos.AT_LEAST_ONCE).userProperties(UserProperties.of(properties)).build();
    return request(id -> packet.createStateful(id, 1));
  }

  /** The same for an UNSUBACK. */
  CompletableFuture<Object> unsubscribe(String filter) {
    var packet = (MqttUnsubscribe) Mqtt5Unsubscribe.builder().topicFilter(filter).build();
    return request(packet::createStateful);
  }

  private CompletableFuture<Object> request(IntFunction<Object> packetWithId) {
    int id = FIRST_REQUEST_ID | requestCount++ & (FIRST_REQUEST_ID - 1);
    var answer = new CompletableFuture<Object>();
    assert !requests.containsKey(id); // a node answers in order
    requests.put(id, answer);
    flush();
    channel.writeAndFlush(packetWithId.apply(id)).addListener(written -> {
      if (!written.isSuccess()) {
        answer.completeExceptionally(written.cause());
      }
    });
    return answer;
  }

  void flush() {
    if (pubacks.size() > 0) {
      channel.writeAndFlush(Unpooled.wrappedBuffer(pubacks.toByteArray()));
      pubacks.reset();
    }
  }

  /** Returns the number of earlier pings since the last byte has arrived. */
  int ping() {
    channel.writeAndFlush(Unpooled.wrappedBuffer(PINGREQ));
    return unansweredPings++;
  }

  void disconnect() {
    channel.writeAndFlush(Unpooled.wrappedBuffer(DISCONNECT));
  }

  void close() {
    channel.close();
  }

  private static Packet packet(MqttStatefulPublish received) {
    Mqtt5Publish publish = received.stateless();
    var pairs = publish.getUserProperties().asList();
    int last = pairs.size() - 1;
    // Only the last property can be the broker's. Others of this name are the publisher's.
    boolean hasLimit = publish.getQos() != MqttQos.AT_MOST_ONCE && last >= 0
        && pairs.get(last).getName().toString().equals(UserProperties.MAX_DELIVERIES);
    return new Packet(publish.getTopic().toString(), publish.getPayloadAsBytes(),
        UserProperties.toMap(hasLimit ? pairs.subList(0, last) : pairs),
        hasLimit ? Long.valueOf(pairs.get(last).getValue().toString()) : null,
        publish.getResponseTopic().map(Object::toString).orElse(null),
        publish.getCorrelationData().map(Wire::bytesOf).orElse(null),
        0, 0, !received.getSubscriptionIdentifiers().isEmpty());
  }

  private static byte[] bytesOf(ByteBuffer buffer) {
    var bytes = new byte[buffer.remaining()];
    buffer.duplicate().get(bytes);
    return bytes;
  }
}
