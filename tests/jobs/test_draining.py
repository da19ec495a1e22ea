"""Backlogs drain while the cluster refuses publishers for lack of disk space or memory."""
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import bulk_options, wait_until
from test_disk_bounds import MIB, cluster_on_disks, disk_bound, publish_each, publisher
from test_disk_shortage import QUEUE, group
from test_storage import fill_disk, offline
from testlib import shortages
from testlib.shortages import PATIENCE_S
from testlib.step_case import RETRY_LATER, pairs, step, user_properties
from tier import deep_only

JOB = bytes(60000)
RESULTS = "$queue/results"


def consumer(node, queue):
    client = mqtt.Client(node.mqtt, version=5, keepalive=0, timeout=PATIENCE_S)
    client.subscribe(queue, 1)
    return client


def job_id(job):
    return user_properties(job)["job-id"]


class DrainingCase(unittest.TestCase):
    def store_jobs(self, node, count, payload=JOB, queues=(QUEUE,)):
        disk_bound(node)
        for queue in RESULTS, *queues:
            ctl(node, "groups", "set", queue, "declared=true", "job_properties=true")
        self.assertEqual(publish_each(publisher(node), ["jobs"] * count, payload), 0)
        if count * len(payload) > 4 * MIB:  # or its checkpoint would use up the reserve
            node.wait_for_checkpoint()

    def finish(self, worker, count, result):
        """Returns how many results were accepted before the first refusal."""
        for number in range(count):
            job = worker.message(ack=False)
            self.assertIsNotNone(job, f"job {number} of {count}")
            reason = step(worker, "results", result, job_ack=job_id(job)).reason
            if reason == RETRY_LATER:
                worker.early.insert(0, job)
                return number
            self.assertEqual(reason, 0)
            worker.ack(mqtt.PUBACK, job.id)
        return count

    def await_drained(self, node):
        wait_until(lambda: group(node)["unfinished"] == 0, PATIENCE_S, "the queue is empty")


