"""No command presents stale or partial data as complete: backups, the recovery
after losing the majority, and the journal."""
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time
import unittest

import mqtt
from ctl import AVOCETCTL, ctl
from harness import Cluster, wait_until
from test_storage import small_disk
from tier import deep_only
from webserver import WebServer

BLOCK = 4096


def offline(node, *words, code=0):
    """Runs avocetctl on the files of a stopped node, and returns its output."""
    done = subprocess.run([AVOCETCTL, *words, "--config", node.config], text=True, timeout=60,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=False)
    assert done.returncode == code, done
    return done.stdout


def session(node, name):
    return mqtt.Client(node.mqtt, name, version=5, clean=False, expiry=3600, timeout=20)


def subscribe(node, name, topic):
    client = session(node, name)
    client.subscribe(topic, 1)
    client.disconnect()
    node.wait_offline(name, 20)


def publish(node, topic, payloads):
    client = mqtt.Client(node.mqtt, "publisher", timeout=20)
    for payload in payloads:
        assert client.publish(topic, payload, 1).reason == 0
    client.disconnect()


def numbered(prefix, count):
    return [b"%s-%04d-payload" % (prefix, i) for i in range(count)]


def drain(node, name, topic):
    """Everything that waits for the session, which subscribes to `topic`."""
    publish(node, topic, [b"end"])
    client = session(node, name)
    payloads = list(iter(lambda: client.message().payload, b"end"))
    client.disconnect()
    return payloads


def log_end(text):
    return tuple(map(int, re.search(r"last log term (\d+), last log index (\d+)", text).groups()))


def wait_for_api(node):
    def answers():
        try:
            return node.api("/api/v5/cluster")[0] == 200
        except OSError:
            return False
    wait_until(answers, 20, "the API answers")


class LostMajorityTest(unittest.TestCase):
    def test_a_restarted_voter_refuses_backups_and_is_chosen_for_recovery(self):
        with Cluster(3, replicas=1) as cluster:
            voter, replica = cluster.leader(), cluster.nodes[3]
            file = pathlib.Path(cluster.dir, "backup")
            subscribe(voter, "meter", "t")
            ctl(replica, "backup", file)
            good = file.read_bytes()
            self.assertEqual(replica.terminate(), 0)
            # Two followers could commit a message before the leader has written it.
            first, second = (node for node in cluster.nodes[:3] if node is not voter)
            first.kill()
            sent = numbered(b"m", 100)
            publish(voter, "t", sent)
            voter.kill()
            second.kill()
            for node in (voter, replica):
                node.start()
                wait_for_api(node)

            self.assertIn("no quorum", ctl(voter, "backup", "--force", file, code=1).stderr)
            self.assertEqual(file.read_bytes(), good)
            self.assertFalse(os.path.exists(f"{file}.part"))
            self.assertEqual(voter.api("/api/v5/data/export", "POST")[0], 503)

            ends = [log_end(ctl(node, "cluster", "status").stdout) for node in (voter, replica)]
            self.assertGreater(ends[0], ends[1])
            self.assertIn("stop", offline(voter, "cluster", "recover", "--inspect", code=1))
            for node, end in zip((voter, replica), ends):
                node.kill()
                self.assertEqual(log_end(offline(node, "cluster", "recover", code=1)), end)
                # --inspect wins over --yes, so the second run finds the same log.
                for flags in (["--inspect", "--yes"], ["--inspect"]):
                    self.assertEqual(log_end(offline(node, "cluster", "recover", *flags)), end)
            offline(voter, "cluster", "recover", "--yes")
            voter.start()
            voter.wait_serving()
            self.assertEqual(drain(voter, "meter", "t"), sent)


