"""Nodes whose options differ, as they do while an operator changes them node by node."""
import time
import unittest

import mqtt
from harness import Cluster, wait_until


def cluster_with(*options):
    cluster = Cluster(3, relayed=True)
    for node, lines in zip(cluster.nodes, options):
        cluster.options = lines
        node.write_config(cluster.nodes)
    return cluster


def make_leader(node):
    def leads():
        node.api("/api/v5/cluster/transfer", "POST", {"id": node.number})
        return node.is_leader() and node.serving()
    wait_until(leads, 30, "the node leads")


class UnequalOptionsTest(unittest.TestCase):
    def test_a_suback_waits_for_the_longest_lease(self):
        with cluster_with(["cluster_lease 6000"], [], []) as cluster:
            patient, successor, isolated = cluster.nodes
            make_leader(patient)
            subscriber = mqtt.Client(successor.mqtt, "subscriber", timeout=30)
            time.sleep(1)  # for a renewal of the leases
            cluster.network.isolate(isolated.number)
            make_leader(successor)
            subscriber.subscribe("news", 1)
            self.assertFalse(isolated.serving(), "it would acknowledge messages for no subscriber")

    def test_each_node_can_lead(self):
        slow = ["cluster_lease 9000", "cluster_election_timeout 4000", "cluster_heartbeat 1000",
                "max_queue_head_messages 4", "duplicate_window 5"]
        small = ["max_packet_size 1000", "max_queued_messages 5", "session_owner any"]
        with cluster_with(slow, slow, small) as cluster:
            mqtt.Client(cluster.nodes[0].mqtt, "away", clean=False).subscribe("t", 1)
            for leader in cluster.nodes:
                make_leader(leader)
                for node, size in zip(cluster.nodes, (5000, 5000, 500)):
                    node.wait_serving()
                    mqtt.Client(node.mqtt, "publisher", timeout=30).publish("t", bytes(size), 1)

            def are_equal():
                return len({n.api("/api/v5/cluster/state")[1]["hash"] for n in cluster.nodes}) == 1
            wait_until(are_equal, 30, "the replicas are equal")


if __name__ == "__main__":
    unittest.main()
