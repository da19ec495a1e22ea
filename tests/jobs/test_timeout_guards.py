"""No repeated or stray request closes a paid order."""
import json
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, wait_until
from testlib.clock import DAY, Clock
from testlib.control_case import PATIENCE_S
from testlib.step_case import MALFORMED, StepCase, pairs, step

NAMES = "/mqtt/delayed/names/"


class GuardsCase(StepCase):
    def setUp(self):
        super().setUp()
        self.order = self.id().rsplit(".", 1)[1][-40:]
        self.declare()
        self.shop, self.support = self.key("shop"), self.key("support")

    def key(self, name, **fields):
        name = f"{name}-{self.order[-20:]}"
        body = {"name": name, "role": "publisher", **fields}
        return name, self.call(200, "POST", "/api_key", body).body["api_secret"]

    def put(self, status, user, query="", **fields):
        body = {"topic": self.topic, "payload": "close", "delay_s": 900, **fields}
        return self.call(status, "PUT", NAMES + self.order + query, body, user=user).body

    def pay(self, status=200, key="card"):
        return self.call(status, "POST", "/publish", user=self.shop, body={
            "topic": self.topic, "payload": "paid", "dedup_id": key,
            "delayed_cancel": self.order}).body

    def timeout(self, words="", delay=900):
        return f"$delayed/{delay};id={self.order}{words}/{self.topic}"

    def pending(self):
        return len(self.get("/mqtt/delayed/messages?delayed_id=" + self.order)["data"])

    def settle_over_mqtt(self, client, key="card"):
        answer = step(client, self.topic, "paid", dedup_id=key, delayed_cancel=self.order)
        self.assertEqual(answer.reason, 0)


class GuardsTest(GuardsCase):
    def test_a_repeat_over_http_needs_once(self):
        self.put(200, self.shop)
        self.pay()
        refusal = self.put(409, self.shop)
        self.assertEqual((refusal["conflict"], refusal["timeout_state"]), ("settled", "settled"))
        self.assertEqual(self.put(409, self.shop, once=None), refusal)
        forms = [{"topic": self.timeout(), "payload": "close"},
                 {"topic": self.topic, "payload": "close", "name": self.order, "delay_s": 900}]
        self.assertEqual(self.call(409, "POST", "/publish/bulk", forms, user=self.shop).body,
                         [refusal, refusal])
        self.assertTrue(self.put(200, self.shop, once=True)["duplicate"])
        self.assertEqual(self.pending(), 0)

        forms[0]["topic"], forms[1]["once"] = self.timeout(";once=false"), False
        for month, form in enumerate(forms):
            self.call(200, "POST", "/publish", form, user=self.shop)
            self.assertIn("id", self.pay(key=f"month-{month}"))
        self.assertIn("msgid", self.put(200, self.shop, once=False))

    def test_a_repeat_over_mqtt_needs_once(self):
        client = self.connect(username="till")
        step(client, self.timeout())
        self.settle_over_mqtt(client)
        for qos in 1, 2:
            answer = step(client, self.timeout(), qos=qos)
            self.assert_refused(answer, MALFORMED, "already settled")
        self.assertEqual(self.pending(), 0)
        self.assertEqual(step(client, self.timeout(";once=false")).reason, 0)
        self.settle_over_mqtt(client, "second")
        self.assertEqual(step(client, self.timeout(), delayed_once="false").reason, 0)
        self.assertEqual(self.pending(), 1)

    def test_a_library_asks_for_reuse_by_leaving_once_out(self):
        library = self.connect(properties=pairs(job_requests="true"))
        for month in "january", "february":
            self.assertEqual(step(library, self.timeout(), dedup_id="for " + month).reason, 0)
            self.settle_over_mqtt(library, month)
        # A plain client that only wants to report failures sends no deduplication key.
        self.assertEqual(step(library, self.timeout()).reason, 0x90)

    def test_another_login_adds_no_second_time_out(self):
        self.put(200, self.shop, once=True)
        client = self.connect(username="clerk")
        for pending in 1, 0:
            for fields in {}, {"once": True}, {"once": False}:
                self.assertEqual(self.put(409, self.support, **fields)["conflict"], "owner")
            self.call(409, "POST", "/publish", {"topic": self.timeout(), "payload": "close"})
            answer = step(client, self.timeout(";once"))
            self.assert_refused(answer, MALFORMED, "another login")
            self.assertNotIn(b"timeout-state", answer.body)  # a library would take it for a success
            self.assertEqual(self.pending(), pending)
            self.pay()

    def test_a_request_that_names_an_owner_is_accepted(self):
        self.put(200, self.shop)
        self.call(200, "PUT", f"{NAMES}{self.order}?owner=key:{self.shop[0]}",
                  {"topic": self.topic, "payload": "close", "delay_s": 1800})
        self.assertEqual(self.pending(), 1)
        self.assertEqual(self.put(200, self.support, "?owner=self")["owner"],
                         "key:" + self.support[0])
        self.put(200, self.support, delay_s=60)  # now it postpones its own
        self.assertEqual(self.pending(), 2)

    def test_other_topics_tenants_and_devices_do_not_conflict(self):
        for name in "north", "south":
            self.call(200, "PUT", "/tenants/" + name, {"topics": ["#"]})
            self.put(200, self.key(name, tenant=name), once=True)
        self.put(200, self.shop, topic="another/topic")
        for number in range(3):
            device = self.connect(username=f"device-{number}")
            self.assertEqual(step(device, self.timeout()).reason, 0)
        self.assertEqual(self.pending(), 6)

    def test_an_empty_time_out_is_refused(self):
        client = self.connect()
        self.assert_refused(step(client, self.timeout(), ""), MALFORMED, "empty payload")
        self.refused("empty payload", "POST", "/publish", {"topic": self.timeout(), "payload": ""})
        self.assertEqual(step(client, self.timeout(delay=0), "").reason, 0x10)
        step(client, self.timeout())
        self.assertEqual([step(client, self.timeout(), "").reason for _ in range(2)], [0, 0x10])
        self.assertEqual(self.pending(), 0)

    def test_a_refusal_without_an_answer_is_kept(self):
        till = self.connect(username="till")
        step(till, self.timeout())
        self.settle_over_mqtt(till)
        cases = (("till", self.timeout(), "close", "already settled"),
                 ("clerk", self.timeout(";once"), "close", "another login"),
                 ("till", self.timeout("-new"), "", "empty payload"))
        path = "/mqtt/misaddressed?topic=" + self.topic
        count = 0
        for version, qos in (4, 1), (4, 2), (4, 0), (5, 0):
            for user, topic, payload, cause in cases:
                client = self.connect(version=version, username=user)
                client.publish(topic, payload, qos)
                client.disconnect()
                count += 1
                wait_until(lambda: len(self.get(path)["data"]) == count, PATIENCE_S, "it is kept")
                self.assertIn(cause, self.get(path)["data"][-1]["error"])
        replay = self.call(200, "POST", "/mqtt/misaddressed/replay", {}).body
        self.assertEqual(replay["replayed"], 0)
        self.assertEqual(self.pending(), 0)

    def test_a_late_payment_is_in_the_history(self):
        self.pay(409)  # too early
        self.put(200, self.shop, delay_s=0)
        self.assertEqual(self.pay(409)["timeout_state"], "fired")
        record, = self.get(f"/history?delayed_id={self.order}&outcome=refused")["data"]
        owner = "key:" + self.shop[0]
        self.assertEqual([record[field] for field in ("reason", "dedup_id", "owner", "caller")],
                         ["fired", "card", owner, owner])
        story = ctl(self.node, "timeouts", "history", self.order, "--owner", owner).stdout
        self.assertRegex(story, "refused .*late payment: the time-out was already fired, .*card")
        other = ctl(self.node, "--json", "timeouts", "history", self.order, "--owner", "key:x")
        self.assertEqual(json.loads(other.stdout)["data"], [])


