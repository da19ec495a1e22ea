package avocet.client;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.function.Predicate;

/** Keeps a connection to one of the nodes. Owner: the network thread; any may use the getters. */
final class Link {
  static final String CLOSED = "the client is closed";
  private static final long PAUSE_MIN_MS = 50;
  private static final long PAUSE_MAX_MS = 1000;

  private record Target(InetSocketAddress socket, Credentials login) {}

  private final Settings settings;
  private final Network network;
  private final Function<Connection, CompletableFuture<Void>> prepare;
  private final Runnable onReady;
  private final List<Address> addresses;
  private final CompletableFuture<Void> started = new CompletableFuture<>();
  private final Set<String> reported = new HashSet<>();
  private volatile String problem = "no node has answered";
  private volatile boolean refused;
  private Predicate<Connection> isSameOutage = ended -> false;
  private boolean background;
  private Connection latest;
  private volatile Connection current;
  private long pauseMs = PAUSE_MIN_MS;
  private int attempts; // since the last success
  private boolean stopped;

  /** Each new connection passes {@code prepare}, becomes current, and then {@code onReady} runs. */
  Link(Settings settings, Network network, Function<Connection, CompletableFuture<Void>> prepare,
      Runnable onReady) {
    this.settings = settings;
    this.network = network;
    this.prepare = prepare;
    this.onReady = onReady;
    addresses = new ArrayList<>(settings.addresses());
    Collections.shuffle(addresses);
  }

  /** If the test is true for a connection that has ended, known problems are not logged again. */
  void setOutageTest(Predicate<Connection> test) {
    isSameOutage = test;
  }

  /** Unless in the background, the first connection has the time-out, and must not be refused. */
  void start(boolean background) {
    this.background = background;
    if (!background) {
      Future<?> deadline = network.after(settings.timeoutMs(),
          () -> stop(new UnavailableException("cannot connect: " + problem)));
      started.whenComplete((_, _) -> deadline.cancel(false));
    }
    connect();
  }

  /** Completes with the first connection, or fails if the link stops before it. */
  CompletableFuture<Void> started() {
    return started;
  }

  /** Returns null while there is no connection. */
  Connection current() {
    return current == null || current.ended().isDone() ? null : current;
  }

  /** Returns why the last connection or attempt has failed. */
  String problem() {
    return problem;
  }

  /** Returns whether that was a refusal of the login or of a subscription. */
  boolean isRefused() {
    return refused;
  }

  /** Leaves the current connection open, and makes no further one. */
  void stop() {
    stop(new UnavailableException(CLOSED));
  }

  void stop(Throwable reason) {
    stopped = true;
    started.completeExceptionally(reason);
    if (latest != current) {
      latest.drop(reason);
    }
  }

  CompletableFuture<Void> close() {
    stop();
    return current() == null ? Futures.done() : current.close();
  }

  private void connect() {
    if (stopped) {
      return;
    }
    Collections.rotate(addresses, 1);
    Address address = addresses.getFirst();
    int round = attempts++ / addresses.size();
    var connection = new Connection(network);
    latest = connection;
    network.watch(connection.ended().thenAccept(cause -> reconnect(address, cause)));
    var prepared = CompletableFuture.supplyAsync(() -> resolve(address, round), Futures.CALLBACKS)
        .orTimeout(settings.timeoutMs(), TimeUnit.MILLISECONDS)
        .thenComposeAsync(target -> connection.open(target.socket(),
            address.tls() ? settings.tls() : null, target.login(), settings.keepAliveS()), network)
        .thenCompose(_ -> prepare.apply(connection));
    prepared.whenComplete((_, error) -> network.execute(() -> {
      if (error != null) {
        connection.drop(error);
      } else if (!connection.ended().isDone()) {
        use(connection);
      }
    }));
  }

  /** Blocks, so it runs on another thread. Each round tries the next IP address of a name. */
  private Target resolve(Address address, int round) {
    Credentials login = address.login();
    try {
      if (settings.credentials() != null) {
        login = Objects.requireNonNull(settings.credentials().call(), "it has returned null");
      }
    } catch (Throwable e) {
      throw new AvocetException("the credentials callback failed: " + e, e);
    }
    try {
      InetAddress[] hosts = InetAddress.getAllByName(address.host());
      InetAddress host = hosts[round % hosts.length];
      return new Target(new InetSocketAddress(host, address.port()), login);
    } catch (UnknownHostException e) {
      throw new AvocetException("unknown host: " + e.getMessage(), e);
    }
  }

  private void use(Connection connection) {
    current = connection;
    attempts = 0;
    pauseMs = PAUSE_MIN_MS;
    started.complete(null);
    onReady.run();
  }

  private void reconnect(Address address, Throwable cause) {
    refused = cause instanceof RefusedException;
    if (refused && !started.isDone() && !background) {
      stop(cause);
    }
    if (stopped) {
      return;
    }
    problem = address + ": " + (cause instanceof TimeoutException
        ? "the credentials callback or the DNS lookup did not answer in time"
        : Objects.requireNonNullElse(cause.getMessage(), cause));
    if (latest == current && !isSameOutage.test(current)) {
      reported.clear();
    }
    if (reported.add(problem)) {
      Log.warning("no connection to " + problem);
    }
    network.after(pauseMs / 2 + ThreadLocalRandom.current().nextLong(pauseMs), this::connect);
    pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS);
  }
}
