"""The Helm chart under a real kubelet, with a DNS cache of 30 s. This file starts itself again
on the node that kubelet.sh makes. Each test has a release in a namespace of its own."""
import contextlib
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from audit import Audit
from harness import wait_until
from testlib.releases import PREVIOUS_RELEASE, RELEASES

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPT = ROOT / "tests/containers/kubelet.sh"
CHART = ROOT / "deploy/kubernetes/chart"
HOME = os.environ.get("AVOCET_KUBELET")  # set on the node
OBSTACLE = "" if HOME else subprocess.check_output([SCRIPT, "obstacle"], text=True).strip()
CONFIG = "allow_anonymous true\nworker_threads 1\n"
PATIENCE_S = 600
namespaces = (f"test{n}" for n in itertools.count(1))


def run(*command, **options):
    """Returns the output, or raises all of it as a RuntimeError."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S + 60,
                          **options)
    if done.returncode != 0:
        raise RuntimeError(done.stdout + done.stderr)
    return done.stdout


def get(*words):
    return json.loads(run("kubectl", "get", "--output=json", *words))


def await_that(condition, what):
    wait_until(lambda: condition() or time.sleep(2), PATIENCE_S, what)


def follow_guide(words):
    """Runs the guide's code block that has these words."""
    guide = (ROOT / "docs/operations/kubernetes.md").read_text()
    block, = (block for block in re.findall(r"(?s)```bash\n(.*?)```", guide) if words in block)
    run("bash", "-euo", "pipefail", "-c", block, cwd=pathlib.Path.home())


class Logs(threading.Thread):
    """Keeps the brokers' logs, which the kubelet deletes with their pods."""

    def __init__(self, namespace):
        super().__init__(daemon=True)
        self.pattern = f"{namespace}_*/avocet/*.log"
        self.files = {}
        self.closing = threading.Event()
        self.start()

    def run(self):
        while not self.closing.wait(0.5):
            for path in set(pathlib.Path("/var/log/pods").glob(self.pattern)) - set(self.files):
                with contextlib.suppress(FileNotFoundError):
                    self.files[path] = os.open(path, os.O_RDONLY)

    def lines(self, text=""):
        return sorted(line for file in list(self.files.values())
                      for line in os.pread(file, 64 << 20, 0).decode().splitlines() if text in line)

    def close(self, copy):
        self.closing.set()
        self.join()
        copy.write_text("\n".join(self.lines()))
        for file in self.files.values():
            os.close(file)


