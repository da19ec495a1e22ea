"""Plays a load against running nodes, and records what was sent and received.

It uses only MQTT and the HTTP API of 0.7.0, so it works with every later build."""
import collections
import dataclasses
import itertools
import select
import socket
import struct
import time
import urllib.parse

import mqtt
from testlib.loads import generator as g

PATIENCE_S = 5  # without progress, while the cluster commits
LIMIT_S = 120
RECEIVE_MAXIMUM = 100  # the broker's; it is enforced only at QoS 2
ALIASES = 10
LINGER_COMMITS = 3  # for packets that must not come
IDLE_CLOCK_S = 0.03  # the pause between the clock's commits, where they are not counted
WILL = 0xFFFFFFFF  # in place of a message's number
SHARED_QUEUES_LEVEL = 10
RUNS = itertools.count()


@dataclasses.dataclass
class Sent:
    """A PUBLISH or SUBSCRIBE. A payload begins with the packet's index in Record.sent."""
    item: g.Item
    topic: str
    repetition: int
    at: float = None  # when the window let it go
    is_request: bool = False
    answered_at: float = None
    reason: int = 0
    replied_at: float = None


@dataclasses.dataclass
class Inbox:
    """What one subscriber, or all consumers of a group, must receive and did receive."""
    name: str
    subscriber: g.Subscriber
    prefix: str
    expected: set = dataclasses.field(default_factory=set)
    received: list = dataclasses.field(default_factory=list)  # (number, time)
    missing: int = 0


@dataclasses.dataclass
class Record:
    """Times are those of time.monotonic()."""
    sent: list = dataclasses.field(default_factory=list)
    inboxes: list = dataclasses.field(default_factory=list)
    commits: list = dataclasses.field(default_factory=list)  # the clock's start, and its PUBACKs
    errors: list = dataclasses.field(default_factory=list)
    will_topic: str = ""
    will_qos: int = 0
    groups_are_durable: bool = False  # by default, at the cluster's feature level
    lead_bytes: int = 0  # the most that was acknowledged, and not yet read by a slow subscriber
    repetitions: int = 0
    began: float = 0
    ended: float = 0  # the last expected packet, except for delayed messages


def user_property(name, value):
    return b"\x26" + mqtt.text(name) + mqtt.text(value)


class Connection(mqtt.Client):
    """Blocks until start(). After that, send() only collects."""

    def __init__(self, name, port, handle, **options):
        self.output = None
        super().__init__(port, name, keepalive=0, timeout=60, **options)
        assert self.connack.reason == 0, f"{name} got CONNACK {self.connack.reason:#x}"
        self.name, self.handle = name, handle
        self.bytes_per_s = 0
        self.resumes_at = 0  # for a slow one

    def start(self):
        self.output = bytearray()
        self.sock.setblocking(False)

    def send(self, data):
        if self.output is None:
            super().send(data)
        else:
            self.output += data

    def write(self):
        try:
            del self.output[:self.sock.send(self.output)]
        except BlockingIOError:
            pass

    def read(self, now):
        data = self.sock.recv(1 << 17)
        if not data:
            raise ConnectionError("end of stream")
        if self.bytes_per_s:
            self.resumes_at = max(self.resumes_at, now - 0.02) + len(data) / self.bytes_per_s
        data, at = self.buffer + data, 0
        while at + 1 < len(data):
            start, length = at + 2, data[at + 1] & 127
            while data[start - 1] & 128 and start < len(data):
                length |= (data[start] & 127) << 7 * (start - at - 1)
                start += 1
            if data[start - 1] & 128 or start + length > len(data):
                break
            packet = mqtt.Packet(data[at] >> 4, data[at] & 15, data[start:start + length],
                                 self.version)
            at = start + length
            if packet.kind == mqtt.DISCONNECT:
                raise ConnectionError(f"DISCONNECT {packet.reason:#x}")
            if packet.kind == mqtt.PUBREL:
                self.ack(mqtt.PUBCOMP, packet.id)
            else:
                self.handle(self, packet, now)
        self.buffer = data[at:]

    def acknowledge(self, packet):
        if packet.qos:
            self.ack(mqtt.PUBACK if packet.qos == 1 else mqtt.PUBREC, packet.id)


