"""A node checks the permission to read just before it sends a message, on every path to a client.

In each test both users are at the end of the path, and only "a" may read the message."""
import itertools
import json
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from api_case import RULES, ApiCase
from two_users import NOT_AUTHORIZED, TwoUsersCase, allow
from webserver import WebServer


def group_path(group):
    return "/shared_groups/" + urllib.parse.quote(group, safe="")


class OneNodeTest(TwoUsersCase):
    options = ("user_database true", "session_owner any")

    def setUp(self):
        super().setUp()
        self.topic = "a/" + self.name

    def subscribed_without_permission(self, topic_filter, client_id=None, qos=1, **options):
        """A client of "b" whose subscription dates from a time when "b" had the permission."""
        self.permit("b", "#")
        client = self.connect("b", client_id, **options)
        self.assertEqual(client.subscribe(topic_filter, qos), [qos])
        self.permit("b", "b/#", "common/#")
        return client

    def both(self, topic_filter, **options):
        a = self.connect("a", **options)
        self.assertEqual(a.subscribe(topic_filter, 1), [1])
        return a, self.subscribed_without_permission(topic_filter, **options)

    def only_a_receives(self, a, b, payload):
        self.assertEqual(a.message().payload.decode(), payload)
        self.assertEqual(self.received(b), [])

    def unacknowledged(self, qos, count=10, topic_filter=None):
        """Leaves a session of "a" with messages in flight, and returns their packet ids."""
        a = self.resume("a", self.name)
        a.subscribe(topic_filter or self.topic, qos)
        for i in range(count):
            self.post(self.topic, str(i), qos)
        ids = [a.message(ack=False).id for _ in range(count)]
        self.leave(a, self.name)
        return ids

    def declare_group(self, **policy):
        group = f"$share/{self.name}/{self.topic}"
        self.call(200, "PUT", group_path(group), dict(policy, strategy="round_robin"))
        return group

    def fan_outs(self):
        return sum(row["fanout.created"] for row in self.get("/metrics?aggregate=false"))

    def test_live_message(self):
        for expiry in (0, 300):
            a, b = self.both(self.topic, expiry=expiry)
            for qos in (0, 1):
                self.connect("a").publish(self.topic, "live", qos)
                self.only_a_receives(a, b, "live")

    def test_resend(self):
        for qos in (1, 2):
            with self.subTest(qos=qos):
                self.setUp()
                self.unacknowledged(qos)
                b = self.resume("b", self.name)
                self.assertTrue(b.connack.present)
                b.ping()
                self.assertEqual(self.received(b), [])

    def test_resend_to_the_same_user(self):
        self.unacknowledged(2)
        self.assertEqual(self.received(self.resume("a", self.name)), list("0123456789"))

    def test_resend_after_a_revocation_only_releases_the_packet_ids(self):
        ids = self.unacknowledged(2)
        self.permit("a", "common/#")
        self.addCleanup(self.permit, "a", "a/#", "common/#")
        a = self.resume("a", self.name)
        self.assertEqual([a.expect(mqtt.PUBREL).id for _ in ids], ids)
        self.assertEqual(self.received(a), [])

    def test_queue_in_memory_and_on_disk(self):
        self.call(200, "PUT", "/configs", {"max_queue_head_messages": 8})
        self.addCleanup(self.call, 200, "POST", "/configs_reset/max_queue_head_messages")
        ids = (self.name, self.name + "-taken")
        for client_id in ids:
            a = self.resume("a", client_id)
            a.subscribe(self.topic, 1)
            self.leave(a, client_id)
        payloads = [str(i) for i in range(40)]
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": self.topic, "payload": p, "qos": 1} for p in payloads])
        self.assertEqual(self.received(self.resume("a", ids[0])), payloads)
        self.assertEqual(self.received(self.resume("b", ids[1])), [])

    def test_retained_message(self):
        """The filter is allowed, and one of the topics that it matches is not."""
        secret = f"common/{self.name}/secret"
        rules = [{"permission": "deny", "action": "subscribe", "topic": secret}]
        self.call(204, "PUT", RULES + "/users/b",
                  {"username": "b", "rules": rules + allow("b/#", "common/#")})
        self.addCleanup(self.permit, "b", "b/#", "common/#")
        self.post(secret, "retained", retain=True, status=202)
        self.settle()
        for expiry in (0, 300):
            a, b = self.connect("a", expiry=expiry), self.connect("b", expiry=expiry)
            for client in (a, b):
                self.assertEqual(client.subscribe(f"common/{self.name}/#", 1), [1])
            self.only_a_receives(a, b, "retained")

    def test_will(self):
        a, b = self.both(self.topic)
        self.connect("a", will={"topic": self.topic, "payload": "will", "qos": 1}).close()
        self.only_a_receives(a, b, "will")

    def test_delayed_message(self):
        a, b = self.both(self.topic)
        self.connect("a").publish("$delayed/50ms/" + self.topic, "delayed", 1)
        self.only_a_receives(a, b, "delayed")

    def test_replay_of_a_delayed_message_without_a_subscriber(self):
        unmatched = "/mqtt/delayed/unmatched"
        self.connect("a").publish("$delayed/50ms/" + self.topic, "unmatched", 1)
        self.wait_for(lambda: self.get(unmatched)["data"], "the message is kept")
        a, b = self.both(self.topic, expiry=300)
        self.call(200, "POST", unmatched + "/replay")
        self.only_a_receives(a, b, "unmatched")

    def test_group(self):
        for expiry in (0, 300):
            self.setUp()
            a, b = self.both(f"$share/{self.name}/{self.topic}", expiry=expiry)
            for i in range(4):
                self.post(self.topic, str(i))
            self.assertEqual(sorted(a.message().payload for _ in range(4)),
                             [b"0", b"1", b"2", b"3"])
            self.assertEqual(self.received(b), [])

    def test_group_redelivery_of_qos_2(self):
        group = self.declare_group(redeliver_qos2=True)
        first = self.connect("a")
        first.subscribe(group, 2)
        self.post(self.topic, "again", 2)
        first.message(ack=False)
        b = self.subscribed_without_permission(group, qos=2, expiry=300)
        first.close()
        self.wait_for(lambda: self.get(group_path(group))["online"] == 1, "it has left")
        self.assertEqual(self.received(b), [])
        a = self.connect("a")
        a.subscribe(group, 2)
        self.assertEqual(a.message().payload, b"again")

    def test_a_refused_resend_of_a_group_becomes_a_dead_letter(self):
        """The first member may have it, so no other member gets it at QoS 2."""
        group = self.declare_group()
        self.unacknowledged(2, 1, group)
        a = self.connect("a")
        a.subscribe(group, 2)
        self.assertEqual(self.received(self.resume("b", self.name)), [])
        path = group_path(group) + "/dead_letters"
        letters = self.wait_for(lambda: self.get(path)["data"], "a dead letter")
        self.assertEqual([letter["reason"] for letter in letters], ["unconfirmed"])
        self.assertEqual(self.received(a), [])

    def test_dead_letter_topic_and_replay(self):
        dead = self.topic + "/dead"
        group = self.declare_group(on_reject="dead_letter", dead_letter=dead)
        a, b = self.both(dead)
        member = self.connect("a")
        member.subscribe(group, 1)
        self.post(self.topic, "rejected")
        packet_id = member.message(ack=False).id
        member.send(mqtt.packet(mqtt.PUBACK, 0, packet_id.to_bytes(2, "big") + b"\x80"))
        self.only_a_receives(a, b, "rejected")
        member.unsubscribe(group)
        b = self.subscribed_without_permission(group)
        self.call(200, "POST", group_path(group) + "/dead_letters/replay")
        self.assertEqual(self.received(b), [])
        member.subscribe(group, 1)
        self.assertEqual(member.message().payload, b"rejected")

    def test_fan_out(self):
        """More than 8,192 matching subscriptions are always served in slices."""
        topic = self.topic + "/x" * 10
        filters = [self.topic + "".join(levels)
                   for levels in itertools.product(("/x", "/+"), repeat=10)]
        for _ in range(9):
            idle = self.connect("a", expiry=300)
            for start in range(0, len(filters), 128):
                self.assertEqual(set(idle.subscribe(filters[start:start + 128], 1)), {1})
            idle.disconnect()
        a, b = self.both(topic, expiry=300)
        before = self.fan_outs()
        self.post(topic, "to many")
        self.only_a_receives(a, b, "to many")
        self.wait_for(lambda: self.fan_outs() > before, "it was a fan-out")


