"""A cluster that runs out of disk or memory refuses new messages, lets
consumers drain, and recovers by itself."""
import os
import signal
import subprocess
import unittest

import mqtt
from harness import AVOCETD, Cluster, bulk_options, is_sanitized, wait_until
from test_storage import data, fill_disk, small_disk

QUOTA_EXCEEDED = 0x97
SIZE = 100000
SMALL_STORE = ["storage_map_size 24000000", "max_retained_bytes 1GB",
               "max_delayed_messages 1000000"]


def publish(client, topic, payload, retain=False):
    client.publish(topic, payload, 1, retain=retain, wait=False)
    return client.expect(mqtt.PUBACK).reason


def retain_until_refused(node, limit, first=0):
    """Returns the number of retained messages that there are then."""
    p = mqtt.Client(node.mqtt, "filler", version=5, timeout=30)
    for i in range(first, limit):
        if publish(p, "kept/%d" % i, bytes(SIZE), True) == QUOTA_EXCEEDED:
            p.disconnect()
            return i
    raise AssertionError("%d messages were accepted" % limit)


def metric(node, name):
    return node.api("/api/v5/metrics?aggregate=true")[1][name]


def alarms(node):
    """The messages of the active alarms, by name."""
    answer = node.api("/api/v5/alarms?activated=true", timeout=60)[1]
    return {alarm["name"]: alarm["message"] for alarm in answer["data"]}


class Recovery(unittest.TestCase):
    def queue_jobs(self, node):
        consumer = mqtt.Client(node.mqtt, "consumer", clean=False)
        consumer.subscribe("jobs", 1)
        consumer.disconnect()
        p = mqtt.Client(node.mqtt, "jobs", version=5)
        for i in range(20):
            self.assertEqual(publish(p, "jobs", b"%d" % i), 0)
        p.disconnect()

    def assert_refused_everywhere(self, cluster):
        for node in cluster.nodes:
            p = mqtt.Client(node.mqtt, "late", version=5, timeout=10)
            wait_until(lambda: publish(p, "x", b"x", True) == QUOTA_EXCEEDED,
                       5, "node %d refuses" % node.number)
            p.disconnect()

    def drain_and_recover(self, node, retained):
        consumer = mqtt.Client(node.mqtt, "consumer", clean=False, timeout=10)
        self.assertEqual([consumer.message().payload for _ in range(20)],
                         [b"%d" % i for i in range(20)])
        p = mqtt.Client(node.mqtt, "operator", version=5, timeout=30)
        for i in range(retained):
            self.assertLess(publish(p, "kept/%d" % i, b"", True), 0x80)
        wait_until(lambda: publish(p, "jobs", b"again") == 0, 20,
                   "publishing resumes")
        self.assertEqual(consumer.message().payload, b"again")


