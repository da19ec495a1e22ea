import static java.nio.charset.StandardCharsets.UTF_8;

import avocet.client.AvocetClient;
import avocet.client.Codec;
import avocet.client.Credentials;
import avocet.client.Handler;
import avocet.client.Job;
import avocet.client.Message;
import avocet.client.PermanentException;
import avocet.client.RefusedException;
import avocet.client.RetryException;
import avocet.client.Schedule;
import avocet.client.UnknownOutcomeException;
import avocet.client.WorkOptions;
import avocet.client.Worker;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.TextNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManagerFactory;

/** Lets library_case.py call the Java library. driver.py describes the protocol. */
final class Driver {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final CompletableFuture<Object> RELEASED = new CompletableFuture<>();
  private static final ThreadLocal<String> CONTEXT = new ThreadLocal<>();
  private static final Logger LOG = Logger.getLogger("avocet.client");
  private static volatile AvocetClient client;
  private static volatile Worker worker;
  private static boolean futures;

  record Typed(long id, Instant at, Optional<String> note, Optional<String> none) {}

  private static final class Tagged implements Codec {
    @Override
    public byte[] encode(Object data) throws IOException {
      return ("v2" + JSON.writeValueAsString(data)).getBytes(UTF_8);
    }

    @Override
    public <T> T decode(byte[] payload, Class<T> type) throws IOException {
      return JSON.readValue(new String(payload, UTF_8).split("v2", 2)[1], type);
    }
  }

