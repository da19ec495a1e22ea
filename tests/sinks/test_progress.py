"""A sink delivers what its destination accepts, however many other messages fail."""
import json
import threading
import time
import unittest

import system_modules  # noqa: F401
from driver import PATIENCE_S  # which also makes tests/system importable
import tier
from consumers import publish_all
from ctl import ctl
from harness import wait_until
from test_sinks import SinkCase, numbers
from testlib.postgres import PASSWORD, Postgres


def bad(count):
    return [f"bad {n}" for n in range(count)]


class ProgressCase(SinkCase):
    def make_fail(self, payloads, status=500):
        self.service.statuses.update(dict.fromkeys(payloads, status))
        return payloads

    def alarms(self, kind):
        return [a for a in self.get("/alarms")["data"] if a["name"] == f"{kind}/{self.name}"]


class SmallHeadTest(ProgressCase):
    """The head holds 64 messages, so a few hundred fill the window and the head."""
    options = ["max_queue_head_messages 64"]

    def test_failing_messages_do_not_outlast_an_outage(self):
        self.create(retry_max_ms=30000)
        self.publish(self.make_fail(bad(30)))
        wait_until(lambda: len(self.service.ids) == 30, PATIENCE_S, "an attempt at each")
        self.service.status = 503
        self.publish(numbers(0, 100))
        wait_until(lambda: len(self.service.ids) > 30, PATIENCE_S, "the outage")
        self.service.status = 200
        self.service.wait_for(numbers(0, 100))
        self.wait_for(backlog=30, state="retrying", dead_letters=0)

    def test_more_failing_messages_than_the_head_holds(self):
        self.create(concurrency=1)
        self.publish(self.make_fail(bad(200)) + numbers(0, 50))
        self.service.wait_for(numbers(0, 50))
        self.wait_for(backlog=200, state="retrying")
        self.service.statuses = {}
        self.wait_for(backlog=0, state="running", dead_letters=0)
        self.assertCountEqual(self.service.payloads(), bad(200) + numbers(0, 50))
        self.assertEqual({len(ids) for ids in self.service.ids.values()}, {1})

    def test_a_topic_recovers_after_a_long_run_of_failures(self):
        """The failures take so long that the rest of the topic goes to disk untried."""
        answer = self.service.server.answer

        def answer_slowly(request):
            time.sleep(0.01)
            return answer(request)
        self.service.server.answer = answer_slowly
        self.create(concurrency=1, retry_max_ms=30000, paused=True)
        self.publish(self.make_fail(bad(200)) + numbers(0, 100))
        self.call(200, "POST", self.path + "/resume")
        self.service.wait_for(numbers(0, 100))
        self.wait_for(backlog=200, state="retrying", dead_letters=0)

    @tier.deep_only
    def test_devices_that_get_401_or_a_gateway_error(self):
        self.create(paused=True, retry_max_ms=30000)
        for status in (401, 502, 504):
            self.call(200, "POST", "/publish/bulk", [
                {"topic": f"{self.topic}/{payload}", "payload": payload, "qos": 1}
                for payload in self.make_fail([f"{status}-{n}" for n in range(200)], status)])
            self.publish([f"after {status}"], "good")
        self.call(200, "POST", self.path + "/resume")
        self.service.wait_for(["after 401", "after 502", "after 504"])

    def block_topics(self, count, length):
        expected = {f"t{t}": [f"t{t} {n}" for n in range(length)] for t in range(count)}
        self.create(ordered=True, retry_min_ms=20, retry_max_ms=40)
        self.make_fail([payloads[0] for payloads in expected.values()], 404)
        for n in range(length):
            self.call(200, "POST", "/publish/bulk", [
                {"topic": f"{self.topic}/{topic}", "payload": payloads[n], "qos": 1}
                for topic, payloads in expected.items()])
        self.publish(numbers(0, 100))
        self.service.wait_for(numbers(0, 100))
        self.assertEqual(self.service.payloads(), numbers(0, 100))
        self.service.statuses = {}
        self.wait_for(backlog=0, state="running")
        arrived = {}
        for payload in self.service.payloads()[100:]:
            arrived.setdefault(payload.split()[0], []).append(payload)
        self.assertEqual(arrived, expected)

    @tier.deep_only
    def test_blocked_topics_that_fill_the_head(self):
        self.block_topics(20, 10)

    def test_more_blocked_topics_than_the_head_holds(self):
        self.block_topics(500, 3)

    def test_a_policy_for_keys_warns_that_it_has_no_effect(self):
        group = self.create(ordered=True)["group"]
        self.assertNotIn("no effect", ctl(self.node, "groups", "set", group, "max_age_s=60").stderr)
        self.assertIn("no effect", ctl(self.node, "groups", "set", group, "fair=true").stderr)

    def test_max_attempts(self):
        self.refused("from 2 to", "PUT", self.path, self.definition(max_attempts=1))
        self.service.status = 500
        self.create(retry_min_ms=10, retry_max_ms=20)
        ctl(self.node, "sinks", "set", self.name, "max_attempts=3")
        self.publish(self.make_fail(bad(40)) + ["good"])
        wait_until(lambda: len(self.service.server.seen) > 5 * 41, PATIENCE_S, "many attempts")
        self.assertEqual(self.get(self.path)["max_attempts"], 3)
        self.wait_for(backlog=41, dead_letters=0)
        self.service.status = 200
        self.wait_for(backlog=0, delivered=1, dead_letters=40)
        self.assertEqual({letter["error"] for letter in self.letters()},
                         {"max_attempts (3) reached: the service responded with status 500"})

    @tier.deep_only
    def test_messages_that_claim_an_outage_or_hang(self):
        answer, ended = self.service.server.answer, threading.Event()
        self.addCleanup(ended.set)

        def hang(request):
            if json.loads(request.body)["payload"].startswith("hang"):
                ended.wait()
            return answer(request)
        self.service.server.answer = hang
        self.create(concurrency=1, timeout_s=1, retry_max_ms=30000, paused=True)
        self.publish([f"hang {n}" for n in range(500)], "a")
        self.publish(self.make_fail(bad(10), 503), "b")
        self.publish(numbers(0, 100), "c")
        self.call(200, "POST", self.path + "/resume")
        self.service.wait_for(numbers(0, 100))

    @tier.deep_only
    def test_a_service_that_rejects_everything_raises_an_alarm(self):
        self.service.status = 400
        self.create()
        self.publish(numbers(0, 5))
        self.wait_for(state="rejecting", dead_letters=5)
        alarm, = wait_until(lambda: self.alarms("sink_rejecting"), PATIENCE_S, "the alarm")
        self.assertRegex(alarm["message"], "the last 5 messages .* status 400")
        self.assertIn(f'avocet_sink_rejecting{{sink="{self.name}"}} 1\n',
                      self.get("/prometheus/stats"))
        self.service.status = 200
        self.publish(["good"])
        self.wait_for(state="running")
        wait_until(lambda: not self.alarms("sink_rejecting"), PATIENCE_S, "the alarm ends")


