"""A group gives a new consumer no job before its SUBACK.

php-mqtt installs its handler at the SUBACK, and acknowledges and discards what comes earlier.
"""
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until

JOBS = 40
PATIENCE_S = 30


class NewConsumerTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3))
        self.node, self.other = self.cluster.followers()

    def call(self, path, *request):
        status, answer = self.node.api("/api/v5" + path, *request)
        self.assertEqual(status, 200, answer)
        return answer

    def fill(self, topic, **policy):
        self.call("/shared_groups/%24queue%2F" + topic, "PUT", dict(policy, declared=True))
        self.call("/publish/bulk", "POST",
                  [{"topic": topic, "payload": str(job), "qos": 1} for job in range(JOBS)])

    def connect(self, *words, **options):
        client = mqtt.Client(self.node.mqtt, *words, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client

    def assert_gets_all_after_the_suback(self, client):
        client.suback()
        self.assertEqual(client.take_early(), [])
        self.assertEqual(sorted(int(client.message().payload) for _ in range(JOBS)),
                         list(range(JOBS)))

    def test_the_suback_comes_first(self):
        for qos, clean in (0, True), (1, True), (0, False), (1, False):
            with self.subTest(qos=qos, clean=clean):
                topic = f"jobs-{qos}-{clean}"
                self.fill(topic, allow_qos0=qos == 0)
                client = self.connect(topic, clean=clean)
                client.subscribe("$queue/" + topic, qos, wait=False)
                self.assert_gets_all_after_the_suback(client)

    @tier.deep_only
    def test_no_attempt_is_used_while_the_suback_waits_for_a_dead_node(self):
        for topic in "alone", "helped":
            self.fill(topic, ack_timeout_s=1, max_deliveries=1, paused=topic == "helped")
        alone, newcomer, helper = self.connect(), self.connect(), self.connect()
        helper.subscribe("$queue/helped", 1)
        self.other.kill()
        alone.subscribe("$queue/alone", 1, wait=False)
        newcomer.subscribe("$queue/helped", 1, wait=False)
        group = "/shared_groups/%24queue%2Fhelped"
        wait_until(lambda: self.call(group)["member_count"] == 2, PATIENCE_S, "it has joined")
        self.call(group + "/resume", "POST", {})
        self.assertEqual(len({helper.message().payload for _ in range(JOBS)}), JOBS)
        self.assert_gets_all_after_the_suback(alone)
        newcomer.suback()
        self.assertEqual(newcomer.take_early(), [])


if __name__ == "__main__":
    unittest.main()
