"""Once the declaration of a queue is answered, every node routes jobs to it."""
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster


class DeclareTest(unittest.TestCase):
    def test_a_distant_node_stores_the_first_job(self):
        cluster = self.enterContext(Cluster(3, relayed=True))
        leader, distant = cluster.leader(), cluster.followers()[0]
        publisher = mqtt.Client(distant.mqtt, version=5, timeout=30)
        cluster.network.delay(distant.number, 0.08)
        for n in range(5):
            status, _ = leader.api(f"/api/v5/shared_groups/%24queue%2F{n}", "PUT",
                                   {"declared": True})
            self.assertEqual(status, 200)
            self.assertEqual(publisher.publish(str(n), b"job", 1).reason, 0)


if __name__ == "__main__":
    unittest.main()
