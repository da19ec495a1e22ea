"""The last node drops out, because it cannot store a backlog that the others can. It returns by
itself after deletions."""
import contextlib
import os
import shutil
import time
import unittest

import mqtt
from ctl import ctl
from harness import Cluster, bulk_options, wait_until
from test_disk_bounds import (LARGE, MIB, cluster_on_disks, publish_each, publisher, resize_disk,
                              take_space)
from test_resources import metric
from test_storage import data

NO_SPACE = "no space to write the state"


class StuckNodeTest(unittest.TestCase):
    OPTIONS = ("max_queue_disk 700MiB", *bulk_options())
    KEPT = tuple(f"kept/{n}" for n in range(100))

    def overfill(self, c, batch=5, pause_s=0.1):
        ctl(c.nodes[0], "groups", "set", "$queue/jobs", "declared=true")
        p = publisher(c.nodes[0])
        self.assertEqual(publish_each(p, self.KEPT, b"x", retain=True), 0)
        for _ in range(300):
            if not c.nodes[-1].serving():
                return
            publish_each(p, ["jobs"] * batch, LARGE)
            time.sleep(pause_s)
        self.fail("the node does not drop out")

    def overfill_disk(self, c):
        self.overfill(c)
        self.assertEqual(publish_each(publisher(c.nodes[0]), ["jobs"] * 100, LARGE), 0)

    def limit_map(self, node, megabytes):
        self.assertEqual(node.terminate(), 0)
        with open(node.config, "a") as config:
            config.write(f"storage_map_size {megabytes}MiB\n")
        node.start()
        node.wait_serving()

    def expect_return_after_purge(self, c, queue="$queue/jobs", traffic=lambda: None):
        small = c.nodes[-1]
        ctl(c.nodes[0], "queues", "purge", queue, "--yes")
        wait_until(lambda: traffic() or small.serving(), 120, "the node returns")
        reader = mqtt.Client(small.mqtt)
        reader.subscribe("kept/#", 1)
        self.assertCountEqual([reader.message().topic for _ in self.KEPT], self.KEPT)

    def add_space_for_a_snapshot(self, node, after_step=lambda: None):
        """A small checkpoint can use up a step for good. The steps end when a checkpoint has
        failed, and has given its space back."""
        for megabytes in range(67, 128, 3):
            resize_disk(node, megabytes)
            after_step()
            failures = node.log_count(NO_SPACE)
            wait_until(lambda before=failures: node.log_count(NO_SPACE) > before, 60,
                       "the checkpoint still does not fit")
            time.sleep(3)  # the log would retry meanwhile
            if shutil.disk_usage(data(node)).free > MIB:
                return
        self.fail("the node keeps all space")

    def test_it_returns_if_its_disk_gains_less_space_than_the_backlog_needs(self):
        with cluster_on_disks(3, 1024, 64, self.OPTIONS) as c:
            self.overfill_disk(c)
            self.add_space_for_a_snapshot(c.nodes[-1])
            self.expect_return_after_purge(c)

    def test_it_returns_after_another_program_has_briefly_used_that_space(self):
        def intrude():
            time.sleep(0.25)
            with contextlib.suppress(OSError):  # the node came first
                take_space(c.nodes[-1], 1)
            time.sleep(0.25)
            os.remove(data(c.nodes[-1], "other"))

        with cluster_on_disks(3, 1024, 64, self.OPTIONS) as c:
            self.overfill_disk(c)
            self.add_space_for_a_snapshot(c.nodes[-1], intrude)
            self.expect_return_after_purge(c)

    def test_it_returns_if_its_map_is_full(self):
        """A small map also stops its log. With a large one, it only stops applying that."""
        for megabytes, batch in (16, 5), (320, 50):
            with self.subTest(megabytes=megabytes), Cluster(3, options=self.OPTIONS) as c:
                small = c.nodes[-1]
                self.limit_map(small, megabytes)
                self.overfill(c, batch)
                self.assertEqual(publish_each(publisher(c.nodes[0]), ["jobs"] * 200, LARGE), 0)
                self.expect_return_after_purge(c)
                self.assertGreater(metric(small, "cluster.snapshots.installed"), 0)

    def fill_map_with_two_queues(self, c):
        """The node still applies its log, but deleting `old` does not shrink its checkpoint."""
        self.limit_map(c.nodes[-1], 160)
        ctl(c.nodes[0], "groups", "set", "$queue/old", "declared=true")
        p = publisher(c.nodes[0])
        for _ in range(135):
            publish_each(p, ["old"] * 10, LARGE)
            time.sleep(0.05)
        self.overfill(c, pause_s=0.25)

    def test_it_returns_to_an_idle_cluster_after_older_data_is_deleted(self):
        with Cluster(3, options=self.OPTIONS) as c:
            self.fill_map_with_two_queues(c)
            self.expect_return_after_purge(c, "$queue/old")
            # The purge takes several entries, so it can overtake the first snapshot.
            self.assertIn(c.nodes[-1].log_count("snapshot received"), (1, 2))

    def test_it_returns_to_a_busy_cluster_after_older_data_is_deleted(self):
        with Cluster(3, options=self.OPTIONS) as c:
            self.fill_map_with_two_queues(c)
            p = publisher(c.nodes[0])
            self.expect_return_after_purge(
                c, "$queue/old", lambda: self.assertEqual(publish_each(p, ["jobs"], b"x"), 0))
            self.assertLessEqual(c.nodes[-1].log_count("snapshot received"), 2)

    def test_it_returns_after_a_restart(self):
        with cluster_on_disks(3, 1024, 64, self.OPTIONS) as c:
            small = c.nodes[-1]
            self.overfill_disk(c)
            small.kill()
            small.start()
            self.add_space_for_a_snapshot(small)
            self.expect_return_after_purge(c)

    def test_it_drops_out_and_returns_if_it_has_caught_up_only_in_memory(self):
        with Cluster(3, options=self.OPTIONS) as c:
            small = c.nodes[-1]
            self.limit_map(small, 100)
            for queue in "old", "jobs":
                ctl(c.nodes[0], "groups", "set", "$queue/" + queue, "declared=true")
            self.assertEqual(publish_each(publisher(c.nodes[0]), ["old"] * 500, LARGE), 0)
            small.wait_for_checkpoint()
            small.kill()
            p = publisher(c.leader())
            self.assertEqual(publish_each(p, ["jobs"] * 4, bytes(15_900_000)), 0)
            small.start()
            wait_until(lambda: small.log_count(NO_SPACE), 60, "it is full")
            time.sleep(5)  # it joins
            ctl(c.nodes[0], "queues", "purge", "$queue/old", "--yes")
            wait_until(lambda: small.log_count("snapshot installed"), 60, "a snapshot")
            small.wait_serving(120)
            self.assertEqual(publish_each(publisher(small), ["jobs"], b"x"), 0)

    def test_a_restarted_node_with_a_cut_link_discards_one_snapshot_at_most(self):
        with Cluster(3, options=self.OPTIONS, relayed=True) as c:
            self.fill_map_with_two_queues(c)
            small, leader = c.nodes[-1], c.leader()
            other, = (node for node in c.nodes[:2] if node is not leader)
            c.network.cut(other.number, small.number)
            small.kill()
            time.sleep(3)  # the others declare it down
            small.start()
            time.sleep(8)  # it catches up, and no longer counts as slow
            p = publisher(leader)
            ctl(leader, "queues", "purge", "$queue/old", "--yes")
            wait_until(lambda: self.assertEqual(publish_each(p, ["jobs"], b"x"), 0) or
                       small.log_count("snapshot installed"), 60, "a snapshot")
            self.assertLessEqual(small.log_count("discarded a snapshot"), 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
