"""Readers that join a stream during the run, fall behind and catch up. judge_streams.py compares
what they received with what the stream holds at the end."""
import asyncio
import itertools

from client import CONNECT, DISCONNECT, PUBLISH, SUBACK, packet, text
from history import now
from workloads import Producer, Subscriber
from workloads_steps import parse_delivery

STREAM = "w15"
PATH = "/api/v5/stream/" + STREAM
# Retention must delete nothing, even when a clock jumps by ten years.
DEFINITION = {"name": STREAM, "topic_filter": "w15/#", "data_retention_period": "3660d",
              "limits": {"max_shard_message_bytes": "64MiB"}}
TOPICS = {"w15-p1": "w15/1", "w15-p2": "w15/2"}  # the digit is the producer's QoS
# The pauses between new readers grow, so that a long round does not collect hundreds.
FIRST_PAUSE_S, PAUSE_GROWTH = 1, 1.3
ABSENT_SHARE, LONGEST_ABSENCE_S = 0.5, 4
CLEAN_SESSION = 0x02


class Reader(Subscriber):
    """A persistent MQTT 5.0 session. It stays away before some connects, and so falls behind."""
    every_s = 8

    def __init__(self, load, name, subscription, offsets):
        super().__init__(load, name, subscription, 1)
        self.offsets = offsets  # the highest `ts` values that any reader has seen, in order

    async def connect(self, node=None):
        random = self.load.random
        if self.subscribed.is_set() and not self.load.stopping and random.random() < ABSENT_SHARE:
            await asyncio.sleep(random.uniform(0, LONGEST_ABSENCE_S))
        return await super().connect(node)

    async def connected(self, wire):
        await super().connected(wire)
        if not self.subscribed.is_set() and wire.left is None:
            wire.transport.abort()

    def owed(self):
        return super().owed() + (not self.subscribed.is_set())

    def take(self, wire, when, first, body):
        super().take(wire, when, first, body)
        if wire is not self.latest:
            return
        _, _, properties, payload = parse_delivery(body)
        ts = properties.get("ts")
        self.write("%d m %s %s %s" % (when, self.name, payload.partition(" ")[0], ts or "-"))
        if ts is not None and (not self.offsets or int(ts) > self.offsets[-1]):
            self.offsets.append(int(ts))


class Reader311(Reader):
    """The same with MQTT 3.1.1. It converts packets from and to those of the MQTT 5.0 client."""
    is_clean = False  # of the last CONNECT; only a clean session ends a persistent one

    def connect_packet(self):
        self.is_clean = self.finished
        flags = CLEAN_SESSION if self.is_clean else 0
        return packet(CONNECT, 0, text("MQTT") + bytes([4, flags, 0, 60]) + text(self.name))

    def accepted(self, wire, when, body):
        if self.is_clean:
            wire.foreknown = "0"
        super().accepted(wire, when, body)

    def request(self, kind, id, body):
        return packet(kind, 2, id.to_bytes(2) + body)

    def handle(self, wire, when, first, body):
        if first >> 4 in (PUBLISH, SUBACK):
            at = 2 if first >> 4 == SUBACK else 4 + int.from_bytes(body[:2])
            body = body[:at] + b"\0" + body[at:]  # no properties
        super().handle(wire, when, first, body)

    def move(self):
        self.drop()  # I8 expects the reason code of a takeover, which this version lacks

    def leave(self, end_session=False):
        if self.wire is not None and not self.wire.transport.is_closing():
            self.ended = end_session and self.is_clean
            self.wire.out.append(packet(DISCONNECT, 0, b""))
            self.wire.flush()
            self.wire.transport.close()


# The protocol of each client of a new reader, whether it starts at a timestamp, and its filter.
READERS = [([Reader], False, None),
           ([Reader311], False, None),
           ([Reader, Reader311, Reader], False, None),
           ([Reader], True, None),
           ([Reader311], True, None),
           ([Reader], True, "w15/2"),
           ([Reader311, Reader], True, None)]


def add_reader(load, number, offsets):
    kinds, from_timestamp, topic = READERS[number % len(READERS)]
    offset = "earliest"
    if from_timestamp and offsets:  # that of a message, or just after it
        offset = load.random.choice(offsets) + load.random.randrange(2)
    name = "w15-r%d" % number
    subscription = "$stream/%s;offset=%s%s" % (STREAM, offset, "/" + topic if topic else "")
    load.history.write("%d n %s %s %s" % (now(), name, offset, topic or "-"))
    if len(kinds) == 1:
        load.spawn(kinds[0](load, name, subscription, offsets).live())
        return
    for i, kind in enumerate(kinds):
        member = kind(load, "%s/%d" % (name, i), "$share/%s/%s" % (name, subscription), offsets)
        load.spawn(member.live())


async def add_readers(load):
    offsets = []
    for number in itertools.count():
        due = now() + FIRST_PAUSE_S * PAUSE_GROWTH ** number * 1e6
        while now() < due and not load.stopping:
            await asyncio.sleep(0.1)
        if load.stopping:
            return
        add_reader(load, number, offsets)


async def readers(load, rate=60):
    """W15: producers at QoS 1 and 2 fill a stream, and new readers keep joining."""
    await load.start([Producer(load, name, topic, int(name[-1]), rate / len(TOPICS))
                      for name, topic in TOPICS.items()])
    load.spawn(add_readers(load))


# ---- the operator's view, over HTTP

def create(node):
    """Replaces the stream of the previous round. True if it has succeeded."""
    return node.api(PATH, "DELETE")[0] in (204, 404) and \
        node.api("/api/v5/streams", "POST", DEFINITION)[0] < 300


def get(node, path):
    status, body = node.api(PATH + path)
    if status != 200:
        raise OSError("GET %s%s: %d %s" % (PATH, path, status, body))
    return body


def is_read(node):
    """Every reader has finished every message."""
    return get(node, "")["status"]["max_lag"] == 0


def stored(node):
    """The stream's content, as pairs of `ts` and message."""
    rows, query = [], ""
    while True:
        page = get(node, "/messages?payload=plain&limit=1000" + query)
        rows += [[int(row["ts"]), row["payload"].partition(" ")[0]] for row in page["data"]]
        if not page["meta"]["hasnext"]:
            return rows
        query = "&cursor=%s" % page["meta"]["cursor"]
