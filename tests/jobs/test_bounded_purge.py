"""A purge with bounds never deletes a job that has arrived later, in memory or on disk."""
import pathlib
import shutil
import unittest

import system_modules  # noqa: F401
from api_case import ApiCase

MANY = 4000  # jobs, of which some are on disk


class PurgeCase(ApiCase):
    options = ("max_queue_memory 8MiB",)

    def setUp(self):
        self.topic = self._testMethodName
        self.queue = "/shared_groups/%24queue%2F" + self.topic
        self.call(200, "PUT", self.queue, {"declared": True})
        self.addCleanup(self.purge, "")

    def publish(self, count, payload):
        message = {"topic": self.topic, "payload": payload, "qos": 1}
        for done in range(0, count, 500):
            self.call(200, "POST", "/publish/bulk", [message] * min(500, count - done))

    def purge(self, query, status=204):
        return self.call(status, "POST", f"{self.queue}/drain{query}", {}).body

    def expect_left(self, count, payload):
        jobs = self.get(self.queue + "/messages?payload=plain&limit=1")
        self.assertEqual((jobs["meta"]["count"], jobs["data"][0]["payload"]), (count, payload))


class PurgeTest(PurgeCase):
    def test_a_limit_keeps_later_jobs_on_disk(self):
        self.publish(10, "old")
        self.publish(MANY, "later" * 200)
        self.purge("?max_messages=10")
        self.expect_left(MANY, "later" * 200)

    def test_a_backlog_on_disk_is_purged_whole_or_not_at_all(self):
        self.publish(MANY, "old" * 300)
        self.assertNotIn("purge_mark", self.get(self.queue))
        self.publish(50, "later")
        self.assertRegex(self.purge(f"?max_messages={MANY}", 409)["message"],
                         "^0 jobs were purged; .*omit max_messages")
        self.expect_left(MANY + 50, "old" * 300)
        self.purge(f"?max_messages={MANY + 50}")
        self.assertEqual(self.get(self.queue)["depth"], 0)

    def test_a_mark_keeps_later_jobs_whatever_has_left_the_queue(self):
        self.publish(1500, "old")
        mark = self.get(self.queue)["purge_mark"]
        self.purge("?max_messages=200")
        self.publish(MANY, "later" * 200)
        self.purge("?until=" + mark)
        self.purge("?until=" + mark)
        self.expect_left(MANY, "later" * 200)

    def test_a_queue_that_replaces_jobs_has_no_mark(self):
        self.call(200, "PUT", self.queue, {"latest_only": True})
        self.publish(1, "old")
        self.assertNotIn("purge_mark", self.get(self.queue))

    def test_invalid_bounds_and_a_limit_of_0_delete_nothing(self):
        self.publish(3, "old")
        for mark in "", "0", "soon":
            self.purge("?until=" + mark, 400)
        self.purge("?max_messages=0")
        self.expect_left(3, "old")


class LowerLevelTest(PurgeCase):
    """A node of the previous release could not read the bounds."""
    options = ("cluster_feature_level 9",)

    def test_bounds_are_refused_until_the_upgrade_is_finished(self):
        self.publish(3, "old")
        self.assertNotIn("purge_mark", self.get(self.queue))
        for query in "?max_messages=1", "?max_messages=3", "?until=ffffffffffff":
            self.assertIn("until all nodes are upgraded", self.purge(query, 409)["message"])
        self.expect_left(3, "old")
        self.purge("")
        self.assertEqual(self.get(self.queue)["depth"], 0)


class ClusterTest(PurgeCase):
    node_count = 3

    def test_all_nodes_keep_the_same_jobs_after_a_crash_or_a_snapshot(self):
        self.publish(1500, "old")
        mark = self.get(self.queue)["purge_mark"]
        self.publish(10, "next")
        self.publish(MANY, "later" * 200)
        crashed, emptied = self.cluster.followers()
        self.node = self.cluster.leader()
        self.purge("?max_messages=200")
        crashed.kill()
        self.purge("?until=" + mark)
        crashed.start()
        crashed.wait_serving(60)
        emptied.kill()
        shutil.rmtree(pathlib.Path(emptied.dir, "data"))
        emptied.start()
        emptied.wait_serving(60)
        self.assertGreater(emptied.log_count("the snapshot is in use"), 0)
        self.node = emptied
        self.purge("?until=" + mark)
        self.purge("?max_messages=4")
        self.purge(f"?max_messages={MANY}", 409)
        for self.node in self.nodes:
            self.expect_left(MANY + 6, "next")


if __name__ == "__main__":
    unittest.main()
