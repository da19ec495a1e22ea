"""For tests with hostile clients against a real node: whatever they send, do
not send, or do not read, the process lives, others notice nothing, memory comes
back, and a counter tells of it. ABUSE_SECONDS: how long random mutation goes
on. README.md lists all they do."""
import collections
import glob
import os
import random
import select
import socket
import struct
import sys
import threading
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[1:1] = [os.path.join(HERE, "..", "system"),
                 os.path.join(HERE, "..", "conformance")]

import mqtt  # noqa: E402
import tier  # noqa: E402
from harness import AVOCETD, Cluster, is_sanitized, wait_until  # noqa: E402

SECONDS = float(os.environ.get("ABUSE_SECONDS", 20 if tier.DEEP else 3))
SEED = int(os.environ.get("ABUSE_SEED", tier.SEED))
IP_BIND_ADDRESS_NO_PORT = 24  # of Linux
VECTORS = os.path.join(HERE, "..", "vectors")
SANITIZED = is_sanitized()
# What a sanitizer makes slow, and what it never gives back.
SLACK = 8 if SANITIZED else 1
V4 = mqtt.packet(1, 0, mqtt.text("MQTT") + b"\x04\x02\x00\x3c" + mqtt.text(""))
V5 = mqtt.packet(1, 0, mqtt.text("MQTT") + b"\x05\x02\x00\x3c\x00" +
                 mqtt.text(""))
CONNECTS = {"3": mqtt.packet(1, 0, mqtt.text("MQIsdp") + b"\x03\x02\x00\x3c" +
                             mqtt.text("three")), "4": V4, "5": V5}


def vectors():
    found = []
    with open(os.path.join(VECTORS, "INDEX")) as index:
        for line in index:
            name, version, _, _ = line.split()
            with open(os.path.join(VECTORS, name), "rb") as f:
                found.append((version, f.read()))
    return found


def cpu_seconds(node):
    with open("/proc/%d/stat" % node.process.pid) as f:
        fields = f.read().rsplit(")", 1)[1].split()
    ticks = int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def raw(port, data=b"", timeout=10, source="127.0.0.1"):
    s = socket.socket()
    s.settimeout(timeout)
    # Otherwise bind() searches for a port, for 25 ms after a storm of connects.
    s.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
    s.bind((source, 0))
    s.connect(("127.0.0.1", port))
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if data:
        try:
            s.sendall(data)
        except OSError:
            pass
    return s


def reset(s):
    """Ends with RST instead of FIN."""
    s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    s.close()


def until_closed(s, seconds=8):
    """What comes until the peer closes; None when it does not in time."""
    end = time.monotonic() + seconds
    got = b""
    while True:
        left = end - time.monotonic()
        if left <= 0 or not select.select([s], [], [], left)[0]:
            return None
        try:
            data = s.recv(65536)
        except OSError:
            return got
        if not data:
            return got
        got += data


def cpu_by_thread(node):
    """Clock ticks, by the threads' names without their numbers."""
    found = collections.Counter()
    for path in glob.glob("/proc/%d/task/*/stat" % node.process.pid):
        with open(path) as f:
            name, fields = f.read().split("(", 1)[1].rsplit(")", 1)
        user, system = fields.split()[11:13]
        found[name.split("-")[0]] += int(user) + int(system)
    return found


def mutate(generator, data):
    bad = bytearray(data)
    for _ in range(generator.randint(1, 4)):
        at = generator.randrange(len(bad))
        what = generator.random()
        if what < 0.5:
            bad[at] = generator.choice((0, 1, 2, 0x7f, 0x80, 0xff,
                                        generator.randrange(256)))
        elif what < 0.65:
            bad[at] ^= 1 << generator.randrange(8)
        elif what < 0.75:
            bad[at:at] = bad[:generator.randint(1, 8)]
        elif what < 0.85:
            del bad[at:at + generator.randint(1, 4)]
        elif what < 0.95 and 2 < len(bad) < 120:
            bad[1] = len(bad) - 2
        else:
            bad += bytes(generator.randint(1, 300))
        if not bad:
            bad = bytearray(b"\x30")
    return bytes(bad)


