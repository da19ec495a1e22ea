"""Checks the transcript of one program against "Order" in the manual's delivery guarantees.

The model knows nothing of nodes. Its times are positions in the transcript. The rules:

    A-new, A-resumed, A-group   a connection's subscriptions apply to its later messages, and to
                                the answers to them
    B-current, B-first          retained messages are current, and precede later live messages
    C-stored                    no message overtakes a stored one of its connection and QoS
    C-transient                 a connection's transient messages keep their order
    D-will, D-successor         a will follows its connection's messages on that topic, and
                                precedes those of the next connection
    D-events                    on one node, `connected` and `disconnected` alternate
    MQTT                        a SUBACK is binding; order on one topic; no message comes twice

A takeover ends C-stored and D-will for the old connection, because its successor must not wait.
"""
import dataclasses
import itertools
import math

NEVER = math.inf
WINDOW = 20  # messages in flight to a new connection
record = dataclasses.dataclass(eq=False, repr=False)


@record
class Connection:
    name: str
    persistent: bool
    sent: float
    previous: "Connection" = None  # with the same client id
    acked: float = NEVER
    ended: float = NEVER  # by the program
    replaced: float = NEVER
    deliveries: list = dataclasses.field(default_factory=list)

    def resumes(self, other):
        before = self.previous
        return bool(before and self.persistent and before.persistent
                    and (before is other or before.resumes(other)))


@record
class Subscription:
    connection: Connection
    filter: str  # without the group's prefix
    qos: int
    shared: bool
    sent: float
    acked: float = NEVER

    def matches(self, topic):
        return self.filter in (topic, topic.rpartition("/")[0] + "/+")


@record
class Message:
    number: int
    connection: Connection
    topic: str
    qos: int
    retain: bool
    sent: float  # a will: when its connection was killed or replaced
    request: "Message" = None  # that it answers
    is_will: bool = False
    acked: float = NEVER

    def __str__(self):
        return f"{'will ' * self.is_will}#{self.number} on {self.topic}"

    def is_certain(self):
        """Whether the broker must publish it. A takeover discards unread packets."""
        if self.acked < NEVER:
            return True
        return (self.sent < NEVER and self.connection.replaced == NEVER
                and (self.qos < 2 or self.is_will))

    def precedes(self, other):
        """For two messages on one topic."""
        return self.acked < other.sent or (
            self.connection is other.connection and self.qos == other.qos
            and self.sent < other.sent and not self.is_will and not other.is_will)

    def follows(self, connection, time):
        """Whether the connection sent it, or its request, after that time."""
        if self.connection is connection and self.sent > time:
            return True
        return self.request is not None and self.request.follows(connection, time)


@record
class Delivery:
    message: Message
    qos: int
    retained: bool
    time: float


class Transcript:
    def __init__(self):
        self.lines = []
        self.connections = []
        self.subscriptions = []
        self.messages = []
        self.events = {}  # by watched client id: "connected" and "disconnected", as they came

    def note(self, line):
        """Returns the line's time."""
        self.lines.append(line)
        return len(self.lines)

    def storing(self, message):
        return [s for s in self.subscriptions if message.qos and s.matches(message.topic)
                and (s.shared or (s.qos and s.connection.persistent))]

    def is_stored(self, message):
        return message.retain or any(not s.shared and s.acked < message.sent
                                     for s in self.storing(message))

    def is_transient(self, message):
        """Between this and is_stored() lie the messages whose path depends on timing."""
        return not any(m.retain or self.storing(m) or (m.qos == 2 and m.connection.persistent)
                       for m in self.messages if m.connection is message.connection
                       and m.topic == message.topic and m.sent <= message.sent)

    def retained(self, topic):
        return [m for m in self.messages if m.topic == topic and m.retain and m.sent < NEVER]


def delivery_rule(message, subscription, receiver):
    """The rule by which a matching message must reach the receiver, or None."""
    if subscription.connection is receiver:
        if subscription.acked < message.sent:
            return "MQTT"
        if message.follows(receiver, subscription.sent):
            return "A-group" if subscription.shared else "A-new"
    elif subscription.acked < receiver.sent:
        if message.qos and subscription.qos and receiver.acked < message.sent:
            return "MQTT"
        if message.follows(receiver, receiver.sent):
            return "A-resumed"
    return None


