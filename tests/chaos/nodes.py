"""Nodes of a fault run: each in its own network namespace, on its own disk."""
import os
import re
import signal
import struct
import subprocess
import sys
import time

import system_modules  # noqa: F401
import harness
from harness import wait_until
from history import now
from testlib.disks import discard_unsynced_writes, record_unsynced_writes
from world import DISK_BYTES, Disk, Wires, address, command

SECRET = "the secret of a fault run"
MEMORY_LIMIT = 384 << 20  # the default on a machine with 512 MiB


def tool(name):
    """From the daemon's build, or from dev if that build lacks the campaign's
    tools, as a release does."""
    builds = [os.path.join(os.path.dirname(harness.AVOCETD), ".."),
              os.path.join(os.path.dirname(__file__), "..", "..", "build", "dev")]
    for build in builds:
        path = os.path.abspath(os.path.join(build, "tests", name))
        if os.path.exists(path) and \
                os.path.exists(os.path.join(build, "tests", "delay_line")):
            return path
    sys.exit("%s is missing: build the tests too." % path)


def preloaded():
    """Ours, behind the sanitizer's runtime, if the daemon has one."""
    runtime = re.findall(r"=> (\S*/lib[at]san\S*)",
                         command("ldd", harness.AVOCETD))
    return ":".join(runtime + [tool("libfaulty_disk.so"),
                               tool("libwrong_clock.so")])


class Node(harness.Node):
    may_fail = True  # rounds.py knows which faults may end a node, and checks the others (I14)

    def __init__(self, cluster, number, ports):
        self.host = address(number)
        super().__init__(cluster, number, ports)
        cluster.wires.add(number)
        self.disk = Disk(os.path.join(cluster.disks, "%d.img" % number),
                         os.path.join(self.dir, "data"))
        self.env = {
            "LD_PRELOAD": preloaded(),
            "FAULTY_DISK": os.path.join(self.dir, "faulty_disk"),
            "FAULTY_DISK_LOG_TIME": os.path.join(self.dir, "log_time"),
            "WRONG_CLOCK": os.path.join(self.dir, "wrong_clock")}
        record_unsynced_writes(self)
        self.pid_file = os.path.join(self.dir, "pid")
        self.set("FAULTY_DISK_LOG_TIME", bytes(8))
        self.break_disk()
        self.wrong_clock(0)

    def command(self):
        return ["nsenter", "--net=/run/netns/n%d" % self.number] + \
            super().command()

    def start(self):
        super().start()
        with open(self.pid_file + ".new", "w") as f:
            f.write(str(self.process.pid))
        os.replace(self.pid_file + ".new", self.pid_file)

    def set(self, file, data):
        """In place: the daemon has it mapped."""
        fd = os.open(self.env[file], os.O_WRONLY | os.O_CREAT, 0o600)
        os.write(fd, data)
        os.close(fd)

    def break_disk(self, error=0, delay_ms=0, bytes_per_s=0):
        self.set("FAULTY_DISK", struct.pack(
            "iii", error, delay_ms or self.cluster.sync_ms, bytes_per_s))

    def wrong_clock(self, ms):
        self.set("WRONG_CLOCK", struct.pack("q", ms))

    def wait_paused(self):
        """A process goes on until one of its threads has taken the signal; on a
        busy machine it syncs and acknowledges meanwhile."""
        def is_stopped(thread):
            with open("/proc/%d/task/%s/stat" % (self.process.pid, thread)) as f:
                return f.read().rpartition(")")[2].split()[0] == "T"
        wait_until(lambda: all(map(is_stopped, os.listdir(
            "/proc/%d/task" % self.process.pid))), 10, "it stands still")

    def kill(self):
        self.cluster.deaths.append((now(), self.host))
        self.cluster.hit.add(self.host)
        super().kill()

    def failed(self):
        """It ended, and neither was killed nor asked to."""
        return not self.alive() and self.process.returncode not in (
            0, -signal.SIGKILL)

    def wait_decided(self):
        """It serves, or has ended."""
        wait_until(lambda: not self.alive() or self.serving(), 60,
                   "node %d starts or refuses to" % self.number)

    def wait_refusing(self, sentence):
        """It ends by itself, and says why."""
        wait_until(lambda: not self.alive() or self.serving(), 60,
                   "node %d serves or refuses to" % self.number)
        assert not self.alive(), \
            "I15: node %d serves: %s" % (self.number, sentence)
        assert sentence in self.tail(), "I15: node %d ended, but not since %s" \
            ":\n%s" % (self.number, sentence, self.tail())

    def rejoin(self):
        """Throws its data away; the others send theirs when it starts."""
        subprocess.run(self.command() + ["--rejoin", "--yes"], check=True,
                       env=dict(os.environ, **self.env), capture_output=True)

    def back_up(self):
        """The process that does it."""
        path = os.path.join(self.cluster.disks, "backup")
        if os.path.exists(path):
            os.unlink(path)
        return subprocess.Popen(
            [os.path.join(os.path.dirname(harness.AVOCETD), "avocetctl"),
             "backup", path], stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
                     AVOCET_URL="http://%s:%d" % (self.host, self.http)))

    def is_dropped(self):
        return self.api("/status?format=json")[1]["broker_status"] == "dropped"

    def stored_bytes(self):
        return sum(os.path.getsize(os.path.join(self.disk.point, store,
                                                "data.mdb"))
                   for store in ("log", "state"))

    def descriptors(self):
        return len(os.listdir("/proc/%d/fd" % self.process.pid))


