"""Atomic steps: a pipeline whose consumers freeze, and payments that race their time-outs.
judge_steps.py checks them. Two deliveries with the same job-id are one message in a queue."""
import collections
import heapq
import struct
import urllib.parse

from client import PUBACK, PUBLISH, packet, text, varint
from history import now
from workloads import Restless
from workloads_jobs import CleanSession, Worker

STAGE = {"job_properties": True, "ack_timeout_s": 1, "prefetch": 4, "retry_min_s": 0,
         "max_deliveries": 0}
# Subscription -> policy. The short queues refuse steps, and retries move to side lanes.
GROUPS = {
    "W13": {"$queue/w13/1": dict(STAGE, max_messages=10),
            "$queue/w13/2": dict(STAGE, retry_min_s=1, retry_max_s=1),
            "$queue/w13/3": dict(STAGE, max_messages=10),
            "$queue/w13/4": {"job_properties": True}},
    "W14": {"$queue/w14/+": {"job_properties": True}},
}
JOB_FINISHED, NOT_PENDING, NOT_DELIVERED, RETRY_LATER = 0x80, 0x83, 0x87, 0x97
RETRY_US = 50000
REPEATED_SHARE = 0.1
TIME_OUT_MS = 1000
LATE_REPEAT_US = 2000000  # after the key window of the profile `repeats`
USER_PROPERTY = 0x26


def groups_of(workloads):
    return {name: policy for workload in workloads
            for name, policy in GROUPS.get(workload, {}).items()}


def declare(node, subscription, policy):
    """True if it has succeeded. It is not in the nodes' files, so older versions can start."""
    path = "/api/v5/shared_groups/" + urllib.parse.quote(subscription, safe="")
    return node.api(path, "PUT", dict(policy, declared=True))[0] == 200


def parse_delivery(body):
    """The topic, packet id, user properties and payload of a QoS 1 PUBLISH."""
    at = 2 + int.from_bytes(body[:2])
    topic, packet_id = body[2:at].decode(), body[at:at + 2]
    at += 2
    length = shift = 0
    while True:
        length |= (body[at] & 127) << shift
        at, shift = at + 1, shift + 7
        if body[at - 1] < 128:
            break
    end, texts = at + length, []
    while at < end:
        assert body[at] == USER_PROPERTY, body
        at += 1
        for _ in range(2):
            size = int.from_bytes(body[at:at + 2])
            texts.append(body[at + 2:at + 2 + size].decode())
            at += 2 + size
    return topic, packet_id, dict(zip(texts[::2], texts[1::2])), body[end:].decode()


class Stepper:
    """For a Client: publishes steps until they get another answer than 0x97. A refusal is an
    ordinary outcome here, so these messages have no `s` and `a` lines."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.requests = {}  # packet id -> arguments of step()
        self.timers = []    # a heap of (time, number, arguments of step())
        self.timer_count = 0

    def step(self, topic, message, properties, on_answer):
        packet_id = self.take_id()
        encoded = b"".join(bytes([USER_PROPERTY]) + text(name) + text(value)
                           for name, value in properties.items())
        p = packet(PUBLISH, 2, text(topic) + struct.pack(">H", packet_id) +
                   varint(len(encoded)) + encoded + message.encode())
        self.inflight[packet_id] = [p, message, 0]
        self.requests[packet_id] = (topic, message, properties, on_answer)
        if self.wire is not None:
            self.wire.out.append(p)

    def step_at(self, when, *request):
        self.timer_count += 1
        heapq.heappush(self.timers, (when, self.timer_count, request))

    def answered(self, wire, when, kind, body):
        packet_id = int.from_bytes(body[:2])
        if self.inflight.pop(packet_id, None) is None:
            return
        request = self.requests.pop(packet_id)
        reason = body[2] if len(body) > 2 else 0
        if reason == RETRY_LATER:
            self.write("%d f %s %02x" % (when, request[1], reason))
            self.step_at(when + RETRY_US, *request)
        else:
            request[3](when, request[1], reason)

    def tick(self, when):
        super().tick(when)
        while self.timers and self.timers[0][0] <= when and len(self.inflight) < 500:
            self.step(*heapq.heappop(self.timers)[2])
        if self.wire is not None:
            self.wire.flush()

    def owed(self):
        return super().owed() + len(self.timers)

    def on_repeated(self, when, message, reason):
        if reason != 0:
            self.unexpected(when, message, reason)

    def unexpected(self, when, message, reason):
        self.write("%d ! %s got 0x%02x for %s" % (when, self.name, reason, message))


class Source(Stepper, Restless):
    """Creates numbered messages in bursts. Its keys and names differ from earlier rounds'."""

    def __init__(self, load, name, rate, burst):
        super().__init__(load, name)
        self.interval_us, self.burst = int(burst * 1e6 / rate / load.pace), burst
        self.due, self.sequence = now(), 0
        self.tag = "%08x" % load.random.getrandbits(32)

    def key_of(self, message):
        return "%s-%s" % (self.tag, message.partition(":")[2])

    def tick(self, when):
        self.due = max(self.due, when - 200000)
        while not self.load.stopping and self.due <= when and self.owed() < 20 + self.burst:
            self.due += self.interval_us
            for _ in range(self.burst):
                self.sequence += 1
                self.produce("%s:%d" % (self.name, self.sequence))
        super().tick(when)


class Member(Worker):
    """A member of a group that acknowledges by itself."""

    def take(self, wire, when, first, body):
        if wire is not self.latest:
            return  # the takeover check needs a send time, which steps do not record
        topic, packet_id, properties, message = parse_delivery(body)
        self.on_job(wire, when, packet_id, topic, properties["job-id"], message)

    def acknowledge(self, wire, packet_id):
        if wire is self.wire:
            wire.out.append(packet(PUBACK, 0, packet_id))


