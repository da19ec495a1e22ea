"""The whole story of an order under its name: with_steps, and avocetctl timeouts history."""
import json
import re
import shlex
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from ctl import ctl
from harness import wait_until
from testlib.step_case import step

PATIENCE_S = 30
NAMES = "/mqtt/delayed/names/"
ENDED = ["scheduled", "settled"]


def column(records, name):
    return [record.get(name) for record in records]


class StoryCase(ApiCase):
    """The shop has an API key. Each test has a queue of its own."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        key = json.loads(ctl(cls.node, "--json", "keys", "add", "shop", "role=publisher").stdout)
        cls.shop = ("shop", key["api_secret"])

    def setUp(self):
        self.name = self.topic = self._testMethodName[5:45]
        self.group = "$queue/" + self.topic
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")

    def declare(self, **policy):
        self.call(200, "PUT", self.path, dict(policy, declared=True, job_properties=True))

    def connect(self, client_id, **options):
        client = mqtt.Client(self.node.mqtt, client_id, version=5, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client

    def worker(self, group=None):
        client = self.connect("worker-" + (group or self.group))
        client.subscribe(group or self.group, 1)
        return client

    def schedule(self, name, delay_s=900):
        return self.call(200, "PUT", NAMES + name, user=self.shop,
                         body={"topic": self.topic, "payload": "close", "delay_s": delay_s,
                               "once": False}).body

    def pay(self, name, status=200, key=None):
        self.schedule(name)
        self.call(status, "POST", "/publish", user=self.shop, body={
            "topic": self.topic, "payload": "paid", "qos": 1, "dedup_id": key or "pay-" + name,
            "delayed_cancel": name})

    def answer(self, worker, verb, error):
        """Ends an attempt at the only job that is in flight."""
        worker.message(ack=False)
        job, = self.get(self.path + "/inflight")["data"]
        worker.publish(f"$job/{verb}/{job['job_id']}", error, 1)

    def search(self, **query):
        records = []
        while True:
            page = self.get("/history?" + urllib.parse.urlencode(query))
            records += page["data"]
            if not page["meta"]["hasnext"]:
                return records
            query["cursor"] = page["meta"]["cursor"]

    def expect(self, name, outcomes):
        query = {"delayed_id": name, "with_steps": "true"}
        wait_until(lambda: len(self.search(**query)) >= len(outcomes), PATIENCE_S, str(outcomes))
        records = self.search(**query)
        self.assertEqual(column(records, "outcome"), outcomes)
        return records

    def story(self, name, *options):
        return ctl(self.node, "timeouts", "history", name, *options).stdout.splitlines()[1:]

    def events(self, name, *options):
        return [line.split()[2] for line in self.story(name, *options)]


class StoryTest(StoryCase):
    def test_three_paid_orders_have_three_stories(self):
        self.declare(retry_min_s=3600, retry_max_s=3600)
        worker = self.worker()
        self.pay("done")
        self.assertNotIn(b"done", worker.message().payload)
        done = self.expect("done", [*ENDED, "acknowledged"])
        self.pay("dead")
        self.answer(worker, "fail", "card declined")
        dead = self.expect("dead", [*ENDED, "rejected", "dead_letter"])
        self.pay("retried")
        self.answer(worker, "retry", "database is down")
        retried = self.expect("retried", [*ENDED, "rejected"])

        for records, name, error in ((done, "done", None), (dead, "dead", "card declined"),
                                     (retried, "retried", "database is down")):
            job = records[2]
            self.assertEqual(
                [job.get(field) for field in ("kind", "step", "dedup_id", "attempt", "error",
                                              "owner", "group", "timer_id")],
                ["job", True, "pay-" + name, 1, error, "key:shop", self.group,
                 records[0]["timer_id"]])
            self.assertEqual(self.search(dedup_id="pay-" + name, with_steps="true"), records[2:])
            line = self.story(name)[2]
            for text in "pay-" + name, job["msgid"], error or "acknowledged":
                self.assertIn(text, line)
        self.assertEqual(self.events("dead"), ["scheduled", "settled", "rejected", "dead_letter"])

    def test_other_searches_and_readers_see_no_job_of_a_payment(self):
        self.declare()
        reader = self.connect("reader")
        reader.subscribe("$stream/avocet.history", 1)
        self.pay(self.name)
        self.answer(self.worker(), "fail", "no")
        records = self.expect(self.name, [*ENDED, "rejected", "dead_letter"])
        self.assertEqual(records[1]["reason"], "step")
        for query in ({"delayed_id": self.name}, {"topic": self.topic},
                      {"delayed_id": self.name, "with_steps": "false"},
                      {"msgid": records[0]["timer_id"]}):
            self.assertEqual(self.search(**query), records[:2])
        for query in ({"dedup_id": "pay-" + self.name}, {"group": self.group},
                      {"msgid": records[2]["msgid"]}):
            self.assertEqual(self.search(**query), [])
        lines = ctl(self.node, "history", "--name", self.name).stdout.splitlines()
        self.assertEqual([line.split()[2] for line in lines[1:]], ENDED)

        self.schedule("last")
        seen = []
        while not seen or seen[-1].get("delayed_id") != "last":
            seen.append(json.loads(reader.message().payload))
        self.assertEqual([r["outcome"] for r in seen if r.get("delayed_id") == self.name], ENDED)
        self.assertEqual(column(self.get("/streams")["data"], "name"), ["avocet.history"])
        self.assertNotIn("avocet:steps", json.dumps(self.get("/shared_groups")))
        self.assertNotIn("avocet:steps", self.get("/prometheus/stats"))

    def test_searches_for_failures_find_a_payment(self):
        self.declare()
        worker = self.worker()
        self.pay(self.name)
        self.answer(worker, "fail", "no")
        records = self.expect(self.name, [*ENDED, "rejected", "dead_letter"])
        for record in records[1:]:
            self.assertEqual(self.search(outcome=record["outcome"], topic=self.topic), [record])
        self.assertEqual(self.search(outcome="cancelled", topic=self.topic), [])
        self.assertEqual(self.search(outcome="rejected", topic=self.topic, with_steps="false"), [])
        self.assertRegex(ctl(self.node, "history", "outcome=dead_letter").stdout,
                         self.name + " .* payment")

        letters = self.path + "/dead_letters"
        for name in "delayed_id", "like_delayed_id":
            letter, = self.get(f"{letters}?{name}={self.name}")["data"]
            self.assertEqual((letter["delayed_id"], letter["settles"]), (None, self.name))
            for query in "with_steps=false", "payload=none":
                self.assertEqual(self.get(f"{letters}?{name}={self.name}&{query}")["data"], [])
        by_name = self.group, "--name", self.name
        self.assertIn(self.name + " (payment)",
                      ctl(self.node, "dead-letters", "list", *by_name).stdout)
        self.assertIn("--with-payments", ctl(self.node, "dead-letters", "delete", *by_name).stderr)
        ctl(self.node, "dead-letters", "replay", *by_name)
        self.answer(worker, "fail", "again")
        wait_until(lambda: self.get(letters)["data"], PATIENCE_S, "it has failed again")
        ctl(self.node, "dead-letters", "delete", *by_name, "--with-payments")
        self.assertEqual(self.get(letters)["data"], [])

    def test_a_queue_with_the_policy_keeps_its_records(self):
        self.declare(history=True)
        self.pay(self.name)
        self.worker().message()
        self.assertTrue(self.expect(self.name, [*ENDED, "acknowledged"])[2]["step"])
        record, = self.search(dedup_id="pay-" + self.name)
        self.assertFalse({"delayed_id", "owner", "timer_id", "step"} & set(record))
        self.assertEqual(self.search(dedup_id="pay-" + self.name, with_steps="true"), [record])

    def test_a_payment_is_followed_to_a_dead_letter_topic(self):
        self.declare(dead_letter="failed")
        support = self.worker("$queue/failed")
        self.pay(self.name)
        self.answer(self.worker(), "fail", "no")
        support.message()
        records = self.expect(self.name, [*ENDED, "rejected", "dead_letter", "acknowledged"])
        self.assertEqual(records[-1]["group"], "$queue/failed")

    def test_a_payment_without_a_queue_is_a_dead_letter(self):
        self.pay(self.name, status=202)
        last = self.expect(self.name, [*ENDED, "dead_letter"])[-1]
        self.assertEqual((last["group"], last["reason"]), ("$delayed", "no_subscriber"))

    def test_pages_keep_the_order_of_both_kinds_of_record(self):
        self.declare()
        worker = self.worker()
        for n in range(1, 5):
            self.pay(self.name, key=f"month-{n}")
            worker.message()
            records = self.expect(self.name, [*ENDED, "acknowledged"] * n)
        for limit in range(1, 14):
            self.assertEqual(self.search(delayed_id=self.name, with_steps="true", limit=limit),
                             records)
        page = self.get(f"/history?delayed_id={self.name}&with_steps=true&limit=12")
        self.assertFalse(page["meta"]["hasnext"])
        self.assertEqual(self.search(delayed_id=self.name, with_steps="true", dedup_id="month-2"),
                         records[5:6])
        self.assertEqual(self.search(topic=self.topic, with_steps="true", limit=5), records)
        self.refused("cursor", "GET", "/history?with_steps=true&dedup_id=x&cursor=" + "0" * 16)

    def test_paid_and_cancelled_are_told_apart(self):
        self.declare()
        self.pay("paid")
        self.schedule("withdrawn")
        self.call(204, "DELETE", NAMES + "withdrawn", user=self.shop)
        self.assertEqual(self.events("paid"), ["scheduled", "settled"])
        self.assertEqual(self.events("withdrawn"), ["scheduled", "cancelled"])
        done = ctl(self.node, "timeouts", "history", "paid", "--json")
        self.assertEqual(column(json.loads(done.stdout)["data"], "event"), ["scheduled", "settled"])
        self.assertIn("may be waiting", ctl(self.node, "timeouts", "history", "paid").stderr)

    def test_two_owners_of_one_name_have_their_own_stories(self):
        self.declare()
        worker = self.worker()
        self.pay(self.name)
        worker.message()
        self.expect(self.name, [*ENDED, "acknowledged"])
        step(self.connect("app", username="app"), f"$delayed/0;id={self.name}/{self.topic}")
        worker.message()
        records = self.expect(self.name, [*ENDED, "acknowledged", "fired", "acknowledged"])
        self.assertEqual(self.search(delayed_id="app/" + self.name, with_steps="true"), records[3:])
        self.assertEqual(self.events(self.name, "--owner", "key:shop"),
                         ["scheduled", "settled", "acknowledged"])
        for options in ("--owner", "mqtt:app"), ("--username", "app"):
            self.assertEqual(self.events(self.name, *options), ["fired", "acknowledged"])

    def test_show_names_the_owner_of_an_ended_order_and_a_command(self):
        self.declare()
        self.pay("settled-1")
        self.schedule("fired-1", delay_s=0)
        step(self.connect("app", username="app"), "$delayed/0;id=fired-2/" + self.topic)
        for name, owner, event in (("settled-1", "key:shop", "settled"),
                                   ("fired-1", "key:shop", "fired"),
                                   ("fired-2", "mqtt:app", "fired")):
            for command in "show", "cancel", "fire":
                error = ctl(self.node, "timeouts", command, name, code=1).stderr
                self.assertRegex(error, f"belonged to {owner}, and has already (been )?{event}")
            words = shlex.split(re.search("avocetctl (timeouts history .*)", error)[1])
            self.assertIn(event, ctl(self.node, *words).stdout)
        answer = self.call(404, "GET", NAMES + "settled-1").body
        self.assertIn("settled for the owner key:shop", answer["message"])
        self.assertEqual(answer["timeout_state"], "unknown")
        self.assertNotIn("belonged", ctl(self.node, "timeouts", "show", "never", code=1).stderr)

    def test_a_move_names_its_caller(self):
        msgid = self.schedule(self.name)["msgid"]
        self.call(204, "POST", NAMES + self.name + "/move", {"delayed_remaining": 60},
                  user=self.shop)
        ctl(self.node, "delayed", "move", msgid, "+2h")
        ctl(self.node, "timeouts", "cancel", self.name, "--owner", "key:shop")
        records = self.expect(self.name, ["scheduled", "replaced", "replaced", "cancelled"])
        self.assertEqual(column(records, "caller"), [None, "key:shop", "user:admin", "user:admin"])
        self.assertEqual(column(records, "reason")[1:], ["operator"] * 3)
        moved = self.story(self.name)[1]
        self.assertRegex(moved, "moved .* by key:shop")
        self.assertNotIn("operator", moved)
        self.assertNotIn("by key", ctl(self.node, "history", "--name", self.name).stdout)

    def test_a_refused_owner_gets_its_right_spelling(self):
        step(self.connect("app", username="app"), f"$delayed/900;id={self.name}/{self.topic}")
        self.assertIn("owner app", ctl(self.node, "history", "--name", self.name).stdout)
        self.assertIn("owner mqtt:app", self.story(self.name)[0])
        for command, code in ("show", 1), ("history", 2):
            done = ctl(self.node, "timeouts", command, self.name, "--owner", "app", code=code)
            self.assertIn("use mqtt:app", done.stderr)
            ctl(self.node, "timeouts", command, self.name, "--owner", "mqtt:app")


class ClusterTest(StoryCase):
    node_count = 3
    options = ("max_queue_head_messages 16",)

    def test_every_node_tells_the_story_of_a_payment_that_waited_on_disk(self):
        self.declare()
        for n in range(60):
            self.pay(f"order-{n}")
        worker = self.worker()
        for _ in range(60):
            worker.message()
        records = self.expect("order-59", [*ENDED, "acknowledged"])
        for stop in "kill", "terminate":
            for node in self.nodes:
                getattr(node, stop)()
            self.cluster.start()
            for self.node in self.nodes:
                self.assertEqual(self.search(delayed_id="order-59", with_steps="true"), records)


if __name__ == "__main__":
    unittest.main()
