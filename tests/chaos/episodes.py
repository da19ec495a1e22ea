"""Episodes: a heavy workload (workloads_mass.py) during one lasting fault, on a new cluster.

An episode is named WORKLOAD, WORKLOAD+FAULT or WORKLOAD+FAULT:TARGET. A fault is a generator, as
in faults.py: it begins before its `yield`, and is healed after it. It yields the fields of
judge_progress.Fault that describe it, or None if it gives the cluster no excuse."""
import base64
import concurrent.futures
import contextlib
import json
import random
import re
import signal
import socket
import threading
import time

from nodes import harness
from history import now
from round_ending import purge_sessions
from rounds import Round
from workloads_mass import FULL_SIZE_S, MASS_WORKLOADS, Failure
from workloads_results import Results
from workloads_stored import Stored

WORKLOADS = {**MASS_WORKLOADS, "stored": Stored, "results": Results}
MIB = 1 << 20
DISK_RESERVE_BYTES = 256 * MIB
SMALL_MEMORY = 48 * MIB
HANG = -1
SLOW_DISK = {"delay_ms": 20, "bytes_per_s": 2_000_000}
SLOW_LINKS = (40, 12_500_000)  # round trip in ms, bytes a second
BACKUP_BYTES_PER_S = 500_000
BACKGROUND = ("W1", "W2", "W3", "W5")  # their history is checked as in any round
BACKGROUND_PACE = 0.15
WATCH_S = 10  # a long episode goes on until the healed nodes must answer in time too
# Subscriptions may wait for most of a short episode. W5 then reads what was written meanwhile.
SHORT_WATCH_S = 3
RETURN_S = 100  # then the episode is given up; the checker applies the real limit


def hung_disk(episode, nodes):
    nodes[0].break_disk(delay_ms=HANG)
    yield {"alarm": True}
    nodes[0].break_disk()


def slow_disk(episode, nodes):
    for node in nodes:
        node.break_disk(**SLOW_DISK)
    yield {}
    for node in nodes:
        node.break_disk()


