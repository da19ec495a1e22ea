"""What the clients of a fault run do, all at once: a function for each workload,
which makes clients of a Load. Workloads about time are in workloads_late.py."""
import asyncio
import socket

from client import Client
from history import now


class Ledger:
    """What was acknowledged and has not arrived: empty when all is through."""

    def __init__(self):
        self.receivers = {}  # producer -> names
        self.watched = set()
        self.awaited = set()
        self.early = set()   # arrived before the acknowledgement

    def expect(self, producer, receiver):
        self.receivers.setdefault(producer, []).append(receiver)
        self.watched.add(receiver)

    def acknowledged(self, message):
        for receiver in self.receivers.get(message.partition(":")[0], ()):
            key = (receiver, message)
            if key in self.early:
                self.early.discard(key)
            else:
                self.awaited.add(key)

    def void(self, message):
        for receiver in self.receivers.get(message.partition(":")[0], ()):
            self.awaited.discard((receiver, message))

    def arrived(self, receiver, message):
        receiver = receiver.partition("/")[0]
        if receiver not in self.watched:
            return
        key = (receiver, message)
        if key in self.awaited:
            self.awaited.discard(key)
        else:
            self.early.add(key)


class Restless(Client):
    """Loses its connection, leaves, or is taken over, now and then."""
    every_s = 15

    def tick(self, when):
        if self.wire is None or self.load.stopping:
            return
        if self.load.random.random() < 1 / self.every_s / self.load.ticks:
            self.load.random.choice((self.drop, self.leave, self.move))()


class Producer(Restless):
    """Publishes at a rate, as long as not too much is unacknowledged."""
    window = 50

    def __init__(self, load, name, topic, qos, rate):
        super().__init__(load, name)
        self.topic, self.qos, self.rate = topic, qos, rate * load.pace
        self.sequence = 0
        self.due = now()

    def tick(self, when):
        super().tick(when)
        if self.load.stopping:
            return
        self.due = max(self.due, when - 200000)  # no rush after a stall
        while self.due <= when and len(self.inflight) < self.window:
            self.due += int(1000000 / self.rate)
            self.produce()
        if self.wire is not None:
            self.wire.flush()

    def hurry(self):
        """Sends the next message now."""
        self.due = min(self.due, now())
        self.tick(now())

    def next_message(self):
        self.sequence += 1
        return "%s:%d" % (self.name, self.sequence)

    def produce(self):
        self.publish(self.topic, self.next_message(), self.qos)

    def acknowledged(self, message, reason):
        if reason < 0x80:
            self.load.ledger.acknowledged(message)


class Hesitant(Producer):
    """At QoS 2. Acts as if the first PUBREC of each message were lost, so that
    nodes have to know its packet id for long, and it comes again."""

    def __init__(self, *args):
        super().__init__(*args)
        self.heard = set()  # packet ids, as they are sent

    def answered(self, wire, when, kind, body):
        id = body[:2]
        entry = self.inflight.get(int.from_bytes(id))
        if id in self.heard:
            self.release(id)
            return
        is_first = entry is not None and entry[2] == 0
        super().answered(wire, when, kind, body)
        if is_first and entry[2] == 1:
            wire.out.pop()  # PUBREL
            entry[2] = 0
            self.heard.add(id)

    def release(self, id):
        self.heard.remove(id)
        self.inflight[int.from_bytes(id)][2] = 1
        self.wire.out.append(b"\x62\x02" + id)

    def tick(self, when):
        super().tick(when)
        if self.load.stopping and self.wire is not None:
            for id in list(self.heard):
                self.release(id)
            self.wire.flush()


class Subscriber(Restless):
    """Subscribes once; its session keeps that."""

    def __init__(self, load, name, topic, qos):
        super().__init__(load, name)
        self.topic, self.qos = topic, qos
        self.subscribed = asyncio.Event()

    async def connected(self, wire):
        if not self.subscribed.is_set():
            if await self.subscribe(self.topic, qos=self.qos) == [self.qos]:
                self.subscribed.set()


