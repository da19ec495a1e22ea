package avocet.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.hivemq.client.mqtt.MqttClientSslConfig;
import com.hivemq.client.mqtt.MqttClientTransportConfig;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.Mqtt5Client;
import com.hivemq.client.mqtt.mqtt5.exceptions.Mqtt5DisconnectException;
import com.hivemq.client.mqtt.mqtt5.message.auth.Mqtt5SimpleAuth;
import com.hivemq.client.mqtt.mqtt5.message.connect.connack.Mqtt5ConnAck;
import com.hivemq.client.mqtt.mqtt5.message.disconnect.Mqtt5Disconnect;
import com.hivemq.client.mqtt.mqtt5.message.disconnect.Mqtt5DisconnectReasonCode;
import java.net.InetSocketAddress;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.ObjIntConsumer;
import java.util.function.Supplier;

/**
 * One MQTT connection. It never reconnects, so no packet id is used on a later one. Owner: the
 * network thread, on which its futures also complete.
 */
final class Connection {
  static final int CONNECT_TIMEOUT_S = 5;
  private static final int PING_INTERVAL_MS = 2000;
  private static final int UNANSWERED_PINGS_MAX = 4;
  // A ping waits behind a large message on a slow link, so each 64 KiB allows one more.
  private static final int BYTES_PER_EXTRA_PING = 64 << 10;
  private static final int EXTRA_PINGS_MAX = 7;
  private static final int WINDOW_MAX = 1024;
  /** CONNACK codes that describe the state of a node, and not a fault of the client. */
  private static final Set<Integer> TRY_ANOTHER_NODE =
      Set.of(0x80, 0x83, 0x88, 0x89, 0x97, 0x9c, 0x9d, 0x9f);
  /** The DISCONNECT codes of a node without a quorum. */
  private static final Set<Integer> REDIRECTS = Set.of(0x89, 0x9c);
  private static final String ID_PREFIX =
      System.getenv().getOrDefault("HOSTNAME", "java") + "-" + ProcessHandle.current().pid();

  private record Request(int bytes, Supplier<CompletableFuture<?>> send) {}

  private final Network network;
  private final CompletableFuture<Throwable> ended = new CompletableFuture<>();
  private final Map<CompletableFuture<Answer>, Request> waiting = new LinkedHashMap<>();
  private final Map<CompletableFuture<Answer>, Request> inFlight = new LinkedHashMap<>();
  private ObjIntConsumer<Packet> receiver = (packet, packetId) -> {};
  private Mqtt5AsyncClient client;
  private Wire wire;
  private CompletableFuture<Answer> probe; // the latest
  private int window;
  private int maxPacketSize;
  private boolean canRetain;
  private String mountPoint; // of its listener, or null
  private boolean kicked;
  private volatile boolean redirected;
  private volatile boolean beganWithoutQuorum;

  Connection(Network network) {
    this.network = network;
  }

  /** The TLS configuration and the login can be null. */
  CompletableFuture<Void> open(
      InetSocketAddress address, MqttClientSslConfig tls, Credentials login, int keepAliveS) {
    if (ended.isDone()) {
      return CompletableFuture.failedFuture(ended.join());
    }
    client = Mqtt5Client.builder()
        .identifier(ID_PREFIX + UUID.randomUUID().toString().substring(23))
        .transportConfig(MqttClientTransportConfig.builder()
            .serverAddress(address)
            .sslConfig(tls)
            .socketConnectTimeout(CONNECT_TIMEOUT_S, TimeUnit.SECONDS)
            .mqttConnectTimeout(CONNECT_TIMEOUT_S, TimeUnit.SECONDS)
            .build())
        .executorConfig(network.executorConfig())
        .addConnectedListener(context -> attach())
        .addDisconnectedListener(context -> detach(context.getCause()))
        .buildAsync();
    return client.connectWith()
        .keepAlive(keepAliveS)
        .simpleAuth(login == null ? null : simpleAuth(login))
        .userProperties(UserProperties.of(Map.of("job-requests", "true")))
        .restrictions().sendTopicAliasMaximum(0).applyRestrictions()
        .send()
        .thenAcceptAsync(this::receiveConnack, network)
        .exceptionallyCompose(error -> CompletableFuture.failedFuture(why(Futures.unwrap(error))));
  }

