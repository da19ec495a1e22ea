"""Workers whose jobs take real time get what keeps them busy, and no job runs twice because it
was prefetched. Three nodes at default settings."""
import re
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from consumers import publish_all
from harness import Cluster, wait_until
from testlib.job_workers import BatchWorker, InOrderWorker, Worker, all_runs, seconds_until

PERSISTENT = {"clean": False}


def jobs(count, prefix=b"job"):
    return [b"%s %d" % (prefix, n) for n in range(count)]


def group_path(subscription):
    return "/api/v5/shared_groups/" + urllib.parse.quote(subscription, safe="")


class WorkerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3))
        cls.ports = [node.mqtt for node in cls.cluster.nodes]

    def api(self, path, method="GET", body=None):
        status, answer = self.cluster.leader().api(path, method, body)
        self.assertEqual(status, 200, answer)
        return answer

    def declare(self, subscription, **policy):
        policy["declared"] = True
        wait_until(lambda: self.cluster.leader().api(group_path(subscription), "PUT", policy)[0]
                   == 200, 10, "the policy is accepted")

    def letters(self, subscription):
        return self.api(group_path(subscription) + "/dead_letters?limit=1000")["data"]

    def wait_finished(self, subscription, seconds=30):
        def is_finished():
            group = self.api(group_path(subscription))
            return group["depth"] == 0 and group["inflight"] == 0
        wait_until(is_finished, seconds, "every job is finished")

    def start(self, kind, node, name, *arguments, **options):
        worker = kind(self.ports[node], "%s %s" % (self.id().rpartition(".")[2], name),
                      *arguments, **options)
        self.addCleanup(worker.stop)
        return worker

    def publish(self, topic, payloads):
        publish_all(self.ports[2], "", topic, payloads)

    def test_healthy_workers_run_each_job_once(self):
        group = "$queue/healthy"
        self.declare(group, ack_timeout_s=3, max_deliveries=3)
        workers = [self.start(Worker, 0, "clean", group, 0.5),
                   self.start(Worker, 1, "persistent", group, 0.5, **PERSISTENT)]
        self.publish("healthy", jobs(60))
        self.wait_finished(group, 60)
        self.assertCountEqual(all_runs(workers), jobs(60))
        self.assertEqual(self.letters(group), [])

    def test_a_persistent_worker_in_two_groups_gets_the_jobs_of_both(self):
        slow, quick = "$queue/two/slow", "$queue/two/quick"
        self.declare(slow)
        self.declare(quick, ack_timeout_s=1, max_deliveries=2)
        worker = self.start(Worker, 0, "both", [slow, quick],
                            lambda job: 4 if job.topic == "two/slow" else 0,
                            version=5, expiry=60, receive_max=1)
        self.publish("two/slow", [b"long"])
        wait_until(lambda: worker.runs, 10, "the long job runs")
        self.publish("two/quick", jobs(10))
        self.wait_finished(quick)
        self.assertCountEqual(worker.runs, [b"long"] + jobs(10))
        self.assertEqual(self.letters(quick), [])
        self.assertEqual(worker.connections, 1)

    def test_jobs_that_time_out_behind_another_groups_job_are_not_dead_letters(self):
        slow, quick = "$queue/behind/slow", "$queue/behind/quick"
        self.declare(slow)
        self.declare(quick, ack_timeout_s=1, max_deliveries=2)
        worker = self.start(Worker, 0, "both", [slow, quick],
                            lambda job: 4 if job.topic == "behind/slow" else 0, **PERSISTENT)
        self.publish("behind/slow", [b"long"])
        wait_until(lambda: worker.runs, 10, "the long job runs")
        self.publish("behind/quick", jobs(10))
        self.wait_finished(quick)
        self.assertEqual(set(worker.runs), {b"long", *jobs(10)})
        self.assertEqual(self.letters(quick), [])
        self.assertEqual(worker.connections, 1)

    def share_with_late_workers(self, group, topic):
        workers = [self.start(Worker, 0, "busy", group, 1)]
        self.publish(topic, jobs(20))
        wait_until(lambda: workers[0].runs, 10, "the first job runs")
        workers += [self.start(Worker, n, "idle %d" % n, group, 1) for n in range(3)]
        took_s = seconds_until(lambda: len(all_runs(workers)) >= 20, 30)
        shares = [len(worker.runs) for worker in workers]
        self.assertCountEqual(all_runs(workers), jobs(20))
        self.assertLess(max(shares), 10, "split %s in %.1f s" % (shares, took_s))

    def test_idle_workers_relieve_a_busy_one(self):
        self.declare("$queue/late")
        self.share_with_late_workers("$queue/late", "late")

    def test_idle_workers_relieve_a_busy_one_in_a_transient_group(self):
        self.api(group_path("$share/g/transient"), "PUT", {"durable": False})
        self.share_with_late_workers("$share/g/transient", "transient")

    def test_a_job_behind_a_long_one_moves_to_a_free_worker(self):
        group = "$queue/recall"
        self.declare(group, prefetch=1)
        busy = self.start(Worker, 0, "busy", group, 60, **PERSISTENT)
        self.publish("recall", jobs(2))
        wait_until(lambda: busy.runs, 10, "the long job runs")
        free = self.start(Worker, 1, "free", group)
        wait_until(lambda: free.runs, 10, "the reservation moves")
        self.assertEqual(all_runs([busy, free]), jobs(2))

    def test_one_abandoned_job_does_not_stop_clients_that_acknowledge_in_order(self):
        group = "$queue/in-order"
        self.declare(group, ack_timeout_s=1, max_deliveries=3)
        workers = [self.start(InOrderWorker, n, str(n), group, version=5) for n in range(3)]
        good = jobs(100)
        self.publish("in-order", good[:10] + [b"bad"])
        for payload in good[10:]:
            self.publish("in-order", [payload])
            time.sleep(0.04)
        self.wait_finished(group)
        self.assertEqual(set(all_runs(workers)), {b"bad", *good})
        self.assertEqual([letter["reason"] for letter in self.letters(group)], ["max_deliveries"])
        self.assertEqual(all_runs(workers).count(b"bad"), 3)

    def test_a_batch_writer_gets_its_batch(self):
        for topic, size, policy in (("batch/20", 20, {}), ("batch/200", 200, {"prefetch": 200})):
            self.declare("$queue/" + topic, **policy)
            worker = self.start(BatchWorker, 0, topic, "$queue/" + topic, size)
            self.publish(topic, jobs(3 * size))
            self.wait_finished("$queue/" + topic)
            self.assertEqual(worker.runs, jobs(3 * size))

    def test_the_group_with_the_higher_priority_goes_first(self):
        low, high = "$queue/rank/low", "$queue/rank/high"
        self.declare(low, prefetch=1)
        self.declare(high, prefetch=1, priority=2)
        self.publish("rank/low", jobs(20, b"low"))
        self.publish("rank/high", jobs(20, b"high"))
        client = mqtt.Client(self.ports[0], "ranked")
        self.addCleanup(client.close)
        client.subscribe(high, 1)
        client.subscribe(low, 1)
        wait_until(lambda: self.api(group_path(low))["inflight"] >= 2, 10, "both have jobs")
        order = []
        for _ in range(10):
            job = client.message(ack=False)
            unfinished = 20 - order.count(b"high")
            order.append(job.payload.split()[0])

            def has_reservation():
                group = self.cluster.nodes[0].api(group_path(high))[1]
                return (group["inflight"] > (order[-1] == b"high")
                        and group["inflight"] + group["depth"] == unfinished)
            wait_until(has_reservation, 10, "the next urgent job is at the worker's node")
            # This PUBACK follows the reservation to the thread that serves the connection.
            client.publish("rank/barrier", b"x", 1, retain=True)
            client.ack(mqtt.PUBACK, job.id)
        self.assertEqual(order, ([b"high"] * 4 + [b"low"]) * 2)

    def test_a_long_job_runs_once_while_it_is_extended(self):
        group = "$queue/long"
        self.declare(group, ack_timeout_s=2, job_properties=True)
        holder = mqtt.Client(self.ports[0], "holder", version=5)
        holder.subscribe(group, 1)
        self.publish("long", [b"long"])
        properties = holder.message(ack=False).properties
        job_id = re.search(rb"job-id\x00.(\d+)", properties, re.DOTALL)[1]
        other = self.start(Worker, 1, "other", group)
        for payload in [job_id] * 6 + [b""] * 6:
            time.sleep(0.5)
            self.assertEqual(holder.publish("$job/extend", payload, 1).reason, 0)
        self.assertEqual(other.runs, [])
        self.wait_finished(group)
        self.assertEqual(other.runs, [b"long"])
        self.assertEqual(holder.publish("$job/extend", job_id, 1).reason, 0x10)
        self.assertEqual(holder.take_early(), [])


if __name__ == "__main__":
    unittest.main()
