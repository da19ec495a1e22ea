#!/usr/bin/env python3
"""Durable publishing with and without a deduplication key, in alternating rounds.

    tests/bench/steps.py                  one node and three, at full speed
    tests/bench/steps.py --base AVOCETD   also another build without keys

The window is short and the limit high, so keys are both added and expired at the full rate.
"""
import argparse
import statistics

import brokers
import loads

LOAD = loads.DURABLE + loads.FAST
OPTIONS = ["duplicate_window 3", "max_dedup_keys 20000000"]
# Title -> the program and further arguments of the load.
VARIANTS = {"without a key": ("avocet", []), "with a key": ("avocet", ["--dedup"])}
BASE = {"--base, without a key": ("other", [])}


def measure(count, program, arguments, seconds):
    options = OPTIONS if program == "avocet" else []
    with brokers.cluster(count, program, lambda _: options) as nodes:
        result = brokers.load(LOAD + arguments, nodes, core="", seconds=seconds)
    if result["violations"] or result.get("refused"):
        raise SystemExit("messages were refused or lost: %s" % result)
    return result["delivered_per_s"], result["cpu_us_per_delivered"]


def compare(count, variants, args):
    rounds = {title: [] for title in variants}
    for _ in range(args.rounds):
        for title, (program, arguments) in variants.items():
            rounds[title].append(measure(count, program, arguments, args.seconds))
    plain = statistics.median(rate for rate, _ in rounds["without a key"])
    for title, results in rounds.items():
        rates, cpu = zip(*results)
        print("| %d | %s | %s | %.2f | %s |" % (
            count, title, brokers.spread(rates), statistics.median(rates) / plain,
            brokers.spread(cpu)), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("nodes", type=int, nargs="*", default=[1, 3])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=12, help="a checkpoint is due every 10")
    parser.add_argument("--base", help="another avocetd, such as the previous release")
    args = parser.parse_args()
    brokers.PROGRAMS["other"] = [args.base, "--config"]
    print("| Nodes | Publishing | Messages/s | Ratio | CPU µs per message, all nodes |\n"
          "|---|---|---|---|---|")
    for count in args.nodes:
        compare(count, {**VARIANTS, **(BASE if args.base else {})}, args)


if __name__ == "__main__":
    main()
