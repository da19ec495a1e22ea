"""A full node survives when a whole backlog moves: into dead letters, back, or to other lanes.

A move writes each job again, and the free space can hold only a part of them at a time."""
import contextlib
import struct
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from full_node import MESSAGES_MAX, QUEUE, FullNode
from harness import wait_until
from test_resources import metric
from test_storage import data, small_disk
from tier import deep_only

EXPIRY = ("max_age_s=1", "on_max_age=dead_letter")
BYSTANDER = "$queue/other/#"
NO_SPACE = "no space to write the state"
UNSPECIFIED_ERROR = 0x80


def reject(consumer, job):
    consumer.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, UNSPECIFIED_ERROR)))


class FullQueue(FullNode):
    failing_nodes_max = 0  # whose checkpoints may run out of space

    def fill_bystander(self):
        ctl(self.node, "groups", "set", BYSTANDER, "declared=true")
        for n in range(200):
            self.client.publish("other/%d" % n, b"x", 1)

    def fill_queue(self, *policy):
        self.fill_bystander()
        return super().fill_queue(*policy)

    def letters_made(self):
        return metric(self.node, "shared.dead_letters")

    def wait_for_last_letter(self):
        before = 0
        while (made := self.letters_made()) > before:
            before = made
            time.sleep(3)

    def consume(self, subscription, count):
        consumer = self.connect("consumer")
        consumer.subscribe(subscription, 1)
        topics = set()
        while len(topics) < count and (job := consumer.message(20)):
            topics.add(job.topic)
        consumer.disconnect()
        self.assertEqual(len(topics), count, self.diagnosis())

    def assert_healthy(self):
        self.consume(BYSTANDER, 200)
        failing = [node.number for node in self.node.cluster.nodes if node.log_count(NO_SPACE)]
        self.assertLessEqual(len(failing), self.failing_nodes_max, self.diagnosis())

    def delete_all_letters(self, count):
        def is_done():
            is_last = self.letters_made() == count
            ctl(self.node, "dead-letters", "delete", QUEUE, "--all")
            return is_last

        wait_until(is_done, 120, "all jobs become dead letters")
        self.assert_recovers()

    def expire_queue(self):
        count = self.fill_queue()
        ctl(self.node, "groups", "set", QUEUE, *EXPIRY)
        wait_until(self.letters_made, 20, "the first dead letter")
        self.wait_for_last_letter()
        return count


class Moves(FullQueue):
    options = ["storage_map_size 16MiB"]

    def test_a_queue_expires(self):
        count = self.expire_queue()
        self.assert_healthy()
        self.delete_all_letters(count)

    @deep_only
    def test_expired_jobs_are_replayed(self):
        count = self.expire_queue()
        ctl(self.node, "groups", "set", QUEUE, "max_age_s=0")
        ctl(self.node, "dead-letters", "replay", QUEUE, "--all")
        self.assert_healthy()
        self.consume(QUEUE, count)
        self.assert_recovers()

    @deep_only
    def test_a_consumer_rejects_every_job(self):
        count = self.fill_queue()
        for _ in range(3):  # as in a crash loop
            broken = self.connect("broken")
            broken.subscribe(QUEUE, 1)
            while job := broken.message(2, ack=False):
                reject(broken, job)
            broken.disconnect()
        self.assertGreater(self.letters_made(), 0)
        self.assert_healthy()
        left = count - self.letters_made()
        ctl(self.node, "dead-letters", "delete", QUEUE, "--all")
        self.consume(QUEUE, left)
        self.assert_recovers()


class GrowthTest(Moves, unittest.TestCase):
    """Such a job fits on one page, and its dead letter takes two."""
    payload = bytes(4020)
    window = 10


@deep_only
class SmallJobTest(Moves, unittest.TestCase):
    payload = bytes(20)


@deep_only
class LargeJobTest(GrowthTest):
    payload = bytes(100_000)


@deep_only
class ClusterTest(GrowthTest):
    node_count = 3


@deep_only
class DiskTest(Moves, unittest.TestCase):
    options = ()

    def disk(self):
        return small_disk(data(self.node), 32)


@deep_only
class FollowersTest(Moves, unittest.TestCase):
    """Only the followers are full."""
    node_count = 3
    options = ()
    payload = GrowthTest.payload
    failing_nodes_max = 1  # the budget is a majority's, so that of the follower with more room

    @contextlib.contextmanager
    def disk(self):
        _, second, third = self.node.cluster.nodes
        with small_disk(data(second), 64), small_disk(data(third), 64):
            yield

    def assert_recovers(self):
        super().assert_recovers()
        for node in self.node.cluster.nodes:
            node.wait_serving(120)
            node.wait_for_checkpoint()

    def fill_queue(self, *policy):
        if not self.node.is_leader():
            ctl(self.node, "cluster", "transfer", "1")
            wait_until(self.node.is_leader, 20, "the large node leads")
        return super().fill_queue(*policy)


