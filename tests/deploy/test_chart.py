"""The Helm chart. helm renders it; its containers' commands then run as processes on loopback,
with their paths and addresses translated. No Kubernetes takes part."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

import chart

sys.path.insert(0, str(chart.ROOT / "tests/system"))

import harness  # noqa: E402
import mqtt  # noqa: E402
from audit import Audit  # noqa: E402

PROGRAMS = pathlib.Path(harness.AVOCETD).resolve().parent
MAX_PODS = 5
CONFIG = "allow_anonymous true\nworker_threads 1\n"


def wait_until(condition, what):
    """For conditions that start a process, and so must not be polled quickly."""
    harness.wait_until(lambda: condition() or time.sleep(0.2), 60, what)


class Release:
    """Does to processes what `helm upgrade --install` and the StatefulSet controller do to pods.
    The client Service is pod 0."""

    def __init__(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="avocet-chart-"))
        self.secret = self.dir / "secret"
        ports = harness.free_ports(3 * MAX_PODS)
        self.mqtt, self.http, self.peer = ports[0::3], ports[1::3], ports[2::3]
        self.pods = []
        self.template = None
        self.control("certs", self.secret, "--nodes", str(MAX_PODS), "--name", "127.0.0.1")
        (self.secret / "admin-password").touch(0o600)
        (self.secret / "admin-password").write_text(harness.PASSWORD + "\n")
        (self.secret / "passwd").touch(0o600)

    def close(self):
        while self.pods:
            self.stop(self.pods.pop())
        shutil.rmtree(self.dir)

    def control(self, *words, pod=0, stdin="", check=True):
        env = dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
                   AVOCET_URL="https://127.0.0.1:%d" % self.http[pod],
                   AVOCET_CAFILE=str(self.secret / "ca.crt"))
        done = subprocess.run([PROGRAMS / "avocetctl", *words], env=env, input=stdin, text=True,
                              capture_output=True, timeout=60)
        assert done.returncode == 0 or not check, done
        return done

    def voters(self):
        members = json.loads(self.control("--json", "cluster", "status").stdout)["members"]
        return sorted(member["id"] for member in members if member["voter"])

    def translate(self, text, pod):
        text = re.sub(r"avocet-(\d+)\.avocet-nodes:7880",
                      lambda found: "127.0.0.1:%d" % self.peer[int(found[1])], text)
        for old, new in {
            "${HOSTNAME}.avocet-nodes:7880": "127.0.0.1:%d" % self.peer[pod],
            "$HOSTNAME.$AVOCET_PEER_DOMAIN:7880": "127.0.0.1:%d" % self.peer[pod],
            "0.0.0.0:7880": "127.0.0.1:%d" % self.peer[pod],
            "0.0.0.0:18083": "127.0.0.1:%d" % self.http[pod],
            "//avocet:18083": "//127.0.0.1:%d" % self.http[0],
            "listener 1883": "listener %d 127.0.0.1" % self.mqtt[pod],
            "/run/secrets/avocet": self.secret,
            "/etc/avocet": self.dir / ("config%d" % pod),
            "/var/lib/avocet": self.dir / ("volume%d" % pod),
        }.items():
            text = text.replace(old, str(new))
        return text

    def run(self, template, pod, **options):
        container, = template["spec"]["containers"]
        env = {entry["name"]: self.translate(entry["value"], pod) for entry in container["env"]}
        env.update(HOSTNAME="avocet-%d" % pod, PATH="%s:%s" % (PROGRAMS, os.environ["PATH"]))
        return subprocess.Popen([self.translate(word, pod) for word in container["command"]],
                                env=env, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT,
                                process_group=0, **options)

    def start(self, pod):
        with open(self.dir / ("log%d" % pod), "ab") as log:
            return self.run(self.template, pod, stdout=log)

    def stop(self, process):
        process.terminate()
        try:
            process.wait(60)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # the rest of the container

    def wait_ready(self, pod):
        try:
            wait_until(lambda: self.control("status", pod=pod, check=False).returncode == 0,
                       "pod %d is ready" % pod)
        except AssertionError:
            print((self.dir / ("log%d" % pod)).read_text()[-3000:])
            raise

    def run_hook(self, job):
        hook = self.run(job["spec"]["template"], 0, stdout=subprocess.PIPE, text=True)
        try:
            output = hook.communicate(timeout=120)[0]
        finally:
            self.stop(hook)
        if hook.returncode != 0:
            raise RuntimeError(output)

    def upgrade(self, **values):
        objects = chart.objects(chart.render(**values))
        if self.pods:
            self.run_hook(objects["Job", "avocet-resize"])

        spec = objects["StatefulSet", "avocet"]["spec"]
        for pod in range(spec["replicas"]):
            directory = self.dir / ("config%d" % pod)
            directory.mkdir(exist_ok=True)
            for name, text in objects["ConfigMap", "avocet"]["data"].items():
                (directory / name).write_text(self.translate(text, pod))
        while len(self.pods) > spec["replicas"]:
            self.stop(self.pods.pop())
        outdated = range(len(self.pods)) if spec["template"] != self.template else []
        self.template = spec["template"]
        self.pods += [self.start(pod) for pod in range(len(self.pods), spec["replicas"])]
        for pod in range(len(self.pods)):
            self.wait_ready(pod)
        for pod in reversed(outdated):
            self.stop(self.pods[pod])
            self.pods[pod] = self.start(pod)
            self.wait_ready(pod)


@unittest.skipUnless(shutil.which("helm"), "helm is not installed")
class ChartTest(unittest.TestCase):
    def release(self):
        return self.enterContext(contextlib.closing(Release()))

    def test_helm_lint_and_shellcheck_find_nothing(self):
        for command in (["helm", "lint", "--strict", "--quiet", chart.CHART],
                        ["shellcheck", "-e", "SC3028", *chart.CHART.glob("files/*.sh")]):
            done = subprocess.run(command, capture_output=True, text=True, timeout=60)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_plain_manifests_match_the_chart(self):
        committed = (chart.ROOT / "deploy/kubernetes/avocet.yaml").read_text()
        self.assertEqual(chart.objects(committed), chart.objects(chart.plain_manifests()),
                         "run tests/deploy/chart.py")

    def test_values(self):
        text = chart.render(storageClass="fast")
        claim, = chart.objects(text)["StatefulSet", "avocet"]["spec"]["volumeClaimTemplates"]
        self.assertEqual(claim["spec"]["storageClassName"], "fast")
        with self.assertRaisesRegex(RuntimeError, "nodes must be between 1 and 63"):
            chart.render(nodes=0)

    def test_scaling_under_load_loses_nothing(self):
        release = self.release()
        release.upgrade(nodes=1, config=CONFIG)
        first_pod = release.pods[0]
        audit = Audit(release.mqtt[:1], 2, 2, 2, rate=200)
        audit.start()
        self.addCleanup(setattr, audit, "deadline", 0)
        # The second 5 starts two removed nodes on their old volumes.
        for nodes in (3, 5, 3, 5, 1):
            release.upgrade(nodes=nodes, config=CONFIG)
            wait_until(lambda: release.voters() == list(range(1, nodes + 1)), "%d voters" % nodes)
        self.assertIs(release.pods[0], first_pod, "scaling restarts no pod")
        account = audit.finish()
        self.assertGreater(account["acknowledged"], 100)
        for what in ("lost", "unfinished", "doubled_qos2", "out_of_order"):
            self.assertEqual(account[what], 0, what)

        with self.assertRaisesRegex(RuntimeError, "the Secret has no node7.crt"):
            release.upgrade(nodes=7, config=CONFIG)

    def test_changed_configuration_and_secret_take_effect(self):
        release = self.release()
        release.upgrade(nodes=3, config=CONFIG)

        def accepted(**login):
            return [mqtt.Client(port, version=5, **login).connack.reason == 0
                    for port in release.mqtt[:3]]
        self.assertEqual(accepted(), [True] * 3)
        release.upgrade(nodes=3, config="worker_threads 1")
        self.assertEqual(accepted(), [False] * 3)

        release.control("passwd", release.secret / "passwd", "alice", stdin="secret\n")
        wait_until(lambda: all(accepted(username="alice", password="secret")),
                   "all nodes accept the new user")


if __name__ == "__main__":
    unittest.main(verbosity=2)
