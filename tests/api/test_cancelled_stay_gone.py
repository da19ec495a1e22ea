"""A cancelled time-out's row stays on the disk for a while. No copy of the disk revives it."""
import os
import pathlib
import shutil
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase
from harness import AVOCETD, PASSWORD

MESSAGES = "/mqtt/delayed/messages"
COUNT = 1000


def run(*command):
    done = subprocess.run(command, env={"AVOCET_ADMIN_PASSWORD": PASSWORD}, capture_output=True,
                          text=True, timeout=60)
    assert done.returncode == 0, done


class CancellationCase(ApiCase):
    def backup(self, node):
        """Also forces a checkpoint."""
        path = pathlib.Path(node.dir, "backup")
        run(os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "--url",
            f"http://{node.host}:{node.http}", "backup", "--force", path)
        return path

    def schedule_and_cancel(self):
        """Cancels too few for a sweep. Some are so large that the prefetch threads read them."""
        client = mqtt.Client(self.node.mqtt, "shop", timeout=60)
        for i in range(COUNT):
            client.publish(f"$delayed/3600;id={i}/t/{i % 10}", b"x" * (9 if i % 50 else 150000),
                           qos=1, wait=False)
        for _ in range(COUNT):
            client.expect(mqtt.PUBACK)
        for node in self.nodes:
            self.backup(node)
        self.call(204, "DELETE", f"{MESSAGES}/t%2F0")
        for node in self.nodes:
            self.backup(node)

    def start_and_check(self, cancelled=(0,)):
        self.node.start()
        self.node.wait_serving(60)
        rows = self.get(f"{MESSAGES}?limit={COUNT}")["data"]
        self.assertEqual([int(row["delayed_id"]) for row in rows],
                         [i for i in range(COUNT) if i % 10 not in cancelled])


class SingleNodeTest(CancellationCase):
    def test_crash_salvage_and_restore(self):
        self.schedule_and_cancel()
        self.call(204, "DELETE", f"{MESSAGES}/t%2F1")
        self.node.kill()
        self.start_and_check((0, 1))
        self.assertEqual(self.node.terminate(), 0)
        data = pathlib.Path(self.node.dir, "data")
        run(*self.node.command(), "--salvage", data.with_name("salvaged"))
        shutil.rmtree(data)
        data.with_name("salvaged").rename(data)
        self.start_and_check((0, 1))
        backup = self.backup(self.node)
        self.assertEqual(self.node.terminate(), 0)
        shutil.rmtree(data)
        run(*self.node.command(), "--restore", backup, "--paused")
        self.start_and_check((0, 1))


@tier.deep_only
class SnapshotTest(CancellationCase):
    node_count = 3

    def test_a_node_continues_the_journal_of_another(self):
        self.schedule_and_cancel()
        self.assertEqual(self.node.terminate(), 0)
        run(*self.node.command(), "--rejoin", "--yes")
        self.start_and_check()
        self.assertIn("the snapshot is in use", pathlib.Path(self.node.log).read_text())
        for last in range(1, 5):  # the third starts a sweep
            self.call(204, "DELETE", f"{MESSAGES}/t%2F{last}")
            self.backup(self.node)
            self.node.kill()
            self.start_and_check(range(last + 1))


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
