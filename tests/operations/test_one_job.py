"""An operator follows one job or time-out, and is asked before one fires by mistake."""
import base64
import json
import time
import unittest
from urllib.parse import quote

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from ctl import AVOCETCTL, ctl, type_in
from harness import wait_until
from testlib.step_case import user_properties

NAMES = "/mqtt/delayed/names/"
MESSAGES = "/mqtt/delayed/messages"
PAST = time.strftime("%F", time.gmtime(time.time() - 300 * 86400))
FUTURE = time.strftime("%F", time.gmtime(time.time() + 65 * 86400))


class JobCase(ApiCase):
    def setUp(self):
        self.topic = self.name = self.id().rpartition(".")[2][5:45]

    def key(self, name, **fields):
        return name, self.call(200, "POST", "/api_key", {"name": name, **fields}).body["api_secret"]

    def schedule(self, name, payload="close", delay_s=900, **how):
        body = {"topic": self.topic, "payload": payload, "delay_s": delay_s}
        return self.call(200, "PUT", NAMES + name, body, **how).body

    def pending(self):
        return self.get(f"{MESSAGES}?topic={self.topic}")["data"]

    def typed(self, answer, *words):
        return type_in(self.node, answer, AVOCETCTL, *words)


class TimeOutTest(JobCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        answer = cls.node.api("/api/v5/api_key", "POST", {"name": "shop", "role": "publisher"})
        cls.shop = "shop", answer[1]["api_secret"]

    def pay(self, **how):
        self.call(202, "POST", "/publish", {"topic": "paid", "payload": "x", "qos": 1,
                                            "dedup_id": self.name, "delayed_cancel": self.name},
                  **how)

    def test_a_person_is_asked_before_a_move_into_the_past(self):
        for form in range(3):
            row = self.schedule(self.name)
            words = (("timeouts", "move", self.name), ("delayed", "move", row["msgid"]),
                     ("timeouts", "set", self.name, self.topic, "close"))[form]
            declined = self.typed(b"no\n", *words, PAST)
            self.assertEqual(declined.returncode, 1)
            self.assertRegex(declined.stderr, f"{PAST} .* ago, so the message fires now instead of "
                             f"at {row['due_at'][:10]} {row['due_at'][11:19]}")
            self.assertEqual([m["expected_at"] for m in self.pending()], [row["due_at"]])
            self.assertRegex(self.typed(b"no\n", *words, FUTURE).stderr,
                             r"\A(moved from .*\n)?\Z")
            self.assertEqual(self.typed(b"yes\n", *words, PAST).returncode, 0)
            wait_until(lambda: not self.pending(), 30, "it fires")

    def test_a_person_who_means_now_is_not_asked(self):
        for words in (("move", self.name, "now"), ("move", self.name, PAST, "--yes"),
                      ("fire", self.name)):
            self.schedule(self.name)
            done = self.typed(b"no\n", "timeouts", *words)
            self.assertRegex(done.stderr, r"\Amoved from .* fires now\n\Z")

    def test_a_script_is_told_both_times(self):
        row = self.schedule(self.name)
        done = ctl(self.node, "delayed", "move", row["msgid"], FUTURE)
        self.assertEqual(done.stdout, "done\n")
        self.assertEqual(done.stderr,
                         f"moved from {row['due_at'][:19].replace('T', ' ')}Z "
                         f"to {FUTURE} 00:00:00Z\n")
        moved = json.loads(ctl(self.node, "timeouts", "move", self.name, PAST, "--json").stdout)
        self.assertEqual((moved["previous_due_at"][:10], moved["due_at"][:10], moved["due_now"]),
                         (FUTURE, PAST, True))
        wait_until(lambda: not self.pending(), 30, "it fires")

    def test_the_api_names_both_times_in_headers(self):
        row = self.schedule(self.name)
        for method, path in (("POST", f"{NAMES}{self.name}/move"),
                             ("PUT", f"{MESSAGES}/{row['node']}/{row['msgid']}")):
            before, = self.pending()
            headers = self.call(204, method, path, {"delayed_remaining": "2h"}).headers
            self.assertEqual(
                [headers["Avocet-" + name] for name in ("Previous-Due-At", "Due-At", "Due-Now")],
                [before["expected_at"], self.pending()[0]["expected_at"], "false"])

    def test_set_stops_after_the_shops_payment(self):
        again = "timeouts", "set", self.name, self.topic, "close", "+1h"
        self.schedule(self.name, user=self.shop)
        self.pay(user=self.shop)
        self.assertRegex(ctl(self.node, *again, code=1).stderr, "key:shop.*settled(.|\n)*--force")
        self.assertEqual(self.pending(), [])
        ctl(self.node, *again, "--force")
        self.assertEqual(len(self.pending()), 1)

    def test_set_takes_over_a_name_that_ended_without_a_payment(self):
        for action in "cancel", "fire":
            self.schedule(action, user=self.shop)
            ctl(self.node, "timeouts", action, action, "--owner", "key:shop")
        wait_until(lambda: not self.pending(), 30, "both have ended")
        for name in "cancel", "fire":
            ctl(self.node, "timeouts", "set", name, self.topic, "x", "+1h")

    def test_set_reuses_its_own_settled_name_only_with_force(self):
        again = "timeouts", "set", self.name, self.topic, "close", "+1h"
        self.schedule(self.name)
        self.pay()
        self.assertRegex(ctl(self.node, *again, code=1).stderr, "settled(.|\n)*--force")
        self.assertIn("duplicate", ctl(self.node, *again, "--once", "--force").stdout)
        self.assertEqual(self.pending(), [])
        ctl(self.node, *again, "--force")
        self.assertEqual(len(self.pending()), 1)


class WithoutHistoryTest(JobCase):
    options = ("delayed_history false",)

    def test_set_stops_after_the_shops_payment(self):
        shop = self.key("shop", role="publisher")
        for name in "paid", "open":
            self.schedule(name, user=shop)
        self.call(202, "POST", "/publish", {"topic": "paid", "payload": "x", "qos": 1,
                                            "dedup_id": "1", "delayed_cancel": "paid"}, user=shop)
        self.assertEqual(self.get("/history?delayed_id=paid")["data"], [])
        words = self.topic, "close", "+1h"
        self.assertRegex(ctl(self.node, "timeouts", "set", "paid", *words, code=1).stderr,
                         "key:shop.*settled")
        ctl(self.node, "timeouts", "set", "new", *words)

        self.call(200, "PUT", "/tenants/rival", {"topics": ["rival/#"]})
        for user in (self.key("rival", role="administrator", tenant="rival"),
                     self.key("till", role="publisher")):
            self.assertNotIn("settled_for", self.call(404, "GET", NAMES + "paid", user=user).body)


class ListTest(JobCase):
    def test_time_outs_show_the_beginning_of_their_payloads(self):
        self.schedule("order-4711", "€" * 1000)
        row, = self.pending()
        self.assertEqual((base64.b64decode(row["payload_preview"]).decode(), row["payload_size"]),
                         ("€" * 66, 3000))
        self.assertRegex(ctl(self.node, "delayed", "list", "--topic", self.topic).stdout, "€+…\n")

    def test_a_part_of_a_name_is_found(self):
        for name, delay_s in ("Part-815", 900), ("part-9", 900), ("dead-815", 0), ("dead-9", 0):
            self.schedule(name, delay_s=delay_s)
        wait_until(lambda: len(self.pending()) == 2, 30, "two have fired")

        def found(path, part, **how):
            rows = self.call(200, "GET", f"{path}?like_delayed_id={part}", **how).body["data"]
            return [row["delayed_id"].rpartition("/")[2] for row in rows]
        self.assertEqual(found(MESSAGES, "part-8"), ["Part-815"])
        self.assertEqual(found(MESSAGES, "admin"), [])
        self.assertEqual(found("/mqtt/delayed/unmatched", "815"), ["dead-815"])
        self.call(400, "DELETE", MESSAGES + "?like_delayed_id=815")

        self.call(200, "PUT", "/tenants/rival", {"topics": ["rival/#"]})
        rival = self.key("rival", role="administrator", tenant="rival")
        for path in MESSAGES, "/mqtt/delayed/unmatched":
            self.assertEqual(found(path, "815", user=rival), [])
        self.call(403, "GET", "/shared_policies/%24share", user=rival)

    def test_a_waiting_job_has_the_id_that_its_consumer_saw(self):
        queue = "$queue/" + self.topic
        path = "/shared_groups/" + quote(queue, safe="")
        self.call(200, "PUT", path, {"job_properties": True, "retry_min_s": 600})
        consumer = mqtt.Client(self.node.mqtt, version=5, timeout=60)
        self.addCleanup(consumer.close)
        consumer.subscribe(queue, 1)
        ctl(self.node, "publish", self.topic, "large " * 5000, "--qos", "1")
        job_id = user_properties(consumer.message(ack=False))["job-id"]
        consumer.publish("$job/retry/" + job_id, "failed", 1)
        row, = self.get(path + "/messages?payload=plain")["data"]
        self.assertEqual((row["job_id"], row["payload_preview"], row.get("payload")),
                         (job_id, ("large " * 40)[:200], None))
        self.assertNotIn("payload_preview", self.get(path + "/messages?payload=none")["data"][0])
        self.assertRegex(ctl(self.node, "groups", "queue", queue).stdout,
                         f" {job_id} +failed .* large large")


class EffectivePolicyTest(JobCase):
    def test_it_predicts_the_policy_of_a_group(self):
        self.call(200, "PUT", "/shared_groups/%24share%2Fteam", {"ack_timeout_s": 30})
        for n, (prefix, words) in enumerate((
                ("$queue", ""), ("$queue", "ordered=true"), ("$queue", "retry_max_s=5"),
                ("$share/team", ""), ("$share/team", "durable=true max_messages=7"))):
            name = quote(f"{prefix}/{n}", safe="")
            predicted = self.get(f"/shared_policies/{name}?setting={quote(words)}")
            self.assertIsNone(predicted["setting"])
            body = {"declared": True, **dict(word.split("=") for word in words.split())}
            group = self.call(200, "PUT", "/shared_groups/" + name, body).body
            self.assertEqual(predicted["policy"], group["policy"])
            self.assertEqual(self.get("/shared_policies/" + name)["policy"], group["policy"])

    def test_a_draft_replaces_the_stored_policy(self):
        path = "/shared_policies/%24share%2Fdraft"
        self.call(200, "PUT", "/shared_groups/%24share%2Fdraft", {"max_deliveries": 3})
        self.assertEqual([self.get(path + query)["policy"]["max_deliveries"]
                          for query in ("", "?setting=")], [3, 10])
        self.refused("prefetch", "GET", path + "?setting=prefetch=many")
        self.refused("invalid policy scope", "GET", "/shared_policies/jobs")


if __name__ == "__main__":
    unittest.main()
