"""Workloads that build backlogs: publishers that send bursts, consumers that are absent."""
import asyncio

from history import now
from workloads import Producer, Subscriber

# More than the 1,000 messages that brokers commonly queue for one session.
BURST_MESSAGES = 1200
BURST_PAUSE_S = (8, 16)  # at pace 1


class BurstProducer(Producer):
    """Publishes a burst as fast as it is acknowledged, then pauses."""
    window = 90

    def __init__(self, load, name, topic, qos):
        super().__init__(load, name, topic, qos, rate=1)
        self.remaining = 0

    def tick(self, when):
        if not self.remaining and self.due <= when:
            self.remaining = BURST_MESSAGES
        while self.remaining and len(self.inflight) < self.window and not self.load.stopping:
            self.produce()
            self.remaining -= 1
            if not self.remaining:
                pause_s = self.load.random.uniform(*BURST_PAUSE_S) / self.load.pace
                self.due = when + int(pause_s * 1e6)
        if self.wire is not None:
            self.wire.flush()


class AbsentConsumer(Subscriber):
    """Stays away for `absence_s` (least, most), and often leaves again before it has drained
    its backlog. It returns for good when publishing stops."""

    def __init__(self, load, name, topic, qos, absence_s):
        super().__init__(load, name, topic, qos)
        self.absence_s = absence_s
        self.back_at = 0

    async def connect(self, node=None):
        while now() < self.back_at and not (self.load.stopping or self.finished):
            await asyncio.sleep(0.1)
        return await super().connect(node)

    async def connected(self, wire):
        await super().connected(wire)
        if self.subscribed.is_set():
            self.load.spawn(self.go_away(wire))

    async def go_away(self, wire):
        random = self.load.random
        if await self.stay(wire, random.uniform(0.1, 1.5)) and not self.load.stopping:
            self.back_at = now() + int(random.uniform(*self.absence_s) * 1e6)
            random.choice((self.drop, self.leave))()


async def backlogs(load):
    """W11: bursts at QoS 1 and 2, each to a connected session, an absent session, and a group
    whose only member is absent."""
    short, long = (2, 10), (30, 90)
    for qos, session_absence, member_absence in ((1, long, short), (2, short, long)):
        topic, group = "w11/%d" % qos, "w11g%d" % qos
        sessions = [Subscriber(load, "w11-s%d" % qos, topic, qos),
                    AbsentConsumer(load, "w11-a%d" % qos, topic, qos, session_absence)]
        member = AbsentConsumer(load, group + "/0", "$share/%s/%s" % (group, topic), qos,
                                member_absence)
        for consumer in sessions + [member]:
            await load.start([consumer])
        producer = BurstProducer(load, "w11-p%d" % qos, topic, qos)
        for session in sessions:
            load.expect(producer.name, session.name, qos, "in-order")
        load.expect(producer.name, group, qos, "any-order")
        await load.start([producer])
