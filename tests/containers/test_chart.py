"""The scripts and jobs of the Helm chart, in containers with its security settings."""
import json
import pathlib
import shutil
import tempfile
import unittest

import yaml

from engine import PATIENCE_S, EngineCase, inspect, no_message_lost, podman, shell, wait_until
from pods import Release, render

PODS = ["avocet-0", "avocet-1", "avocet-2"]
VALUES = {"config": "allow_anonymous true", "enforceRules": False, "backup": {"enabled": True}}
# The operator's program, from the image.
AVOCETCTL = """#!/bin/sh
exec podman run --rm -i --network=none --user=0 -v {0}:{0} --entrypoint=avocetctl avocet "$@"
"""


class ChartTest(EngineCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        super().setUp()
        (self.directory / "avocetctl").write_text(AVOCETCTL.format(self.directory))
        (self.directory / "avocetctl").chmod(0o755)
        self.release = Release(self.directory / "pods", self.secret())
        self.release.apply(render(**VALUES))
        for pod in PODS:
            self.release.create_pod(pod)
        self.release.wait_ready(*PODS)

    def secret(self):
        return yaml.safe_load(shell(
            f"PATH={self.directory}:$PATH deploy/kubernetes/make-secret.sh "
            f"{self.directory}/secrets mqtt avocet 4 2>/dev/null"))

    def control(self, *words):
        return json.loads(self.release.execute(
            "avocet-0", "avocetctl", "--password-file=/run/secrets/avocet/admin-password", "--json",
            *words).stdout)

    def members(self):
        return sorted(member["id"] for member in self.control("cluster", "status")["members"])

    def upgrade(self, **values):
        objects = render(**VALUES, **values)
        self.release.run_job("resize", objects["Job", "avocet-resize"])
        self.release.apply(objects)

    def test_pods_are_replaced_and_added_under_load(self):
        self.assertTrue(all(map(self.release.is_alive, PODS)))
        self.assertIn("Read-only file system",
                      self.release.execute("avocet-1", "touch", "/tmp/a", check=False).stderr)
        keys = self.release.execute("avocet-1", "sh", "-c", "cd /run/secrets/avocet; echo *.key")
        self.assertEqual(keys.stdout, "node2.key\n")
        for node in self.control("nodes"):
            self.assertAlmostEqual(node["memory_budget"], 3 << 30, delta=1 << 20)

        with no_message_lost("chart") as progress:
            self.assertEqual(self.release.delete_pod("avocet-1", grace_s=120), ["0", "0"])
            self.release.create_pod("avocet-1")
            self.release.wait_ready("avocet-1")

            self.release.delete_pod("avocet-2", grace_s=0)
            shutil.rmtree(self.release.directory / "avocet-2/data")
            progress()
            self.release.create_pod("avocet-2")
            self.release.wait_ready("avocet-2")

            self.upgrade(replicas=1)
            self.release.create_pod("avocet-3")
            self.release.wait_ready("avocet-3")
            self.assertEqual(self.members(), [1, 2, 3, 4])
            self.upgrade(replicas=0)
            self.assertEqual(self.members(), [1, 2, 3])

    def test_a_changed_secret_reaches_the_brokers(self):
        login = "mosquitto_pub -u alice -P wonderland -t a -n"
        shell("! " + login)
        shell("echo wonderland | ./avocetctl passwd $PWD/secrets/passwd alice", self.directory)
        self.release.apply({("Secret", "avocet"): self.secret()})
        shell(f"until {login}; do sleep 1; done", timeout_s=PATIENCE_S)

    def test_the_jobs_and_maintenance(self):
        objects = render(**VALUES, definitions={"policies": {"$queue/mail": {"prefetch": 1}}})
        self.release.apply(objects)
        self.release.run_job("definitions", objects["Job", "avocet-definitions"])
        self.assertIn("$queue/mail", json.dumps(self.control("groups", "list")))
        self.release.run_job("backup", objects["CronJob", "avocet-backup"]["spec"]["jobTemplate"])
        backup, = (self.release.directory / "backup/backup").iterdir()
        self.assertGreater(backup.stat().st_size, 0)

        def restart_after_exit():
            wait_until(lambda: not inspect("avocet-1-avocet")["State"]["Running"], PATIENCE_S,
                       "the container exits")
            podman("start", "avocet-1-avocet")

        self.upgrade(maintenance=["avocet-1"])
        restart_after_exit()
        self.assertTrue(self.release.is_alive("avocet-1"))
        self.release.execute("avocet-1", "sh", "/etc/avocet/offline.sh", "avocetctl", "compact")
        self.upgrade()
        restart_after_exit()
        self.release.wait_ready("avocet-1")


if __name__ == "__main__":
    unittest.main(verbosity=2)