@deep_only
class NeighbourTest(FullQueue, unittest.TestCase):
    """A fair queue reads from side lanes, and does not wait for another queue's moves."""
    options = ["storage_map_size 64MiB"]
    payload = bytes(300)

    def test_a_fair_queue_is_drained_while_another_one_expires(self):
        fair = "$queue/fair/#"
        ctl(self.node, "groups", "set", fair, "declared=true", "fair=true")
        consumer = self.connect("fair")
        consumer.subscribe(fair, 1)
        topics = ["fair/%d" % (n // 2500) for n in range(10_000)]
        self.assertEqual(self.send(topics, False), len(topics))
        self.payload = bytes(4000)
        count = self.fill_queue("dead_letter_max_bytes=1000000")
        ctl(self.node, "groups", "set", QUEUE, *EXPIRY)
        wait_until(self.letters_made, 20, "the first dead letter")
        for _ in topics:
            self.assertIsNotNone(consumer.message())
        self.assertLess(self.letters_made(), count)


@deep_only
class ManyQueuesTest(FullQueue, unittest.TestCase):
    options = ["storage_map_size 256MiB"]
    payload = GrowthTest.payload

    def test_a_hundred_queues_expire(self):
        queues = ["$queue/many/%d" % n for n in range(100)]
        for queue in queues:
            ctl(self.node, "groups", "set", queue, "declared=true")
        self.fill_bystander()
        self.fill(lambda n: "many/%d" % (n % len(queues)))
        for queue in queues:
            ctl(self.node, "groups", "set", queue, *EXPIRY)
        wait_until(self.letters_made, 20, "the first dead letter")
        self.wait_for_last_letter()
        self.assert_healthy()
        for queue in queues:
            ctl(self.node, "groups", "purge", queue, "--yes")
            ctl(self.node, "dead-letters", "delete", queue, "--all")
        self.assert_recovers()


@deep_only
class BadRunTest(FullQueue, unittest.TestCase):
    """A run of failing jobs does not keep the others from their consumer."""
    options = ["storage_map_size 64MiB"]
    payload = bytes(4000)
    window = 20

    def drain(self, *policy):
        bad_jobs = 2500
        good_jobs = self.fill_queue(*policy) - bad_jobs
        consumer = self.connect("consumer")
        consumer.subscribe(QUEUE, 1)
        while good_jobs > 0 and (job := consumer.message(20, ack=False)):
            if int(job.topic.split("/")[1]) < bad_jobs:
                reject(consumer, job)
            else:
                consumer.ack(mqtt.PUBACK, job.id)
                good_jobs -= 1
        self.assertEqual(good_jobs, 0, self.diagnosis())
        self.assert_healthy()
        self.assert_recovers()

    def test_they_become_dead_letters(self):
        self.drain()

    def test_they_wait_for_a_retry(self):
        self.drain("on_reject=retry", "retry_min_s=600")


@deep_only
class BlockedKeyTest(FullQueue, unittest.TestCase):
    """The jobs of a key that waits for a retry move to a lane of their own."""
    options = ["storage_map_size 64MiB"]
    payload = bytes(4000)
    window = 20

    def block_key(self, bad_jobs):
        """Returns the consumer, and the number of jobs with other keys."""
        self.fill_bystander()
        ctl(self.node, "groups", "set", QUEUE, "declared=true", "ordered=true", "on_reject=retry",
            "retry_min_s=600")
        count = self.fill(lambda n: "jobs/bad" if n < bad_jobs else f"jobs/{n}")
        consumer = self.connect("worker")
        self.addCleanup(consumer.close)
        consumer.subscribe(QUEUE, 1)
        reject(consumer, consumer.message(20, ack=False))
        return consumer, count - bad_jobs

    def test_the_other_keys_arrive(self):
        consumer, good_jobs = self.block_key(2500)
        while good_jobs > 0 and consumer.message(20):
            good_jobs -= 1
        self.assertEqual(good_jobs, 0, self.diagnosis())
        self.assert_healthy()

    def test_copies_of_shared_jobs_leave_room_for_checkpoints(self):
        self.payload, self.window = bytes(200_000), 4
        for name in "audit", "billing":
            ctl(self.node, "groups", "set", f"$share/{name}/jobs/#", "declared=true")
        self.block_key(MESSAGES_MAX)
        time.sleep(10)
        self.assert_healthy()


@deep_only
class FailedCheckpointTest(FullQueue, unittest.TestCase):
    """With this limit, the dead letters of the jobs in memory exceed the free space."""
    node_count = 3
    options = ["storage_map_size 16MiB", "max_queue_memory 32MiB"]
    payload = GrowthTest.payload
    window = 10

    def test_deleting_the_letters_replaces_the_checkpoint(self):
        count = self.expire_queue()
        self.assertGreater(self.node.log_count(NO_SPACE), 0)
        self.delete_all_letters(count)
        nodes = self.node.cluster.nodes
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        self.node.wait_serving()
        self.consume(BYSTANDER, 200)


if __name__ == "__main__":
    unittest.main()
