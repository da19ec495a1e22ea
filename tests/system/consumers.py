"""Members of shared groups, all served by one thread: they acknowledge at once,
late, or never, and note what they got."""
import collections
import select
import threading
import time

import mqtt
from harness import wait_until


class Consumer:
    def __init__(self, crowd, port, client_id, filters, qos=1, delay=0,
                 **options):
        self.crowd, self.id, self.delay = crowd, client_id, delay
        self.filters, self.qos, self.options = filters, qos, options
        self.got = []
        self.held = set()  # QoS 2 packet ids received, not released
        self.due = 0  # when the next late acknowledgement may go
        self.connect(port)

    def connect(self, port):
        """Also again, with a persistent session."""
        c = mqtt.Client(port, self.id, **self.options)
        assert c.connack.reason == 0, c.connack.reason
        if not c.connack.present:
            reasons = c.subscribe(self.filters, self.qos)
            assert all(r < 0x80 for r in reasons), reasons
            for p in c.take_early():
                self.take(c, p)
        self.client = c
        p = c.take()  # what came with the last answer
        while p is not None:
            self.take(c, p)
            p = c.take()
        self.crowd.add(self)

    def leave(self):
        """Says good-bye."""
        self.crowd.remove(self)
        self.client.disconnect()

    def die(self):
        self.crowd.remove(self)
        self.client.close()

    def take(self, c, p):
        if p.kind == mqtt.PUBREL:
            self.held.discard(p.id)
            c.ack(mqtt.PUBCOMP, p.id)
        elif p.kind == mqtt.PUBLISH:
            if p.qos != 2 or p.id not in self.held:
                self.got.append(p.payload)
            if p.qos == 2:
                self.held.add(p.id)
            if p.qos and self.delay is not None:
                self.acknowledge(c, mqtt.PUBACK if p.qos == 1 else mqtt.PUBREC,
                                 p.id)

    def acknowledge(self, c, kind, id):
        if not self.delay:
            c.ack(kind, id)
            return
        self.due = max(self.due, time.monotonic()) + self.delay
        self.crowd.later.append((self.due, self, c, kind, id))


class Crowd(threading.Thread):
    def __init__(self):
        super().__init__(daemon=True)
        self.lock = threading.RLock()
        self.consumers = {}  # by socket
        self.everybody = []
        self.later = []
        self.ending = False
        self.error = None
        self.start()

    def join_group(self, port, client_id, filters, **options):
        return Consumer(self, port, client_id, filters, **options)

    def add(self, consumer):
        with self.lock:
            self.consumers[consumer.client.sock] = consumer
            if consumer not in self.everybody:
                self.everybody.append(consumer)

    def remove(self, consumer):
        with self.lock:
            self.consumers.pop(consumer.client.sock, None)

    def run(self):
        while not self.ending:
            with self.lock:
                socks = list(self.consumers)
            try:
                ready = select.select(socks, [], [], 0.02)[0] if socks else ()
            except (OSError, ValueError):  # a consumer has left meanwhile
                with self.lock:
                    self.consumers = {s: c for s, c in self.consumers.items()
                                      if s.fileno() >= 0}
                continue
            if not socks:
                time.sleep(0.01)
            for sock in ready:
                with self.lock:
                    consumer = self.consumers.get(sock)
                    if consumer is not None:
                        self.serve(consumer)
            with self.lock:
                self.acknowledge_late()

    def serve(self, consumer):
        try:
            p = consumer.client.receive(1)
            while p is not None:
                consumer.take(consumer.client, p)
                p = consumer.client.take()
        except (mqtt.Closed, OSError) as e:  # its node is gone
            print(f"consumer {consumer.id!r} of {consumer.filters} lost its connection: {e}",
                  flush=True)
            self.remove(consumer)
        except Exception as e:
            self.error = e
            self.remove(consumer)

    def acknowledge_late(self):
        now = time.monotonic()
        ready = [x for x in self.later if x[0] <= now]
        self.later = [x for x in self.later if x[0] > now]
        for _, consumer, client, kind, id in ready:
            if consumer.client is client:
                try:
                    client.ack(kind, id)
                except mqtt.Closed:
                    pass

    def messages(self):
        with self.lock:
            return [m for c in self.everybody for m in c.got]

    def wait(self, count, seconds=30):
        """For so many different messages; returns how often each came."""
        try:
            wait_until(lambda: len(set(self.messages())) >= count, seconds,
                       "%d messages" % count)
        except AssertionError:
            got = self.messages()
            raise AssertionError("%d of %d messages came: %s" % (
                len(set(got)), count,
                [(c.id, len(c.got)) for c in self.everybody])) from None
        if self.error is not None:
            raise self.error
        return collections.Counter(self.messages())

    def close(self):
        self.ending = True
        self.join(5)
        for c in self.everybody:
            c.client.close()


def publish_all(port, client_id, topic, payloads, qos=1, window=50):
    """Each acknowledged before it returns; a few at a time."""
    c = mqtt.Client(port, client_id, timeout=30)
    left = list(reversed(list(payloads)))
    open_ids = set()
    while left or open_ids:
        while left and len(open_ids) < window:
            open_ids.add(c.publish(topic, left.pop(), qos, wait=False))
        if qos == 0:
            open_ids.clear()
            continue
        p = c.receive()
        assert p is not None, "no acknowledgement"
        assert p.reason < 0x80, p.reason
        if p.kind == mqtt.PUBREC:
            c.ack(mqtt.PUBREL, p.id)
        else:
            open_ids.discard(p.id)
    c.disconnect()
