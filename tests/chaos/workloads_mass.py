"""The heavy workloads of episodes (episodes.py). Each runs in a thread of its own, uses only the
healthy nodes, and reconnects after a restart."""
import collections
import contextlib
import functools
import socket
import struct
import threading
import time

import system_modules  # noqa: F401
import mqtt
from history import now
from world import DISK_BYTES

ERRORS = (OSError, mqtt.Closed, AssertionError)  # mqtt.Client asserts the packet that it expects
PATIENCE_S = 60  # without any progress; the checker applies the real limits
AT_ONCE = 200  # connections
WINDOW = 100  # messages; the default receive_maximum
SAMPLES = 5  # sessions of a fleet that are read in the end
DAY_S = 86400
LARGE_BYTES = 15_990_000
FULL_SIZE_S = 20  # shorter episodes have a third of the sessions


class Failure(Exception):
    """The text starts with the violated invariant, or with "run" if the workload gave up."""


def label(payload):
    return payload[:16]


def start_connect(node, client_id, expiry_s, will=None, window=1000, clean=False):
    """Sends CONNECT, and does not wait for the answer. `will` is (topic, payload), and `window`
    is the client's Receive Maximum."""
    client = mqtt.Client(node.mqtt, version=5, connect=False, timeout=PATIENCE_S, host=node.host)
    # A reset leaves no TIME_WAIT state.
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    flags, payload = 0, mqtt.text(client_id)
    if will is not None:
        flags, payload = 4 | 1 << 3, payload + b"\0" + mqtt.text(will[0]) + mqtt.text(will[1])
    flags |= clean << 1
    header = mqtt.text("MQTT") + struct.pack(">BBHBBIBH", 5, flags, 0, 8, 0x11, expiry_s, 0x21,
                                             window)
    client.send(mqtt.packet(mqtt.CONNECT, 0, header + payload))
    return client


def receive(client, kind):
    """Skips the messages that a resumed session gets meanwhile."""
    while True:
        packet = client.receive()
        assert packet is not None and packet.kind in (kind, mqtt.PUBLISH), packet
        if packet.kind == kind:
            assert kind != mqtt.CONNACK or packet.reason == 0, packet
            return packet