class ResultTest(DrainingCase):
    def drain(self, run_short, count, result):
        with cluster_on_disks(1, 256) as c:
            node = c.nodes[0]
            self.store_jobs(node, count)
            run_short(c.nodes)
            self.assertEqual(self.finish(consumer(node, QUEUE), count, result), count)
            self.await_drained(node)

    def test_small_results_drain_a_queue_on_a_full_disk(self):
        self.drain(shortages.fill_disks, 40, "ok")

    @deep_only
    def test_results_that_are_barely_smaller_do_too(self):
        self.drain(shortages.fill_disks, 700, bytes(59000))

    @deep_only
    def test_small_results_drain_a_queue_at_the_memory_limit(self):
        self.drain(shortages.exhaust_memory, 700, "ok")

    @deep_only
    def test_larger_results_leave_room_for_payments_and_go_on_when_they_are_consumed(self):
        with cluster_on_disks(1, 256) as c:
            node, left = c.nodes[0], 600
            shop = publisher(node)
            step(shop, "$delayed/1h;id=order/late")
            ctl(node, "groups", "set", "$queue/paid", "declared=true")
            self.store_jobs(node, left, bytes(1000))
            shortages.leave_of_reserve(c.nodes, 1 / 4)
            worker = consumer(node, QUEUE)
            accepted = self.finish(worker, left, JOB)
            self.assertIn(accepted, range(10, 10 * MIB // len(JOB)))
            node.wait_for_checkpoint()
            self.assertEqual(step(shop, "paid", dedup_id=1, delayed_cancel="order").reason, 0)

            reader = consumer(node, RESULTS)
            while left := left - accepted:
                for _ in range(accepted):
                    self.assertIsNotNone(reader.message())
                accepted = wait_until(lambda: self.finish(worker, left, JOB), PATIENCE_S,
                                      "the budget has room again")
            self.await_drained(node)

    @deep_only
    def test_payments_that_wait_as_jobs_do_not_stop_their_larger_results(self):
        with cluster_on_disks(3, 256) as c:
            node, count = c.followers()[0], 80
            shop = publisher(c.leader())
            for order in range(count):
                step(shop, f"$delayed/1h;id={order}/late")
            self.store_jobs(node, 1, b"job")
            shortages.leave_of_reserve(c.nodes, 15 / 16)
            worker, reader = consumer(node, QUEUE), consumer(node, RESULTS)

            def finish_one():
                wait_until(lambda: self.finish(worker, 1, 2 * JOB), PATIENCE_S, "a result passes")
                self.assertIsNotNone(reader.message())

            finish_one()
            for order in range(count):
                answer = step(shop, "jobs", JOB, dedup_id=order, delayed_cancel=str(order))
                self.assertEqual(answer.reason, 0)
            for _ in range(count):
                finish_one()
            self.await_drained(node)

    @deep_only
    def test_the_node_with_space_accepts_payments_while_they_are_consumed(self):
        with cluster_on_disks(3, 256) as c:
            node, *full = c.nodes
            shop, count = publisher(node), 20 * MIB // len(JOB)
            ctl(node, "groups", "set", "$queue/paid", "declared=true")
            for order in range(count):
                step(shop, f"$delayed/1h;id={order}/late")
            shortages.leave_of_reserve(full, 15 / 16)
            shortages.await_refusals([node])
            reader = consumer(node, "$queue/paid")
            for order in range(count):
                answer = step(shop, "paid", JOB, dedup_id=order, delayed_cancel=str(order))
                self.assertEqual(answer.reason, 0, f"payment {order}")
                self.assertIsNotNone(reader.message())

    @deep_only
    def test_results_in_flight_count_towards_the_budget(self):
        with cluster_on_disks(3, 256) as c:
            node = c.followers()[0]
            workers = [consumer(node, QUEUE) for _ in range(40)]
            self.store_jobs(node, len(workers), b"job")
            jobs = [job_id(worker.message(ack=False)) for worker in workers]
            shortages.leave_of_reserve(c.nodes, 1 / 8)
            for worker, job in zip(workers, jobs):
                worker.publish("results", bytes(MIB // 4), 1, wait=False,
                               properties=pairs(job_ack=job))
            reasons = [worker.expect(mqtt.PUBACK).reason for worker in workers]
            self.assertIn(reasons.count(0), range(1, 20), "5 MiB are above the floor")

    @deep_only
    def test_a_job_that_another_queue_still_holds_frees_nothing(self):
        with cluster_on_disks(1, 256) as c:
            node, count, result = c.nodes[0], 500, bytes(28000)
            # The first queue has its own copy of each job, and the others share one.
            queues = QUEUE, "$share/audit/jobs", "$share/mail/jobs"
            self.store_jobs(node, count, queues=queues)
            shortages.fill_disks(c.nodes)
            fill_disk(node)
            workers = [consumer(node, queue) for queue in queues]
            left = [count, count - self.finish(workers[1], count, result), count]
            self.assertGreater(left[1], 0)

            def all_drain():
                left[:] = [n - self.finish(w, n, result) for w, n in zip(workers, left)]
                return not any(left)
            wait_until(all_drain, PATIENCE_S, "all queues drain")


@deep_only
class StoppedNodeTest(DrainingCase):
    """Every job passes through the log when it is read back, which the stopped node misses."""

    def shrink_logs(self, cluster):
        """As if the jobs had arrived slowly. A burst leaves many free pages in the log."""
        for node in cluster.nodes:
            node.wait_for_checkpoint()
        for node in cluster.nodes:
            self.assertEqual(node.terminate(), 0)
            self.assertEqual(offline(node, "compact").returncode, 0)
        cluster.start()

    def drain(self, choose_stopped, count=1300):
        with cluster_on_disks(3, 384, options=bulk_options()) as c:
            self.store_jobs(c.leader(), count)
            self.shrink_logs(c)
            shortages.fill_disks(c.nodes)
            stopped = choose_stopped(c)
            for node in stopped:
                self.assertEqual(node.terminate(), 0)
            leader = c.leader(PATIENCE_S)
            leader.wait_serving(PATIENCE_S)
            worker = consumer(leader, QUEUE)
            for number in range(count):
                self.assertIsNotNone(worker.message(), f"job {number} of {count}")
            self.await_drained(leader)
            for node in stopped:
                node.start()
            for node in c.nodes:
                node.wait_serving(PATIENCE_S)
                self.await_drained(node)
            return sum(node.log_count("snapshot received") for node in stopped)

    def test_the_others_drain_full_disks_and_the_node_returns(self):
        self.drain(lambda c: c.followers()[:1])

    def test_the_same_if_it_was_the_leader(self):
        self.drain(lambda c: [c.leader()])

    def test_all_three_drain_them(self):
        self.drain(lambda c: [])

    def test_a_node_that_has_missed_little_needs_no_room_for_a_snapshot(self):
        self.assertEqual(self.drain(lambda c: c.followers()[:1], 150), 0)


if __name__ == "__main__":
    unittest.main()
