"""Blocked keys keep their order through a rolling upgrade from 0.3.0, and through node crashes."""
import itertools
import struct
import threading
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from testlib import releases
from testlib.releases import NEW_LEVEL, level, upgrade
from testlib.stored_state import control

OLD = releases.released_daemon("0.3.0")
GROUP = "$share/g/keys/#"
KEYS, HOT_KEYS, HEALTHY = 200, 3, 199


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class KeyUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = harness.Cluster(3, options=["max_queue_head_messages 64"])
        for node in self.cluster.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        harness.wait_until(lambda: level(self.cluster.leader()) == 3, 20, "the old level")
        control(self.cluster.leader(), "groups", "set", GROUP, "strategy=hash_topic",
                "ordered=true", "prefetch=1", "on_reject=retry", "retry_min_s=2", "retry_max_s=2")
        self.failing_below = HEALTHY
        self.published = [0] * KEYS
        self.accepted = [{} for _ in range(KEYS)]  # in order of first arrival
        self.stopping = threading.Event()
        self.addCleanup(self.stopping.set)
        for n in range(3):
            threading.Thread(target=self.consume, args=(n,), daemon=True).start()

    def answer(self, client, job):
        key = int(job.topic.split("/")[1])
        fails = key < self.failing_below
        if not fails:
            self.accepted[key].setdefault(int(job.payload))
        client.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, 0x80 * fails)))

    def consume(self, n):
        nodes = itertools.cycle(self.cluster.nodes[n:] + self.cluster.nodes[:n])
        while not self.stopping.wait(0.1):
            try:
                client = mqtt.Client(next(nodes).mqtt, f"worker-{n}", version=5)
                client.subscribe(GROUP, 1)
                while not self.stopping.is_set():
                    job = client.early.pop(0) if client.early else client.receive(0.1)
                    if job is not None and job.kind == mqtt.PUBLISH:
                        self.answer(client, job)
            except (OSError, AssertionError, mqtt.Closed):
                pass  # its node is down

    def publish(self, keys, count):
        leader = self.cluster.leader()
        leader.wait_serving(60)
        client = mqtt.Client(leader.mqtt, timeout=60)
        for key in keys:
            for _ in range(count):
                client.publish(f"keys/{key}", b"%d" % self.published[key], 1, wait=False)
                self.published[key] += 1
        for _ in range(len(keys) * count):
            client.expect(mqtt.PUBACK)

    def wait_for_healthy_keys(self):
        harness.wait_until(lambda: all(len(self.accepted[key]) == self.published[key]
                                       for key in range(self.failing_below, KEYS)),
                           120, "the jobs of the healthy keys")

    def test_order(self):
        self.publish(range(HOT_KEYS), 150)
        self.publish([HEALTHY], 1)
        self.wait_for_healthy_keys()  # so the hot keys have lanes of level 3
        for node in self.cluster.nodes:
            self.publish(range(KEYS), 2)
            upgrade(node)
        harness.wait_until(lambda: level(self.cluster.leader()) == NEW_LEVEL, 30, "the new level")
        self.wait_for_healthy_keys()
        for failing_below in (130, 60, 0):
            self.failing_below = failing_below
            self.publish(range(KEYS), 2)
            leader = self.cluster.leader()
            leader.kill()
            leader.start()
            leader.wait_serving(60)
            self.wait_for_healthy_keys()
        self.assertEqual([list(numbers) for numbers in self.accepted],
                         [list(range(count)) for count in self.published])


if __name__ == "__main__":
    unittest.main()
