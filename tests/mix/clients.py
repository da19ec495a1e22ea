"""MQTT clients that share the scenario's thread, and report what they see to the model."""
import itertools
import socket
import time

import system_modules  # noqa: F401
from conformance import wire
from model import Fate, Group, Subscription, area_of
from testlib.admin_api import PATIENCE_S

PASSWORD = "mix-password-1"
GUEST = "guest"
SERVER_BUSY, QUOTA_EXCEEDED = 0x89, 0x97
HABITS = ("hold", "reject", "retry", "fail", "extend", "step")
FAILURES_MAX = 2  # of one job, so that back-offs stay short


def user_properties(values):
    return [(wire.USER_PROPERTY, (name, str(value))) for name, value in values.items()]


def properties_of(packet):
    return dict(packet.props.all(wire.USER_PROPERTY))


def split_packet(data):
    """Returns (body, rest), or None if the first packet is incomplete."""
    length = 0
    for at, byte in enumerate(data[1:5]):
        length |= (byte & 127) << 7 * at
        if byte < 128:
            end = at + 2 + length
            return (data[at + 2:end], data[end:]) if len(data) >= end else None
    return None


class Client:
    def __init__(self, world, kind, version, user, persistent=False):
        self.world, self.version, self.user, self.persistent = world, version, user, persistent
        self.name = world.new_name(kind)
        self.socket = None
        self.input = b""
        self.packet_ids = itertools.count(1)
        self.waiting = {}  # callbacks by packet id; they get None if the connection ends

    def log(self, text):
        self.world.log(f"{self.name}: {text}")

    def connect(self, props=(), will=None):
        """Tries once, and returns whether it is connected."""
        self.close()
        node = self.world.random.choice(self.world.api.running())
        try:
            self.socket = socket.create_connection((node.host, node.mqtt), PATIENCE_S)
        except OSError:
            return False
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.world.connections[self.socket] = self
        self.log(f"connects to node {node.number}, v{self.version}, user {self.user}, "
                 f"persistent {self.persistent} {props}")
        self.ask(0, wire.connect_packet(
            self.name, self.version, not self.persistent, 0,
            [(wire.SESSION_EXPIRY, 86400 * self.persistent), *props], will,
            self.user, self.user and PASSWORD))
        return self.socket is not None

    def close(self):
        if self.socket is None:
            return
        self.log("closed")
        del self.world.connections[self.socket]
        self.socket.close()
        self.socket, self.input = None, b""
        while self.waiting:
            self.waiting.popitem()[1](None)

    def send(self, data):
        try:
            if self.socket is not None:
                self.socket.sendall(data)
        except OSError:
            self.close()

    def request(self, packet_id, data, on_answer):
        if self.socket is None:
            on_answer(None)
            return
        self.waiting[packet_id] = on_answer
        self.send(data)

    def ask(self, packet_id, data):
        answers = []
        self.request(packet_id, data, answers.append)
        self.wait_for_answers()
        return answers[0]

    def wait_for_answers(self):
        deadline = time.monotonic() + PATIENCE_S
        while self.waiting:
            assert time.monotonic() < deadline, f"M9: {self.name} gets no answer"
            self.world.poll(0.05)

    def publish(self, topic, payload, qos, on_answer, retain=False, props=()):
        packet_id = next(self.packet_ids) if qos else None
        self.log(f"publishes {payload[:12]!r} to {topic} q{qos} retain {retain} {props}")
        data = wire.publish_packet(topic, payload, qos, packet_id, retain, props=props,
                                   version=self.version)
        if qos:
            self.request(packet_id, data, on_answer)
        else:
            self.send(data)

    def read(self):
        try:
            data = self.socket.recv(1 << 18)
        except OSError:
            data = b""
        if not data:
            self.close()
        self.input += data
        while parts := split_packet(self.input):
            packet = wire.Packet(self.input[0], parts[0], self.version)
            self.input = parts[1]
            self.handle(packet)

    def handle(self, packet):
        if packet.reason:
            self.log(f"{wire.NAMES[packet.kind]} {packet.reason:#x} {packet.props}")
        if packet.kind == wire.DISCONNECT or (packet.kind == wire.CONNACK and packet.reason):
            self.close()
        elif packet.kind != wire.PUBCOMP:
            self.waiting.pop(getattr(packet, "id", 0))(packet)
            if packet.kind == wire.PUBREC and packet.reason < 0x80:
                self.send(wire.ack_packet(wire.PUBREL, packet.id))


