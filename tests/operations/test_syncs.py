"""A durable message is acknowledged only when a majority has synced it."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import wait_until
from test_slow_nodes import HANG, faulty_cluster, set_disk
from testlib.disks import discard_unsynced_writes, record_unsynced_writes
from testlib.incident import consume, declare, jobs, submit, volume

SYNC_MS = 150
MESSAGES = {
    "job": dict(topic="jobs", payload="x", qos=1),
    "job at QoS 2": dict(topic="jobs", payload="x", qos=2),
    "retained": dict(topic="state", payload="x", qos=1, retain=True),
    "delayed": dict(topic="$delayed/3600/jobs", payload="x", qos=1),
    "too large for the journal": dict(topic="jobs", payload=bytes(600_000), qos=1),
}


class SyncTest(unittest.TestCase):
    def assert_waits(self, node, slow_nodes):
        """The bound is a minimum, so a busy machine cannot fail it."""
        client = mqtt.Client(node.mqtt, version=5, timeout=60)
        for each in node.cluster.nodes:
            set_disk(each, SYNC_MS if each in slow_nodes else 0)
        for name, message in MESSAGES.items():
            began = time.monotonic()
            client.publish(**message, wait=False)
            answer = client.expect(mqtt.PUBACK if message["qos"] == 1 else mqtt.PUBREC)
            self.assertGreaterEqual((time.monotonic() - began) * 1000, SYNC_MS,
                                    f"{name}: acknowledged before a majority could have synced it")
            self.assertLess(answer.reason, 0x80, name)
        client.disconnect()

    def test_a_single_node_waits_for_its_disk(self):
        with faulty_cluster(count=1) as cluster:
            node, = cluster.nodes
            declare(node)
            self.assert_waits(node, [node])

    def test_one_fast_disk_of_three_is_not_enough(self):
        with faulty_cluster() as cluster:
            declare(cluster.leader())
            for fast in cluster.leader(), cluster.followers()[0]:
                self.assert_waits(fast, set(cluster.nodes) - {fast})

    def test_a_power_cut_loses_only_what_was_not_acknowledged(self):
        sent = jobs("job", 50)
        with faulty_cluster(count=1) as cluster:
            node, = cluster.nodes
            declare(node)
            node.terminate()
            record_unsynced_writes(node)
            cluster.start()
            submit(node, sent)
            client = mqtt.Client(node.mqtt)
            self.addCleanup(client.close)
            set_disk(node, HANG)
            client.publish("jobs", "unsynced", 1, wait=False)
            wait_until(lambda: any(log.stat().st_size for log in volume(node, "undo").iterdir()),
                       60, "a write awaits its sync")
            node.kill()
            discard_unsynced_writes(node)
            set_disk(node)
            cluster.start()
            self.assertEqual(consume(node), sent)


if __name__ == "__main__":
    unittest.main()
