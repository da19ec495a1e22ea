"""Disks that are lost, damaged, put back, full or failing; backups; a majority
that is gone."""
import contextlib
import errno
import os
import pty
import shutil
import signal
import struct
import subprocess
import threading
import unittest

import mqtt
from harness import AVOCETD, PASSWORD, Cluster, wait_until

AVOCETCTL = os.path.join(os.path.dirname(AVOCETD), "avocetctl")
FAULTY_DISK = os.environ.get("FAULTY_DISK_LIBRARY",
                             "build/dev/tests/libfaulty_disk.so")


def daemon(node, *words):
    """avocetd with an order for the data directory of a node."""
    return subprocess.run([AVOCETD, "--config", node.config, *words],
                          stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=30)


def control(node, *words, stderr=subprocess.PIPE):
    env = dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD,
               AVOCET_URL="http://127.0.0.1:%d" % node.http)
    return subprocess.run([AVOCETCTL, *words], stdout=subprocess.PIPE,
                          stderr=stderr, text=True, timeout=60, env=env)


def offline(node, *words):
    """avocetctl for a stopped node: no address, no password."""
    return subprocess.run([AVOCETCTL, *words, "--config", node.config],
                          stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=30)


def data(node, name=""):
    return os.path.join(node.dir, "data", name)


def fill(node, count, size=100, first=0):
    p = mqtt.Client(node.mqtt, "fill")
    for i in range(first, first + count):
        p.publish("kept/%d" % i, b"%d:" % i + b"x" * size, 1, retain=True)
    p.disconnect()


def kept(node):
    """The numbers of the retained messages."""
    s = mqtt.Client(node.mqtt, "kept", timeout=10)
    s.subscribe("kept/#", 1)
    got = set()
    packets = s.take_early() + [s.receive(0.5)]
    while packets[0] is not None:
        m = packets.pop(0)
        s.ack(mqtt.PUBACK, m.id)
        got.add(int(m.payload.split(b":")[0]))
        packets = packets or [s.receive(0.5)]
    s.disconnect()
    return got


@contextlib.contextmanager
def small_disk(path, megabytes):
    os.makedirs(path, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % megabytes,
                    "none", path], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", path], check=True)


def fill_disk(node):
    """Returns the file that takes all free space."""
    balloon = data(node, "balloon")
    with open(balloon, "ab", buffering=0) as f, contextlib.suppress(OSError):
        while True:
            f.write(bytes(1 << 16))
    return balloon


class Storage(unittest.TestCase):
    def succeeds(self, done):
        self.assertEqual(done.returncode, 0, done)
        return done.stdout

    def stops(self, node, words):
        """It ends by itself, and the last it says holds these words."""
        self.assertNotEqual(node.wait_ended(15), 0)
        self.assertIn(words, node.tail())

    def voters(self, cluster):
        _, state = cluster.leader().api("/api/v5/cluster")
        return sorted(m["id"] for m in state["members"] if m["voter"])