class BackupTest(unittest.TestCase):
    def serve(self, answer):
        server = WebServer(answer)
        self.addCleanup(server.stop)
        server.host, server.http = "127.0.0.1", server.port
        return server

    def test_a_backup_never_installs_the_unfinished_file_of_another(self):
        with Cluster(1) as cluster:
            file = pathlib.Path(cluster.dir, "backup")
            part = pathlib.Path(f"{file}.part")
            ctl(cluster.nodes[0], "backup", file)
            good = file.read_bytes()
            replaced = threading.Event()

            def answer(request):
                if request.command == "POST":
                    part.unlink()
                    part.write_bytes(b"the start of another backup")
                    replaced.set()
                request.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + good)
                raise ConnectionAbortedError

            done = ctl(self.serve(answer), "backup", "--force", file, code=1)
            self.assertTrue(replaced.is_set())
            self.assertIn("another backup", done.stderr)
            self.assertEqual(file.read_bytes(), good)

    @deep_only
    def test_a_backup_waits_for_a_slow_checkpoint(self):
        with Cluster(1) as cluster:
            file = pathlib.Path(cluster.dir, "backup")
            ctl(cluster.nodes[0], "backup", file)
            good = file.read_bytes()

            def answer(request):
                request.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
                if request.path.endswith("/data/export"):
                    time.sleep(25)
                    request.wfile.write(good)
                raise ConnectionAbortedError

            ctl(self.serve(answer), "backup", "--force", file)


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class RootTest(unittest.TestCase):
    def test_offline_commands_leave_the_data_to_its_owner(self):
        """The package's configuration has no `user`, because systemd sets it."""
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            data, file = pathlib.Path(node.dir, "data"), pathlib.Path(cluster.dir, "backup")
            ctl(node, "backup", file)
            self.assertEqual(node.terminate(), 0)
            for entry in (data, *data.rglob("*")):
                shutil.chown(entry, "nobody")

            def run(*words):
                offline(node, *words)
                self.assertEqual([entry for entry in data.rglob("*")
                                  if entry.owner() != "nobody" and entry.name != "salvaged"], [])

            run("compact")
            run("salvage", data / "salvaged")
            for name in ("log", "state"):
                shutil.rmtree(data / name)
            run("restore", file)

    def test_a_restore_to_a_full_disk_does_not_blame_the_backup(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            file = pathlib.Path(cluster.dir, "backup")
            subscribe(node, "meter", "t")
            publish(node, "t", [bytes(2 << 20)])
            ctl(node, "backup", file)
            self.assertEqual(node.terminate(), 0)
            with small_disk(os.path.join(node.dir, "data"), 1):
                self.assertIn("free up disk space", offline(node, "restore", file, code=1))


class JournalTest(unittest.TestCase):
    def test_a_lost_write_is_damage_unless_it_is_the_last(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            journal = pathlib.Path(node.dir, "data", "log", "journal")
            subscribe(node, "meter", "t")
            wait_until(lambda: journal.exists() and journal.stat().st_size == 2 << 20, 20,
                       "the journal exists")
            before = journal.read_bytes()
            sent = numbered(b"m", 100)
            publish(node, "t", sent)
            node.kill()
            after = journal.read_bytes()

            def lose(payload):
                at = after.index(payload) // BLOCK * BLOCK
                journal.write_bytes(after[:at] + before[at:at + BLOCK] + after[at + BLOCK:])

            lose(sent[10])
            node.start()
            self.assertNotEqual(node.wait_ended(20), 0)
            self.assertIn("corrupt", node.tail())

            at = after.index(sent[-1]) // BLOCK * BLOCK
            journal.write_bytes(after[:at] + before[at:])
            node.start()
            node.wait_serving()
            self.assertEqual(drain(node, "meter", "t"), sent[:-1])

    def test_a_kill_loses_nothing_when_both_files_have_been_reused(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            wait_until(lambda: node.api("/api/v5/cluster")[1]["level"] >= 3, 20, "level 3")
            subscribe(node, "meter", "t")
            sent = [text.ljust(50_000) for text in numbered(b"m", 200)]  # 39 fit into a file
            publish(node, "t", sent)
            node.kill()
            second = pathlib.Path(node.dir, "data", "log", "journal2").read_bytes()
            self.assertIn(b"-payload", second)
            node.start()
            node.wait_serving()
            self.assertTrue(drain(node, "meter", "t") == sent)


if __name__ == "__main__":
    unittest.main()
