"""Whole-process tests: real avocetd processes on free loopback ports, in a
directory of their own, ended by pid."""
import base64
import functools
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

from network import Network
from ports import free_ports

AVOCETD = os.environ.get("AVOCETD", "build/dev/admin/avocetd")
# None if it is not installed. On Debian, only root has its folder in PATH.
MOSQUITTO = shutil.which("mosquitto") or shutil.which("mosquitto", path="/usr/sbin")
PASSWORD = "test-password-1"


@functools.cache
def is_sanitized(kinds="at", program=None):
    """Then most of a node's memory is the sanitizer's. `kinds`: "a" for ASan, "t" for TSan."""
    with open(program or AVOCETD, "rb") as file:
        return re.search(b"__[%s]san_init" % kinds.encode(), file.read()) is not None


def bulk_options():
    """Under ThreadSanitizer, copying many megabytes can outlast the default lease."""
    return ("cluster_election_timeout 2000", "cluster_lease 5000") if is_sanitized("t") else ()


def wait_until(condition, seconds, what):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        value = condition()
        if value:
            return value
        time.sleep(0.02)
    raise AssertionError("not within %s s: %s" % (seconds, what))


def has_stopped(pid):
    with open(f"/proc/{pid}/stat", encoding="utf-8") as f:
        return f.read().rpartition(")")[2].split()[0] in "Tt"


def make_certificates(directory, nodes):
    """Those of a cluster's nodes, see Cluster."""
    program = os.path.join(os.path.dirname(AVOCETD), "avocetctl")
    subprocess.run([program, "certs", directory, "--nodes", str(nodes)],
                   check=True, capture_output=True, timeout=30)


class Process(subprocess.Popen):
    """Remembers the exit statuses that the test has asked for."""
    expected = ()

    def send_signal(self, sig):
        if sig == signal.SIGKILL and self.poll() is None:
            self.expected += (-sig,)
        elif sig in (signal.SIGTERM, signal.SIGINT) and self.poll() is None:
            self.expected += (0, -sig)  # a node that has just started has no handler yet
        super().send_signal(sig)


class Node:
    host = "127.0.0.1"
    program = None  # instead of AVOCETD
    replica = False  # has no vote
    may_fail = False  # for a test that cannot know when to call wait_ended()

    def __init__(self, cluster, number, ports):
        self.cluster = cluster
        self.number = number
        self.mqtt, self.http, self.peer = ports
        self.front = self.peer  # where the other nodes reach it
        if cluster.network is not None:
            self.front = cluster.network.front(number, self.peer)
        self.dir = os.path.join(cluster.dir, "node%d" % number)
        os.mkdir(self.dir)
        self.log = os.path.join(self.dir, "log")
        self.process = None
        self.env = {}
        self.failures = []  # unexpected exits and hung stops

    def write_config(self, members, join=False):
        lines = [
            "listener %d %s" % (self.mqtt, self.host),
            "allow_anonymous true",
            "persistence_location %s/data" % self.dir,
            "worker_threads %d" % self.cluster.workers,
            "node_name avocet%d@%s" % (self.number, self.host),
            "admin_listener %s:%d" % (self.host, self.http),
        ]
        if self.cluster.clustered:
            lines += [
                "node_id %d" % self.number,
                "cluster_name test",
                "cluster_listener %s:%d" % (self.host, self.peer),
                "cluster_advertise %s:%d" % (self.host, self.front),
            ]
            if self.cluster.certificates is not None:
                tls = self.cluster.certificates
                lines += ["cluster_cafile %s/ca.crt" % tls,
                          "cluster_certfile %s/node%d.crt" % (tls, self.number),
                          "cluster_keyfile %s/node%d.key" % (tls, self.number)]
            if join:
                lines.append("cluster_join true")
            else:
                lines += ["cluster_node %d %s:%d" % (n.number, n.host, n.front)
                          for n in members if not n.replica or n is self]
            if self.replica:
                lines.append("cluster_role replica")
        lines += self.cluster.options
        self.config = os.path.join(self.dir, "avocet.conf")
        with open(self.config, "w") as f:
            f.write("\n".join(lines) + "\n")

    def command(self):
        return [self.program or AVOCETD, "--config", self.config]

    def start(self):
        self.record_exit()
        env = dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD)
        env.update(self.env)
        with open(self.log, "ab") as log:
            self.process = Process(
                self.command(), stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, env=env)

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def pause(self):
        """One thread takes the signal and stops the others, which run on until it has a core."""
        self.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: not self.alive() or has_stopped(self.process.pid), 30, "the node stops")

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def terminate(self, seconds=20):
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(seconds)

    def wait_ended(self, seconds=30):
        """For a node that must end by itself. Returns the status, which the caller checks."""
        status = self.process.wait(seconds)
        self.process.expected += (status,)
        return status

    def record_exit(self):
        if self.process is None or self.alive() or self.may_fail:
            return
        if self.process.returncode not in self.process.expected:
            self.record_failure("ended unexpectedly with status %d" % self.wait_ended())

    def record_failure(self, what):
        self.failures.append("node %d %s:\n%s" % (self.number, what, self.tail()))

    def api(self, path, method="GET", body=None, timeout=10,
            user=("admin", PASSWORD)):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            "http://%s:%d%s" % (self.host, self.http, path), data=data,
            method=method)
        token = base64.b64encode(":".join(user).encode()).decode()
        request.add_header("Authorization", "Basic " + token)
        if data is not None:
            request.add_header("Content-Type", "application/json")
        try:
            with urllib.request.urlopen(request, timeout=timeout) as reply:
                text = reply.read()
                status = reply.status
        except urllib.error.HTTPError as e:
            with e:
                text = e.read()
            status = e.code
        try:
            return status, json.loads(text) if text else None
        except ValueError:
            return status, text.decode()

    def serving(self):
        try:
            return self.api("/status", timeout=2)[0] == 200
        except OSError:
            return False

    def is_leader(self, timeout=2):
        try:
            status, cluster = self.api("/api/v5/cluster", timeout=timeout)
        except OSError:
            return False
        return status == 200 and cluster.get("leader") == self.number

    def wait_offline(self, client_id, seconds):
        """Client.disconnect() returns before the node has seen the DISCONNECT."""
        path = "/api/v5/clients/" + urllib.parse.quote(client_id, safe="")
        wait_until(lambda: not self.api(path)[1]["connected"], seconds,
                   "the session is offline")

    def wait_serving(self, seconds=20):
        def ready():
            if not self.alive():
                raise AssertionError("node %d ended:" % self.number)
            return self.serving()
        if is_sanitized("t", self.program):  # loading a large store takes several times as long
            seconds *= 6
        try:
            wait_until(ready, seconds, "node %d serves" % self.number)
        except AssertionError as error:
            raise AssertionError("%s\n%s" % (error, self.tail())) from None

    def unfreeze(self):
        """After a restore. Waits until the node serves."""
        self.wait_serving(60)
        wait_until(lambda: self.api("/api/v5/cluster/unfreeze", "POST")[0] == 204, 60,
                   "the cluster is unfrozen")

    def tail(self):
        with open(self.log, errors="replace") as f:
            return "".join(f.readlines()[-15:])

    def wait_for_checkpoint(self):
        """Waits until the node has stored every entry that its log has now."""
        last = self.api("/api/v5/cluster")[1]["last_index"]
        wait_until(lambda: self.api("/api/v5/cluster")[1]["checkpoint_index"] >= last, 60,
                   "a checkpoint")

    def log_count(self, text):
        with open(self.log, errors="replace") as f:
            return f.read().count(text)

    def findings(self):
        """What a sanitizer has said. A node goes on after a data race."""
        if not os.path.exists(self.log):
            return ""
        with open(self.log, errors="replace") as f:
            said = f.read()
        found = re.search(r"(ERROR|WARNING): \w+Sanitizer|runtime error:", said)
        return said[found.start():][:8000] if found else ""

    def rss_kb(self, field="VmRSS"):
        with open("/proc/%d/status" % self.process.pid) as f:
            for line in f:
                if line.startswith(field + ":"):
                    return int(line.split()[1])
        return 0


