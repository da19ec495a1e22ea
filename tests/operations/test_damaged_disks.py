"""A running node's disk is damaged, deleted, hung or full."""
import contextlib
import os
import re
import shutil
import struct
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, bulk_options, wait_until
from test_storage import FAULTY_DISK, daemon, small_disk
from tier import deep_only
from testlib.incident import (consume, declare, get, jobs, submit, verified_at, volume, wait_alarm,
                              wait_logged, wait_whole, worker)


def checkpoint(node):
    ctl(node, "backup", "--force", volume(node, "backup"))


def flip_bit(node, text, store="state"):
    """In every copy of the text in that store."""
    with open(volume(node, f"data/{store}/data.mdb"), "r+b", buffering=0) as file:
        places = [m.start() for m in re.finditer(re.escape(text), file.read())]
        assert places
        for at in places:
            os.pwrite(file.fileno(), bytes([text[0] ^ 1]), at)


def zero_page_header(node, text, store="state"):
    with open(volume(node, f"data/{store}/data.mdb"), "r+b", buffering=0) as file:
        for found in re.finditer(re.escape(text), file.read()):
            os.pwrite(file.fileno(), bytes(512), found.start() // 4096 * 4096)


class DamageTest(unittest.TestCase):
    def damage_leader(self, cluster, sent):
        leader = cluster.leader()
        declare(leader)
        submit(leader, sent)
        checkpoint(leader)
        flip_bit(leader, sent[len(sent) * 3 // 4])
        return leader

    def test_a_flipped_bit_is_found_and_repaired(self):
        sent = jobs("job", 100)
        with Cluster(3) as cluster:
            damaged = self.damage_leader(cluster, sent)
            since = int(time.time())
            wait_logged(damaged, "data is repaired")
            self.assertIsNot(cluster.leader(), damaged)
            wait_whole(cluster)
            wait_until(lambda: verified_at(damaged) > since, 20, "a pass finds no damage")
            checkpoint(damaged)
            self.assertEqual(consume(damaged), sent)

    @deep_only
    def test_a_follower_loses_its_disk_before_the_damage_is_found(self):
        sent = jobs("job", 100)
        with Cluster(3) as cluster:
            follower = cluster.followers()[0]
            follower.kill()
            damaged = self.damage_leader(cluster, sent)
            shutil.rmtree(volume(follower))
            follower.start()
            wait_logged(damaged, "data is repaired")
            wait_whole(cluster)
            self.assertEqual(consume(follower), sent)

    @deep_only
    def test_a_consumer_reaches_the_damage_first(self):
        sent = jobs("job", 3000, 2000)
        # A job in the head is not read from the disk.
        with Cluster(3, options=["max_queue_head_messages 100"]) as cluster:
            follower = cluster.followers()[0]
            damaged = self.damage_leader(cluster, sent)
            self.assertEqual(consume(follower), sent)
            wait_logged(damaged, "data is repaired")

    @deep_only
    def test_a_node_that_cannot_load_its_state_still_completes_the_majority(self):
        sent = jobs("job", 100)
        with Cluster(3) as cluster:
            lost, intact = cluster.followers()
            lost.kill()
            damaged = self.damage_leader(cluster, sent)
            damaged.kill()
            damaged.start()
            wait_logged(damaged, "data is repaired")
            damaged.wait_serving()
            intact.wait_serving()
            self.assertEqual(consume(damaged), sent)

    @deep_only
    def test_damage_in_the_log_before_the_checkpoint_prevents_no_start(self):
        sent = jobs("job", 2, 600_000)  # too large for the journal
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            declare(node)
            submit(node, sent)
            submit(node, [b"last"])
            node.terminate()
            flip_bit(node, sent[0][:20], "log")
            node.start()
            node.wait_serving()
            wait_logged(node, "an old log entry is damaged")
            self.assertTrue(consume(node) == [*sent, b"last"])

    @deep_only
    def test_a_lagging_follower_needs_a_damaged_log_entry(self):
        sent = jobs("job", 140, 600_000)  # more than the log's cache
        with Cluster(3, options=bulk_options()) as cluster:
            leader, (lagging, lost) = cluster.leader(), cluster.followers()
            declare(leader)
            lagging.terminate()
            submit(leader, sent)
            checkpoint(leader)
            flip_bit(leader, sent[1][:20], "log")
            lost.kill()
            lagging.start()
            wait_logged(leader, "an old log entry is damaged")
            lagging.wait_serving()
            self.assertTrue(consume(lagging) == sent)

    @deep_only
    def test_a_node_starts_with_a_page_on_which_lmdb_would_crash(self):
        sent = jobs("job", 100, 100)
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            declare(node)
            submit(node, sent)
            node.terminate()
            zero_page_header(node, sent[50])
            node.start()
            wait_logged(node, "data is repaired")
            node.wait_serving()
            self.assertEqual(consume(node), sent)

    @deep_only
    def test_a_leader_remembers_the_page_that_stopped_it(self):
        sent = jobs("job", 1000, 100)
        with Cluster(3, options=["max_queue_head_messages 200"]) as cluster:
            leader, follower = cluster.leader(), cluster.followers()[0]
            declare(leader)
            submit(leader, sent)
            checkpoint(leader)
            zero_page_header(leader, sent[750])
            self.assertEqual(consume(follower), sent)
            if not leader.alive():  # else the verification was faster
                self.assertTrue(volume(leader, "data/state/damaged").exists())
                self.assertNotEqual(leader.wait_ended(), 0)
                leader.start()
            wait_logged(leader, "data is repaired")

    @deep_only
    def test_a_single_node_goes_on_with_an_alarm_until_the_row_is_gone(self):
        sent = jobs("job", 100)
        with Cluster(1) as cluster:
            node = self.damage_leader(cluster, sent)
            self.assertIn("salvage", wait_alarm(node, "data_fault"))
            ctl(node, "backup", "--force", volume(node, "backup"), code=1)
            self.assertEqual(consume(node), sent)
            wait_until(lambda: not volume(node, "data/state/damaged").exists(), 30, "it is intact")


class LogTest(unittest.TestCase):
    def zero_journals(self, node):
        """The first sector of those that are in use."""
        for journal in volume(node, "data/log").glob("journal*"):
            with journal.open("r+b", buffering=0) as file:
                if b"job-" in file.read():
                    os.pwrite(file.fileno(), bytes(512), 0)
                    os.fsync(file.fileno())

    def test_a_node_that_starts_with_a_damaged_log_is_repaired_once(self):
        sent = jobs("job", 100)
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            declare(node)
            submit(node, sent)
            checkpoint(node)
            node.kill()
            volume(node, "data/log/journal").write_bytes(b"")
            node.start()
            node.wait_serving(40)
            self.assertEqual(consume(node), sent)
            self.assertTrue(volume(node, "data/only-copy/state/data.mdb").exists())
            self.assertIn("delete only-copy", wait_alarm(node, "data_fault"))
            self.assertEqual(get(node, "/status?format=json")["storage"], "data_fault")
            node.kill()
            volume(node, "data/log/data.mdb").write_bytes(bytes(8192))
            node.start()
            self.assertNotEqual(node.wait_ended(30), 0)
            self.assertIn("--rejoin", node.tail())

    def assert_heals(self, sent, damage):
        with Cluster(3) as cluster:
            node = cluster.leader()
            declare(node)
            submit(node, sent)
            damage(node)
            wait_logged(node, "log is damaged")
            submit(node, [b"last"])
            since = int(time.time())
            wait_until(lambda: verified_at(node) > since, 40, "a pass finds no damage")
            node.kill()
            node.start()
            node.wait_serving()
            self.assertFalse(volume(node, "data/only-copy").exists())
            self.assertTrue(consume(node) == [*sent, b"last"])

    @deep_only
    def test_a_running_node_rewrites_its_journal(self):
        self.assert_heals(jobs("job", 100), self.zero_journals)

    @deep_only
    def test_a_checkpoint_replaces_a_damaged_entry(self):
        self.assert_heals(jobs("job", 1, 600_000), lambda n: flip_bit(n, b"job-00000;", "log"))

    @deep_only
    def test_a_restart_replaces_a_log_with_a_damaged_page(self):
        sent = jobs("job", 2, 600_000)
        with Cluster(3) as cluster:
            node = cluster.leader()
            declare(node)
            submit(node, sent)
            zero_page_header(node, sent[0][:20], "log")
            wait_logged(node, "Restart this node")
            self.assertIn("log is damaged", wait_alarm(node, "data_fault"))
            node.kill()
            node.start()
            wait_logged(node, "copies the data")
            wait_whole(cluster)
            self.assertTrue(consume(node) == sent)
            self.assertIn("delete only-copy", wait_alarm(node, "data_fault"))
            shutil.rmtree(volume(node, "data/only-copy"))
            wait_until(lambda: "data_fault" not in str(get(node, "/api/v5/alarms?activated=true")),
                       20, "the alarm ends")

    @deep_only
    def test_an_interrupted_rejoin_keeps_one_whole_copy_without_headroom(self):
        sent = jobs("job", 2, 600_000)
        with Cluster(3) as cluster:
            node = cluster.nodes[0]
            declare(node)
            submit(node, sent)
            wait_until(volume(node, "data/ballast").exists, 20, "space is set aside")
            for each in cluster.nodes:
                each.kill()
            volume(node, "data/log/journal").write_bytes(b"")
            volume(node, "data/log/damaged").touch()
            os.renames(volume(node, "data/state"), volume(node, "data/only-copy/state"))
            node.start()
            self.assertIn("delete only-copy", wait_alarm(node, "data_fault"))
            log = volume(node, "data/only-copy/log/data.mdb").stat()
            self.assertLess(log.st_blocks * 512, log.st_size + 65536)
            for other in cluster.nodes[1:]:
                other.start()
            wait_whole(cluster)
            self.assertTrue(consume(node) == sent)

    @deep_only
    def test_a_node_founds_no_cluster_after_an_interrupted_rejoin(self):
        cluster = Cluster(3)
        node = cluster.nodes[0]
        with cluster:
            for each in cluster.nodes:
                each.kill()
                shutil.rmtree(volume(each))
            volume(node, "data/only-copy/log").mkdir(parents=True)
            volume(node, "data/only-copy/log/damaged").touch()
            for each in cluster.nodes:
                each.start()
            self.assertIn("waiting to join", wait_alarm(node, "no_quorum"))
            self.assertFalse(any(each.serving() for each in cluster.nodes))


def delete_volume(node):
    """The node may create a file meanwhile."""
    def is_gone():
        shutil.rmtree(volume(node), ignore_errors=True)
        return not volume(node).exists()
    wait_until(is_gone, 20, "the directory is deleted")


class DeletedTest(unittest.TestCase):
    def test_a_single_node_stops_acknowledging_and_can_be_backed_up(self):
        sent = jobs("job", 100)
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            declare(node)
            submit(node, sent)
            producer = mqtt.Client(node.mqtt, "late", version=5, timeout=20)
            delete_volume(node)
            with contextlib.suppress(mqtt.Closed):
                producer.publish("jobs", "late", 1, wait=False)
                self.assertEqual(producer.receive(20).kind, mqtt.DISCONNECT)
            self.assertFalse(node.serving())
            self.assertIn("was deleted", get(node, "/status"))
            self.assertEqual(get(node, "/status?format=json")["storage"], "data_fault")
            self.assertIn("avocetctl backup", wait_alarm(node, "data_fault"))
            self.assertGreaterEqual(worker(node).connack.reason, 0x80)
            checkpoint(node)
            node.terminate()
            self.assertEqual(daemon(node, "--restore", volume(node, "backup")).returncode, 0)
            cluster.start()
            node.unfreeze()
            self.assertEqual(consume(node), sent)

    @deep_only
    def test_a_leader_leaves_the_cluster_to_the_others(self):
        sent = jobs("job", 20)
        with Cluster(3) as cluster:
            leader, other = cluster.leader(), cluster.followers()[0]
            declare(leader)
            delete_volume(leader)
            self.assertIn("was deleted", wait_alarm(other, "data_fault"))
            self.assertFalse(leader.serving())
            other.wait_serving()
            submit(other, sent)
            ctl(leader, "backup", volume(leader, "backup"), code=1)
            leader.terminate()
            leader.start()
            wait_whole(cluster)
            self.assertEqual(consume(leader), sent)


class HungTest(unittest.TestCase):
    @deep_only
    def test_three_healthy_voters_of_five_get_a_leader(self):
        cluster = Cluster(5, relayed=True)
        for node in cluster.nodes:
            volume(node, "disk").write_bytes(bytes(12))
            node.env = {"LD_PRELOAD": os.path.abspath(FAULTY_DISK),
                        "FAULTY_DISK": str(volume(node, "disk"))}
        with cluster:
            leader = cluster.leader()
            hung, healthy, *cut_off = cluster.followers()
            declare(leader)
            with open(volume(hung, "disk"), "r+b") as disk:
                disk.write(struct.pack("ii", 0, -1))
            for node in cut_off:
                cluster.network.cut(leader.number, node.number)
            wait_until(healthy.is_leader, 20, "the voter that reaches all others leads")
            healthy.wait_serving()
            submit(healthy, [b"job"])
            self.assertEqual(consume(healthy), [b"job"])
            hung.kill()


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class FullTest(unittest.TestCase):
    def drain(self, megabytes, sent, loses_ballast=False):
        """Another program takes every free byte, again and again."""
        cluster = Cluster(1)
        node = cluster.nodes[0]
        done = threading.Event()

        def fill():
            with open(volume(node, "data/other"), "ab", buffering=0) as other, \
                    contextlib.suppress(OSError):
                for _ in range(megabytes * 16):
                    other.write(bytes(1 << 16))

        def keep_full():
            while not done.wait(0.05):
                fill()

        with small_disk(volume(node), megabytes), cluster, contextlib.ExitStack() as stack:
            declare(node)
            submit(node, sent)
            ballast = volume(node, "data/ballast")
            wanted = min(4 * sum(map(len, sent)), megabytes << 18)
            wait_until(lambda: ballast.exists() and ballast.stat().st_blocks * 512 >= wanted, 20,
                       "space is set aside")
            if loses_ballast:  # as if the other program were the first to get that space
                ballast.rename(volume(node, "data/taken"))
            filler = threading.Thread(target=keep_full)
            filler.start()
            stack.callback(filler.join)
            stack.callback(done.set)
            wait_until(lambda: "disk is full" in get(node, "/status"), 20, "it notices")
            client = worker(node)
            for payload in sent:
                self.assertEqual(client.message().payload, payload)
            client.disconnect()

    def test_the_other_program_gets_all_that_the_ballast_frees(self):
        self.drain(128, jobs("job", 6000, 1000), loses_ballast=True)

    @deep_only
    def test_the_other_program_gets_the_ballast_of_a_large_backlog(self):
        self.drain(256, jobs("job", 10000, 4000), loses_ballast=True)

    def test_consumers_drain_a_small_backlog(self):
        self.drain(128, jobs("job", 6000, 1000))

    @deep_only
    def test_consumers_drain_a_tiny_backlog(self):
        self.drain(64, jobs("job", 5000))

    @deep_only
    def test_consumers_drain_a_large_backlog(self):
        self.drain(256, jobs("job", 10000, 4000))


if __name__ == "__main__":
    unittest.main()