async def pairs(load, name, qos, count=16, rate=1000):
    """W1, W2: producers, each with a persistent subscriber of its own."""
    subscribers = [Subscriber(load, "%s-s%d" % (name, i), "%s/%d" % (name, i),
                              qos) for i in range(count)]
    await load.start(subscribers)
    producers = [(Hesitant if qos == 2 and i < 2 else Producer)(
        load, "%s-p%d" % (name, i), "%s/%d" % (name, i), qos, rate / count)
        for i in range(count)]
    for p, s in zip(producers, subscribers):
        load.expect(p.name, s.name, qos, "in-order")
    await load.start(producers)


class Member(Subscriber):
    """Of a group, which it leaves and joins again; the first one stays."""

    def __init__(self, load, group, number, topic):
        super().__init__(load, "%s/%d" % (group, number),
                         "$share/%s/%s" % (group, topic), 2)
        self.stays = number == 0

    async def connected(self, wire):
        self.load.spawn(self.come_and_go(wire))

    async def come_and_go(self, wire):
        if not self.subscribed.is_set():
            if await self.subscribe(self.topic, qos=2) != [2]:
                if wire.left is None:  # else it is for the node to end it
                    wire.transport.abort()
                return
            self.subscribed.set()
        pause = self.load.random.expovariate(1 / 8)
        if self.stays or not await self.stay(wire, pause) or self.load.stopping:
            return
        self.subscribed.clear()  # whatever becomes of it
        await self.unsubscribe(self.topic)
        if await self.stay(wire, self.load.random.expovariate(1 / 2)):
            await self.come_and_go(wire)


async def groups(load, count=3, members=4, rate=200):
    """W3: shared groups, each with two producers, of QoS 1 and 2."""
    for g in range(count):
        group, topic = "w3g%d" % g, "w3/%d" % g
        await load.start([Member(load, group, i, topic)
                          for i in range(members)])
        for qos in (1, 2):
            p = Producer(load, "w3-p%d%d" % (g, qos), topic, qos, rate / 2)
            load.expect(p.name, group, qos, "any-order")
            await load.start([p])


class Writer(Producer):
    """Sets and deletes retained messages, one at a time: at QoS 2, since a
    write that is repeated later is another write."""
    window = 1

    def __init__(self, load, name, keys, rate):
        super().__init__(load, name, None, 2, rate)
        self.keys = keys

    def produce(self):
        key = "w5/%d" % self.load.random.randrange(self.keys)
        message = self.next_message()
        delete = self.load.random.random() < 0.3
        self.write("%d w %s %s %s" % (now(), message, key,
                                      "delete" if delete else "set"))
        self.publish(key, message, 2, retain=1,
                     payload=b"" if delete else None)


class Reader(Client):
    """A new subscription is a read. That nothing is retained shows by what
    comes next: the message of a topic that always has one."""
    END = "w5/end"

    def __init__(self, load, name, keys, rate):
        super().__init__(load, name, expiry=0)
        self.keys, self.rate = keys, rate * load.pace
        self.read = 0
        self.key = self.value = None

    async def connected(self, wire):
        self.load.spawn(self.go_on_reading(wire))

    async def go_on_reading(self, wire):
        while await self.stay(wire, self.load.random.expovariate(self.rate)):
            if self.load.stopping:
                return
            self.key = "w5/%d" % self.load.random.randrange(self.keys)
            self.value, self.complete = "-", asyncio.Event()
            self.read += 1
            self.write("%d g %s:%d %s" % (now(), self.name, self.read,
                                          self.key))
            self.answers[0] = self.complete
            if await self.subscribe(self.key, self.END, qos=0) != [0, 0]:
                return wire.transport.abort()
            await asyncio.wait((wire.over, self.load.spawn(self.complete.wait())),
                               return_when=asyncio.FIRST_COMPLETED)
            if not self.complete.is_set():
                return
            await self.unsubscribe(self.key, self.END)

    def received(self, wire, when, first, topic, id, payload):
        if topic.decode() == self.key:  # retained, or written right now
            self.value = payload.partition(b" ")[0].decode() or "-"
        elif topic.decode() == self.END and not self.complete.is_set():
            self.write("%d h %s:%d %s" % (when, self.name, self.read,
                                          self.value))
            self.complete.set()
            self.answers.pop(0, None)


