"""The disk bounds hold in real pages: for abandoned sessions, dead letters,
snapshots and slow backups. The disks are small; the settings are the defaults."""
import base64
import contextlib
import os
import re
import shutil
import socket
import subprocess
import threading
import time
import unittest

import mqtt
from ctl import ctl
from harness import PASSWORD, Cluster, wait_until
from test_resources import QUOTA_EXCEEDED, alarms, metric
from test_slow_nodes import use_faulty_disk
from test_storage import control, data, fill_disk, small_disk
from tier import deep_only

MIB = 1 << 20
LARGE = bytes(100000)
WINDOW = 20
# By then, a node has reported its space, a dead node's lease has ended, and the bound has followed.
REVIEW_S = 4


@contextlib.contextmanager
def cluster_on_disks(count, megabytes, last_megabytes=None, options=()):
    cluster = Cluster(count, options=options)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes[:-1]:
            stack.enter_context(small_disk(data(node), megabytes))
        stack.enter_context(small_disk(data(cluster.nodes[-1]), last_megabytes or megabytes))
        yield stack.enter_context(cluster)


def gauge(node, name):
    text = node.api("/api/v5/prometheus/stats")[1]
    return int(re.search(r"^avocet_%s(?:{.*})? (\d+)" % name, text, re.M)[1])


def disk_bound(node):
    return wait_until(lambda: gauge(node, "backlog_disk_limit_bytes"), 20,
                      "the default of max_queue_disk is set")


def publisher(node):
    return mqtt.Client(node.mqtt, "", version=5, timeout=60)


def publish_each(client, topics, payload, retain=False):
    """Sends one message to each topic, and returns how many were refused."""
    refused = 0
    for first in range(0, len(topics), WINDOW):
        batch = topics[first:first + WINDOW]
        for topic in batch:
            client.publish(topic, payload, 1, retain=retain, wait=False)
        refused += sum(client.expect(mqtt.PUBACK).reason == QUOTA_EXCEEDED
                       for _ in batch)
    return refused


def take_space(node, megabytes):
    with open(data(node, "other"), "wb") as f:
        os.posix_fallocate(f.fileno(), 0, megabytes * MIB)


def resize_disk(node, megabytes):
    subprocess.run(["mount", "-o", f"remount,size={megabytes}m", data(node)], check=True)


def state_file(node):
    return os.path.getsize(data(node, "state/data.mdb"))


class BacklogTest(unittest.TestCase):
    def test_abandoned_sessions_stay_within_their_share_in_real_pages(self):
        with cluster_on_disks(1, 128) as c:
            node = c.nodes[0]
            bound = disk_bound(node)
            topics = ["device/%d" % i for i in range(50)]
            for topic in topics:
                session = mqtt.Client(node.mqtt, topic, clean=False)
                session.subscribe(topic, 1)
                session.disconnect()
            ctl(node, "groups", "set", "$queue/jobs", "declared=true")
            p = publisher(node)
            rounds = 0
            while publish_each(p, topics, bytes(1340)) == 0:
                rounds += 1
                self.assertLess(rounds * 50 * 1340, 2 * bound)
            self.assertEqual(publish_each(p, ["jobs"] * 20, LARGE), 0)
            self.assertEqual(metric(node, "messages.dropped.storage_full"), 0)
            self.assertEqual(node.terminate(), 0)
            # The file also holds the heads of the queues, and free pages.
            self.assertLess(state_file(node), bound * 1.15)
            self.assertLess(state_file(node) / (rounds * 50), 2600)

    def test_the_default_bound_rises_with_the_free_space(self):
        c = Cluster(1)
        node = c.nodes[0]
        with small_disk(data(node), 128):
            take_space(node, 56)
            with c:
                self.assertAlmostEqual(disk_bound(node), 0.4 * 40 * MIB, delta=3 * MIB)
                os.remove(data(node, "other"))
                wait_until(lambda: disk_bound(node) > 35 * MIB, 30, "it rises")

    def test_the_default_bound_of_a_new_cluster_fits_its_smallest_disk(self):
        with cluster_on_disks(3, 512, last_megabytes=128) as c:
            time.sleep(REVIEW_S)
            self.assertAlmostEqual(disk_bound(c.leader()), 0.4 * 96 * MIB, delta=3 * MIB)
            resize_disk(c.nodes[-1], 512)
            wait_until(lambda: disk_bound(c.leader()) > 140 * MIB, 90, "the bound rises")
            for node in c.nodes[:2]:
                resize_disk(node, 128)
            wait_until(lambda: "disk_limit_too_high" in alarms(c.leader()), 30, "the alarm")
            self.assertGreater(disk_bound(c.leader()), 140 * MIB)

    def test_the_default_bound_fits_a_smaller_replacement_disk(self):
        with cluster_on_disks(3, 512) as c:
            time.sleep(REVIEW_S)
            self.assertGreater(disk_bound(c.leader()), 140 * MIB)
            follower = c.followers()[0]
            follower.kill()
            with small_disk(data(follower), 128):
                follower.start()
                wait_until(lambda: disk_bound(c.leader()) < 42 * MIB, 60, "the bound falls")
                self.assertEqual(follower.terminate(), 0)

    def test_a_runaway_publisher_deletes_no_dead_letter_of_another_queue(self):
        with Cluster(1, options=["max_queue_disk 16MiB", "max_queue_head_messages 16"]) as c:
            node = c.nodes[0]
            for group in ("$queue/bad", "$queue/runaway"):
                ctl(node, "groups", "set", group, "declared=true")
            consumer = mqtt.Client(node.mqtt, "rejects", version=5, timeout=60)
            consumer.subscribe("$queue/bad", 1)
            p = publisher(node)
            self.assertEqual(publish_each(p, ["bad"] * 70, LARGE), 0)
            for _ in range(70):
                packet_id = consumer.message(60, ack=False).id
                consumer.send(mqtt.packet(mqtt.PUBACK, 0, packet_id.to_bytes(2, "big") + b"\x80"))
            self.assertGreater(publish_each(p, ["runaway"] * 200, LARGE), 0)
            time.sleep(1)
            queue = node.api("/api/v5/shared_groups/$queue%2Fbad")[1]
            self.assertEqual(queue["dead_letters_stored"], 70)


