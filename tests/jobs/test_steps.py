"""Deduplication keys and conditions, over MQTT and HTTP, on three nodes."""
import pathlib
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from testlib.step_case import (FINISHED, MALFORMED, NOT_AUTHORIZED, NOT_PENDING, StepCase, pairs,
                               step, user_properties)


class StepTest(StepCase):
    node_count = 3

    def test_a_key_holds_on_every_node_and_in_every_form(self):
        self.declare()
        one, two, three = (self.connect(node) for node in self.nodes)
        self.assertEqual(step(one, self.topic, "first", dedup_id="k").reason, 0)
        self.assertEqual(step(two, self.topic, "again", 2, dedup_id="k").reason, 0)
        self.assertEqual(step(three, "$dedup/k/" + self.topic, "again").reason, 0)
        old = self.connect(version=4)
        for key in ("k", "other", "other"):
            step(old, f"$dedup/{key}/{self.topic}", key)
        step(old, f"$dedup/k/$delayed/0/{self.topic}", "again")
        self.assertEqual(step(one, "elsewhere", dedup_id="k").reason, 0x10)
        step(self.connect(username="user"), self.topic, "of a user", dedup_id="k")
        self.wait_for(depth=3)
        member = self.member(version=5)
        received = [member.message() for _ in range(3)]
        self.assertEqual([(m.topic, m.payload, user_properties(m)["dedup-id"]) for m in received],
                         [(self.topic, b"first", "k"), (self.topic, b"other", "other"),
                          (self.topic, b"of a user", "k")])

    def test_a_duplicate_reaches_no_clean_subscriber_and_is_not_retained(self):
        reader, writer = self.connect(self.nodes[0]), self.connect(self.nodes[1])
        reader.subscribe(self.topic, 1)
        for payload in ("first", "again"):
            step(writer, self.topic, payload, retain=True, dedup_id="k")
        step(writer, self.topic, "last")
        self.assertEqual([reader.message().payload for _ in range(2)], [b"first", b"last"])
        reader.subscribe(self.topic, 1)
        self.assertEqual(reader.message().payload, b"first")

    def test_a_job_is_completed_once_and_only_by_its_receiver(self):
        self.declare(job_properties=True)
        reader, member = self.connect(), self.member(node=self.nodes[2], version=5)
        reader.subscribe("results", 1)
        self.publish(1)
        job = user_properties(member.message(ack=False))["job-id"]
        self.assert_refused(step(self.connect(), "results", job_ack=job), NOT_AUTHORIZED,
                            "not delivered to this session")
        self.assertEqual(step(member, "results", "done", job_ack=job, note="n").reason, 0)
        self.assert_refused(step(member, "results", job_ack=job), FINISHED, "already finished")
        member.close()
        self.wait_for(unfinished=0, member_count=0)
        result = reader.message()
        self.assertEqual((result.payload, user_properties(result)), (b"done", {"note": "n"}))

    def test_a_message_can_depend_on_an_unfinished_job(self):
        self.declare(job_properties=True, ack_timeout_s=1)
        reader, late = self.connect(), self.member(node=self.nodes[2], version=5)
        reader.subscribe("state", 1)
        self.publish(1)
        job = user_properties(late.message(ack=False))["job-id"]
        self.assert_refused(step(self.connect(), "state", if_job_unfinished=job), NOT_AUTHORIZED,
                            "not delivered to this session")
        self.assert_refused(step(late, "state", if_job_unfinished=job, job_ack=job), MALFORMED,
                            "two different")
        self.assertEqual(step(late, "state", "half", if_job_unfinished=job, note="n").reason, 0)
        other = self.member(version=5)
        self.assertEqual(user_properties(other.message(ack=False))["job-id"], job)
        self.assertEqual(step(other, "state", "done", job_ack=job).reason, 0)
        for member in late, other:
            self.assert_refused(step(member, "state", "stale", if_job_unfinished=job), FINISHED,
                                "already finished")
        step(late, "state", "last")
        received = [reader.message() for _ in range(3)]
        self.assertEqual([(each.payload, user_properties(each)) for each in received],
                         [(b"half", {"note": "n"}), (b"done", {}), (b"last", {})])

    def test_such_a_message_without_a_subscriber_is_no_dead_letter(self):
        self.declare(job_properties=True)
        member = self.member(version=5)
        self.publish(1)
        job = user_properties(member.message(ack=False))["job-id"]
        self.assertLess(step(member, "unread", "half", if_job_unfinished=job).reason, 0x80)
        self.assertEqual(step(member, "unread", "done", job_ack=job).reason & 0x80, 0)
        lists = self.nodes[0].api("/api/v5/dead_letters")[1]["data"]
        self.assertEqual([(each["subscription"], each["count"]) for each in lists],
                         [("$delayed", 1)])

    def test_an_order_is_paid_or_closed(self):
        self.declare()
        shop, member = self.connect(username="shop"), self.member(version=5)
        step(shop, f"$delayed/900;id=early/{self.topic}", "early closed")
        step(shop, f"$delayed/1ms;id=late/{self.topic}", "late closed")
        self.assertEqual(member.message().payload, b"late closed")
        self.assert_refused(step(shop, self.topic, dedup_id="1", delayed_cancel="late"),
                            NOT_PENDING, "delayed-cancel")
        other = self.connect(username="other")
        self.assertEqual(step(other, self.topic, dedup_id="2", delayed_cancel="early").reason,
                         NOT_PENDING)
        for _ in range(2):
            answer = step(shop, self.topic, "paid", dedup_id="2", delayed_cancel="early")
            self.assertEqual(answer.reason, 0)
        paid = member.message()
        self.assertEqual((paid.payload, user_properties(paid)), (b"paid", {"dedup-id": "2"}))
        self.assertEqual(self.get("/mqtt/delayed/messages?username=shop")["data"], [])
        self.wait_for(unfinished=0)

    def test_malformed_requests_are_refused_by_name(self):
        self.declare()
        client = self.connect()
        requests = [(self.topic, {"dedup_id": ""}, "dedup-id must"),
                    (self.topic, {"dedup_id": "k" * 129}, "dedup-id must"),
                    (self.topic, {"job_ack": "seven"}, "job-ack must"),
                    (self.topic, {"delayed_cancel": "a"}, "requires dedup-id"),
                    (self.topic, {"dedup_id": "k", "delayed_cancel": "a/b"}, "delayed-cancel must"),
                    ("$dedup/a/" + self.topic, {"dedup_id": "b"}, "two different"),
                    ("$dedup/k", {}, "$dedup/KEY/TOPIC"),
                    ("$delayed/0/$dedup/k/" + self.topic, {}, "$dedup/KEY/TOPIC"),
                    ("$job/extend", {"job_ack": 1}, "$job"),
                    ("$dedup/k/$SYS/a", {}, "reserved")]
        # The refusals wait behind a commit, and must keep their reason strings.
        client.publish("$dedup/first/nobody", "x", 1, wait=False)
        for topic, properties, _ in requests:
            client.publish(topic, "x", 1, wait=False, properties=pairs(**properties))
        client.expect(mqtt.PUBACK)
        for _, _, text in requests:
            self.assert_refused(client.expect(mqtt.PUBACK), MALFORMED, text)

        client.publish(self.topic, "x", 0, properties=pairs(dedup_id="k"))
        self.assert_refused(client.expect(mqtt.DISCONNECT), MALFORMED, "require QoS 1")
        old = self.connect(version=4)
        old.publish("$dedup//" + self.topic, "x", 1)
        self.assertIn("dedup-id must have", self.get("/mqtt/misaddressed")["data"][0]["error"])
        self.call(200, "DELETE", "/mqtt/misaddressed")
        old.publish("$dedup/k/" + self.topic, "x", 0)
        self.assert_disconnected(old)
        will = {"topic": "$dedup/k/" + self.topic, "payload": "x", "qos": 1}
        self.assert_refused(self.connect(will=will).connack, MALFORMED, "a will cannot")
        self.assertEqual(self.get(self.path)["depth"], 0)
        self.assertIn("step refused", pathlib.Path(self.node.log).read_text())

    def post(self, status, **fields):
        return self.call(status, "POST", "/publish",
                         {"topic": self.topic, "payload": "x", **fields}).body

    def test_http(self):
        self.declare()
        self.assertIn("id", self.post(200, dedup_id="k"))
        for form in ({"dedup_id": "k"}, {"topic": "$dedup/k/" + self.topic},
                     {"properties": {"user_properties": {"dedup-id": "k"}}}):
            self.assertEqual(self.post(200, **form), {"duplicate": True})
        self.call(200, "PUT", "/mqtt/delayed/names/a",
                  {"topic": "closed", "payload": "x", "delay_s": 900})
        self.post(200, topic="$delayed/900;id=b/closed", dedup_id="b")
        key = self.call(200, "POST", "/api_key", {"name": "shop", "role": "publisher"}).body
        payment = {"topic": self.topic, "payload": "x", "dedup_id": "k", "delayed_cancel": "a"}
        self.call(409, "POST", "/publish", payment, user=("shop", key["api_secret"]))
        self.assertEqual(step(self.connect(), self.topic, dedup_id="m", delayed_cancel="a").reason,
                         NOT_PENDING)
        results = self.call(409, "POST", "/publish/bulk", [
            dict(payment, dedup_id=dedup_id, delayed_cancel=name)
            for dedup_id, name in ("1a", "1a", "2a", "3b")]).body
        self.assertEqual([("id" in r, r.get("duplicate"), r.get("reason_code")) for r in results],
                         [(True, None, None), (False, True, None), (False, None, NOT_PENDING),
                          (True, None, None)])
        self.wait_for(depth=3)
        self.assertEqual(user_properties(self.member(version=5).message()), {"dedup-id": "k"})

    def test_http_refuses_malformed_requests(self):
        for text, fields in (("dedup_id", {"dedup_id": ""}), ("dedup_id", {"dedup_id": True}),
                             ("qos 1 or 2", {"dedup_id": "k", "qos": 0}),
                             ("requires dedup_id", {"delayed_cancel": "a"}),
                             ("delayed_cancel", {"dedup_id": "k", "delayed_cancel": "key:b/a"}),
                             ("called dedup_id", {"dedup-id": "k"}),
                             ("beside topic", {"properties": {"dedup_id": "k"}}),
                             ("beside topic", {"properties": {"delayed-cancel": "a"}}),
                             ("MQTT connection", {"job-ack": "1"}),
                             ("job-ack", {"properties": {"user_properties": {"job-ack": "1"}}})):
            self.assertIn(text, self.post(400, **fields)["message"])
        self.refused("POST /publish", "PUT", "/mqtt/delayed/names/a",
                     {"topic": "$dedup/k/a", "payload": "x", "delay_s": 1, "delayed_cancel": "b"})

    def test_avocetctl(self):
        self.declare()
        ctl(self.node, "timeouts", "set", "c", "closed", "x", "+15m")
        pay = ("publish", self.topic, "x", "--delayed-cancel", "c", "--dedup-id")
        self.assertIn("published: ", ctl(self.node, *pay, "1").stdout)
        self.assertIn("duplicate", ctl(self.node, *pay, "1").stdout)
        self.assertIn("pending", ctl(self.node, *pay, "2", code=4).stderr)


if __name__ == "__main__":
    unittest.main()
