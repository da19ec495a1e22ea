"""Forming, growing and shrinking a cluster, as an operator does it."""
import os
import subprocess
import unittest

import mqtt
from audit import Audit
from harness import AVOCETD, PASSWORD, Cluster, free_ports, wait_until

AVOCETCTL = os.path.join(os.path.dirname(AVOCETD), "avocetctl")


def control(node, *words):
    env = dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD,
               AVOCET_URL="http://127.0.0.1:%d" % node.http)
    return subprocess.run([AVOCETCTL, "cluster", *map(str, words)], env=env,
                          capture_output=True, text=True, timeout=60)


def members(node):
    return {m["id"]: m for m in node.api("/api/v5/cluster")[1]["members"]}


def voters(node):
    return sorted(id for id, m in members(node).items() if m["voter"])


def log_of(node):
    with open(node.log, errors="replace") as f:
        return f.read()


def list_more_nodes(cluster, count):
    """Adds nodes to the member list of all configurations."""
    cluster.clustered = True
    for _ in range(count):
        cluster.nodes.append(
            cluster.node(cluster, len(cluster.nodes) + 1, free_ports(3)))
    for node in cluster.nodes:
        node.write_config(cluster.nodes)
    return cluster.nodes[-count:]


def start(nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_serving()


class GrowthTest(unittest.TestCase):
    def succeeds(self, node, *words):
        done = control(node, *words)
        self.assertEqual(done.returncode, 0, done)
        return done

    def test_one_node_becomes_three_five_and_three_with_two_replicas(self):
        with Cluster(1) as c:
            first = c.nodes[0]
            p = mqtt.Client(first.mqtt, "p")
            p.publish("kept", b"from one node", 1, retain=True)
            p.disconnect()
            self.assertEqual(first.terminate(), 0)

            # The two empty nodes start first, and are a majority of the list.
            second, third = list_more_nodes(c, 2)
            second.start()
            third.start()
            wait_until(lambda: "node 1 has not answered" in log_of(third), 15,
                       "it says why it waits")
            self.assertFalse(second.serving() or third.serving())
            start([first])
            second.wait_serving()
            third.wait_serving()
            s = mqtt.Client(third.mqtt, "s")
            s.subscribe("kept", 1)
            self.assertEqual(s.message().payload, b"from one node")

            audit = Audit([n.mqtt for n in c.nodes], 2, 2, 2, rate=200)
            audit.start()
            start(list_more_nodes(c, 2))
            wait_until(lambda: voters(first) == [1, 2, 3, 4, 5], 5, "five vote")
            self.succeeds(first, "transfer", 5)
            self.succeeds(first, "transfer", 5)
            self.assertIn("use an odd number",
                          self.succeeds(first, "demote", 5).stderr)
            self.succeeds(first, "promote", 5)
            self.succeeds(first, "transfer", 5)
            self.succeeds(first, "leave", 5)
            self.succeeds(first, "demote", 4)
            self.assertEqual(c.nodes[4].terminate(), 0)

            replica, = list_more_nodes(c, 1)
            with open(replica.config, "a") as f:
                f.write("cluster_role replica\n")
            start([replica])
            self.assertEqual(voters(first), [1, 2, 3])
            self.assertEqual(members(first)[6]["role"], "replica")
            s = mqtt.Client(replica.mqtt, "s")
            s.subscribe("kept", 1)
            self.assertEqual(s.message().payload, b"from one node")

            # Three of five nodes are gone, and the quorum stands.
            for node in (third, c.nodes[3], replica):
                node.kill()
            account = audit.finish()
            self.assertGreater(account["acknowledged"], 100)
            self.assertEqual((account["lost"], account["doubled_qos2"],
                              account["unfinished"]), (0, 0, 0))

            second.kill()
            wait_until(lambda: not members(first)[2]["live"], 10,
                       "without a quorum, a stopped node is not shown as live")

    def test_a_join_to_a_dead_address_fails_and_can_be_cancelled(self):
        with Cluster(2) as c:
            node = c.nodes[0]
            dead = "127.0.0.1:%d" % free_ports(1)[0]
            done = control(node, "join", 9, dead, "--timeout", "500ms")
            self.assertEqual(done.returncode, 1)
            self.assertIn("unreachable at " + dead, done.stderr)
            new = c.add_blank()
            new.start()
            self.succeeds(node, "join", 3, "127.0.0.1:%d" % new.peer)
            self.succeeds(node, "leave", 9)
            self.assertEqual(sorted(members(node)), [1, 2, 3])

    def test_two_clusters_that_meet_raise_an_alarm_on_both_sides(self):
        c = Cluster(2)
        for node in c.nodes:
            node.write_config([node])
        with c:
            self.assertEqual(c.nodes[0].terminate(), 0)
            c.nodes[0].write_config(c.nodes)
            start(c.nodes[:1])
            for node in c.nodes:
                wait_until(lambda: "belongs to a different cluster"
                           in str(node.api("/api/v5/alarms")[1]), 15, "alarm")


if __name__ == "__main__":
    unittest.main(verbosity=2)
