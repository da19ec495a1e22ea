"""No node serves below the previous release's feature level. The leader raises the level first.

The old peers are the previous release, which cluster_feature_level holds one level lower."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
import harness

import fixture_files
from test_stored_clusters import SUFFIX, ClusterChecks, subscriber, unpacked_cluster
from testlib import releases
from testlib.releases import NEW_LEVEL, OLD_LEVEL, PATIENCE_S, level, wait_for_level
from testlib.stored_state import control, payloads, publish_all

OLD = releases.released_daemon()
HELD = f"cluster_feature_level {OLD_LEVEL - 1}"
ADVICE = "stop all nodes and start them with this version, or install " + releases.PREVIOUS_RELEASE
QUEUE = "$queue/jobs"


class DeadMinorityTest(ClusterChecks):
    def test_two_nodes_serve_and_the_third_follows(self):
        for release in ("0.3.0", "0.8.0"):
            with self.subTest(release):
                cluster = unpacked_cluster(fixture_files.path_of(release, SUFFIX))
                first, dead, third = cluster.nodes
                cluster.start = lambda: None
                with cluster:
                    for node in (first, third):
                        node.start()
                    for node in (first, third):
                        node.wait_serving(PATIENCE_S)
                        self.assertEqual(level(node), OLD_LEVEL)
                    self.assert_work_is_left(cluster.nodes, releases.RELEASES[release].level)
                    dead.start()
                    dead.wait_serving(PATIENCE_S)
                    wait_for_level(cluster.nodes, NEW_LEVEL)
                    self.assert_replicas_are_equal(cluster)


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class OldPeerTest(ClusterChecks):
    def start_cluster(self, count=3):
        self.cluster = harness.Cluster(count, options=[HELD])
        for node in self.cluster.nodes:
            node.program = OLD
        nodes = self.enterContext(self.cluster).nodes
        wait_for_level(nodes, OLD_LEVEL - 1)
        control(nodes[0], "queues", "set", QUEUE, "declared=true")
        self.sent = []
        self.send(nodes[0])
        return nodes

    def send(self, node):
        node.wait_serving(PATIENCE_S)
        jobs = payloads(b"after %d" % len(self.sent))
        publish_all(node, "jobs", jobs)
        self.sent += jobs

    def restart(self, node, program=None, is_empty=False):
        """Without the line that holds the level."""
        if node.alive():
            self.assertEqual(node.terminate(PATIENCE_S), 0)
        if is_empty:
            shutil.rmtree(node.dir + "/data")
        config = pathlib.Path(node.config)
        config.write_text(config.read_text().replace(HELD, ""))
        node.program = program
        node.start()

    def assert_refuses(self, node):
        harness.wait_until(lambda: node.log_count(ADVICE), PATIENCE_S, "the advice")
        self.assertFalse(node.api("/api/v5/cluster")[1]["lease"])
        self.assertTrue(node.log_count(f"the cluster has feature level {OLD_LEVEL - 1}"))
        harness.wait_until(lambda: ADVICE in str(node.api("/api/v5/alarms?activated=true")[1]),
                           PATIENCE_S, "the alarm")

    def assert_nothing_is_lost(self, node):
        for each in self.cluster.nodes:
            each.wait_serving(PATIENCE_S)
        wait_for_level(self.cluster.nodes, NEW_LEVEL)
        self.assert_jobs(subscriber(node, QUEUE), self.sent)
        self.assert_replicas_are_equal(self.cluster)

    def preinst(self, node):
        """Runs the package's script as if on that node's host."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        status = root / "status.json"
        status.write_text(control(node, "--json", "cluster", "status"))
        (root / "avocetctl").write_text(f"#!/bin/sh\ncat {status}\n")
        (root / "avocetctl").chmod(0o755)
        return subprocess.run(
            [releases.ROOT / "deploy/debian/preinst", "upgrade", releases.PREVIOUS_RELEASE],
            env={"DPKG_ROOT": root, "PATH": f"{root}:{os.environ['PATH']}"}, text=True,
            stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)

    def test_a_rolling_upgrade_by_mistake_loses_nothing(self):
        first, second, third = self.start_cluster()
        refusal = self.preinst(first)
        self.assertEqual(refusal.returncode, 1)
        self.assertRegex(refusal.stderr, "(?s)stop all nodes.*with Avocet 0.9.0")

        self.restart(first)
        self.assert_refuses(first)
        self.send(second)
        self.restart(second)
        self.send(first)
        self.assertEqual(level(first), OLD_LEVEL)
        self.assertEqual(third.wait_ended(PATIENCE_S), 1)
        self.assertTrue(third.log_count("install the newer version"))
        self.restart(third)
        self.assert_nothing_is_lost(third)

    def test_the_way_through_the_previous_release_stays_open(self):
        nodes = first, second, _ = self.start_cluster()
        self.restart(first)
        self.assert_refuses(first)
        for node in nodes:
            self.restart(node, OLD)
            self.send(node)
        wait_for_level(nodes, OLD_LEVEL)
        self.assertEqual(self.preinst(second).returncode, 0)
        releases.upgrade(*nodes)
        self.assert_nothing_is_lost(first)

    def test_a_node_serves_once_the_previous_release_has_raised_the_level(self):
        first, second, third = self.start_cluster()
        self.restart(first)
        self.assert_refuses(first)
        for node in (second, third):
            self.restart(node, OLD)
            self.send(node)
        self.send(first)
        self.assertEqual(level(first), OLD_LEVEL)
        releases.upgrade(second, third)
        self.assert_nothing_is_lost(first)

    def test_an_empty_node_does_not_serve_such_data(self):
        first, second, third = self.start_cluster()
        self.restart(first, is_empty=True)
        self.assert_refuses(first)
        self.send(second)
        for node in (second, third):
            self.restart(node)
        self.assert_nothing_is_lost(first)

    def test_a_single_node_needs_only_its_line_removed(self):
        node, = self.start_cluster(1)
        self.assertEqual(self.preinst(node).returncode, 0)
        refusal = subprocess.run([harness.AVOCETD, "--config", node.config, "--test-config"],
                                 capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertNotEqual(refusal.returncode, 0)
        self.assertIn("remove this line", refusal.stderr)
        self.restart(node)
        self.assert_nothing_is_lost(node)


class HeldLevelTest(unittest.TestCase):
    def test_a_line_below_the_stored_level_is_named(self):
        with harness.Cluster(1) as cluster:
            node, = cluster.nodes
            wait_for_level([node], NEW_LEVEL)
            self.assertEqual(node.terminate(PATIENCE_S), 0)
            with open(node.config, "a") as config:
                config.write(f"\ncluster_feature_level {OLD_LEVEL}\n")
            node.start()
            self.assertEqual(node.wait_ended(PATIENCE_S), 1)
            self.assertTrue(node.log_count(f"limits this node to {OLD_LEVEL}: remove that line"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
