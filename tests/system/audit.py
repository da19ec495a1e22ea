"""Publishers and persistent subscribers that keep an account: every message
acknowledged to a publisher must reach every subscriber, at QoS 2 exactly once,
whatever happens to the nodes meanwhile. Clients reconnect to any node."""
import collections
import random
import threading
import time

import mqtt


class LostSession(Exception):
    pass


class Reconnecting(threading.Thread):
    """A client with a persistent session that survives its connections."""

    def __init__(self, audit, client_id):
        super().__init__(daemon=True)
        self.audit = audit
        self.client_id = client_id
        self.client = None
        self.reconnects = 0
        self.known = False  # the broker answered once: it has the session
        self.random = random.Random(client_id)
        self.error = None

    def connect(self):
        while not self.audit.ended():
            port = self.random.choice(self.audit.ports)
            try:
                self.client = mqtt.Client(port, self.client_id, clean=False,
                                          timeout=5, host=self.audit.host)
                if self.client.connack.reason == 0:
                    self.connected()
                    return True
                self.client.close()
            except (OSError, AssertionError, mqtt.Closed):
                pass
            time.sleep(0.1)
        return False

    def connected(self):
        if self.known and not self.client.connack.present:
            raise LostSession(self.client_id)
        self.known = True
        self.reconnects += 1

    def run(self):
        try:
            while not self.finished() and self.connect():
                try:
                    self.work()
                except (mqtt.Closed, OSError):
                    self.client.close()
                    time.sleep(0.05)
            if self.client:
                self.client.close()
        except BaseException as e:  # shown by the audit
            self.error = e


class Publisher(Reconnecting):
    """Keeps up to `window` messages unfinished; after a reconnect it sends them
    again, in order, as [MQTT-4.4.0-1] asks."""

    def __init__(self, audit, number, qos, rate, window=1):
        super().__init__(audit, "pub-%d-%s" % (number, audit.name))
        self.number, self.qos, self.rate = number, qos, rate
        self.window = window
        self.acked = []
        self.sequence = 0
        self.unfinished = {}  # id -> [payload, received, began]
        self.next_id = 0
        self.stalls = []

    def finished(self):
        return self.audit.stopping.is_set() and not self.unfinished

    def work(self):
        for id, (payload, received, _) in self.unfinished.items():
            if received:
                self.client.ack(mqtt.PUBREL, id)
            else:
                self.send(id, payload, True)
        due = time.monotonic()
        while not self.finished():
            now = time.monotonic()
            room = len(self.unfinished) < self.window and \
                not self.audit.stopping.is_set()
            if room and now >= due:
                due = max(due + 1 / self.rate, now - 1)
                self.begin(now)
            elif self.unfinished:
                self.receive(min(5, max(0, due - now)) if room else 5)
            else:
                time.sleep(due - now)

    def begin(self, now):
        self.sequence += 1
        self.next_id = self.next_id % 65535 + 1
        payload = "%d:%d" % (self.number, self.sequence)
        self.unfinished[self.next_id] = [payload, False, now]
        self.send(self.next_id, payload, False)

    def send(self, id, payload, dup):
        self.client.publish(self.audit.topic, payload, self.qos, wait=False,
                            id=id, dup=dup)

    def receive(self, seconds):
        p = self.client.receive(seconds)
        now = time.monotonic()
        if p is None:
            if now - next(iter(self.unfinished.values()))[2] > 5 and \
                    seconds > 1:
                raise mqtt.Closed("no acknowledgement in 5 s")
        elif p.kind == mqtt.PUBREC and p.id in self.unfinished:
            self.unfinished[p.id][1] = True
            self.client.ack(mqtt.PUBREL, p.id)
        elif p.kind in (mqtt.PUBACK, mqtt.PUBCOMP) and \
                p.id in self.unfinished:
            payload, _, began = self.unfinished.pop(p.id)
            self.stalls.append(now - began)
            self.acked.append(payload)


