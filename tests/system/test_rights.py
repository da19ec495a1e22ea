"""Every path by which a message is published or delivered, against a right that
is there, is not there, or is taken away while the message is on its way. Three
nodes with the same ACL file; who publishes, who reads and who looks on are
different users on different nodes."""
import os
import signal
import unittest

import mqtt
from harness import Cluster, wait_until

DENIED = 0x87


class Rights:
    """The ACL file of all nodes: `write` and `read` are about topic t/#."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.path = os.path.join(cluster.dir, "acl")
        self.write(True, True)

    def write(self, may_write, may_read):
        lines = ["user watcher", "topic readwrite #", "topic read $SYS/#",
                 "user writer", "topic readwrite own/#",
                 "user reader", "topic readwrite own/#"]
        if may_write:
            lines.insert(lines.index("user writer") + 1, "topic write t/#")
        if may_read:
            lines.append("topic read t/#")
        with open(self.path + ".new", "w") as f:
            f.write("\n".join(lines) + "\n")
        os.rename(self.path + ".new", self.path)

    def set(self, may_write=True, may_read=True):
        self.write(may_write, may_read)
        for node in self.cluster.nodes:
            if node.alive():
                self.reload(node)

    def reload(self, node):
        before = self.reloads(node)
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: self.reloads(node) > before, 10,
                   "node %d reloads\n%s" % (node.number, node.tail()))

    @staticmethod
    def reloads(node):
        with open(node.log, errors="replace") as f:
            return f.read().count("configuration reloaded")


class RightsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.rights = Rights(cls.cluster)
        cls.cluster.options.append("acl_file " + cls.rights.path)
        for node in cls.cluster.nodes:
            node.write_config(cls.cluster.nodes)
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.rights.set()
        self.serial = 0
        self.clients = []

    def tearDown(self):
        for c in self.clients:
            try:
                c.close()
            except (OSError, mqtt.Closed):
                pass  # the test ended it already

    def client(self, user, node, name="", **how):
        self.serial += 1
        name = name or "%s-%s-%d" % (self.id().split(".")[-1][:40], user,
                                     self.serial)
        c = mqtt.Client(self.cluster.nodes[node].mqtt, name, username=user,
                        version=how.pop("version", 5), **how)
        self.clients.append(c)
        return c

    def topic(self, name):
        return "t/%s/%s" % (self.id().split(".")[-1], name)

    def next_is(self, client, marker, expected=()):
        """`client` gets the expected payloads and the marker, and nothing else.
        The marker has another publisher, so it may arrive first."""
        seen, marked = [], False
        while not marked or len(seen) < len(expected):
            m = client.message(10)
            self.assertIsNotNone(m, "after %r" % seen)
            if m.payload == marker.encode():
                marked = True
            else:
                seen.append(m.payload.decode())
        self.assertEqual(sorted(seen), sorted(expected))

    def mark(self, topic="own/marker", marker="marker"):
        p = self.client("watcher", 2)
        p.publish(topic, marker, 1)

    def denied_count(self):
        return sum(n.api("/api/v5/metrics?aggregate=false")[1][0]
                   ["delivery.dropped.denied"]
                   for n in self.cluster.nodes if n.alive())

    # ---- publishing
    def test_a_publish_is_judged_at_entry(self):
        for qos in (0, 1, 2):
            for retain in (False, True):
                for may in (True, False):
                    with self.subTest(qos=qos, retain=retain, may=may):
                        self.publish_once(qos, retain, may)

    def publish_once(self, qos, retain, may):
        self.rights.set(may_write=may)
        w = self.client("watcher", 1)
        w.subscribe(["t/#", "own/marker"], 1)
        p = self.client("writer", 0)
        topic = self.topic("%d%d%d" % (qos, retain, may))
        answer = p.publish(topic, "x", qos, retain=retain)
        if qos:
            self.assertEqual(answer.reason, 0 if may else DENIED)
        p.publish("own/marker", "marker", 1)
        seen = []
        for _ in range(10):
            m = w.message(5)
            if m.topic == "own/marker":
                break
            if m.topic == topic:
                seen.append(m.payload)
        # The marker has another topic and QoS, so it may arrive first.
        while may and not seen and (m := w.message(10)) is not None:
            if m.topic == topic:
                seen.append(m.payload)
        self.assertEqual(seen, [b"x"] if may else [])
        if retain:
            late = self.client("watcher", 2)
            late.subscribe([topic, "own/marker"], 1)
            self.mark()
            self.next_is(late, "marker", ["x"] if may else [])

    def test_a_connected_publisher_loses_its_right(self):
        p = self.client("writer", 0)
        topic = self.topic("x")
        self.assertIn(p.publish(topic, "1", 1).reason, (0, 0x10))
        self.rights.set(may_write=False)
        self.assertEqual(p.publish(topic, "2", 1).reason, DENIED)
        self.rights.set()
        self.assertIn(p.publish(topic, "3", 1).reason, (0, 0x10))

    def test_a_will_is_judged_at_connect(self):
        self.rights.set(may_write=False)
        with self.assertRaises((AssertionError, mqtt.Closed)):
            c = self.client("writer", 0, will={"topic": self.topic("w"),
                                               "payload": "will"})
            self.assertEqual(c.connack.reason, 0)

    def will(self, revoke, **how):
        topic = self.topic("w%d" % revoke)
        w = self.client("watcher", 1)
        w.subscribe([topic, "own/marker"], 1)
        c = self.client("writer", 0, expiry=300,
                        will=dict({"topic": topic, "payload": "will",
                                   "qos": 1}, **how))
        return topic, w, c

    def test_a_will_is_judged_when_it_is_due(self):
        for revoke in (False, True):
            with self.subTest(revoke=revoke):
                self.rights.set()
                topic, w, c = self.will(revoke)
                denied = self.denied_count()
                self.rights.set(may_write=not revoke)
                c.sock.close()
                if revoke:
                    wait_until(lambda: self.denied_count() > denied, 10,
                               "the will is dropped and counted")
                    self.mark()
                    self.next_is(w, "marker")
                else:
                    self.assertEqual(w.message(10).payload, b"will")

    def test_a_delayed_will_is_judged_when_it_is_due(self):
        for revoke in (False, True):
            with self.subTest(revoke=revoke):
                self.rights.set()
                topic, w, c = self.will(revoke, delay=2)
                denied = self.denied_count()
                c.sock.close()
                self.rights.set(may_write=not revoke)
                if revoke:
                    wait_until(lambda: self.denied_count() > denied, 10,
                               "the will is dropped and counted")
                    self.mark()
                    self.next_is(w, "marker")
                else:
                    self.assertEqual(w.message(10).payload, b"will")

    def test_a_delayed_message_is_judged_when_it_fires(self):
        for version in (4, 5):
            for revoke in (False, True):
                with self.subTest(version=version, revoke=revoke):
                    self.delayed_once(version, revoke)

    def delayed_once(self, version, revoke):
        self.rights.set()
        topic = self.topic("d%d%d" % (version, revoke))
        w = self.client("watcher", 1)
        w.subscribe([topic, "own/marker"], 1)
        p = self.client("writer", 0, version=version)
        answer = p.publish("$delayed/2/" + topic, "late", 1)
        self.assertEqual(answer.reason, 0)
        denied = self.denied_count()
        self.rights.set(may_write=not revoke)
        if revoke:
            wait_until(lambda: self.denied_count() > denied, 10,
                       "the message is dropped and counted")
            self.mark()
            self.next_is(w, "marker")
        else:
            self.assertEqual(w.message(10).payload, b"late")

    def test_a_delayed_message_is_judged_at_entry(self):
        self.rights.set(may_write=False)
        p = self.client("writer", 0)
        answer = p.publish("$delayed/1/" + self.topic("d"), "late", 1)
        self.assertEqual(answer.reason, DENIED)

    def test_qos_2_that_was_begun_is_finished_and_not_begun_again(self):
        topic = self.topic("q2")
        w = self.client("watcher", 1)
        w.subscribe([topic, "own/marker"], 2)
        p = self.client("writer", 0, name="begun", expiry=300, clean=False)
        p.publish(topic, "once", 2, wait=False, id=7)
        self.assertEqual(p.expect(mqtt.PUBREC).reason, 0)
        p.sock.close()
        self.rights.set(may_write=False)
        p = self.client("writer", 2, name="begun", expiry=300, clean=False)
        self.assertTrue(p.connack.present)
        p.publish(topic, "once", 2, wait=False, id=7, dup=True)
        answer = p.expect(mqtt.PUBREC)
        if answer.reason < 0x80:
            p.ack(mqtt.PUBREL, 7)
            self.assertEqual(p.expect(mqtt.PUBCOMP).id, 7)
        self.mark()
        self.next_is(w, "marker", ["once"])

    # ---- delivering
    def deliver(self, name, may, node, retained=False):
        """A subscriber with or without the right to read; what it gets."""
        topic = self.topic(name)
        p = self.client("watcher", 0)
        r = self.client("reader", node)
        if retained:
            p.publish(topic, "x", 1, retain=True)
        self.rights.set(may_read=may)
        r.subscribe([topic, "own/marker"], 1)
        if not retained:
            p.publish(topic, "x", 1)
            p.publish(topic, "y", 0)
        self.mark()
        early = [m.payload.decode() for m in r.take_early()]
        expected = (["x"] if retained else ["x", "y"]) if may else []
        for e in early:
            expected.remove(e)
        self.next_is(r, "marker", expected)

    def test_a_live_message_is_judged_here_and_on_another_node(self):
        for node in (0, 1):
            for may in (True, False):
                with self.subTest(node=node, may=may):
                    self.deliver("l%d%d" % (node, may), may, node)

    def test_a_retained_message_is_judged_when_it_is_replayed(self):
        for node in (0, 1):
            for may in (True, False):
                with self.subTest(node=node, may=may):
                    self.deliver("r%d%d" % (node, may), may, node, True)

    def test_a_connected_subscriber_loses_its_right(self):
        topic = self.topic("x")
        for node in (0, 1):
            for durable in (False, True):
                with self.subTest(node=node, durable=durable):
                    self.rights.set()
                    r = self.client("reader", node,
                                    expiry=300 if durable else 0)
                    r.subscribe([topic, "own/marker"], 1)
                    p = self.client("watcher", 0)
                    p.publish(topic, "1", 1)
                    self.assertEqual(r.message(10).payload, b"1")
                    self.rights.set(may_read=False)
                    p.publish(topic, "2", 1)
                    self.mark()
                    self.next_is(r, "marker")

    def test_queued_messages_are_judged_when_they_are_delivered(self):
        for may in (True, False):
            for node in (0, 1):
                with self.subTest(may=may, node=node):
                    self.queued_once(may, node)

    def queued_once(self, may, node):
        self.rights.set()
        name = "queued-%d-%d" % (may, node)
        topic = self.topic(name)
        r = self.client("reader", 0, name=name, expiry=300, clean=False)
        r.subscribe([topic, "own/marker"], 2)
        r.close()
        p = self.client("watcher", 1)
        for qos in (1, 2):
            p.publish(topic, "q%d" % qos, qos)
        self.rights.set(may_read=may)
        r = self.client("reader", node, name=name, expiry=300, clean=False)
        self.assertTrue(r.connack.present)
        self.mark()
        self.next_is(r, "marker", ["q1", "q2"] if may else [])

        def drained():
            r.message(0.05)  # answers what is left of QoS 2
            status, c = self.cluster.nodes[node].api("/api/v5/clients/" + name)
            return status == 200 and c["mqueue_len"] == 0 \
                and c["inflight_cnt"] == 0
        wait_until(drained, 5, "nothing is left for the session")

    def test_who_comes_with_anothers_client_id_reads_by_its_own_rights(self):
        topic = self.topic("private")
        s = self.client("reader", 0, "borrowed", clean=False, expiry=100)
        self.assertEqual(s.subscribe([topic, "own/marker"], 1), [1, 1])
        s.disconnect()
        self.client("watcher", 1).publish(topic, "secret", 1)
        self.mark()
        thief = self.client("writer", 2, "borrowed", clean=False, expiry=0)
        self.assertTrue(thief.connack.present)
        self.next_is(thief, "marker")

    def test_a_group_gives_to_members_that_may_read(self):
        for share in ("$share/g%s/", "$queue/"):
            for node in (0, 1):
                with self.subTest(share=share, node=node):
                    self.group_once(share, node)

    def test_a_group_that_keeps_messages_passes_them_to_who_may_have_them(self):
        """One member may read, those on the other nodes may not."""
        for qos in (1, 2):
            self.rights.set()
            topic = self.topic("kept%d" % qos)
            w = self.client("watcher", 2, expiry=60, clean=False)
            others = [self.client("reader", 0, expiry=60, clean=False),
                      self.client("reader", 1)]
            for c in (w, *others):
                self.assertEqual(c.subscribe("$share/kept/" + topic, qos), [qos])
            self.rights.set(may_read=False)
            p = self.client("watcher", 0)
            for i in range(30):
                p.publish(topic, str(i), qos)
            got = [w.message(10) for _ in range(30)]
            self.assertNotIn(None, got)
            self.assertEqual(sorted(int(m.payload) for m in got),
                             list(range(30)))
            for c in others:
                self.assertIsNone(c.message(0.1))
            w.disconnect()

    def group_once(self, share, node):
        self.rights.set()
        topic = self.topic("g%d%d" % (node, len(share)))
        prefix = share % node if "%s" in share else share
        without = self.client("reader", node)
        self.assertEqual(without.subscribe([prefix + topic, "own/marker"], 1), [1, 1])
        self.rights.set(may_read=False)
        able = self.client("watcher", 2)
        able.subscribe([prefix + topic, "own/marker"], 1)
        p = self.client("watcher", 0)
        for i in range(6):
            p.publish(topic, "%d" % i, 1)
        self.mark()
        self.next_is(without, "marker")
        got = []
        while len(got) < 6:
            m = able.message(10)
            self.assertIsNotNone(m, got)
            if m.topic == topic:
                got.append(m.payload)
        self.assertEqual(sorted(got), [b"%d" % i for i in range(6)])

    # ---- the API
    def test_the_api_publishes_what_a_client_could(self):
        node = self.cluster.nodes[0]
        for topic in ("$SYS/broker/version", "$share/g/t", "$queue/t", "t/#",
                      "$delayed/x/t", "$delayed/1/$delayed/1/t", ""):
            with self.subTest(topic=topic):
                status, body = node.api("/api/v5/publish", "POST",
                                        {"topic": topic, "payload": "x"})
                self.assertEqual(status, 400, body)

    # ---- a broken file
    def test_a_broken_file_keeps_the_old_rights_whole(self):
        p = self.client("writer", 0)
        topic = self.topic("x")
        with open(self.rights.path, "a") as f:
            f.write("topci read everything\n")
        node = self.cluster.nodes[0]
        node.process.send_signal(signal.SIGHUP)

        def complained():
            with open(node.log, errors="replace") as f:
                return "topci" in f.read()
        wait_until(complained, 10, "the line is named\n" + node.tail())
        self.assertIn(p.publish(topic, "1", 1).reason, (0, 0x10))
        q = self.client("reader", 0)
        self.assertEqual(q.publish(topic, "1", 1).reason, DENIED)


class NodeLossTest(unittest.TestCase):
    def test_the_will_of_a_killed_node_is_judged(self):
        for revoke in (False, True):
            with self.subTest(revoke=revoke):
                self.once(revoke)

    def once(self, revoke):
        c = Cluster(3)
        rights = Rights(c)
        c.options.append("acl_file " + rights.path)
        for node in c.nodes:
            node.write_config(c.nodes)
        with c:
            victim, other = c.followers()
            w = mqtt.Client(other.mqtt, "w", version=5, username="watcher")
            w.subscribe(["t/will", "own/marker"], 1)
            p = mqtt.Client(victim.mqtt, "p", version=5, username="writer",
                            will={"topic": "t/will", "payload": "will",
                                  "qos": 1})
            self.assertEqual(p.connack.reason, 0)
            before = self.denied(other)
            victim.kill()
            rights.set(may_write=not revoke)
            if not revoke:
                self.assertEqual(w.message(15).payload, b"will")
                return
            wait_until(lambda: self.denied(other) > before, 15,
                       "the will is dropped and counted")
            q = mqtt.Client(other.mqtt, "q", version=5, username="watcher")
            q.publish("own/marker", "marker", 1)
            self.assertEqual(w.message(10).payload, b"marker")

    @staticmethod
    def denied(node):
        status, rows = node.api("/api/v5/metrics?aggregate=false")
        assert status == 200, rows
        return sum(r["delivery.dropped.denied"] for r in rows)


if __name__ == "__main__":
    unittest.main(verbosity=2)
