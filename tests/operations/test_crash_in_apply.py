"""The manual's way out of a command that crashes every node."""
import base64
import contextlib
import json
import pathlib
import re
import signal
import subprocess
import unittest

from planted_case import JOBS, PLANTED, QUEUE, PlantedCase
import mqtt
from consumers import publish_all
from ctl import AVOCETCTL, ctl
from harness import PASSWORD, wait_until
from manual import ROOT, blocks, script_of

SHELL = """
export AVOCET_URL=http://127.0.0.1:{node.http} AVOCET_ADMIN_PASSWORD={password}
sudo() {{ if [ "$1" = -u ]; then shift 2; fi; "$@"; }}
systemctl() {{ :; }}
avocetd() {{ {daemon} --yes "$@"; }}
avocetctl() {{ {control} "$@"; }}
"""
RUNBOOK = "Recover from a command that crashes every node"
SALVAGE, SKIP, SWAP, BAN, UNFREEZE = range(5)


def log_of(node):
    return pathlib.Path(node.log).read_text(errors="replace")


def follow(node, step, heading=RUNBOOK, skips=()):
    """Runs one code block of the manual, except that the test starts and stops the nodes."""
    steps = blocks(ROOT / "docs/operations/recovery.md", "bash", heading=heading)
    script = (script_of([steps[step]]).replace("/var/lib/avocet", node.dir + "/data")
              .replace("/etc/avocet", node.dir).replace("4711.2", " --skip ".join(skips)))
    shell = SHELL.format(node=node, password=PASSWORD, daemon=PLANTED, control=AVOCETCTL)
    return subprocess.run(["bash", "-ec", shell + script], text=True, timeout=120,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


class CrashTest(PlantedCase):
    def succeeds(self, done):
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def restart_until_all_repeat(self):
        """As systemd would. A node applies the command once a quorum has confirmed it."""
        def all_repeat():
            for node in self.nodes:
                node.may_fail = True
                if not node.alive():
                    node.start()
            return all("a restart will not help" in log_of(node) for node in self.nodes)
        wait_until(all_repeat, 120, "every node recognises the repeat")
        for node in self.nodes:
            node.kill()
            node.wait_ended()
            node.may_fail = False

    def salvage(self, node):
        """Returns the commands that had to be skipped, and the report."""
        skips = []
        done = follow(node, SALVAGE)
        while (named := re.search(r"add --skip (\S+)", done.stdout)) and len(skips) < 20:
            self.assertEqual(done.returncode, 1)
            skips.append(named[1])
            done = follow(node, SKIP, skips=skips)
        report = self.succeeds(done)
        self.succeeds(follow(node, SWAP))
        node.start()
        node.wait_serving(60)
        return skips, report

    def test_a_cluster_loses_only_that_command(self):
        self.start(3)
        first, others = self.cluster.leader(), self.cluster.followers()
        publish_all(first.mqtt, "shop", "jobs", JOBS[:38])
        burst = [JOBS[38], b"planted segfault", JOBS[39]]
        sensor = mqtt.Client(first.mqtt, "sensor-17")
        sensor.send(b"".join(
            mqtt.packet(mqtt.PUBLISH, 2, mqtt.text("jobs") + bytes([0, n + 1]) + payload)
            for n, payload in enumerate(burst)))
        self.assertEqual(first.wait_ended(30), -signal.SIGSEGV)
        self.restart_until_all_repeat()

        (place,), report = self.salvage(first)
        self.assertIn(f"skipped: command={place} type=PUBLISH clientid=sensor-17 topic=jobs",
                      report)
        for node in self.nodes:
            self.assertIn(f"previous run crashed while applying command {place} (PUBLISH)",
                          log_of(node))
            self.assertNotIn("planted segfault", log_of(node) + report)
        file = pathlib.Path(first.dir, "data/salvaged/skipped-commands.json")
        saved, = json.loads(file.read_text())
        self.assertEqual(base64.b64decode(saved["payload_base64"]), b"planted segfault")
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)

        sensor = mqtt.Client(first.mqtt, "sensor-17", version=5)
        self.assertEqual(sensor.publish("jobs", b"planted segfault", 1).reason, 0x97)
        self.succeeds(follow(first, BAN))
        self.succeeds(follow(first, UNFREEZE))
        for node in others:
            self.succeeds(follow(node, 0, "Rejoin a node"))
            node.start()
            node.wait_serving(60)
        wait_until(lambda: sum(m["voter"] for m in first.api("/api/v5/cluster")[1]["members"]) == 3,
                   60, "three voters")
        self.assert_jobs(others[0], JOBS)

    def test_a_timeout_that_crashes_can_be_cancelled(self):
        self.start(1)
        node, = self.nodes
        client = mqtt.Client(node.mqtt)
        client.publish("$delayed/3;id=good/jobs", b"good", 1)
        client.publish("$delayed/1;id=bad/jobs", b"planted abort", 1)
        self.assertEqual(node.wait_ended(30), -signal.SIGABRT)
        self.restart_until_all_repeat()
        self.assertIn("type=FIRE", self.salvage(node)[1])
        ctl(node, "delayed", "cancel", "--name", "bad")
        self.succeeds(follow(node, UNFREEZE))
        self.assert_jobs(node, [b"good"])

    def skip_message(self, command, payload, **details):
        """The leader would propose the command again, so its message must go."""
        node, = self.nodes
        self.restart_until_all_repeat()
        self.salvage(node)
        file = pathlib.Path(node.dir, "data/salvaged/skipped-commands.json")
        saved, = json.loads(file.read_text())
        self.assertEqual((saved["type"], base64.b64decode(saved["payload_base64"])),
                         (command, payload))
        self.assertEqual({name: saved.get(name) for name in details}, details)
        self.succeeds(follow(node, UNFREEZE))

    def test_only_the_job_that_crashes_a_refill_is_lost(self):
        self.start(1, "max_queue_head_messages 4")
        node, = self.nodes
        publish_all(node.mqtt, "shop", "jobs", [*JOBS[:5], b"planted refill", *JOBS[5:]])
        worker = mqtt.Client(node.mqtt)
        with contextlib.suppress(mqtt.Closed, OSError):
            worker.subscribe(QUEUE, 1)
        self.assertEqual(node.wait_ended(30), -signal.SIGSEGV)
        self.skip_message("REFILL", b"planted refill", backlog=QUEUE)
        self.assert_jobs(node, JOBS)

    def test_only_the_will_that_crashes_is_lost(self):
        self.start(1)
        node, = self.nodes
        clients = [mqtt.Client(node.mqtt, f"sensor-{n}", clean=False,
                               will={"topic": "jobs", "payload": payload, "qos": 1})
                   for n, payload in enumerate([b"first", b"planted route", b"last"])]
        node.kill()
        for client in clients:
            client.close()
        self.skip_message("SETTLE", b"planted route")
        self.assert_jobs(node, [b"first", b"last"])

    def test_only_the_timeout_that_crashes_is_lost(self):
        self.start(1)
        node, = self.nodes
        publish_all(node.mqtt, "shop", "$delayed/3/jobs", [b"first", b"planted route", b"last"])
        self.skip_message("FIRE", b"planted route", clientid="shop")
        self.assert_jobs(node, [b"first", b"last"])

    def test_a_skipped_timeout_has_its_name_and_a_history(self):
        self.start(1)
        node, = self.nodes
        timeout = ("--username", "shop", "order-17", "jobs", "planted route", "+5s", "every=1h")
        ctl(node, "timeouts", "set", *timeout)
        self.skip_message("FIRE", b"planted route", name="order-17", username="shop", every_s=3600)
        self.assertRegex(ctl(node, "history", "--name", "order-17").stdout, "dropped.*skipped")

    def test_a_skipped_will_names_a_client_whose_session_has_ended(self):
        self.start(1)
        node, = self.nodes
        will = {"topic": "jobs", "payload": b"planted route", "qos": 1}
        mqtt.Client(node.mqtt, "sensor-17", will=will).close()
        self.skip_message("CLOSED", b"planted route", clientid="sensor-17")

    def test_only_the_message_that_crashes_a_fan_out_is_lost(self):
        self.start(1)
        node, = self.nodes
        for n in range(83):  # more groups than FANOUT_CREDIT_MAX
            client = mqtt.Client(node.mqtt, f"fleet-{n}", clean=False, timeout=30)
            filters = b"".join(mqtt.text(f"$share/g{n}-{i}/jobs") + b"\x01" for i in range(100))
            client.send(mqtt.packet(mqtt.SUBSCRIBE, 2, b"\x00\x01" + filters))
            client.expect(mqtt.SUBACK)
            client.disconnect()
        publish_all(node.mqtt, "shop", "$delayed/3/jobs", [b"planted fan-out", b"next"])
        self.skip_message("FANOUT", b"planted fan-out")
        self.assert_jobs(node, [b"next"])

    def test_a_corrected_version_applies_a_command_that_hung(self):
        self.start(1)
        node, = self.nodes
        client = mqtt.Client(node.mqtt)
        client.publish("jobs", b"planted hang", 1, wait=False)
        self.assertIsNone(client.receive(2))
        node.process.send_signal(signal.SIGABRT)
        self.assertEqual(node.wait_ended(30), -signal.SIGABRT)
        self.assertIn("(PUBLISH)", log_of(node))
        node.program = None
        node.start()
        node.wait_serving()
        self.assert_jobs(node, [b"planted hang"])
        self.assertIn("did not recur", log_of(node))
        self.assertFalse(pathlib.Path(node.dir, "data/state/crashed").exists())

    def test_a_wrong_skip_salvages_nothing(self):
        self.start(1)
        node, = self.nodes
        node.kill()
        for text in ("7", "7.0", "0.1", "-7.1", "7.1x", "7.1,", "7.1.", "7.1.0", "7.1.2.3",
                     "7.4294967297", "9" * 30 + ".1"):
            done = follow(node, SKIP, skips=[text])
            self.assertEqual((done.returncode, "invalid --skip" in done.stdout), (2, True), text)
        done = follow(node, SKIP, skips=["99999.1"])
        self.assertEqual((done.returncode, "no such command" in done.stdout), (1, True))
        self.assertEqual(self.salvage(node)[0], [])


if __name__ == "__main__":
    unittest.main()