class ThreeNodesTest(OneNodeTest):
    node_count = 3


class SubscribeOnlyTest(ApiCase):
    """The http plugin authorizes SUBSCRIBE and is not asked on delivery. A user may use the
    topics below the first letter of its name."""

    @classmethod
    def setUpClass(cls):
        cls.outage = False
        server = WebServer(cls.answer)
        cls.addClassCleanup(server.stop)
        cls.options = ("plugin http", "plugin_opt_acl_url " + server.url("/acl"),
                       "plugin_opt_acl_cache 0")
        super().setUpClass()

    @classmethod
    def answer(cls, request):
        asked = json.loads(request.body)
        allowed = asked["topic"].startswith(asked["username"][0] + "/")
        return (500, b"") if cls.outage else (200, {"result": "allow" if allowed else "deny"})

    def connect(self, user, node=-1, clean=False):
        client = mqtt.Client(self.nodes[node].mqtt, self.id(), clean=clean, version=5, expiry=300,
                             username=user)
        self.addCleanup(client.close)
        return client

    def setUp(self):
        self.owner = self.connect("a1", 0)
        self.assertEqual(self.owner.subscribe(["a/x", "$share/g/a/y"], 1), [1, 1])
        self.call(200, "POST", "/publish", {"topic": "a/x", "payload": "x", "qos": 1})
        self.owner.message(ack=False)

    def test_a_user_who_may_not_subscribe_cannot_resume_the_session(self):
        for _ in range(2):
            self.assertEqual(self.connect("b").connack.reason, NOT_AUTHORIZED)
        self.owner.ping()
        self.assertEqual(self.connect("a1").message().payload, b"x")

    def test_a_user_who_may_subscribe_resumes_it(self):
        self.assertEqual(self.connect("a2").message().payload, b"x")

    def test_an_outage_refuses_only_another_user(self):
        type(self).outage = True
        self.addCleanup(setattr, type(self), "outage", False)
        self.assertEqual(self.connect("a2").connack.reason, 0x89)
        self.assertEqual(self.connect("a1").message().payload, b"x")

    def test_a_clean_start_inherits_nothing(self):
        connack = self.connect("b", clean=True).connack
        self.assertEqual((connack.reason, connack.present), (0, False))


class SubscribeOnlyThreeNodesTest(SubscribeOnlyTest):
    node_count = 3


if __name__ == "__main__":
    unittest.main()
