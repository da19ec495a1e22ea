import static java.nio.charset.StandardCharsets.UTF_8;

import avocet.client.AvocetClient;
import avocet.client.Codec;
import avocet.client.Credentials;
import avocet.client.Handler;
import avocet.client.ItemResult;
import avocet.client.Job;
import avocet.client.JobFailedException;
import avocet.client.Message;
import avocet.client.PermanentException;
import avocet.client.RefusedException;
import avocet.client.RetryException;
import avocet.client.Schedule;
import avocet.client.ScheduleItem;
import avocet.client.StoredResult;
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
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import java.util.stream.Stream;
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

  record Amount(long amountCents) {}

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
          "error", nameOf(error),
          "reason", error instanceof JobFailedException failed ? failed.reason() : null,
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
      case "log" -> LOG.setFilter(entry -> log(entry, name, args.path(1).asText()));
      case "hosts_file" -> System.setProperty("jdk.net.hosts.file", name); // before any lookup
      case "break" -> {
        var network = client.async().getClass().getDeclaredField("network");
        network.setAccessible(true);
        ((Executor) network.get(client.async())).execute(() -> {
          throw new ArithmeticException("division by zero");
        });
      }
      case "run" -> client.run();
      case "client_status" -> {
        var status = client.status();
        return Map.of("state", plain(status.state()), "pending", status.pending(),
            "hasQuorum", status.hasQuorum(), "problem", String.valueOf(status.problem()));
      }
      case "enqueue_many" -> {
        Iterable<Message> all = messages(name, args.get(1).asInt(), options)::iterator;
        return runsOf(futures ? client.async().enqueueMany(all).get() : client.enqueueMany(all));
      }
      case "schedule_many" -> {
        Iterable<ScheduleItem> all = messages(name, args.get(1).asInt(), options).map(each ->
            new ScheduleItem(each.dedupId(), each, Schedule.after(Duration.ofHours(1))))::iterator;
        return runsOf(futures ? client.async().scheduleMany(all).get() : client.scheduleMany(all));
      }
      case "result" -> {
        Duration wait = waitOf(options);
        return (futures ? client.async().result(name, wait).get() : client.result(name, wait))
            .map(Driver::describe).orElse(null);
      }
      case "abandon_result" -> {
        return abandonResult(name);
      }
      case "results" -> {
        var calls = Arrays.stream(strings(args.get(0)))
            .map(topic -> client.async().result(topic, waitOf(options))).toList();
        return calls.stream()
            .map(call -> call.join().map(found -> found.data(JsonNode.class)).orElse(null))
            .toList();
      }
      case "close" -> client.close();
      case "exit" -> {
        Runtime.getRuntime().addShutdownHook(new Thread(client::close));
        System.exit(3);
      }
      case "work" -> client.work(workOptions(args.get(0), options), Driver::handle);
      case "work_batch" -> client.workBatch(workOptions(args.get(0), options),
          options.get("size").asInt(), waitOf(options), Driver::handleBatch);
      case "publish" -> {
        Message message = message(args, 0, options);
        return futures ? client.async().publish(message) : client.publish(message);
      }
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
      case "read_amount" -> {
        return client.result(name).orElseThrow().data(Amount.class);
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

  private static Duration waitOf(JsonNode options) {
    return options.has("wait") ? duration(options.get("wait")) : Duration.ZERO;
  }

  /** Gives up three calls after the command "release". Throws what the blocking one does. */
  private static Object abandonResult(String topic) throws Exception {
    Duration wait = Duration.ofHours(1);
    final var cancelled = client.async().result(topic + "/1", wait);
    final var late = client.async().result(topic + "/2", wait);
    var blocking = new FutureTask<>(() -> client.result(topic + "/3", wait));
    var thread = new Thread(blocking);
    thread.start();
    RELEASED.join();
    cancelled.cancel(false);
    late.orTimeout(1, TimeUnit.MILLISECONDS);
    thread.interrupt();
    return blocking.get();
  }

  private static Object describe(StoredResult found) {
    return Map.of("topic", found.topic(), "data", found.data(JsonNode.class),
        "properties", found.properties(), "payload", new String(found.payload(), UTF_8));
  }

  private static Object keptData(JsonNode argument) {
    return argument.has("data") ? argument.get("data") : new byte[0];
  }

  private static boolean log(LogRecord entry, String action, String topic) {
    print("logged", entry.getMessage(), "is_error", entry.getLevel() == Level.SEVERE,
        "context", CONTEXT.get());
    switch (action) {
      case "raise" -> throw new IllegalStateException("the log is full");
      case "exit" -> throw new AssertionError("the log is full");
      case "block" -> RELEASED.join();
      case "enqueue" -> client.enqueue(topic, List.of());
      case "enqueue_many" -> client.async().enqueueMany(List.of(Message.of(topic, 1))).join();
      default -> {}
    }
    return false;
  }

  private static Duration backoff(int attempt, Throwable error) {
    print("backoff", attempt);
    if (error.getMessage().contains("exit")) {
      throw new AssertionError("no delay");
    } else if (error.getMessage().contains("hang")) {
      RELEASED.join();
    }
    return Duration.ofHours(error.getMessage().contains("far") ? 1L << 50 : attempt);
  }

  private static Stream<Message> messages(String topic, int count, JsonNode options) {
    return IntStream.range(0, count).mapToObj(number -> {
      if (number % 10_000 == 0) {
        print("read", number);
      }
      return Message.of(number == options.path("refused").asInt(-1) ? topic + "/none" : topic,
          List.of(List.of(), "x".repeat(options.path("size").asInt())))
          .withDedupId(topic + "-" + number);
    });
  }

  private static List<Object[]> runsOf(List<ItemResult> results) {
    var runs = new ArrayList<Object[]>();
    for (ItemResult result : results) {
      Object name = result.isSuccess() ? plain(result.outcome()) : nameOf(result.error());
      if (runs.isEmpty() || !runs.get(runs.size() - 1)[0].equals(name)) {
        runs.add(new Object[] {name, 0});
      }
      Object[] last = runs.get(runs.size() - 1);
      last[1] = (int) last[1] + 1;
    }
    return runs;
  }

  private static String nameOf(Throwable error) {
    return error.getClass().getSimpleName().replace("Exception", "Error");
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

  private static void handleBatch(List<Job> jobs) throws Exception {
    print("batch", jobs.stream().map(Job::topic).toList());
    for (Job job : jobs) {
      handle(job);
    }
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
      case "keep" -> job.complete(Message.of(argument.get("topic").asText(), keptData(argument))
          .withProperties(job.properties()), duration(argument.get("keep")));
      case "keep_result" -> job.keepResult(argument);
      case "keep_unencodable" -> job.keepResult(new Object());
      case "keep_large" -> job.keepResult("x".repeat(argument.asInt()));
      case "expiring" ->
          job.complete(Message.of(text, List.of()).withExpiry(Duration.ofSeconds(1)));
      case "progress" -> job.progress(
          argument.get("topic").asText(), keptData(argument), duration(argument.get("keep")));
      case "reply" -> job.reply(argument);
      case "reply_large" -> job.reply("x".repeat(argument.asInt()));
      case "replies" -> job.replies();
      case "careless" -> job.completeAsync(Message.of(text, List.of())).isDone();
      case "enqueue" -> client.enqueue(text, List.of());
      case "abandoned" -> job.isAbandoned();
      case "until_abandoned" -> {
        while (!job.isAbandoned()) {
          Thread.sleep(20);
        }
        yield true;
      }
      case "print_last" -> {
        print("is_last", job.isLastAttempt().orElse(null));
        yield null;
      }
      case "caused" -> throw new PermanentException("no payment", new IOException(text));
      case "circumstances" -> Arrays.asList(
          job.isLastAttempt().orElse(null), job.due().map(Instant::toEpochMilli).orElse(null));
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
        case "tls" -> {
          if (value.isTextual()) {
            builder.tls(Path.of(value.asText()));
          } else if (value.has("cert")) {
            builder.tls(trust(value.get("ca").asText()), keys(value));
          } else {
            builder.tls(TrustManagerFactory.getInstance("PKIX"), null); // without init()
          }
        }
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
        options.path("dedup_id").textValue(), options.path("result").textValue(),
        options.has("expiry") ? duration(options.get("expiry")) : null);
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
    if (options.has("reply_prefix")) {
      work = work.withReplyPrefix(options.get("reply_prefix").asText());
    }
    if (options.has("attempts")) {
      work = work.withAttempts(options.get("attempts").asInt());
    }
    if (options.path("backoff").asText().equals("function")) {
      work = work.withBackoff(Driver::backoff);
    } else if (options.has("backoff")) {
      work = work.withBackoff(Arrays.stream(strings(options.get("backoff")))
          .map(text -> duration(new TextNode(text))).toArray(Duration[]::new));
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