def missing_for(transcript, subscription, receiver):
    received = {d.message for d in receiver.deliveries}
    replays = subscription.connection is receiver and not subscription.shared
    for message in transcript.messages:
        if message in received or not (subscription.matches(message.topic)
                                       and message.is_certain()):
            continue
        rule = delivery_rule(message, subscription, receiver)
        if rule:
            yield rule, f"{receiver.name} did not get {message}"
        elif replays and message.retain and all(
                m.precedes(message) for m in transcript.retained(message.topic) if m in received):
            yield "B-current", f"{receiver.name} got neither {message} nor a newer value"


def missing(transcript):
    """Yields (rule, text) for all that the remaining connections must still receive."""
    for receiver in transcript.connections:
        for s in transcript.subscriptions:
            if receiver.ended == NEVER and (s.connection is receiver
                                            or receiver.resumes(s.connection)):
                yield from missing_for(transcript, s, receiver)
    for name, events in transcript.events.items():
        count = sum(1 + (c.ended < NEVER) for c in transcript.connections if c.name == name)
        if len(events) < count:
            yield "D-events", f"{len(events)} of {count} events of {name} came"


def order_rule(transcript, receiver, first, second):
    """The rule by which one live delivery must precede another, or None."""
    a, b = first.message, second.message
    if a.is_will:
        succeeds = b.connection.previous is a.connection and a.topic == b.topic
        return "D-successor" if succeeds else None
    if a.connection is not b.connection or a.sent > b.sent:
        return None
    if b.is_will:
        return "D-will" if a.topic == b.topic and second.time < a.connection.replaced else None
    if a.qos == b.qos and first.qos == second.qos:
        if a.topic == b.topic:
            return "MQTT"
        if transcript.is_stored(a):
            return "C-stored" if second.time < a.connection.replaced else None
    elif 2 in (a.qos, b.qos):
        return None  # a broker may keep a QoS 2 message until its PUBREL
    elif first.qos > second.qos == 0 and len(receiver.deliveries) > WINDOW:
        return None  # QoS 0 passes a full in-flight window
    return "C-transient" if transcript.is_transient(a) and transcript.is_transient(b) else None


def check_live(transcript, receiver, live):
    for early, late in itertools.combinations(live, 2):
        if early.message is late.message:
            yield "MQTT", f"{receiver.name} got {late.message} twice"
        elif late.message.sent > receiver.acked:  # otherwise it crossed a reconnect
            if rule := order_rule(transcript, receiver, late, early):
                yield rule, f"{receiver.name} got {early.message} before {late.message}"


def check_retained(transcript, subscription, delivery, live):
    receiver, value = subscription.connection, delivery.message
    got = f"{receiver.name} got the retained {value}"
    for newer in transcript.retained(value.topic):
        if value.precedes(newer) and newer.acked < subscription.sent:
            yield "B-current", f"{got}, which {newer} had replaced"
    for other in live:
        message = other.message
        same_topic = message.topic == value.topic
        if other.time > delivery.time:
            if (same_topic and message.connection is value.connection
                    and message.qos == value.qos and message.precedes(value)):
                yield "B-current", f"{got} before the older {message}"
        elif same_topic and value.precedes(message):
            yield "B-current", f"{got} after the newer {message}"
        elif message.sent > subscription.acked or message.follows(receiver, subscription.sent):
            yield "B-first", f"{got} after {message}"


def check_receiver(transcript, receiver):
    own = [s for s in transcript.subscriptions if s.connection.name == receiver.name]
    live, replayed = [], []
    for delivery in receiver.deliveries:
        matching = [s for s in own if s.matches(delivery.message.topic)
                    and (s.connection is receiver or receiver.resumes(s.connection))]
        if not matching or delivery.message.sent > delivery.time:
            yield "MQTT", f"{receiver.name} must not get {delivery.message}"
        elif delivery.retained:
            replayed += [(s, delivery) for s in matching if s.connection is receiver]
        elif not matching[0].shared:
            live.append(delivery)
    yield from check_live(transcript, receiver, live)
    for subscription, delivery in replayed:
        yield from check_retained(transcript, subscription, delivery, live)


def violations(transcript):
    """Yields (rule, text) for a program that has ended."""
    yield from missing(transcript)
    for receiver in transcript.connections:
        yield from check_receiver(transcript, receiver)
    for name, events in transcript.events.items():
        if any(a != b for a, b in zip(events, itertools.cycle(("connected", "disconnected")))):
            yield "D-events", f"the events of {name} were {', '.join(events)}"
