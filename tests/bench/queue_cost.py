#!/usr/bin/env python3
"""The cost of a durable $queue beside a transient one, in alternating rounds.

Both have the same clean-session consumers. Only the option durable_queues differs.
"""
import argparse
import statistics

import brokers
import loads
from history_cost import get, started

LOAD = ["share", "--queue", "-q", "1", "-s", "128", "-V", "5", *loads.FAST]


def measure(count, durable, seconds):
    """Returns messages per second, and CPU microseconds per message."""
    with started(count, brokers.AVOCETD, [] if durable else ["durable_queues false"]) as nodes:
        result = brokers.load(LOAD, nodes, core="", seconds=seconds)
        if result["violations"] or result.get("refused"):
            raise SystemExit(f"messages were refused or lost: {result}")
        if any(group["durable"] for group in get(nodes[0], "/shared_groups")["data"]) != durable:
            raise SystemExit(f"expected a group with durable={durable}")
    return result["delivered_per_s"], result["cpu_us_per_delivered"]


def compare(count, args):
    rounds = {"transient": [], "durable": []}
    for _ in range(args.rounds):
        for kind, results in rounds.items():
            results.append(measure(count, kind == "durable", args.seconds))
    transient = statistics.median(rate for rate, _ in rounds["transient"])
    for kind, results in rounds.items():
        rates, cpu = zip(*results)
        print(f"| {count} | {kind} | {brokers.spread(rates)} "
              f"| {statistics.median(rates) / transient:.2f} | {brokers.spread(cpu)} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", type=int, nargs="*", default=[1, 3])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=12, help="a checkpoint is due every 10")
    args = parser.parse_args()
    print("| Nodes | $queue | Messages/s | Ratio | CPU µs per message, all nodes |\n"
          "|---|---|---|---|---|")
    for count in args.nodes:
        compare(count, args)


if __name__ == "__main__":
    main()
