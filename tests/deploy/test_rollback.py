"""A release can replace this version until the feature level rises. Afterwards it stops, names the
cause and leaves the data intact."""
import os
import pathlib
import signal
import subprocess
import time
import unittest

import system_modules  # noqa: F401
import harness
from testlib import releases, stored_checks, stored_state
from testlib.releases import NEW_LEVEL, OLD_LEVEL, level
from testlib.stored_state import call, control

OLD = releases.released_daemon()
NEW = harness.AVOCETD
PATIENCE_S = 60
# What the release says about newer data, and about a newer backup.
CAUSE = ("written by a newer version|level %d, but this version supports only %d"
         % (NEW_LEVEL, OLD_LEVEL))
BACKUP_CAUSE = "written by an incompatible version"
HARMFUL_ADVICE = r"(?i)rejoin|eras|delet|remov|damaged|corrupt|restore a"
LATER = stored_state.payloads(b"later")


def log_of(node, offset=0):
    return pathlib.Path(node.log).read_bytes()[offset:].decode()


def start(node, program):
    """Returns the offset at which this start's log begins."""
    offset = os.path.getsize(node.log) if os.path.exists(node.log) else 0
    node.program = program
    node.start()
    return offset


def kill_at_new_level(node):
    """Follows the log closely, so that the node has no time for a checkpoint."""
    deadline = time.monotonic() + PATIENCE_S
    while "feature level is %d" % NEW_LEVEL not in log_of(node):
        assert time.monotonic() < deadline, node.tail()
        time.sleep(0.001)
    node.kill()


def members(node):
    return {member["id"]: member for member in call(node, "GET", "cluster")["members"]}


