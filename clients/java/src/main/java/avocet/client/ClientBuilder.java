package avocet.client;

import com.hivemq.client.mqtt.MqttClientSslConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManagerFactory;

/** The options of a client. See {@link AvocetClient#builder}. */
public final class ClientBuilder {
  private final List<Address> addresses;
  private Callable<Credentials> credentials;
  private TrustManagerFactory trust;
  private KeyManagerFactory keys;
  private long timeoutMs = 30_000;
  private int keepAliveS = 30;
  private long maxPendingBytes = 64 << 20;
  private Hook around;
  private Codec codec = Codec.strictJson();

  ClientBuilder(String... urls) {
    Checks.require(urls.length > 0, "a client needs at least one URL");
    addresses = Arrays.stream(urls).map(Address::parse).toList();
  }

  /** Sets a fixed login. */
  public ClientBuilder login(String username, String password) {
    var fixed = new Credentials(username, password);
    return credentials(() -> fixed);
  }

  /** Gets the login before each connection attempt, on a thread that may block. */
  public ClientBuilder credentials(Callable<Credentials> callback) {
    Checks.require(credentials == null && addresses.stream().allMatch(url -> url.login() == null),
        "give only one of login(), credentials() and a username in the URLs");
    credentials = Objects.requireNonNull(callback, "credentials");
    return this;
  }

  /** Trusts the CAs in a PEM file, in place of the JVM's. It reads the file now. */
  public ClientBuilder tls(Path caFile) {
    try (var pem = Files.newInputStream(caFile)) {
      KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
      store.load(null, null);
      for (var ca : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
        store.setCertificateEntry("ca-" + store.size(), ca);
      }
      if (store.size() == 0) {
        throw new CertificateException("the file is empty");
      }
      var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      factory.init(store);
      return tls(factory, keys);
    } catch (IOException | GeneralSecurityException e) {
      throw new IllegalArgumentException(
          "tls: cannot read CA certificates from '" + caFile + "': " + e, e);
    }
  }

  /** Sets the trusted CAs (null: the JVM's) and the client's certificate (null: none). */
  public ClientBuilder tls(TrustManagerFactory trust, KeyManagerFactory keys) {
    Checks.require(addresses.stream().allMatch(Address::tls), "each URL must be mqtts://HOST:PORT");
    this.trust = trust;
    this.keys = keys;
    return this;
  }

  /** Sets how long a call is repeated: at most 60 s and half of duplicate_window. Default: 30 s. */
  public ClientBuilder timeout(Duration timeout) {
    timeoutMs = Checks.milliseconds("timeout", timeout, 1, 60_000);
    return this;
  }

  /** A process that is silent for longer can lose its jobs to other workers. Default: 30 s. */
  public ClientBuilder keepAlive(Duration keepAlive) {
    keepAliveS = (int) (Checks.milliseconds("keepAlive", keepAlive, 5000, 65_535_000) / 1000);
    return this;
  }

  /** Bounds the unanswered calls. Each counts as its message and 1 KiB. Default: 64 MiB. */
  public ClientBuilder maxPendingBytes(long bytes) {
    maxPendingBytes = Checks.range("maxPendingBytes", bytes, 1, Long.MAX_VALUE);
    return this;
  }

  /** Adds a hook around each job. An earlier hook runs around a later one. */
  public ClientBuilder around(Hook hook) {
    Objects.requireNonNull(hook, "hook");
    Hook outer = around;
    around = outer == null
        ? hook : (job, handler) -> outer.around(job, same -> hook.around(same, handler));
    return this;
  }

  /** Replaces {@link Codec#strictJson()}. */
  public ClientBuilder codec(Codec codec) {
    this.codec = Objects.requireNonNull(codec, "codec");
    return this;
  }

  /** Connects to one of the nodes. Throws RefusedException or UnavailableException. */
  public AvocetClient connect() {
    CompletableFuture<AsyncClient> connecting = connectAsync();
    try {
      return new AvocetClient(Futures.await(connecting, null));
    } catch (UnknownOutcomeException interrupted) {
      connecting.thenAccept(AsyncClient::close);
      throw new UnavailableException("cannot connect: the thread was interrupted");
    }
  }

  /** Connects without blocking. */
  public CompletableFuture<AsyncClient> connectAsync() {
    return AsyncClient.connect(settings());
  }

  /** Returns a client at once, which tries to connect until it is closed. */
  public AvocetClient connectInBackground() {
    return new AvocetClient(AsyncClient.connectInBackground(settings()));
  }

  private Settings settings() {
    try {
      Optional.ofNullable(trust).ifPresent(TrustManagerFactory::getTrustManagers);
      Optional.ofNullable(keys).ifPresent(KeyManagerFactory::getKeyManagers);
    } catch (IllegalStateException e) {
      throw new IllegalArgumentException("tls: call init() on each factory first", e);
    }
    MqttClientSslConfig tls = MqttClientSslConfig.builder()
        .trustManagerFactory(trust)
        .keyManagerFactory(keys)
        .handshakeTimeout(Connection.CONNECT_TIMEOUT_S, TimeUnit.SECONDS)
        .build();
    return new Settings(
        addresses, credentials, tls, timeoutMs, keepAliveS, maxPendingBytes, around, codec);
  }
}
