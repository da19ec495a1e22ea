"""Clean sessions and groups in memory: they receive every acknowledged message, or
they are disconnected."""
import itertools
import json
import signal
import struct
import unittest

import mqtt
from ctl import ctl
from harness import Cluster, wait_until

QUOTA_EXCEEDED = 0x97


def publishes(client, messages, qos=1, retain=False):
    """Encodes (topic, payload) pairs as one burst."""
    return b"".join(
        mqtt.packet(mqtt.PUBLISH, qos << 1 | retain,
                    mqtt.text(topic) +
                    (struct.pack(">H", client.new_id()) if qos else b"") +
                    (b"\0" if client.version == 5 else b"") + payload)
        for topic, payload in messages)


def publish_all(client, messages, retain=False):
    """Publishes at QoS 1, and checks that each message is accepted."""
    messages = iter(messages)
    while burst := list(itertools.islice(messages, 2500)):
        client.send(publishes(client, burst, retain=retain))
        for _ in burst:
            assert client.expect(mqtt.PUBACK).reason < 0x80


def receive(client, count):
    """Acknowledges all messages of one read together."""
    got = []
    while len(got) < count:
        burst = [client.expect(mqtt.PUBLISH)]
        while len(got) + len(burst) < count and (p := client.take()):
            burst.append(p)
        client.send(b"".join(b"\x40\x02" + struct.pack(">H", p.id)
                             for p in burst if p.qos))
        got += burst
    return got


def payloads(packets):
    return [p.payload for p in packets]


def numbers(count):
    return [b"%d" % i for i in range(count)]


def metric(node, name):
    return node.api("/api/v5/metrics")[1][0][name]


class Base(unittest.TestCase):
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.nodes, workers=2)
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.node = cls.cluster.nodes[0]
        ctl(cls.node, "groups", "set", "$share/g", "durable=false")

    def client(self, node=0, name="", **kwargs):
        client = mqtt.Client(self.cluster.nodes[node].mqtt, name, timeout=30,
                             **kwargs)
        self.addCleanup(client.close)
        return client

    def subscriber(self, topic, qos=1, node=0, **kwargs):
        client = self.client(node, **kwargs)
        self.assertEqual(client.subscribe(topic, qos), [qos])
        self.assertEqual(client.take_early(), [])
        return client


class Bursts(Base):
    nodes = 3

    def test_four_publishers_and_a_subscriber_on_another_node(self):
        subscriber = self.subscriber("burst/+", node=1)
        publishers = [self.client() for _ in range(4)]
        for i, p in enumerate(publishers):
            p.send(publishes(p, [("burst/%d" % i, n) for n in numbers(2500)]))
        got = receive(subscriber, 10000)
        for i in range(4):
            self.assertEqual(
                payloads(p for p in got if p.topic == "burst/%d" % i),
                numbers(2500))

    def test_100000_messages_wait_for_a_subscriber_and_for_a_group(self):
        readers = [self.subscriber("wait", node=1),
                   self.subscriber("$share/g/wait", node=2)]
        sent = [n.ljust(128) for n in numbers(100000)]
        publish_all(self.client(), (("wait", n) for n in sent))
        for reader in readers:
            self.assertEqual(payloads(receive(reader, len(sent))), sent)

    def test_delayed_messages_that_are_due_in_the_same_second(self):
        readers = [self.subscriber("due", node=1),
                   self.subscriber("$queue/due", node=2)]
        publish_all(self.client(),
                    (("$delayed/1/due", n) for n in numbers(5000)))
        for reader in readers:
            self.assertCountEqual(payloads(receive(reader, 5000)),
                                  numbers(5000))

    def test_a_publisher_beyond_receive_maximum_stays_connected(self):
        subscriber = self.subscriber("loop", node=1)
        publish_all(self.client(version=5), (("loop", n) for n in numbers(500)))
        self.assertEqual(payloads(receive(subscriber, 500)), numbers(500))

    def test_subscribe_follows_the_same_clients_retained_publish(self):
        for i, qos in enumerate((0, 1) * 10):
            client = self.client(i % 3)
            topic = "order/%d" % i
            client.send(publishes(client, [(topic, b"x")], qos, retain=True) +
                        mqtt.packet(mqtt.SUBSCRIBE, 2,
                                    b"\0\x09" + mqtt.text(topic) + b"\0"))
            if qos:
                client.expect(mqtt.PUBACK)
            client.expect(mqtt.SUBACK)
            self.assertTrue(client.message().retain)
            client.ping()

    def test_unsubscribe_follows_the_same_clients_retained_publish(self):
        client = self.subscriber("leaving", 0)
        client.send(publishes(client, [("leaving", b"x")], 0, retain=True) +
                    mqtt.packet(mqtt.UNSUBSCRIBE, 2,
                                b"\0\x09" + mqtt.text("leaving")))
        self.assertEqual(client.message().payload, b"x")
        client.expect(mqtt.UNSUBACK)


