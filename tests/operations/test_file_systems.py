"""Another program keeps a disk full, on each kind of file system."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster, wait_until
from test_disk_bounds import MIB, gauge
from test_slow_nodes import use_faulty_disk
from test_storage import fill_disk, small_disk
from testlib.incident import declare, jobs, submit, volume, worker
from tier import deep_only

COPY_ON_WRITE = "uses copy-on-write"


@contextlib.contextmanager
def file_system(path, kind, megabytes):
    if not shutil.which("mkfs." + kind):
        raise unittest.SkipTest(f"mkfs.{kind} is not installed")
    image = pathlib.Path(f"{path}.img")
    image.touch()
    os.truncate(image, megabytes * MIB)
    path.mkdir(exist_ok=True)
    subprocess.run(["mkfs." + kind, "-q", image], check=True, capture_output=True)
    if subprocess.run(["mount", "-o", "loop", image, path], check=False).returncode != 0:
        raise unittest.SkipTest(f"this host cannot mount an image of {kind}")
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", path], check=True)


@contextlib.contextmanager
def kept_full(node):
    done = threading.Event()

    def keep_full():
        while not done.wait(0.02):
            with contextlib.suppress(OSError):
                fill_disk(node)

    filler = threading.Thread(target=keep_full)
    filler.start()
    try:
        yield
    finally:
        done.set()
        filler.join()


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class FileSystemTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1)
        self.node, = self.cluster.nodes

    def ballast(self):
        path = volume(self.node, "data/ballast")
        return path.stat().st_blocks * 512 if path.exists() else 0

    def store(self, sent):
        declare(self.node)
        submit(self.node, sent)
        wait_until(lambda: self.ballast() >= 32 * MIB, 20, "space is set aside")

    def drain(self, disk):
        sent = jobs("job", 2000, 4000)
        with disk, self.cluster:
            self.store(sent)
            with kept_full(self.node):
                wait_until(lambda: shutil.disk_usage(volume(self.node)).free < 4 * MIB, 30,
                           "the disk is full")
                time.sleep(2)
                self.assertGreater(self.ballast(), 8 * MIB, "the other program has the ballast")
                client = worker(self.node)
                for payload in sent:
                    self.assertEqual(client.message().payload, payload)
                client.disconnect()
                self.node.kill()
                self.node.start()
                self.node.wait_serving(30)
            self.assertEqual(self.node.log_count(COPY_ON_WRITE), 0)

    def test_tmpfs(self):
        self.drain(small_disk(volume(self.node), 256))

    @deep_only
    def test_ext4(self):
        self.drain(file_system(volume(self.node), "ext4", 256))

    @deep_only
    def test_btrfs(self):
        self.drain(file_system(volume(self.node), "btrfs", 400))

    @deep_only
    def test_older_files_on_btrfs_lose_nothing_and_get_a_remedy(self):
        """The node stops if the space ends just before LMDB's meta page."""
        sent = jobs("job", 2000, 4000)
        with file_system(volume(self.node), "btrfs", 400), self.cluster:
            self.store(sent)
            self.node.terminate()
            for store in volume(self.node, "data/state"), volume(self.node, "data/log"):
                store.rename(old := store.with_suffix(".copy"))
                store.mkdir()
                for file in old.iterdir():
                    (store / file.name).write_bytes(file.read_bytes())
                shutil.rmtree(old)
            self.node.start()
            self.node.wait_serving(30)
            self.assertEqual(self.node.log_count(COPY_ON_WRITE), 2)
            balloon = fill_disk(self.node)
            with contextlib.suppress(mqtt.Closed, OSError):
                self.assertEqual(worker(self.node).message(ack=False).payload, sent[0])
            self.node.process.terminate()
            if self.node.wait_ended() != 0:
                self.assertIn("full disk with copy-on-write", self.node.tail())
            pathlib.Path(balloon).unlink()
            self.node.start()
            self.node.wait_serving(30)
            client = worker(self.node)
            self.assertCountEqual([client.message().payload for _ in sent], sent)

    def test_space_that_fallocate_does_not_reserve_is_not_counted(self):
        use_faulty_disk(self.node, {"FAULTY_DISK_NO_RESERVE": "1"})
        with small_disk(volume(self.node), 256), self.cluster:
            declare(self.node)
            submit(self.node, jobs("job", 100, 80000))
            self.node.wait_for_checkpoint()
            time.sleep(1)
            self.assertLess(gauge(self.node, "disk_available_bytes"),
                            shutil.disk_usage(volume(self.node)).free + 8 * MIB)
            fill_disk(self.node)
            wait_until(lambda: gauge(self.node, "disk_available_bytes") < 8 * MIB, 20,
                       "the node knows that nothing is left")


if __name__ == "__main__":
    unittest.main()