class DiskTest(Recovery):
    def test_a_full_store_heals_and_is_compacted(self):
        with Cluster(3, options=SMALL_STORE) as c:
            node = c.followers()[0]
            self.queue_jobs(node)
            retained = retain_until_refused(node, 240)
            self.assertGreater(retained, 120)
            self.assert_refused_everywhere(c)
            self.assertGreater(metric(node, "messages.dropped.storage_full"), 0)
            self.drain_and_recover(node, retained)

            command = [AVOCETD, "--config", node.config, "--compact"]
            refused = subprocess.run(command, capture_output=True, timeout=30)
            self.assertEqual(refused.returncode, 1, "the node is running")
            self.assertEqual(node.terminate(), 0)
            state = os.path.join(node.dir, "data", "state", "data.mdb")
            self.assertGreater(os.path.getsize(state), 12000000)
            subprocess.run(command, check=True, capture_output=True, timeout=30)
            self.assertLess(os.path.getsize(state), 1000000)
            node.start()
            node.wait_serving()
            consumer = mqtt.Client(node.mqtt, "consumer", clean=False)
            self.assertTrue(consumer.connack.present)

    def remove_a_quarter_of_a_full_store(self, stored, removed, retain):
        def send(topic, first, payload):
            for i in range(first, first + 50):
                p.publish(topic % i, payload, 1, retain=retain, wait=False)
            return max(p.expect(mqtt.PUBACK).reason for _ in range(50)) < 0x80

        with Cluster(1, options=SMALL_STORE) as c:
            p = mqtt.Client(c.nodes[0].mqtt, "p", version=5, timeout=30)
            count = next(i for i in range(0, 40000, 50) if not send(stored, i, bytes(800)))
            for first in range(0, count // 4, 50):
                self.assertTrue(send(removed, first, b""))
            wait_until(lambda: publish(p, "x", b"x", True) < 0x80, 20, "publishing resumes")

    def test_clearing_small_retained_messages_frees_a_full_store(self):
        self.remove_a_quarter_of_a_full_store("kept/%d", "kept/%d", True)

    def test_cancelling_small_timeouts_frees_a_full_store(self):
        self.remove_a_quarter_of_a_full_store("$delayed/900;id=%d/t", "$delayed/0;id=%d/t", False)

    def test_a_backlog_drains_after_another_program_filled_the_disk(self):
        c = Cluster(1, options=["max_queue_memory 2000000"])
        node = c.nodes[0]
        with small_disk(data(node), 200), c:
            consumer = mqtt.Client(node.mqtt, "consumer", clean=False)
            consumer.subscribe("jobs", 1)
            consumer.disconnect()
            p = mqtt.Client(node.mqtt, "p", version=5, timeout=30)
            for i in range(450):
                self.assertEqual(publish(p, "jobs", b"%d:" % i + bytes(SIZE)), 0)
            wait_until(lambda: os.path.exists(data(node, "ballast")), 5,
                       "space is set aside")
            fill_disk(node)
            consumer = mqtt.Client(node.mqtt, "consumer", clean=False, timeout=20)
            for i in range(450):
                self.assertEqual(consumer.message(20).payload,
                                 b"%d:" % i + bytes(SIZE))
            wait_until(lambda: publish(p, "jobs", b"again") == 0, 20,
                       "publishing resumes")


class BacklogTest(unittest.TestCase):
    def test_a_backlog_near_its_bound_raises_an_alarm_until_it_is_drained(self):
        with Cluster(1, options=["max_queue_memory 100000",
                                 "max_queue_disk 2000000"]) as c:
            node = c.nodes[0]
            consumer = mqtt.Client(node.mqtt, "consumer", clean=False)
            consumer.subscribe("jobs", 1)
            consumer.disconnect()
            self.assertNotIn("backlog_high", alarms(node))
            p = mqtt.Client(node.mqtt, "p", version=5, timeout=30)
            for _ in range(16):  # one in memory, and 77 % of the disk bound
                self.assertEqual(publish(p, "jobs", bytes(SIZE)), 0)
            wait_until(lambda: "backlog_high" in alarms(node), 30, "the alarm")
            consumer = mqtt.Client(node.mqtt, "consumer", clean=False, timeout=30)
            for _ in range(16):
                self.assertEqual(len(consumer.message(30).payload), SIZE)
            wait_until(lambda: "backlog_high" not in alarms(node), 30,
                       "the alarm ends")


class MemoryTest(Recovery):
    @unittest.skipIf(is_sanitized(), "the sanitizer's memory counts as used")
    def test_a_majority_near_its_budget_protects_itself(self):
        """A single small node would drop out: see test_slow_nodes.py."""
        c = Cluster(3)
        for node in c.nodes[1:]:
            with open(node.config, "a") as f:
                f.write("memory_limit 80000000\n")
        with c:
            self.queue_jobs(c.nodes[0])
            retained = retain_until_refused(c.nodes[0], 900)
            self.assertGreater(retained, 100)
            self.assertGreater(
                metric(c.nodes[0], "messages.dropped.memory_full"), 0)

            def fill_and_find_alarm():  # a checkpoint frees some memory
                nonlocal retained
                retained = retain_until_refused(c.nodes[0], 900, retained)
                return alarms(c.nodes[0]).get("memory_full")
            self.assertRegex(wait_until(fill_and_find_alarm, 60, "the alarm"),
                             "avocet[23]@")
            self.drain_and_recover(c.nodes[2], retained)
            wait_until(lambda: "memory_full" not in alarms(c.nodes[0]), 30,
                       "the alarm ends")
            self.assertNotIn("high_memory_usage", alarms(c.nodes[0]), "it had enough")


class BriefShortageTest(unittest.TestCase):
    """A node checks its alarms once a second, and these shortages are shorter."""

    def assert_alarm_follows(self, node, name, begin, end):
        p = mqtt.Client(node.mqtt, "p", version=5, timeout=30)
        for _ in range(2):
            wait_until(lambda: name not in alarms(node), 30, "the alarm ends")
            begin()
            wait_until(lambda: publish(p, "x", b"x", True) == QUOTA_EXCEEDED, 10, "a refusal")
            end()
            self.assertIn("avocet1@", wait_until(lambda: alarms(node).get(name), 10, "the alarm"))

    @unittest.skipIf(is_sanitized(), "the sanitizer's memory counts as used")
    def test_a_brief_lack_of_memory_raises_the_alarm(self):
        with Cluster(1) as c:
            node = c.nodes[0]
            retain = mqtt.Client(node.mqtt, "filler", version=5, timeout=30)
            for i in range(600):
                self.assertLess(publish(retain, "kept/%d" % i, bytes(SIZE), True), 0x80)
            with open(node.config) as f:
                usual = f.read()

            def reload(text):
                with open(node.config, "w") as f:
                    f.write(text)
                node.process.send_signal(signal.SIGHUP)
            self.assert_alarm_follows(node, "memory_full",
                                      lambda: reload(usual + "memory_limit 64MiB\n"),
                                      lambda: reload(usual))

    def test_a_briefly_full_disk_raises_the_alarm(self):
        c = Cluster(1)
        node = c.nodes[0]
        with small_disk(data(node), 200), c:
            self.assert_alarm_follows(node, "disk_full", lambda: fill_disk(node),
                                      lambda: os.remove(data(node, "balloon")))


class AddressSpaceTest(unittest.TestCase):
    @unittest.skipIf(is_sanitized(), "sanitizers reserve terabytes")
    def test_the_default_map_size_fits_39_bits(self):
        c = Cluster(1)
        node = c.nodes[0]
        command = node.command()
        node.command = lambda: ["prlimit", "--as=%d" % 2**39] + command
        with c:
            p = mqtt.Client(node.mqtt, "p", version=5)
            self.assertLess(publish(p, "kept", b"x", True), 0x80)


class CatchUpTest(unittest.TestCase):
    def test_an_absent_node_catches_up_from_the_log_on_disk(self):
        with Cluster(3, options=bulk_options()) as c:
            leader, absent = c.leader(), c.followers()[0]
            absent.kill()
            p = mqtt.Client(leader.mqtt, "filler", version=5, timeout=30)
            for i in range(500):
                publish(p, "kept/%d" % i, b"%d:" % i + bytes(SIZE), True)
            absent.start()
            absent.wait_serving()
            s = mqtt.Client(absent.mqtt, "reader", timeout=10)
            s.subscribe("kept/7", 1)
            self.assertEqual(s.message().payload, b"7:" + bytes(SIZE))
            self.assertEqual(metric(absent, "cluster.snapshots.installed"), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
