"""A subscription's retained messages are current, and precede later live messages."""
import itertools
import unittest

import mqtt
import tier
from harness import Cluster
from network import CONTROL
from test_clean_sessions import publish_all, publishes

# Whether the session is clean, and the QoS of its subscription.
KINDS = list(itertools.product((True, False), (0, 1, 2)))
NUMBERS = itertools.count()


def subscribe_packet(client, filters, qos):
    body = b"".join(mqtt.text(f) + bytes([qos]) for f in filters)
    return mqtt.packet(mqtt.SUBSCRIBE, 2, client.new_id().to_bytes(2, "big") + body)


def messages(client):
    """Yields each PUBLISH, and completes the handshakes of both directions."""
    answers = {mqtt.PUBREC: mqtt.PUBREL, mqtt.PUBREL: mqtt.PUBCOMP}
    while True:
        packet = client.early.pop(0) if client.early else client.receive()
        assert packet is not None, "no message"
        if packet.kind in answers:
            client.ack(answers[packet.kind], packet.id)
        elif packet.kind == mqtt.PUBLISH:
            if packet.qos:
                client.ack(mqtt.PUBACK if packet.qos == 1 else mqtt.PUBREC, packet.id)
            yield packet


def before(client, payload):
    """The messages that precede the one with this payload."""
    return list(itertools.takewhile(lambda m: m.payload != payload, messages(client)))


class Base(unittest.TestCase):
    nodes = 1
    relayed = False

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.nodes, workers=2, relayed=cls.relayed)
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)

    def client(self, node=None, **options):
        """Successive clients connect to different nodes."""
        number = next(NUMBERS)
        node = node or self.cluster.nodes[number % self.nodes]
        client = mqtt.Client(node.mqtt, f"client{number}", timeout=30, **options)
        self.addCleanup(client.close)
        return client

    def retain(self, count, payload=b"old"):
        """Returns a new filter and its topics. The first value has QoS 0, the second 2."""
        prefix = f"values{next(NUMBERS)}"
        topics = [f"{prefix}/{i:05}" for i in range(count)]
        publisher = self.client()
        publisher.publish(topics[0], payload, 0, retain=True)
        publisher.publish(topics[1], payload, 2, retain=True)
        publish_all(publisher, ((t, payload) for t in topics[2:]), retain=True)
        return prefix + "/#", topics


