#!/usr/bin/env python3
"""Cost of a durable message with one worker a node, beside the previous release.

    tests/bench/commit_cost.py                   three nodes: 500/s, 2,000/s and full speed
    tests/bench/commit_cost.py --nodes 1 20000   one node at 20,000/s
    tests/bench/commit_cost.py --sync-ms 5 500   with each fsync slowed by 5 ms

Device figures cover the whole block device under TMPDIR, so they need a quiet machine.
"""
import argparse
import contextlib
import os
import pathlib
import statistics
import sys
import tempfile

import brokers
import loads
import zones

LOAD = ["pub-sub", "--persistent", "-P", "16", "-S", "16", "-q", "1", "-s", "128"]


def device_counters():
    """Write requests (cache flushes included) and bytes of the device under TMPDIR."""
    device = os.stat(tempfile.gettempdir()).st_dev
    path = "/sys/dev/block/%d:%d/stat" % (os.major(device), os.minor(device))
    if not os.path.exists(path):
        sys.exit("%s is not on a block device; set TMPDIR" % tempfile.gettempdir())
    with open(path) as stat:
        fields = stat.read().split()
    return int(fields[4]), 512 * int(fields[6])


def thread_cpu_us(node, name):
    """CPU time of the node's threads with this name, including the kernel's share."""
    total_ns = 0
    for task in pathlib.Path("/proc/%d/task" % node.process.pid).iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
            if (task / "comm").read_text().strip() == name:
                total_ns += int((task / "schedstat").read_text().split()[0])
    return total_ns / 1000


def measure(name, count, rate, seconds, workers=1, env=None):
    with brokers.cluster(count, name, workers=workers, env=env) as nodes:
        os.sync()
        writes, written = device_counters()
        began_us = [thread_cpu_us(node, "cluster") for node in nodes]
        result = brokers.load(LOAD + (["-r", str(rate)] if rate else loads.FULL_SPEED), nodes,
                              core="", seconds=seconds)
        writes_after, written_after = device_counters()
        cluster_us = [thread_cpu_us(node, "cluster") - us for node, us in zip(nodes, began_us)]
    per_node = count * result["delivered"]
    return {"messages/s": result["delivered_per_s"],
            "CPU µs per message, all nodes": result["cpu_us_per_delivered"],
            "µs per message, all cluster threads": sum(cluster_us) / result["delivered"],
            "µs per message, busiest cluster thread": max(cluster_us) / result["delivered"],
            "KB written per message and node": (written_after - written) / 1000 / per_node,
            "writes per message and node": (writes_after - writes) / per_node,
            "median latency, ms": result["latency_us"]["p50"] / 1000,
            "p99 latency, ms": result["latency_us"]["p99"] / 1000}


def compare(rate, args, env):
    results = {"released": [], "avocet": []}
    for _ in range(args.rounds):
        for name, rounds in results.items():
            rounds.append(measure(name, args.nodes, rate, args.seconds, args.workers, env))
    print("\n| %s | Previous release | This version | Ratio |\n|---|---|---|---|"
          % ("%d/s" % rate if rate else "full speed"))
    for figure in results["avocet"][0]:
        before, now = ([r[figure] for r in rounds] for rounds in results.values())
        print("| %s | %s | %s | %.2f |" % (figure, brokers.spread(before), brokers.spread(now),
                                           statistics.median(now) / statistics.median(before)),
              flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rates", type=int, nargs="*", default=[500, 2000, 0],
                        help="messages/s; 0 is full speed")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--workers", type=int, default=1, help="0 is one for each core")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=12, help="a checkpoint is due every 10")
    parser.add_argument("--sync-ms", type=int, default=0, help="added to every sync")
    parser.add_argument("--released", help="avocetd of the previous release; default: build it")
    args = parser.parse_args()
    brokers.released_program(args.released)
    with zones.slow_disk(args.sync_ms) if args.sync_ms else contextlib.nullcontext() as disk:
        for rate in args.rates:
            compare(rate, args, disk and disk.env)


if __name__ == "__main__":
    main()
