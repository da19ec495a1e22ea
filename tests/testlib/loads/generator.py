"""Describes a load, and draws one from a seed.

One connection, the publisher, sends an opening and then repeats a pattern of packets."""
import dataclasses
import random

# Kinds of packet.
TRANSIENT = "transient"
RETAINED = "retained"
MARKED = "retained on a transient topic"
QUEUED = "queued"
DELAYED = "delayed"  # fires during the load
TIMEOUT = "time-out"  # has a name, and does not fire
STEP = "step"  # cancels the time-out that precedes it in its repetition, if there is one
SUBSCRIBE = "subscribe"  # to a new reply topic

# Kinds of subscriber.
PLAIN, PERSISTENT, GROUP, SLOW = "plain", "persistent", "group", "slow"
SLOW_BYTES_PER_S = 16_000_000

# How the publisher ends. With the last two, it closes its socket right after its last packet.
STAYS, DISCONNECTS, CLOSES = "stays connected", "sends DISCONNECT and closes", "closes"

PLACES = ("the leader", "the first follower", "the second follower")


@dataclasses.dataclass(frozen=True)
class Setting:
    """The delays between the nodes are one way."""
    nodes: int
    log_ms: int = 0
    mesh_ms: int = 0
    sync_ms: int = 0

    @property
    def counts_commits(self):
        """Whether a commit takes much longer than anything else that a message waits for."""
        return self.log_ms + self.sync_ms > 0 and self.mesh_ms <= self.log_ms

    def __str__(self):
        links = f", log delay {self.log_ms} ms, mesh delay {self.mesh_ms} ms"
        return (f"3 nodes{links}" if self.nodes > 1 else "1 node") + f", sync {self.sync_ms} ms"


ONE, SLOW_DISK = Setting(1), Setting(1, sync_ms=10)
THREE, NEAR, FAR = Setting(3), Setting(3, 4, 4, 4), Setting(3, 8, 8)
SLOW_LOG, SLOW_MESH = Setting(3, 8, 0), Setting(3, 2, 15)
SETTINGS = {ONE: 1, SLOW_DISK: 3, THREE: 1, NEAR: 4, FAR: 4, SLOW_LOG: 1, SLOW_MESH: 1}


@dataclasses.dataclass(frozen=True)
class Item:
    """`count` packets of one kind. Messages take `topics` topics in turn."""
    kind: str
    qos: int = 0
    count: int = 1
    size: int = 32
    topics: int = 1

    def __str__(self):
        if self.kind == SUBSCRIBE:
            return SUBSCRIBE
        return (f"{self.count} x {self.kind} (QoS {self.qos}, {self.size} B"
                + (f", {self.topics} topics)" if self.topics > 1 else ")"))


@dataclasses.dataclass(frozen=True)
class Subscriber:
    """A group has two consumers, on `place` and on the next node."""
    kind: str = PLAIN
    place: int = 0
    qos: int = 1
    reads_all: bool = True  # otherwise only the transient topics
    in_memory: bool = False  # a group with durable=false


@dataclasses.dataclass(frozen=True)
class Load:
    """Without `rate` and `prefetch`, all repetitions are sent as one burst."""
    setting: Setting
    pattern: tuple
    repetitions: int
    subscribers: tuple
    opening: tuple = ()
    rate: int = 0  # repetitions a second
    prefetch: int = 0  # the publisher consumes jobs, and sends the pattern before each PUBACK
    completes_jobs: bool = False  # with its step, whose answer the job's PUBACK then awaits
    place: int = 0  # of the publisher, in PLACES
    version: int = 5
    persistent: bool = False
    aliases: bool = False
    dollar_topics: bool = False
    awaits_suback: bool = False  # before the rest of that repetition; others go on meanwhile
    replies: bool = False  # the first subscriber answers the message after each SUBSCRIBE
    unsubscribes: bool = False  # after each reply
    ending: str = STAYS
    bridge: str = ""  # "out": the subscribers are on a remote broker; "in": the publisher is
    name: str = ""  # its seed, or its name in cases.py

    def total(self, measure):
        """The sum of measure(item) over all packets."""
        def of(items):
            return sum(item.count * measure(item) for item in items)
        return of(self.opening) + self.repetitions * of(self.pattern)

    @property
    def bytes(self):
        return self.total(lambda item: item.size)

    def has(self, *kinds):
        return any(item.kind in kinds for item in self.opening + self.pattern)

    @property
    def is_paced_by_subscriber(self):
        """Whether "Slow subscribers" pause this publisher for as long as they need."""
        return (len(self.subscribers) == 1 and self.subscribers[0].kind == SLOW
                and not self.has(SUBSCRIBE, QUEUED))

    @property
    def is_paced_across_nodes(self):
        return (self.is_paced_by_subscriber
                and (self.subscribers[0].place - self.place) % self.setting.nodes != 0)

    def __str__(self):
        def where(place):
            return f" on {PLACES[place]}" if self.setting.nodes > 1 else ""

        traits = [text for text, applies in (
            ("MQTT 5.0" if self.version == 5 else "MQTT 3.1.1", True),
            ("persistent session", self.persistent), ("topic aliases", self.aliases),
            ("topics under $aws", self.dollar_topics), ("awaits each SUBACK", self.awaits_suback),
            ("gets replies", self.replies), ("unsubscribes after each", self.unsubscribes),
            ("completes each job with its step", self.completes_jobs),
            (self.ending, True)) if applies]
        pace = (f"{self.rate} a second" if self.rate else
                f"one for each job, with prefetch={self.prefetch}" if self.prefetch else
                "in one burst")
        lines = [f"load {self.name}: {self.setting}",
                 f"publisher{where(self.place)}: " + ", ".join(traits)]
        if self.bridge:
            lines.append(f"through a bridge, direction {self.bridge}")
        if self.opening:
            lines.append("opening: " + "; ".join(map(str, self.opening)))
        lines.append(f"{self.repetitions} repetitions, {pace}: "
                     + "; ".join(map(str, self.pattern)))
        lines += [f"{s.kind} subscriber{where(s.place)}: QoS {s.qos}, "
                  + ("all topics" if s.reads_all else "transient topics")
                  + ", durable=false" * s.in_memory for s in self.subscribers]
        return "\n  ".join(lines)


