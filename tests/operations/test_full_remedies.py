"""The remedies that the manual names for a full store, disk or memory work when it is full.

Each test fills a node of the smallest size with one kind of data, until the node refuses it."""
import re
import unittest

import system_modules  # noqa: F401
from ctl import ctl
from full_node import QUEUE, FullNode
from harness import is_sanitized, wait_until
from test_storage import data, small_disk
from tier import deep_only


class Remedies(FullNode):
    @deep_only
    def test_retained_delete(self):
        self.fill(lambda n: "kept/%d" % n, retain=True)
        self.remedy("retained", "delete", "kept/#")

    def test_retained_delete_of_every_second_message(self):
        """This changes more pages than the free space can hold, and empties none."""
        self.fill(lambda n: "kept/%d/%d" % (n % 2, n), retain=True)
        self.remedy("retained", "delete", "kept/0/#")

    @deep_only
    def test_delayed_cancel_of_every_second_message(self):
        self.fill(lambda n: "$delayed/900/close/%d" % (n % 2))
        self.remedy("delayed", "cancel", "--topic", "close/0")

    @deep_only
    def test_tenants_purge_of_sessions(self):
        for n in range(200):
            device = self.connect("device-%d" % n, clean=False, expiry=9000)
            device.subscribe("jobs/%d" % n, 1)
            device.disconnect()
        self.fill(lambda n: "jobs/%d" % (n % 200))
        ctl(self.node, "tenants", "purge", "fleet", "sessions", "--yes")
        self.client = self.connect("filler")
        self.assert_recovers()

    @deep_only
    def test_delayed_cancel(self):
        self.fill(lambda n: "$delayed/900;id=%d/close" % n)
        self.remedy("delayed", "cancel", "--username", "fleet")

    @deep_only
    def test_tenants_purge(self):
        self.fill(lambda n: "$delayed/%d/close" % (900 + n * 7919 % 9000))
        self.remedy("tenants", "purge", "fleet", "delayed", "--yes")

    @deep_only
    def test_groups_purge(self):
        self.fill_queue()
        self.remedy("groups", "purge", QUEUE, "--yes")

    @deep_only
    def test_a_consumer(self):
        count = self.fill_queue()
        consumer = self.connect("consumer")
        consumer.subscribe(QUEUE, 1)
        topics = set()
        while len(topics) < count and (job := consumer.message()):
            topics.add(job.topic)
        self.assertEqual(len(topics), count, self.diagnosis())
        self.assert_recovers()

    @deep_only
    def test_dead_letters_delete(self):
        self.fill_queue("max_age_s=1", "on_max_age=dead_letter")
        self.remedy("dead-letters", "delete", QUEUE, "--all")

    @deep_only
    def test_clients_end(self):
        device = self.connect("device", clean=False, expiry=9000)
        device.subscribe("jobs/#", 1)
        device.disconnect()
        self.fill(lambda n: "jobs/%d" % n)
        self.remedy("clients", "end", "device")

    @deep_only
    def test_streams_delete(self):
        ctl(self.node, "streams", "create", "events", "events/#", "max_bytes=200MB")
        self.fill(lambda n: "events/%d" % n)
        self.remedy("streams", "delete", "events")


class StoreTest(Remedies, unittest.TestCase):
    options = ["storage_map_size 16MiB"]

    def test_the_alarm_names_the_limit_and_hides_its_effects(self):
        def find(kind):
            rows = self.node.api("/api/v5/alarms?activated=true")[1]["data"]
            return next((row for row in rows if row["kind"] == kind), None)

        self.fill(lambda n: "state/%d" % n, retain=True)
        full = wait_until(lambda: find("disk_full"), 40, "disk_full")
        self.assertIn("storage_map_size", full["summary"])
        share = wait_until(lambda: find("tenant_share_high"), 40, "tenant_share_high")
        self.assertIn("disk_full", share["caused_by"])


@deep_only
class ClusterTest(StoreTest):
    node_count = 3
    payload = bytes(900)


@deep_only
class DiskTest(Remedies, unittest.TestCase):
    def disk(self):
        return small_disk(data(self.node), 32)


@deep_only
@unittest.skipIf(is_sanitized(), "the sanitizer's memory counts as used")
class MemoryTest(Remedies, unittest.TestCase):
    options = ["memory_limit 32MiB", "max_queue_memory 1GB"]
    test_streams_delete = test_dead_letters_delete = None  # these are stored on disk only

    def test_checkpoints_leave_the_memory_to_the_data(self):
        """LMDB keeps the memory of its largest transaction, which no remedy frees."""
        for first in range(0, 100_000, self.window):
            topics = ["$delayed/900;id=%d/close" % n for n in range(first, first + self.window)]
            if self.send(topics, False) < len(topics):
                self.fail(f"refused after {first} time-outs\n{self.diagnosis()}")
        metrics = self.node.api("/api/v5/prometheus/stats")[1]
        count, size = (int(re.search(r"(?m)^avocet_checkpoint_%s (\d+)" % name, metrics)[1])
                       for name in ("count", "bytes"))
        self.assertLess(size / count, (32 << 20) / 8)


if __name__ == "__main__":
    unittest.main()
