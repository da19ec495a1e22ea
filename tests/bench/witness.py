"""What a well-behaved client notices while others misbehave: a stream of 500
messages a second at QoS 1, alone and beside each kind of abuse.

The broker, all its threads, has one core; the stream's generator has the other
one, and the abusers what it leaves of that. Latency counts from when a message
was due, so that a broker that stalls cannot hide it."""
import contextlib
import os
import selectors
import signal
import socket
import subprocess
import threading
import time

import brokers

HEAD = ["beside", "µs p50", "µs p99", "node's MB before", "MB beside"]
AVOCETCTL = os.environ.get("AVOCETCTL",
                           brokers.ROOT + "/build/release/admin/avocetctl")
HELLO = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"x" * 200
UPGRADE = b"GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n"


def guess(number):
    """A CONNECT with a wrong password."""
    fields = [b"guess-%d" % number, b"victim", b"wrong-%d" % number]
    body = b"\0\4MQTT\4\xc2\0\x3c" + b"".join(
        len(f).to_bytes(2, "big") + f for f in fields)
    return b"\x10" + bytes([len(body)]) + body


class Abuse(threading.Thread):
    """Keeps `count` connections that sent `data` and say no more; or opens
    `rate` a second, none of which it waits for."""

    def __init__(self, port, data, count=0, rate=0):
        super().__init__()
        self.port, self.data, self.count, self.rate = port, data, count, rate
        self.over, self.opened = threading.Event(), 0
        self.selector = selectors.DefaultSelector()

    def open(self):
        s = socket.create_connection(("127.0.0.1", self.port))
        s.setblocking(False)
        s.send(self.data(self.opened) if callable(self.data) else self.data)
        self.selector.register(s, selectors.EVENT_READ)
        self.opened += 1

    def close_ended(self):
        for key, _ in self.selector.select(0):
            with contextlib.suppress(OSError):
                if key.fileobj.recv(4096):
                    continue
            self.selector.unregister(key.fileobj)
            key.fileobj.close()

    def run(self):
        os.sched_setaffinity(0, {1})
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        began = time.monotonic()
        while not self.over.wait(0.005):
            self.close_ended()
            due = self.count - len(self.selector.get_map())
            if self.rate > 0:
                due = (time.monotonic() - began) * self.rate - self.opened
            for _ in range(min(int(due), 50)):
                self.open()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *error):
        self.over.set()
        self.join()
        for key in list(self.selector.get_map().values()):
            key.fileobj.close()


@contextlib.contextmanager
def handshakes(port, clients):
    """Full handshakes, one after the other by each client."""
    flood = subprocess.Popen(
        ["chrt", "-i", "0", "taskset", "-c", "1", "sh", "-c",
         "for i in $(seq %d); do openssl "
         "s_time -new -time 3600 -connect 127.0.0.1:%d & done; wait" %
         (clients, port)], start_new_session=True,
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        os.killpg(flood.pid, signal.SIGKILL)
        flood.wait()


def kinds(plain, tls, ws):
    return [
        ("no other client", contextlib.nullcontext),
        ("2,000 half-open TLS handshakes",
         lambda: Abuse(tls, HELLO, count=2000)),
        ("TLS handshakes by 1 client", lambda: handshakes(tls, 1)),
        ("TLS handshakes by 16 clients", lambda: handshakes(tls, 16)),
        ("1,000 half-open WebSocket upgrades",
         lambda: Abuse(ws, UPGRADE, count=1000)),
        ("300 wrong passwords a second, Argon2id",
         lambda: Abuse(plain, guess, rate=300)),
    ]


def options(tls, ws):
    """TLS and WebSocket at these ports, and a user to guess the password of."""
    def lines(broker):
        certificate = brokers.make_certificate(broker.dir)
        path = broker.dir + "/passwords"
        subprocess.run([AVOCETCTL, "passwd", "-c", path, "victim"],
                       input="right\n", text=True, check=True)
        os.chmod(path, 0o644)
        return ["password_file " + path, "listener %d 127.0.0.1" % tls,
                *certificate, "listener %d 127.0.0.1" % ws,
                "protocol websockets"]
    return lines


def rss_mb(broker):
    with open("/proc/%d/status" % broker.process.pid) as f:
        return next(int(x.split()[1]) for x in f if x.startswith("VmRSS")) / 1e3


def watch(broker, abuse, seconds):
    before = rss_mb(broker)
    with abuse():
        time.sleep(1)
        latency = brokers.load(["pub-sub", "-q", "1", "-r", "500"], [broker],
                               seconds=1.5 * seconds)["latency_us"]
        return latency["p50"], latency["p99"], before, rss_mb(broker)


def rows(a):
    tls, ws = brokers.free_ports(2)
    with brokers.Broker("avocet", options=options(tls, ws)) as b:
        for name, abuse in kinds(b.port, tls, ws):
            if a.only in name:
                rounds = [watch(b, abuse, a.seconds) for _ in range(a.rounds)]
                yield [name] + [brokers.spread(x) for x in zip(*rounds)]