@tier.deep_only
class FailoverTest(ProgressCase):
    node_count = 3
    options = ["max_queue_head_messages 64"]

    def test_the_next_leader_finds_what_waits_on_disk(self):
        stuck = self.make_fail(["stuck"]) + [f"behind {n}" for n in range(200)]
        unordered = self.definition(filter="other/#")
        self.call(200, "PUT", "/sinks/other", unordered)
        self.create(ordered=True)
        publish_all(self.node.mqtt, "", "other/a", self.make_fail(bad(200)) + ["other 1"])
        self.publish(stuck, "a")
        self.publish(numbers(0, 50), "b")
        self.service.wait_for(numbers(0, 50) + ["other 1"])
        self.cluster.leader().kill()
        self.wait_for(state="retrying", backlog=len(stuck))
        self.publish(numbers(50, 100), "b")
        publish_all(self.node.mqtt, "", "other/a", ["other 2"])
        self.service.wait_for(numbers(50, 100) + ["other 2"])
        self.service.statuses = {}
        self.service.wait_for(stuck + bad(200))
        self.assertEqual([p for p in dict.fromkeys(self.service.payloads()) if p in stuck], stuck)


@tier.deep_only
class PostgresqlTest(ProgressCase):
    """At the default size of the head."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.enterClassContext(Postgres("fsync=off", "log_min_messages=panic"))

    def definition(self, **fields):
        return {"type": "postgresql", "filter": self.topic + "/#", "password": PASSWORD,
                "connection": self.server.connection, "parameters": ["${payload}"],
                "statement": "INSERT INTO readings VALUES ($1)", **fields}

    def setUp(self):
        super().setUp()
        self.server.sql("""DROP TABLE IF EXISTS readings;
            CREATE TABLE readings (year int, n serial) PARTITION BY RANGE (year);
            CREATE TABLE recent PARTITION OF readings FOR VALUES FROM (2000) TO (3000)""")

    def test_a_device_reports_1970(self):
        self.create(paused=True)
        self.publish(["2026"] * 100 + ["1970"] + ["2026"] * 100)
        self.call(200, "POST", self.path + "/resume")
        self.assertIn("no partition", self.wait_for(delivered=200, backlog=1)["last_error"])

    def test_a_blocked_topic_is_longer_than_the_head(self):
        years = ["1970"] + [str(2000 + n % 1000) for n in range(70000)]
        self.create(ordered=True, retry_max_ms=1000)
        publish_all(self.node.mqtt, "", self.topic + "/a", years, window=500)
        self.publish(["2999"] * 200, "b")
        self.wait_for(delivered=200, backlog=len(years))
        self.server.sql("TRUNCATE readings; CREATE TABLE old PARTITION OF readings DEFAULT")
        self.wait_for(backlog=0)
        self.assertEqual(self.server.sql("SELECT year FROM readings ORDER BY n"), years)

    def test_more_messages_fail_than_the_head_holds(self):
        self.create(retry_max_ms=5000)
        publish_all(self.node.mqtt, "", self.topic + "/a", ["1970"] * 70000, window=500)
        self.publish(["2026"] * 200)
        self.wait_for(delivered=200, backlog=70000)
        self.server.sql("CREATE TABLE old PARTITION OF readings DEFAULT")
        self.wait_for(backlog=0, state="running")
        self.assertEqual(self.server.sql("SELECT count(*) FROM readings"), ["70200"])

    def test_a_hanging_row_raises_an_alarm(self):
        self.create(timeout_s=1)
        self.server.sql("CREATE OR REPLACE FUNCTION hang() RETURNS trigger LANGUAGE plpgsql AS $$ "
                        "BEGIN IF NEW::text LIKE '%2027%' THEN PERFORM pg_sleep(5); END IF; "
                        "RETURN NEW; END $$; CREATE TRIGGER hang BEFORE INSERT ON readings "
                        "FOR EACH ROW EXECUTE FUNCTION hang()")
        self.publish(["2027"], "hanging")

        def alarms():
            self.publish(["2026"])
            return [alarm for alarm in self.get("/alarms")["data"]
                    if alarm["name"] == "usage_mistake/hanging_message"]
        self.assertIn(self.name, wait_until(alarms, 180, "the alarm")[0]["message"])

    def test_a_new_required_column_raises_an_alarm(self):
        self.create()
        self.server.sql("ALTER TABLE readings ADD unit text NOT NULL")
        self.publish(["2026"] * 3)
        alarm, = wait_until(lambda: self.alarms("sink_rejecting"), PATIENCE_S, "the alarm")
        self.assertIn('column "unit"', alarm["message"])


if __name__ == "__main__":
    unittest.main()
