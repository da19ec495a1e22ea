"""Brokers on one core and mqttload on the other, for the tools of this folder.
AVOCETD and MQTTLOAD name the programs; default: the presets `release` and
`dev`, which has symbols and is what instructions are counted of."""
import contextlib
import json
import math
import os
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, ROOT + "/tests/system")

import harness  # noqa: E402
import mqtt  # noqa: E402
from harness import free_ports, wait_until  # noqa: E402

AVOCETD = os.environ.get("AVOCETD", ROOT + "/build/release/admin/avocetd")
MQTTLOAD = os.environ.get("MQTTLOAD", ROOT + "/build/dev/tests/mqttload")
COUNTED = os.environ.get("AVOCETD", ROOT + "/build/dev/admin/avocetd")
PROGRAMS = {"mosquitto": ["mosquitto", "-c"], "avocet": [AVOCETD, "--config"],
            "counted": [COUNTED, "--config"]}
BROKER_CORE, LOAD_CORE = "0", "1"


class Node(harness.Node):
    """For a harness.Cluster, whose nodes have default limits and the HTTP API."""
    program = AVOCETD
    name = "avocet"

    @property
    def port(self):
        return self.mqtt


def released_program(path=None):
    """avocetd of the previous release: `path`, RELEASED, or a build from the
    Git history. Brokers with the name "released" then run it."""
    path = path or os.environ.get("RELEASED") or subprocess.run(
        [ROOT + "/tests/deploy/released.sh", "0.9.0", "Release"], check=True,
        stdout=subprocess.PIPE, text=True).stdout.strip() or sys.exit(1)
    PROGRAMS["released"] = [path, "--config"]
    return path


def make_certificate(directory):
    subprocess.run(
        ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=localhost",
         "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
         "-keyout", directory + "/key", "-out", directory + "/certificate"],
        check=True, stderr=subprocess.DEVNULL)
    os.chmod(directory, 0o755)
    os.chmod(directory + "/key", 0o644)  # a broker may give up root's rights
    return ["certfile %s/certificate" % directory,
            "keyfile %s/key" % directory]


class Broker:
    """`with Broker("avocet") as b:` - b.port. Its listener speaks TLS if `tls`;
    all its threads run on `core` ("": on all). `members`: its cluster.
    `workers` 0 is Avocet's default. `env` is added to its environment."""
    members = ()

    def __init__(self, name, core=BROKER_CORE, tls=False, options=None,
                 workers=1, number=1, env=None):
        self.name, self.core, self.tls = name, core, tls
        self.options, self.workers = options, workers
        self.number, self.env = number, env or {}
        self.dir = tempfile.mkdtemp(prefix="avocet-bench-")
        self.port, self.peer = free_ports(2)

    def config(self):
        lines = ["listener %d 127.0.0.1" % self.port, "allow_anonymous true"]
        lines += make_certificate(self.dir) if self.tls else []
        lines += self.options(self) if self.options else []
        if self.name in ("mosquitto", "base"):
            # Their default of 1,000 drops messages under most of the loads.
            lines += ["max_queued_messages 1000000"]
        if self.name == "mosquitto":
            lines += ["log_type none", "set_tcp_nodelay true"]
        else:
            lines += ["log_type error", "worker_threads %d" % self.workers,
                      "persistence_location %s/data" % self.dir]
        if self.members:
            lines += ["node_id %d" % self.number,
                      "cluster_listener 127.0.0.1:%d" % self.peer]
            lines += ["cluster_node %d 127.0.0.1:%d" % (m.number, m.peer)
                      for m in self.members]
        path = self.dir + "/conf"
        with open(path, "w") as f:
            f.write("\n".join(lines) + "\n")
        return path

    def command(self):
        pin = ["taskset", "-c", self.core] if self.core else []
        return pin + PROGRAMS[self.name] + [self.config()]

    def start(self):
        with open(self.dir + "/log", "ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=log,
                                            stderr=log,
                                            env={**os.environ, **self.env})

    def serves(self):
        if self.process.poll() is not None:
            sys.exit("%s ended: %s/log" % (self.name, self.dir))
        try:
            if self.tls:
                socket.create_connection(("127.0.0.1", self.port), 1).close()
            else:
                mqtt.Client(self.port, timeout=60)
            return True
        except ConnectionRefusedError:
            return False

    def end(self):
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(60)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def __enter__(self):
        self.start()
        try:
            wait_until(self.serves, 120, self.name + " serves")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error):
        self.end()
        shutil.rmtree(self.dir, ignore_errors=True)


@contextlib.contextmanager
def cluster(count, name="avocet", options=None, workers=0, env=None):
    """`count` nodes on all cores."""
    nodes = [Broker(name, core="", options=options, workers=workers,
                    number=i + 1, env=env) for i in range(count)]
    with contextlib.ExitStack() as stack:
        for n in nodes:
            n.members = nodes if count > 1 else ()
            n.start()
            stack.callback(n.__exit__)
        for n in nodes:
            wait_until(n.serves, 120, "node %d serves" % n.number)
        yield nodes


def addresses(nodes):
    return ",".join("127.0.0.1:%d" % n.port for n in nodes)


def load(arguments, nodes, core=LOAD_CORE, seconds=2):
    """What mqttload found. A broken promise ends the measurement of Avocet,
    and is reported on stderr for any other broker."""
    pin = ["taskset", "-c", core] if core else []
    out = subprocess.run(
        pin + [MQTTLOAD, arguments[0], "--warmup", "0.5"] + arguments[1:] +
        ["-b", addresses(nodes), "--json", "--quiet", "-d", str(seconds),
         "--pid", ",".join(str(n.process.pid) for n in nodes)],
        capture_output=True, text=True, timeout=600)
    if out.returncode not in (0, 2):
        sys.exit(out.stderr)
    result = json.loads(out.stdout)
    if out.returncode == 2:
        found = "%s: violations: %s" % (nodes[0].name, result["violations"])
        if nodes[0].name == "avocet":
            sys.exit(found)
        print(found, file=sys.stderr)
    return result


def lasting(seconds, per_s, measure):
    """The result of a measurement that took at least so long. `measure` takes
    an amount of work, and returns its seconds and its result. `per_s` is an
    estimate of the work in a second."""
    while True:
        amount = math.ceil(1.25 * seconds * per_s)
        took_s, result = measure(amount)
        if took_s >= seconds:
            return result
        per_s = amount / max(took_s, seconds / 4)


def text(value):
    return "%.0f" % value if value >= 100 else "%.3g" % value


def medians(results):
    """Of each key, over dictionaries that have the same keys."""
    return {key: statistics.median(result[key] for result in results) for key in results[0]}


def spread(values):
    return "%s (%s-%s)" % tuple(
        text(x) for x in (statistics.median(values), min(values), max(values)))
