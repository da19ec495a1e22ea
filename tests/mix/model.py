"""What the manual promises, given the answers that the clients got. No I/O.

The model never predicts timing. Where the outcome depends on it, or an answer was lost, it allows
every outcome that the manual allows.
"""
import collections
import dataclasses
import enum
import time

DEAD = "dead"  # the area to which groups publish their dead letters
EARLY_S = 0.25  # the cluster's clock can gain a little across a restart


class Fate(enum.Enum):
    OPEN = "may arrive"
    ACCEPTED = "must arrive"
    VOID = "must not arrive"


def area_of(topic):
    return topic.split("/")[0]


@dataclasses.dataclass(eq=False, repr=False)
class Message:
    number: int
    topic: str  # AREA/KEY
    qos: int
    size: int = 0
    retain: bool = False
    expires: bool = False
    deferred: bool = False  # it is routed some time after its acknowledgement
    awaited: bool = False  # a time-out or a result, which transient groups also store
    is_job: bool = False  # queues, sinks and streams get it at QoS 1, even if it has QoS 0
    maybe_unretained: bool = False  # MQTT 3 cannot report a limit on retained messages
    misaddressed: bool = False
    distant: bool = False  # it cannot fire unless it is rescheduled
    not_before: float = 0
    connection: object = None  # of its publisher, if that orders it
    fate: Fate = Fate.OPEN
    arrived: bool = False

    @property
    def payload(self):
        unit = f"{self.number}:"
        return unit * (1 + self.size // len(unit))

    @property
    def is_retained_now(self):
        """Has it certainly become its topic's retained message by its acknowledgement?"""
        return self.retain and self.fate is Fate.ACCEPTED and not (
            self.deferred or self.maybe_unretained)

    def decide(self, fate):
        assert not (fate is Fate.VOID and self.arrived), \
            f"M2: {self} has arrived, but is reported as refused, duplicate or cancelled"
        self.fate = fate

    def __repr__(self):
        flags = [name for name, value in vars(self).items() if value is True]
        return f"#{self.number}({' '.join([self.topic, f'q{self.qos}', *flags])})"


class Receiver:
    """Anything that is owed messages. The actions that destroy messages spare a protected one."""
    stream = None

    def __init__(self, model, name, area, protected):
        self.model, self.name, self.area, self.protected = model, name, area, protected
        self.exists = False
        self.has_guest = False  # guests lose permissions, meet quotas and are purged
        self.owed = set()
        self.deliveries = collections.Counter()
        self.completed = set()
        model.receivers.append(self)

    def stores(self, message):
        """Is a new message certain to enter the backlog?"""
        return self.exists and (message.qos > 0 or message.is_job)

    def may_drop(self):
        """May a message leave the backlog without being completed?"""
        return self.stream is not None and (self.has_guest or self.stream.may_drop())

    def excuse(self, condition=lambda message: True):
        self.owed = {m for m in self.owed if m in self.completed or not condition(m)}

    def review(self):
        """Call it before and after each change of what stores() and may_drop() depend on."""
        if self.may_drop():
            self.excuse()
        self.excuse(lambda m: m.deferred and not self.stores(m))

    def receive(self, topic, payload):
        message = self.model.identify(payload)
        assert area_of(topic) == self.area and (topic == message.topic or self.area == DEAD), \
            f"M3: {self.name} got {message} under {topic}"
        assert message.fate is not Fate.VOID, \
            f"M2: {self.name} got {message}, which was refused, a duplicate or cancelled"
        assert not message.distant and time.monotonic() > message.not_before - EARLY_S, \
            f"M4: {self.name} got {message} early"
        message.arrived = True
        self.deliveries[message] += 1
        return message

    def missing(self):
        return sorted((m for m in self.owed - self.completed if m.fate is Fate.ACCEPTED),
                      key=lambda m: m.number)


class Subscription(Receiver):
    """One that is not shared."""
    qos = 0

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.latest = {}

    def stores(self, message):
        is_acknowledged = self.qos > 0 and (message.qos > 0 or self.stream is not None)
        return super().stores(message) and is_acknowledged and not self.model.limits & {
            "max_queue_disk", "max_backlog_bytes", "max_queued_messages", "max_queued_bytes"}

    def may_drop(self):
        return super().may_drop() or self.has_guest

    def check_sequence(self, message, qos):
        if self.area == DEAD or message.deferred or self.stream or qos == 0:
            return
        if self.deliveries[message] > 1:
            assert qos < 2, f"M5: {self.name} got {message} twice at QoS 2"
        elif message.connection is not None:
            flow = message.connection, message.topic, message.qos
            assert self.latest.get(flow, 0) < message.number, \
                f"M5: {self.name} got {message} after #{self.latest[flow]}"
            self.latest[flow] = message.number


class Bridge(Subscription):
    qos = 1
    remote = None  # the other broker's AdminApi

    def may_drop(self):
        return "max_queue_disk" in self.model.limits  # which deletes dead letters


class Group(Receiver):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.policy = {"declared": False}
        self.has_qos0_member = False
        self.buries_unseen = False  # a job may be a dead letter that no consumer has seen
        self.paused_after = None  # the number of the last message before the pause
        self.predecessor = self.successor = None  # in a move

    @property
    def declared(self):
        is_in_memory = self.name.startswith("$share") and self.policy.get("durable") is False
        return self.policy.get("declared", not is_in_memory)

    def is_bounded(self):
        return self.policy.keys() & {"max_messages", "max_bytes"} or self.model.limits & {
            "max_queue_disk", "max_backlog_bytes", "max_shared_queue_messages"}

    def stores(self, message):
        is_queue = self.name.startswith("$queue") or self.policy.get(
            "durable", not self.has_qos0_member)
        waits = (is_queue or self.stream or message.awaited) \
            and "linger_s" not in self.policy and not self.is_bounded() \
            and "durable_queues" not in self.model.limits
        return super().stores(message) and (self.declared or waits)

    def may_drop(self):
        policy = self.policy
        may_end = "linger_s" in policy or "durable_queues" in self.model.limits
        bars_qos0 = (self.declared or policy.get("durable")) and not (
            self.stream or policy.get("allow_qos0"))
        return (super().may_drop() or (self.has_qos0_member and not bars_qos0)
                or policy.get("overflow", "reject") != "reject" or policy.get("latest_only")
                or ("max_age_s" in policy and policy.get("on_max_age") != "dead_letter")
                or (not self.declared and (self.has_guest or (self.stream and may_end))))

    def excuse(self, condition=lambda message: True):
        super().excuse(condition)
        if self.predecessor:
            self.predecessor.excuse(condition)

    def has_completed(self, message):
        return message in self.completed or (
            self.successor is not None and self.successor.has_completed(message))

    def missing(self):
        return [message for message in super().missing() if not self.has_completed(message)]

    def excuse_letters(self):
        self.excuse(lambda m: self.buries_unseen or self.deliveries[m])

    def review(self):
        super().review()
        policy = self.policy
        if not self.declared or policy.keys() & {"max_age_s", "max_deliveries"}:
            self.buries_unseen = True
        if (self.has_guest or "max_queue_disk" in self.model.limits
                or not policy.get("keep_dead_letters", True)
                or policy.keys() & {"dead_letter_max_age_s", "dead_letter_max_bytes"}):
            self.excuse_letters()

    def receive(self, topic, payload):
        message = super().receive(topic, payload)
        if self.paused_after is not None and self.declared and (message.qos > 0 or message.is_job):
            assert message.number <= self.paused_after, f"M6: paused {self.name} sent {message}"
        return message


class Sink(Group):
    declared = True

    def __init__(self, model, sink_name, topic_filter, *arguments):
        super().__init__(model, f"$share/$sink.{sink_name}/{topic_filter}", *arguments)
        self.sink_name, self.filter = sink_name, topic_filter
        self.policy = {}


class Stream(Receiver):
    is_short = False

    def may_drop(self):
        return self.is_short or not self.exists


class Latecomer(Receiver):
    """Subscribes at the end to an area that had no receiver, and gets what was kept for replay."""

    def stores(self, message):
        return message.qos > 0 and not message.retain and (message.awaited or message.misaddressed)

    def may_drop(self):
        return "max_queue_disk" in self.model.limits


class Model:
    def __init__(self):
        self.messages = []
        self.receivers = []
        self.limits = set()  # the options that have been changed
        self.retained = {}  # by topic: the last message that is known to have been retained

    def create(self, topic, qos, **traits):
        message = Message(len(self.messages) + 1, topic, qos, **traits)
        self.messages.append(message)
        if message.expires or (message.misaddressed and "max_queue_disk" in self.limits):
            return message
        for receiver in self.receivers:
            if receiver.area == area_of(topic) and receiver.stores(message):
                receiver.owed.add(message)
        return message

    def identify(self, payload):
        number = payload.partition(b":")[0]
        assert number.isdigit() and 0 < int(number) <= len(self.messages), \
            f"M3: no client published {payload[:80]}"
        message = self.messages[int(number) - 1]
        assert payload.decode() == message.payload, f"M3: the payload of {message} has changed"
        return message

    def excuse(self, condition):
        for receiver in self.receivers:
            receiver.excuse(condition)

    def review(self):
        if "max_queue_disk" in self.limits:
            self.excuse(lambda message: message.misaddressed)
        for receiver in self.receivers:
            receiver.review()

    def check_retained(self, topic, found):
        """`found` is a message or None."""
        uncertain = [m for m in self.messages if m.retain and m.topic == topic
                     and m.fate is not Fate.VOID and not m.is_retained_now]
        last = self.retained.get(topic)
        may_vanish = any(m.expires for m in [last, *uncertain] if m)
        assert found is last or found in uncertain or (found is None and may_vanish), \
            f"M7: {topic} retains {found} instead of {last}"

    def missing(self):
        return {receiver.name: lost for receiver in self.receivers if (lost := receiver.missing())}

    def promises(self):
        return sum(m.fate is Fate.ACCEPTED for receiver in self.receivers for m in receiver.owed)
