"""Jobs with a result topic, publish() and batch handlers. driver.py explains the jobs' data."""
import json
import subprocess
import time
import types
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from testlib import libraries
from testlib.calls import Caller
from testlib.library_case import ASYNCIO, BAD_ARGUMENT, NODE, PYTHON, LibraryCase, wait_until


class Answers:
    def setUp(self):
        super().setUp()
        self.client, self.result = self.connect(), "results/" + self.topic

    def ask(self, *attempts, **options):
        self.client.call("enqueue", self.topic, attempts, result=self.result, **options)
        return self.client.answer("result", self.result, wait="60s")

    def test_each_job_gets_its_own_result_or_failure(self):
        self.client.call("work", self.topic, attempts=2, backoff="1ms")
        self.assertEqual(self.ask([["keep_result", 1]])["value"]["data"], 1)
        failed = self.ask([["throw", "first"]], [["throw", "second"]])
        self.assert_error(failed, "JobFailedError", "second")
        self.assertEqual(failed["reason"], "rejected")
        self.assertEqual(self.ask([["throw", "first"]], [["keep_result", 2]])["value"]["data"], 2)
        progress = ["progress", {"topic": self.result, "keep": "1h", "data": "half"}]
        self.assertEqual(self.ask([progress])["value"]["payload"], "null")
        self.client.call("enqueue", self.topic, [[["keep_result", 3], ["text", "unasked"]]])
        self.client.expect(results=[False, "unasked"])
        self.assert_error(self.client.answer("enqueue", self.topic, 1, result="a/#"), BAD_ARGUMENT)

    def test_an_expired_job_answers(self):
        self.group(declared=True)
        self.assertEqual(self.ask(expiry="1s")["reason"], "expired")

    def test_a_result_that_can_never_be_stored_is_made_once(self):
        self.client.call("work", self.topic, backoff="1ms")
        for step in (["keep_unencodable"], ["keep_large", 4_000_000],
                     ["keep", {"topic": self.result, "keep": "1h"}]):
            self.assertEqual(self.ask([step]).get("reason"), "rejected", step)
        self.assertEqual(self.client.seen(attempt=2), [])

    def test_a_queued_result_outlasts_keep_but_not_its_expiry(self):
        self.group(topic=self.result, declared=True)
        self.client.call("work", self.topic)
        for step in ["keep", {"topic": self.result, "keep": "1s", "data": 1}], [
                "expiring", self.result]:
            self.client.call("enqueue", self.topic, [[step]])
        self.client.expect(2, ended=self.topic)
        wait_until(lambda: not self.client.call("result", self.result), "the end of keep")
        time.sleep(1)
        self.wait_for_group(self.result, depth=1)

    def test_results_and_replies_work_under_a_mount_point(self):
        port, = harness.free_ports(1)
        node, = self.enterContext(harness.Cluster(1, options=[
            f"listener {port} 127.0.0.1", "mount_point team/"])).nodes
        self.client = self.connect(types.SimpleNamespace(mqtt=port))
        self.client.call("work", self.topic)
        self.assertEqual(self.ask([["keep_result", 1]])["value"]["data"], 1)
        self.assert_error(self.ask([["fail", "no"]]), "JobFailedError")
        caller = Caller(node).send({"topic": "team/" + self.topic, "payload": [[["reply", 7]]],
                                    "response_topic": "team/replies/web", "timeout": 20})
        self.addCleanup(caller.close)
        self.assertEqual(caller.result()[1].get("payload"), "7")

    def test_publish_reaches_a_session_until_its_expiry(self):
        def device():
            return mqtt.Client(self.node.mqtt, self.topic, clean=False, timeout=60)

        self.assertEqual(self.client.call("publish", self.topic, 0), "unmatched")
        away = device()
        away.subscribe(self.topic, 1)
        away.disconnect()
        self.node.wait_offline(self.topic, 60)
        self.assertEqual(self.client.call("publish", self.topic, "late", expiry="1s"), "accepted")
        for outcome in "accepted", "duplicate":
            self.assertEqual(
                self.client.call("publish", self.topic, "once", expiry="1h", dedup_id="a"), outcome)
        self.client.call("publish", self.topic, "last")
        time.sleep(2)
        self.addCleanup((back := device()).close)
        self.assertEqual([json.loads(back.message().payload) for _ in range(2)], ["once", "last"])
        self.assert_error(self.client.answer("publish", self.topic, 1, expiry="999ms"),
                          BAD_ARGUMENT, "expiry")

    # ---- batches

    def work_batch(self, steps, **options):
        """Enqueues a job for each entry of `steps`, on the subtopic of its position."""
        self.jobs = self.topic + "/#"
        self.group(topic=self.jobs, declared=True, max_deliveries=2, retry_min_s=0)
        for number, attempts in enumerate(steps):
            self.client.call("enqueue", f"{self.topic}/{number}", attempts)
        self.client.call("work_batch", self.jobs, **options)

    def batches(self):
        return ["".join(topic[-1] for topic in event["batch"])
                for event in self.client.events if "batch" in event]

    def test_a_batch_that_throws_is_split(self):
        self.group(topic=self.result, declared=True)
        steps = [[], [[["complete", self.result]]], [], [], [], [[["fail", "bad"]]], [], []]
        self.work_batch(steps, size=8, wait="1h")
        self.wait_for_group(self.jobs, unfinished=0, dead_letters=1, delivered=8)
        self.assertEqual(self.batches(), ["01234567", "023", "4567", "45", "4", "5", "67"])

    def test_retry_error_fails_a_whole_batch(self):
        self.work_batch([[], [[["retry", "1ms"]]], []], size=3, wait="1h")
        self.wait_for_group(self.jobs, unfinished=0, dead_letters=0, delivered=6)
        self.assertEqual(list(map(sorted, self.batches())), [["0", "1", "2"]] * 2)

    def test_the_time_limit_fails_a_whole_batch(self):
        self.work_batch([[[["until_abandoned"]]], []], size=2, wait="1h", time_limit="1s")
        self.wait_for_group(self.jobs, unfinished=0, dead_letters=0, delivered=4)

    def test_a_short_batch_starts_after_the_wait(self):
        self.work_batch([[]] * 3, size=2, wait="1s")
        self.wait_for_group(self.jobs, unfinished=0)
        self.assertEqual(self.batches(), ["01", "2"])
        self.assert_error(self.client.answer("work_batch", "a", size=1025), BAD_ARGUMENT, "size")

    def test_close_does_not_wait_for_a_batch_to_fill(self):
        self.work_batch([[]] * 2, size=3, wait="1h")
        self.wait_for_group(self.jobs, depth=0)
        time.sleep(0.3)
        self.client.call("close")
        self.wait_for_group(self.jobs, unfinished=0, delivered=2)


