"""Unattended backups, the off-site copy, and the loss of a site."""
import os
import pathlib
import re
import shutil
import subprocess
import time
import unittest

import system_modules  # noqa: F401
import tier
from ctl import AVOCETCTL, ctl
from harness import Cluster, wait_until
from manual import ROOT, blocks

PROGRAMS = pathlib.Path(AVOCETCTL).resolve().parent


def commands(page, heading):
    return [text for text, _ in blocks(ROOT / "docs/operations" / page, "bash", heading=heading)]


class BackupTest(unittest.TestCase):
    def found(self, *args, **options):
        self.cluster = self.enterContext(Cluster(*args, **options))
        self.node = self.cluster.nodes[-1]
        self.dir = pathlib.Path(self.cluster.dir, "backups")
        self.dir.mkdir()
        self.key = self.add_key("backup")
        ctl(self.node, "publish", "--retain", "--qos", "1", "kept", "x")

    def add_key(self, role):
        key = self.node.api("/api/v5/api_key", "POST", {"name": role, "role": role})[1]
        return {"AVOCET_USER": role, "AVOCET_ADMIN_PASSWORD": key["api_secret"]}

    def shell(self, script, code=0):
        script = re.sub(r"sudo -u avocet (.*)", rf"\1 --yes --config {self.node.config}", script)
        script = script.replace("/var/lib/avocet-backup", str(self.dir))
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", script],
            cwd=self.cluster.dir, capture_output=True, text=True, timeout=120,
            env={"PATH": f"{PROGRAMS}:{os.environ['PATH']}", **self.key,
                 "AVOCET_URL": f"http://127.0.0.1:{self.node.http}", "HOME": self.cluster.dir,
                 "RESTIC_REPOSITORY": "repository", "RESTIC_PASSWORD": "test"})
        self.assertEqual(done.returncode, code, done)

    def verified_s(self):
        text = self.node.api("/api/v5/prometheus/stats?names=prometheus")[1]
        return int(re.search(r"avocet_backup_verified_timestamp_seconds (\d+)", str(text))[1])

    def restart(self):
        self.node.start()
        self.node.wait_serving(60)
        self.assertIn("kept", ctl(self.node, "retained", "list").stdout)

    def restore(self, script):
        self.node.kill()
        shutil.rmtree(f"{self.node.dir}/data")
        self.shell(script)
        self.restart()

    def test_the_role_makes_backups_and_nothing_else(self):
        self.found(1)
        for words in (["nodes"], ["publish", "t", "x"], ["keys", "list"]):
            self.assertIn("403", ctl(self.node, *words, env=self.key, code=1).stderr)
        for role in ("administrator", "viewer", "publisher"):
            key = self.add_key(role)
            self.assertIn("role", ctl(self.node, "backup", "-", env=key, code=1).stderr)
        ctl(self.node, "users", "add", "ann", "role=backup", stdin="a-long-password", code=1)

    def test_only_a_pipe_that_was_read_counts(self):
        self.found(1)
        self.shell("avocetctl backup - | read -rn 1", 1)
        self.shell("avocetctl backup - >/dev/full", 1)
        self.assertEqual(self.verified_s(), 0)
        self.assertEqual(self.node.api("/api/v5/data/export/verified")[1], {"verified_at": None})
        self.shell("avocetctl backup - | gzip >backup.gz")
        self.node.kill()
        self.restart()
        self.assertAlmostEqual(self.verified_s(), time.time(), delta=300)
        self.restore("zcat backup.gz | sudo -u avocet avocetctl restore -")

    def test_retention(self):
        self.found(1)
        old, future = (f"avocet-{year}0101T000000.000Z.backup" for year in (2001, 2999))
        others = {"avocet-2001-01-01.backup", old, future}
        for name in (*others, old + ".part"):
            (self.dir / name).touch()
        self.shell("avocetctl backup --keep 0 backups", 2)
        self.shell("avocetctl --user wrong backup --keep 1 backups", 1)
        self.assertEqual(set(os.listdir(self.dir)), others)
        for keep, deleted in ((2, {old}), (1, {old, future})):
            self.shell(f"avocetctl backup --keep {keep} backups")
            self.assertEqual(others - set(os.listdir(self.dir)), deleted)
            self.assertEqual(len(set(os.listdir(self.dir)) - others), 1)

    @tier.deep_only
    @unittest.skipUnless(shutil.which("restic"), "restic is not installed")
    def test_restore_from_restic(self):
        self.found(1)
        copy, restore = commands("backup.md", "Keep a copy off site")
        self.shell("avocetctl backup --keep 7 backups; restic init\n" + copy)
        shutil.rmtree(self.dir)
        # tests/deploy/test_restore.py pipes a backup into the command for installed hosts.
        self.restore(restore.replace("avocetctl cluster", "-u avocet avocetctl")
                     .replace(" --yes", ""))

    @tier.deep_only
    def test_a_replica_outlives_all_voters(self):
        self.found(3, replicas=1)
        for node in self.cluster.nodes[:3]:
            node.kill()
        self.node.terminate(60)
        self.shell(re.sub("sudo systemctl .*", "",
                          *commands("recovery.md", "Recover after losing a site")))
        self.restart()
        self.shell("avocetctl backup after")
        wait_until(self.verified_s, 30, "the new cluster commits")


if __name__ == "__main__":
    unittest.main()