class FailoverTest(GuardsCase):
    node_count = 3

    def test_every_node_refuses_after_a_restart(self):
        self.put(200, self.shop)
        self.pay()
        paid, self.order = self.order, "open"
        self.put(200, self.shop)
        self.put(200, self.key("bakery"), topic="another/topic")
        for number, node in enumerate(self.nodes):
            node.terminate() if number else node.kill()
        self.cluster.start()
        for node in self.nodes:
            client = self.connect(node, username="clerk")
            for self.order in "open", paid:
                self.assert_refused(step(client, self.timeout(";once")), MALFORMED, "another login")
        self.assertEqual(self.put(409, self.shop)["conflict"], "settled")


class LowerLevelTest(GuardsCase):
    options = ("cluster_feature_level 9",)

    def test_the_old_rules_hold_until_the_upgrade_is_finished(self):
        self.put(200, self.shop)
        self.pay()
        self.put(200, self.shop)
        self.put(200, self.support)
        self.assertEqual(step(self.connect(), self.timeout(";once")).reason, 0)
        self.assertEqual(self.pending(), 3)
        self.assertEqual(len(self.get("/history?outcome=cancelled")["data"]), 1)


class ForgottenTest(unittest.TestCase):
    def test_a_replay_on_day_8_does_not_fire(self):
        cluster = Cluster(1)
        clock = Clock(cluster)
        node, = self.enterContext(cluster).nodes

        def publish(topic, **properties):
            client = mqtt.Client(node.mqtt, version=5, timeout=PATIENCE_S)
            self.addCleanup(client.close)
            return step(client, topic, **properties)

        def order(number, due):
            return publish(f"$delayed/{int(due)};id=order-{number};once/orders/close")

        due = clock.now() + 900
        self.assertEqual(order(1, due).reason, 0)
        publish("orders/paid", dedup_id="card", delayed_cancel="order-1")
        clock.advance(8 * DAY)
        self.assertIn(b"oldest remembered name", order(1, due).body)
        self.assertLess(order(2, clock.now() - DAY + 60).reason, 0x80)
        node.terminate()
        node.start()
        node.wait_serving()
        for number, old in (1, due), (3, clock.now() - DAY - 60):
            self.assertEqual(order(number, old).reason, MALFORMED)
        status, answer = node.api("/api/v5" + NAMES + "order-1", "PUT", {
            "topic": "orders/close", "payload": "x", "due_at": int(due), "once": True})
        self.assertEqual((status, answer["conflict"]), (409, "forgotten"))


if __name__ == "__main__":
    unittest.main()