class BallastTest(unittest.TestCase):
    """The file system is slow to set space aside. The node's reserve is 64 MiB."""

    def setUp(self):
        cluster = Cluster(1, options=["max_retained_bytes 1GB"])
        self.node = node = cluster.nodes[0]
        use_faulty_disk(node, {"FAULTY_DISK_FALLOCATE": "1"})
        self.enterContext(small_disk(data(node), 256))
        self.enterContext(cluster)
        disk_bound(node)

    def await_ballast(self, megabytes):
        path = data(self.node, "ballast")
        wait_until(lambda: os.path.exists(path) and os.path.getsize(path) == megabytes * MIB,
                   30, "the ballast grows")

    def leave_free(self, megabytes):
        take_space(self.node, shutil.disk_usage(data(self.node)).free // MIB - megabytes)

    def test_the_ballast_does_not_count_as_used_space_while_it_grows(self):
        self.leave_free(102)
        p = publisher(self.node)
        self.assertEqual(publish_each(p, ["large"], bytes(3 * MIB), retain=True), 0)
        self.await_ballast(32)
        time.sleep(0.2)  # The node measures its disk every 100 ms.
        self.assertEqual(publish_each(p, ["small"], b"x", retain=True), 0)
        self.assertEqual(self.node.log_count("is full"), 0)

    def test_a_fast_publisher_does_not_get_the_reserve_meanwhile(self):
        p = publisher(self.node)
        accepted = 0
        while publish_each(p, ["kept/%d" % (accepted + i) for i in range(WINDOW)], LARGE,
                           retain=True) == 0:
            accepted += WINDOW
            self.assertLess(accepted * len(LARGE), (256 - 64) * MIB)
        self.assertGreater(accepted * len(LARGE), 100 * MIB)

    def test_a_released_ballast_does_not_count_twice(self):
        p = publisher(self.node)
        publish_each(p, ["first/%d" % i for i in range(100)], LARGE, retain=True)
        self.await_ballast(64)
        time.sleep(3.5)  # Up to three slow calls remain: for the ballast and both stores.
        self.leave_free(33)
        time.sleep(0.3)
        room = gauge(self.node, "disk_available_bytes")
        accepted = 0
        for batch in range(100):
            topics = ["kept/%d/%d" % (batch, i) for i in range(WINDOW)]
            accepted += WINDOW - publish_each(p, topics, LARGE, retain=True)
            time.sleep(0.03)
        ballast = data(self.node, "ballast")
        self.assertFalse(os.path.exists(ballast) and os.path.getsize(ballast) > 48 * MIB)
        self.assertLess(accepted * len(LARGE), room - 32 * MIB, "half of the reserve is gone")


class MinorityTest(unittest.TestCase):
    """Another program takes space from one node, also while a second node is down."""

    def setUp(self):
        self.cluster = self.enterContext(cluster_on_disks(3, 256))
        self.bound = disk_bound(self.cluster.leader())
        session = mqtt.Client(self.cluster.leader().mqtt, "offline", clean=False)
        session.subscribe("t", 1)
        session.disconnect()

    def assert_nothing_is_dropped(self):
        leader = self.cluster.leader()
        time.sleep(REVIEW_S)
        self.assertEqual(publish_each(publisher(leader), ["t"] * 170, LARGE), 0)
        self.assertGreater(disk_bound(leader), 0.9 * self.bound)
        session = mqtt.Client(leader.mqtt, "offline", clean=False)
        for _ in range(170):
            self.assertEqual(session.message(20).payload, LARGE)

    def test_a_voter_that_a_new_leader_has_not_heard_does_not_count_as_full(self):
        take_space(self.cluster.followers()[0], 136)
        self.cluster.leader().kill()
        self.assert_nothing_is_dropped()

    def test_a_disk_that_shrinks_does_not_lower_the_bound(self):
        """ZFS reports a smaller file system when snapshots or other datasets fill its pool."""
        time.sleep(REVIEW_S)
        resize_disk(self.cluster.followers()[0], 48)
        self.assert_nothing_is_dropped()

    def test_a_new_leader_does_not_lower_the_bound_for_a_disk_that_has_shrunk(self):
        time.sleep(REVIEW_S)
        shrunk, successor = self.cluster.followers()
        resize_disk(shrunk, 48)
        ctl(self.cluster.leader(), "cluster", "transfer", str(successor.number))
        wait_until(successor.is_leader, 30, "the transfer")
        self.assert_nothing_is_dropped()

    def test_a_disk_that_has_shrunk_does_not_count_when_another_node_rejoins(self):
        time.sleep(REVIEW_S)
        shrunk, other = self.cluster.followers()
        resize_disk(shrunk, 48)
        other.kill()
        with small_disk(data(other), 256):
            other.start()
            other.wait_serving(60)
            self.assert_nothing_is_dropped()
            self.assertEqual(other.terminate(), 0)

    def test_the_last_report_of_a_dead_voter_does_not_count(self):
        dead, other = self.cluster.followers()
        take_space(dead, 160)
        time.sleep(REVIEW_S)
        dead.kill()
        time.sleep(REVIEW_S)
        take_space(other, 136)
        self.assert_nothing_is_dropped()


@deep_only
class NewVoterTest(unittest.TestCase):
    """Only its own disk counts. With five voters, two small disks are no majority."""

    def setUp(self):
        self.cluster = self.enterContext(cluster_on_disks(5, 512))
        time.sleep(REVIEW_S)
        self.bound = disk_bound(self.cluster.leader())

    def bound_with_new_disk(self, node, size_mib):
        node.kill()
        with small_disk(data(node), size_mib):
            node.start()
            node.wait_serving(60)
            wait_until(lambda: all(member["voter"] for member in
                                   node.api("/api/v5/cluster")[1]["members"]), 60, "it votes")
            time.sleep(REVIEW_S)
            bound = disk_bound(self.cluster.leader())
            self.assertEqual(node.terminate(), 0)
        return bound

    def test_the_shrunk_disk_of_a_dead_leader_does_not_count(self):
        shrunk = self.cluster.leader()
        resize_disk(shrunk, 48)
        time.sleep(REVIEW_S)
        shrunk.kill()
        other = next(node for node in self.cluster.followers() if node is not shrunk)
        self.assertGreater(self.bound_with_new_disk(other, 512), 0.9 * self.bound)

    def test_a_shrunk_disk_does_not_hide_a_small_new_one(self):
        shrunk, other = self.cluster.followers()[:2]
        resize_disk(shrunk, 120)
        time.sleep(REVIEW_S)
        self.assertLess(self.bound_with_new_disk(other, 128), 0.3 * self.bound)


class SnapshotTest(unittest.TestCase):
    def fall_behind(self, c):
        """Fills a group to 90 % of the bound, and returns a stopped follower
        that holds it all and needs a snapshot."""
        leader, follower = c.leader(), c.followers()[0]
        ctl(leader, "groups", "set", "$queue/jobs", "declared=true")
        jobs = ["jobs"] * int(disk_bound(leader) * 0.9 / (len(LARGE) * 1.03))
        p = publisher(leader)
        self.assertEqual(publish_each(p, jobs, LARGE), 0)
        self.assertEqual(follower.terminate(), 0)
        self.assertEqual(publish_each(p, ["kept"] * 900, LARGE, True), 0)
        return follower

    def test_a_snapshot_fits_beside_a_group_near_its_bound(self):
        with cluster_on_disks(3, 256) as c:
            follower = self.fall_behind(c)
            follower.start()
            follower.wait_serving(60)
            self.assertEqual(metric(follower, "cluster.snapshots.installed"), 1)
            self.assertEqual(follower.log_count("snapshot not received"), 0)

    @deep_only
    def test_a_snapshot_that_does_not_fit_raises_an_alarm_and_waits(self):
        with cluster_on_disks(3, 256) as c:
            follower = self.fall_behind(c)
            with contextlib.suppress(FileNotFoundError):
                os.remove(data(follower, "ballast"))
            disk = os.statvfs(data(follower))
            with open(data(follower, "other"), "wb") as f:
                os.posix_fallocate(f.fileno(), 0,
                                   disk.f_bavail * disk.f_frsize - 24 * MIB)
            follower.start()
            wait_until(lambda: follower.log_count("snapshot not received"), 60,
                       "the first attempt")
            name = "avocet%d@127.0.0.1" % follower.number
            for node in c.nodes:
                text = wait_until(
                    lambda: alarms(node).get("snapshot_no_space/" + name), 30,
                    "the alarm on node %d" % node.number)
                self.assertIn("--rejoin", text)
                self.assertNotIn("unreachable", str(alarms(node)))
            self.assertLessEqual(c.leader().log_count("transfer started"), 3)
            os.remove(data(follower, "other"))
            follower.wait_serving(60)
            self.assertEqual(metric(follower, "cluster.snapshots.installed"), 1)


class SlowBackup(threading.Thread):
    """Reads a backup at 0.5 MB/s until hurry is set."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.hurry = threading.Event()
        self.was_reset = False
        self.sock = socket.create_connection((node.host, node.http), 60)
        token = base64.b64encode(b"admin:" + PASSWORD.encode())
        self.sock.sendall(b"POST /api/v5/data/export HTTP/1.0\r\n"
                          b"Authorization: Basic %s\r\n"
                          b"Content-Length: 0\r\n\r\n" % token)
        assert b" 200 " in self.sock.recv(100)
        self.start()

    def run(self):
        with self.sock:
            try:
                while self.sock.recv(50000):
                    self.hurry.wait(0.1)
            except ConnectionResetError:
                self.was_reset = True


class BackupTest(unittest.TestCase):
    def test_a_slow_backup_is_cut_off_before_publishers_are_refused(self):
        with cluster_on_disks(1, 160) as c:
            node = c.nodes[0]
            topics = ["kept/%d" % i for i in range(250)]
            p = publisher(node)
            self.assertEqual(publish_each(p, topics, LARGE, True), 0)
            backup = SlowBackup(node)
            wait_until(lambda: node.log_count("backup started"), 30, "backup")
            for _ in range(7):
                self.assertEqual(publish_each(p, topics, LARGE, True), 0)
            backup.hurry.set()
            backup.join(60)
            self.assertTrue(backup.was_reset)
            self.assertEqual(metric(node, "cluster.snapshots.cancelled"), 1)
            self.assertEqual(node.log_count("backup cancelled"), 1)
            self.assertEqual(node.log_count("no space"), 0)
            ctl(node, "backup", os.path.join(c.dir, "fast.backup"))

    def test_a_backup_from_a_full_disk_fails_with_the_cause(self):
        with cluster_on_disks(1, 64) as c:
            node, file = c.nodes[0], os.path.join(c.dir, "backup")
            self.assertEqual(publish_each(publisher(node), ["a", "b"], LARGE, True), 0)
            # A node that sees its disk filling up writes a checkpoint while one still fits.
            node.pause()
            balloon = fill_disk(node)
            node.resume()
            self.assertIn("disk space", ctl(node, "backup", file, code=1).stderr)
            self.assertIn("no space", node.tail())
            self.assertIn("disk is full", ctl(node, "backup", file, code=1).stderr)
            os.remove(balloon)
            wait_until(lambda: control(node, "backup", file).returncode == 0, 30, "a backup")


if __name__ == "__main__":
    unittest.main(verbosity=2)
