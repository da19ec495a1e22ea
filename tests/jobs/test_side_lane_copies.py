"""Jobs in side lanes survive a backup, a snapshot and a salvage."""
import pathlib
import shutil
import unittest
import urllib.parse

import system_modules  # noqa: F401
from consumers import Crowd, publish_all
from ctl import ctl
from harness import Cluster, wait_until
from test_recovery import offline
from test_salvage import ONE_BIT, STATE, SalvageCase, damage, path
from tier import deep_only
from testlib.backlog_case import RejectingConsumer, numbered

RETRIES, KEYS = "$queue/retries", "$queue/keys/#"
SMALL_HEADS = ["max_queue_head_messages 8"]
BAD, HOT = numbered(b"bad", 60, 20), numbered(b"hot", 60, 20)


class CopyTest(SalvageCase):
    def call(self, node, group, suffix="", method="GET", body=None):
        route = "/api/v5/shared_groups/" + urllib.parse.quote(group, safe="") + suffix
        status, answer = node.api(route, method, body)
        self.assertEqual(status, 200, answer)
        return answer

    def listed(self, node):
        rows = self.call(node, RETRIES, "/messages?payload=plain&limit=100")["data"]
        return {row["payload"].encode(): (row["msgid"], row["retry_at"]) for row in rows}

    def fill(self, node):
        """Makes a retry lane with a hole, and a key lane. Returns the retries."""
        wait_until(lambda: node.api("/api/v5/cluster")[1]["level"] >= 3, 20, "level 3")
        self.call(node, RETRIES, "", "PUT", {"on_reject": "retry", "retry_min_s": 600})
        self.call(node, KEYS, "", "PUT", {"strategy": "hash_topic", "ordered": True})
        crowd = Crowd()
        try:
            RejectingConsumer(crowd, node.mqtt, RETRIES)
            publish_all(node.mqtt, "p", "retries", BAD)
            wait_until(lambda: self.call(node, RETRIES)["retrying"] == len(BAD), 20, "retries")
            # The second member stays idle, so the key moves out of its way.
            for name in ("a", "b"):
                crowd.join_group(node.mqtt, name, KEYS, delay=None)
            before = self.counted(node, "backlog.shelved")
            publish_all(node.mqtt, "p", "keys/hot", HOT)
            wait_until(lambda: self.counted(node, "backlog.shelved") > before, 20, "a key lane")
        finally:
            crowd.close()
        self.call(node, RETRIES, "/messages/" + self.listed(node)[BAD[30]][0], "DELETE")
        retries = self.listed(node)
        self.assertEqual(len(retries), len(BAD) - 1)
        return retries

    def counted(self, node, name):
        rows = node.api("/api/v5/metrics?aggregate=false")[1]
        return next(row[name] for row in rows if row["node"].startswith(f"avocet{node.number}@"))

    def expect_jobs(self, node, retries, hot=HOT):
        self.assertEqual(self.listed(node), retries)
        crowd = Crowd()
        self.addCleanup(crowd.close)
        ordered, other = (crowd.join_group(node.mqtt, "", group) for group in (KEYS, RETRIES))
        crowd.wait(len(hot))
        self.assertEqual((ordered.got, other.got), (hot, []))
        self.assertEqual(self.call(node, RETRIES, "/retry", "POST")["retried"], len(retries))
        crowd.wait(len(hot) + len(retries))
        self.assertCountEqual(other.got, retries)
        self.assert_no_backlog(node)

    def test_a_backup(self):
        node = self.start(SMALL_HEADS)
        retries = self.fill(node)
        file = pathlib.Path(node.dir, "backup")
        ctl(node, "backup", file)
        node.kill()
        shutil.rmtree(path(node, ""))
        offline(node, "restore", file)
        node.start()
        node.unfreeze()
        self.expect_jobs(node, retries)

    @deep_only
    def test_a_snapshot(self):
        cluster = self.enterContext(Cluster(3, options=SMALL_HEADS))
        retries = self.fill(cluster.leader())
        node = cluster.followers()[0]
        node.kill()
        shutil.rmtree(path(node, ""))  # a member with an empty disk gets a snapshot
        node.start()
        node.wait_serving(60)

        def leads():
            """Only the leader reads lanes."""
            cluster.leader().api("/api/v5/cluster/transfer", "POST", {"id": node.number})
            return cluster.leader() is node
        wait_until(leads, 60, "the node is the leader")
        self.assertEqual(self.counted(node, "cluster.snapshots.installed"), 1)
        self.expect_jobs(node, retries)

    @deep_only
    def test_a_salvage(self):
        node = self.start(SMALL_HEADS)
        retries = self.fill(node)
        self.assertEqual(node.terminate(), 0)
        for text in (BAD[40], HOT[40]):
            damage(node, STATE, text, ONE_BIT)
        self.assert_losses(self.salvage(node), "1 message of group " + RETRIES,
                           "1 message of group " + KEYS)
        del retries[BAD[40]]
        self.expect_jobs(node, retries, HOT[:40] + HOT[41:])


if __name__ == "__main__":
    unittest.main()
