"""Hostile clients at the limits that are there for them: who exceeds one hears
of it, a counter tells, and everybody else goes on."""
import select
import struct
import time
import unittest

from abuse import Base, V5, mqtt, raw, wait_until

QUOTA = 0x97
FOR_EVER = 0xFFFFFFFF


def connect(client_id, flags=2, properties=b""):
    return mqtt.packet(1, 0, mqtt.text("MQTT") + bytes([5, flags, 0, 0]) +
                       mqtt.varint(len(properties)) + properties +
                       mqtt.text(client_id))


def is_open(s):
    """Has the peer closed it? What it said is thrown away."""
    while select.select([s], [], [], 0)[0]:
        try:
            if not s.recv(65536):
                return False
        except OSError:
            return False
    return True


class Limits(Base):
    options = ("max_connections_per_address 40", "max_unauthenticated 40",
               "message_size_limit 50000", "max_topic_length 1000",
               "max_filters_per_subscribe 100", "max_retained_messages 100",
               "max_retained_bytes 1000000", "max_delayed_messages 500",
               "global_max_clients 200")

    def stats(self, name):
        return self.node.api("/api/v5/stats")[1][0][name]

    def refusals(self):
        """Lines of the log."""
        with open(self.node.log, errors="replace") as f:
            return f.read().count(" net connection refused ")

    def publish_all(self, client, messages, **how):
        """All at once; the reasons of their PUBACKs."""
        for topic, payload in messages:
            client.publish(topic, payload, 1, wait=False, **how)
        return [client.expect(mqtt.PUBACK, 30).reason for _ in messages]

    def test_connections_of_one_address(self):
        lines = self.refusals()
        sockets = []
        for i in range(100):
            sockets.append(raw(self.port, V5, source="127.0.0.2"))
            if i < 40:  # is let in
                self.assertEqual(sockets[i].recv(4)[3], 0)
        self.assertRise("client.refused.address", 60)
        wait_until(lambda: sum(map(is_open, sockets)) == 40, 5, "40 are left")
        other = raw(self.port, V5, source="127.0.0.3")
        self.assertEqual(other.recv(4)[3], 0)
        self.assertLess(self.refusals() - lines, 10, "it fills the log")
        for s in sockets + [other]:
            s.close()

    def test_connections_that_do_not_say_who_they_are(self):
        silent = []
        for i in range(200):
            silent.append(raw(self.port, V5[:i % 9],
                              source="127.0.1.%d" % (i // 10 + 1)))
            if i % 50 == 49:
                self.client("amid%d" % i).ping()
        self.assertRise("client.refused.unauthenticated", 150)
        self.assertLessEqual(sum(map(is_open, silent)), 40)
        for s in silent:
            s.close()

    def test_sizes_of_what_is_said(self):
        c = self.client("sizes", version=5)
        self.assertEqual(c.publish("t", b"x" * 50001, 1).reason, QUOTA)
        self.assertEqual(c.publish("x" * 1001, "", 1).reason, 0x90)
        self.assertEqual(c.subscribe("x" * 1001), [0x8F])
        self.assertEqual(c.subscribe(["f/%d" % i for i in range(101)]),
                         [QUOTA] * 101)
        self.assertRise("messages.dropped.message_size", 1)
        self.assertRise("topic.refused.limit", 2)
        self.assertRise("subscribe.refused.limit", 101)

    def test_retained_messages(self):
        s = self.client("keeper", version=5)
        s.subscribe("kept/#", 0)
        c = self.client("hoarder", version=5)
        reasons = self.publish_all(c, [("kept/%d" % i, "x")
                                       for i in range(90)], retain=True)
        reasons += self.publish_all(c, [("kept/%d" % i, "x")
                                        for i in range(90, 150)], retain=True)
        self.assertEqual([i for i, r in enumerate(reasons) if r == QUOTA],
                         list(range(100, 150)))
        self.assertEqual(self.stats("retained.count"), 100)
        for i in range(150):  # those, too, that are not kept
            self.assertEqual(s.message().topic, "kept/%d" % i)
        old = self.client("old hoarder", version=4)
        self.publish_all(old, [("kept/old", "x")], retain=True)
        self.assertEqual(s.message().topic, "kept/old")
        large = self.publish_all(c, [("kept/%d" % i, b"x" * 49000)
                                     for i in range(25)], retain=True)
        self.assertEqual(large.count(QUOTA), 5)
        self.assertRise("messages.dropped.quota_exceeded", 56)
        # Empty ones clear a topic that has one, and are kept for none.
        for at in range(0, 5000, 50):
            self.publish_all(c, [("kept/%d" % i, "")
                                 for i in range(at, at + 50)], retain=True)
        self.assertEqual(self.stats("retained.count"), 0)

    def test_delayed_messages_that_are_due_together(self):
        s = self.client("due", version=5, receive_max=1000)
        s.subscribe("due/#", 1)
        c = self.client("procrastinator", version=5)
        topic = "$delayed/%d/due/" % (time.time() + 3)
        reasons = []
        for at in range(0, 700, 100):
            reasons += self.publish_all(c, [(topic + str(i), "x")
                                            for i in range(at, at + 100)])
        self.assertEqual([r == QUOTA for r in reasons],
                         [False] * 500 + [True] * 200)
        self.assertRise("messages.dropped.quota_exceeded", 200)
        self.assertEqual([s.message(10).topic for _ in range(500)],
                         ["due/%d" % i for i in range(500)])
        self.assertIsNone(s.message(0.2))
        self.assertEqual(self.stats("delayed.count"), 0)

    def test_sessions_that_are_to_stay_for_ever(self):
        expiry = b"\x11" + struct.pack(">I", FOR_EVER)
        names = ["settler%d" % i for i in range(250)]
        before = 2  # the witness's sessions count against the limit
        wait_until(lambda: self.stats("cluster_sessions.count") == before, 5,
                   "the sessions of earlier tests are gone")
        reasons = []
        # One at a time: a single node counts a clean session only against
        # stored sessions that are already committed.
        for name in names:
            with raw(self.port, connect(name, 0, expiry)) as s:
                reasons.append(s.recv(4)[3])
        self.assertEqual(reasons, [0] * 198 + [QUOTA] * 52)
        self.assertRise("client.refused.limit", 52)
        known = self.client(names[0], version=5, clean=False)
        self.assertTrue(known.connack.present)
        known.close()
        self.forget(names)
        wait_until(lambda: self.stats("cluster_sessions.count") == before, 5,
                   "they are gone")
        self.client("newcomer", version=5, expiry=60).ping()

    def test_what_expires_leaves_nothing_behind(self):
        names = ("cluster_sessions.count", "retained.count",
                 "subscriptions.count")
        before = [self.stats(n) for n in names]
        p = self.client("churner", version=5)
        for i in range(60):
            c = mqtt.Client(self.port, "brief%d" % i, version=5, expiry=1)
            c.subscribe(["brief/%d" % i, "brief/all"], 1)
            c.disconnect()
        expiry = b"\x02\0\0\0\1"
        self.publish_all(p, [("brief/%d" % i, b"x" * 10000)
                             for i in range(60)], retain=True,
                         properties=expiry)
        self.publish_all(p, [("brief/all", b"x" * 10000)] * 60,
                         properties=expiry)
        p.disconnect()
        wait_until(lambda: [self.stats(n) for n in names] == before, 10,
                   "all is gone")


class Rates(Base):
    options = ("connect_rate 100", "takeover_rate 5",
               "client_message_rate 500", "client_byte_rate 1000000")

    def tearDown(self):
        super().tearDown()
        time.sleep(1)  # which the next one begins with

    def test_connects(self):
        sockets = [raw(self.port, connect("")) for _ in range(500)]
        reasons = [s.recv(4)[3] for s in sockets]
        self.assertEqual(set(reasons), {0, 0x9F})
        self.assertGreater(reasons.count(0x9F), 100)
        self.assertRise("client.refused.connect_rate", reasons.count(0x9F))
        for s in sockets:
            s.close()

    def test_two_that_fight_for_a_client_id(self):
        reasons = []
        for _ in range(40):
            s = raw(self.port, connect("prey"))
            reasons.append(s.recv(4)[3])
            self.addCleanup(s.close)
        self.assertEqual(set(reasons), {0, 0x9F})
        self.assertRise("client.refused.takeover_rate", reasons.count(0x9F))

    def test_messages_and_bytes(self):
        for count, size, counter in (
                (750, 1, "client.held.message_rate"),
                (30, 50000, "client.throttled.bytes_rate")):
            c = self.client("hasty")
            began = time.monotonic()
            for _ in range(count):
                c.publish("hasty", b"x" * size, wait=False)
            c.ping()
            self.assertGreater(time.monotonic() - began, 0.3)
            self.assertRise(counter, 1)
            c.close()


class Trickle(Base):
    options = ("client_byte_rate 10000",)

    def test_a_disconnect_is_found_behind_what_the_rate_holds_back(self):
        watcher = self.client("watcher")
        watcher.subscribe("trickle/#", 0)
        c = self.client("slow", will={"topic": "trickle/will", "payload": "x"})
        for _ in range(50):
            c.publish("nowhere", b"x" * 1000, wait=False)
        c.publish("trickle/held", "beyond its rate", wait=False)
        c.send(b"\xe0\0")
        self.assertRise("client.throttled.bytes_rate", 1)
        self.client("slow")
        self.assertIsNone(watcher.message(1))


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
