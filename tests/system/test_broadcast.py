"""A message for many persistent sessions slows its publisher, and no other client."""
import base64
import http.client
import os
import unittest

import fleet
import mqtt
from harness import PASSWORD, Cluster, is_sanitized, wait_until
from tier import deep_only

SESSIONS = range(9000)  # more than any message is copied to at once
SAMPLE = SESSIONS[::97]


def payloads(count):
    return [b"%016d" % n for n in range(count)]


def metric(cluster, name):
    return sum(node.api("/api/v5/nodes/avocet%d@127.0.0.1/metrics" % node.number)[1][name]
               for node in cluster.nodes if node.alive())


class BroadcastTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3))
        fleet.subscribe_and_leave(cls.cluster.nodes[0].mqtt, SESSIONS, "fleet/#")

    def expect(self, sent):
        for got in fleet.collect(self.cluster.leader().mqtt, SAMPLE, len(sent)):
            self.assertEqual(got, sent)

    def test_a_bystander_is_served_while_the_publisher_waits(self):
        port = self.cluster.followers()[0].mqtt
        sent = payloads(100)
        watcher = mqtt.Client(port, "watcher", version=5, expiry=60, timeout=120)
        watcher.subscribe(["fleet/#", "other"], 1)
        publisher = mqtt.Client(port, "publisher", timeout=120)
        bystander = mqtt.Client(port, "bystander", timeout=120)
        ids = [publisher.publish("fleet/%d" % (n % 3), payload, 1, wait=False)
               for n, payload in enumerate(sent)]
        got = [watcher.message().payload]
        bystander.publish("other", b"other", 1)
        got += [watcher.message().payload for _ in sent]
        self.assertEqual(got[-1], sent[-1], "the bystander waited for the whole broadcast")
        self.assertEqual([payload for payload in got if payload != b"other"], sent)
        self.assertEqual([publisher.expect(mqtt.PUBACK).id for _ in ids], ids)
        self.expect(sent)

    def test_messages_over_http_are_safe_before_they_are_copied(self):
        sent = payloads(30)
        leader = self.cluster.leader()
        status, answers = leader.api("/api/v5/publish/bulk", "POST", [
            {"topic": "fleet/http", "payload": payload.decode(), "qos": 1} for payload in sent])
        leader.kill()
        self.assertEqual((status, len(answers)), (200, len(sent)))
        self.expect(sent)
        leader.start()
        leader.wait_serving(60)

    def test_qos_2_and_time_outs_and_wills_keep_their_order(self):
        sent = payloads(5)
        created = metric(self.cluster, "fanout.created")
        client = mqtt.Client(self.cluster.followers()[0].mqtt, "sender", clean=False, timeout=60,
                             will={"topic": "fleet/will", "payload": sent[4], "qos": 1})
        for payload in sent[:2]:
            self.assertEqual(client.publish("fleet/once", payload, 2).kind, mqtt.PUBCOMP)
        for payload in sent[2:4]:
            client.publish("$delayed/1/fleet/late", payload, 1)
        wait_until(lambda: metric(self.cluster, "fanout.created") == created + 4, 30, "time-outs")
        client.close()
        self.expect(sent)

    def test_the_reason_code_is_that_of_the_receivers(self):
        client = mqtt.Client(self.cluster.leader().mqtt, "asker", version=5, timeout=60)
        self.assertEqual(client.publish("fleet/all", b"x", 1).reason, 0)
        self.expect([b"x"])


class BackupTest(unittest.TestCase):
    def test_a_slow_backup_does_not_hold_up_broadcasts(self):
        """A backup puts checkpoints off, but a node that waits for one copies no broadcast."""
        if is_sanitized():
            self.skipTest("the sanitizer uses most of the memory")
        stored_bytes = 25_000_000  # more than the buffers of a download hold
        with Cluster(1, options=["memory_limit 96MiB"]) as cluster:
            node = cluster.nodes[0]
            publisher = mqtt.Client(node.mqtt, "publisher", version=5, timeout=20)
            fleet.subscribe_and_leave(node.mqtt, [len(SESSIONS)], "files")
            for _ in range(stored_bytes // 250_000):
                self.assertEqual(publisher.publish("files", os.urandom(250_000), 1).reason, 0)
            fleet.subscribe_and_leave(node.mqtt, SESSIONS, "fleet/#")
            download = http.client.HTTPConnection("127.0.0.1", node.http, timeout=60)
            self.addCleanup(download.close)
            login = base64.b64encode(("admin:" + PASSWORD).encode()).decode()
            download.request("POST", "/api/v5/data/export", None,
                             {"Authorization": "Basic " + login})
            backup = download.getresponse()
            size = 0
            for payload in payloads(40):
                size += len(backup.read(100_000))
                self.assertEqual(publisher.publish("fleet/all", payload, 1).reason, 0)
            self.assertGreater(size + len(backup.read()), stored_bytes, "the backup was cancelled")


@deep_only
class MemoryTest(unittest.TestCase):
    def test_a_burst_fits_small_nodes_also_after_a_crash(self):
        """The nodes are killed after the first million of ten million copies.
        tests/bench/broadcast.py runs the burst to its end."""
        if is_sanitized():
            self.skipTest("the sanitizer uses most of the memory")
        sessions, sent = range(10000), payloads(1000)
        with Cluster(3, options=["memory_limit 512MiB"]) as cluster:
            def assert_within_limit():
                for node in cluster.nodes:
                    self.assertLess(node.rss_kb("VmHWM"), 512 << 10)

            port, other = (node.mqtt for node in cluster.followers())
            fleet.subscribe_and_leave(port, sessions, "prices")
            with fleet.Bystander(other):
                publisher = mqtt.Client(port, "publisher", timeout=120)
                for payload in sent:
                    publisher.publish("prices", payload, 1, wait=False)
                for _ in sent[:100]:
                    publisher.expect(mqtt.PUBACK)
            assert_within_limit()
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes:
                node.start()
            for node in cluster.nodes:
                node.wait_serving(120)
            for got in fleet.collect(port, sessions[::499], 100):
                self.assertEqual(got[:100], sent[:100])
            assert_within_limit()


if __name__ == "__main__":
    unittest.main()
