"""The policy durable in a cluster that still has nodes of 0.5.0."""
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, wait_until
from testlib import releases
from testlib.releases import PATIENCE_S

OLD = releases.released_daemon("0.5.0")
GROUP = "$share/g/t"
PATH = "/api/v5/shared_groups/$share%2Fg%2Ft"


@unittest.skipUnless(OLD, "release 0.5.0 is not available")
class DurableUpgradeTest(unittest.TestCase):
    def test_the_policy_waits_for_the_last_node(self):
        cluster = Cluster(3)
        for node in cluster.nodes:
            node.program = OLD
        first, second, last = self.enterContext(cluster).nodes
        cluster.options = ["shared_group $share durable=true"]
        for node in cluster.nodes:
            node.write_config(cluster.nodes)
        releases.upgrade(first, second)

        consumer = mqtt.Client(first.mqtt, version=5, receive_max=1, timeout=PATIENCE_S)
        consumer.subscribe(GROUP, 1)
        publisher = mqtt.Client(last.mqtt, timeout=PATIENCE_S)
        for number in range(50):
            publisher.publish("t", str(number), 1)
        for others in ([], ["ordered=true"]):
            refusal = ctl(first, "groups", "set", "$share", "durable=true", *others, code=1)
            self.assertIn("level 6", refusal.stderr)
        group = first.api(PATH)[1]
        self.assertFalse(group["durable"])
        self.assertEqual(first.api(PATH + "2", "PUT", group["policy"])[0], 200)
        self.assertEqual(list(group["policy"].items()),
                         [*last.api(PATH)[1]["policy"].items(), ("durable", False)])

        releases.upgrade(last)
        wait_until(lambda: first.api(PATH)[1].get("unfinished") == 50, PATIENCE_S,
                   "the file's line has stored the backlog")
        consumer.close()
        consumer = mqtt.Client(last.mqtt, timeout=PATIENCE_S)
        consumer.subscribe(GROUP, 1)
        self.assertCountEqual([int(consumer.message().payload) for _ in range(50)], range(50))


if __name__ == "__main__":
    unittest.main()