class Workload:
    """prepare() creates the offline sessions, run() repeats burst(), and verify() checks that the
    sessions have every message that was acknowledged."""
    topic = "mass/t"
    sessions = 1
    every_s = 10  # from the start of one burst to the next
    ordered = True
    disk_bytes = DISK_BYTES

    def __init__(self, nodes, seconds):
        self.nodes = collections.deque(nodes)
        self.divisor = 1 if seconds >= FULL_SIZE_S else 3
        self.fleet = ["mass-%d" % i for i in range(-(-self.sessions // self.divisor))]
        self.sequence = 0
        self.promised = []  # the labels of the messages that every session must get
        self.sizes = {}  # label -> bytes
        self.client = None
        self.work, self.transfers, self.refusals = [], [], []  # see judge_progress.py
        self.peak = threading.Event()  # the cluster is in the middle of a burst
        self.stopping = threading.Event()

    def prepare(self):
        for first in range(0, len(self.fleet), AT_ONCE):
            for client in self.subscribe(self.fleet[first:first + AT_ONCE], DAY_S):
                client.close()

    def burst(self):
        raise NotImplementedError

    def run(self):
        while True:
            began = time.monotonic()
            self.burst()
            if self.stopping.wait(max(0, began + self.every_s - time.monotonic())):
                return

    def prolong_fault(self):
        """The fault is healed only when this returns. It is called from another thread."""

    def make_room_for_snapshot(self):
        """A workload that leaves no room for a second copy of its data follows the alarm
        snapshot_no_space here. True while that alarm is raised."""
        return False

    def verify(self):
        for name in self.fleet[::-max(1, len(self.fleet) // SAMPLES)]:
            if name != self.fleet[0] or self.ordered:  # else watch() has read it
                self.collect(name, self.promised, "I1")

    def shrink(self):
        """Ends all but a few sessions, because a node refuses to hash a large state."""
        def end(names, node):
            clients = [start_connect(node, name, 0, clean=True) for name in names]
            for client in clients:
                receive(client, mqtt.CONNACK)
                client.close()
        for first in range(SAMPLES, len(self.fleet), AT_ONCE):
            self.retry(functools.partial(end, self.fleet[first:first + AT_ONCE]))

    def note_transfer(self):
        """A message enters the log: it is published, or read back from a backlog on disk."""

    # ---- building blocks

    def retry(self, action):
        """Calls action(node) until no connection error interrupts it."""
        deadline = None
        while True:
            try:
                return action(self.nodes[0])
            except ERRORS as error:
                deadline = deadline or time.monotonic() + PATIENCE_S
                if time.monotonic() > deadline:
                    raise Failure("run: no node serves the workload: %r" % error) from error
                self.nodes.rotate()
                time.sleep(0.1)

    @contextlib.contextmanager
    def working(self):
        """The cluster has work until the block ends. Yields a function that notes an advance."""
        times = [now()]
        self.work.append(times)

        def advance():
            if now() - times[-1] > 100_000:
                times.append(now())
        try:
            yield advance
        finally:
            times.append(now())

    def payloads(self, count, size=16):
        first, self.sequence = self.sequence, self.sequence + count
        payloads = [(b"%016d" % n).ljust(size, b".") for n in range(first, self.sequence)]
        self.sizes.update((label(payload), size) for payload in payloads)
        return payloads

    def subscribe(self, names, expiry_s):
        """Returns the connected clients. All but one of their messages stay queued."""
        def attempt(node):
            clients = [start_connect(node, name, expiry_s, window=1) for name in names]
            for client in clients:
                receive(client, mqtt.CONNACK)
                client.subscribe(self.topic, 1, wait=False)
            for client in clients:
                assert receive(client, mqtt.SUBACK).reasons == [1]
            return clients
        return self.retry(attempt)

    def publish(self, payloads, topic=None, retain=False, is_peak=True):
        """Sends the messages at QoS 1 with a full window. Returns the accepted ones' labels."""
        waiting, accepted = collections.deque(payloads), []

        def attempt(node):
            client, self.client = self.client, None
            client = client or mqtt.Client(node.mqtt, version=5, keepalive=0, timeout=PATIENCE_S,
                                           host=node.host)
            sent = 0
            while waiting:
                while sent < min(WINDOW, len(waiting)):
                    self.note_transfer()
                    client.publish(topic or self.topic, waiting[sent], 1, retain, wait=False)
                    sent += 1
                if is_peak:
                    self.peak.set()
                reason = client.expect(mqtt.PUBACK).reason
                payload, sent = waiting.popleft(), sent - 1
                advance()
                if reason < 0x80:
                    accepted.append(label(payload))
                elif not self.refusals or now() - self.refusals[-1][0] > 100_000:
                    self.refusals.append([now(), reason])
            self.client = client

        with self.working() as advance:
            self.retry(attempt)
        return accepted

    def collect(self, name, labels, invariant):
        """Resumes the session, and reads until it has received all of these messages."""
        missing = collections.OrderedDict.fromkeys(labels)

        def attempt(node):
            self.note_transfer()
            self.note_transfer()  # the leader reads one message ahead
            client = start_connect(node, name, DAY_S)
            receive(client, mqtt.CONNACK)
            acks = []
            while missing:
                packet = client.take()
                if packet is None:
                    client.send(b"".join(acks))
                    acks.clear()
                    packet = client.receive()
                if packet is None:
                    raise Failure("%s: %s never got %d of %d messages, from number %d on" % (
                        invariant, name, len(missing), len(labels), int(next(iter(missing)))))
                assert packet.kind == mqtt.PUBLISH, packet
                acks.append(struct.pack(">BBH", mqtt.PUBACK << 4, 2, packet.id))
                self.note_transfer()
                self.check_message(name, packet.payload, missing)
                advance()
            client.send(b"".join(acks))
            client.close()

        with self.working() as advance:
            self.retry(attempt)

    def check_message(self, name, payload, missing):
        got = label(payload)
        if payload != got.ljust(self.sizes.get(got, 0), b"."):
            raise Failure("I1: %s got message %r with a different payload" % (name, got))
        if got in missing:
            if self.ordered and got != next(iter(missing)):
                raise Failure("I4: %s got message %d, but not yet %d"
                              % (name, int(got), int(next(iter(missing)))))
            del missing[got]

    def watch(self, labels):
        """For messages without a waiting publisher: the first session shows their progress."""
        self.peak.set()
        self.promised += labels
        self.collect(self.fleet[0], labels, "I1")


class Broadcast(Workload):
    """Bursts of 100 messages for 10,000 offline sessions."""
    sessions = 10_000
    every_s = 25

    def burst(self):
        self.promised += self.publish(self.payloads(100))


class Delayed(Workload):
    """300 delayed messages for 1,000 offline sessions are due together."""
    sessions = 1000
    ordered = False

    def burst(self):
        labels = self.publish(self.payloads(300), "$delayed/1/" + self.topic, is_peak=False)
        time.sleep(1)
        self.watch(labels)


class Wills(Workload):
    """300 clients die together, and 1,000 offline sessions subscribe to their wills."""
    sessions = 1000
    ordered = False

    def burst(self):
        def connect_all(node):
            wills = self.payloads(300)
            clients = [start_connect(node, "dying-%d" % int(will), 0, (self.topic, will))
                       for will in wills]
            for client in clients:
                receive(client, mqtt.CONNACK)
            return wills, clients
        wills, clients = self.retry(connect_all)
        for client in clients:
            client.close()
        self.watch(wills)


class Expiry(Workload):
    """3,000 sessions with 50 messages each expire together."""
    sessions = 0
    every_s = 15

    def burst(self):
        names = ["expiring-%d-%d" % (self.sequence, i) for i in range(3000 // self.divisor)]
        before = self.retry(self.count_sessions)
        clients = [client for first in range(0, len(names), AT_ONCE)
                   for client in self.subscribe(names[first:first + AT_ONCE], 1)]
        self.publish(self.payloads(50), is_peak=False)
        for client in clients:
            client.close()
        time.sleep(1)
        self.peak.set()
        with self.working() as advance:
            least, deadline = before + len(names), time.monotonic() + PATIENCE_S
            while least > before + len(names) // 20:  # the other clients come and go
                left = self.retry(self.count_sessions)
                if left < least:
                    least, deadline = left, time.monotonic() + PATIENCE_S
                    advance()
                if time.monotonic() > deadline:
                    raise Failure("run: %d sessions do not expire" % (least - before))
                time.sleep(0.1)

    @staticmethod
    def count_sessions(node):
        status, stats = node.api("/api/v5/stats?aggregate=true")
        assert status == 200, stats
        return stats["cluster_sessions.count"]


class Large(Workload):
    """A message of 16 MB for an offline session every 8 s."""
    every_s = 8

    def note_transfer(self):
        self.transfers.append([now(), LARGE_BYTES])

    def burst(self):
        self.promised += self.publish(self.payloads(1, LARGE_BYTES))


class Backlog(Workload):
    """3 MB a second in messages of 1,400 bytes for an offline session."""
    every_s = 0.1

    def burst(self):
        self.promised += self.publish(self.payloads(214, 1400), is_peak=self.sequence > 6000)


class Rewrite(Workload):
    """200 retained messages of 200 KB are overwritten at 4 MB a second. A backup pins the old
    ones."""
    sessions = 0
    every_s = 0.05
    topics = 200

    def prepare(self):
        for _ in range(self.topics):
            self.burst()

    def burst(self):
        self.publish(self.payloads(1, 200_000), "mass/%d" % (self.sequence % self.topics), True)


MASS_WORKLOADS = {kind.__name__.lower(): kind
                  for kind in (Broadcast, Delayed, Wills, Expiry, Large, Backlog, Rewrite)}
