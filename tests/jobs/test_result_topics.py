"""job-result-topic, retained-expiry and progress, with plain MQTT and HTTP clients."""
import base64
import json
import pathlib
import tempfile
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from harness import Cluster, free_ports, wait_until
from testlib.calls import Caller, make_key
from testlib.control_case import PATIENCE_S
from testlib.http_service import Service
from testlib.step_case import (MALFORMED, NOT_AUTHORIZED, RETRY_LATER, StepCase, pairs, step,
                               user_properties)


def path_of(topic):
    return "/api/v5/mqtt/retainer/message/" + urllib.parse.quote(topic, safe="")


class AnswerCase(StepCase):
    def setUp(self):
        super().setUp()
        self.result = "results/" + self.topic

    def enqueue(self, key="a", topic=None, **properties):
        return step(self.connect(), topic or self.topic, dedup_id=key,
                    **{"job_result_topic": self.result, **properties})

    def worker(self, group=None):
        client = self.connect()
        client.subscribe(group or self.group, 1, properties=pairs(job_properties="true"))
        return client

    def value(self, topic=None):
        status, row = self.node.api(path_of(topic or self.result))
        return base64.b64decode(row["payload"]) if status == 200 else None

    def failure(self):
        wait_until(self.value, PATIENCE_S, "an answer")
        failure = json.loads(self.value())
        self.assertEqual(self.node.api(path_of(self.result))[1]["job_failure"], failure["reason"])
        return failure["reason"], failure["error"]

    def fail_next(self, worker, error):
        job = worker.message(ack=False)
        step(worker, "$job/fail/" + user_properties(job)["job-id"], error)
        worker.ack(mqtt.PUBACK, job.id)


