"""A consumer that is busy, stuck or crashing does not hold up jobs that others could run, and it
shows in the monitoring. Three nodes."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase
from testlib.job_workers import Worker, all_runs


class BusyConsumerTest(ControlCase):
    node_count = 3
    options = ("consumer_silence_alarm 3",)

    def worker(self, number, filters, job_s):
        worker = Worker(self.nodes[number % 3].mqtt, "", filters, job_s)
        self.addCleanup(worker.stop)
        return worker

    def use_group(self, topic, **policy):
        self.topic, self.group = topic, "$queue/" + topic
        self.path = "/shared_groups/%24queue%2F" + topic
        self.declare(**policy)
        return self.group

    def send_one_job_beside_a_backlog(self, name, backlog_policy, single_policy):
        """The workers finish one after another, so one of them has always just started a job."""
        single = self.use_group(name + "-single", **single_policy)
        backlog = self.use_group(name + "-backlog", **backlog_policy)
        self.publish(200)
        workers = []
        for number in range(4):
            time.sleep(1)
            workers.append(self.worker(number, [single, backlog], 4))
        self.call(200, "POST", "/publish",
                  {"topic": name + "-single", "payload": "single", "qos": 1})
        before = len(all_runs(workers))
        wait_until(lambda: b"single" in all_runs(workers), 45, "the single job runs")
        return len(all_runs(workers)) - before

    @tier.deep_only
    def test_an_urgent_job_passes_a_backlog(self):
        runs = self.send_one_job_beside_a_backlog("urgent", {"prefetch": 1},
                                                  {"prefetch": 1, "priority": 2})
        self.assertLessEqual(runs, 9)

    @tier.deep_only
    def test_a_job_of_low_priority_does_not_starve(self):
        runs = self.send_one_job_beside_a_backlog("low", {"prefetch": 1, "priority": 2},
                                                  {"prefetch": 1})
        self.assertLessEqual(runs, 26)

    @tier.deep_only
    def test_a_job_under_a_rate_does_not_lose_its_slot_to_a_busy_consumer(self):
        runs = self.send_one_job_beside_a_backlog(
            "rated", {"prefetch": 1}, {"prefetch": 1, "rate_messages": 1, "rate_period_s": 3600})
        self.assertLessEqual(runs, 9)

    def test_a_stuck_member_does_not_collect_the_places_of_max_inflight(self):
        for strategy in ("round_robin", "random"):
            with self.subTest(strategy):
                self.use_group(strategy, strategy=strategy, max_inflight=2)
                self.member()
                healthy = self.worker(1, self.group, 0)
                self.publish(50)
                self.wait_for(unfinished=1)
                self.assertEqual(len(healthy.runs), 49)

    def test_a_crash_loop_within_the_grace_period_ends_in_a_dead_letter(self):
        self.declare(max_deliveries=2, grace_s=600)
        self.publish(1)
        for _ in range(4):
            client = self.member("crashing", clean=False)
            self.assertEqual(client.message(ack=False).payload, b"0")
            client.close()
            self.node.wait_offline("crashing", PATIENCE_S)
        self.wait_for(unfinished=0, dead_letters=1)

    @tier.deep_only
    def test_a_consumer_whose_jobs_all_time_out_raises_the_alarm(self):
        """It has acknowledged out of order, so the broker does not disconnect it."""
        self.declare(ack_timeout_s=1)
        client = self.member("deadlocked")
        self.publish(2)
        for job in reversed([client.message(ack=False) for _ in range(2)]):
            client.ack(mqtt.PUBACK, job.id)
        self.publish(1)
        wait_until(lambda: any(alarm["name"] == "consumer_silent/deadlocked"
                               for alarm in self.get("/alarms")["data"]),
                   PATIENCE_S, "the alarm")
        wait_until(lambda: any("lets its jobs time out" in alarm["message"]
                               for alarm in self.get("/alarms")["data"]),
                   PATIENCE_S, "the alarm lasts during a back-off")


if __name__ == "__main__":
    unittest.main()