class NodeTest(Answers, LibraryCase):
    library = NODE

    def test_data_that_json_would_lose_is_refused(self):
        subprocess.run(["node", "-e", """
            const assert = require("assert"), {createJob} = require(process.argv[1]);
            for (const lost of [new Set([1]), new Map([[1, 2]]), NaN, -Infinity, new Error("x"),
                /a/, Promise.resolve(1), new Date(NaN), [() => 1]]) {
              for (const data of [lost, {items: [lost]}]) {
                assert.throws(() => createJob("a", data), /JSON cannot hold/);
              }
            }
            const kept = {id: 1234567890123456789n, none: null, empty: {}, list: [1.5]};
            assert.deepStrictEqual(createJob("a", {...kept, absent: undefined}).data, kept);
            """, libraries.ROOT / "clients/node"], check=True, timeout=60)


@tier.deep_only
class PythonTest(Answers, LibraryCase):
    library = PYTHON


class AsyncioTest(Answers, LibraryCase):
    library = ASYNCIO

    def test_a_result_with_nan_is_made_once(self):
        self.client.call("work", self.topic, backoff="1ms")
        self.assert_error(self.ask([["keep_nan"]]), "JobFailedError", "Out of range float")
        self.assertEqual(self.client.seen(attempt=2), [])


if __name__ == "__main__":
    unittest.main()
