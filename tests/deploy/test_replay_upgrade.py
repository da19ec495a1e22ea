"""In 0.4.0, the replay of a dead letter at QoS 0 never ends. The upgrade completes it."""
import json
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from testlib import releases
from testlib.releases import upgrade
from testlib.stored_state import control

OLD = releases.released_daemon("0.4.0")
JOBS = [b"job %d" % n for n in range(200)]
LETTERS = "/api/v5/shared_groups/%24queue%2Fclose/dead_letters"


def letter_count(node):
    return len(node.api(LETTERS)[1]["data"])


@unittest.skipUnless(OLD, "release 0.4.0 is not in the git history")
class ReplayUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = harness.Cluster(3, options=["max_queue_head_messages 8"])
        for node in self.cluster.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        node = self.cluster.nodes[0]
        control(node, "groups", "set", "$queue/jobs", "declared=true")
        control(node, "groups", "set", "$queue/close", "declared=true", "max_age_s=1",
                "on_max_age=dead_letter")
        publisher = mqtt.Client(node.mqtt, timeout=30)
        publisher.publish("$delayed/1/close", "order 1", 0)
        for job in JOBS:
            publisher.publish("jobs", job, 1)
        harness.wait_until(lambda: letter_count(node) == 1, 30, "the dead letter")
        control(node, "groups", "set", "$queue/close", "declared=true", "max_age_s=0")
        status, answer = node.api(LETTERS + "/replay", "POST", {}, timeout=60)
        self.assertEqual((status, letter_count(node)), (202, 1), json.dumps(answer))

    def consume(self, node, subscription, count):
        client = mqtt.Client(node.mqtt, timeout=30)
        client.subscribe(subscription, 1)
        payloads = [client.message().payload for _ in range(count)]
        client.disconnect()
        return payloads

    def test_the_upgrade_completes_the_replay(self):
        first = self.cluster.nodes[0]
        upgrade(first)

        def leads():
            first.api("/api/v5/cluster/transfer", "POST", {"id": first.number})
            return first.is_leader()
        harness.wait_until(leads, 60, "the new version leads")
        self.assertEqual(self.consume(first, "$queue/jobs", len(JOBS)), JOBS)
        self.assertEqual(letter_count(first), 1, "level 4 behaves as it was released")
        upgrade(*self.cluster.nodes[1:])
        harness.wait_until(lambda: letter_count(first) == 0, 30, "the replay ends")
        self.assertEqual(self.consume(first, "$queue/close", 1), [b"order 1"])


if __name__ == "__main__":
    unittest.main()
