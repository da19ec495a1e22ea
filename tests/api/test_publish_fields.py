"""Publishing over HTTP: timing fields, decimal numbers, other owners, and what is counted."""
import base64
import decimal
import json
import random
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase, send
from ctl import ctl
from harness import wait_until

NAMES = "/mqtt/delayed/names/"
PRICE = '{"amount":19.99,"at":1798706606.123456}'


def with_payload(text, **fields):
    return json.dumps({**fields, "payload": None}).replace("null", text).encode()


class PublishTest(ApiCase):
    def setUp(self):
        self.topic = self.id().rpartition(".")[2]
        self.order = {"topic": self.topic, "payload": "close"}
        self.reader = mqtt.Client(self.node.mqtt, version=5, username="shop", timeout=60)
        self.addCleanup(self.reader.close)
        self.reader.subscribe(self.topic, 1)

    def pending(self):
        return self.get("/mqtt/delayed/messages?topic=" + self.topic)["data"]

    def key(self, name, **fields):
        return name, self.call(200, "POST", "/api_key", {"name": name, **fields}).body["api_secret"]

    def pay(self, status, name, **how):
        return self.call(status, "POST", "/publish", {
            "topic": self.topic, "payload": "paid", "dedup_id": name, "delayed_cancel": name},
            **how).body

    # ---- numbers

    def test_every_route_keeps_the_numbers_of_a_payload(self):
        for text in (PRICE, "0.1", '["1.10\\"2.5",0.123456789012345678901,1e-400,-7,{"1.0":2.0}]'):
            body = with_payload(text, topic=self.topic, qos=1)
            self.call(200, "POST", "/publish", body)
            self.call(200, "POST", "/publish/bulk", b"[%s,%s]" % (body, body))
            self.call(200, "PUT", NAMES + "n", with_payload(text, topic=self.topic, delay_s=0))
            send(self.node, "POST", "/api/v4/mqtt/publish", with_payload(text, topics=self.topic))
            ctl(self.node, "call", "POST", "/publish", body.decode())
            self.assertEqual([self.reader.message().payload.decode() for _ in range(6)], [text] * 6)

    def test_random_numbers_keep_their_value(self):
        draw = random.Random(1).randrange
        text = "[%s]" % ", ".join(f"{draw(-999, 999)}.{draw(10 ** draw(1, 25))}E{draw(-330, 300)}"
                                  for _ in range(2000))
        self.call(200, "POST", "/publish", with_payload(text, topic=self.topic))
        self.assertEqual(json.loads(self.reader.message().payload, parse_float=decimal.Decimal),
                         json.loads(text, parse_float=decimal.Decimal))

    def test_a_definition_is_shown_with_its_numbers(self):
        self.call(200, "PUT", "/sinks/prices", {
            "type": "http", "filter": "unused", "body": json.loads(PRICE),
            "url": f"http://127.0.0.1:{self.node.http}/"})
        self.assertRegex(ctl(self.node, "call", "GET", "/sinks/prices").stdout,
                         r'"amount": 19.99,\s+"at": 1798706606.123456\n')

    # ---- timing fields

    def test_a_bulk_request_takes_the_fields_of_put(self):
        orders = [{**self.order, "name": f"INV-{i}", "delay_s": "15m", "once": True}
                  for i in range(50)]
        self.call(200, "POST", "/publish/bulk", orders)
        self.assertEqual([(m["delayed_interval"], m["qos"]) for m in self.pending()],
                         [(900, 1)] * 50)
        self.pay(200, "INV-0")
        self.call(204, "DELETE", NAMES + "INV-1")
        self.call(200, "POST", "/publish", {**self.order, "name": "INV-2", "delay_s": "0s"})
        answers = self.call(200, "POST", "/publish/bulk", orders).body
        self.assertEqual(["duplicate" in a for a in answers], [True] * 3 + [False] * 47)
        self.assertEqual(len(self.pending()), 47)
        self.call(200, "POST", "/publish/bulk", [
            {**self.order, "name": "a", "due_at": "+1h", "every_s": 60, "times": 3},
            {**self.order, "name": "b", "cron": "0 3 1 6 *", "timezone": "Europe/Berlin"}])
        self.assertEqual(self.get(NAMES + "a")["delayed_times"], 3)
        self.assertEqual(self.get(NAMES + "b")["delayed_timezone"], "Europe/Berlin")

    def test_one_invalid_time_out_refuses_the_request(self):
        valid, before = {**self.order, "delay_s": 900}, self.get("/mqtt/delayed")["count"]
        split = [{**self.order, "topic": f"$delayed/15m;id=INV/2026/{i:03};once/orders/{i}/close"}
                 for i in range(50)]
        self.refused("contains ;once/", "POST", "/publish/bulk", split)
        self.assertEqual(self.reader.publish(split[0]["topic"], "x", 1).reason, 0x90)
        whole = "$delayed/0;id=whole;once/a;once/b"
        self.assertLess(self.reader.publish(whole, "x", 1).reason, 0x80)
        for error, fields in (("invalid name", {"name": "INV/2026/001"}),
                              ("once requires name", {"once": True}),
                              ("give either", {"due_at": "+1h"}),
                              ("invalid duration", {"delay_s": "soon"}),
                              ("payload must not be empty", {"name": "n", "payload": ""})):
            self.refused("message 2: " + error, "POST", "/publish/bulk", [valid, valid | fields])
        self.assertEqual(self.get("/mqtt/delayed")["count"], before)

    def test_the_callers_own_fields_do_not_schedule(self):
        for fields in ({"name": {"first": "A/B"}, "once": True, "timezone": 2, "time": 5},
                       {"Name": "n", "delay_s": 0, "cron": "", "due_at": None, "times": 0}):
            self.call(200, "POST", "/publish/bulk", [{**self.order, **fields}])
            self.assertEqual(self.reader.message().qos, 0)
        self.refused("delayTime", "POST", "/publish", {**self.order, "delayTime": 2})

    def test_a_name_beside_a_zero_delay_is_the_callers_own(self):
        message = {**self.order, "name": "own", "delay_s": 0}
        self.call(200, "PUT", NAMES + "own", {**self.order, "delay_s": 900})
        for fields in {}, {"payload": ""}, {"once": False}, {"name": "a/b"}:
            self.assertIn("name", self.call(200, "POST", "/publish", message | fields).warnings[0])
            self.call(200, "POST", "/publish/bulk", [message | fields])
            self.assertEqual([self.reader.message().qos for _ in range(2)], [0, 0])
        self.assertEqual(self.get(NAMES + "own")["delayed_interval"], 900)
        self.call(202, "POST", "/publish", {**message, "topic": "nobody"})

    def test_once_makes_a_zero_delay_a_time_out(self):
        message = {**self.order, "name": "due", "delay_s": 0, "once": True}
        answers = self.call(200, "POST", "/publish/bulk", [message, message]).body
        self.assertEqual(["duplicate" in a for a in answers], [False, True])

    def test_a_time_out_without_a_time_is_refused(self):
        timeout = {**self.order, "name": "timeless", "once": True}
        for fields in ({"delay_s": None}, {"delay_s": ""}, {"due_at": None}, {"due_at": 0},
                       {"cron": ""}, {"delay_s": None, "name": 42, "once": "true"}):
            self.refused(f"[1].{next(iter(fields))} has no value", "POST", "/publish/bulk",
                         [self.order, timeout | fields])
            self.refused("has no value", "POST", "/publish", timeout | fields)
        self.call(200, "POST", "/publish", timeout | {"delay_s": None, "due_at": "+1h"})
        self.assertIsNone(self.reader.message(0.2))

    # ---- queries

    def test_a_plus_that_is_a_whole_level_is_the_wildcard(self):
        def topics(query):
            rows = self.get("/mqtt/delayed/messages?topic=" + query)["data"]
            return sorted(row["topic"] for row in rows)

        every = ["plus/ /close", "plus/1/close", "plus/a b/close"]
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": topic, "payload": "x", "delay_s": 900} for topic in every])
        for query in ("plus/+/close", "plus%2F%2B%2Fclose", "plus/%2B/close", "plus/+/+",
                      "+/+/close"):
            self.assertLessEqual(set(every), set(topics(query)), query)
        self.assertEqual(topics("plus/%20/close"), every[:1])
        self.assertEqual(topics("plus%2F+%2Fclose"), every[:1], "as urlencode() writes a space")
        self.assertEqual(topics("plus/a+b/close"), every[2:])
        send(self.node, "DELETE", "/api/v5/mqtt/delayed/messages?topic=plus/+/close")
        self.assertEqual(topics("plus/%23"), [])

    def test_name_selects_a_time_out(self):
        def names(query):
            rows = self.get("/mqtt/delayed/messages?" + query)["data"]
            return [row["delayed_id"].removeprefix("user:admin/") for row in rows]

        for name in "pick-1", "pick-2":
            self.call(200, "PUT", NAMES + name, {**self.order, "delay_s": 900})
        self.assertEqual(names("name=pick-2"), ["pick-2"])
        self.assertEqual(names("name=&topic=" + self.topic), ["pick-1", "pick-2"])
        self.refused("given twice", "GET", "/mqtt/delayed/messages?name=pick-1&delayed_id=pick-2")
        self.refused("name", "DELETE", f"/mqtt/delayed/messages?name=&topic={self.topic}")
        send(self.node, "DELETE", "/api/v5/mqtt/delayed/messages?name=pick-2")
        self.assertEqual(names("topic=" + self.topic), ["pick-1"])

    # ---- $delayed topics

    def test_a_delayed_topic_ignores_all_timing_fields(self):
        own = {"payload": "close", "delayTime": 2, "delay_s": "soon", "due_at": 1, "name": "a/b",
               "once": 7, "interval": 5, "times": 3}
        topic, began = "$delayed/2/" + self.topic, time.monotonic()
        self.assertIn("delayTime",
                      self.call(200, "POST", "/publish", {**own, "topic": topic}).warnings[0])
        self.call(200, "POST", "/publish/bulk", [{**own, "topic": "$dedup/1/" + topic}])
        send(self.node, "POST", "/api/v4/mqtt/publish", {**own, "topics": topic})
        for _ in range(3):
            self.assertEqual(self.reader.message().payload, b"close")
            self.assertGreater(time.monotonic() - began, 1.9)
        self.assertEqual(self.pending(), [])
        self.refused("dry_run", "POST", "/publish", {**own, "topic": topic, "dry_run": True})

    # ---- owners

    def timeouts(self, *words, code=0):
        done = ctl(self.node, "timeouts", *words, code=code)
        return done.stdout + done.stderr

    def test_an_operator_postpones_the_shops_order(self):
        shop, owner = self.key("shop", role="publisher"), ("--owner", "key:shop")
        self.call(200, "PUT", NAMES + "order-42", {**self.order, "delay_s": 900}, user=shop)
        postpone = "set", "order-42", self.topic, "close", "+1h"
        for words in (postpone, ("show", "order-42"), ("cancel", "order-42"), ("fire", "order-42"),
                      (*postpone, "--owner", "key:shpo")):
            self.assertIn("--owner key:shop", self.timeouts(*words, code=1))
        for words, seconds in ((postpone, 3600), (("move", "order-42", "+2h"), 7200)):
            self.timeouts(*words, *owner)
            row, = self.pending()
            self.assertAlmostEqual(row["delayed_remaining"], seconds, delta=120)
        self.assertIn(self.topic, self.timeouts("show", "order-42", *owner))
        self.assertIn("order-42/move", str(self.get("/audit")))
        self.call(403, "GET", NAMES + "order-42?owner=user:admin", user=shop)
        self.refused("invalid owner", "GET", NAMES + "order-42?owner=shop")
        self.pay(200, "order-42", user=shop)
        self.assertIn("settled", self.timeouts(*postpone, *owner, code=1))
        self.assertEqual(self.pending(), [])

    def test_a_forgotten_owner_raises_no_alarm(self):
        """The alarm names the last mistake, so a program makes one first."""
        self.reader.publish(f"$delayed/900;id=forgotten/{self.topic}", "close", 1)
        self.call(404, "DELETE", NAMES + "forgotten", user=self.key("till", role="publisher"))
        self.assertIn("--owner mqtt:shop", self.timeouts("cancel", "forgotten", code=1))
        self.assertIn("mqtt:shop", ctl(self.node, "delayed", "list", "--topic", self.topic).stdout)
        alarm, = wait_until(lambda: [a for a in self.get("/alarms")["data"]
                                     if a["name"] == "timeout_owner_mismatch"], 60, "the alarm")
        self.assertIn("till", alarm["message"])

    def test_an_operator_fires_and_cancels_the_time_outs_of_an_mqtt_user(self):
        for name, action in (("cancelled", "cancel"), ("fired", "fire")):
            self.reader.publish(f"$delayed/900;id={name}/{self.topic}", name, 1)
            self.timeouts(action, name, "--owner", "mqtt:shop")
        self.assertEqual(self.reader.message().payload, b"fired")
        for name in "cancelled", "fired":
            self.refused("state is " + name, "GET", NAMES + name + "?owner=mqtt:shop", status=404)

    def test_a_second_time_out_of_the_same_name_is_still_possible(self):
        for name in "xyz":
            self.reader.publish(f"$delayed/900;id={name}/{self.topic}", "close", 1)
        self.timeouts("set", "x", "another/topic", "close", "+1h")
        self.timeouts("set", "y", self.topic, "close", "+1h", "--force")
        self.call(200, "PUT", NAMES + "z?owner=self", {**self.order, "delay_s": 900})
        self.timeouts("set", "z", self.topic, "close", "+1h")
        self.assertEqual([m["owner"] for m in self.pending()],
                         ["mqtt:shop"] * 3 + ["user:admin"] * 2)

    def test_a_team_reaches_other_owners_only_within_its_topics(self):
        ctl(self.node, "call", "PUT", "/tenants/team", '{"topics": ["team/#"]}')
        team = self.key("team", role="administrator", tenant="team")
        own = {"topic": "team/close", "payload": "replaced", "delay_s": 900}
        self.call(200, "PUT", NAMES + "inside", own)
        self.call(200, "PUT", NAMES + "outside", {**self.order, "delay_s": 900})
        for status, method, action, body in (
                (200, "GET", "", None), (200, "PUT", "", own),
                (204, "POST", "/move", {"delayed_remaining": 600}), (204, "DELETE", "", None)):
            self.call(status, method, f"{NAMES}inside{action}?owner=user:admin", body, user=team)
            self.call(404, method, f"{NAMES}outside{action}?owner=user:admin", body, user=team)
        self.assertEqual(base64.b64decode(self.get(NAMES + "outside")["payload"]), b"close")
        self.call(204, "DELETE", NAMES + "outside")
        self.refused("is unknown", "GET", NAMES + "outside?owner=user:admin", status=404, user=team)


class MonitorTest(ApiCase):
    options = ("shared_group $queue/jobs", "shared_group $queue/full max_messages=1")

    def test_received_counts_accepted_messages(self):
        wait_until(lambda: self.get("/monitor"), 60, "the history begins")
        job = {"topic": "jobs", "payload": "x", "qos": 1}
        self.call(200, "POST", "/publish/bulk", [job] * 1000)
        self.call(200, "POST", "/publish/bulk", [{**job, "dedup_id": "once"}] * 3)
        worker = mqtt.Client(self.node.mqtt, version=5, timeout=60, receive_max=1)
        self.addCleanup(worker.close)
        worker.subscribe("$queue/jobs", 1)
        worker.message(ack=False)
        for topic in ["$job/extend"] * 20 + ["full"] * 3 + ["transient"]:
            worker.publish(topic, "", 1)

        def counters():
            row, = self.get("/metrics")
            return row["messages.accepted"], row["messages.received"]
        wait_until(lambda: counters() == (1003, 24), 30, "the counters")
        wait_until(lambda: sum(s["received"] for s in self.get("/monitor")) == 1003, 60, "a sample")


if __name__ == "__main__":
    unittest.main()
