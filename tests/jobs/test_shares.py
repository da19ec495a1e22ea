"""Members get even shares, and no group, job or member holds up a consumer's other work."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from consumers import publish_all
from harness import wait_until
from testlib.backlog_case import BacklogCase, numbered, publish_keyed
from testlib.job_workers import Worker, all_runs


class ShareTest(BacklogCase):
    def member(self, n, subscription, **options):
        client = mqtt.Client(self.nodes[n % 3].mqtt, f"{self.id()}-{n}", **options)
        self.addCleanup(client.close)
        client.subscribe(subscription, 1)
        return client

    def expect_even_bursts(self, topic):
        """Six members take turns to read for 20 ms."""
        members = [self.member(n, "$share/g/" + topic) for n in range(6)]
        publishers = [mqtt.Client(node.mqtt) for node in self.nodes]
        counts = [0] * 6
        for burst in range(1, 9):
            for publisher in publishers:
                for payload in numbered(b"job", 100):
                    publisher.publish(topic, payload, 1, wait=False)
            for turn in range(1000):
                end = time.monotonic() + 0.02
                while sum(counts) < 300 * burst and time.monotonic() < end:
                    counts[turn % 6] += members[turn % 6].message(0.002) is not None
            self.assertEqual(sum(counts), 300 * burst)
            self.assertLessEqual(max(counts), 50 * burst * 1.1, counts)
            self.assertGreaterEqual(min(counts), 50 * burst * 0.86, counts)

    def test_bursts_in_a_transient_group(self):
        self.set_policy("$share/g/transient", durable=False)
        self.expect_even_bursts("transient")

    def test_bursts_in_a_durable_group(self):
        self.expect_even_bursts("durable")

    def test_a_hash_strategy_waits_for_a_busy_member(self):
        for topic, durable in (("hash-transient", False), ("hash-durable", True)):
            self.set_policy("$share/g/" + topic, strategy="hash_topic", durable=durable)
            members = [self.member(n, "$share/g/" + topic) for n in range(3)]
            publish_all(self.nodes[0].mqtt, "", topic, numbered(b"job", 300))
            busy = wait_until(lambda: next((m for m in members if m.message(0.01, False)), None),
                              30, "a member has the key")
            time.sleep(0.7)  # longer than a stall takes
            self.assertEqual([m.message(0.1, False) for m in members if m is not busy], [None] * 2)

    def expect_substitute(self, node, jobs, least):
        """One of the two members of a transient hash group never acknowledges."""
        topic = f"hung-{node}-{len(jobs)}"
        subscription = f"$share/g/{topic}/#"
        self.set_policy(subscription, strategy="hash_topic", durable=False)
        hung = self.member(node, subscription)
        healthy = self.crowd.join_group(self.nodes[2].mqtt, topic, subscription)
        for start in range(0, len(jobs), 50):
            publish_keyed(self.nodes[0].mqtt,
                          ((f"{topic}/{n}", jobs[n]) for n in range(start, start + 50)))
            time.sleep(0.05)
        wait_until(lambda: len(healthy.got) >= least, 25, "the other member takes over")
        hung.close()
        wait_until(lambda: len(healthy.got) == len(jobs), 10, "every job")

    def test_keys_leave_a_member_whose_queue_fills(self):
        for node in (0, 1):  # the publisher's node, and another
            self.expect_substitute(node, numbered(b"job", 1500, 16000), 1100)

    @tier.deep_only
    def test_keys_leave_a_silent_member(self):
        self.expect_substitute(1, numbered(b"job", 600), 500)

    @tier.deep_only
    def test_a_rate_is_reached_beside_long_jobs(self):
        self.set_policy("$queue/sms", rate_messages=20, priority=2, prefetch=1)
        self.set_policy("$queue/bulk", prefetch=1)
        publish_all(self.nodes[0].mqtt, "", "bulk", numbered(b"bulk", 400))
        publish_all(self.nodes[0].mqtt, "", "sms", numbered(b"sms", 1500))

        def job_s(job):
            kind, number = job.payload.split()
            return 0.3 + int(number) % 8 / 10 if kind == b"bulk" else 0.002
        workers = [Worker(self.nodes[n % 3].mqtt, f"w{n}", ["$queue/bulk", "$queue/sms"], job_s)
                   for n in range(4)]
        for worker in workers:
            self.addCleanup(worker.stop)
        seconds = 60  # now and then, all four workers have a long job
        time.sleep(seconds)
        kinds = [payload.split()[0] for payload in all_runs(workers)]
        self.assertGreater(kinds.count(b"sms"), 0.85 * 20 * seconds)
        self.assertGreater(kinds.count(b"bulk"), 2.75 * seconds)

    @tier.deep_only
    def test_one_open_job_does_not_use_up_the_packet_ids(self):
        self.set_policy("$queue/ids", prefetch=500)
        member = self.member(0, "$queue/ids", clean=False)
        publish_all(self.nodes[0].mqtt, "", "ids", numbered(b"job", 67000), window=100)
        first = member.message(ack=False)
        for _ in range(66999):
            self.assertNotEqual(member.message().id, first.id)
        member.ack(mqtt.PUBACK, first.id)
        wait_until(lambda: self.call("$queue/ids")["unfinished"] == 0, 10, "the first job ends")


if __name__ == "__main__":
    unittest.main()
