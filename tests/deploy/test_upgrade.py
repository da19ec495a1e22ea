"""Rolling upgrades from the last release, which released.sh builds from the git history."""
import json
import os
import shutil
import time
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from audit import Audit
from testlib import releases, stored_checks, stored_state
from testlib.releases import NEW_LEVEL, OLD_LEVEL, level
from testlib.stored_state import control

OLD = releases.released_daemon()
NEW = harness.AVOCETD
BACKLOG = 5000
BACKLOG_GROUP = "$share/archive/backlog"
# The nodes run with default limits, so until the upgrade ends a session holds 1,000 messages.
SESSION_BACKLOG = 200
STEP_BACKLOG = 200


def is_voter(cluster, node):
    status, state = cluster.leader().api("/api/v5/cluster")
    return status == 200 and any(m["id"] == node.number and m["voter"] for m in state["members"])


def backlog(first, count):
    return [b"%d " % i + b"x" * 200 for i in range(first, first + count)]


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class UpgradeTest(stored_checks.Checks):
    def setUp(self):
        self.cluster = harness.Cluster(3, options=stored_state.OPTIONS)
        for node in self.cluster.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        first = self.cluster.leader()
        harness.wait_until(lambda: level(first) == OLD_LEVEL, 20, "the old level")
        stored_state.populate(first, OLD_LEVEL)

        control(first, "groups", "set", BACKLOG_GROUP, "strategy=round_robin")
        self.published = 0
        self.extend_backlog(first, BACKLOG - SESSION_BACKLOG)
        self.before_session = self.published
        absent = stored_state.persistent(first, "absent")
        absent.subscribe("backlog", 1)
        absent.disconnect()
        self.extend_backlog(first, SESSION_BACKLOG)

    def extend_backlog(self, node, count):
        publisher = mqtt.Client(node.mqtt, "backlog", version=5)
        messages = backlog(self.published, count)
        for start in range(0, count, 50):
            batch = messages[start:start + 50]
            for payload in batch:
                publisher.publish("backlog", payload, 1, wait=False)
            for _ in batch:
                self.assertEqual(publisher.expect(mqtt.PUBACK).reason, 0)
        publisher.disconnect()
        self.published += count

    def assert_everything_is_kept(self, node):
        self.assert_state(node, OLD_LEVEL)
        self.assert_receives(self.resume(node, "absent"),
                             backlog(0, self.published)[self.before_session:])
        worker = mqtt.Client(node.mqtt, "archiver", version=5)
        worker.subscribe(BACKLOG_GROUP, 1)
        self.assert_receives(worker, backlog(0, self.published))

    def install(self, program, node, empty_disk=False):
        self.assertEqual(node.terminate(60), 0)
        if empty_disk:
            shutil.rmtree(node.dir + "/data")
        node.program = program
        node.start()
        node.wait_serving(60)
        harness.wait_until(lambda: is_voter(self.cluster, node), 60, "it is a voter")

    def make_leader(self, node):
        def transfer():
            if not node.is_leader():
                self.cluster.leader().api("/api/v5/cluster/transfer", "POST", {"id": node.number})
                time.sleep(0.2)
            return node.is_leader()
        harness.wait_until(transfer, 30, "node %d is the leader" % node.number)

    def test_upgrade_under_load_loses_nothing(self):
        first, second, third = self.cluster.nodes
        audit = Audit([node.mqtt for node in self.cluster.nodes], 4, 4, 4, rate=200)
        audit.start()
        # This sink moves between the versions with the leadership.
        url, requests = self.start_service()
        control(first, "sinks", "set", "live", "type=http", "filter=live", "url=" + url)
        exported = []
        # Until the last node is upgraded, each one can go back.
        for program, node in ((NEW, first), (NEW, second), (OLD, first), (NEW, first)):
            self.install(program, node)
            self.make_leader(node)
            self.extend_backlog(node, STEP_BACKLOG)
            exported += stored_state.payloads(b"at %d" % self.published)
            stored_state.publish_all(node, "live", exported[-stored_state.QUEUED:])
            time.sleep(0.5)
        self.assertEqual(level(first), OLD_LEVEL)
        self.make_leader(third)

        self.install(NEW, third)
        for node in self.cluster.nodes:
            harness.wait_until(lambda: level(node) == NEW_LEVEL, 20, "the new level")
        self.extend_backlog(third, BACKLOG)
        time.sleep(0.5)
        account = audit.finish()
        print(account)
        self.assertGreater(account["acknowledged"], 300)
        for what in ("lost", "unfinished", "doubled_qos2", "out_of_order"):
            self.assertEqual(account[what], 0, what)
        harness.wait_until(
            lambda: {json.loads(body)["payload"].encode() for _, body in requests}
            == set(exported), 60, "the sink delivers everything")
        self.assert_replicas_are_equal(self.cluster)

        # Now the old version refuses the data, and leaves it intact.
        self.assertEqual(first.terminate(60), 0)
        first.program = OLD
        first.start()
        self.assertNotEqual(first.wait_ended(30), 0)
        self.assertIn("was written by a newer version",
                      first.tail())
        first.program = NEW
        first.start()
        first.wait_serving(60)
        self.assert_everything_is_kept(first)

    def test_snapshots_pass_between_the_versions(self):
        first, second, third = self.cluster.nodes
        for leader, program, receiver in ((first, NEW, second), (second, OLD, third)):
            self.make_leader(leader)
            self.extend_backlog(leader, STEP_BACKLOG)
            self.install(program, receiver, empty_disk=True)
            with open(leader.log) as log:
                self.assertRegex(log.read(), r"snapshot sent .*node=%d\b" % receiver.number)
            self.assert_replicas_are_equal(self.cluster)
        self.assertEqual(level(second), OLD_LEVEL)
        # This copy came from an old node through a new one.
        self.assert_everything_is_kept(third)


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class MixedLinksTest(unittest.TestCase):
    def test_large_messages_pass_between_the_versions(self):
        """The two new nodes exchange fragments. The old node would close a link on one."""
        cluster = harness.Cluster(3)
        old, new, _ = cluster.nodes
        old.program = OLD
        self.enterContext(cluster)
        reader = stored_state.persistent(old, "reader")
        reader.subscribe("large", 1)
        for leader in (new, old):
            control(cluster.leader(), "cluster", "transfer", str(leader.number))
            harness.wait_until(leader.is_leader, 20, "node %d leads" % leader.number)
            for node in cluster.nodes:
                payload = os.urandom(500_000)
                mqtt.Client(node.mqtt).publish("large", payload, 1)
                self.assertTrue(reader.message().payload == payload)
        for node in cluster.nodes:
            with open(node.log) as log:
                self.assertNotIn("protocol error", log.read())

    def test_the_only_new_node_confirms_its_reads(self):
        cluster = harness.Cluster(3)
        new, old, third = cluster.nodes
        old.program = third.program = OLD
        self.enterContext(cluster)
        for leader in (new, old):
            control(cluster.leader(), "cluster", "transfer", str(leader.number))
            harness.wait_until(leader.is_leader, 20, f"node {leader.number} leads")
            path = f"/api/v5/mqtt/retainer/message/{leader.number}"
            self.assertEqual(new.api(path)[0], 404)
            mqtt.Client(third.mqtt).publish(str(leader.number), b"x", 1, retain=True)
            self.assertEqual(new.api(path)[0], 200)


if __name__ == "__main__":
    unittest.main(verbosity=2)