class AnswerTest(AnswerCase):
    def test_a_job_removes_the_old_value_unless_it_is_a_duplicate_or_refused(self):
        client = self.connect()
        client.publish(self.result, "old", 1, True)
        self.assert_refused(self.enqueue(job_required="true"), MALFORMED, "no group")
        self.assertEqual(self.value(), b"old")
        self.declare()
        self.assertEqual((self.enqueue().reason, self.value()), (0, None))
        client.publish(self.result, "new", 1, True)
        self.assertIn(b"duplicate", self.enqueue().body)
        self.assertEqual(self.value(), b"new")

    def test_a_dead_letter_answers_and_its_replay_withdraws_that(self):
        worker = self.worker()
        self.enqueue()
        self.fail_next(worker, 'no "paper"\n--- stack trace ---\nframes')
        self.assertEqual(self.failure(), ("rejected", 'no "paper"'))
        self.call(200, "POST", self.path + "/dead_letters/replay", {})
        job = worker.message(ack=False)
        self.assertIsNone(self.value())
        worker.ack(mqtt.PUBACK, job.id)
        wait_until(lambda: self.value() == b"null", PATIENCE_S, "the empty result")

    def test_an_expiry_answers(self):
        self.declare()
        self.connect().publish(self.topic, "x", 1, properties=b"\x02\0\0\0\1" + pairs(
            dedup_id="a", job_result_topic=self.result))
        self.assertEqual(self.failure(), ("expired", ""))

    def test_an_overflow_answers(self):
        self.declare(max_messages=1, overflow="drop_oldest")
        self.enqueue()
        self.enqueue("b", job_result_topic="other")
        self.assertEqual((self.failure(), self.value("other")), (("queue_full", ""), None))

    def test_a_delayed_job_without_a_queue_answers(self):
        self.enqueue(topic="$delayed/10ms/" + self.topic)
        self.assertEqual(self.failure(), ("no_subscriber", ""))

    def test_a_result_is_not_replaced(self):
        worker = self.worker()
        self.enqueue()
        job = user_properties(worker.message(ack=False))
        step(worker, job["job-result-topic"], "7", retain=True, job_ack=job["job-id"])
        self.enqueue("b", job_result_topic="other/" + self.topic)
        worker.publish("other/" + self.topic, "8", 1, True)
        self.fail_next(worker, "late")
        self.wait_for(unfinished=0)
        self.assertEqual((self.value(), self.value("other/" + self.topic)), (b"7", b"8"))

    def test_a_further_job_takes_the_topic_over(self):
        first, second = self.worker(), self.worker("$queue/next/" + self.topic)
        self.enqueue()
        step(first, "next/" + self.topic, job_result_topic=self.result,
             job_ack=user_properties(first.message(ack=False))["job-id"])
        self.assertIsNone(self.value())
        self.fail_next(second, "second")
        self.assertEqual(self.failure(), ("rejected", "second"))

    def test_a_group_that_only_watches_does_not_answer(self):
        worker, watcher = self.worker(), self.connect()
        watcher.subscribe("$share/look/" + self.topic, 1)
        self.enqueue()
        watcher.message()
        step(watcher, "after/its/acknowledgement", dedup_id="a")
        self.assertIsNone(self.value())
        self.fail_next(worker, "mine")
        self.assertEqual(self.failure(), ("rejected", "mine"))

    def test_a_move_that_drops_a_copy_does_not_answer(self):
        self.declare()
        successor = f"$queue/{self.topic}/#"
        self.call(200, "PUT", "/shared_groups/" + urllib.parse.quote(successor, safe=""),
                  {"declared": True})
        self.enqueue()
        self.call(200, "POST", self.path + "/move?undeclare=true", {"to": successor})
        wait_until(lambda: self.node.api("/api/v5" + self.path)[0] == 404, PATIENCE_S, "the move")
        self.assertIsNone(self.value())
        self.worker(successor).message()
        wait_until(lambda: self.value() == b"null", PATIENCE_S, "the empty result")

    def test_mistakes_are_refused(self):
        self.declare()
        for topic in "", "a/#", "$SYS/a", "a" * 1025:
            self.assert_refused(self.enqueue(job_result_topic=topic), MALFORMED, "job-result-topic")
        self.assert_refused(step(self.connect(), self.topic, job_result_topic="a"), MALFORMED,
                            "requires dedup-id")
        for seconds in "0", "1h", "4294967295":
            self.assert_refused(step(self.connect(), "a", retain=True, retained_expiry=seconds),
                                MALFORMED, "retained-expiry")
        self.assertEqual(self.get(self.path)["depth"], 0)

    def test_a_tenant_names_only_its_own_topics(self):
        self.call(200, "PUT", "/tenants/team", {"keys": ["team"], "topics": ["team/#"]})
        key = make_key(self.node, "team", role="publisher")
        for topic, status in ("other/result", 403), ("team/result", 202):
            self.connect().publish(topic, "old", 1, True)
            answer = self.node.api("/api/v5/publish", "POST", {
                "topic": "team/job", "payload": "x", "dedup_id": topic,
                "properties": {"user_properties": {"job-result-topic": topic}}}, 30, key)
            self.assertEqual((answer[0], self.value(topic)),
                             (status, b"old" if status == 403 else None), answer)

    def test_a_request_ends_when_its_job_has_failed(self):
        worker, caller = self.worker(), Caller(self.node)
        self.addCleanup(caller.close)
        caller.send({"topic": self.topic, "payload": "", "response_topic": "replies/a",
                     "timeout": 60})
        job = worker.message(ack=False)
        job_id = job.properties.partition(mqtt.text("job-id"))[2]
        step(worker, "$job/fail/" + job_id[2:2 + job_id[1]].decode(), "no stock")
        status, answer = caller.result()
        self.assertEqual((status, answer["code"], answer["reason"], answer["error"]),
                         (424, "JOB_FAILED", "rejected", "no stock"))

    def test_retained_expiry_spares_the_queued_copy(self):
        self.declare()
        step(self.connect(), self.topic, "7", retain=True, retained_expiry=1)
        wait_until(lambda: self.value(self.topic) is None, PATIENCE_S, "the expiry")
        self.assertEqual(self.worker().message().payload, b"7")

    def test_only_the_current_attempt_reports_progress(self):
        self.declare(ack_timeout_s=1, retry_min_s=0)
        first = self.worker()
        self.publish(1)
        job = user_properties(first.message(ack=False))["job-id"]
        second = self.worker()
        second.message(ack=False)
        self.declare(ack_timeout_s=600)
        report = {"retain": True, "if_job_unfinished": job}
        self.assertLess(step(second, self.result, "new", job_attempt=2, **report).reason, 0x80)
        for client, more in (first, {}), (second, {"job_attempt": 1}):
            self.assert_refused(step(client, self.result, "old", **report, **more), NOT_AUTHORIZED,
                                "this attempt has ended")
        self.assertEqual(self.value(), b"new")

    def test_the_api_returns_a_large_result(self):
        self.connect().publish(self.result, b"x" * 3_000_000, 1, True)
        self.assertEqual(self.value(), b"x" * 3_000_000)


