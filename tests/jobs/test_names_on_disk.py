"""Ended names are read from the disk, and no shortage of space forgets one."""
import os
import re
import shutil
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, is_sanitized, wait_until
from test_disk_bounds import LARGE, MIB, REVIEW_S, gauge, publish_each, publisher, take_space
from test_storage import daemon, data, small_disk
from testlib.control_case import PATIENCE_S
from testlib.incident import wait_logged, wait_whole
from testlib.names import end_names
from testlib.payments import NAMES, Payments, call, pay, schedule
from testlib.step_case import pairs, step
from tier import deep_only

DUPLICATE = pairs(duplicate="true")


def is_remembered(node, number):
    """If it is not, the name is pending afterwards."""
    client = mqtt.Client(node.mqtt, version=5, timeout=PATIENCE_S)
    try:
        return DUPLICATE in step(client, f"$delayed/900;id=order-{number};once/close").body
    finally:
        client.close()


def back_up(node):
    """This also takes a checkpoint."""
    path = os.path.join(node.dir, "backup")
    ctl(node, "backup", "--force", path)
    return path


class AnswersTest(unittest.TestCase):
    @deep_only
    def test_every_order_keeps_its_outcome_through_a_crash_and_a_snapshot(self):
        with Cluster(3, options=["duplicate_window 1"]) as cluster:
            with Payments(cluster.nodes) as payments:
                payments.await_late_answers()
                for loses_disk in False, True:
                    node = cluster.leader()
                    node.kill()
                    if loses_disk:
                        shutil.rmtree(data(node))
                    cluster.leader()
                    node.start()
                    wait_whole(cluster)
                    payments.await_late_answers()
            self.assertGreater(node.log_count("the snapshot is in use"), 0)
            for node in cluster.nodes:
                payments.check(node)

    def test_a_backup_has_the_names(self):
        with Cluster(1) as cluster:
            node, = cluster.nodes
            end_names(node, range(5000))
            end_names(node, range(0, 5000, 7))
            path = back_up(node)
            node.terminate()
            shutil.rmtree(data(node))
            self.assertEqual(daemon(node, "--restore", path).returncode, 0)
            node.start()
            node.wait_serving(PATIENCE_S)
            node.unfreeze()
            self.assertEqual(gauge(node, "ended_names"), 5000)
            self.assertEqual([n for n in range(0, 5100, 100) if not is_remembered(node, n)], [5000])

    def test_a_damaged_row_is_a_data_fault_and_never_unknown(self):
        with Cluster(3) as cluster:
            node = cluster.leader()
            for name in "first", "second":  # each is in a row of its own
                self.assertEqual(schedule(node, name, 900)[0], 200)
                self.assertLess(pay(node, name, "a")[0], 300)
                for filler in range(64):
                    schedule(node, f"{name}-{filler}", 900)
                    node.api(f"{NAMES}{name}-{filler}", "DELETE")
            back_up(node)
            with open(data(node, "state/data.mdb"), "r+b", buffering=0) as file:
                # The owner, and a settled name's flags for a key, a wide digest and a subject.
                places = [m.end() for m in re.finditer(rb"\x01\x0auser:admin[\x35-\x37]",
                                                       file.read())]
                self.assertTrue(places)
                for at in places:
                    os.pwrite(file.fileno(), bytes(8), at)
            status, answer = call(node, NAMES + "first")
            self.assertIn(answer.get("timeout_state"), (None, "settled"), (status, answer))
            if status is None and not node.log_count("data is repaired"):
                node.wait_ended()
                self.assertIn("is damaged", node.tail())
                node.start()
            wait_logged(node, "data is repaired")
            wait_whole(cluster)
            for each in cluster.nodes:
                self.assertEqual(each.api(NAMES + "first")[1]["timeout_state"], "settled")


@deep_only
@unittest.skipIf(is_sanitized(), "the sanitizer's memory counts as used")
class SpaceTest(unittest.TestCase):
    def start(self, count, megabytes=(256, 256, 256)):
        cluster = Cluster(count, options=["memory_limit 120MiB"])
        for node, size in zip(cluster.nodes, megabytes):
            self.enterContext(small_disk(data(node), size))
        return self.enterContext(cluster)

    def exceed_limit(self, node):
        """Returns max_ended_names, and the larger number of names that have ended."""
        wait_until(lambda: gauge(node, "ended_names_capacity") > gauge(node, "ended_names_limit"),
                   PATIENCE_S, "the leader grants disk space")
        limit = gauge(node, "ended_names_limit")
        count = limit * 13 // 10
        end_names(node, range(count))
        self.assertEqual(gauge(node, "ended_names"), count)
        self.assertTrue(is_remembered(node, 0))
        return limit, count

    def assert_keeps(self, node, count):
        time.sleep(2 * REVIEW_S)
        self.assertEqual(gauge(node, "ended_names"), count)
        self.assertTrue(is_remembered(node, 0))

    def test_a_backlog_costs_no_name(self):
        node, = self.start(1).nodes
        ctl(node, "groups", "set", "$queue/jobs", "declared=true")
        _, count = self.exceed_limit(node)
        jobs = gauge(node, "backlog_disk_limit_bytes") * 8 // 10 // len(LARGE)
        self.assertEqual(publish_each(publisher(node), ["jobs"] * jobs, LARGE), 0)
        self.assert_keeps(node, count)

    def test_a_follower_with_little_free_space_costs_no_name(self):
        cluster = self.start(3)
        leader, follower = cluster.leader(), cluster.followers()[0]
        _, count = self.exceed_limit(leader)
        take_space(follower, shutil.disk_usage(data(follower)).free // MIB - 30)
        self.assert_keeps(leader, count)


if __name__ == "__main__":
    unittest.main()
