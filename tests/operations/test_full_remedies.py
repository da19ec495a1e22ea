"""The remedies that the manual names for a full store, disk or memory work when it is full.

Each test fills a node of the smallest size with one kind of data, until the node refuses it."""
import contextlib
import re
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, bulk_options, is_sanitized, wait_until
from test_resources import metric
from test_storage import data, small_disk
from tier import deep_only

WINDOW = 100
MESSAGES_MAX = 2_000_000
QUEUE = "$queue/jobs/#"


class Remedies:
    node_count = 1
    options = ()
    payload = bytes(200)

    def disk(self):
        return contextlib.nullcontext()

    def setUp(self):
        # With this bound, backlogs can fill the node too.
        cluster = Cluster(self.node_count,
                          options=["max_queue_disk 1GB", *bulk_options(), *self.options])
        self.node = cluster.nodes[0]
        self.enterContext(self.disk())
        self.enterContext(cluster)
        self.client = self.connect("filler")

    def connect(self, client_id, **options):
        return mqtt.Client(self.node.mqtt, client_id, version=5, timeout=60, keepalive=0,
                           username="fleet", **options)

    def send(self, topics, retain):
        """Returns how many were accepted."""
        for topic in topics:
            self.client.publish(topic, self.payload, 1, retain=retain, wait=False)
        return sum(self.client.expect(mqtt.PUBACK).reason < 0x80 for _ in topics)

    def fill(self, topic_of, retain=False):
        """A checkpoint can free some space, so the first refusal is not the end."""
        accepted = refusals = 0
        for first in range(0, MESSAGES_MAX, WINDOW):
            count = self.send([topic_of(n) for n in range(first, first + WINDOW)], retain)
            accepted += count
            refusals = 0 if count else refusals + 1
            if refusals == 3:
                self.assertGreater(accepted, 0)
                return accepted
            time.sleep(0.5 * refusals)
        raise AssertionError("the node never became full")

    def assert_recovers(self):
        probes = ["probe/%d" % n for n in range(5)]
        try:
            wait_until(lambda: self.send(probes, True) == len(probes), 40, "publishing resumes")
        except AssertionError as error:
            error.add_note(self.diagnosis())
            raise

    def diagnosis(self):
        metrics = self.node.api("/api/v5/prometheus/stats")[1]
        return "".join(re.findall(r"(?m)^avocet_(?:disk|memory|backlog).*\n", metrics) +
                       [node.tail() for node in self.node.cluster.nodes])

    def remedy(self, *words):
        ctl(self.node, *words)
        self.assert_recovers()

    def fill_queue(self, *policy):
        ctl(self.node, "groups", "set", QUEUE, "declared=true", *policy)
        return self.fill(lambda n: "jobs/%d" % n)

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
    def test_dead_letters_delete_after_a_whole_queue_has_expired(self):
        """Each job is written again as a dead letter, and the free space holds only a part."""
        count = self.fill_queue()
        ctl(self.node, "groups", "set", QUEUE, "max_age_s=1", "on_max_age=dead_letter")
        wait_until(lambda: metric(self.node, "shared.dead_letters") >= count, 40, "all expire")
        time.sleep(1.5)  # On a full disk, a checkpoint begins every second.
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
    # These are stored on disk only.
    test_streams_delete = test_dead_letters_delete = None
    test_dead_letters_delete_after_a_whole_queue_has_expired = None

    def test_checkpoints_leave_the_memory_to_the_data(self):
        """LMDB keeps the memory of its largest transaction, which no remedy frees."""
        for first in range(0, 100_000, WINDOW):
            topics = ["$delayed/900;id=%d/close" % n for n in range(first, first + WINDOW)]
            self.assertEqual(self.send(topics, False), WINDOW, "after %d time-outs" % first)
        metrics = self.node.api("/api/v5/prometheus/stats")[1]
        count, size = (int(re.search(r"(?m)^avocet_checkpoint_%s (\d+)" % name, metrics)[1])
                       for name in ("count", "bytes"))
        self.assertLess(size / count, (32 << 20) / 8)


if __name__ == "__main__":
    unittest.main()
