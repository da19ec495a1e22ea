"""$SYS: Mosquitto's tree about the node, EMQX's about all nodes and the
clients' coming and going."""
import json
import unittest

import mqtt
from harness import Cluster, wait_until

TREE = [
    "version", "uptime", "bytes/received", "bytes/sent", "clients/connected",
    "clients/disconnected", "clients/total", "clients/maximum",
    "clients/expired", "clients/active", "clients/inactive",
    "connections/socket/count", "heap/current", "heap/maximum",
    "messages/received", "messages/sent", "messages/stored",
    "publish/messages/received", "publish/messages/sent",
    "publish/messages/dropped", "publish/bytes/received",
    "publish/bytes/sent", "store/messages/count", "store/messages/bytes",
    "retained messages/count", "subscriptions/count",
    "shared_subscriptions/count",
] + ["load/%s/%dmin" % (what, m) for m in (1, 5, 15) for what in (
    "connections", "sockets", "bytes/received", "bytes/sent",
    "messages/received", "messages/sent", "publish/dropped",
    "publish/received", "publish/sent")] + ["mqtt/%s" % what for what in (
        "connect/received", "connack/sent", "publish/received",
        "publish/sent", "puback/received", "puback/sent", "pubrec/received",
        "pubrec/sent", "pubrel/received", "pubrel/sent", "pubcomp/received",
        "pubcomp/sent", "subscribe/received", "suback/sent",
        "unsubscribe/received", "unsuback/sent", "pingreq/received",
        "pingresp/sent", "disconnect/received", "disconnect/sent",
        "auth/received", "auth/sent")]


def gather(client, topics, seconds=10):
    """The last payload of each topic, when all have come."""
    seen = {}

    def complete():
        m = client.message(0.2)
        if m is not None:
            seen[m.topic] = m.payload.decode()
        return all(t in seen for t in topics)
    wait_until(complete, seconds, "missing: %r" % sorted(
        t for t in topics if t not in seen))
    return seen


class TreeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, workers=2, options=["sys_interval 1"])
        cls.cluster.__enter__()
        cls.node = cls.cluster.nodes[0]

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def test_mosquittos_tree_is_replayed_to_a_new_subscriber(self):
        for _ in range(4):  # whichever worker it is on
            c = mqtt.Client(self.node.mqtt, version=5)
            c.subscribe("$SYS/broker/#")
            wanted = ["$SYS/broker/" + t for t in TREE]
            seen = {}
            while len(seen) < len(wanted):
                m = c.message(5)
                self.assertIsNotNone(m, sorted(set(wanted) - set(seen)))
                seen.setdefault(m.topic, m)
            self.assertEqual(sorted(seen), sorted(wanted))
            self.assertTrue(all(m.retain for m in seen.values()))
            self.assertTrue(seen["$SYS/broker/version"].payload
                            .startswith(b"avocet version "))
            c.close()

    def test_values_are_counted_and_published_when_they_change(self):
        c = mqtt.Client(self.node.mqtt)
        c.subscribe(["$SYS/broker/publish/messages/received",
                     "$SYS/broker/publish/bytes/received"])
        first = gather(c, ["$SYS/broker/publish/messages/received",
                           "$SYS/broker/publish/bytes/received"])
        p = mqtt.Client(self.node.mqtt)
        for _ in range(50):
            p.publish("counted", b"x" * 10, 1)
        wanted = {"$SYS/broker/publish/messages/received": 50,
                  "$SYS/broker/publish/bytes/received": 500}
        before = {topic: int(value) for topic, value in first.items()}
        for topic, more in wanted.items():
            def reached(topic=topic, least=before[topic] + more):
                m = c.message(0.2)
                if m is not None:
                    first[m.topic] = m.payload
                return int(first[topic]) >= least
            wait_until(reached, 10, topic)

    def test_the_tree_is_not_for_plain_wildcards(self):
        c = mqtt.Client(self.node.mqtt)
        c.subscribe(["#", "+/broker/#", "+/+/version"])
        p = mqtt.Client(self.node.mqtt)
        listener = mqtt.Client(self.node.mqtt)
        listener.subscribe("$SYS/broker/uptime")
        for _ in range(3):
            self.assertIsNotNone(listener.message(5))
        p.publish("marker", "m", 1)
        self.assertEqual(c.message(5).topic, "marker")

    def test_nobody_writes_it(self):
        p = mqtt.Client(self.node.mqtt, version=5)
        self.assertIn(p.publish("$SYS/broker/version", "mine", 1).reason,
                      (0x87, 0x90))
        c = mqtt.Client(self.node.mqtt)
        c.subscribe("$SYS/broker/version")
        self.assertTrue(gather(c, ["$SYS/broker/version"])
                        ["$SYS/broker/version"].startswith("avocet"))


class EventTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, workers=2, options=["sys_interval 1"])
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def watch(self, node, what):
        c = mqtt.Client(self.cluster.nodes[node].mqtt)
        c.subscribe(what)
        return c

    def next_event(self, client, suffix):
        while True:
            m = client.message(10)
            self.assertIsNotNone(m, suffix)
            if m.topic.endswith(suffix):
                return m, json.loads(m.payload)

    def test_clients_come_and_go_in_front_of_every_node(self):
        watchers = [self.watch(n, "$SYS/brokers/+/clients/#")
                    for n in range(3)]
        name = 'guest"\\é'
        c = mqtt.Client(self.cluster.nodes[1].mqtt, name, version=5,
                        username="u", keepalive=33)
        c.subscribe("some/topic", 1)
        c.unsubscribe("some/topic")
        c.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
        for w in watchers:
            prefix = "$SYS/brokers/avocet2@127.0.0.1/clients/%s/" % name
            m, event = self.next_event(w, "%s/connected" % name)
            self.assertEqual(m.topic, prefix + "connected")
            self.assertEqual(event["clientid"], name)
            self.assertEqual(event["username"], "u")
            self.assertEqual(event["keepalive"], 33)
            self.assertEqual(event["proto_ver"], 5)
            self.assertEqual(event["ipaddress"], "127.0.0.1")
            _, event = self.next_event(w, "%s/subscribed" % name)
            self.assertEqual(event["topic"], "some/topic")
            self.assertEqual(event["subopts"]["qos"], 1)
            _, event = self.next_event(w, "%s/unsubscribed" % name)
            self.assertEqual(event["topic"], "some/topic")
            _, event = self.next_event(w, "%s/disconnected" % name)
            self.assertEqual(event["reason"], "normal")

    def test_a_group_shares_the_events(self):
        filter = "$share/g/$SYS/brokers/+/clients/+/connected"
        a = self.watch(0, filter)
        b = self.watch(2, filter)
        for i in range(6):
            mqtt.Client(self.cluster.nodes[1].mqtt, "shared%d" % i).close()
        seen = []
        for w in (a, b):
            m = w.message(5)
            while m is not None:
                seen.append(json.loads(m.payload)["clientid"])
                m = w.message(1)
        self.assertEqual(sorted(x for x in seen if x.startswith("shared")),
                         ["shared%d" % i for i in range(6)])

    def test_a_node_hears_of_the_others(self):
        c = self.watch(0, "$SYS/brokers/+/uptime")
        gather(c, ["$SYS/brokers/avocet%d@127.0.0.1/uptime" % n
                   for n in (1, 2, 3)])


if __name__ == "__main__":
    unittest.main(verbosity=2)