class Cluster:
    """`with Cluster(3) as c:` - c.nodes[0].mqtt is a port. `relayed`: the
    nodes talk through c.network, which can cut, delay and reset.
    `certificates`: what make_certificates() made, for the links between the
    nodes. `replicas`: so many more nodes, without a vote.
    Leaving the block fails if a node has ended unexpectedly or does not stop."""
    node = Node
    workers = 2
    stop_seconds = 60

    def __init__(self, count=1, workers=None, options=(), keep=False,
                 relayed=False, certificates=None, replicas=0):
        self.certificates = certificates
        self.network = Network() if relayed else None
        self.clustered = count + replicas > 1
        if workers is not None:
            self.workers = workers
        self.options = list(options)
        self.keep = keep or bool(os.environ.get("KEEP"))
        self.dir = self.make_directory()
        ports = free_ports((count + replicas) * 3)
        self.nodes = [self.node(self, i + 1, ports[i * 3:i * 3 + 3])
                      for i in range(count + replicas)]
        for node in self.nodes[count:]:
            node.replica = True
        for node in self.nodes:
            node.write_config(self.nodes)

    def make_directory(self):
        return tempfile.mkdtemp(prefix="avocet-test-")

    def start(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_serving()

    def add_blank(self):
        """A new node that waits to be added (not started)."""
        node = self.node(self, len(self.nodes) + 1, free_ports(3))
        node.write_config([], join=True)
        self.nodes.append(node)
        return node

    def leader(self, seconds=15):
        def find():
            return next((n for n in self.nodes
                         if n.alive() and n.is_leader()), None)
        return wait_until(find, seconds, "a leader")

    def followers(self):
        leader = self.leader()
        return [n for n in self.nodes if n.alive() and n is not leader]

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def stop(self):
        for node in self.nodes:
            if node.alive():
                node.resume()
                node.process.send_signal(signal.SIGTERM)
        for node in self.nodes:
            if node.process is not None:
                try:
                    node.process.wait(self.stop_seconds)
                except subprocess.TimeoutExpired:
                    node.record_failure("did not stop within %s s" % self.stop_seconds)
                    node.kill()
            node.record_exit()
        if self.network is not None:
            self.network.stop()
            self.network = None

    def print_logs(self):
        for node in self.nodes:
            if os.path.exists(node.log):
                print("\n---- node %d\n%s" % (node.number, node.tail()))

    def __exit__(self, kind, value, trace):
        self.stop()
        if kind is not None:
            self.print_logs()
        findings = "".join(node.findings() + "".join(node.failures) for node in self.nodes)
        if self.keep:
            print("kept: " + self.dir)
        else:
            shutil.rmtree(self.dir, ignore_errors=True)
        assert not findings, findings