class Cluster(harness.Cluster):
    """Its directory stays; its disks are in memory and are gone with it."""
    node = Node

    def __init__(self, directory, count, sync_ms, round_trip_ms, options=(),
                 replicas=0):
        self.directory, self.sync_ms = directory, sync_ms
        # For judge_progress.py. A sanitizer's memory has no limit.
        self.setup = {
            "utc_offset_us": time.time_ns() // 1000 - now(),
            "sync_ms": sync_ms, "round_trip_ms": round_trip_ms,
            "memory_limit": 0 if harness.is_sanitized() else MEMORY_LIMIT}
        self.resumed = None  # when an outage with wrong clocks ended
        self.deaths = []  # (time, address), of the fault under way
        self.hit = set()  # addresses of the nodes that it is done to
        self.storm = None  # has all clients take over their own sessions
        self.disks = os.path.join(directory, "disks")
        os.makedirs(self.disks)
        command("mount", "-t", "tmpfs", "tmpfs", self.disks)
        self.wires = Wires(directory, tool("delay_line"), round_trip_ms)
        secret = os.path.join(directory, "secret")
        with open(secret, "w") as f:
            f.write(SECRET + "\n")
        os.chmod(secret, 0o600)
        self.rights = os.path.join(directory, "rights")
        self.allow(True)
        super().__init__(count, keep=True, replicas=replicas, options=[
            "cluster_secret_file " + secret, "acl_file " + self.rights,
            "memory_limit %d" % self.setup["memory_limit"], *options])

    def make_directory(self):
        return self.directory

    def leader(self, seconds=60):
        return super().leader(seconds)

    def renew(self, links=None, disk_bytes=DISK_BYTES):
        """Replaces the cluster with a new, empty one. `links`: the arguments of
        Links.shape(), if its links are slower than usual."""
        for n in self.nodes:
            if n.alive():
                n.kill()
        self.wires.links.restore()
        if links:
            self.wires.links.shape(*links)
        for n in self.nodes:
            n.break_disk()
            n.disk.bytes = disk_bytes
            n.disk.wipe()
            n.write_config(self.nodes)
        self.start()

    def recover(self, seconds=360):
        """Starts who is down; returns when all serve. A node that was dropped
        again and again waits up to 5 minutes."""
        for n in self.nodes:
            if not n.alive():
                n.start()
        for n in self.nodes:
            n.wait_serving(seconds)

    def allow(self, everything):
        """Or all but w9/#; nodes that run hear of it by SIGHUP."""
        with open(self.rights + ".new", "w") as f:
            f.write("topic readwrite #\ntopic read $stream/#\n")
            if not everything:
                f.write("topic deny w9/#\n")
        os.replace(self.rights + ".new", self.rights)

    def cut_power(self, nodes):
        """All at one moment: no process sees another's end."""
        for n in nodes:
            n.pause()
        for n in nodes:
            n.wait_paused()
        for n in nodes:
            n.disk.photograph()
        for n in nodes:
            n.kill()
        for n in nodes:
            n.disk.return_to_photograph()
            discard_unsynced_writes(n)

    def change(self, method, path, body=None):
        """A change of members, as soon as the cluster takes it."""
        def asked():
            try:
                status, _ = self.leader().api(path, method, body)
            except OSError:
                return False
            return status < 300 or status == 404
        wait_until(asked, 30, "%s %s" % (method, path))

    def limit_heads(self, messages):
        """How many messages of each queue stay in memory; 0: the default."""
        def accepted():
            try:
                return self.leader().api("/api/v5/configs", "PUT", {
                    "max_queue_head_messages": messages})[0] == 200
            except OSError:
                return False
        wait_until(accepted, 30, "max_queue_head_messages is set")

    def remove(self, node):
        self.change("DELETE", "/api/v5/cluster/members/%d" % node.number)
        node.kill()
        node.disk.wipe()

    def add_again(self, node):
        if node.replica:  # an empty node that has the member list joins by itself
            node.start()
            return
        node.write_config([], join=True)
        node.start()
        self.change("POST", "/api/v5/cluster/members",
                    {"id": node.number,
                     "address": "%s:%d" % (node.host, node.peer)})

    def keep_data(self, place):
        """After a violation: what is on the disks, for whoever looks."""
        for n in self.nodes:
            n.disk.keep(os.path.join(place, "kept%d" % n.number))