def mutated(port, seconds=SECONDS):
    """Sessions of valid and of damaged packets, cut anywhere; how many."""
    generator = random.Random(SEED)
    all_of = vectors()
    valid = {v: [d for w, d in all_of if w == v and d[0] >> 4 != 1]
             for v in CONNECTS}
    end = time.monotonic() + seconds
    open_ones = []
    count = 0
    while time.monotonic() < end:
        version = generator.choice("345")
        data = b"" if generator.random() < 0.1 else CONNECTS[version]
        for _ in range(generator.randint(1, 12)):
            p = generator.choice(valid[version])
            data += p if generator.random() < 0.6 else \
                mutate(generator, p)
        s = raw(port)
        cut = generator.randint(1, len(data))
        try:
            s.sendall(data[:cut])
            if generator.random() < 0.3:
                time.sleep(0.001)
            s.sendall(data[cut:])
        except OSError:
            pass
        count += 1
        open_ones.append(s)
        if len(open_ones) > 50:
            victim = open_ones.pop(generator.randrange(50))
            if generator.random() < 0.3:
                reset(victim)
            else:
                victim.close()
    for s in open_ones:
        s.close()
    return count


class Witness:
    """An innocent pair of clients: every message must arrive, and soon."""

    def __init__(self, port, name="witness"):
        self.subscriber = mqtt.Client(port, name + "-sub", timeout=30)
        self.subscriber.subscribe(name + "/t", 1)
        self.publisher = mqtt.Client(port, name + "-pub", timeout=30)
        self.topic = name + "/t"
        self.worst = 0.0
        self.count = 0
        self.failure = None
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        try:
            while self.count == 0 or not self.over.wait(0.02):
                began = time.monotonic()
                self.publisher.publish(self.topic, str(self.count), 1)
                m = self.subscriber.message()
                assert m is not None and m.payload == b"%d" % self.count, m
                self.worst = max(self.worst, time.monotonic() - began)
                self.count += 1
        except (AssertionError, mqtt.Closed, OSError) as e:
            self.failure = e

    def stop(self):
        self.over.set()
        self.thread.join(30)
        self.subscriber.close()
        self.publisher.close()


class Base(unittest.TestCase):
    options = ()
    stall = 1.0  # s, the witness may wait
    growth = 40  # MB that a test may leave behind

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, workers=2, options=cls.options)
        cls.cluster.__enter__()
        cls.node = cls.cluster.nodes[0]
        cls.port = cls.node.mqtt

    @classmethod
    def tearDownClass(cls):
        if cls.node.alive():
            code = cls.node.terminate(30)
            with open(cls.node.log, errors="replace") as f:
                log = f.read()
            if code != 0 or "runtime error:" in log or "Sanitizer" in log:
                raise AssertionError("avocetd ended with %d\n%s"
                                     % (code, cls.node.findings() or log[-4000:]))
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.began = self.memory_kb()
        self.before = self.metrics()
        self.witness = Witness(self.port)

    def tearDown(self):
        self.witness.stop()
        self.assertTrue(self.node.alive(), self.node.tail())
        self.assertIsNone(self.witness.failure, self.node.tail())
        self.assertGreater(self.witness.count, 0)
        self.assertLess(self.witness.worst, self.stall * SLACK)
        if SANITIZED:
            return
        try:
            wait_until(lambda: self.grown_mb() < self.growth, 60,
                       "memory is back")
        except AssertionError:
            self.fail("%d kB, and %d kB before" %
                      (self.memory_kb(), self.began))

    def metrics(self):
        return self.node.api("/api/v5/metrics", timeout=30)[1][0]

    def rise(self, name):
        return self.metrics()[name] - self.before[name]

    def assertRise(self, name, least):
        wait_until(lambda: self.rise(name) >= least, 5,
                   "%s rises by %d" % (name, least))

    def client(self, client_id="", **options):
        c = mqtt.Client(self.port, client_id, **options)
        self.addCleanup(c.close)
        return c

    def forget(self, client_ids):
        """Ends their sessions."""
        for name in client_ids:
            mqtt.Client(self.port, name).disconnect()

    def memory_kb(self):
        """Without the pages of the store that are mapped."""
        return self.node.rss_kb("RssAnon")

    def grown_mb(self):
        return 0 if SANITIZED else (self.memory_kb() - self.began) / 1024

    def ends(self, data, reason=None, connect=V5):
        """`data` behind a CONNECT makes the server close; 5.0 clients are told
        why."""
        s = raw(self.port, connect + data)
        got = until_closed(s)
        s.close()
        self.assertIsNotNone(got, "open still: %r" % data[:40])
        at = 2 + got[1]
        self.assertEqual((got[0], got[3]), (0x20, 0), data[:40])
        if connect == V5 and reason is not None:
            self.assertGreater(len(got), at + 2, data[:40])
            self.assertEqual((got[at], got[at + 2]), (0xE0, reason), data[:40])
            self.assertEqual(len(got), at + 2 + got[at + 1], "nothing behind")
