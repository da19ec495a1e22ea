"""A slow subscriber slows its publisher in the same way on every node, and stops no other client.

A subscriber that gets no CPU time for a moment counts as stuck, so ctest runs this file alone."""
import concurrent.futures
import itertools
import struct
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until
from test_clean_sessions import metric, publishes, receive
from testlib import releases

SIZE = 50_000
RATE = 20_000_000  # bytes a second


class Case(unittest.TestCase):
    options = ()
    delay_s = 0
    release = None

    def setUp(self):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(8))
        cluster = Cluster(3, workers=2, options=self.options, relayed=self.delay_s > 0)
        for node in cluster.nodes:
            node.program = self.release and releases.released_daemon(self.release)
        self.cluster = self.enterContext(cluster)
        self.here, self.there = self.cluster.followers()
        if self.delay_s:
            self.cluster.network.delay(self.there.number, self.delay_s)
        self.done = threading.Event()
        self.addCleanup(self.done.set)

    def client(self, node):
        client = mqtt.Client(node.mqtt, timeout=30)
        self.addCleanup(client.close)
        return client

    def subscriber(self, node, topic, qos):
        client = self.client(node)
        self.assertEqual(client.subscribe(topic, qos), [qos])
        return client

    def flood(self, topic, qos, numbers, size=SIZE):
        """Publishes as fast as the node reads, in another thread."""
        client = self.client(self.here)

        def run():
            for n in itertools.takewhile(lambda _: not self.done.is_set(), numbers):
                client.send(publishes(client, [(topic, struct.pack(">I", n).ljust(size))], qos))
            client.send(mqtt.packet(mqtt.PINGREQ, 0, b""))
            while client.receive().kind != mqtt.PINGRESP:
                pass
        return self.pool.submit(run)

    def read_slowly(self, client, count, rate=RATE):
        """The numbers of up to `count` messages."""
        got, due = [], time.monotonic()
        while len(got) < count and not self.done.is_set() and (m := client.message(3)):
            got.append(struct.unpack_from(">I", m.payload)[0])
            due = max(due + len(m.payload) / rate, time.monotonic() - 0.05)
            time.sleep(max(0, due - time.monotonic()))
        return got

    def assert_complete(self, node, qos, count, publishers=1, size=SIZE):
        topic = f"bulk/{time.monotonic()}"
        slow = self.subscriber(node, topic, qos)
        for first in range(publishers):
            self.flood(topic, qos, range(first, count, publishers), size)
        got = self.read_slowly(slow, count)
        self.assertEqual(len(got), count)
        self.assertEqual(sorted(got), list(range(count)))

    def pauses(self):
        return metric(self.here, "client.held.slow_subscriber")


class PaceTest(Case):
    def test_300_mb_at_qos_0(self):
        self.assert_complete(self.there, 0, 6000)

    @tier.deep_only
    def test_300_mb_at_qos_1(self):
        self.assert_complete(self.there, 1, 6000)

    def test_on_each_worker_of_each_node(self):
        for node in self.here, self.there:
            for _ in range(2):  # connections take the workers in turn
                self.assert_complete(node, 0, 1200, publishers=2)

    @tier.deep_only
    def test_large_messages(self):
        self.assert_complete(self.there, 0, 100, size=1_000_000)

    def test_a_short_stall_of_the_subscribers_node_loses_nothing(self):
        subscriber = self.subscriber(self.there, "bulk", 0)
        self.there.pause()
        self.flood("bulk", 0, range(1200))
        time.sleep(0.5)
        self.there.resume()
        self.assertEqual(len(self.read_slowly(subscriber, 1200)), 1200)


class DistantTest(Case):
    delay_s = 0.015

    def test_four_publishers(self):
        self.assert_complete(self.there, 0, 2400, publishers=4)

    def test_a_cut_link_ends_the_pause(self):
        self.pool.submit(self.read_slowly, self.subscriber(self.there, "bulk", 0), 4000)
        flood = self.flood("bulk", 0, range(4000))
        wait_until(self.pauses, 10, "the publisher is paused")
        self.cluster.network.isolate(self.there.number)
        flood.result(5)


class BystanderTest(Case):
    def worst_delay(self, topic, seconds):
        """Of messages over both connections between the two nodes."""
        subscriber = self.subscriber(self.there, topic, 1)
        publishers = [self.client(self.here) for _ in range(2)]
        worst, end = 0, time.monotonic() + seconds
        while (start := time.monotonic()) < end:
            for publisher in publishers:
                publisher.publish(topic, "x", 1)
            receive(subscriber, 2)
            worst = max(worst, time.monotonic() - start)
            time.sleep(0.01)
        return worst

    def test_other_publishers_pass_a_paused_one(self):
        reader = self.pool.submit(self.read_slowly, self.subscriber(self.there, "bulk", 1), 1600)
        self.flood("bulk", 1, range(1600))
        self.assertLess(self.worst_delay("small", 3), 0.25)
        self.assertEqual(reader.result(), list(range(1600)))
        self.assertGreater(self.pauses(), 0)

    def test_a_stuck_subscriber_does_not_hold_its_publisher(self):
        self.subscriber(self.there, "bulk", 0)
        before = self.there.rss_kb()
        self.flood("bulk", 0, range(4000)).result(5)
        self.assertLessEqual(self.pauses(), 4)
        self.assertLess(self.there.rss_kb() - before, 100_000)

    def test_a_slow_subscriber_does_not_pace_a_healthy_one(self):
        count, rate = 2000, RATE / 5
        self.pool.submit(self.read_slowly, self.subscriber(self.there, "bulk", 0), count, rate)
        healthy = self.subscriber(self.cluster.leader(), "bulk", 1)
        start = time.monotonic()
        self.flood("bulk", 1, range(count))
        for _ in range(count // 100):
            receive(healthy, 100)
        self.assertLess(time.monotonic() - start, count * SIZE / rate / 2)

    def test_a_killed_node_ends_the_pause(self):
        self.pool.submit(self.read_slowly, self.subscriber(self.there, "bulk", 0), 4000)
        flood = self.flood("bulk", 0, range(4000))
        wait_until(self.pauses, 10, "the publisher is paused")
        self.there.kill()
        flood.result(5)


class OlderLevelTest(Case):
    options = ("cluster_feature_level 9",)

    def test_no_notice_crosses_the_mesh(self):
        slow = self.subscriber(self.there, "bulk", 1)
        self.flood("bulk", 1, range(400))
        self.assertEqual(self.read_slowly(slow, 400), list(range(400)))
        self.assertEqual(self.pauses(), 0)


@tier.deep_only
class UpgradeTest(Case):
    release = "0.9.0"

    def test_links_to_older_nodes_stay_up_and_pacing_begins_with_the_last_restart(self):
        leader = self.cluster.leader()
        releases.upgrade(self.there)
        self.assert_complete(self.there, 1, 400)
        self.assertEqual(self.here.log_count("invalid frame"), 0)
        releases.upgrade(self.here, leader)
        releases.wait_for_level(self.cluster.nodes, releases.NEW_LEVEL)
        self.assert_complete(self.there, 0, 1200)


if __name__ == "__main__":
    unittest.main()