class OneNode(Base):
    def check_marker(self, count):
        values, topics = self.retain(count)
        for (clean, qos), awaits in itertools.product(KINDS, (False, True)):
            with self.subTest(clean=clean, qos=qos, awaits=awaits):
                client = self.client(clean=clean)
                marker = f"marker{next(NUMBERS)}"
                if awaits:
                    client.subscribe([values, marker], qos)
                    client.publish(marker, b"end")
                else:
                    client.subscribe(marker, qos)
                    client.send(subscribe_packet(client, [values], qos)
                                + publishes(client, [(marker, b"end")], qos))
                received = sorted(m.topic for m in before(client, b"end"))
                self.assertEqual(len(received), count)
                self.assertEqual(received, topics)

    def test_a_marker_follows_900_values(self):
        self.check_marker(900)

    @tier.deep_only
    def test_a_marker_follows_10000_values(self):
        self.check_marker(10000)

    def test_a_sensors_retained_value_precedes_its_newer_ones(self):
        for clean, qos in KINDS:
            with self.subTest(clean=clean, qos=qos):
                topic = f"sensor{next(NUMBERS)}"
                node = self.cluster.nodes[-1]
                sensor, client = self.client(), self.client(node, clean=clean)
                sensor.publish(topic, b"old", 1, retain=True)
                self.client(node).subscribe(topic)  # so that the values already reach that node
                burst = publishes(sensor, [(topic, b"new")] * 50, 0)
                client.subscribe(topic, qos, wait=False)
                sensor.send(burst)
                while (first := client.receive(0.0001)) is None or first.kind == mqtt.SUBACK:
                    sensor.send(burst)
                self.assertEqual((first.payload, first.retain), (b"old", True))

    def test_the_connections_own_pipelined_value_is_current(self):
        for (clean, qos), publish_qos in itertools.product(KINDS, (0, 1, 2)):
            with self.subTest(clean=clean, qos=qos, publish_qos=publish_qos):
                topic = f"own{next(NUMBERS)}"
                client = self.client(clean=clean)
                client.send(
                    publishes(client, [(topic, b"old"), (topic, b"new")], publish_qos, True)
                    + subscribe_packet(client, [topic], qos))
                first = next(messages(client))
                self.assertEqual((first.payload, first.retain), (b"new", True))

    def test_a_value_that_is_replaced_after_the_marker_precedes_it(self):
        for clean in (True, False):
            values, topics = self.retain(1500)
            client = self.client(clean=clean)
            client.subscribe(values, 1)
            client.publish(topics[0], b"end")
            client.publish(topics[-1], b"new", retain=True)
            self.assertEqual(sorted(m.topic for m in before(client, b"end")), topics)
            self.assertEqual(before(client, b"new"), [])

    def test_a_value_that_keeps_changing_precedes_that_of_the_next_filter(self):
        for clean in (True, False) * 4:
            _, topics = self.retain(2)
            writer, client = self.client(), self.client(clean=clean)
            writer.publish(topics[0], b"new", 1, retain=True)
            updates = [(topics[0], b"new")] * 3
            writer.send(publishes(writer, updates, 0, True))
            client.subscribe(topics, 0, wait=False)
            while (first := client.receive(0.0005)) is None or first.kind == mqtt.SUBACK:
                writer.send(publishes(writer, updates, 0, True))
            self.assertEqual(first.topic, topics[0])

    def test_a_sessions_backlog_precedes_the_replay_and_an_update(self):
        backlog = [b"%d" % i for i in range(1500)]
        for last in (backlog[-1], b"update"):
            topic = f"backlog{next(NUMBERS)}"
            client, publisher = self.client(clean=False), self.client()
            client.subscribe(topic, 1)
            publish_all(publisher, ((topic, p) for p in backlog), retain=True)
            client.subscribe(topic, 1)
            if last not in backlog:
                publisher.publish(topic, last, 1, retain=True)
            received = itertools.islice(messages(client), len(backlog) + 1)
            self.assertEqual([m.payload for m in received], [*backlog, last])


class ThreeNodes(OneNode):
    nodes = 3


class Interleaving(Base):
    def test_a_slow_client_with_a_huge_replay_gets_commands(self):
        """It reads 500 values a second at most, so the replay would take a minute."""
        values, _ = self.retain(30000)
        clients = [self.client(clean=clean) for clean in (True, False)]
        for client in clients:
            client.subscribe([values, "command"], 1)
        commander = self.client()
        commander.publish("command", b"stop", 1)
        if not tier.DEEP:  # a stall ends the hold sooner than slow progress does
            commander.receive(1.2)
        for client in clients:
            for count, message in enumerate(messages(client)):
                if message.payload == b"stop":
                    break
                self.assertLess(count, 20000)
                if tier.DEEP or count > 1000:
                    commander.receive(0.002)
            self.assertTrue(next(messages(client)).retain)

    def test_each_value_comes_once_and_before_its_topics_live_message(self):
        for clean, qos in itertools.product((True, False), (0, 1)):
            with self.subTest(clean=clean, qos=qos):
                values, topics = self.retain(2000)
                client, sensor = self.client(clean=clean), self.client()
                client.subscribe(values, 1)
                live = bytes(4000)  # together more than is held
                sensor.send(publishes(sensor, ((t, live) for t in topics[::10]), qos))
                expected = {t: [b"old"] for t in topics}
                expected.update({t: [b"old", live] for t in topics[::10]})
                for message in itertools.islice(messages(client), 2200):
                    self.assertEqual(message.payload, expected[message.topic].pop(0))
                client.publish(topics[0], b"end", 1, wait=False)
                self.assertEqual(before(client, b"end"), [])

    def test_a_job_does_not_wait(self):
        values, topics = self.retain(5000)
        client = self.client()
        client.subscribe([values, "$queue/jobs"], 1)
        self.client().publish("jobs", b"job", 1)
        self.assertLess(len(before(client, b"job")), len(topics))