class Collector(Member):
    """Records what is in the last queue."""

    def on_job(self, wire, when, packet_id, topic, job, message):
        self.write("%d l %s %s %s" % (when, message, topic, job))
        self.load.ledger.arrived(self.name, message)
        self.acknowledge(wire, packet_id)


# ---- W13

class Feeder(Source):
    def produce(self, message):
        self.step("w13/1", message, {"dedup-id": self.key_of(message)}, self.on_accepted)

    def on_accepted(self, when, message, reason):
        self.on_repeated(when, message, reason)
        self.write("%d i %s" % (when, message))
        self.load.ledger.acknowledged(message)
        if self.load.random.random() < REPEATED_SHARE:
            self.step("$dedup/%s/w13/1" % self.key_of(message), message, {}, self.on_repeated)


class Stage(Stepper, Member):
    """Passes each job on to the next queue."""

    def __init__(self, load, name, number, **options):
        super().__init__(load, name, "$queue/w13/%d" % number, 1, **options)
        self.next_topic = "w13/%d" % (number + 1)

    def on_job(self, wire, when, packet_id, topic, job, message):
        def on_answer(when, message, reason):
            if reason == JOB_FINISHED:
                self.write("%d f %s %02x" % (when, message, reason))
            if reason in (0, JOB_FINISHED):
                self.acknowledge(wire, packet_id)
            elif reason != NOT_DELIVERED or wire is self.wire:  # else it has a new session
                self.unexpected(when, message, reason)
        self.step(self.next_topic, message, {"job-ack": job}, on_answer)


class FreezingStage(Stage):
    """Stops for longer than the time-out, and then goes on with the jobs that it holds."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.frozen = collections.deque()
        self.plan_freeze(now())

    def plan_freeze(self, when):
        self.freezes = when + int(self.load.random.uniform(2, 8) * 1e6)
        self.thaws = self.freezes + int(self.load.random.uniform(1.2, 4) * 1e6)

    def on_job(self, wire, when, *job):
        if when >= self.freezes and not self.load.stopping:
            self.frozen.append((wire, when, *job))
        else:
            super().on_job(wire, when, *job)

    def tick(self, when):
        if when >= self.thaws or self.load.stopping:
            self.plan_freeze(when)
            while self.frozen:
                super().on_job(*self.frozen.popleft())
        super().tick(when)


class CleanFreezingStage(CleanSession, FreezingStage):
    pass


async def pipeline(load, rate=40):
    """W13: three stages, each with a steady consumer and two that freeze."""
    await load.start([Collector(load, "w13-last", "$queue/w13/4", 1)])
    await load.start([kind(load, "w13-s%d-%d" % (number, i), number) for number in (1, 2, 3)
                      for i, kind in enumerate((Stage, FreezingStage, CleanFreezingStage))])
    load.ledger.expect("w13-p", "w13-last")
    await load.start([Feeder(load, "w13-p", rate, burst=40)])


# ---- W14

def time_out_of(order, key):
    return "$delayed/%dms;id=%s;once/w14/closed" % (TIME_OUT_MS, key), order, {"dedup-id": key}


class Payer(Stepper, Restless):
    """Adapts its delay, so that about half of the payments are in time on any machine."""
    delay_ms = TIME_OUT_MS * 0.8

    def adapt(self, was_late):
        self.delay_ms += (-0.5 if was_late else 0.5) / self.load.pace
        self.delay_ms = min(max(self.delay_ms, 0), TIME_OUT_MS * 1.1)

    def pay(self, when, order, key):
        properties = {"dedup-id": key, "delayed-cancel": key}

        def on_answer(when, order, reason):
            if reason not in (0, NOT_PENDING):
                self.unexpected(when, order, reason)
            self.adapt(reason == NOT_PENDING)
            self.write("%d p %s %s" % (when, order, "closed" if reason else "paid"))
            if self.load.random.random() < REPEATED_SHARE:
                self.step("w14/paid", order, properties, on_answer)
            elif self.load.random.random() < REPEATED_SHARE and not self.load.stopping:
                self.step_at(when + LATE_REPEAT_US, *time_out_of(order, key), self.on_repeated)
                self.step_at(when + LATE_REPEAT_US, "w14/paid", order, properties, on_answer)
        delay_ms = self.delay_ms + self.load.random.uniform(-50, 50)
        self.step_at(when + int(delay_ms * 1000), "w14/paid", order, properties, on_answer)


class Shop(Source):
    """Sets a time-out for each order, and has it paid when that is about due."""

    def __init__(self, load, name, rate, payer):
        super().__init__(load, name, rate, burst=max(1, int(2 * load.pace)))
        self.payer = payer

    def produce(self, order):
        self.step(*time_out_of(order, self.key_of(order)), self.on_accepted)

    def on_accepted(self, when, order, reason):
        if reason != 0:
            self.unexpected(when, order, reason)
        self.write("%d i %s" % (when, order))
        self.load.ledger.acknowledged(order)
        self.payer.pay(when, order, self.key_of(order))


async def payments(load, rate=100):
    """W14: each order has a time-out, and a payment that is sent at about the same time."""
    payer = Payer(load, "w14-payer")
    await load.start([Collector(load, "w14-books", "$queue/w14/+", 1), payer])
    load.ledger.expect("w14-p", "w14-books")
    await load.start([Shop(load, "w14-p", rate, payer)])
