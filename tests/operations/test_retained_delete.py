"""Retained messages can be deleted in bulk, however long that takes."""
import itertools
import threading
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, bulk_options
from tier import deep_only

MESSAGES = "/api/v5/mqtt/retainer/messages?topic="


class RetainedDeleteTest(unittest.TestCase):
    def setUp(self):
        options = bulk_options() or ["cluster_election_timeout 1000", "cluster_lease 3000"]
        self.cluster = self.enterContext(Cluster(3, relayed=True, options=options))
        self.node = self.cluster.leader()
        self.client = mqtt.Client(self.node.mqtt, version=5, timeout=60, keepalive=0)
        self.addCleanup(self.client.close)

    def retain(self, topics):
        for first in range(0, len(topics), 500):
            batch = topics[first:first + 500]
            for topic in batch:
                self.client.publish(topic, "x", 1, retain=True, wait=False)
            self.assertLess(max(self.client.expect(mqtt.PUBACK).reason for _ in batch), 0x80)

    def remaining(self, topic_filter):
        return [row["topic"] for row in self.node.api(MESSAGES + topic_filter)[1]["data"]]

    def test_a_deletion_that_outlasts_a_request(self):
        """A thousand deletions share one commit, which takes 0.4 s here."""
        self.retain([f"old/{n}" for n in range(30_000)] + ["kept"])
        self.cluster.network.delay(self.node.number, 0.2)
        status, answer = self.node.api(MESSAGES + "old/%23", "DELETE", timeout=30)
        self.assertEqual(status, 503)
        self.assertIn("repeat", answer["message"])
        self.assertGreater(answer["deleted"], 0)
        self.assertNotIn("refused", answer)
        self.assertEqual(ctl(self.node, "retained", "delete", "old/#").stdout, "done\n")
        self.assertEqual(self.remaining("%23"), ["kept"])

    def test_a_deletion_ends_although_devices_keep_publishing(self):
        def publish():
            for n in itertools.count():
                if stop.wait(0.01):
                    return
                self.client.publish(f"state/new/{n}", "x", 0, retain=True)

        self.retain([f"state/old/{n}" for n in range(2500)])
        self.cluster.network.delay(self.node.number, 0.05)
        stop = threading.Event()
        device = threading.Thread(target=publish)
        device.start()
        self.addCleanup(device.join)
        self.addCleanup(stop.set)
        self.assertEqual(self.node.api(MESSAGES + "state/%23", "DELETE", timeout=30)[0], 204)
        self.assertEqual(self.remaining("state/old/%23"), [])

    @deep_only
    def test_a_deletion_visits_each_topic_once(self):
        """Otherwise devices that publish faster than the cluster deletes make it endless."""
        def publish_again():
            while not stop.is_set():
                message = device.message(0.2)
                if message and not message.payload:
                    deletions.append(message.topic)
                    device.publish(message.topic, "x", 0, retain=True)

        # Cursors among these are too long to be passed whole.
        self.retain(["state/live"] + [f"state/old/{n} &%" + "é" * 600 for n in range(2000)])
        device = mqtt.Client(self.node.mqtt, version=5, timeout=60, keepalive=0)
        self.addCleanup(device.close)
        device.subscribe("state/live")
        self.cluster.network.delay(self.node.number, 0.2)
        deletions, stop = [], threading.Event()
        thread = threading.Thread(target=publish_again)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stop.set)
        self.assertEqual(ctl(self.node, "retained", "delete", "state/#").stdout, "done\n")
        self.assertEqual(self.remaining("%23"), ["state/live"])
        self.assertEqual(deletions, ["state/live"])


if __name__ == "__main__":
    unittest.main()
