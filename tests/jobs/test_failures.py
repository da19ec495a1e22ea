"""$job/retry, $job/fail, job-required, and the job options of a subscription."""
import tempfile
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from testlib.step_case import MALFORMED, NOT_AUTHORIZED, StepCase, pairs, step, user_properties

TOO_LATE = 0x10
HOUR_MS = 3600000


def report(worker, verb, job, error="", **options):
    return step(worker, f"$job/{verb}/{user_properties(job)['job-id']}", error, **options)


def attempt(job):
    return int(user_properties(job)["job-attempt"])


class FailureCase(StepCase):
    def worker(self, concurrency=1, qos=1, **options):
        client = self.connect(**options)
        client.subscribe(self.group, qos,
                         properties=pairs(job_properties="true", job_concurrency=concurrency))
        return client

    def persistent(self):
        return {"client_id": self.topic, "clean": False, "expiry": 600}

    def rows(self, path, *fields):
        return [tuple(row[field] for field in fields) for row in self.get(self.path + path)["data"]]

    def assert_nothing_arrived(self, worker):
        self.assertEqual(step(worker, "$job/extend", "").reason, 0)
        self.assertFalse(worker.early)


class WorkerTest(FailureCase):
    """Its clients may subscribe, and publish nothing."""

    @classmethod
    def setUpClass(cls):
        acl = cls.enterClassContext(tempfile.NamedTemporaryFile("w"))
        acl.write("topic read #\n")
        acl.flush()
        cls.options = ("acl_file " + acl.name,)
        super().setUpClass()

    def retry_and_fail(self, worker):
        self.publish(1)
        first = worker.message(ack=False)
        self.assert_refused(report(self.connect(), "fail", first), NOT_AUTHORIZED, "does not hold")
        self.assertEqual(report(worker, "retry", first, "busy", job_delay_ms=0).reason, 0)
        second = worker.message(ack=False)
        self.assertEqual(attempt(second), 2)
        self.assertEqual(report(worker, "fail", first, job_attempt=1).reason, 0)
        self.assert_refused(report(worker, "retry", first), MALFORMED, "add job-attempt")
        worker.ack(mqtt.PUBACK, first.id)
        self.assertEqual(report(worker, "retry", first, job_attempt=1).reason, NOT_AUTHORIZED)
        self.assertEqual(report(worker, "fail", second, b"no\n\xff<card>", qos=2).reason, 0)
        self.assertEqual(self.rows("/dead_letters", "reason", "deliveries", "error"),
                         [("rejected", 2, "no ?<card>")])

    def test_an_undeclared_queue(self):
        self.retry_and_fail(self.worker())

    def test_a_persistent_session(self):
        self.retry_and_fail(self.worker(**self.persistent()))

    def test_a_request_at_qos_0_and_the_puback_in_one_write(self):
        worker = self.worker(**self.persistent())
        self.publish(1)
        job = worker.message(ack=False)
        topic = mqtt.text("$job/retry/" + user_properties(job)["job-id"])
        worker.send(mqtt.packet(mqtt.PUBLISH, 0, topic + b"\0") +
                    mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big")))
        self.assertEqual(attempt(worker.message()), 2)

    def refused_reports(self, worker):
        """As from a library that hides the refusal, and sends its PUBACKs late."""
        self.declare(max_deliveries=2)
        for options in ({}, {"job_delay_ms": 25 * HOUR_MS}, {"dedup_id": "k"}):
            self.publish(1)
            first = worker.message(ack=False)
            report(worker, "retry", first, job_delay_ms=0)
            second = worker.message(ack=False)
            self.assertEqual(report(worker, "retry", second, **options).reason, MALFORMED)
            worker.ack(mqtt.PUBACK, first.id)
            worker.ack(mqtt.PUBACK, second.id)
        self.wait_for(unfinished=0)
        errors = self.rows("/dead_letters", "error")
        self.assertEqual(len(errors), 3)
        self.assertIn("add job-attempt", str(errors))

    def test_the_puback_after_a_refused_report_does_not_complete_the_job(self):
        self.refused_reports(self.worker())

    def test_refused_reports_in_a_persistent_session(self):
        self.refused_reports(self.worker(**self.persistent()))

    def test_a_refused_retry_at_qos_2_ends_as_a_dead_letter(self):
        worker = self.worker(qos=2, **self.persistent())
        self.call(200, "POST", "/publish", {"topic": self.topic, "payload": "x", "qos": 2})
        job = worker.message(ack=False)
        report(worker, "retry", job)
        worker.ack(mqtt.PUBREC, job.id)
        worker.expect(mqtt.PUBREL)
        worker.ack(mqtt.PUBCOMP, job.id)
        self.wait_for(unfinished=0)
        self.assertIn("redeliver_qos2", str(self.rows("/dead_letters", "error")))

    def test_an_undeclared_share(self):
        self.group = "$share/g/" + self.topic
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")
        self.retry_and_fail(self.worker())

    def test_the_last_attempt_is_a_dead_letter_with_its_error(self):
        self.declare(max_deliveries=2, retry_min_s=3600, history=True, dead_letter="dead")
        worker, reader = self.worker(), self.connect()
        reader.subscribe("dead", 1)
        self.publish(1)
        job = worker.message(ack=False)
        report(worker, "retry", job, "x" * 513)
        worker.ack(mqtt.PUBACK, job.id)
        self.assertEqual(self.rows("/messages", "deliveries", "error"), [(1, "x" * 512)])
        self.call(200, "POST", self.path + "/retry")
        report(worker, "retry", worker.message(ack=False), "last", job_delay_ms=HOUR_MS)
        self.assertEqual(self.rows("/dead_letters", "reason", "error"),
                         [("max_deliveries", "last")])
        self.assertEqual(user_properties(reader.message())["dead-letter-error"], "last")
        records = self.get("/history?topic=" + self.topic)["data"]
        self.assertCountEqual([(r["outcome"], r["error"]) for r in records],
                              [("rejected", "x" * 512), ("rejected", "last"),
                               ("dead_letter", "last")])

    def test_a_late_failure_keeps_the_puback_from_completing_the_job(self):
        self.declare(ack_timeout_s=1, retry_min_s=3600)
        worker = self.worker()
        self.publish(1)
        job = worker.message(ack=False)
        self.assertEqual(user_properties(job)["job-timeout-ms"], "1000")
        self.wait_for(retrying=1)
        self.assertEqual(report(worker, "fail", job).reason, TOO_LATE)
        worker.ack(mqtt.PUBACK, job.id)
        worker.unsubscribe(self.group)
        self.wait_for(member_count=0, retrying=1, dead_letters_stored=0)

    def test_an_ordered_key_waits_for_its_retry(self):
        self.declare(ordered=True)
        worker = self.worker()
        self.publish(3)
        report(worker, "retry", worker.message(ack=False), job_delay_ms=50)
        self.assertEqual([worker.message().payload for _ in range(3)], [b"0", b"1", b"2"])

    def retry_at_qos_2(self, worker):
        message = {"topic": self.topic, "payload": "x", "qos": 2}
        for redeliver in (False, True):
            self.declare(redeliver_qos2=redeliver, retry_min_s=3600)
            self.call(200, "POST", "/publish", message)
            job = worker.message(ack=False)
            if not redeliver:
                self.assert_refused(report(worker, "retry", job), MALFORMED, "redeliver_qos2")
            self.assertEqual(report(worker, "retry" if redeliver else "fail", job).reason, 0)
            worker.ack(mqtt.PUBREC, job.id)
            worker.expect(mqtt.PUBREL)
            worker.ack(mqtt.PUBCOMP, job.id)
        worker.unsubscribe(self.group)
        self.wait_for(member_count=0, retrying=1, dead_letters_stored=1)

    def test_qos_2(self):
        self.retry_at_qos_2(self.worker(qos=2))

    def test_qos_2_in_a_persistent_session(self):
        self.retry_at_qos_2(self.worker(qos=2, **self.persistent()))

    def test_a_refusal_without_a_reason_code_disconnects(self):
        worker = self.worker()
        self.publish(1)
        worker.message(ack=False)
        worker.publish("$job/retry/undefined")
        self.assertIn(b"JOB-ID", worker.expect(mqtt.DISCONNECT).body)
        self.wait_for(depth=1)

    def test_the_concurrency_holds_within_the_policy(self):
        self.declare(prefetch=30)
        self.publish(100)
        for stated, window in ((1, 1), (25, 25), (1024, 30)):
            worker = self.worker(stated)
            for _ in range(window):
                worker.message(ack=False)
            self.assert_nothing_arrived(worker)

    def test_held_jobs_are_listed_oldest_first(self):
        stuck = self.worker(client_id="stuck")
        self.publish(1)
        report(stuck, "retry", stuck.message(ack=False), "busy", job_delay_ms=0)
        job_id = user_properties(stuck.message(ack=False))["job-id"]
        other = self.worker(client_id="other")
        self.publish(1)
        other.message(ack=False)
        self.assertEqual(self.rows("/inflight", "clientid", "state", "attempt", "error"),
                         [("stuck", "sent", 2, "busy"), ("other", "sent", 1, None)])
        self.assertEqual(self.rows("/inflight?limit=1", "job_id"), [(job_id,)])
        self.assertEqual(self.rows("/inflight?limit=1&page=2", "clientid"), [("other",)])
        self.call(404, "GET", self.path + "x/inflight")

    def test_bad_options_are_refused_by_name(self):
        client = self.connect()
        for name, qos, value in ((self.group, 1, 1025), (self.group, 0, 1), (self.topic, 1, 1)):
            client.subscribe(name, qos, wait=False, properties=pairs(job_concurrency=value))
            self.assertRegex(client.expect(mqtt.SUBACK).body, b"job-concurrency.*\x83$")


class RequiredTest(FailureCase):
    def test_a_job_that_no_group_stores_leaves_no_key(self):
        producer, bystander = self.connect(), self.connect(**self.persistent())
        bystander.subscribe("#", 1)
        options = {"dedup_id": "k", "job_required": "true"}
        self.assert_refused(step(producer, self.topic, "early", **options), MALFORMED, "no group")
        worker = self.worker()
        self.assertEqual(step(producer, self.topic, "stored", **options).reason, 0)
        self.assertNotIn("job-required", user_properties(worker.message()))
        self.assertEqual(bystander.message().payload, b"stored")


class LimitTest(FailureCase):
    def memory(self):
        return self.get("/nodes")[0]["backlog_memory_bytes"]

    def test_errors_count_as_queue_memory(self):
        worker = self.worker()
        self.publish(1)
        job = worker.message(ack=False)
        before = self.memory()
        report(worker, "retry", job, "x" * 500, job_delay_ms=0)
        self.assertEqual(self.memory(), before + 500)
        worker.message()
        self.wait_for(unfinished=0)
        self.assertEqual(self.memory(), 0)

    def test_too_many_topic_levels_are_named(self):
        client = self.connect()
        client.publish("a/" * 200 + "a")
        self.assertIn(b"200 levels", client.expect(mqtt.DISCONNECT).body)


class RestartTest(FailureCase):
    options = ("max_queue_head_messages 16", "durable_queues false")

    def test_a_worker_gives_its_group_the_defaults_of_a_queue(self):
        self.worker().disconnect()
        self.wait_for(member_count=0)
        self.assertEqual(self.node.terminate(60), 0)
        self.node.start()
        self.node.wait_serving()
        self.publish(1)
        self.wait_for(depth=1)
        policy = self.get(self.path)["policy"]
        self.assertEqual((policy["max_deliveries"], policy["retry_min_s"]), (10, 1))

    def test_errors_and_any_number_of_delays_move_to_disk(self):
        """Without rounding, each of these falling delays would need its own lane."""
        count = 600
        worker = self.worker(8)
        self.publish(count)
        for n in range(count):
            job = worker.message(ack=False)
            report(worker, "retry", job, f"error {n}", job_delay_ms=10 * HOUR_MS - 10000 * n)
            worker.ack(mqtt.PUBACK, job.id)
        self.node.kill()
        self.node.start()
        self.node.wait_serving()
        self.assertCountEqual(self.rows("/messages?limit=1000", "deliveries", "error"),
                              [(1, f"error {n}") for n in range(count)])


@tier.deep_only
class FailoverTest(FailureCase):
    node_count = 3

    def test_an_acknowledged_retry_and_the_options_survive_the_leader(self):
        leader = self.cluster.leader()
        worker = self.worker(node=leader, **self.persistent())
        self.publish(1)
        began = time.monotonic()
        report(worker, "retry", worker.message(ack=False), "busy", job_delay_ms=5000)
        leader.kill()
        self.cluster.leader()
        self.node.wait_serving()
        self.assertEqual(attempt(self.connect(**self.persistent()).message(ack=False)), 2)
        self.assertGreater(time.monotonic() - began, 4.9)


if __name__ == "__main__":
    unittest.main()