  /** Completes with the reason. */
  CompletableFuture<Throwable> ended() {
    return ended;
  }

  /** Returns whether its CONNACK said that the node has no quorum. */
  boolean beganWithoutQuorum() {
    return beganWithoutQuorum;
  }

  /** Returns whether an operator has closed it. */
  boolean wasKicked() {
    return kicked;
  }

  /** Returns whether it has ended because its node cannot serve it. For any thread. */
  boolean wasRedirected() {
    return redirected;
  }

  /** Leaves a node that cannot serve it. */
  void redirect(String reason) {
    redirected = true;
    drop(new AvocetException(reason));
  }

  void onMessage(ObjIntConsumer<Packet> receiver) {
    this.receiver = receiver;
  }

  /** Cancelling the future withdraws a packet that still waits for the node's Receive Maximum. */
  CompletableFuture<Answer> publish(Packet packet, Runnable onSend) {
    if (packet.size() > maxPacketSize) {
      String reason = "it exceeds max_packet_size (" + maxPacketSize + " bytes)";
      return CompletableFuture.failedFuture(
          new Answer(Answer.TOO_LARGE, reason, Map.of()).refusal(packet.topic()));
    }
    if (packet.keepS() > 0 && !canRetain) {
      return CompletableFuture.failedFuture(new Answer(Answer.RETAIN_UNAVAILABLE,
          "keep needs retain_available", Map.of()).refusal(packet.topic()));
    }
    return request(packet.payload().length, () -> {
      onSend.run();
      var publish = client.publishWith().topic(packet.topic()).qos(MqttQos.AT_LEAST_ONCE)
          .correlationData(packet.correlation()).retain(packet.keepS() > 0)
          .payload(packet.payload()).userProperties(UserProperties.of(packet.properties()));
      return packet.expiryS() == 0
          ? publish.send() : publish.messageExpiryInterval(packet.expiryS()).send();
    });
  }

  /** Publishes a packet for which close() does not wait. */
  CompletableFuture<Answer> probe(Packet packet) {
    probe = publish(packet, () -> {});
    return probe;
  }

  CompletableFuture<Answer> subscribe(String filter, Map<String, String> properties) {
    return request(0, () -> wire.subscribe(filter, properties));
  }

  CompletableFuture<Answer> unsubscribe(String filter) {
    return request(0, () -> wire.unsubscribe(filter));
  }

  void acknowledge(int packetId) {
    if (!ended.isDone()) {
      wire.acknowledge(packetId);
    }
  }

  void extendJobs() {
    client.publishWith().topic("$job/extend").send();
  }

  /** Waits until the node has read everything, and has closed its side. */
  CompletableFuture<Void> close() {
    wire.flush();
    if (inFlight.size() == 1 && inFlight.containsKey(probe)) {
      wire.disconnect();
      drop(new AvocetException(Link.CLOSED));
    } else {
      client.disconnect();
    }
    return ended.thenRun(() -> {});
  }

  void drop(Throwable error) {
    assert network.isCurrentThread();
    if (!ended.complete(Futures.unwrap(error))) {
      return;
    }
    if (wire != null) {
      wire.close();
    }
    for (var answer : List.copyOf(inFlight.keySet())) {
      answer.completeExceptionally(new UnknownOutcomeException("the node did not answer", null));
    }
    sendWaiting();
  }

  private void attach() {
    wire = new Wire(client, (packet, packetId) -> {
      if (!ended.isDone()) {
        receiver.accept(mountPoint == null ? packet : packet.unmounted(mountPoint), packetId);
      }
    });
    if (ended.isDone()) {
      wire.close();
    }
  }

