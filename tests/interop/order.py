#!/usr/bin/env python3
"""Runs generated programs on real brokers, and checks them against order_model.py.

    order.py --programs 10000                    spread over all of Avocet's settings
    order.py mosquitto                           validates the model
    order.py slow-log --seed 17 --repeat         one program, many times
    order.py one --script "connect a; sub a t/1 0 nowait; pub a t/1 0"
"""
import argparse
import asyncio
import collections
import contextlib
import itertools
import resource
import sys
import tempfile
import time

import system_modules  # noqa: F401
from harness import Cluster
from network import CONTROL, MESH
from order_programs import generate
from order_runner import Run
from test_slow_nodes import faulty_cluster, set_disk
from twin import Broker

# Delays are one-way. `lag_ms` delays only the log to the last follower.
Setting = collections.namedtuple("Setting", "nodes sync_ms mesh_ms log_ms lag_ms",
                                 defaults=(0, 0, 0, 0))
SETTINGS = {
    "mosquitto": Setting(0),
    "one": Setting(1),
    "slow-disk": Setting(1, sync_ms=10),
    "three": Setting(3),
    "slow-mesh": Setting(3, mesh_ms=40),
    "slow-log": Setting(3, log_ms=20),
    "lagging": Setting(3, lag_ms=40),
    "distant": Setting(3, mesh_ms=40, log_ms=40),
}
AVOCET = [name for name, setting in SETTINGS.items() if setting.nodes]
MOSQUITTO_CONF = """listener {port} 127.0.0.1
allow_anonymous true
set_tcp_nodelay true
max_inflight_messages 0
max_queued_messages 0
"""
# The rules need a lease, which a busy test machine must not take away.
PATIENT_CLUSTER = ("cluster_election_timeout 1500", "cluster_lease 10000")
# Rules A to D lapse after a stall of a second. Only a program that saw one gets another attempt.
STALL_S = 0.95
ATTEMPTS = 3


class Failure(collections.namedtuple("Failure", "setting seed program violations lines")):
    def __str__(self):
        return "\n".join([
            f"---- tests/interop/order.py {self.setting} --seed {self.seed} --repeat", self.program,
            *(f"{number:4} {line}" for number, line in enumerate(self.lines, 1)),
            *(f"{rule}: {text}" for rule, text in self.violations[:5])])


@contextlib.contextmanager
def mosquitto():
    with tempfile.TemporaryDirectory() as directory:
        broker = Broker("mosquitto", directory, directory, MOSQUITTO_CONF)
        try:
            broker.wait()
            yield broker
        finally:
            broker.stop()


def start(nodes):
    if nodes == 0:
        return mosquitto()
    if nodes == 1:
        return faulty_cluster(count=1)
    return Cluster(nodes, relayed=True, options=PATIENT_CLUSTER)


def apply_setting(broker, setting):
    """Returns the MQTT ports, with the leader's first."""
    if setting.nodes == 0:
        return broker.ports[:1]
    if setting.nodes == 1:
        set_disk(broker.nodes[0], setting.sync_ms)
        return [broker.nodes[0].mqtt]
    nodes = [broker.leader(), *broker.followers()]
    for a, b in itertools.permutations(nodes, 2):
        log_ms = setting.log_ms + (setting.lag_ms if b is nodes[-1] else 0)
        broker.network.rule(a.number, b.number, False, log_ms / 1000, [CONTROL])
        broker.network.rule(a.number, b.number, False, setting.mesh_ms / 1000, [MESH])
    return [node.mqtt for node in nodes]


async def run_programs(name, ports, programs, parallel, patience_s):
    failures = []

    async def work():
        for seed, program in programs:
            for _ in range(ATTEMPTS):
                run = Run(ports, name in AVOCET, patience_s)
                violations = await run.execute(program)
                if not violations or "MQTT" in dict(violations) or run.longest_wait_s < STALL_S:
                    break
                print(f"{name}: seed {seed} stalled for {run.longest_wait_s:.1f} s")
            if violations:
                failures.append(Failure(name, seed, program, violations, run.transcript.lines))

    await asyncio.gather(*(work() for _ in range(parallel)))
    return failures


def check(names, programs, parallel=50, patience_s=30):
    """Spreads a list of (seed, program) over the settings. Yields each one's name and failures."""
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    for nodes, group in itertools.groupby(names, lambda name: SETTINGS[name].nodes):
        with start(nodes) as broker:
            for name in group:
                ports = apply_setting(broker, SETTINGS[name])
                share = iter(programs[names.index(name)::len(names)])
                yield name, asyncio.run(run_programs(name, ports, share, parallel, patience_s))


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("settings", nargs="*", default=AVOCET, help=", ".join(SETTINGS))
    parser.add_argument("--programs", type=int, default=350, help="in all settings together")
    parser.add_argument("--seed", type=int, default=1, help="of the first program")
    parser.add_argument("--repeat", action="store_true", help="use only the first seed")
    parser.add_argument("--script", help="run this instead of generated programs")
    parser.add_argument("--parallel", type=int, default=50, help="programs at a time")
    parser.add_argument("--patience", type=float, default=5, help="seconds until a message is lost")
    parser.add_argument("--show", default="", metavar="RULES",
                        help="print transcripts only for rules with these prefixes, such as A,D")
    args = parser.parse_args()
    if unknown := set(args.settings) - set(SETTINGS):
        parser.error(f"unknown setting {unknown.pop()}; use {', '.join(SETTINGS)}")
    return args


def main():
    args = parse_arguments()
    seeds = [args.seed + (0 if args.repeat else i) for i in range(args.programs)]
    programs = [(seed, args.script or generate(seed)) for seed in seeds]
    began, failures = time.monotonic(), []
    for name, found in check(args.settings, programs, args.parallel, args.patience):
        counts = collections.Counter(rule for f in found for rule in dict(f.violations))
        print(f"{name}:", ", ".join(f"{rule} {n}" for rule, n in sorted(counts.items())) or "ok",
              flush=True)
        failures += found
    shortest = {rule: f for f in sorted(failures, key=lambda f: -len(f.lines))
                for rule, _ in f.violations if rule.startswith(tuple(args.show.split(",")))}
    for rule, failure in sorted(shortest.items()):
        print(failure._replace(violations=[v for v in failure.violations if v[0] == rule]))
    print(f"{len(failures)} of {len(programs)} programs failed in {time.monotonic() - began:.0f} s")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
