"""A full node survives when a whole backlog moves: into dead letters, back, or to other lanes.

A move writes each job again, and the free space can hold only a part of them at a time."""
import struct
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from full_node import QUEUE, FullNode
from harness import wait_until
from test_resources import metric
from test_storage import data, small_disk
from tier import deep_only

EXPIRY = ("max_age_s=1", "on_max_age=dead_letter")
BYSTANDER = "$queue/other/#"
NO_SPACE = "no space to write the state"
UNSPECIFIED_ERROR = 0x80


class FullQueue(FullNode):
    def fill_queue(self, *policy):
        """The bystander's jobs are among the first, so most of them are on disk."""
        ctl(self.node, "groups", "set", BYSTANDER, "declared=true")
        for n in range(200):
            self.client.publish("other/%d" % n, b"x", 1)
        return super().fill_queue(*policy)

    def letters_made(self):
        return metric(self.node, "shared.dead_letters")

    def wait_for_rest(self, work=lambda: time.sleep(3)):
        """Returns when `work` has made no further dead letter."""
        before = None
        while before != (before := self.letters_made()):
            work()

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
        for node in self.node.cluster.nodes:
            self.assertEqual(node.log_count(NO_SPACE), 0, self.diagnosis())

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
        self.wait_for_rest()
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
        broken = self.connect("broken")
        broken.subscribe(QUEUE, 1)
        while job := broken.message(3, ack=False):
            broken.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, UNSPECIFIED_ERROR)))
        broken.disconnect()
        self.assertGreater(self.letters_made(), 0)
        self.assert_healthy()
        self.consume(QUEUE, count - self.letters_made())
        self.remedy("dead-letters", "delete", QUEUE, "--all")


class GrowthTest(Moves, unittest.TestCase):
    """Such a job fits on one page, and its dead letter takes two."""
    payload = bytes(4000)
    window = 10


@deep_only
class SmallJobTest(Moves, unittest.TestCase):
    payload = bytes(20)


@deep_only
class LargeJobTest(GrowthTest):
    options = ["storage_map_size 64MiB"]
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
class FailedCheckpointTest(FullQueue, unittest.TestCase):
    """On the smallest store, the jobs in memory can exceed the free space, and move at once."""
    node_count = 3
    options = ["storage_map_size 16MiB"]
    payload = bytes(100_000)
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
