"""Generates short programs in the language of twin.py, with these additions:

    connect NAME ... node=N    the node, modulo their number
    connect|sub|pub ... nowait the next step does not wait for the answer
    pub ... large              the payload is padded to 300 kB
    serve NAME QOS             NAME answers each message on ask/X with one on reply/X
    events NAME ID             NAME subscribes to the $SYS events of a client id

A payload is the message's number. `kill` and `bye` do not wait for the broker. The filters of a
client never overlap, so each delivery belongs to one subscription.
"""
import random

ACTORS = ("a", "b", "c")
TOPICS = ("t/1", "t/2", "t/3")


class Generator:
    """Each motif is a habit of real programs. Motifs share their clients and topics."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.steps = []
        self.online = set()
        self.persistent = {name for name in (*ACTORS, "watcher") if self.chance(0.3)}
        self.filters = {}  # by client
        self.wills = {}  # the topic, by client
        self.usual_qos = self.random.choice((0, 0, 1, 1, 1, 2))
        self.haste = self.random.choice((0.5, 0.9, 1))
        self.may_be_large = self.chance(0.1)

    def chance(self, probability):
        return self.random.random() < probability

    def qos(self):
        return self.usual_qos if self.chance(0.7) else self.random.choice((0, 0, 1, 1, 2))

    def add(self, *words, wait=True):
        hurries = not wait and self.chance(self.haste)
        self.steps.append(" ".join([str(w) for w in words if w != ""] + ["nowait"] * hurries))

    def connect(self, name, will=None):
        words = [f"node={self.random.randrange(3)}", f"v={self.random.choice((4, 5))}"]
        if name in self.persistent:
            words += ["keep", "expiry=600"]
        else:
            self.filters.pop(name, None)
        if will:
            words.append(f"will={will}:{self.qos()}" + ":retain" * self.chance(0.4))
        self.add("connect", name, *words, wait=self.chance(0.8))
        self.wills[name] = will
        self.online.add(name)

    def need(self, name):
        if name not in self.online:
            self.connect(name, self.random.choice(TOPICS) if self.chance(0.2) else None)

    def leave(self, name, verb):
        self.add(verb, name)
        self.online.remove(name)

    def subscribe(self, name, topic_filter, wait=False, qos=None):
        self.need(name)
        taken = self.filters.setdefault(name, set())
        covered = set(TOPICS) if topic_filter == "t/+" else {topic_filter.rpartition("job/")[2]}
        if not taken & covered:
            taken |= covered
            self.add("sub", name, topic_filter, self.qos() if qos is None else qos, wait=wait)

    def publish(self, name, topic, retain=False, wait=False, qos=None):
        self.need(name)
        large = self.may_be_large and self.chance(0.3)
        self.may_be_large &= not large  # a second one would exceed the bytes that await a replay
        self.add("pub", name, topic, self.qos() if qos is None else qos, "retain" * retain,
                 "large" * large, wait=wait)

    def start_service(self):
        if "service" not in self.online:
            self.subscribe("service", "ask/+", wait=True)
            self.add("serve", "service", self.qos())

    def request(self, name):
        self.start_service()
        self.subscribe(name, f"reply/{name}")
        self.publish(name, f"ask/{name}", retain=self.chance(0.1))

    def resumed_request(self, _):
        self.start_service()
        self.persistent.add("device")
        self.subscribe("device", "reply/device", wait=True)
        if self.chance(0.8):
            self.leave("device", self.random.choice(("bye", "kill")))
            self.add("wait", self.random.choice((0, 0.02, 0.2)))
        self.connect("device")
        self.publish("device", "ask/device")

    def own_job(self, name):
        topic = f"job/{len(self.steps)}"
        self.subscribe(name, self.random.choice(("$queue/", "$share/g/")) + topic)
        self.publish(name, topic)

    def snapshot(self, name):
        self.need("loader")
        for i in range(600 if self.chance(0.01) else self.random.choice((1, 3, 30))):
            self.add("pub", "loader", f"values/{i}", 1, "retain", "nowait" * (i % 16 != 15))
        self.publish("loader", "values/last", retain=True, wait=True, qos=1)
        for topic_filter in self.random.sample(("values/+", f"marker/{name}"), 2):
            self.subscribe(name, topic_filter)
        self.publish(name, f"marker/{name}")

    def sensor(self, name):
        topic = self.random.choice(TOPICS)
        self.publish("sensor", topic, retain=True, wait=True)
        self.subscribe(name, self.random.choice((topic, "t/+")))
        for _ in range(self.random.randint(1, 5)):
            self.publish("sensor", topic, retain=self.chance(0.2))
            self.add("wait", self.random.choice((0, 0.001, 0.02)))

    def burst(self, name):
        for _ in range(self.random.randint(2, 6)):
            self.publish(name, self.random.choice(TOPICS), retain=self.chance(0.25))

    def states_and_events(self, name):
        state, *events = self.random.sample(TOPICS, len(TOPICS))
        for _ in range(self.random.randint(1, 6)):
            self.publish(name, state, retain=True)
            for _ in range(self.random.randint(1, 2)):
                self.publish(name, self.random.choice(events))

    def archived_burst(self, name):
        self.persistent.add("archive")
        self.subscribe("archive", self.random.choice(TOPICS), wait=True, qos=1)
        if self.chance(0.5):
            self.leave("archive", "bye")
        self.burst(name)

    def last_words(self, name):
        if name not in self.online or not self.wills[name]:
            self.connect(name, self.random.choice(TOPICS))
        topic = self.wills[name]
        self.publish(name, topic, retain=self.chance(0.2))
        if self.chance(0.8):
            self.leave(name, "kill")
        if name in self.online or self.chance(0.3):
            self.connect(name, topic)
            self.publish(name, topic, retain=self.chance(0.2))

    def visit(self, name):
        self.subscribe(name, self.random.choice(TOPICS))
        self.burst(name)
        self.leave(name, self.random.choice(("bye", "kill")))

    def program(self):
        self.subscribe("watcher", "t/+", wait=True)
        if self.chance(0.5):
            self.add("events", "watcher", ACTORS[0])
        motifs = (self.request, self.resumed_request, self.own_job, self.snapshot, self.sensor,
                  self.burst, self.states_and_events, self.archived_burst, self.last_words,
                  self.visit, self.connect)
        for motif in self.random.choices(motifs, k=self.random.randint(2, 4)):
            motif(self.random.choices(ACTORS, (4, 2, 1))[0])
        return "; ".join(self.steps)


def generate(seed):
    return Generator(seed).program()
