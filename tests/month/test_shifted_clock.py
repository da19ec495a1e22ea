"""The test clock passes for real time: delays run out, and clients stay connected."""
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster
from testlib.clock import DAY, HOUR, Clock


class ShiftedClockTest(unittest.TestCase):
    def test_a_delay_of_forty_days_ends_on_time(self):
        cluster = Cluster(3)
        clock = Clock(cluster)
        self.enterContext(cluster)
        clients = [mqtt.Client(node.mqtt, f"client-{node.number}", clean=False, keepalive=0)
                   for node in cluster.nodes]
        for client in clients:
            client.subscribe("due", 1)
        clients[0].publish(f"$delayed/{40 * DAY}/due", "now", 1)

        clock.advance(40 * DAY - HOUR)
        self.assertIsNone(clients[0].message(0.2))
        clock.advance(HOUR)
        self.assertEqual([client.message().payload for client in clients], [b"now"] * 3)


if __name__ == "__main__":
    unittest.main()
