"""Commands that visit key lanes in slices survive a failover, a snapshot and a backup."""
import pathlib
import shutil
import unittest

import system_modules  # noqa: F401
from ctl import ctl
from harness import Cluster, wait_until
from test_keys import KeyCase
from test_recovery import offline
from test_salvage import path
from tier import deep_only
from testlib.backlog_case import RejectingConsumer, numbered

QUEUE, READER = "$queue/j/#", "$share/g/$stream/s"
KEYS = 9000
JOBS = KEYS + 500


@deep_only
class SweepTest(KeyCase):
    @classmethod
    def setUpClass(cls):
        """Each test has its own cluster."""

    def setUp(self):
        self.cluster = self.enterContext(
            Cluster(3, relayed=True, options=["max_queue_head_messages 100"]))
        self.nodes = self.cluster.nodes
        wait_until(lambda: self.cluster.leader().api("/api/v5/cluster")[1]["level"] >= 4, 20,
                   "level 4")
        super().setUp()

    def fail_keys(self, group):
        self.set_policy(group, ordered=True, on_reject="retry", retry_min_s=3600)
        consumer = RejectingConsumer(self.crowd, self.nodes[0].mqtt, group)
        self.publish("j", numbered(b"bad", JOBS), KEYS)
        wait_until(lambda: self.call(group)["retrying"] == KEYS, 120, "all keys fail")
        consumer.leave()

    def slow_down(self):
        """Each slice then needs a commit of at least 300 ms."""
        self.cluster.network.delay(self.cluster.leader().number, 0.15)

    def interrupt(self):
        """Takes a backup and kills the leader, which returns with an empty disk."""
        leader = self.cluster.leader()
        self.backup = pathlib.Path(leader.dir, "backup")
        ctl(leader, "backup", self.backup)
        leader.kill()
        shutil.rmtree(path(leader, ""))
        self.cluster.network.heal()
        leader.start()
        leader.wait_serving(60)
        self.compare_replicas()

    def restore(self):
        self.cluster = self.enterContext(Cluster(1))
        node, = self.nodes = self.cluster.nodes
        node.kill()
        shutil.rmtree(path(node, ""))
        offline(node, "restore", self.backup)
        self.cluster.start()
        node.unfreeze()

    def compare_replicas(self):
        def hashes():
            states = [node.api("/api/v5/cluster/state")[1] for node in self.nodes]
            return (all("hash" in state for state in states)
                    and len({state["applied_index"] for state in states}) == 1
                    and {state["hash"] for state in states})
        self.assertEqual(len(wait_until(hashes, 60, "the same index")), 1)

    def expect_all_jobs(self, group):
        consumer = self.crowd.join_group(self.cluster.leader().mqtt, "", group)
        wait_until(lambda: len(consumer.got) >= JOBS, 60, "all jobs")
        self.expect_order(consumer.got, JOBS, KEYS)
        self.compare_replicas()
        consumer.leave()

    def test_retry_all(self):
        self.fail_keys(QUEUE)
        self.slow_down()
        self.assertEqual(self.call(QUEUE, "/retry", "POST"), {"retried": KEYS, "pending": True})
        for step in (self.interrupt, self.restore):
            step()
            self.expect_all_jobs(QUEUE)
            self.assertEqual(self.call(QUEUE, "/retry", "POST"), {"retried": 0, "pending": False})

    def test_seek(self):
        self.cluster.leader().api("/api/v5/streams", "POST", {"name": "s", "topic_filter": "j/#"})
        self.fail_keys(READER)
        self.slow_down()
        self.call(READER, "/seek", "POST", {"offset": "earliest"}, status=204)
        for step in (self.interrupt, self.restore):
            step()
            self.expect_all_jobs(READER)

    def test_search(self):
        self.fail_keys(QUEUE)
        job, = self.call(QUEUE, f"/messages?payload=none&limit=1&page={KEYS - 500}")["data"]
        self.slow_down()
        self.call(QUEUE, "/messages/" + job["msgid"], "DELETE", status=202)
        for step in (self.interrupt, self.restore):
            step()
            self.wait_depth(QUEUE, JOBS - 1)
            self.compare_replicas()


if __name__ == "__main__":
    unittest.main()