  private void detach(Throwable cause) {
    kicked = cause instanceof Mqtt5DisconnectException end
        && end.getMqttMessage().getReasonCode() == Mqtt5DisconnectReasonCode.ADMINISTRATIVE_ACTION;
    redirected |= cause instanceof Mqtt5DisconnectException end
        && REDIRECTS.contains(end.getMqttMessage().getReasonCode().getCode());
    network.execute(() -> drop(why(cause)));
  }

  private void receiveConnack(Mqtt5ConnAck connack) {
    Map<String, String> properties = Answer.of(connack).properties();
    beganWithoutQuorum = "false".equals(properties.get("job-quorum"));
    if (!properties.containsKey("job-requests")) {
      throw new AvocetException("it is not Avocet, or its version is too old");
    }
    Objects.requireNonNull(wire, "this version of hivemq-mqtt-client is not supported");
    window = Math.min(connack.getRestrictions().getReceiveMaximum(), WINDOW_MAX);
    maxPacketSize = connack.getRestrictions().getMaximumPacketSize();
    mountPoint = properties.get("job-mount-point");
    canRetain = connack.getRestrictions().isRetainAvailable();
    network.repeatUntil(ended, PING_INTERVAL_MS, this::ping);
  }

  /** Counts pings instead of time, so that a pause of the JVM does not look like a hung node. */
  private void ping() {
    int largest = inFlight.values().stream().mapToInt(Request::bytes).max().orElse(0);
    int extra = Math.min(largest / BYTES_PER_EXTRA_PING, EXTRA_PINGS_MAX);
    if (wire.ping() >= UNANSWERED_PINGS_MAX + extra) {
      drop(new AvocetException("the node is silent"));
    }
  }

  private CompletableFuture<Answer> request(int bytes, Supplier<CompletableFuture<?>> send) {
    assert network.isCurrentThread();
    var answer = new CompletableFuture<Answer>();
    waiting.put(answer, new Request(bytes, send));
    answer.whenComplete((value, error) -> waiting.remove(answer));
    sendWaiting();
    return answer;
  }

  private void sendWaiting() {
    while (!waiting.isEmpty() && (ended.isDone() || inFlight.size() < window)) {
      var answer = waiting.keySet().iterator().next();
      Request request = waiting.remove(answer);
      if (ended.isDone()) {
        answer.completeExceptionally(new UnavailableException(ended.join().getMessage()));
      } else {
        inFlight.put(answer, request);
        request.send().get()
            .whenCompleteAsync((result, error) -> receive(answer, result, error), network);
      }
    }
  }

  private void receive(CompletableFuture<Answer> request, Object result, Throwable error) {
    Answer answer = Answer.of(error == null ? result : Futures.unwrap(error));
    if (answer == null) {
      drop(error == null ? new AvocetException("the connection was closed") : error);
      return;
    }
    inFlight.remove(request);
    request.complete(answer);
    sendWaiting();
  }

  /** Replaces the MQTT client's error with the reason that the node has given, if any. */
  private static Throwable why(Throwable error) {
    if (error instanceof Mqtt5DisconnectException closed) {
      Mqtt5Disconnect packet = closed.getMqttMessage();
      return new AvocetException(
          packet.getReasonString().map(Object::toString).orElse(packet.getReasonCode().name()));
    }
    Answer connack = Answer.of(error);
    if (connack == null) {
      return error;
    }
    return TRY_ANOTHER_NODE.contains(connack.code())
        ? new AvocetException(connack.reason()) : connack.refusal("the login");
  }

  private static Mqtt5SimpleAuth simpleAuth(Credentials login) {
    var auth = Mqtt5SimpleAuth.builder().username(login.username());
    String password = login.password();
    return (password == null ? auth : auth.password(password.getBytes(UTF_8))).build();
  }
}