class ConfiguredTest(AnswerCase):
    def start(self, *options):
        self.node, = self.enterContext(Cluster(1, options=options)).nodes

    def test_the_publisher_needs_the_permission_under_its_mount_point(self):
        rules = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "acl")
        rules.write_text("topic readwrite team/jobs\ntopic readwrite team/open\n")
        port, = free_ports(1)
        self.start(f"acl_file {rules}", f"listener {port} 127.0.0.1", "mount_point team/")
        client = mqtt.Client(port, version=5, timeout=PATIENCE_S)
        self.addCleanup(client.close)
        client.subscribe("$queue/jobs", 1)
        self.assert_refused(step(client, "jobs", dedup_id="a", job_result_topic="secret"),
                            NOT_AUTHORIZED, "job-result-topic")
        step(client, "jobs", dedup_id="a", job_result_topic="open")
        self.assertEqual(user_properties(client.message())["job-result-topic"], "team/open")
        wait_until(lambda: self.value("team/open") == b"null", PATIENCE_S, "the answer")

    def test_a_backend_decides_on_both_topics(self):
        backend = self.enterContext(Service(lambda asked: 403 if b"secret" in asked.body else 200))
        self.start("plugin http", f"plugin_opt_acl_url {backend.url}/acl",
                   "plugin_opt_response_mode status", "plugin_opt_acl_cache 0")
        for topic in "jobs", "$delayed/1h/jobs":
            self.assertLess(self.enqueue(topic=topic).reason, 0x80)
            self.assert_refused(self.enqueue("b", topic, job_result_topic="secret"), NOT_AUTHORIZED,
                                "job-result-topic")

    def test_a_delayed_job_that_expires_answers(self):
        self.start("delayed_expiry publish")
        self.connect().publish("$delayed/2s/jobs", "x", 1, properties=b"\x02\0\0\0\1" + pairs(
            dedup_id="a", job_result_topic=self.result))
        self.assertEqual(self.failure(), ("expired", ""))

    def test_the_error_and_the_alarm_name_the_limit_of_retained_messages(self):
        self.start("max_retained_messages 1")
        worker = self.worker()
        worker.publish("other", "1", 1, True)
        self.enqueue()
        job = user_properties(worker.message(ack=False))["job-id"]
        self.assert_refused(step(worker, self.result, retain=True, job_ack=job), RETRY_LATER,
                            "max_retained_messages")
        wait_until(lambda: "max_retained_messages" in str(self.node.api("/api/v5/alarms")),
                   PATIENCE_S, "the alarm")


class RateTest(AnswerCase):
    def test_an_urgent_queue_with_a_rate_leaves_the_others_theirs(self):
        topics = [f"{self.topic}/{number}" for number in range(5)]
        worker = self.connect()
        for number, topic in enumerate(topics):
            self.call(200, "PUT", f"{self.path}%2F{number}", {
                "declared": True, "rate_messages": 5, "prefetch": 1, "priority": 2 * (number == 0)})
            self.call(200, "POST", "/publish/bulk",
                      [{"topic": topic, "payload": "x", "qos": 1}] * 100)
        worker.subscribe(["$queue/" + topic for topic in topics], 1)
        got, until = [], time.monotonic() + 3
        while time.monotonic() < until:
            got.append(worker.message().topic)
        self.assertGreater(min(map(got.count, topics)), got.count(topics[0]) / 2, got)


if __name__ == "__main__":
    unittest.main()
