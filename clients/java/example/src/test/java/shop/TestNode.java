package shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Comparator;
import java.util.UUID;

/** A throw-away Avocet node for tests. It needs avocetd on the PATH, and no framework. */
final class TestNode implements AutoCloseable {
  private final Path folder = Files.createTempDirectory("avocet");
  private final String password = UUID.randomUUID().toString();
  private final HttpClient http =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  private final int mqttPort;
  private final int httpPort;
  private final Process process;

  TestNode() throws IOException, InterruptedException {
    var loopback = InetAddress.getLoopbackAddress();
    try (var one = new ServerSocket(0, 1, loopback);
        var two = new ServerSocket(0, 1, loopback)) {
      mqttPort = one.getLocalPort();
      httpPort = two.getLocalPort();
    }
    Path config = Files.writeString(folder.resolve("avocet.conf"), String.join("\n",
        "listener " + mqttPort + " 127.0.0.1", "allow_anonymous true",
        "admin_listener 127.0.0.1:" + httpPort, "persistence_location " + folder + "/data"));
    Path log = folder.resolve("log");
    var command = new ProcessBuilder("avocetd", "--config", config.toString());
    command.environment().put("AVOCET_ADMIN_PASSWORD", password);
    process = command.redirectErrorStream(true).redirectOutput(log.toFile()).start();
    for (int tries = 0; !serves(); tries++) {
      if (!process.isAlive() || tries == 1000) {
        process.destroyForcibly();
        throw new IOException("avocetd did not start: " + Files.readString(log));
      }
      Thread.sleep(50);
    }
  }

  String url() {
    return "mqtt://127.0.0.1:" + mqttPort;
  }

  /** Makes {@code $queue/FILTER} accept jobs without a worker. */
  void declare(String filter) throws IOException, InterruptedException {
    String name = URLEncoder.encode("$queue/" + filter, UTF_8).replace("+", "%20");
    api("PUT", "/shared_groups/" + name, "{\"declared\": true}");
  }

  /** Fires a time-out now. Returns false if none of this name is pending. */
  boolean fire(String name) throws IOException, InterruptedException {
    String path = "/mqtt/delayed/messages";
    String list = api("GET", path + "?delayed_id=" + URLEncoder.encode(name, UTF_8), "");
    var rows = new ObjectMapper().readTree(list).get("data");
    for (var row : rows) {
      api("PUT", path + "/" + row.get("node").asText() + "/" + row.get("msgid").asText(),
          "{\"delayed_remaining\": 0}");
    }
    return !rows.isEmpty();
  }

  @Override
  public void close() throws IOException {
    process.destroyForcibly().onExit().join();
    try (var paths = Files.walk(folder)) {
      paths.sorted(Comparator.reverseOrder()).forEach(path -> path.toFile().delete());
    }
  }

  private boolean serves() throws InterruptedException {
    try {
      api("GET", "/status", "");
      return true;
    } catch (IOException notYet) {
      return false;
    }
  }

  private String api(String method, String path, String body)
      throws IOException, InterruptedException {
    String login = Base64.getEncoder().encodeToString(("admin:" + password).getBytes(UTF_8));
    var request = HttpRequest
        .newBuilder(URI.create("http://127.0.0.1:" + httpPort + "/api/v5" + path))
        .headers("Authorization", "Basic " + login, "Content-Type", "application/json")
        .method(method, HttpRequest.BodyPublishers.ofString(body)).build();
    var answer = http.send(request, HttpResponse.BodyHandlers.ofString());
    if (answer.statusCode() >= 300) {
      throw new IOException(method + " " + path + ": " + answer.body());
    }
    return answer.body();
  }
}