class Subscriber(Reconnecting):
    def __init__(self, audit, number, qos):
        super().__init__(audit, "sub-%d-%s" % (number, audit.name))
        self.qos = qos
        self.got = collections.Counter()
        self.last = {}  # publisher -> sequence
        self.disordered = 0
        self.held = set()  # QoS 2 packet ids received, not released
        self.subscribed = threading.Event()
        self.total = 0

    def finished(self):
        return self.audit.drained.is_set()

    def work(self):
        c = self.client
        if not self.subscribed.is_set():
            reasons = c.subscribe(self.audit.topic, self.qos)
            assert reasons == [self.qos], reasons
            self.subscribed.set()
            for p in c.take_early():
                self.take(c, p)
        while not self.finished():
            p = c.receive(0.5)
            if p is not None:
                self.take(c, p)

    def take(self, c, p):
        if p.kind == mqtt.PUBLISH:
            if p.qos == 2:
                if p.id not in self.held:
                    self.held.add(p.id)
                    self.count(p)
                c.ack(mqtt.PUBREC, p.id)
            else:
                self.count(p)
                c.ack(mqtt.PUBACK, p.id)
        elif p.kind == mqtt.PUBREL:
            self.held.discard(p.id)
            c.ack(mqtt.PUBCOMP, p.id)

    def count(self, p):
        message = p.payload.decode()
        publisher, sequence = message.split(":")
        if message not in self.got:
            self.disordered += int(sequence) < self.last.get(publisher, 0)
            self.last[publisher] = int(sequence)
        self.got[message] += 1
        self.total += 1


class Side:
    """What publishers, or subscribers, have in common: for those who make an
    account of their own."""
    host = "127.0.0.1"

    def __init__(self, ports, name, topic, seconds=120):
        self.ports, self.name, self.topic = ports, name, topic
        self.stopping, self.drained = threading.Event(), threading.Event()
        self.deadline = time.monotonic() + seconds

    def ended(self):
        return time.monotonic() > self.deadline


class Audit:
    host = "127.0.0.1"

    def __init__(self, ports, qos1=16, qos2=16, subscribers=16, rate=1000,
                 name="a", deadline=600, window=1):
        self.ports, self.name = ports, name
        self.topic = "audit/" + name
        self.stopping, self.drained = threading.Event(), threading.Event()
        self.deadline = time.monotonic() + deadline
        each = rate / (qos1 + qos2)
        self.publishers = [Publisher(self, i, 1 if i < qos1 else 2, each,
                                     window)
                           for i in range(qos1 + qos2)]
        self.subscribers = [Subscriber(self, i, 2)
                            for i in range(subscribers)]

    def ended(self):
        return time.monotonic() > self.deadline

    def start(self):
        for s in self.subscribers:
            s.start()
        for s in self.subscribers:
            assert s.subscribed.wait(30), "a subscriber cannot subscribe"
        for p in self.publishers:
            p.start()

    def finish(self, seconds=60):
        """Stops publishing, waits for everything to arrive, returns the
        account."""
        self.stopping.set()
        end = time.monotonic() + seconds
        for p in self.publishers:
            p.join(max(0, end - time.monotonic()))
        acked = [m for p in self.publishers for m in p.acked]
        want = set(acked)
        while time.monotonic() < end and \
                any(len(s.got) < len(want) for s in self.subscribers):
            time.sleep(0.1)
        time.sleep(1)
        self.drained.set()
        for s in self.subscribers:
            s.join(10)
        for t in self.publishers + self.subscribers:
            if t.error is not None:
                raise t.error
        qos2 = {m for p in self.publishers if p.qos == 2 for m in p.acked}
        lost = sum(len(want - set(s.got)) for s in self.subscribers)
        doubled = sum(n - 1 for s in self.subscribers
                      for m, n in s.got.items() if n > 1 and m in qos2)
        again = sum(n - 1 for s in self.subscribers
                    for m, n in s.got.items() if n > 1 and m not in qos2)
        return {
            "acknowledged": len(acked),
            "unfinished": sum(len(p.unfinished) for p in self.publishers),
            "delivered": sum(s.total for s in self.subscribers),
            "lost": lost,
            "doubled_qos2": doubled,
            "repeated_qos1": again,
            "out_of_order": sum(s.disordered for s in self.subscribers),
            "longest_stall_s": round(max(
                (x for p in self.publishers for x in p.stalls), default=0), 2),
            "reconnects": sum(t.reconnects - 1 for t in
                              self.publishers + self.subscribers),
        }
