"""Workloads of a fault run that are about what happens later: delayed messages,
wills, expiry."""
import asyncio
import struct

from client import Client, payload_of
from history import now
from mqtt import text, varint
from workloads import Producer, Subscriber


class Delayer(Producer):
    """Publishes for later, and takes some of it back."""

    def __init__(self, load, name, topic, qos, rate, delays_ms):
        super().__init__(load, name, topic, qos, rate)
        self.delays_ms = delays_ms
        self.cancels = 0
        self.targets = {}  # message that cancels -> message
        self.again = set()  # sent again: there may have been two

    def produce(self):
        message = self.next_message()
        delay = self.load.random.randint(*self.delays_ms)
        self.write("%d d %s %d" % (now(), message, delay))
        self.publish("$delayed/%dms;id=%s/%s" % (delay, message, self.topic),
                     message, self.qos, payload=payload_of(
                         self.topic.encode(), message.encode()))

    def resent(self, message):
        self.again.add(message)

    def acknowledged(self, message, reason):
        if message in self.targets:
            target = self.targets.pop(message)
            certain = not self.again & {message, target}
            if reason == 0 or not certain:
                self.write("%d v %s %s" % (now(), target, "always" if certain
                                           else "perhaps"))
                self.load.ledger.void(target)
            return
        super().acknowledged(message, reason)
        if self.load.random.random() < 0.2 and reason == 0:
            self.cancels += 1
            cancel = "%s-x:%d" % (self.name, self.cancels)
            self.targets[cancel] = message
            self.publish("$delayed/0;id=%s/%s" % (message, self.topic), cancel,
                         1, payload=b"")


async def delayed(load, rate=100, delays_ms=(1, 5000)):
    """W4: messages for later, at QoS 1 and 2, some cancelled."""
    for qos in (1, 2):
        topic = "w4/%d" % qos
        s = Subscriber(load, "w4-s%d" % qos, topic, qos)
        p = Delayer(load, "w4-p%d" % qos, topic, qos, rate / 2, delays_ms)
        load.expect(p.name, s.name, qos, "any-order")
        await load.start([s])
        await load.start([p])


class Mortal(Client):
    """One life: connects with a will, and dies, leaves, or comes back."""

    def __init__(self, load, name, message, topic, delay_s):
        super().__init__(load, name, expiry=delay_s + 3)
        self.message, self.delay_s = message, delay_s
        properties = b"\x18" + struct.pack(">I", delay_s)
        payload = payload_of(topic.encode(), message.encode())
        self.will_flags = 4 | 2 << 3
        self.will = varint(len(properties)) + properties + text(topic) + \
            text(payload)

    async def live(self):
        self.write("%d s %s %s" % (now(), self.name, self.message))
        self.write("%d d %s %d" % (now(), self.message, self.delay_s * 1000))
        wire = await self.connect()
        if wire is None:
            return  # nobody knows
        end = self.load.random.choice(("die", "leave", "return"))
        if not await self.stay(wire, self.load.random.uniform(0, 3)):
            self.due(wire)  # the node ended it
        elif end == "leave":
            self.leave()
            await wire.over
            self.void("calm")
        else:
            self.drop()
            await wire.over
            if end == "die" or self.delay_s < 3 or not await self.come_back():
                self.due(wire)

    def due(self, wire):
        self.lost(wire)
        self.write("%d b %s" % (now(), self.message))
        self.load.ledger.acknowledged(self.message)

    def void(self, when):
        self.write("%d v %s %s" % (now(), self.message, when))

    async def come_back(self):
        """In time, which takes the will back; False when that did not work out
        and the will is due."""
        await asyncio.sleep(self.load.random.uniform(0, self.delay_s / 3))
        self.will, self.will_flags = b"", 0
        began = now()
        wire = await self.connect()
        if wire is None:
            return True  # nobody knows
        if now() - began < self.delay_s * 300000:
            self.void("calm")
        self.leave(end_session=True)
        await wire.over
        return True


async def wills(load, count=10):
    """W7: published once if due, never if not."""
    observer = Subscriber(load, "w7-o", "w7/+", 2)
    await load.start([observer])

    async def live_again_and_again(i):
        name, life = "w7-%d" % i, 0
        while not load.stopping:
            life += 1
            one = Mortal(load, "%s-%d" % (name, life), "%s:%d" % (name, life),
                         "w7/%d" % i, load.random.choice((0, 1, 3, 5)))
            await one.live()
            load.clients.remove(one)
            await asyncio.sleep(0.1)
    for i in range(count):
        load.expect("w7-%d" % i, observer.name, 2, "any-order")
        load.spawn(live_again_and_again(i))


class Sleeper(Subscriber):
    """Sleeps for longer than what is sent to it meanwhile lasts; every other one
    for longer than its session does."""
    LASTS_S = 2

    def __init__(self, load, number, producer):
        super().__init__(load, "w8-s%d" % number, "w8/%d" % number, 1)
        self.expiry = self.LASTS_S if number % 2 else 3600
        self.producer = producer

    def tick(self, when):
        pass

    async def live(self):
        while not self.ended:
            wire = await self.connect()
            if wire is None:
                await asyncio.sleep(0.1)
                continue
            await self.stay(wire, 1)
            self.leave(end_session=self.load.stopping)
            await wire.over
            self.lost(wire)
            if not self.load.stopping:
                await self.sleep()

    async def sleep(self):
        first = self.producer.sequence + 1
        await asyncio.sleep(1)
        last = self.producer.sequence
        unknown = {m for _, m, _ in self.producer.inflight.values()}
        for _ in range(self.LASTS_S + 5):
            if self.load.stopping:
                self.session = "?"  # it may have expired by now
                return
            await asyncio.sleep(1)
        for i in range(first, last + 1):
            message = "%s:%d" % (self.producer.name, i)
            if message not in unknown:
                self.write("%d v %s expired" % (now(), message))
        if self.expiry == self.LASTS_S:
            self.session = "new"
            self.subscribed.clear()


class Ephemeral(Producer):
    """What it publishes expires."""

    def produce(self):
        self.publish(self.topic, self.next_message(), self.qos, properties=(
            b"\x02" + struct.pack(">I", Sleeper.LASTS_S)))

    def acknowledged(self, message, reason):
        pass  # it need not arrive


async def expiry(load, count=4, rate=20):
    """W8: what expired does not come back."""
    for i in range(count):
        p = Ephemeral(load, "w8-p%d" % i, "w8/%d" % i, 1, rate / count)
        s = Sleeper(load, i, p)
        load.expect(p.name, s.name, 1, "perhaps")
        await load.start([p, s])
