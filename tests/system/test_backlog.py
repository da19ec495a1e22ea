"""Persistent sessions and durable groups lose no acknowledged message, at
default settings and with backlogs on disk."""
import time
import unittest

import mqtt
import tier
from consumers import Crowd, publish_all
from harness import Cluster, bulk_options, wait_until


def payloads(count, size=0, start=0):
    return [b"%d".ljust(size) % n for n in range(start, start + count)]


def subscribe_and_leave(node, client_id, topic, qos=1):
    client = mqtt.Client(node.mqtt, client_id, clean=False)
    client.subscribe(topic, qos)
    client.disconnect()


def counter(cluster, name):
    return sum(node.api("/api/v5/nodes/avocet%d@127.0.0.1/metrics" % node.number)[1][name]
               for node in cluster.nodes if node.alive())


class Base(unittest.TestCase):
    def setUp(self):
        self.crowd = Crowd()
        self.addCleanup(self.crowd.close)


class DefaultsTest(Base):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, options=bulk_options()))
        cls.nodes = cls.cluster.nodes

    def test_an_absent_subscriber_gets_everything(self):
        subscribe_and_leave(self.nodes[0], "absent", "absent/#")
        sent = payloads(3000)
        publish_all(self.nodes[1].mqtt, "p", "absent/x", sent, window=20)
        consumer = self.crowd.join_group(self.nodes[2].mqtt, "absent", "absent/#", clean=False)
        self.crowd.wait(len(sent))
        self.assertEqual(consumer.got, sent)

    @tier.deep_only
    def test_one_unacknowledged_message_does_not_stop_a_long_backlog(self):
        subscribe_and_leave(self.nodes[0], "forgetful", "long")
        sent = payloads(70000)
        publish_all(self.nodes[1].mqtt, "p", "long", sent, window=1000)
        client = mqtt.Client(self.nodes[2].mqtt, "forgetful", clean=False, keepalive=0, timeout=30)
        self.addCleanup(client.close)
        first = client.message(ack=False)
        for payload in sent[1:]:
            message = client.message(30)
            self.assertEqual(message and message.payload, payload)
            self.assertNotEqual(message.id, first.id)
        client = mqtt.Client(self.nodes[0].mqtt, "forgetful", clean=False, timeout=30)
        self.addCleanup(client.close)
        again = client.message()
        self.assertEqual((again.id, again.payload), (first.id, sent[0]))

    def test_time_outs_that_are_due_together_all_arrive(self):
        port = self.nodes[0].mqtt
        session = self.crowd.join_group(port, "shop", "due/#", clean=False)
        member = self.crowd.join_group(port, "worker", "$queue/due/#")
        sent = payloads(5000)
        topic = "$delayed/%d/due/x" % (time.time() + 4)
        publish_all(self.nodes[1].mqtt, "p", topic, sent, window=20)
        wait_until(lambda: len(session.got) == len(member.got) == len(sent), 60, "all time-outs")
        self.assertEqual(session.got, sent)
        self.assertCountEqual(member.got, sent)

    def test_a_backlog_beyond_the_head_survives_the_leader(self):
        subscribe_and_leave(self.nodes[0], "large", "large")
        subscribe_and_leave(self.nodes[0], "member", "$share/large/large")
        sent = payloads(1200, 32768)
        publish_all(self.nodes[1].mqtt, "p", "large", sent, window=20)
        self.assertGreater(counter(self.cluster, "backlog.written"), 1000)
        leader = self.cluster.leader()
        leader.kill()
        self.addCleanup(leader.wait_serving)
        self.addCleanup(leader.start)
        port = self.cluster.leader().mqtt
        session = self.crowd.join_group(port, "large", "large", clean=False)
        member = self.crowd.join_group(port, "member", "$share/large/large", clean=False)
        wait_until(lambda: len(session.got) == len(member.got) == len(sent), 60, "both backlogs")
        self.assertTrue(session.got == sent and member.got == sent)


class SmallHeadsTest(Base):
    def test_a_single_node_replays_refills_after_a_crash(self):
        with Cluster(1, options=["max_queue_head_messages 8"]) as cluster:
            node = cluster.nodes[0]
            subscribe_and_leave(node, "once", "t", qos=2)
            sent = payloads(600, 300)
            publish_all(node.mqtt, "p", "t", sent[:300], qos=2, window=20)
            self.assertEqual(node.terminate(), 0)  # these are read from the store
            node.start()
            node.wait_serving()
            publish_all(node.mqtt, "p", "t", sent[300:], qos=2, window=20)
            consumer = self.crowd.join_group(node.mqtt, "once", "t", qos=2, clean=False)
            self.crowd.wait(100)
            node.kill()
            self.crowd.remove(consumer)
            node.start()
            node.wait_serving()
            consumer.connect(node.mqtt)
            self.crowd.wait(len(sent))
            self.assertEqual(consumer.got, sent)


class BoundTest(Base):
    def test_a_full_session_is_named_and_its_publisher_is_told(self):
        with Cluster(1, options=["max_backlog_bytes 100000"]) as cluster:
            node = cluster.nodes[0]
            subscribe_and_leave(node, "abandoned", "t")
            client = mqtt.Client(node.mqtt, "p", version=5)
            reasons = []
            for payload in payloads(12, 10000):
                client.publish("t", payload, 1, wait=False)
                reasons.append(client.expect(mqtt.PUBACK).reason)
            self.assertEqual(reasons, [0] * 9 + [0x97] * 3)
            self.assertEqual(counter(cluster, "delivery.dropped.backlog_full"), 3)
            wait_until(lambda: "abandoned" in node.tail(), 5, "a log line with the queue's name")
            device = mqtt.Client(node.mqtt)  # MQTT 3 would repeat a refused message for ever
            for qos in (1, 2):
                device.publish("t", "x" * 10000, qos)
            self.assertEqual(counter(cluster, "delivery.dropped.backlog_full"), 5)

    def test_a_persistent_qos_2_publisher_is_told_and_may_reuse_its_packet_id(self):
        with Cluster(1, options=["max_queued_messages 1"]) as cluster:
            node = cluster.nodes[0]
            subscribe_and_leave(node, "absent", "t", 2)
            node.wait_offline("absent", 10)
            publisher = mqtt.Client(node.mqtt, "p", version=5, clean=False, expiry=60)
            self.addCleanup(publisher.close)
            self.assertEqual(publisher.publish("t", "kept", 2, id=7).reason, 0)
            self.assertEqual(publisher.publish("t", "missed", 2, id=7).reason, 0x97)
            reader = mqtt.Client(node.mqtt, "reader")
            self.addCleanup(reader.close)
            reader.subscribe("t", 2)
            self.assertEqual(publisher.publish("t", "again", 2, id=7).reason, 0)
            self.assertEqual(reader.message().payload, b"again")

    def test_a_full_group_disconnects_an_mqtt_3_publisher_without_puback(self):
        with Cluster(1, options=["shared_group $share/g/t max_messages=2"]) as cluster:
            node = cluster.nodes[0]
            wait_until(lambda: node.api("/api/v5/shared_groups")[1]["data"], 5, "the group")
            client = mqtt.Client(node.mqtt, "p")
            client.publish("t", b"1", 1)
            client.publish("t", b"2", 1)
            with self.assertRaises(mqtt.Closed):
                client.publish("t", b"3", 1)


if __name__ == "__main__":
    unittest.main()