def small_disk(episode, nodes):
    """Another program leaves a quarter of the node's disk reserve."""
    nodes[0].disk.fill_but(DISK_RESERVE_BYTES // 4)
    yield {"refuses": True}
    nodes[0].disk.empty()


def full_disk(episode, nodes):
    """Another program takes all free space."""
    for node in nodes:
        node.disk.fill()
    yield {"refuses": True}
    for node in nodes:
        node.disk.empty()


def full_and_stopped(episode, nodes):
    """The same, while one of the nodes is down."""
    stopped = episode.random.choice(nodes)
    stopped.kill()
    for fields in full_disk(episode, nodes):
        yield {**fields, "restart": True}
    stopped.start()


def small_memory(episode, nodes):
    """An operator reloads the node with a memory_limit that is too low."""
    node, = nodes
    with open(node.config) as f:
        usual = f.read()

    def reload(text):
        with open(node.config, "w") as f:
            f.write(text)
        node.process.send_signal(signal.SIGHUP)
    reload(re.sub(r"memory_limit \d+", "memory_limit %d" % SMALL_MEMORY, usual))
    yield {"refuses": True}
    reload(usual)


def distant(episode, nodes):
    """A jump in the delay is a moment of silence, which is a different fault: it can start an
    election, or stall a TCP transfer for longer than a lease. So the delay rises in steps, and
    before the workload begins."""
    for round_trip_ms in (100, 200, 300, 400):
        episode.cluster.wires.links.shape(round_trip_ms, node=nodes[0].number)
        time.sleep(0.2)
    episode.is_distant.set()
    yield {"alarm": True}
    episode.cluster.wires.links.restore()


def slow_links(episode, nodes):
    """The links have been slow since the cluster started; see initial_links()."""
    yield None
    episode.cluster.wires.links.restore()
    episode.described["links"] = [[0, now(), *SLOW_LINKS]]


def slow_backup(episode, nodes):
    """The node has so little space that it must cancel the backup within a minute."""
    node, done = nodes[0], threading.Event()
    node.disk.fill_but(2 * DISK_RESERVE_BYTES)
    token = base64.b64encode(b"admin:" + harness.PASSWORD.encode())
    with socket.create_connection((node.host, node.http), 30) as stream:
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        stream.sendall(b"POST /api/v5/data/export HTTP/1.0\r\nContent-Length: 0\r\n"
                       b"Authorization: Basic %s\r\n\r\n" % token)
        head = stream.recv(12, socket.MSG_WAITALL)
        assert head.endswith(b" 200"), "I14: the backup did not start: %r" % head

        def read():
            with contextlib.suppress(OSError):  # the node may cancel it
                while not done.wait(0.1) and stream.recv(BACKUP_BYTES_PER_S // 10):
                    pass
        reader = threading.Thread(target=read)
        reader.start()
        yield None
        done.set()
        reader.join()
    node.disk.empty()


def restart(episode, nodes):
    """A crash at the workload's peak."""
    for node in nodes:
        node.kill()
    yield {"restart": True}
    for node in nodes:
        node.start()


ONE_NODE = ("leader", "voter", "replica")
HEAVY = ("backlog", "broadcast", "large")  # these write enough to strain a disk
MASS = (*HEAVY, "delayed", "wills", "expiry")
# The lasting faults: (fault, target) -> the workloads that a seed combines it with.
LASTING = {
    **{(hung_disk, target): MASS for target in ONE_NODE},
    **{(fault, target): HEAVY for fault in (slow_disk, small_disk) for target in ONE_NODE},
    (slow_disk, "majority"): ("backlog",),
    (full_disk, "majority"): ("stored",),
    (full_disk, "all"): ("stored",),
    (small_memory, "voter"): ("stored",),
    (distant, "leader"): MASS,
    (slow_links, "all"): ("large",),
    (slow_backup, "voter"): ("rewrite",),
}
FAULTS = {fault.__name__: fault
          for fault in (restart, full_and_stopped, *(fault for fault, _ in LASTING))}
TARGETS = (*ONE_NODE, "majority", "all")


def parse(name):
    """Returns the workload, the fault or None, and the target. Raises ValueError."""
    workload, _, rest = name.partition("+")
    fault, _, target = rest.partition(":")
    target = target or "leader"
    for word, known in ((workload, WORKLOADS), (fault or "restart", FAULTS), (target, TARGETS)):
        if word not in known:
            raise ValueError("unknown word '%s' in the episode '%s'; use one of: %s"
                             % (word, name, ", ".join(known)))
    return WORKLOADS[workload], FAULTS.get(fault), target


def initial_links(name):
    """The round trip and rate with which the episode's cluster must start, or None.

    CUBIC remembers a connection's shortest round trip. If the round trip then grows, it leaves
    slow start at once, and a transfer measures its recovery instead of the link."""
    return SLOW_LINKS if parse(name)[1] is slow_links else None


def disk_bytes(name):
    """The size of the disks with which the episode's cluster must start."""
    return parse(name)[0].disk_bytes


def draw(seed, has_replica):
    """One pass: every lasting fault, and every workload both alone and with a restart. The
    lasting faults take the even places, starting with the first."""
    r = random.Random("episodes %d" % seed)
    lasting = ["%s+%s:%s" % (r.choice(workloads), fault.__name__, target)
               for (fault, target), workloads in LASTING.items()
               if has_replica or target != "replica"]
    others = [*MASS, *("%s+restart:%s" % (workload, r.choice(("leader", "voter", "all")))
                       for workload in MASS)]
    r.shuffle(lasting)
    r.shuffle(others)
    names = []
    while lasting or others:
        names += [group.pop() for group in (lasting, others) if group]
    return names


class Episode(Round):
    """A round with one step. A lasting fault lasts `seconds`; a workload without one runs for a
    third of that."""
    calm_s = 0

    def __init__(self, cluster, directory, seed, name, seconds):
        self.name, self.seconds = name, seconds
        self.described = {"faults": []}  # see judge_progress.py
        self.is_distant = threading.Event()
        super().__init__(cluster, directory, seed, BACKGROUND_PACE, BACKGROUND, [])

    def choose(self, target):
        leader = self.cluster.leader()
        voters = [n for n in self.cluster.nodes if not n.replica and n is not leader]
        self.random.shuffle(voters)
        replicas = [n for n in self.cluster.nodes if n.replica]
        assert replicas or target != "replica", "run: the episode needs --replicas"
        return {"leader": [leader], "voter": voters[:1], "replica": replicas[:1],
                "majority": [leader, *voters[:len(voters) // 2]],
                "all": self.cluster.nodes}[target]

    def step(self):
        kind, fault, target = parse(self.name)
        nodes = self.choose(target) if fault else []
        healthy = [n for n in self.cluster.nodes if n not in nodes] or self.cluster.nodes
        workload = kind(self.random.sample(healthy, len(healthy)), self.seconds)
        begin = now()
        self.cluster.deaths.clear()
        print("  %s" % self.name, end="", flush=True)
        try:
            workload.prepare()
            self.disturb(workload, fault, nodes, target in ("majority", "all"))
            workload.verify()
            workload.shrink()
        except Failure as failure:
            raise AssertionError(str(failure)) from failure
        finally:
            print(" %.1f s" % ((now() - begin) / 1e6), end="", flush=True)
            self.described.update(work=workload.work, transfers=workload.transfers,
                                  refusals=workload.refusals)
            self.faults.write(json.dumps({
                "kind": self.name, "from": begin, "done": begin, "undone": now(), "to": now(),
                "deaths": self.cluster.deaths, "hit": [n.host for n in nodes], "stopped": False,
                "refuses": fault in (small_disk, full_disk, full_and_stopped, small_memory),
                "episode": self.described}) + "\n")

    def disturb(self, workload, fault, nodes, majority):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            if fault is distant:
                pool.submit(self.is_distant.wait, 10)
            running = pool.submit(workload.run)
            try:
                if fault is restart:
                    workload.peak.wait(60)
                    time.sleep(self.random.uniform(0, 0.3))
                    self.inject(fault, nodes, majority, self.random.uniform(0, 2))
                    self.wait_for_return(workload)
                elif fault:
                    self.inject(fault, nodes, majority, self.seconds, workload.prolong_fault)
                if fault in (None, restart):
                    time.sleep(self.seconds / 3)
            finally:
                workload.stopping.set()
            if fault is not restart:
                self.wait_for_return(workload)
            running.result()
        if self.described["faults"]:
            time.sleep(WATCH_S if self.seconds > FULL_SIZE_S else SHORT_WATCH_S)

    def inject(self, fault, nodes, majority, seconds, prolong=lambda: None):
        begin = now()
        for fields in fault(self, nodes):
            time.sleep(seconds)
            prolong()
        if fields is not None:
            self.described["faults"].append({
                "begin": begin, "healed": now(), "end": now(), "majority": majority,
                "sick": [n.number for n in nodes], **fields,
                "state_bytes": max(n.stored_bytes() for n in self.cluster.nodes)})

    def wait_for_return(self, workload):
        try:
            deadline = time.monotonic() + RETURN_S
            for node in self.cluster.nodes:
                while not node.serving():
                    assert node.alive(), "I14: node %d ended: %s" % (node.number, node.tail())
                    assert time.monotonic() < deadline, "run: node %d is still out %d s after " \
                        "the fault" % (node.number, RETURN_S)
                    if workload.make_room_for_snapshot():  # the fault lasts until it fits
                        self.described["faults"][-1]["healed"] = now()
                    time.sleep(0.05)
        finally:
            for fault in self.described["faults"]:
                fault["end"] = now()

    def leave(self):
        self.end_clients()
        purge_sessions(self.cluster)
