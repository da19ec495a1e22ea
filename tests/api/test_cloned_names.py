"""Nodes with the same name, as on hosts that were cloned from one image."""
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, wait_until

NAME = "avocet@clone"
UNIQUE = [f"{NAME}~{number}" for number in (1, 2, 3)]


class CloneTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cls.enterClassContext(Cluster(3, options=[f"node_name {NAME}"])).nodes
        for node in cls.nodes:
            wait_until(lambda: node.api("/api/v5/cluster")[1]["nodes"] == UNIQUE, 30,
                       "each node knows all names")

    def get(self, path):
        status, body = self.nodes[0].api("/api/v5" + path)
        self.assertEqual(status, 200, body)
        return body

    def evacuated(self):
        return [node.number for node in self.nodes
                if node.api("/api/v5/load_rebalance/status")[1]["status"] == "enabled"]

    def test_the_shared_name_changes_no_node(self):
        for node in self.nodes:
            for command in (("evacuation", "start"), ("cluster", "leave")):
                self.assertIn("nodes are named", ctl(node, *command, NAME, code=1).stderr)
        self.assertEqual(self.evacuated(), [])

    def test_the_listed_name_and_the_id_select_the_right_node(self):
        self.assertEqual([row["node"] for row in self.get("/nodes")], UNIQUE)
        for name in (UNIQUE[2], "3"):
            self.assertEqual(self.get(f"/nodes/{name}")["node"], UNIQUE[2])
            self.assertIn("can be stopped", ctl(self.nodes[0], "evacuation", "start", name).stdout)
            self.assertEqual(self.evacuated(), [3])
            ctl(self.nodes[1], "evacuation", "stop", name)

    def test_a_filter_selects_all_nodes_with_its_name(self):
        for node in self.nodes:
            client = mqtt.Client(node.mqtt, f"on-{node.number}")
            self.addCleanup(client.close)
            client.subscribe("topic", 1)
        for name, wanted in ((NAME, UNIQUE), (UNIQUE[2], UNIQUE[2:])):
            for rows in (self.get(f"/clients?node={name}")["data"],
                         self.get(f"/subscriptions?node={name}")["data"],
                         self.get(f"/metrics?node={name}")):
                self.assertCountEqual([row["node"] for row in rows], wanted)


if __name__ == "__main__":
    unittest.main()