async def registers(load, keys=50, clients=4, rate=15):
    """W5: retained messages, written and read by way of all nodes."""
    first = Client(load, "w5-end")
    await load.start([first])
    first.publish(Reader.END, "w5-end:1", 1, retain=1)
    first.wire.flush()
    while first.inflight:
        await asyncio.sleep(0.01)
    await load.start([Writer(load, "w5-w%d" % i, keys, rate)
                      for i in range(clients)])
    await load.start([Reader(load, "w5-r%d" % i, keys, rate)
                      for i in range(clients + 2)])


class Passer(Client):
    """Subscribes and unsubscribes, without a session."""

    def __init__(self, load, name, producer):
        super().__init__(load, name, expiry=0)
        self.topic, self.producer = producer.topic, producer

    def note(self, wire, what):
        self.write("%d u %s %d %s" % (now(), self.name, wire.number, what))

    async def connected(self, wire):
        self.load.spawn(self.come_and_go(wire))

    async def come_and_go(self, wire):
        while wire is self.wire and not self.load.stopping:
            self.note(wire, "~")
            if await self.subscribe(self.topic, qos=1) != [1]:
                return wire.transport.abort()
            self.note(wire, "+")
            self.producer.hurry()  # a premature SUBACK is wrong for only milliseconds
            if not await self.stay(wire, self.load.random.uniform(2, 9)):
                return
            self.note(wire, "?")
            if await self.unsubscribe(self.topic) is None:
                return
            self.note(wire, "-")
            if not await self.stay(wire, self.load.random.uniform(0, 2)):
                return
            if self.load.random.random() < 0.3:
                self.drop()


async def passers(load, count=24, rate=100):
    """W6: a SUBACK means routed, an UNSUBACK means no more. Each has a topic of
    its own: while it is away nobody wants that."""
    producers = [Producer(load, "w6-p%d" % i, "w6/%d" % i, 1, rate / count)
                 for i in range(count)]
    await load.start(producers)
    await load.start([Passer(load, "w6-s%d" % i, producer)
                      for i, producer in enumerate(producers)])


async def forbidden(load, rate=20):
    """W9: what the fault `revoke` takes away and gives back."""
    await load.start([Subscriber(load, "w9-s", "w9/t", 1)])
    await load.start([Producer(load, "w9-p", "w9/t", 1, rate)])


class SlowReader(Client):
    """Wants everything, and does not read for seconds."""
    receive_max = 1

    async def connected(self, wire):
        # What it does not read waits at the node, not in our kernel.
        wire.transport.get_extra_info("socket").setsockopt(
            socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.load.spawn(self.subscribe("w1/#", "w2/#",
                                       qos=self.load.random.choice((0, 1))))

    def read(self, go_on):
        if self.wire is not None:
            transport = self.wire.transport
            (transport.resume_reading if go_on else transport.pause_reading)()

    def received(self, wire, when, first, topic, id, payload):
        pass  # nobody counts on it


async def slow_readers(load, count=3):
    """W10: others must not notice them. All stop at once, so that there is a
    time without them to compare with."""
    readers = [SlowReader(load, "w10-%d" % i, expiry=0) for i in range(count)]
    await load.start(readers)

    async def stop_and_go():
        while not load.stopping:
            for what in ("stop", "go"):
                await asyncio.sleep(load.random.uniform(0.5, 4))
                load.history.write("%d q %s" % (now(), what))
                for r in readers:
                    r.read(what == "go")
    load.spawn(stop_and_go())