class PastTest(Storage):
    """A node whose disk has forgotten what the others know of it."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.cluster.__enter__()
        fill(cls.cluster.nodes[0], 20)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def is_back(self, node):
        node.wait_serving()
        wait_until(lambda: self.voters(self.cluster) == [1, 2, 3], 10,
                   "node %d votes again" % node.number)
        self.assertEqual(kept(node), set(range(20)))

    def test_an_empty_disk_is_filled_by_the_others(self):
        node = self.cluster.followers()[0]
        node.kill()
        shutil.rmtree(data(node))
        node.start()
        self.is_back(node)
        with open(node.log, errors="replace") as f:
            self.assertIn("the cluster knows it", f.read())

    def test_an_old_copy_does_not_vote(self):
        node = self.cluster.followers()[0]
        self.assertEqual(node.terminate(), 0)
        shutil.copytree(data(node), node.dir + "/copy")
        node.start()
        node.wait_serving()
        node.kill()
        shutil.rmtree(data(node))
        os.rename(node.dir + "/copy", data(node))
        node.start()
        self.is_back(node)
        with open(node.log, errors="replace") as f:
            self.assertIn("was restored from an old copy", f.read())

    def synced(self, node):
        """Its disk holds all that is committed (pages of a transaction that
        did not end count for nothing, though the file has them)."""
        _, state = self.cluster.leader().api("/api/v5/cluster")
        return any(m["id"] == node.number and
                   m["match_index"] >= state["commit_index"]
                   for m in state["members"])

    def damage(self, directory, what):
        found = 0
        for name in os.listdir(directory):
            with open(os.path.join(directory, name), "r+b") as f:
                content = f.read()
                at = content.find(what)
                while at > 0:
                    found += 1
                    f.seek(at)
                    f.write(b"?")
                    at = content.find(what, at + 1)
        self.assertGreater(found, 0)

    def test_damage_is_found_at_the_start(self):
        for place, graceful in (("log", False), ("state", True)):
            node = self.cluster.followers()[0]
            fill(self.cluster.leader(), 1)
            path, written = data(node, place), b"0:xxxxxxxx"
            if graceful:  # then all is in the state
                self.assertEqual(node.terminate(), 0)
            else:
                wait_until(lambda: self.synced(node), 5, "it is on disk")
                node.kill()
            self.damage(path, written)
            if place == "log":  # no majority is there to repair it
                other = next(n for n in self.cluster.nodes if n is not node)
                other.kill()
                node.start()
                self.stops(node, "run avocetd --rejoin")
                self.assertEqual(daemon(node, "--rejoin").returncode, 1)
                other.start()
                other.wait_serving()
                self.succeeds(daemon(node, "--rejoin", "--yes"))
            node.start()
            self.is_back(node)


class BackupTest(Storage):
    def at_terminal(self, node, *words):
        """What avocetctl says, and what it shows a person meanwhile."""
        terminal, end = pty.openpty()
        with os.fdopen(terminal, "rb", buffering=0) as reads:
            done = control(node, *words, stderr=end)
            os.close(end)
            return self.succeeds(done), reads.read(10000).decode()

    def test_a_majority_is_lost_and_the_survivor_goes_on(self):
        with Cluster(3) as c:
            fill(c.nodes[0], 20)
            survivor, old = c.nodes[2], c.nodes[0]
            # Two of three have them; this one may be behind.
            wait_until(lambda: kept(survivor) == set(range(20)), 10,
                       "the survivor has everything")
            survivor.kill()
            done = daemon(survivor, "--recover", "--yes")
            self.assertEqual(done.returncode, 1)
            self.assertIn("answers", done.stderr)  # the majority lives
            for n in c.nodes[:2]:
                n.kill()
            done = offline(survivor, "cluster", "recover")
            self.assertEqual(done.returncode, 1)
            self.assertIn("add --yes", done.stderr)
            self.succeeds(offline(survivor, "cluster", "recover", "--yes"))
            # What is meant for the others does not delete the last copy.
            said = self.succeeds(daemon(survivor, "--rejoin", "--yes"))
            self.assertIn("only-copy", said)
            for name in ("log", "state"):
                shutil.rmtree(data(survivor, name), ignore_errors=True)
                os.rename(data(survivor, "only-copy/" + name),
                          data(survivor, name))
            survivor.start()
            survivor.wait_serving()
            self.assertEqual(kept(survivor), set(range(20)))
            old.start()
            wait_until(lambda: "different cluster" in old.tail(), 15,
                       "it reports the conflict")
            self.assertFalse(old.serving())
            self.assertEqual(old.terminate(), 0)
            self.succeeds(daemon(old, "--rejoin", "--yes"))
            old.start()
            said, shown = self.at_terminal(survivor, "cluster", "join", "1",
                                           "127.0.0.1:%d" % old.peer)
            self.assertIn("is now a voter", said)
            self.assertIn("node 1: ", shown)
            old.wait_serving()
            self.assertEqual(kept(old), set(range(20)))
            new = c.nodes[1]
            shutil.rmtree(data(new))  # a disk in place of the lost one
            self.succeeds(daemon(new, "--rejoin", "--yes"))
            new.start()
            self.succeeds(control(survivor, "cluster", "join", "2",
                                  "127.0.0.1:%d" % new.peer))
            new.wait_serving()
            self.assertEqual(kept(new), set(range(20)))

    def test_a_backup_begins_a_new_cluster(self):
        with Cluster(1) as c:
            node = c.nodes[0]
            file = os.path.join(c.dir, "backup")
            s = mqtt.Client(node.mqtt, "away", clean=False)
            s.subscribe("kept/#", 1)
            s.disconnect()
            fill(node, 30, 300000)
            with open(file + ".part", "w") as f:  # of a back-up that was killed
                os.fchmod(f.fileno(), 0o666)
            self.succeeds(control(node, "backup", file))
            self.assertEqual(os.stat(file).st_mode & 0o777, 0o600)
            os.mkfifo(file + ".pipe")  # as /dev/null: not to be replaced
            done = control(node, "backup", file + ".pipe")
            self.assertEqual(done.returncode, 2)
            fill(node, 1, first=99)  # not in it
            done = daemon(node, "--restore", file)
            self.assertEqual(done.returncode, 1)
            self.assertIn("stop the other process first", done.stderr)
            node.terminate()
            done = daemon(node, "--restore", file)
            self.assertEqual(done.returncode, 1)
            self.assertIn("already holds a node", done.stderr)
            shutil.rmtree(data(node))
            with open(file, "rb") as f:
                content = f.read()
            for wrong in (content[:-1], content[:5000] + b"?" + content[5001:],
                          b"", b"no backup"):
                with open(file + ".wrong", "wb") as f:
                    f.write(wrong)
                done = daemon(node, "--restore", file + ".wrong")
                self.assertEqual(done.returncode, 1)
                self.assertIn("the backup cannot be used", done.stderr)
            self.succeeds(offline(node, "restore", file))
            node.start()
            node.unfreeze()
            self.assertEqual(kept(node), set(range(30)))
            s = mqtt.Client(node.mqtt, "away", clean=False)
            self.assertTrue(s.connack.present)
            self.assertEqual(len([s.message() for _ in range(30)]), 30)
            s.disconnect()


class FullTest(Storage):
    def test_a_full_disk_refuses_and_goes_on_by_itself(self):
        c = Cluster(1)
        node = c.nodes[0]
        with small_disk(data(node), 64), c:
            fill(node, 10)
            new = mqtt.Client(node.mqtt, "new", version=5)
            old = mqtt.Client(node.mqtt, "old")
            # Its PUBREC is as good as lost: it connects again to repeat it.
            again = mqtt.Client(node.mqtt, "again", False, 5, expiry=60)
            again.publish("once", "x", 2, wait=False, id=7)
            again.expect(mqtt.PUBREC)
            again = mqtt.Client(node.mqtt, "again", False, 5, expiry=60)
            keyed = mqtt.Client(node.mqtt, "keyed", version=5)
            keyed.publish("$dedup/known/once", "x", 1)
            balloon = fill_disk(node)
            wait_until(lambda: "disk is full" in node.api("/status")[1], 5,
                       "/status tells")
            new.publish("kept/full", "x", 1, retain=True, wait=False)
            self.assertEqual(new.expect(mqtt.PUBACK).reason, 0x97)
            new.publish("passing", "x", 1)  # needs no disk
            old.publish("kept/full", "x", 1, retain=True, wait=False)
            with self.assertRaises(mqtt.Closed):
                old.expect(mqtt.PUBACK)
            _, metrics = node.api("/api/v5/metrics?aggregate=true")
            self.assertEqual(metrics["messages.dropped.storage_full"], 2)
            self.assertEqual(keyed.publish("$dedup/new/once", "x", 1).reason, 0x97)
            self.assertEqual(keyed.publish("$dedup/known/once", "x", 1).reason, 0)
            again.publish("once", "x", 2, wait=False, id=7, dup=True)
            answer = again.receive(0.3)
            os.unlink(balloon)
            self.assertEqual((answer or again.expect(mqtt.PUBREC)).reason, 0)
            wait_until(lambda: "disk is full" not in node.api("/status")[1], 5,
                       "/status tells")
            new.publish("kept/10", "10:", 1, retain=True)
            new.disconnect()
            node.kill()
            node.start()
            node.wait_serving()
            self.assertEqual(kept(node), set(range(11)))

    def test_no_space_for_a_lock_file_is_not_reported_as_damage(self):
        c = Cluster(1)
        node = c.nodes[0]
        with small_disk(data(node), 64), c:
            fill(node, 10)
            node.kill()
            os.unlink(data(node, "state/lock.mdb"))
            balloon = fill_disk(node)
            node.start()
            self.stops(node, "free up disk space")
            os.unlink(balloon)
            node.start()
            node.wait_serving()
            self.assertEqual(kept(node), set(range(10)))

    def test_a_first_start_asks_for_space_wherever_it_runs_out(self):
        node = self.enterContext(Cluster(1)).nodes[0]
        node.kill()
        for free_kib in range(4, 72, 8):
            with small_disk(data(node), 64):
                balloon = fill_disk(node)
                os.truncate(balloon, os.path.getsize(balloon) - (free_kib << 10))
                os.truncate(node.log, 0)
                node.start()
                self.stops(node, "free up disk space")
                os.unlink(balloon)
                node.start()
                node.wait_serving()
                node.kill()

    def test_a_store_that_is_too_small_refuses(self):
        """Until it may be larger; what was acknowledged is there."""
        with Cluster(1, options=["storage_map_size 20000000", "max_retained_bytes 1GB"]) as c:
            node = c.nodes[0]
            p = mqtt.Client(node.mqtt, "p", version=5, timeout=20)
            acked, reason = set(), 0
            while reason == 0 and len(acked) < 1000:
                number = len(acked)
                p.publish("kept/%d" % number, b"%d:" % number + bytes(200000),
                          1, retain=True, wait=False)
                reason = p.expect(mqtt.PUBACK).reason
                acked |= {number} if reason < 0x80 else set()
                reason = 0 if reason == 0x10 else reason
            self.assertEqual(reason, 0x97)
            self.assertIn("storage_map_size", node.api("/status")[1])
            node.kill()
            with open(node.config) as f:
                config = f.read()
            with open(node.config, "w") as f:
                f.write(config.replace("storage_map_size 2",
                                       "storage_map_size 90"))
            node.start()
            node.wait_serving()
            self.assertEqual(kept(node), acked)
            fill(node, 1)

    def test_a_page_that_cannot_be_read(self):
        with Cluster(1) as c:
            c.nodes[0].process.send_signal(signal.SIGBUS)
            self.stops(c.nodes[0], "the data cannot be read")

    def test_a_failed_sync_stops_the_node(self):
        c = Cluster(1)
        node = c.nodes[0]
        disk = os.path.join(c.dir, "disk")
        node.env = {"LD_PRELOAD": os.path.abspath(FAULTY_DISK),
                    "FAULTY_DISK": disk}

        def set_error(error):
            with open(disk, "r+b" if os.path.exists(disk) else "wb") as f:
                f.write(struct.pack("ii", error, 0))

        set_error(0)
        with c:
            fill(node, 5)
            p = mqtt.Client(node.mqtt, "p")
            set_error(errno.EIO)
            p.publish("kept/5", "5:", 1, retain=True, wait=False)
            self.stops(node, "so this node stops")
            with self.assertRaises(mqtt.Closed):
                p.expect(mqtt.PUBACK)
            set_error(0)
            node.start()
            node.wait_serving()
            self.assertLessEqual(set(range(5)), kept(node))

    def test_a_follower_waits_for_a_slow_commit_as_long_as_the_leader(self):
        c = Cluster(3)
        disk = os.path.join(c.dir, "disk")

        def set_delay(ms):
            with open(disk, "r+b" if os.path.exists(disk) else "wb") as f:
                f.write(struct.pack("ii", 0, ms))

        set_delay(0)
        for node in c.nodes:
            node.env = {"LD_PRELOAD": os.path.abspath(FAULTY_DISK),
                        "FAULTY_DISK": disk}
        with c:
            follower = c.followers()[0]
            self.assertEqual(follower.api("/api/v5/banned")[0], 200)
            set_delay(2300)
            recovery = threading.Timer(0.5, set_delay, [0])
            recovery.start()
            status, answer = follower.api("/api/v5/banned", "POST",
                                          {"as": "clientid", "who": "a"})
            recovery.join()
            self.assertEqual(status, 200, answer)


class FileTest(Storage):
    def test_a_link_to_a_volume_that_is_not_mounted_survives_a_start(self):
        with Cluster(1) as c:
            node = c.nodes[0]
            fill(node, 10)
            node.kill()
            file, volume = data(node, "state/data.mdb"), os.path.join(node.dir, "volume")
            os.renames(file, volume + "-away/data.mdb")
            os.symlink(volume + "/data.mdb", file)
            node.start()
            self.stops(node, "cannot open the data file")
            os.rename(volume + "-away", volume)
            node.start()
            node.wait_serving()
            self.assertEqual(kept(node), set(range(10)))

    def test_one_process_has_a_directory(self):
        """Another one touches nothing in it, not even what is being received."""
        with Cluster(1) as c:
            node = c.nodes[0]
            staging = data(node, "staging")
            os.mkdir(staging)
            second = daemon(node)
            self.assertNotEqual(second.returncode, 0)
            self.assertIn("is in use", second.stderr)
            self.assertTrue(os.path.isdir(staging))

    def test_a_store_is_gone(self):
        """One of both: what is left is not taken for everything."""
        with Cluster(1) as c:
            node = c.nodes[0]
            fill(node, 5)
            self.assertEqual(node.terminate(), 0)  # all is in the state
            os.rename(data(node, "state"), data(node, "away"))
            node.start()
            self.stops(node, "part of the data is lost")
            shutil.rmtree(data(node, "state"))
            os.rename(data(node, "away"), data(node, "state"))
            shutil.rmtree(data(node, "log"))
            for _ in range(2):
                node.start()
                self.stops(node, "log is missing")
            self.succeeds(daemon(node, "--recover", "--yes"))
            node.start()
            node.wait_serving()
            self.assertEqual(kept(node), set(range(5)))

    def test_a_state_came_and_its_log_did_not_follow(self):
        """As when a node dies while it takes a snapshot in."""
        with Cluster(1) as c:
            node = c.nodes[0]
            with open(node.config, "a") as f:
                f.write("node_id 1\ncluster_listener 127.0.0.1:%d\n"
                        "cluster_node 1 127.0.0.1:%d\n"
                        % (node.peer, node.peer))
            node.kill()
            node.start()
            node.wait_serving()
            fill(node, 5)
            self.assertEqual(node.terminate(), 0)
            self.succeeds(daemon(node, "--rejoin", "--yes"))
            os.rename(data(node, "only-copy/state"), data(node, "state"))
            node.start()
            node.wait_serving()
            fill(node, 1, first=5)
            self.assertEqual(kept(node), set(range(6)))

    def test_cluster_lines_without_effect_are_told(self):
        """The store first ran alone; then the file names a cluster."""
        c = Cluster(1)
        with c:
            node = c.nodes[0]
            fill(node, 5)
            self.assertEqual(node.terminate(), 0)
            with open(node.config, "a") as f:
                f.write("node_id 1\ncluster_listener 127.0.0.1:%d\n"
                        "cluster_node 1 127.0.0.1:%d\n"
                        "cluster_node 2 127.0.0.1:1\n" % (node.peer, node.peer))
            node.start()
            node.wait_serving()
            with open(node.log, errors="replace") as f:
                self.assertIn("node 2 is listed but is not a member", f.read())
            self.assertEqual(kept(node), set(range(5)))

            def address():
                _, state = node.api("/api/v5/cluster")
                return state["members"][0]["address"]
            wait_until(lambda: address() == "127.0.0.1:%d" % node.peer, 5,
                       "others can reach it")
            self.assertEqual(node.terminate(), 0)
            with open(node.config) as f:
                config = f.read()
            with open(node.config, "w") as f:
                f.write(config.replace("cluster_node 1 127.0.0.1",
                                       "cluster_node 1 10.0.0.1"))
            node.start()
            node.wait_serving()
            with open(node.log, errors="replace") as f:
                self.assertIn("the cluster looks for that node at", f.read())


if __name__ == "__main__":
    unittest.main(verbosity=2)
