"""Time-outs by name over HTTP."""
import base64
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase, send
from ctl import ctl
from harness import wait_until

NAMES = "/mqtt/delayed/names/"
LATER = {"topic": "orders/timeout", "payload": "42", "qos": 1, "delay_s": 3600}
TWO_YEARS = 63072000  # seconds; as a UNIX time, it is in 1972


class TimeoutTest(ApiCase):
    node_count = 3

    def subscriber(self, topic, **options):
        client = mqtt.Client(self.node.mqtt, self.id(), version=5, **options)
        self.addCleanup(client.close)
        client.subscribe(topic, qos=1)
        return client

    def test_put_replaces_and_delete_cancels(self):
        before = self.get("/mqtt/delayed")["count"]
        self.call(200, "PUT", NAMES + "order-1", LATER)
        self.call(200, "PUT", NAMES + "order-1", {
            "topic": "orders/timeout", "payload": {"id": 1}, "due_at": "+2h", "every_s": "1m",
            "times": 3})
        self.assertEqual(self.get("/mqtt/delayed")["count"], before + 1)
        for node in self.nodes:
            row = send(node, "GET", "/api/v5" + NAMES + "order-1").body
            self.assertEqual((row["name"], base64.b64decode(row["payload"]), row["delayed_every"],
                              row["delayed_times"]), ("order-1", b'{"id":1}', 60, 3))
            self.assertAlmostEqual(row["delayed_remaining"], 7200, delta=60)
        self.call(204, "DELETE", NAMES + "order-1")
        self.call(404, "DELETE", NAMES + "order-1")
        self.call(404, "GET", NAMES + "order-1")

    def test_a_schedule_that_ends_before_it_begins_is_refused_for_good(self):
        over = {"topic": "$delayed/900;id=over/t", "payload": "x", "properties": {
            "user_properties": {"delayed-every": "60", "delayed-until": str(int(time.time()))}}}
        valid = {"topic": "$delayed/900;id=valid/t", "payload": "x"}
        for message in (over, dict(over, dedup_id="over")):
            with self.subTest(message=message):
                answer = self.call(400, "POST", "/publish", message).body
                self.assertEqual(answer["message"], "the schedule ends before its first due time")
                self.call(400, "POST", "/publish/bulk", [message])
                answers = self.call(409, "POST", "/publish/bulk", [valid, message]).body
                self.assertEqual([answer.get("reason_code") for answer in answers], [None, 0x90])
                self.call(204, "DELETE", NAMES + "valid")

    def test_only_the_last_version_fires(self):
        reader = self.subscriber("fires")
        self.call(200, "PUT", NAMES + "f", dict(LATER, topic="fires", payload="old"))
        self.call(200, "PUT", NAMES + "f", dict(LATER, topic="fires", delay_s="200ms"))
        self.assertEqual(reader.message().payload, b"42")
        self.call(404, "GET", NAMES + "f")

    def test_names_belong_to_the_caller(self):
        key = self.call(200, "POST", "/api_key", {"name": "shop", "role": "publisher"}).body
        shop = ("shop", key["api_secret"])
        self.call(200, "PUT", NAMES + "mine", LATER, user=shop)
        self.call(404, "DELETE", NAMES + "mine")
        self.call(404, "GET", NAMES + "mine?username=shop")
        self.call(403, "GET", NAMES + "mine?username=ann", user=shop)
        self.call(204, "DELETE", NAMES + "mine", user=shop)

    def test_another_owner_in_the_body_gets_a_warning(self):
        for owner, warnings in ("user:admin", 0), ("key:shop", 1):
            answer = self.call(200, "PUT", NAMES + "copied", dict(LATER, owner=owner))
            self.assertEqual(answer.body["owner"], "user:admin")
            self.assertEqual("".join(answer.warnings).count("?owner=key:shop"), warnings,
                             answer.warnings)
        self.call(204, "DELETE", NAMES + "copied")

    def test_an_administrator_can_use_the_names_of_an_mqtt_user(self):
        ann = self.subscriber("ann/#", username="ann")
        ann.publish("$delayed/3600;id=hers/ann/1", b"x", qos=1)
        self.call(404, "GET", NAMES + "hers")
        self.assertEqual(self.get(NAMES + "hers?username=ann")["topic"], "ann/1")
        self.call(200, "PUT", NAMES + "hers?username=ann",
                  dict(LATER, topic="ann/2", delay_s="100ms"))
        self.assertEqual(ann.message().topic, "ann/2")
        self.call(404, "DELETE", NAMES + "hers?username=ann")

    def test_invalid_schedules_are_refused(self):
        for fields, text in (
                ({"delay_s": None}, "either"), ({"due_at": "+1h"}, "either"),
                ({"delay_s": -5}, "delay_s"), ({"delay_s": None, "due_at": 900}, "due_at"),
                ({"delay_s": None, "delay": 5}, "did you mean delay_s"), ({"times": 2}, "every_s"),
                ({"every_s": 60, "until": "+1m"}, "until"), ({"payload": ""}, "DELETE"),
                ({"cron": "* * *"}, "five fields"), ({"topic": "$delayed/5/a"}, "destination")):
            self.refused(text, "PUT", NAMES + "bad", dict(LATER, **fields))
        self.refused("invalid name", "PUT", NAMES + "a%2Fb", LATER)
        self.call(404, "GET", NAMES + "bad")

    def test_a_named_time_out_waits_for_a_consumer_by_default(self):
        group = "/shared_groups/%24queue%2Fwaits"
        self.call(200, "PUT", group, {"declared": True})
        message = {"topic": "waits", "payload": "x"}
        self.call(200, "PUT", NAMES + "w0", dict(message, delay_s="10ms", qos=0))
        self.call(200, "PUT", NAMES + "w1", dict(message, delay_s="10ms"))
        self.call(200, "POST", "/publish", dict(message, topic="$delayed/10ms;id=w2/waits"))
        self.call(200, "POST", "/publish/bulk", [dict(
            message, topic="$delayed/10ms/waits",
            properties={"user_properties": {"delayed-id": "w3"}})])
        ctl(self.node, "publish", "$delayed/10ms;id=w4/waits", "x")
        ctl(self.node, "timeouts", "set", "w5", "waits", "x", "now", "--qos", "0")
        ctl(self.node, "timeouts", "set", "w6", "waits", "x", "now")
        wait_until(lambda: not self.get("/mqtt/delayed/messages?topic=waits")["data"], 10,
                   "all have fired")
        waiting = self.get(group + "/messages")["data"]
        self.assertEqual([message["qos"] for message in waiting], [1] * 7)

    def test_an_identical_put_changes_nothing(self):
        yesterday = int(time.time()) - 86400
        for schedule in ({"cron": "0 0 29 2 *", "timezone": "Europe/Berlin"},
                         {"due_at": yesterday + 2 * 86400},
                         {"due_at": yesterday, "every_s": "7d", "times": 3}):
            with self.subTest(schedule):
                body = dict(schedule, topic="same", payload="x")
                self.call(200, "PUT", NAMES + "same", body)
                wait_until(lambda: self.get(NAMES + "same")["delayed_remaining"] > 0, 10,
                           "a start in the past has fired")
                before = self.get(NAMES + "same")
                after = self.call(200, "PUT", NAMES + "same", body).body
                for field in ("msgid", "publish_at", "due_at", "delayed_times"):
                    self.assertEqual(after[field], before[field], field)

    def test_a_time_more_than_a_year_ago_is_refused(self):
        cause = "more than a year"
        long_ago = int(time.time()) - TWO_YEARS
        reader = self.subscriber("old")
        publisher = mqtt.Client(self.node.mqtt, version=5)
        for delay in (TWO_YEARS, f"{TWO_YEARS};every=60", long_ago):
            topic = f"$delayed/{delay}/old"
            answer = publisher.publish(topic, "x", 1)
            self.assertEqual(answer.reason, 0x90)
            self.assertIn(cause.encode(), answer.body)
            self.refused(cause, "POST", "/publish", {"topic": topic, "payload": "x"})
        mqtt.Client(self.node.mqtt, "v311").publish(f"$delayed/{TWO_YEARS}/old", "x", 1)
        self.assertRegex(self.node.tail(), f'delayed message refused .*{cause}.*client="v311"')
        self.refused(cause, "PUT", NAMES + "old",
                     {"topic": "old", "payload": "x", "due_at": long_ago})
        row = self.call(200, "PUT", NAMES + "old", dict(LATER, topic="old")).body
        self.refused(cause, "PUT", f"/mqtt/delayed/messages/{row['node']}/{row['msgid']}",
                     {"expected_at": long_ago})
        for words in (("timeouts", "set", "old", "old", "x"), ("delayed", "move", row["msgid"])):
            self.assertIn(cause, ctl(self.node, *words, str(long_ago), code=2).stderr)
        self.assertIsNone(reader.message(timeout=0.3))

    def test_other_times_in_the_past_are_accepted(self):
        reader = self.subscriber("past")
        publisher = mqtt.Client(self.node.mqtt, version=5)
        now = int(time.time())
        for delay in (now - 360 * 86400, f"{now - TWO_YEARS};id=anchored;every=86400"):
            self.assertEqual(publisher.publish(f"$delayed/{delay}/past", "x", 1).reason, 0)
            self.assertEqual(reader.message().payload, b"x")
        cancel = publisher.publish(f"$delayed/{TWO_YEARS};id=anchored/past", "", 1)
        self.assertEqual(cancel.reason, 0)


if __name__ == "__main__":
    unittest.main()
