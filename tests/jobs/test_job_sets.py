"""Job sets, latest_only and the search for one job, with plain MQTT 5.0 and HTTP clients."""
import struct
import time
import types
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import is_sanitized, wait_until
from testlib.control_case import PATIENCE_S
from testlib.step_case import MALFORMED, NOT_PENDING, StepCase, pairs, step, user_properties

HEAD = 8  # jobs of a queue in memory


def annotations(answer):
    """The user properties of a PUBACK without a reason string."""
    answer.properties_at(3)
    return user_properties(answer)


class SetCase(StepCase):
    options = (f"max_queue_head_messages {HEAD}",)

    def setUp(self):
        super().setUp()
        self.name = self.topic[-60:]
        self.group += "/#"
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")
        self.done = "done/" + self.topic
        self.producer = self.connect()

    def open(self, size, deadline="1h", **properties):
        if not hasattr(self, "finisher"):
            self.finisher = self.connect()
            self.finisher.subscribe("$queue/" + self.done, 1)
        return step(self.producer, f"$delayed/{deadline};id={self.name};once/{self.done}", "then",
                    job_set_size=size, **properties)

    def add(self, index, key="a", **properties):
        return step(self.producer, f"{self.topic}/{key}", str(index), job_set=self.name,
                    job_set_index=index, **properties)

    def fill(self, size, deadline="1h"):
        self.assertEqual(self.open(size, deadline).reason, 0)
        for index in range(size):
            self.assertEqual(self.add(index).reason, 0)

    def cancel(self):
        return step(self.producer, f"$delayed/0;id={self.name}/{self.done}", "")

    def worker(self):
        return self.member(version=5)

    def put(self, key, payload):
        self.assertEqual(step(self.producer, f"{self.topic}/{key}", payload).reason, 0)

    def change_filter(self):
        """Returns the path of the old queue."""
        old, self.group = self.path, f"$queue/{self.topic}/+"
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")
        return old

    def reject(self, worker, job):
        worker.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, 0x80)))

    def assert_follow_up(self, state, size, added=None, done=0, failed=0, cancelled=0,
                         of_api=False):
        job = self.finisher.message()
        self.assertEqual(job.payload, b"then")
        counts = {"size": size, "added": size if added is None else added, "done": done,
                  "failed": failed, "cancelled": cancelled,
                  "unfinished": size - done - failed - cancelled}
        expected = {"set-state": state,
                    **{"set-" + name: str(count) for name, count in counts.items()}}
        self.assertEqual(user_properties(job), {"set-name": self.name, **expected})
        if not of_api:  # then the name has another owner
            self.assertEqual(annotations(step(self.connect(), self.done, "", job_set=self.name)),
                             expected)
        self.assertIsNone(self.finisher.message(0.1))