class LaggingNode(Base):
    nodes = 3
    relayed = True

    def test_a_value_that_another_node_has_acknowledged_is_current(self):
        leader, follower = self.cluster.leader(), self.cluster.followers()[0]
        publisher, client = self.client(leader), self.client(follower)
        publisher.publish("state", b"old", 1, retain=True)
        self.client(follower).subscribe("state")  # so the next one proposes nothing
        self.addCleanup(self.cluster.network.heal)
        self.cluster.network.rule(leader.number, follower.number, False, 0.1, (CONTROL,))
        publisher.publish("state", b"new", 1, retain=True)
        client.subscribe("state")
        first = client.message()
        self.assertEqual((first.payload, first.retain), (b"new", True))

    def lag(self, **options):
        """Returns a publisher on the leader, a client on a follower, and a function after whose
        call the follower's log is 200 ms behind."""
        leader, follower = self.cluster.leader(), self.cluster.followers()[0]
        self.addCleanup(self.cluster.network.heal)
        self.cluster.network.heal()
        return self.client(leader), self.client(follower, **options), lambda: (
            self.cluster.network.rule(leader.number, follower.number, False, 0.2, (CONTROL,)))

    def subscribe_after(self, updates, filters, older=None, qos=1, **options):
        """Publishes (topic, payload) as retained values, which are all acknowledged before the
        SUBSCRIBE packets. Returns what the client then gets: (topic, payload, retain)."""
        prefix = f"values{next(NUMBERS)}/"
        publisher, client, fall_behind = self.lag(**options)
        if older:
            client.subscribe(prefix + older, qos)
        fall_behind()
        publish_all(publisher, ((prefix + t, p) for t, p in updates), retain=True)
        client.send(b"".join(subscribe_packet(client, [prefix + f], qos) for f in filters))
        for _ in filters:
            client.suback()
        client.subscribe(prefix + "end/end")
        publisher.publish(prefix + "end/end", b"end", 1, retain=True)
        return [(m.topic.removeprefix(prefix), m.payload, m.retain) for m in before(client, b"end")]

    def test_a_value_that_was_replaced_before_the_subscribe_is_not_sent(self):
        updates = [("a", b"old"), ("b", b"only"), ("a", b"older"), ("a", b"new")]
        for clean, qos in (True, 0), (True, 1), (False, 0), (False, 1):
            with self.subTest(clean=clean, qos=qos):
                self.assertCountEqual(self.subscribe_after(updates, ["+"], qos=qos, clean=clean),
                                      [("a", b"new", True), ("b", b"only", True)])

    def test_a_value_that_was_deleted_before_the_subscribe_is_not_sent(self):
        updates = [("gone", b"old"), ("back", b"old"), ("gone", b""), ("back", b""),
                   ("back", b"new")]
        got = self.subscribe_after(updates, ["+"])
        self.assertEqual([m for m in got if m != ("gone", b"", False)], [("back", b"new", True)])

    def test_each_new_subscription_gets_only_the_current_value(self):
        got = self.subscribe_after([("a", b"old"), ("a", b"new")], ["a", "+"])
        self.assertEqual(got, [("a", b"new", True)] * 2)

    def test_an_older_subscription_still_gets_the_replaced_value(self):
        got = self.subscribe_after([("a", b"old"), ("a", b"new")], ["a"], older="+")
        self.assertEqual(got, [("a", b"old", False), ("a", b"new", False), ("a", b"new", True)])

    @tier.deep_only
    def test_an_older_subscription_does_not_wait_for_a_frozen_follower(self):
        values, topics = self.retain(3)
        client, frozen = self.client(self.cluster.leader()), self.cluster.followers()[0]
        client.subscribe("older")
        frozen.pause()
        self.addCleanup(frozen.resume)
        client.send(subscribe_packet(client, [values], 0)
                    + publishes(client, [("older", b"end")], 0))
        client.suback()
        self.assertEqual([m.topic for m in client.take_early()], [*topics, "older"])


if __name__ == "__main__":
    unittest.main()