@unittest.skipIf(OBSTACLE, OBSTACLE)
class KubeletTest(unittest.TestCase):
    def setUp(self):
        namespace = next(namespaces)
        run("kubectl", "create", "namespace", namespace)
        self.addCleanup(run, "kubectl", "delete", "namespace", namespace, "--wait=false")
        run("kubectl", "label", "namespace", namespace,
            "pod-security.kubernetes.io/enforce=restricted")
        run("kubectl", "config", "set-context", "--current", f"--namespace={namespace}")
        run("kubectl", "apply", "--server-side", "-f", "-", input=run(
            CHART.parent / "make-secret.sh", pathlib.Path.home() / namespace, namespace, "avocet",
            "5"))
        self.logs = Logs(namespace)
        self.addCleanup(self.logs.close, pathlib.Path(HOME, "logs", self._testMethodName))
        self.values = {"image": "avocet:tested", "imagePullPolicy": "Never", "config": CONFIG,
                       "resources": {"requests": {"cpu": "50m", "memory": "128Mi"}}}

    def helm(self, *options, chart=CHART, **changes):
        """Installs or upgrades, and waits until all pods are ready."""
        values = {**self.values, **changes}
        run("helm", "upgrade", "--install", "avocet", chart, "--values=-", *options,
            f"--timeout={PATIENCE_S}s", input=json.dumps(values))
        self.values = values
        run("kubectl", "rollout", "status", "statefulset/avocet", f"--timeout={PATIENCE_S}s")
        self.host = get("service/avocet")["spec"]["clusterIP"]

    def control(self, *words):
        output = run("kubectl", "exec", "avocet-0", "--", "avocetctl", "--json",
                     "--password-file=/run/secrets/avocet/admin-password", *words)
        return json.loads(output or "null")

    def await_voters(self, count):
        def is_reached():
            with contextlib.suppress(RuntimeError):
                members = self.control("cluster", "status")["members"]
                return [m["voter"] and m["live"] for m in members] == [True] * count
        await_that(is_reached, f"{count} voters are live")

    def connect(self):
        def attempt():
            with contextlib.suppress(OSError, mqtt.Closed):
                client = mqtt.Client(1883, host=self.host, timeout=30)
                return client.connack.reason == 0 and client
        return wait_until(attempt, PATIENCE_S, "the Service accepts a client")

    @contextlib.contextmanager
    def losing_nothing(self):
        """Publishes all the while, and has a time-out pending that must fire afterwards."""
        self.control("rules", "set", "all", "allow all #")
        client = self.connect()
        client.subscribe("$queue/unpaid", 1)
        client.publish("$delayed/3600/unpaid", "order", 1)
        client.disconnect()
        audit = Audit([1883], 2, 2, 2, rate=40, deadline=3600)
        audit.host = self.host
        audit.start()
        self.addCleanup(setattr, audit, "deadline", 0)
        yield
        account = audit.finish()
        print(account, file=sys.stderr)
        self.assertGreater(account["acknowledged"], 100)
        for what in ("lost", "unfinished", "doubled_qos2", "out_of_order"):
            self.assertEqual(account[what], 0, what)
        pending, = self.control("delayed", "list")["data"]
        self.control("delayed", "move", pending["msgid"], "+1s", "--yes")
        client = self.connect()
        client.subscribe("$queue/unpaid", 1)
        self.assertEqual(client.message(60).payload, b"order")
        client.disconnect()

    def test_five_rollouts_declare_no_node_down(self):
        self.helm()
        self.assertIn("has arrived", run("helm", "test", "avocet", "--logs"))
        self.assertEqual(self.control("queues", "list")["data"], [])
        with self.losing_nothing():
            for number in range(5):
                self.helm(podAnnotations={"rollout": str(number)})
        self.assertEqual(len(self.logs.lines(" avocetd node=avocet@avocet-0 version ")), 6)
        self.assertEqual(self.logs.lines("was declared down"), [])

    def test_scaling_a_lost_volume_and_a_backup(self):
        self.helm(backup={"enabled": True})
        with self.losing_nothing():
            for nodes in (5, 3):
                self.helm(nodes=nodes)
                self.await_voters(nodes)
            lost = get("pvc/data-avocet-1")["spec"]["volumeName"]
            follow_guide("delete pvc/")
            run("kubectl", "wait", "--for=create", "--for=condition=Ready", "pod/avocet-1",
                f"--timeout={PATIENCE_S}s")
            self.await_voters(3)
            self.assertNotEqual(get("pvc/data-avocet-1")["spec"]["volumeName"], lost)

        run("kubectl", "create", "job", "--from=cronjob/avocet-backup", "first")
        run("kubectl", "wait", "--for=condition=Complete", "job/first", f"--timeout={PATIENCE_S}s")
        follow_guide("job/fetch")
        backup, = (pathlib.Path.home() / "backups").iterdir()
        self.assertGreater(backup.stat().st_size, 0)

    def test_an_upgrade_from_the_previous_release(self):
        self.helm(chart=f"{HOME}/previous-chart.tgz", image="avocet:previous")
        self.await_voters(3)
        with self.losing_nothing():
            with self.assertRaisesRegex(RuntimeError, "set enforceRules"):
                self.helm("--reuse-values", image="avocet:tested")
            self.helm("--reuse-values", image="avocet:tested", enforceRules=True)
        self.control("rules", "remove", "all")
        self.assertEqual(self.connect().subscribe("#"), [0x80])
        self.assertEqual(len({node["version"] for node in self.control("nodes")}), 1)
        # Nodes of the previous release declare a restarted node down until DNS has its new
        # address. The rollout waits for that. Each line begins with its time.
        last_stop, = self.logs.lines("node=avocet@avocet-0 stopping")
        self.assertEqual([line for line in self.logs.lines("was declared down")
                          if line > last_stop], [])

    def test_a_rollback_to_the_previous_release(self):
        self.helm(chart=f"{HOME}/previous-chart.tgz", image="avocet:previous",
                  config=f"{CONFIG}cluster_feature_level {RELEASES[PREVIOUS_RELEASE].level}\n")
        self.await_voters(3)
        before = {node["version"] for node in self.control("nodes")}
        with self.losing_nothing():
            self.helm(image="avocet:tested", enforceRules=False)
            self.assertFalse(before & {node["version"] for node in self.control("nodes")})
            run("helm", "rollback", "avocet", f"--timeout={PATIENCE_S}s")
            run("kubectl", "rollout", "status", "statefulset/avocet", f"--timeout={PATIENCE_S}s")
            self.await_voters(3)
        self.assertEqual({node["version"] for node in self.control("nodes")}, before)

    def test_a_typo_is_refused_and_a_hung_broker_is_restarted(self):
        def restarts():
            return get("pod/avocet-1")["status"]["containerStatuses"][0]["restartCount"]
        self.helm()
        before = [get(name)["metadata"] for name in ("configmap/avocet", "pod/avocet-2")]
        broker, = (int(pid) for pid in run("pgrep", "-x", "avocetd").split()
                   if self.is_own_pod(pid, "avocet-1"))
        os.kill(broker, signal.SIGSTOP)

        with self.assertRaisesRegex(RuntimeError, "pre-upgrade hooks failed"):
            self.helm(config=CONFIG + "max_conections 1000", nodes=1)
        self.assertIn("did you mean max_connections", run("kubectl", "logs", "job/avocet-check"))
        with self.assertRaisesRegex(RuntimeError, "avocet-check-rollback"):
            run("helm", "rollback", "avocet", "2", f"--timeout={PATIENCE_S}s")
        self.assertEqual(get("configmap/avocet")["metadata"], before[0])
        self.assertEqual(get("pod/avocet-2")["metadata"]["uid"], before[1]["uid"])

        await_that(lambda: restarts() == 1, "the hung broker is restarted")
        self.await_voters(3)
        run("helm", "rollback", "avocet", "1", f"--timeout={PATIENCE_S}s")

    def is_own_pod(self, pid, name):
        uid = get(f"pod/{name}")["metadata"]["uid"]
        with contextlib.suppress(FileNotFoundError):
            return uid in pathlib.Path(f"/proc/{pid}/cgroup").read_text()


if __name__ == "__main__":
    if not HOME and not OBSTACLE:
        os.execv(SCRIPT, [SCRIPT, "run", sys.executable, os.path.abspath(__file__), *sys.argv[1:]])
    unittest.main(verbosity=2)
