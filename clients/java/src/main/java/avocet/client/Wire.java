package avocet.client;

import com.hivemq.client.internal.mqtt.MqttClientConfig;
import com.hivemq.client.internal.mqtt.codec.decoder.MqttDecoder;
import com.hivemq.client.internal.mqtt.message.publish.MqttStatefulPublish;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import io.netty.buffer.Unpooled;
import io.netty.channel.Channel;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.function.ObjIntConsumer;

/**
 * Direct access to the channel of HiveMQ's client, through its internal classes.
 *
 * <p>Its public interface acknowledges only in the order of arrival, so one long job would withhold
 * the acknowledgements of all later ones. It also cannot ping more often than the keep-alive, or
 * leave a hung node at once. Owner: the network thread.
 */
final class Wire {
  private static final byte[] PUBACK_HEADER = {0x40, 2};
  private static final byte[] PINGREQ = {(byte) 0xc0, 0};
  private static final byte[] DISCONNECT = {(byte) 0xe0, 0};

  private final Channel channel;
  private final ByteArrayOutputStream pubacks = new ByteArrayOutputStream();
  private int unansweredPings;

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
        0, !received.getSubscriptionIdentifiers().isEmpty());
  }

  private static byte[] bytesOf(ByteBuffer buffer) {
    var bytes = new byte[buffer.remaining()];
    buffer.duplicate().get(bytes);
    return bytes;
  }
}