class Consumer(Client):
    """Has at most one receiver in each area, so a delivery's topic identifies the receiver."""

    def __init__(self, world, version, user, persistent, habits=()):
        super().__init__(world, "c", version, user, persistent)
        self.habits = habits
        self.receivers = {}  # by area, including those that it has left
        self.wanted = {}  # (filter, QoS, user properties) by receiver
        self.subscribed = set()
        self.has_session = False
        self.unreleased = {}  # QoS 2 payloads by packet id
        self.held = []
        world.consumers.append(self)

    def join(self, receiver, topic_filter, qos, properties=None):
        self.receivers[receiver.area] = receiver
        self.wanted[receiver] = topic_filter, qos, properties or {}
        receiver.has_guest |= self.user == GUEST
        if isinstance(receiver, Group):
            receiver.has_qos0_member |= qos == 0
            receiver.buries_unseen |= qos == 2 or self.user == GUEST
        else:
            receiver.qos = qos

    def leave(self, receiver):
        del self.wanted[receiver]
        self.lose(receiver)

    def lose(self, receiver):
        self.subscribed.discard(receiver)
        if isinstance(receiver, Subscription):
            receiver.exists = False
            receiver.latest.clear()
            receiver.excuse()

    def lose_session(self):
        self.has_session = False
        self.unreleased.clear()
        for receiver in self.wanted:
            self.lose(receiver)

    def resume(self):
        """Connects and subscribes where needed. Returns whether all of that has succeeded."""
        if self.socket is None:
            self.connect([(wire.RECEIVE_MAXIMUM, self.world.random.choice((1, 3, 100, 100))),
                          *user_properties({"job-requests": "true"})])
        for receiver, (topic_filter, qos, properties) in self.wanted.items():
            if self.socket is not None and receiver not in self.subscribed:
                packet_id = next(self.packet_ids)
                answer = self.ask(packet_id, wire.subscribe_packet(
                    topic_filter, packet_id, qos, user_properties(properties), self.version))
                self.log(f"subscribes {topic_filter} q{qos} {properties}: {answer}")
                if self.socket is not None and answer.reasons[0] < 0x80:
                    self.note_subscribed(receiver)
        return self.socket is not None and len(self.subscribed) == len(self.wanted)

    def note_subscribed(self, receiver):
        self.subscribed.add(receiver)
        # MQTT 3.1 also acknowledges a denied subscription, as to another tenant's queue.
        may_be_denied = self.version == 3 and "tenant" in getattr(receiver, "policy", {})
        receiver.exists |= self.user != GUEST and not may_be_denied

    def close(self):
        super().close()
        self.held.clear()
        if not self.persistent or self.user == GUEST:
            self.lose_session()

    def handle(self, packet):
        if packet.kind == wire.PUBLISH:
            self.consume(packet)
        elif packet.kind == wire.PUBREL:
            self.unreleased.pop(packet.id, None)
            self.send(wire.ack_packet(wire.PUBCOMP, packet.id))
        else:
            if packet.kind == wire.CONNACK and packet.reason == 0:
                assert packet.present or not self.has_session or self.version == 3, \
                    f"M1: the session of {self.name} is lost"
                self.has_session = True
            super().handle(packet)

    def consume(self, packet):
        if not packet.payload:  # it has cleared a retained message
            self.acknowledge(packet)
            return
        receiver = self.receivers.get(area_of(packet.topic))
        assert receiver, f"M3: {self.name} has not subscribed to {packet.topic}"
        message = receiver.receive(packet.topic, packet.payload)
        habit = self.choose_habit(receiver, message, packet)
        self.log(f"gets {message} from {receiver.name}, q{packet.qos} id {packet.id} "
                 f"{properties_of(packet)}: {habit}")
        if isinstance(receiver, Subscription) and self.user != GUEST:
            if packet.retain or self.unreleased.get(packet.id) == packet.payload:
                receiver.deliveries[message] -= 1
            else:
                receiver.check_sequence(message, packet.qos)
        if packet.qos == 2:
            self.unreleased[packet.id] = packet.payload

        def complete():
            receiver.completed.add(message)
            self.acknowledge(packet)

        if habit == "complete":
            complete()
        elif habit == "reject":
            self.acknowledge(packet, 0x80)
        elif habit == "step":
            receiver.completed.add(message)
            self.publish_result(receiver, packet)
        elif habit in ("retry", "fail"):
            self.report_failure(habit, packet, complete)
        else:
            self.held.append(complete)
            if habit == "extend":
                self.publish("$job/extend", "", 0, None)

    def choose_habit(self, receiver, message, packet):
        possible = {"hold"}
        if isinstance(receiver, Group):
            possible.add("extend")
            if self.version == 5:
                possible.add("reject")
            if "job-id" in properties_of(packet) and len(self.waiting) < 20:
                possible |= {"retry", "fail"} if message.awaited else {"retry", "fail", "step"}
        habit = self.world.jitter.choice(("complete", "complete", *self.habits))
        fits = packet.qos and habit in possible and receiver.deliveries[message] <= FAILURES_MAX
        return habit if fits else "complete"

    def acknowledge(self, packet, reason=None):
        if packet.qos:
            kind = wire.PUBACK if packet.qos == 1 else wire.PUBREC
            self.send(wire.ack_packet(kind, packet.id, reason))

    def release(self):
        while self.held:
            self.held.pop(0)()

    def report_failure(self, verb, packet, complete):
        def on_answer(answer):
            if answer is None or answer.reason >= 0x80:
                self.close()
            elif answer.reason == 0:
                self.acknowledge(packet)
            else:
                complete()
        job = properties_of(packet)
        properties = {"job-attempt": job["job-attempt"]}
        if verb == "retry" and self.world.jitter.random() < 0.5:
            properties["job-delay-ms"] = self.world.jitter.choice((0, 50, 700))
        elif verb == "retry" and self.world.jitter.random() < 0.5:
            properties["job-started"] = "false"
        self.publish(f"$job/{verb}/{job['job-id']}", "it failed", 1, on_answer,
                     props=user_properties(properties))

    def publish_result(self, group, packet):
        world = self.world
        job = properties_of(packet)["job-id"]
        result = world.model.create(world.draw_topic(world.jitter), 1, awaited=True, deferred=True)

        def on_answer(answer):
            if answer is not None and answer.reason < 0x80:
                assert (group, job) not in world.finished_jobs, f"M8: job {job} has two results"
                world.finished_jobs.add((group, job))
                result.decide(Fate.OPEN if self.user == GUEST else Fate.ACCEPTED)
            elif answer is not None and answer.reason != SERVER_BUSY:
                result.decide(Fate.VOID)
            self.acknowledge(packet)
        self.publish(result.topic, result.payload, 1, on_answer,
                     props=user_properties({"job-ack": job}))
