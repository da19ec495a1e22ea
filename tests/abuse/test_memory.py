"""Connections that would make a node hold more than memory_limit."""
import select
import socket
import time
import unittest

from abuse import SANITIZED, V4, Cluster, mqtt, raw

LIMIT_MB = 256
SIZE = 15 << 20


@unittest.skipIf(SANITIZED, "most of the memory is the sanitizer's")
class Budget(unittest.TestCase):
    def setUp(self):
        cluster = Cluster(1, workers=2,
                          options=["memory_limit %d" % (LIMIT_MB << 20)])
        self.node = cluster.__enter__().nodes[0]
        self.addCleanup(cluster.__exit__, None, None, None)
        self.peak_mb = 0

    def tearDown(self):
        self.assertLess(self.peak_mb, LIMIT_MB)

    def measure(self):
        self.peak_mb = max(self.peak_mb, self.node.rss_kb("RssAnon") >> 10)

    def metric(self, name):
        return self.node.api("/api/v5/metrics")[1][0][name]

    def connections(self, count):
        sockets = [raw(self.node.mqtt, V4) for _ in range(count)]
        for s in sockets:
            self.addCleanup(s.close)
            self.assertEqual(s.recv(4), b"\x20\x02\0\0")
        return sockets

    def send_to_all(self, sockets, data, patience):
        """Sends until no socket has accepted anything for `patience` s."""
        left = {s: memoryview(data) for s in sockets}
        while left and (ready := select.select([], left, [], patience)[1]):
            for s in ready:
                left[s] = left[s][s.send(left[s][:1 << 18],
                                         socket.MSG_DONTWAIT):]
                if not left[s]:
                    del left[s]
            self.measure()

    def test_many_large_packets_at_once_all_arrive(self):
        sockets = self.connections(20)
        self.send_to_all(sockets, mqtt.packet(
            mqtt.PUBLISH, 2, mqtt.text("t") + b"\0\1" + bytes(SIZE)), 20)
        for s in sockets:
            self.assertEqual(s.recv(4), b"\x40\x02\0\1")
        self.assertGreater(self.metric("client.held.memory"), 0)
        self.assertEqual(self.metric("client.closed.memory"), 0)

    def test_large_packets_that_never_end(self):
        sockets = self.connections(20)
        self.send_to_all(sockets, mqtt.packet(
            mqtt.PUBLISH, 0, mqtt.text("t") + bytes(SIZE))[:-1], 0.5)
        other = mqtt.Client(self.node.mqtt)
        other.subscribe("small", 1)
        other.publish("small", "x", 1, wait=False)
        self.assertIsNotNone(other.receive())
        end = time.monotonic() + 20
        while self.metric("client.closed.memory") == 0:
            self.assertLess(time.monotonic(), end)
            self.measure()
            time.sleep(0.1)

    def test_many_subscribers_that_never_read(self):
        stuck = [mqtt.Client(self.node.mqtt) for _ in range(20)]
        for i, client in enumerate(stuck):
            client.subscribe("stuck/%d" % i, i % 2)
        healthy = mqtt.Client(self.node.mqtt)
        healthy.subscribe("healthy", 1)
        publisher = mqtt.Client(self.node.mqtt)
        for _ in range(30):
            for i in range(len(stuck)):
                publisher.publish("stuck/%d" % i, bytes(1 << 20), 1)
            publisher.publish("healthy", bytes(1 << 20), 1)
            self.assertEqual(len(healthy.message().payload), 1 << 20)
            self.measure()
        self.assertGreater(self.metric("client.closed.queue_full"), 0)

    def test_subscriptions_end_near_the_limit_and_consumers_go_on(self):
        greedy = []
        refused = False
        while not refused:
            self.assertLess(len(greedy), 400)
            client = mqtt.Client(self.node.mqtt, version=5, timeout=30)
            greedy.append(client)
            refused = 0x97 in client.subscribe(
                [("%d/%d/" % (len(greedy), i)).ljust(2000, "x")
                 for i in range(500)])
            self.measure()
        self.assertGreater(self.metric("subscribe.refused.memory"), 0)
        consumer = mqtt.Client(self.node.mqtt)
        self.assertEqual(consumer.subscribe("jobs", 1), [1])
        greedy[0].publish("jobs", "x", 1)
        self.assertEqual(consumer.message().payload, b"x")
        # A large packet waits until the node has room for its copies.
        large, = self.connections(1)
        self.send_to_all([large], mqtt.packet(
            mqtt.PUBLISH, 2, mqtt.text("t") + b"\0\1" + bytes(SIZE)), 0.5)
        self.assertGreater(self.metric("client.held.memory"), 0)


if __name__ == "__main__":
    unittest.main()
