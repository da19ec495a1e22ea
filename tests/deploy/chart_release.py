"""Runs the containers of the Helm chart as processes on loopback, with their paths and addresses
translated. No Kubernetes takes part."""
import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

import yaml

import system_modules  # noqa: F401
import chart
import harness
from testlib.hosts import PROGRAMS, wait_until

PATH = "%s:%s" % (PROGRAMS, os.environ["PATH"])
MAX_PODS = 5
SECRETS = ("secret", "tls", "sinks")
PORTS = (1883, 8883, 8083, 8084, 18083, 7880)


def write_atomically(path, data):
    hidden = path.with_name("." + path.name)
    hidden.touch(0o640)
    hidden.write_bytes(data)
    hidden.replace(path)


def stop(process):
    process.terminate()
    try:
        process.wait(60)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)  # the rest of the container


class Release:
    """Does to processes what `helm upgrade --install`, the StatefulSet controller and the kubelet
    do to pods. The client Service is pod 0."""

    def __init__(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="avocet-chart-"))
        self.files = self.dir / "files"  # the operator's directory for make-secret.sh
        free = iter(harness.free_ports(len(PORTS) * MAX_PODS))
        self.ports = {port: [next(free) for _ in range(MAX_PODS)] for port in PORTS}
        self.pods = []  # for each, its processes by container name
        self.template = None
        self.maintenance = []
        for name in SECRETS:
            (self.dir / name).mkdir()
        self.apply_secret()

    def close(self):
        while self.pods:
            self.delete_pod(self.pods.pop())
        shutil.rmtree(self.dir)

    def apply_secret(self):
        done = subprocess.run([chart.CHART.parent / "make-secret.sh", self.files, "mqtt", "avocet",
                               str(MAX_PODS), "mqtt.example.org"], env={"PATH": PATH}, text=True,
                              capture_output=True, timeout=60)
        assert done.returncode == 0, done.stderr
        for key, value in yaml.safe_load(done.stdout)["data"].items():
            write_atomically(self.dir / "secret" / key, base64.b64decode(value))

    def control(self, *words, pod=0, stdin="", check=True):
        env = dict(os.environ, AVOCET_ADMIN_PASSWORD=(self.files / "admin-password").read_text(),
                   AVOCET_URL="https://127.0.0.1:%d" % self.ports[18083][pod],
                   AVOCET_CAFILE=str(self.files / "ca.crt"))
        done = subprocess.run([PROGRAMS / "avocetctl", *words], env=env, input=stdin, text=True,
                              capture_output=True, timeout=60)
        assert done.returncode == 0 or not check, done
        return done

    def wait_for_members(self, voters, replicas=0):
        def members():
            found = json.loads(self.control("--json", "cluster", "status").stdout)["members"]
            return sorted((m["id"], m["voter"], m["role"], m["state"]) for m in found)
        wanted = [(n, n <= voters, "voter" if n <= voters else "replica", "active")
                  for n in range(1, voters + replicas + 1)]
        wait_until(lambda: members() == wanted, f"{voters} voters and {replicas} replicas")

    # ---- containers

    def volume(self, name, pod):
        return self.dir / (name if name in SECRETS else f"{name}-{pod}")

    def translate(self, text, pod):
        def address(port, of=pod):
            return "127.0.0.1:%d" % self.ports[port][of]

        def port_of_node(port):
            """A shell expression for the node $id."""
            return "$(echo %s | cut -d ' ' -f $id)" % " ".join(map(str, self.ports[port]))
        text = re.sub(r"avocet-(\d+)\.avocet-nodes:7880", lambda m: address(7880, int(m[1])), text)
        text = re.sub(r"(?m)^listener (\d+)$",
                      lambda m: "listener %d 127.0.0.1" % self.ports[int(m[1])][pod], text)
        for old, new in {
            "${HOSTNAME}.avocet-nodes:7880": address(7880),
            "$HOSTNAME.$AVOCET_PEER_DOMAIN:7880": address(7880),
            "$host:7880": "127.0.0.1:" + port_of_node(7880),
            "$host/18083": "127.0.0.1/" + port_of_node(18083),
            "0.0.0.0:7880": address(7880),
            "0.0.0.0:18083": address(18083),
            "//avocet:18083": "//" + address(18083, 0),
            "127.0.0.1:18083": address(18083),
            "/run/secrets/all": self.volume("secret", pod),
            "/run/secrets/tls": self.volume("tls", pod),
            "/run/secrets/sinks": self.volume("sinks", pod),
            "/run/secrets/avocet": self.volume("own-secret", pod),
            "/etc/avocet": self.volume("config", pod),
            "/mnt/started": self.volume("started", pod),
            "/var/lib/avocet": self.volume("data", pod),
        }.items():
            text = text.replace(old, str(new))
        return text

    def spawn(self, container, pod, command=None, **options):
        env = {e["name"]: self.translate(e["value"], pod) for e in container.get("env", [])}
        env.update(HOSTNAME=f"avocet-{pod}", PATH=PATH)
        words = [self.translate(str(word), pod) for word in command or container["command"]]
        return subprocess.Popen(words, env=env, stderr=subprocess.STDOUT, process_group=0,
                                **{"stdin": subprocess.DEVNULL, **options})

    def run(self, container, pod, command=None, **options):
        """Returns the output, or raises it as a RuntimeError."""
        process = self.spawn(container, pod, command, stdout=subprocess.PIPE, text=True, **options)
        try:
            output = process.communicate(timeout=120)[0]
        finally:
            stop(process)
        if process.returncode != 0:
            raise RuntimeError(output)
        return output

    def start(self, container, pod):
        with open(self.dir / f"log-{pod}", "ab") as log:
            return self.spawn(container, pod, stdout=log)

    @property
    def broker(self):
        return self.template["spec"]["containers"][0]

    def offline(self, pod, *command, **options):
        if command[0] == "avocetctl":  # its default path has to be translated too
            command += ("--config", "/etc/avocet/avocet.conf")
        return self.run(self.broker, pod, ["sh", "/etc/avocet/offline.sh", *command], **options)

    def check_liveness(self, pod, patience_s=60):
        self.run(self.broker, pod, [word.replace("timeout 60 ", f"timeout {patience_s} ")
                                    for word in self.broker["livenessProbe"]["exec"]["command"]])

    # ---- pods

    def create_pod(self, pod):
        for name in ("own-secret", "started"):
            shutil.rmtree(self.volume(name, pod), ignore_errors=True)
        for name in ("own-secret", "started", "data"):
            self.volume(name, pod).mkdir(exist_ok=True)
        for container in self.template["spec"]["initContainers"]:
            self.run(container, pod)
        return {c["name"]: self.start(c, pod) for c in self.template["spec"]["containers"]}

    def delete_pod(self, processes):
        # The sidecar has no state, so the test does not wait for its sleep to end.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(processes["watch-secret"].pid, signal.SIGKILL)
        for process in processes.values():
            stop(process)

    def wait_ready(self, pod):
        try:
            wait_until(lambda: self.control("status", pod=pod, check=False).returncode == 0,
                       f"pod {pod} is ready")
        except AssertionError:
            print((self.dir / f"log-{pod}").read_text()[-3000:])
            raise

    def run_hook(self, job):
        """The hook sees the previous ConfigMap, and only the keys of the Secret that it lists."""
        spec = job["spec"]["template"]["spec"]
        container, = spec["containers"]
        with tempfile.TemporaryDirectory(dir=self.dir) as mounted:
            for item in spec["volumes"][1]["secret"]["items"]:
                with contextlib.suppress(FileNotFoundError):
                    shutil.copy(self.dir / "secret" / item["key"], f"{mounted}/{item['path']}")
            self.run(json.loads(json.dumps(container).replace("/run/secrets/avocet", mounted)), 0)

    def apply_config_map(self, config_map, pod):
        self.volume("config", pod).mkdir(exist_ok=True)
        for name, text in config_map["data"].items():
            write_atomically(self.volume("config", pod) / name, self.translate(text, pod).encode())

    def upgrade(self, **values):
        objects = chart.objects(chart.render(**values))
        self.run_hook(objects["Job", "avocet-resize"])  # also before the first pod, as in Argo CD

        spec = objects["StatefulSet", "avocet"]["spec"]
        for pod in range(spec["replicas"]):
            self.apply_config_map(objects["ConfigMap", "avocet"], pod)
        while len(self.pods) > spec["replicas"]:
            self.delete_pod(self.pods.pop())
        outdated = range(len(self.pods)) if spec["template"] != self.template else []
        self.template = spec["template"]

        # A container exits when its maintenance begins or ends, and the kubelet restarts it.
        before = self.maintenance
        self.maintenance = [int(name.split("-")[1]) for name in values.get("maintenance", [])]
        for pod in set(before) ^ set(self.maintenance):
            assert self.pods[pod]["avocet"].wait(90) == 0
            stop(self.pods[pod]["avocet"])
            self.pods[pod]["avocet"] = self.start(self.broker, pod)

        for pod in range(len(self.pods), spec["replicas"]):
            self.pods.append(self.create_pod(pod))
        for pod in set(range(len(self.pods))) - set(self.maintenance):
            self.wait_ready(pod)
        for pod in reversed(outdated):
            self.delete_pod(self.pods[pod])
            self.pods[pod] = self.create_pod(pod)
            self.wait_ready(pod)