class NodeFailure(Base):
    nodes = 3

    def test_wills_and_events_of_3000_devices_reach_monitors(self):
        monitor = self.subscriber("state/+")
        events = self.subscriber(
            "$SYS/brokers/avocet3@127.0.0.1/clients/+/disconnected", 0, node=1)
        for node in self.cluster.nodes:  # each knows the names of the others
            node.api("/api/v5/nodes")
        devices = [self.client(2, connect=False) for _ in range(3000)]
        for device, n in zip(devices, numbers(3000)):
            device.send(mqtt.packet(
                mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\x04\x0e\0\0" +
                mqtt.text(n) + mqtt.text(b"state/" + n) + mqtt.text(n)))
        for device in devices:
            self.assertEqual(device.sock.recv(4), b"\x20\x02\0\0")
        self.cluster.nodes[2].kill()
        self.assertCountEqual(payloads(receive(monitor, 3000)), numbers(3000))
        lost = [json.loads(p) for p in payloads(receive(events, 3000))]
        self.assertCountEqual([e["clientid"].encode() for e in lost],
                              numbers(3000))
        self.assertEqual({e["reason"] for e in lost}, {"node_down"})


class Groups(Base):
    def test_a_message_goes_to_the_member_that_can_take_it(self):
        self.subscriber("$share/g/size", version=5,
                        properties=b"\x27" + struct.pack(">I", 100))
        large = self.subscriber("$share/g/size")
        publish_all(self.client(), [("size", bytes(200))] * 100)
        self.assertEqual(len(receive(large, 100)), 100)  # also when it is full


class Shutdown(Base):
    def test_a_stopping_node_waits_for_jobs_in_flight(self):
        member = self.subscriber("$share/g/job", version=5)
        self.client().publish("job", "x", 1)
        job = member.message(ack=False)
        self.node.process.send_signal(signal.SIGTERM)
        self.assertIsNone(member.receive(0.5))
        member.ack(mqtt.PUBACK, job.id)
        self.assertEqual(member.expect(mqtt.DISCONNECT).reason, 0x8B)
        member.close()
        self.assertEqual(self.node.process.wait(20), 0)


class Replay(Base):
    def retain(self, prefix, count, payload):
        publish_all(self.client(), (("%s/%05d" % (prefix, i), payload)
                                    for i in range(count)), retain=True)

    def test_updates_during_a_replay_arrive_and_are_the_last_word(self):
        for qos in (0, 1):
            prefix = "state%d" % qos
            self.retain(prefix, 3000, b"old".ljust(4000))
            subscriber = self.subscriber(prefix + "/#", qos)
            updated = ["%s/%05d" % (prefix, i) for i in range(0, 3000, 150)]
            publish_all(self.client(), ((t, b"new") for t in updated), True)
            state = {}
            while len(state) < 3000 or any(state[t] != b"new" for t in updated):
                message = subscriber.message()
                state[message.topic] = message.payload
            subscriber.ping()

    def test_a_replay_larger_than_every_buffer_waits_for_its_reader(self):
        self.retain("large", 150, bytes(300000))
        readers = [self.subscriber("large/#", 0), self.subscriber("large/#", 1),
                   self.subscriber("large/#", 0, name="kept", clean=False)]
        for reader in readers:
            self.assertEqual(len({p.topic for p in receive(reader, 150)}), 150)

    def test_a_long_replay_takes_little_queue_space(self):
        self.retain("many", 70000, b"x")
        reader = self.subscriber("many/#", name="paced")
        first = reader.message(ack=False)
        row = self.node.api("/api/v5/clients/paced")[1]
        self.assertLess(row["mqueue_len"], 1000)
        reader.ack(mqtt.PUBACK, first.id)
        topics = {p.topic for p in [first] + receive(reader, 69999)}
        self.assertEqual(len(topics), 70000)

    def test_unsubscribe_ends_a_replay(self):
        self.retain("ended", 5000, b"x")
        reader = self.subscriber("ended/#")
        reader.send(mqtt.packet(mqtt.UNSUBSCRIBE, 2,
                                b"\0\x09" + mqtt.text("ended/#")))
        count = 0
        while (p := reader.receive(0.5)) is not None:
            if p.kind == mqtt.PUBLISH:
                reader.ack(mqtt.PUBACK, p.id)
                count += 1
        self.assertLess(count, 1500)


class SlowSubscribers(Base):
    def test_a_subscriber_beyond_its_limit_is_disconnected(self):
        for topic in ("full", "$share/g/full"):
            name = "stuck" + topic[0]
            stuck = self.subscriber(topic, version=5, name=name, receive_max=1)
            publisher = self.client()
            for _ in range(140):
                publisher.publish("full", bytes(1 << 20), 1)
            stuck.expect(mqtt.PUBLISH)
            self.assertEqual(stuck.expect(mqtt.DISCONNECT).reason,
                             QUOTA_EXCEEDED)

            def logged():
                with open(self.node.log) as log:
                    return 'queue="%s"' % name in log.read()
            wait_until(logged, 10, "the discard is logged")
        self.assertEqual(metric(self.node, "client.closed.queue_full"), 2)


if __name__ == "__main__":
    unittest.main()