class SetTest(SetCase):
    def test_one_follow_up_counts_each_end(self):
        self.declare()
        self.open(30)
        for index in range(30):
            expiry = struct.pack(">BI", 2, 1) if index in (1, 29) else b""
            self.producer.publish(self.topic + "/a", str(index), 1, properties=expiry + pairs(
                job_set=self.name, job_set_index=index))
        time.sleep(1.2)
        worker = self.worker()
        for _ in range(28):
            job = worker.message(ack=False)
            self.assertEqual(user_properties(job), {})
            if job.payload == b"5":
                self.reject(worker, job)
            else:
                worker.ack(mqtt.PUBACK, job.id)
        self.assert_follow_up("finished", 30, done=27, failed=3)

    def test_a_repeat_doubles_nothing(self):
        self.declare()
        self.open(3)
        self.add(0)
        self.assertEqual(annotations(self.open(3)),
                         {"duplicate": "true", "schedule-state": "pending"})
        self.assertEqual(annotations(self.add(0)), {"duplicate": "true"})
        self.assert_refused(self.add(2), MALFORMED, "in order")
        self.assertEqual([self.add(1).reason, self.add(2).reason], [0, 0])
        self.assert_refused(self.add(3), MALFORMED, "in order")
        worker = self.worker()
        self.assertEqual([worker.message().payload for _ in range(3)], [b"0", b"1", b"2"])
        self.assert_follow_up("finished", 3, done=3)
        self.assertEqual(annotations(self.open(3))["schedule-state"], "fired")
        self.assert_refused(self.add(0), NOT_PENDING, "fired")

    def test_a_repeat_with_other_jobs_is_refused(self):
        def send(index, payload, **properties):
            return step(self.producer, self.topic + "/a", payload, job_set=self.name,
                        job_set_index=index, **properties)

        self.declare()
        self.open(4)
        self.assertEqual([send(0, "a").reason, send(1, "b").reason], [0, 0])
        send(0, "b")
        for index, payload in (1, "a"), (1, "a"), (2, "c"):
            self.assert_refused(send(index, payload), MALFORMED, "same order")
        for time_sent in "noon", "night":  # With a key, the payload may differ.
            self.assertEqual([send(0, "a").reason, send(1, "b").reason,
                              send(2, time_sent, dedup_id="c").reason], [0, 0, 0])
        self.assertEqual(send(3, "d").reason, 0)
        send(0, "a"), send(1, "b"), send(2, "noon", dedup_id="other")
        self.assert_refused(send(3, "d"), MALFORMED, "same order")
        worker = self.worker()
        self.assertEqual([worker.message().payload for _ in range(4)], [b"a", b"b", b"noon", b"d"])
        self.assert_follow_up("finished", 4, done=4)

    def test_the_history_has_the_cancellation_and_the_counts(self):
        self.declare()
        self.fill(3)
        worker = self.worker()
        jobs = [worker.message(ack=False) for _ in range(3)]
        self.cancel()
        self.cancel()
        self.assertIn("0 of 3, cancelled",
                      ctl(self.node, "timeouts", "list", "--name", self.name).stdout)
        for job in jobs:
            worker.ack(mqtt.PUBACK, job.id)
        self.assert_follow_up("cancelled", 3, done=3)
        self.assertEqual(annotations(self.open(3))["schedule-state"], "cancelled")
        self.assertRegex(ctl(self.node, "timeouts", "history", self.name).stdout,
                         r"scheduled .*\n.* cancelled .*\n.* fired .*job set cancelled: "
                         r"3 of 3 added, 3 done, 0 failed, 0 cancelled, 0 unfinished")

    def test_an_empty_set_ends_at_once(self):
        self.open(0)
        self.assert_follow_up("finished", 0)

    def test_the_deadline_leaves_the_jobs(self):
        self.declare()
        self.open(3, "2s")
        self.add(0)
        self.assert_follow_up("deadline", 3, added=1)
        self.assertEqual(self.worker().message().payload, b"0")

    def test_a_cancellation_waits_only_for_the_running_job(self):
        self.declare(rate_messages=1, rate_period_s=3600)
        self.fill(60)
        step(self.producer, self.topic + "/a", "outside the set")
        worker = self.worker()
        running = worker.message(ack=False)
        self.assertEqual(self.cancel().reason, 0)
        self.wait_for(depth=1, delivered=1)
        self.assertEqual(self.get(self.path)["dropped"]["cancelled"], 59)
        self.assertIsNone(self.finisher.message(0.1))
        worker.ack(mqtt.PUBACK, running.id)
        self.assert_follow_up("cancelled", 60, done=1, cancelled=59)

    def test_a_purge_fails_the_jobs_on_disk_too(self):
        self.declare()
        self.fill(40)
        self.call(204, "POST", self.path + "/drain", {})
        self.assert_follow_up("finished", 40, failed=40)

    def test_the_jobs_stay_in_the_set_when_they_move_to_another_queue(self):
        self.declare()
        self.fill(20)
        old = self.change_filter()
        self.declare()
        self.call(200, "POST", old + "/move?undeclare=true", {"to": self.group})
        worker = self.worker()
        for _ in range(20):
            worker.message()
        self.assert_follow_up("finished", 20, done=20)

    def test_a_look_gets_uncounted_copies_but_two_queues_are_refused(self):
        look = self.connect()
        look.subscribe(f"$share/look/{self.topic}/#", 1)
        self.declare()
        self.fill(1)
        self.assertEqual(look.message().payload, b"0")
        self.assertIsNone(self.finisher.message(0.2))
        self.worker().message()
        self.assert_follow_up("finished", 1, done=1)

        self.name += "2"
        self.open(1)
        look.subscribe(f"$queue/{self.topic}/a", 1)
        self.assert_refused(self.add(0), MALFORMED, "several queues")

    def test_bad_requests_change_nothing(self):
        self.open(1)
        self.assert_refused(self.add(0), MALFORMED, "no group")
        self.assert_refused(self.open(2), MALFORMED, "cannot be resized")
        timeout = f"$delayed/1h;id={self.name}/{self.done}"
        self.assert_refused(step(self.producer, timeout), MALFORMED, "replaced")
        self.assert_refused(step(self.producer, self.done, dedup_id=1, delayed_cancel=self.name),
                            MALFORMED, "settled")
        for topic, properties in [
                (self.topic, {"job_set_size": 1}), ("$delayed/5/t", {"job_set_size": 1}),
                ("$delayed/5;id=n;every=5/t", {"job_set_size": 1}),
                (timeout, {"job_set_size": 1000001}), (timeout, {"job_set_size": "-1"}),
                (self.topic, {"job_set_index": 0}), (self.topic, {"job_set": "a/b"}),
                ("$delayed/5/t", {"job_set": self.name, "job_set_index": 0})]:
            with self.subTest(topic=topic, **properties):
                self.assert_refused(step(self.producer, topic, **properties), MALFORMED,
                                    "open a job set with")
        stranger = self.connect(username="stranger")
        self.assert_refused(step(stranger, self.topic, job_set=self.name, job_set_index=0),
                            NOT_PENDING, "no job set")
        self.cancel()
        self.assert_follow_up("cancelled", 1, added=0, cancelled=1)

    def test_progress(self):
        self.declare()
        self.open(5)
        self.add(0)
        self.worker().message()
        self.wait_for(unfinished=0)
        counts = {"state": "running", "size": 5, "added": 1, "done": 1, "failed": 0,
                  "cancelled": 0, "unfinished": 4}
        self.assertEqual(annotations(step(self.producer, self.done, "", job_set=self.name)),
                         {"set-" + name: str(value) for name, value in counts.items()})
        self.assertIsNone(self.finisher.message(0.1))
        rows = self.get("/mqtt/delayed/messages?delayed_id=" + self.name)["data"]
        self.assertEqual([row["job_set"] for row in rows], [counts])

    def test_over_http(self):
        self.declare()
        self.finisher = self.connect()
        self.finisher.subscribe("$queue/" + self.done, 1)
        path = "/mqtt/delayed/names/" + self.name
        opening = {"topic": self.done, "payload": "then", "delay_s": 600, "job_set_size": 3}
        self.assertEqual(self.call(200, "PUT", path, opening).body["job_set"]["unfinished"], 3)
        self.assertTrue(self.call(200, "PUT", path, opening).body["duplicate"])
        jobs = [{"topic": self.topic + "/a", "payload": "x", "job_set": self.name,
                 "job_set_index": index} for index in range(3)]
        self.call(409, "POST", "/publish", jobs[1])
        self.call(400, "POST", "/publish", {"topic": "t", "payload": "x", "job_set": self.name})
        self.call(200, "POST", "/publish/bulk", jobs[:2])
        ctl(self.node, "timeouts", "move", self.name, "+2h")
        self.assertEqual(self.get(path)["job_set"]["added"], 2)
        self.assertRegex(ctl(self.node, "timeouts", "list", "--name", self.name).stdout,
                         r"\b0 of 3\b")
        self.call(204, "DELETE", path)
        self.assert_follow_up("cancelled", 3, added=2, cancelled=3, of_api=True)
        self.wait_for(depth=0)

    def test_http_reads_the_counts_after_the_end(self):
        self.declare()
        self.fill(2)
        worker = self.worker()
        worker.message()
        self.reject(worker, worker.message(ack=False))
        self.assert_follow_up("finished", 2, done=1, failed=1)
        path = f"/mqtt/delayed/names/{self.name}"
        ended = self.call(404, "GET", path + "?owner=mqtt:").body
        self.assertEqual((ended["timeout_state"], ended.get("job_set")), ("fired", {
            "state": "finished", "size": 2, "added": 2, "done": 1, "failed": 1, "cancelled": 0,
            "unfinished": 0}))
        self.assertNotIn("job_set", self.call(404, "GET", path).body)

    def test_a_repeat_after_the_end_needs_no_once(self):
        self.open(0)
        self.assert_follow_up("finished", 0)
        again = f"$delayed/1h;id={self.name}%s/{self.done}"
        self.assertEqual(annotations(step(self.producer, again % "", "then", job_set_size=0)),
                         {"duplicate": "true", "schedule-state": "fired"})
        step(self.producer, again % ";once=false", "then", job_set_size=0)
        self.assert_follow_up("finished", 0)

    def test_a_repeat_over_http_after_the_end_needs_no_once(self):
        self.declare()
        self.finisher = self.connect()
        self.finisher.subscribe("$queue/" + self.done, 1)
        path = "/mqtt/delayed/names/" + self.name
        opening = {"topic": self.done, "payload": "then", "delay_s": 600, "job_set_size": 1}
        job = {"topic": self.topic, "payload": "x", "job_set": self.name, "job_set_index": 0}
        worker = self.worker()
        for reuse in {}, {"once": False}:
            self.call(200, "PUT", path, opening | reuse)
            self.call(200, "POST", "/publish", job)
            worker.message()
            self.assert_follow_up("finished", 1, done=1, of_api=True)
            for repeat in (self.call(200, "PUT", path, opening),
                           self.call(200, "POST", "/publish", opening | {"name": self.name})):
                self.assertEqual(repeat.body.get("schedule_state"), "fired")
            self.call(409, "POST", "/publish", job)