  public static void main(String[] args) throws IOException {
    futures = args.length > 0;
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      JsonNode request = JSON.readTree(line);
      new Thread(() -> answer(request)).start();
    }
  }

  private static void print(Object... namesAndValues) {
    var event = JSON.createObjectNode();
    for (int i = 0; i < namesAndValues.length; i += 2) {
      event.putPOJO((String) namesAndValues[i], plain(namesAndValues[i + 1]));
    }
    System.out.writeBytes((event + "\n").getBytes(UTF_8));
  }

  private static Object plain(Object value) {
    return value instanceof Enum ? value.toString().toLowerCase(Locale.ROOT) : value;
  }

  private static void answer(JsonNode request) {
    try {
      Object value = call(request.get(1).asText(), request.get(2), request.get(3));
      print("id", request.get(0), "value", value instanceof Future<?> later ? later.get() : value);
    } catch (Exception e) {
      Throwable error = e instanceof ExecutionException ? e.getCause() : e;
      print("id", request.get(0), "message", error.getMessage(),
          "error", error.getClass().getSimpleName().replace("Exception", "Error"),
          "code", error instanceof RefusedException refused ? refused.code() : null,
          "dedup_id", error instanceof UnknownOutcomeException unknown ? unknown.dedupId() : null);
    }
  }

  private static Object call(String method, JsonNode args, JsonNode options) throws Exception {
    String name = args.path(0).asText();
    switch (method) {
      case "connect" -> client = connect(args.get(0), options);
      case "release" -> RELEASED.complete(null);
      case "block_log" -> LOG.setFilter(entry -> {
        print("logging", true);
        return RELEASED.join() == null;
      });
      case "close" -> client.close();
      case "exit" -> {
        Runtime.getRuntime().addShutdownHook(new Thread(client::close));
        System.exit(3);
      }
      case "work" -> client.work(workOptions(args.get(0), options), Driver::handle);
      case "worker" -> worker = client.worker(workOptions(args.get(0), options), Driver::handle);
      case "ready" -> worker.ready().get();
      case "status" -> {
        var status = worker.status();
        return Map.of("state", plain(status.state()), "running", status.running(),
            "problem", String.valueOf(status.problem()));
      }
      case "stop" -> {
        if (args.isEmpty()) {
          worker.stop();
        } else {
          worker.stop(duration(args.get(0)));
        }
      }
      case "enqueue_typed" -> client.enqueue(name,
          new Typed((1L << 53) + 1, Instant.EPOCH, Optional.of("gift"), Optional.empty()));
      case "blocking_stages" -> {
        return threadsOfBlockingStages(name, args.get(1).asInt());
      }
      case "try_schedule" -> {
        Message message = message(args, 1, options);
        return futures ? client.async().trySchedule(name, message, schedule(options))
            : client.trySchedule(name, message, schedule(options));
      }
      case "enqueue" -> {
        Message message = message(args, 0, options);
        Duration delay = options.has("delay") ? duration(options.get("delay")) : Duration.ZERO;
        return futures ? client.async().enqueue(message, delay) : client.enqueue(message, delay);
      }
      case "schedule" -> {
        Message message = message(args, 1, options);
        Schedule when = options.has("reuse") ? schedule(options).withReuse() : schedule(options);
        return futures
            ? client.async().schedule(name, message, when) : client.schedule(name, message, when);
      }
      case "settle" -> {
        Message message = message(args, 1, options);
        return futures ? client.async().settle(name, message) : client.settle(name, message);
      }
      case "try_settle" -> {
        Message message = message(args, 1, options);
        return futures ? client.async().trySettle(name, message) : client.trySettle(name, message);
      }
      case "cancel" -> {
        String topic = args.get(1).asText();
        return futures ? client.async().cancel(name, topic) : client.cancel(name, topic);
      }
      case "unit_test" -> {
        Job job = Job.of(message(args, 0, options), options.get("attempt").asInt(), Codec.json());
        handle(job);
        Message result = job.result().orElseThrow();
        return List.of(result.topic(), result.data(), result.properties());
      }
      default -> throw new UnsupportedOperationException(method);
    }
    return null;
  }

  /** Each stage waits for another call, directly or through a dependent stage. */
  private static int threadsOfBlockingStages(String topic, int count) {
    var threads = ConcurrentHashMap.<Thread>newKeySet();
    var calls = new CompletableFuture<?>[count];
    for (int i = 0; i < count; i++) {
      calls[i] = client.async().enqueue(topic, i).thenRun(() -> {
        threads.add(Thread.currentThread());
        client.async().enqueue(topic, 0).thenRun(() -> {
          threads.add(Thread.currentThread());
          client.async().enqueue(topic, 0).join();
        }).join();
      });
    }
    CompletableFuture.allOf(calls).join();
    threads.remove(Thread.currentThread());
    return threads.size();
  }

  private static void handle(Job job) throws Exception {
    print("began", job.topic(), "attempt", job.attempt(), "properties", job.properties());
    var results = new ArrayList<>();
    for (JsonNode words : job.data(JsonNode.class).path(job.attempt() - 1)) {
      results.add(plain(step(job, words.get(0).asText(), words.path(1))));
    }
    print("ended", job.topic(), "results", results);
  }

  private static Object step(Job job, String name, JsonNode argument) throws Exception {
    String text = argument.asText();
    return switch (name) {
      case "wait", "stubborn" -> name.equals("wait") ? RELEASED.get() : RELEASED.join();
      case "block" -> new CountDownLatch(1).await(argument.asLong(), TimeUnit.MILLISECONDS);
      case "throw" -> throw new IOException(text);
      case "odd" -> throw new StackOverflowError();
      case "fail" -> throw new PermanentException(text);
      case "retry" -> throw new RetryException("later", duration(argument));
      case "complete" -> job.complete(Message.of(text, List.of()).withProperties(job.properties()));
      case "careless" -> job.completeAsync(Message.of(text, List.of())).isDone();
      case "enqueue" -> client.enqueue(text, List.of());
      case "abandoned" -> job.isAbandoned();
      case "until_abandoned" -> {
        while (!job.isAbandoned()) {
          Thread.sleep(20);
        }
        yield true;
      }
      case "text" -> text;
      case "context" -> CONTEXT.get();
      default -> call(name, argument, argument);
    };
  }

  private static void around(Job job, Handler handler) {
    if (job.properties().containsKey("forget")) {
      return;
    }
    CONTEXT.set(job.properties().get("traceparent"));
    try {
      handler.handle(job);
      print("hook", "returned");
    } catch (Exception e) {
      print("hook", e.getMessage());
    }
  }

  private static AvocetClient connect(JsonNode urls, JsonNode options) throws Exception {
    var builder = AvocetClient.builder(strings(urls));
    for (var option : options.properties()) {
      JsonNode value = option.getValue();
      switch (option.getKey()) {
        case "username" -> builder.login(value.asText(), options.path("password").textValue());
        case "password" -> options.required("username");
        case "credentials" -> builder.credentials(
            () -> new Credentials("shop", Files.readString(Path.of(value.asText()))));
        case "tls" -> builder.tls(trust(value.get("ca").asText()), keys(value));
        case "timeout" -> builder.timeout(duration(value));
        case "keep_alive" -> builder.keepAlive(duration(value));
        case "max_pending_bytes" -> builder.maxPendingBytes(value.asLong());
        case "background" -> {}
        case "around" -> builder.around(Driver::around);
        case "encode" -> builder.codec(new Tagged());
        default -> throw new UnsupportedOperationException(option.getKey());
      }
    }
    return options.has("background") ? builder.connectInBackground() : builder.connect();
  }

  private static TrustManagerFactory trust(String file) throws Exception {
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    try (var pem = Files.newInputStream(Path.of(file))) {
      store.setCertificateEntry("ca",
          CertificateFactory.getInstance("X.509").generateCertificate(pem));
    }
    var factory = TrustManagerFactory.getInstance("PKIX");
    factory.init(store);
    return factory;
  }

  private static KeyManagerFactory keys(JsonNode files) throws Exception {
    Process openssl = new ProcessBuilder("openssl", "pkcs12", "-export", "-passout", "pass:test",
        "-in", files.get("cert").asText(), "-inkey", files.get("key").asText()).start();
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(openssl.getInputStream(), "test".toCharArray());
    var factory = KeyManagerFactory.getInstance("PKIX");
    factory.init(store, "test".toCharArray());
    return factory;
  }

  private static Message message(JsonNode args, int first, JsonNode options) {
    var properties = new HashMap<String, String>();
    for (var property : options.path("properties").properties()) {
      properties.put(property.getKey(), property.getValue().asText());
    }
    return new Message(args.get(first).asText(), args.get(first + 1), properties,
        options.path("dedup_id").textValue());
  }

  private static Schedule schedule(JsonNode options) {
    if (options.has("cron")) {
      return Schedule.cron(options.get("cron").asText(),
          ZoneId.of(options.path("timezone").asText("Z")));
    }
    return options.has("at")
        ? Schedule.at(OffsetDateTime.parse(options.get("at").asText()).toInstant())
        : Schedule.after(duration(options.get("delay")));
  }

  private static WorkOptions workOptions(JsonNode filters, JsonNode options) {
    WorkOptions work =
        WorkOptions.of(strings(filters)).withConcurrency(options.path("concurrency").asInt(1));
    if (options.has("time_limit")) {
      work = work.withTimeLimit(duration(options.get("time_limit")));
    }
    if (options.has("stop_timeout")) {
      work = work.withStopTimeout(duration(options.get("stop_timeout")));
    }
    return options.has("group") ? work.withGroup(options.get("group").asText()) : work;
  }

  private static String[] strings(JsonNode oneOrMany) {
    return oneOrMany instanceof TextNode one
        ? new String[] {one.asText()} : JSON.convertValue(oneOrMany, String[].class);
  }

  private static Duration duration(JsonNode value) {
    String text = value.asText();
    return value.isNumber() || text.endsWith("ms")
        ? Duration.ofMillis(Long.parseLong(text.replace("ms", ""))) : Duration.parse("PT" + text);
  }
}