class Run:
    """`nodes` are in the order of generator.PLACES. `remote` is the other end of their bridge."""

    def __init__(self, load, nodes, remote=None):
        self.load, self.nodes, self.remote = load, nodes, remote
        self.id = f"run{next(RUNS)}"
        top = load.bridge or ("$aws" if load.dollar_topics else "load")
        self.root = f"{top}/{self.id}"
        self.record = Record()
        self.connections = []
        self.backlog = collections.deque()  # (packet, its Sent or None)
        self.window = RECEIVE_MAXIMUM if load.total(lambda item: item.qos == 2) else 1 << 16
        self.unanswered = {}  # by packet id
        self.continuations = {}  # by the packet id of an awaited SUBSCRIBE
        self.jobs = {}  # packet ids of the jobs that await a step's answer, by repetition
        self.requests = {}  # without a reply, by repetition
        self.turns = collections.Counter()  # messages of each kind, which choose their topics
        self.aliases = {}
        self.lead_bytes = 0
        self.progress_at = self.due_at = 0
        self.clock_due_at = None

    # ---- preparation

    def node(self, place):
        return self.nodes[place % len(self.nodes)]

    def connect(self, name, node, handle, persistent=False, version=5, **options):
        name = f"{self.id}-{name}"
        if persistent:
            options.update(clean=False, expiry=600)
        self.connections.append(Connection(name, node.mqtt, handle, version=version, **options))
        return self.connections[-1]

    def set_policy(self, node, scope, **policy):
        path = "/api/v5/shared_groups/" + urllib.parse.quote(scope, safe="")
        status, answer = node.api(path, "PUT", policy, timeout=60)
        assert status == 200, answer

    def declare(self, node, topic_filter, **policy):
        self.set_policy(node, "$queue/" + topic_filter, declared=True, **policy)

    def share_of(self, subscriber):
        """Prepares the subscriber's group, if it has one, and returns its prefix."""
        if subscriber.kind != g.GROUP:
            return ""
        if subscriber.in_memory:
            self.set_policy(self.node(0), "$share/memory", durable=False)
            return "$share/memory/"
        status, cluster = self.node(0).api("/api/v5/cluster", timeout=60)
        assert status == 200, cluster
        self.record.groups_are_durable = cluster["level"] >= SHARED_QUEUES_LEVEL
        return "$share/g/"

    def add_inbox(self, name, subscriber, prefix, share=""):
        inbox = Inbox(name, subscriber, prefix)
        self.record.inboxes.append(inbox)
        for n in range(2 if share.startswith("$share") else 1):
            node = self.remote if self.load.bridge == "out" else self.node(subscriber.place + n)
            client = self.connect(f"{name.replace(' ', '-')}-{n}", node,
                                  lambda *arguments: self.on_delivery(inbox, *arguments),
                                  subscriber.kind == g.PERSISTENT)
            if subscriber.kind == g.SLOW:
                client.bytes_per_s = g.SLOW_BYTES_PER_S
                client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
            client.subscribe(f"{share}{prefix}#", subscriber.qos, wait=False)

    def prepare(self):
        load, data = self.load, f"{self.root}/data/"
        for n, subscriber in enumerate(load.subscribers):
            self.add_inbox(f"{subscriber.kind} subscriber {n + 1}", subscriber,
                           data if subscriber.reads_all else data + "transient/",
                           self.share_of(subscriber))
        if load.has(g.QUEUED):
            self.declare(self.remote if load.bridge == "out" else self.node(0), data + "queued/#")
            self.add_inbox("queue", g.Subscriber(g.GROUP, load.subscribers[0].place),
                           data + "queued/", "$queue/")
        for client in self.connections:
            assert client.suback()[0] < 0x80
        if load.prefetch:
            self.submit_jobs()
        self.clock = self.connect("clock", self.node(0 if load.bridge == "in" else load.place),
                                  self.on_commit)
        will = None
        if load.ending != g.STAYS:
            self.record.will_topic = data + "transient/0"
            self.record.will_qos = next(
                (item.qos for item in load.pattern if item.kind in (g.TRANSIENT, g.MARKED)), 0)
            will = {"topic": self.record.will_topic, "qos": self.record.will_qos,
                    "payload": struct.pack(">I", WILL)}
        self.publisher = self.connect(
            "publisher", self.remote if load.bridge == "in" else self.node(load.place),
            self.on_answer, load.persistent, load.version, will=will)

    def submit_jobs(self):
        self.declare(self.node(0), f"{self.root}/jobs", prefetch=self.load.prefetch,
                     job_properties=True)
        producer = mqtt.Client(self.node(0).mqtt, timeout=60)
        for _ in range(self.load.repetitions):
            producer.publish(f"{self.root}/jobs", "job", 1, wait=False)
        for _ in range(self.load.repetitions):
            producer.expect(mqtt.PUBACK)
        producer.disconnect()

    # ---- what the publisher sends

    def address(self, item, repetition, job_id):
        """The topic that subscribers see, the one that is sent, and the properties."""
        folder = {g.MARKED: g.TRANSIENT}.get(item.kind, item.kind)
        self.turns[item.kind] += 1
        topic = f"{self.root}/data/{folder}/{(self.turns[item.kind] - 1) % item.topics}"
        name = f"{self.id}-{repetition}"
        if item.kind == g.DELAYED:
            return topic, f"$delayed/50ms/{topic}", b""
        if item.kind == g.TIMEOUT:
            return topic, f"$delayed/1h;id={name}/{topic}", b""
        if item.kind == g.STEP and self.load.version < 5:
            return topic, f"$dedup/{name}/{topic}", b""
        if item.kind == g.STEP:
            properties = user_property("dedup-id", name)
            if job_id:
                properties += user_property("job-ack", job_id)
            if any(other.kind == g.TIMEOUT
                   for other in self.load.pattern[:self.load.pattern.index(item)]):
                properties += user_property("delayed-cancel", name)
            return topic, topic, properties
        if self.load.aliases and (topic in self.aliases or len(self.aliases) < ALIASES):
            sent_topic = "" if topic in self.aliases else topic
            alias = self.aliases.setdefault(topic, len(self.aliases) + 1)
            return topic, sent_topic, struct.pack(">BH", 0x23, alias)
        return topic, topic, b""

    def enqueue(self, kind, flags, body, sent=None):
        self.backlog.append((mqtt.packet(kind, flags, body), sent))

    def properties(self, properties=b""):
        return mqtt.varint(len(properties)) + properties if self.load.version == 5 else b""

    def new_id(self, sent):
        packet_id = self.publisher.new_id()
        self.unanswered[packet_id] = sent
        return struct.pack(">H", packet_id)

    def send_message(self, item, repetition, job_id):
        topic, sent_topic, properties = self.address(item, repetition, job_id)
        sent, number = Sent(item, topic, repetition), len(self.record.sent)
        self.record.sent.append(sent)
        for inbox in self.record.inboxes:
            if item.kind != g.TIMEOUT and topic.startswith(inbox.prefix):
                inbox.expected.add(number)
                inbox.missing += 1
        self.enqueue(mqtt.PUBLISH, item.qos << 1 | (item.kind in (g.RETAINED, g.MARKED)),
                     mqtt.text(sent_topic) + (self.new_id(sent) if item.qos else b"")
                     + self.properties(properties) + struct.pack(">I", number).ljust(item.size),
                     sent)
        return sent

    def send_items(self, items, repetition, job_id="", is_request=False):
        for at, item in enumerate(items):
            if item.kind == g.SUBSCRIBE:
                sent = Sent(item, f"{self.root}/reply/{repetition}", repetition)
                self.record.sent.append(sent)
                self.enqueue(mqtt.SUBSCRIBE, 2, self.new_id(sent) + self.properties()
                             + mqtt.text(sent.topic) + b"\0", sent)
                is_request = self.load.replies
                if self.load.awaits_suback:
                    self.continuations[self.publisher.next_id] = items[at + 1:]
                    return
                continue
            for _ in range(item.count):
                sent = self.send_message(item, repetition, job_id)
                if is_request:
                    sent.is_request, is_request = True, False
                    self.requests[repetition] = sent

    def repeat(self, job_id=""):
        self.send_items(self.load.pattern, self.record.repetitions, job_id)
        self.record.repetitions += 1

    def begin(self):
        load, record = self.load, self.record
        for client in self.connections:
            client.start()
        self.send_items(load.opening, -1)
        if load.prefetch:
            self.publisher.subscribe(f"$queue/{self.root}/jobs", 1, wait=False)
        elif not load.rate:
            for _ in range(load.repetitions):
                self.repeat()
        if load.ending == g.DISCONNECTS:
            self.enqueue(mqtt.DISCONNECT, 0, b"")
        for inbox in record.inboxes:
            if load.ending == g.CLOSES and record.will_topic.startswith(inbox.prefix):
                inbox.expected.add(WILL)
                inbox.missing += 1
        record.began = self.progress_at = self.due_at = self.clock_due_at = time.monotonic()
        record.commits.append(record.began)

    def feed(self, now):
        if self.clock_due_at is not None and now >= self.clock_due_at:
            self.clock_due_at = None
            self.clock.publish("clock", "x", 1, retain=True, wait=False)
        if self.is_repeating() and now >= self.due_at:
            self.repeat()
            # A driver that was kept waiting does not turn the load into a burst.
            self.due_at = max(self.due_at + 1 / self.load.rate, now)
        while self.backlog and len(self.publisher.output) < 1 << 20:
            packet, sent = self.backlog[0]
            if sent:
                takes_window = sent.item.qos > 0 and sent.item.kind != g.SUBSCRIBE
                if takes_window and not self.window:
                    break
                self.window -= takes_window
                sent.at = now
            self.publisher.send(packet)
            self.backlog.popleft()

    def is_repeating(self):
        return self.load.rate and self.record.repetitions < self.load.repetitions

    # ---- what the clients receive

    def on_commit(self, _client, packet, now):
        assert packet.kind == mqtt.PUBACK and packet.reason < 0x80, packet
        self.record.commits.append(now)
        self.clock_due_at = now + (0 if self.load.setting.counts_commits else IDLE_CLOCK_S)

    def on_delivery(self, inbox, client, packet, now):
        client.acknowledge(packet)
        number, = struct.unpack_from(">I", packet.payload)
        inbox.received.append((number, now))
        inbox.missing -= number in inbox.expected
        self.progress_at = now
        if number == WILL:
            return
        sent = self.record.sent[number]
        if (packet.topic, len(packet.payload)) != (sent.topic, sent.item.size):
            self.record.errors.append(f"{inbox.name} got {len(packet.payload)} bytes on "
                                      f"{packet.topic} as message {number}")
        if sent.item.kind != g.DELAYED:
            self.record.ended = now
        if client.bytes_per_s and sent.item.kind == g.TRANSIENT:
            self.lead_bytes -= sent.item.size
        if sent.is_request and inbox is self.record.inboxes[0]:
            client.publish(f"{self.root}/reply/{sent.repetition}", str(sent.repetition))

    def on_answer(self, client, packet, now):
        self.progress_at = self.record.ended = now
        if packet.kind == mqtt.PUBLISH:
            if packet.topic.endswith("/jobs"):
                self.on_job(packet)
            else:
                self.on_reply(packet, now)
            return
        sent = self.unanswered.get(packet.id)
        if sent is None:  # the subscription to the jobs, or an UNSUBSCRIBE
            return
        if sent.answered_at is None:
            sent.answered_at = now
            sent.reason = packet.reasons[0] if packet.kind == mqtt.SUBACK else packet.reason
            if sent.item.kind == g.TRANSIENT:
                self.lead_bytes += sent.item.size
                self.record.lead_bytes = max(self.record.lead_bytes, self.lead_bytes)
        if packet.kind == mqtt.PUBREC and packet.reason < 0x80:
            client.ack(mqtt.PUBREL, packet.id)
            return
        del self.unanswered[packet.id]
        self.window += packet.kind != mqtt.SUBACK
        if sent.item.kind == g.STEP and self.load.completes_jobs:
            self.enqueue(mqtt.PUBACK, 0, struct.pack(">H", self.jobs.pop(sent.repetition)))
        if packet.id in self.continuations:
            self.send_items(self.continuations.pop(packet.id), sent.repetition,
                            is_request=self.load.replies)

    def on_job(self, packet):
        if self.load.completes_jobs:
            self.jobs[self.record.repetitions] = packet.id
            value = packet.properties.partition(b"\x26" + mqtt.text("job-id"))[2]
            self.repeat(value[2:2 + value[1]].decode())
        else:
            self.repeat()
            self.enqueue(mqtt.PUBACK, 0, struct.pack(">H", packet.id))

    def on_reply(self, packet, now):
        request = self.requests.pop(int(packet.payload), None)
        if request is None:
            self.record.errors.append(f"the reply on {packet.topic} came twice")
            return
        request.replied_at = now
        if self.load.unsubscribes:
            self.enqueue(mqtt.UNSUBSCRIBE, 2, struct.pack(">H", self.publisher.new_id())
                         + self.properties() + mqtt.text(packet.topic))

    # ---- the event loop

    def is_complete(self):
        return (self.record.repetitions >= self.load.repetitions and not self.backlog
                and all(inbox.missing <= 0 for inbox in self.record.inboxes)
                and (self.load.ending != g.STAYS or not (self.unanswered or self.requests)))

    def turn(self):
        now = time.monotonic()
        self.feed(now)
        wake_at = [now + 0.1, self.clock_due_at, self.due_at if self.is_repeating() else None]
        poll, clients = select.poll(), {}
        for client in list(self.connections):
            if client.output:
                self.attempt(client, client.write)
            has_more = client.output or client is self.publisher and self.backlog and self.window
            if client is self.publisher and self.load.ending != g.STAYS and not has_more:
                self.drop(client)
            if client in self.connections:
                clients[client.sock.fileno()] = client
                is_paused = client.resumes_at > now
                wake_at.append(client.resumes_at if is_paused else None)
                poll.register(client.sock, (0 if is_paused else select.POLLIN)
                              | (select.POLLOUT if has_more else 0))
        wait_s = min(filter(None, wake_at)) - time.monotonic()
        for descriptor, events in poll.poll(max(0, wait_s) * 1000):
            if events != select.POLLOUT:
                self.attempt(clients[descriptor], clients[descriptor].read, time.monotonic())

    def attempt(self, client, action, *arguments):
        try:
            action(*arguments)
        except ConnectionError as error:
            self.record.errors.append(f"{client.name} was disconnected: {error}")
            self.drop(client)

    def drop(self, client):
        if client in self.connections:
            self.connections.remove(client)
            client.close()

    def is_stuck(self):
        now, commits = time.monotonic(), self.record.commits
        return now > self.record.began + LIMIT_S or commits[-1] > self.progress_at + PATIENCE_S

    def play(self):
        try:
            self.prepare()
            self.begin()
            while not (self.is_complete() or self.is_stuck() or self.record.errors):
                self.turn()
            enough = len(self.record.commits) + (LINGER_COMMITS if self.record.will_topic else 1)
            while len(self.record.commits) < enough and not (self.is_stuck() or self.record.errors):
                self.turn()
        finally:
            for client in self.connections:
                client.close()
        return self.record
