"""One node is restored, and the others still have their old data."""
import os
import shutil
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, wait_until
from test_storage import daemon
from tier import deep_only
from testlib.incident import consume, declare, jobs, state, submit, volume, wait_alarm


class SuccessorTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3))
        self.restored, *self.old = self.cluster.nodes
        self.backup = os.path.join(self.cluster.dir, "backup")
        self.saved, self.newer = jobs("saved", 5), jobs("newer", 5)
        declare(self.restored)
        submit(self.restored, self.saved)
        ctl(self.restored, "backup", self.backup)
        submit(self.restored, self.newer)

    def restore(self):
        self.restored.kill()
        shutil.rmtree(volume(self.restored))
        ctl(None, "restore", "--config", self.restored.config, self.backup)
        self.restored.start()
        self.restored.wait_serving(60)

    def rejoin(self, node):
        node.kill()
        self.assertEqual(daemon(node, "--rejoin", "--yes").returncode, 0)
        node.start()
        node.wait_serving(60)

    def admits(self, node):
        try:
            client = mqtt.Client(node.mqtt)
        except (OSError, mqtt.Closed):
            return False
        client.close()
        return client.connack.reason == 0

    def schedule(self, delay_s):
        """Returns when it is due."""
        client = mqtt.Client(self.cluster.leader().mqtt)
        client.publish("$delayed/%d/close" % delay_s, "x", 1, retain=True)
        return time.monotonic() + delay_s

    def assert_halted(self):
        for node in self.old:
            self.assertIn("node 1 was restored", wait_alarm(node, "cluster_conflict"))
            self.assertEqual(state(node)["successor"], 1)
            wait_until(lambda: not node.serving(), 30, "the node stops serving")
            self.assertFalse(self.admits(node))

    def assert_nothing_fires(self, due):
        before = max(state(node)["last_index"] for node in self.old)
        time.sleep(max(0, due - time.monotonic()) + 1.5)
        for node in self.old:
            self.assertIn("close", ctl(node, "delayed", "list").stdout)
            self.assertLessEqual(state(node)["last_index"], before + 2)  # an election

    def test_old_nodes_wait_for_their_rejoin(self):
        due = self.schedule(4)
        for node in self.old:
            node.kill()
        self.restore()
        for node in self.old:
            node.start()
        until = time.monotonic() + 3
        while time.monotonic() < until:
            self.assertFalse(any(node.serving() for node in self.old))
        self.assert_halted()
        self.assert_nothing_fires(due)

        for node in self.old:
            self.rejoin(node)
        self.restored.unfreeze()
        self.assertEqual(consume(self.old[0]), self.saved)

    def test_running_nodes_stop_and_the_restore_can_be_undone(self):
        due = self.schedule(12)
        self.restore()
        self.assert_halted()
        self.assert_nothing_fires(due)

        self.rejoin(self.restored)
        self.assertEqual(consume(self.restored), self.saved + self.newer)
        wait_until(lambda: "close" in ctl(self.restored, "retained", "list").stdout, 30,
                   "the delayed message fires")

    @deep_only
    def test_a_second_restore_succeeds_the_first(self):
        self.restore()
        for node in self.old:
            self.rejoin(node)
        self.restored.unfreeze()
        wait_until(lambda: all(member["voter"] for member in state(self.restored)["members"]), 60,
                   "all vote")
        self.restore()
        self.assert_halted()
        self.assertEqual(state(self.restored)["successor"], 0)
        self.restored.kill()
        for node in self.old:
            node.wait_serving(60)


if __name__ == "__main__":
    unittest.main()