@unittest.skipUnless(OLD, "the release is not in the git history")
class RollbackTest(stored_checks.Checks):
    def old_cluster(self, count, options=stored_state.OPTIONS):
        cluster = harness.Cluster(count, options=options)
        for node in cluster.nodes:
            node.program = OLD
        self.enterContext(cluster)
        for node in cluster.nodes:
            self.wait_for_level(node, OLD_LEVEL)
        return cluster

    def wait_for_level(self, node, expected):
        harness.wait_until(lambda: level(node) == expected, PATIENCE_S, "level %d" % expected)

    def serve(self, node, program):
        start(node, program)
        node.wait_serving(PATIENCE_S)

    def install(self, node, program):
        self.assertEqual(node.terminate(PATIENCE_S), 0)
        self.serve(node, program)

    def queue_later_messages(self, node, client_id):
        client = stored_state.persistent(node, client_id)
        client.subscribe(client_id, 1)
        client.disconnect()
        stored_state.publish_all(node, client_id, LATER)

    def assert_stops_with_the_cause(self, node, offset):
        self.assertNotIn(node.wait_ended(PATIENCE_S), (0, -signal.SIGSEGV))
        log = log_of(node, offset)
        self.assertRegex(log, CAUSE)
        self.assertNotRegex(log, HARMFUL_ADVICE)

    def assert_old_version_refuses(self, node):
        for _ in range(2):  # a service manager starts it again
            self.assert_stops_with_the_cause(node, start(node, OLD))

    def test_a_single_node(self):
        cluster = self.old_cluster(1)
        node, = cluster.nodes
        stored_state.populate(node, OLD_LEVEL)
        self.assertEqual(node.terminate(PATIENCE_S), 0)

        start(node, NEW)
        kill_at_new_level(node)
        self.assert_old_version_refuses(node)

        self.serve(node, NEW)
        self.queue_later_messages(node, "later")
        self.assertEqual(node.terminate(PATIENCE_S), 0)
        self.assert_old_version_refuses(node)

        self.serve(node, NEW)
        self.assertEqual(level(node), NEW_LEVEL)
        self.assert_state(node, OLD_LEVEL)
        self.assert_receives(self.resume(node, "later"), LATER)

    def test_a_single_node_that_holds_its_level(self):
        node, = self.old_cluster(1).nodes
        stored_state.populate(node, OLD_LEVEL)
        config = pathlib.Path(node.config)
        plain = config.read_text()
        held = "cluster_feature_level %d\n" % OLD_LEVEL + plain
        config.write_text(held)
        self.install(node, NEW)
        self.queue_later_messages(node, "later")
        self.install(node, OLD)
        config.write_text(plain)
        self.install(node, NEW)
        self.wait_for_level(node, NEW_LEVEL)

        node.kill()
        config.write_text(held)
        offset = start(node, NEW)
        self.assertGreater(node.wait_ended(PATIENCE_S), 0)
        self.assertIn("remove the option", log_of(node, offset))
        config.write_text(plain)
        self.serve(node, NEW)
        self.assert_state(node, OLD_LEVEL)
        self.assert_receives(self.resume(node, "later"), LATER)

    def test_a_cluster_member(self):
        cluster = self.old_cluster(3)
        first, second, third = cluster.nodes
        stored_state.populate(first, OLD_LEVEL)

        # The old version reads a checkpoint of the new one, and its log after a crash.
        self.install(first, NEW)
        self.queue_later_messages(first, "checkpointed")
        control(first, "backup", os.path.join(cluster.dir, "backup"))  # forces a checkpoint
        metrics = self.get(first, "nodes/avocet%d@%s/metrics" % (first.number, first.host))
        self.assertGreater(metrics["checkpoint.count"], 0)
        self.queue_later_messages(first, "logged")
        first.kill()
        self.serve(first, OLD)
        self.assert_replicas_are_equal(cluster)

        self.install(first, NEW)
        self.install(second, NEW)
        self.assertEqual(third.terminate(PATIENCE_S), 0)
        start(third, NEW)
        kill_at_new_level(first)
        self.assert_old_version_refuses(first)

        self.serve(first, NEW)
        self.assertEqual(first.terminate(PATIENCE_S), 0)
        self.assert_old_version_refuses(first)

        offset = start(first, NEW)
        first.wait_serving(PATIENCE_S)
        self.assert_replicas_are_equal(cluster)
        self.assertNotIn("snapshot received", log_of(first, offset), "it uses its own data")
        self.assert_state(first, OLD_LEVEL)
        for client_id in ("checkpointed", "logged"):
            self.assert_receives(self.resume(first, client_id), LATER)

    def test_a_backup(self):
        source = self.enterContext(harness.Cluster(1)).nodes[0]
        self.wait_for_level(source, NEW_LEVEL)
        self.queue_later_messages(source, "later")
        backup = os.path.join(source.dir, "backup")
        control(source, "backup", backup)

        target = harness.Cluster(1)
        node, = target.nodes

        def restore(daemon):
            command = [pathlib.Path(daemon).with_name("avocetctl"), "restore", "--config",
                       node.config, backup]
            return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                  text=True, timeout=PATIENCE_S)
        refused, restored = restore(OLD), restore(NEW)
        with target:
            self.assertNotEqual(refused.returncode, 0)
            self.assertRegex(refused.stdout, BACKUP_CAUSE)
            self.assertNotRegex(refused.stdout, HARMFUL_ADVICE)
            self.assertEqual(restored.returncode, 0, restored.stdout)
            node.unfreeze()
            self.assert_receives(self.resume(node, "later"), LATER)

    def add_member(self, leader, node):
        status, answer = leader.api("/api/v5/cluster/members", "POST",
                                    {"id": node.number, "address": "127.0.0.1:%d" % node.peer})
        self.assertLess(status, 300, answer)

    def assert_needs_an_upgrade(self, cluster, leader, node):
        """The cluster keeps serving, and gives the node no vote until it is upgraded."""
        self.queue_later_messages(leader, "later")
        self.assertFalse(members(leader)[node.number]["voter"])
        if node.alive():
            self.assertEqual(node.terminate(PATIENCE_S), 0)
        self.serve(node, NEW)
        harness.wait_until(lambda: members(node)[node.number]["voter"], PATIENCE_S, "it votes")
        self.assert_replicas_are_equal(cluster)
        self.assert_receives(self.resume(node, "later"), LATER)

    def upgraded_without_the_third_node(self):
        cluster = self.old_cluster(3, options=())
        first, second, third = cluster.nodes
        self.install(first, NEW)
        self.install(second, NEW)
        self.assertEqual(third.terminate(PATIENCE_S), 0)
        leader = cluster.leader()
        harness.wait_until(lambda: not members(leader)[third.number]["live"], PATIENCE_S,
                           "the offline node is declared down")
        self.assertEqual(level(leader), OLD_LEVEL, "an offline member holds the level back")
        control(leader, "cluster", "leave", str(third.number))
        self.wait_for_level(leader, NEW_LEVEL)
        return cluster, leader, third

    def test_an_old_node_that_was_offline(self):
        cluster, leader, node = self.upgraded_without_the_third_node()
        offset = start(node, OLD)
        self.add_member(leader, node)
        self.assert_stops_with_the_cause(node, offset)
        self.assert_needs_an_upgrade(cluster, leader, node)

    def test_an_empty_old_node_that_joins(self):
        cluster = self.enterContext(harness.Cluster(3))
        leader = cluster.leader()
        self.wait_for_level(leader, NEW_LEVEL)
        node = cluster.add_blank()
        start(node, OLD)
        self.add_member(leader, node)
        # It cannot read a snapshot and so never learns the level. The leader names the cause.
        warning = "node %d supports only feature level %d" % (node.number, OLD_LEVEL)
        harness.wait_until(lambda: any(warning in log_of(n) for n in cluster.nodes), PATIENCE_S,
                           warning)
        self.assertNotIn("snapshot transfer started peer_node=%d" % node.number, log_of(leader))
        self.assertNotRegex(log_of(node), HARMFUL_ADVICE)
        self.assert_needs_an_upgrade(cluster, leader, node)


if __name__ == "__main__":
    unittest.main(verbosity=2)
