"""Runs many loads: each process has one cluster at a time, which plays one load after another."""
import collections
import concurrent.futures
import contextlib
import os
import shutil
import tempfile

import harness
import mqtt
from network import CONTROL, MESH
from test_slow_nodes import FAULTY_DISK, set_disk
from testlib.loads import checker
from testlib.loads.driver import Run

ATTEMPTS = 3
LOADS_PER_CLUSTER = 40  # their queues, sessions and retained messages stay
MEMORY_DISK, MEMORY_DISK_BYTES = "/dev/shm", 8 << 30
# A busy machine must not cause elections.
OPTIONS = ("cluster_election_timeout 1500", "cluster_lease 10000")

Verdict = collections.namedtuple("Verdict", "load findings attempts longest_commit_s")


class Cluster(harness.Cluster):
    def __init__(self, program, count, options=()):
        super().__init__(count, options=(*OPTIONS, *options), relayed=count > 1)
        for node in self.nodes:
            node.program = program
            node.env = {"LD_PRELOAD": os.path.abspath(FAULTY_DISK),
                        "FAULTY_DISK": os.path.join(node.dir, "disk"),
                        "ASAN_OPTIONS": "verify_asan_link_order=0"}
            set_disk(node)

    def make_directory(self):
        """In memory if there is room, so that only the setting decides how long a sync takes."""
        has_room = (os.path.isdir(MEMORY_DISK)
                    and shutil.disk_usage(MEMORY_DISK).free > MEMORY_DISK_BYTES)
        return tempfile.mkdtemp(prefix="avocet-test-", dir=MEMORY_DISK if has_room else None)

    def __enter__(self):
        try:
            return super().__enter__()
        except BaseException:
            shutil.rmtree(self.dir)
            raise

    def apply(self, setting):
        for node in self.nodes:
            set_disk(node, setting.sync_ms)
            for other in self.nodes:
                if other is not node:
                    for purpose, delay_ms in (CONTROL, setting.log_ms), (MESH, setting.mesh_ms):
                        self.network.rule(node.number, other.number, False, delay_ms / 1000,
                                          (purpose,))


class Stage(contextlib.ExitStack):
    """The nodes of one build for loads like `load`. `program` None is AVOCETD."""

    def __init__(self, program, load):
        super().__init__()
        self.remote, options = None, []
        with contextlib.ExitStack() as stack:
            if load.bridge:
                self.remote, = stack.enter_context(Cluster(program, 1)).nodes
                options = ["connection remote", f"address 127.0.0.1:{self.remote.mqtt}",
                           "bridge_protocol_version mqttv50", "restart_timeout 1",
                           "topic out/# out 1", "topic in/# in 1"]
            self.cluster = stack.enter_context(Cluster(program, load.setting.nodes, options))
            if load.bridge:
                self.await_bridge()
            self.push(stack.pop_all())

    def await_bridge(self):
        for source, target, topic in ((self.remote, self.cluster.nodes[0], "in/ready"),
                                      (self.cluster.nodes[0], self.remote, "out/ready")):
            sender, receiver = mqtt.Client(source.mqtt), mqtt.Client(target.mqtt)
            receiver.subscribe(topic)
            harness.wait_until(lambda: sender.publish(topic) or receiver.message(0.1), 60,
                               "the bridge forwards " + topic)

    def play(self, load):
        self.cluster.apply(load.setting)
        leader = self.cluster.leader(60)
        nodes = sorted(self.cluster.nodes, key=lambda node: node is not leader)
        return Run(load, nodes, self.remote).play()


def verify(load, play):
    """Plays the load again while a busy machine can explain all its findings."""
    for attempt in range(1, ATTEMPTS + 1):
        record = play(load)
        findings = checker.check(load, record)
        if not findings or any(checker.is_certain(load, record, found) for found in findings):
            break
    return Verdict(load, findings, attempt, max(checker.commit_times(record)))


def judge_batch(program, loads):
    verdicts, stage = [], Stage(program, loads[0])
    try:
        with stage:
            for load in loads:
                verdicts.append(verify(load, stage.play))
    except (AssertionError, OSError, mqtt.Closed) as error:  # such as a node that has ended
        failed, *rest = loads[len(verdicts):] or loads[-1:]
        verdicts.append(Verdict(failed, [checker.Finding("error", repr(error))], 1, 0))
        verdicts += judge_batch(program, rest) if rest else []
    return verdicts


def batches(loads, processes):
    """Lists of loads that can share a stage, the longest first."""
    alike = collections.defaultdict(list)
    for load in loads:
        alike[load.setting.nodes, bool(load.bridge)].append(load)
    size = min(LOADS_PER_CLUSTER, -(-len(loads) // processes))
    parts = [same[at:at + size] for same in alike.values() for at in range(0, len(same), size)]
    return sorted(parts, key=len, reverse=True)


def side_by_side(function, loads, processes):
    """Yields the elements of function(batch) for all batches."""
    with concurrent.futures.ProcessPoolExecutor(processes) as pool:
        futures = [pool.submit(function, batch) for batch in batches(loads, processes)]
        try:
            for future in concurrent.futures.as_completed(futures):
                yield from future.result()
        finally:
            pool.shutdown(cancel_futures=True)


def report(verdict, program=None):
    return "\n".join([str(verdict.load),
                      *(f"  FAILED {rule}: {text}" for rule, text in verdict.findings),
                      f"  at attempt {verdict.attempts}, whose longest commit took "
                      f"{verdict.longest_commit_s * 1000:.0f} ms",
                      f"  replay: AVOCETD={program or harness.AVOCETD} "
                      f"tests/system/generated_loads.py {verdict.load.name}"])