def thinned(pattern, count):
    return tuple(dataclasses.replace(item, count=min(item.count, count)) for item in pattern)


class Draw(random.Random):
    """Each shape is a method. It draws every dimension that its purpose does not fix."""

    def weighted(self, weights):
        return self.choices(list(weights), list(weights.values()))[0]

    def chance(self, probability):
        return self.random() < probability

    def item(self, kind, usual_qos):
        if kind == SUBSCRIBE:
            return Item(kind, 1)
        qos = usual_qos if self.chance(0.8) else self.randrange(3)
        if kind in (QUEUED, DELAYED, TIMEOUT, STEP):
            qos = max(qos, 1)
        count, topics = 1, self.weighted({1: 3, 40: 1})
        if kind == TRANSIENT:
            count, topics = self.weighted(
                {(1, 1): 6, (1, 40): 1, (3, 3): 2, (20, 1): 1, (20, 40): 3})
        return Item(kind, qos, count, self.weighted({32: 4, 1000: 1}), topics)

    def pattern(self, kinds=None):
        kinds = kinds or {RETAINED: 7, MARKED: 1, QUEUED: 4, DELAYED: 1, TIMEOUT: 2, STEP: 2,
                          SUBSCRIBE: 6, TRANSIENT: 1}
        chosen = [self.weighted(kinds) for _ in range(self.weighted({1: 5, 2: 4, 3: 2}))]
        chosen = list(dict.fromkeys(chosen))
        if chosen == [SUBSCRIBE] or self.chance(0.85):
            chosen.append(TRANSIENT)
        if self.chance(0.4):
            self.shuffle(chosen)
        qos = self.weighted({0: 5, 1: 5, 2: 1})
        return tuple(self.item(kind, qos) for kind in chosen)

    def subscriber(self, kind):
        return Subscriber(kind, self.randrange(3), self.weighted({0: 2, 1: 3, 2: 1}),
                          kind != GROUP and self.chance(0.7))

    def base(self, pattern, repetitions, **fields):
        others = self.weighted({(): 5, (GROUP,): 4, (PLAIN,): 1, (PERSISTENT,): 1})
        version = self.weighted({4: 1, 5: 2})
        drawn = dict(setting=self.weighted(SETTINGS), place=self.randrange(3), version=version,
                     subscribers=tuple(map(self.subscriber, (PLAIN, *others))),
                     persistent=self.chance(0.15), aliases=version == 5 and self.chance(0.35),
                     dollar_topics=self.chance(0.15))
        return Load(pattern=pattern, repetitions=repetitions, **{**drawn, **fields})

    def with_requests(self, load):
        kinds = [item.kind for item in load.pattern]
        if SUBSCRIBE not in kinds[:-1]:
            return load
        replies = kinds[kinds.index(SUBSCRIBE) + 1] == TRANSIENT and self.chance(0.6)
        return dataclasses.replace(load, replies=replies, unsubscribes=replies and self.chance(0.4),
                                   awaits_suback=load.rate > 0 and self.chance(0.5))

    def steady(self):
        pattern = self.pattern()
        if any(item.qos == 2 for item in pattern):  # the broker's Receive Maximum limits the rate
            pattern = thinned(pattern, 3)
        rate = self.choice((150, 200, 300) if sum(i.count for i in pattern) < 10 else (100, 150))
        return self.with_requests(self.base(pattern, rate * 2 // 3, rate=rate))

    def burst(self):
        pattern = self.pattern()
        repetitions = min(self.choice((100, 300, 1000)), 4000 // sum(i.count for i in pattern))
        return self.with_requests(self.base(pattern, repetitions))

    def large(self):
        pattern = list(thinned(self.pattern(), 1))
        at = self.choice([n for n, item in enumerate(pattern) if item.kind != SUBSCRIBE])
        size = self.choice((20_000, 70_000, 300_000))
        pattern[at] = dataclasses.replace(pattern[at], size=size, topics=1)
        return self.with_requests(self.base(tuple(pattern), min(100, 5_000_000 // size),
                                            rate=self.choice((0, 0, 50))))

    def jobs(self):
        pattern = self.pattern({RETAINED: 3, QUEUED: 5, STEP: 3, TIMEOUT: 1, SUBSCRIBE: 1})
        load = self.base(thinned(pattern, 3), 120, prefetch=self.weighted({1: 3, 4: 1}), version=5)
        if load.has(STEP) and self.chance(0.5):
            return dataclasses.replace(load, prefetch=40, completes_jobs=True)
        return load

    def visit(self):
        """It fits into the broker's socket buffer, so a TCP reset discards none of it.

        QoS 2 would need the publisher to stay."""
        pattern = tuple(dataclasses.replace(item, qos=min(item.qos, 1), size=32)
                        for item in thinned(self.pattern(), 3))
        return self.base(pattern, self.choice((1, 3, 30)),
                         ending=self.choice((DISCONNECTS, CLOSES)))

    def upload(self):
        """Only the opening is answered, because an answer resets a closed socket."""
        qos = self.randrange(2)
        opening = tuple(Item(self.weighted({RETAINED: 4, QUEUED: 1, SUBSCRIBE: 1}) if qos else
                             RETAINED, self.choice((0, qos)), topics=2)
                        for _ in range(self.randint(1, 3)))
        opening = tuple(item if item.kind == RETAINED else dataclasses.replace(item, qos=1)
                        for item in opening)
        size = self.choice((200, 1000, 10_000))
        pattern = (Item(TRANSIENT, 0, 10, size, self.choice((1, 40))),)
        if self.chance(0.3):
            pattern += (Item(RETAINED),)
        return self.base(pattern, self.choice((200_000, 600_000)) // (10 * size), opening=opening,
                         ending=self.weighted({DISCONNECTS: 2, CLOSES: 1}))

    def slow(self):
        """Only a publisher that must be paced sends more than may wait for its subscriber."""
        qos, size = self.weighted({0: 1, 1: 3}), self.choice((10_000, 30_000, 100_000))
        stored = self.weighted({RETAINED: 4, MARKED: 1, STEP: 1, TIMEOUT: 1})
        pattern = (Item(TRANSIENT, qos, self.choice((5, 20)), size, self.choice((1, 40))),
                   Item(stored, qos if stored in (RETAINED, MARKED) else 1))
        load = self.base(pattern, 1)
        slow = Subscriber(SLOW, load.place, qos, self.chance(0.5))
        subscribers = self.weighted({(slow,): 4, (load.subscribers[0], slow): 1,
                                     (dataclasses.replace(slow, place=(load.place + 1) % 3),): 4})
        load = dataclasses.replace(load, subscribers=subscribers)
        total = 30_000_000 if load.is_paced_by_subscriber else 6_000_000
        return dataclasses.replace(load, repetitions=total // load.bytes)

    def bridged(self):
        """The bridge's window limits the messages for each commit."""
        pattern = thinned(self.pattern({RETAINED: 4, MARKED: 1, QUEUED: 2}), 3)
        rate = self.choice((0, 100))
        return self.base(pattern, 60 if rate else 100, rate=rate, dollar_topics=False,
                         subscribers=(self.subscriber(PLAIN),), bridge=self.choice(("in", "out")))


SHAPES = {Draw.steady: 34, Draw.burst: 22, Draw.large: 6, Draw.jobs: 11, Draw.visit: 7,
          Draw.upload: 8, Draw.slow: 6, Draw.bridged: 6}


def generate(seed):
    draw = Draw(seed)
    load = draw.weighted(SHAPES)(draw)
    subscribers = tuple(dataclasses.replace(s, in_memory=s.kind == GROUP and draw.chance(0.5))
                        for s in load.subscribers)
    return dataclasses.replace(load, subscribers=subscribers, name=str(seed))