class IdleQueueTest(SetCase):
    options = ()

    def test_cancelled_jobs_on_disk_share_their_commits(self):
        def get(path):
            return self.node.api("/api/v5" + path)[1]

        self.declare()
        self.open(2020)
        for index in range(20):  # these fill the queue's memory
            step(self.producer, self.topic, "x" * 1_000_000, job_set=self.name, job_set_index=index)
        for index in range(20, 2020):
            self.assertEqual(self.add(index).reason, 0)
            if index == 2000:
                step(self.producer, self.topic, "kept")
        before = get("/cluster")["applied_index"]
        self.cancel()
        wait_until(lambda: get(self.path)["unfinished"] == 1, PATIENCE_S, "the jobs are dropped")
        self.assertLess(get("/cluster")["applied_index"] - before, 40)
        self.assert_follow_up("cancelled", 2020, cancelled=2020)
        self.assertEqual(self.worker().message().payload, b"kept")


class LatestTest(SetCase):
    def test_a_key_keeps_its_turn_in_memory_and_on_disk(self):
        self.declare(latest_only=True, prefetch=1)
        for version in range(3):
            for key in range(5 * HEAD):
                self.put(key, f"{key} v{version}")
        self.wait_for(depth=5 * HEAD)
        worker = self.worker()
        self.assertEqual([worker.message().payload.decode() for _ in range(5 * HEAD)],
                         [f"{key} v2" for key in range(5 * HEAD)])
        self.wait_for(unfinished=0)
        self.assertEqual(self.get(self.path)["dropped"]["replaced"], 10 * HEAD)

    def test_a_key_that_changes_faster_than_the_delay_gets_its_turn(self):
        self.declare(latest_only=True, prefetch=1)
        for key in [*range(3 * HEAD), "hot", *range(100, 100 + 3 * HEAD)]:
            self.put(key, "old")
        worker = self.worker()
        for turn in range(3 * HEAD):
            job = worker.message(ack=False)
            self.put("hot", f"v{turn}")
            self.put(200 + turn, "later")
            worker.ack(mqtt.PUBACK, job.id)
        self.assertRegex(worker.message().payload, b"^v")  # the newest one when it was reserved

    def test_a_newer_job_waits_for_the_running_one_and_ends_its_retries(self):
        self.declare(latest_only=True, on_reject="retry", retry_min_s=3600)
        worker = self.worker()
        self.put("a", "1")
        first = worker.message(ack=False)
        self.put("a", "2")
        self.put("a", "3")
        self.assertIsNone(worker.message(0.2))
        self.reject(worker, first)
        self.reject(worker, job := worker.message(ack=False))
        self.assertEqual(job.payload, b"3")
        self.wait_for(retrying=1)
        self.put("a", "4")
        self.assertEqual(worker.message().payload, b"4")
        self.wait_for(unfinished=0)

    def test_only_the_newest_dead_letter_is_replayed(self):
        self.declare(latest_only=True)
        worker = self.worker()
        for key, payload in ("a", "a1"), ("b", "b1"), ("b", "b2"):
            self.put(key, payload)
            self.reject(worker, worker.message(ack=False))
        self.put("a", "a2")
        worker.message()
        self.wait_for(unfinished=0)
        self.assertRegex(ctl(self.node, "dead-letters", "replay", self.group, "--all").stdout,
                         r"replayed: 1\nreplaced: 2 ")
        self.assertEqual(worker.message().payload, b"b2")
        self.assertIsNone(worker.message(0.2))

    def test_a_dead_letter_is_outdated_although_its_queue_has_ended_meanwhile(self):
        self.declare(latest_only=True)
        self.put("a", "a1")
        self.put("b", "b1")
        worker = self.worker()
        for job in [worker.message(ack=False) for _ in range(2)]:
            self.reject(worker, job)
        worker.close()
        self.wait_for(unfinished=0, member_count=0)
        self.call(200, "POST", self.path + "/delete?undeclare=true", {})
        self.declare(latest_only=True)
        worker = self.worker()
        for key in "cdefgha":  # new topics clear the rows that are no longer needed
            self.put(key, "2")
            worker.message()
        self.wait_for(unfinished=0)
        self.call(200, "POST", self.path + "/dead_letters/replay", {})
        self.assertEqual(worker.message().payload, b"b1")
        self.assertIsNone(worker.message(0.2))

    def test_a_slow_move_brings_no_job_that_a_finished_one_has_replaced(self):
        self.declare(latest_only=True)
        for key in [*range(2 * HEAD), "hot", "last"]:
            self.put(key, f"old {key}")
        old = self.change_filter()
        self.declare(latest_only=True, max_messages=4, max_inflight=1)
        worker = self.worker()
        self.call(202, "POST", old + "/move?undeclare=true", {"to": self.group})
        received, is_stored = [], False
        while b"old last" not in received:
            received.append(worker.message().payload)
            is_stored = is_stored or step(self.producer, self.topic + "/hot", "new").reason == 0
        self.assertEqual([payload for payload in received if payload in (b"old hot", b"new")],
                         [b"new"])
        self.assertEqual(len(received), 2 * HEAD + 2)

    def test_a_purge_takes_the_newer_jobs_but_no_later_one(self):
        self.declare(latest_only=True)
        for key in [*range(4 * HEAD)] * 2:
            self.put(key, "old")
        self.call(204, "POST", self.path + "/drain", {})
        self.put(4 * HEAD - 1, "new")
        worker = self.worker()
        self.assertEqual(worker.message().payload, b"new")
        self.assertIsNone(worker.message(0.3))

    def test_a_purge_takes_the_job_that_waits_for_a_running_one(self):
        self.declare(latest_only=True)
        worker = self.worker()
        self.put("a", "running")
        running = worker.message(ack=False)
        self.put("a", "purged")
        self.call(204, "POST", self.path + "/drain", {})
        worker.ack(mqtt.PUBACK, running.id)
        self.assertIsNone(worker.message(0.3))
        self.assertEqual(self.get(self.path)["dropped"]["drained"], 1)

    def test_a_replaced_job_of_a_set_counts_as_cancelled(self):
        self.declare(latest_only=True)
        self.fill(4)
        self.assertEqual(self.worker().message().payload, b"3")
        self.assert_follow_up("finished", 4, done=1, cancelled=3)

    def test_replaced_and_cancelled_jobs_answer_on_their_result_topics(self):
        self.declare(latest_only=True)
        reader = self.connect()
        reader.subscribe(f"results/{self.topic}/+", 1)
        self.open(4 * HEAD)
        for index in range(4 * HEAD):
            self.add(index, index // 2, job_result_topic=f"results/{self.topic}/{index}")
        self.cancel()
        answers = [reader.message() for _ in range(4 * HEAD)]
        self.assertEqual({int(answer.topic.split("/")[-1]): user_properties(answer)["job-failure"]
                          for answer in answers},
                         {index: ("replaced", "cancelled")[index % 2] for index in range(4 * HEAD)})


class LargeJobsTest(SetCase):
    options = (*SetCase.options, "max_queue_memory 8MiB")
    KEYS, SIZE = 256, 256 << 10

    def put_all(self, version):
        for key in range(self.KEYS):
            self.put(key, f"{key} v{version}".ljust(self.SIZE))

    def test_newer_jobs_do_not_fill_the_memory(self):
        self.declare(latest_only=True, prefetch=1)
        limit_kb = self.node.rss_kb("RssAnon") + (self.KEYS * self.SIZE // 2 >> 10)
        for version in 1, 2, 3:
            self.put_all(version)
        if not is_sanitized():  # their allocators keep freed memory
            wait_until(lambda: self.node.rss_kb("RssAnon") < limit_kb, PATIENCE_S,
                       "a checkpoint frees the buffers")
        self.node.kill()
        self.node.start()
        self.node.wait_serving()
        worker = self.worker()
        self.assertCountEqual([worker.message().payload.decode().strip() for _ in range(self.KEYS)],
                              [f"{key} v3" for key in range(self.KEYS)])
        self.wait_for(unfinished=0)


class ResumeTest(SetCase):
    KEPT = 20
    options = (*SetCase.options, f"max_dedup_keys {2 * KEPT}")

    def finish(self, keys):
        worker = self.worker()
        for key in keys:
            step(self.producer, f"{self.topic}/{key}", "new")
            self.assertEqual(worker.message().payload, b"new")
        self.wait_for(unfinished=0)
        worker.disconnect()
        self.wait_for(member_count=0)

    def test_a_job_is_as_old_as_its_set(self):
        self.declare(latest_only=True)
        self.finish(["earlier"])
        self.open(5)
        self.finish(["done"])
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        self.producer, self.finisher = self.connect(), self.connect()
        self.finisher.subscribe("$queue/" + self.done, 1)
        step(self.producer, self.topic + "/waits", "new")
        later = self.name + "2"
        step(self.producer, f"$delayed/1h;id={later}/elsewhere", "then", job_set_size=2)
        step(self.producer, self.topic + "/of-a-set", "new", job_set=later, job_set_index=0)
        for index, key in enumerate(["done", "waits", "of-a-set", "earlier", "other"]):
            self.assertEqual(self.add(index, key).reason, 0)
        worker = self.worker()
        self.assertEqual([worker.message().payload for _ in range(4)], [b"new", b"new", b"3", b"4"])
        self.assert_follow_up("finished", 5, done=2, cancelled=3)

    def test_a_set_is_refused_once_newer_topics_are_forgotten(self):
        self.declare(latest_only=True)
        self.open(3)
        self.finish(range(self.KEPT))
        self.assertEqual(self.add(0, 0).reason, 0)
        self.finish(["one more"])
        self.assert_refused(self.add(1, 1), MALFORMED, "too old")
        self.cancel()
        self.assert_follow_up("cancelled", 3, added=1, cancelled=3)


class RestartTest(SetCase):
    def test_a_set_and_the_newer_jobs_survive_a_crash_and_a_restart(self):
        self.declare(latest_only=True)
        self.open(60)
        for index in range(60):
            self.add(index, index % 30)
        for end in self.node.kill, self.node.terminate:
            end()
            self.node.start()
            self.node.wait_serving()
        self.finisher = self.connect()
        self.finisher.subscribe("$queue/" + self.done, 1)
        worker = self.worker()
        self.assertEqual([int(worker.message().payload) for _ in range(30)], [*range(30, 60)])
        self.assert_follow_up("finished", 60, done=30, cancelled=30)


class LookupTest(SetCase):
    def job(self, id):
        return types.SimpleNamespace(**self.get(f"{self.path}/job?id={urllib.parse.quote(id)}"))

    def wait_for_state(self, id, state):
        wait_until(lambda: self.job(id).state == state, PATIENCE_S, f"{id} is {state}")
        return self.job(id)

    def test_each_state_by_key_and_by_job_id(self):
        self.declare(history=True, job_properties=True, prefetch=1, max_inflight=1,
                     on_reject="retry", retry_min_s=3600, max_deliveries=2)
        for number in range(5 * HEAD):
            step(self.producer, self.topic + "/a", dedup_id=f"label/{number}")
        for number in 0, 5 * HEAD - 1:
            self.assertEqual(self.job(f"label/{number}").state, "waiting")
        self.assertEqual(vars(self.job("never sent")),
                         {"state": "unknown", "history": True, "complete": True})

        worker = self.member("printer", version=5)
        first = worker.message(ack=False)
        first_id = user_properties(first)["job-id"]
        running = self.job("label/0")
        self.assertEqual((running.state, running.consumer, running.job_id),
                         ("running", "printer", first_id))
        self.reject(worker, first)
        self.assertTrue(self.wait_for_state(first_id, "retrying").retry_at)
        ids = [user_properties(worker.message())["job-id"] for _ in range(5 * HEAD - 1)]
        self.assertEqual(self.wait_for_state(ids[-1], "done").dedup_id, f"label/{5 * HEAD - 1}")
        self.assertEqual(self.job("label/1").state, "done")
        self.call(200, "POST", self.path + "/retry", {})
        self.reject(worker, worker.message(ack=False))
        dead = self.wait_for_state("label/0", "dead")
        self.assertEqual((dead.reason, dead.attempts), ("max_deliveries", 2))
        self.assertRegex(ctl(self.node, "queues", "job", self.group, first_id).stdout,
                         r"state\W+dead")

    def test_a_replaced_job_and_its_successor(self):
        self.declare(history=True, latest_only=True)
        self.worker()
        for key in "abc":
            step(self.producer, self.topic + "/a", dedup_id=key)
        self.assertEqual([self.job(key).state for key in "abc"], ["running", "dropped", "waiting"])
        self.assertEqual(self.job("b").reason, "replaced")

    def test_listed_jobs_name_their_set_in_memory_and_on_disk(self):
        self.declare(prefetch=1, max_inflight=1)
        self.fill(5 * HEAD)
        self.put("b", "alone")
        self.worker().message(ack=False)
        jobs = [job for rows in ("/inflight", "/messages?limit=1000")
                for job in self.get(self.path + rows)["data"]]
        self.assertEqual([job.get("job_set_name") for job in jobs], 5 * HEAD * [self.name] + [None])
        self.assertEqual({job["job_set"]["unfinished"] for job in jobs[:-1]}, {5 * HEAD})

    def test_a_payment_is_found_by_its_time_out_in_memory_and_on_disk(self):
        self.declare()
        for number in range(5 * HEAD):
            step(self.producer, f"$delayed/1h;id={self.name}-{number}/{self.done}", "close")
            step(self.producer, f"{self.topic}/{number}", dedup_id=f"{self.name}-{number}",
                 delayed_cancel=f"{self.name}-{number}")
        for number in 0, 5 * HEAD - 1:
            records = wait_until(
                lambda n=number: self.get(f"/history?delayed_id={self.name}-{n}")["data"],
                PATIENCE_S, "its history")
            job = self.get(f"{self.path}/job?settles={records[0]['timer_id']}")
            self.assertEqual((job["state"], job["topic"]), ("waiting", f"{self.topic}/{number}"))
        self.assertEqual(self.get(self.path + "/job?settles=" + 16 * "f")["state"], "unknown")

    def test_bad_requests(self):
        self.call(404, "GET", self.path + "/job?id=1")
        self.call(404, "GET", self.path + "/job?settles=1")
        self.declare()
        for query in "settles=", "settles=0", "settles=order", "settles=1&id=1":
            self.call(400, "GET", f"{self.path}/job?{query}")
        self.call(400, "GET", self.path + "/job")
        self.call(400, "GET", self.path + "/job?id=" + "k" * 129)
        self.assertFalse(self.job("1").history)


if __name__ == "__main__":
    unittest.main()
