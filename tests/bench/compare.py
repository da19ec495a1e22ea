#!/usr/bin/env python3
"""Each figure of this build as a ratio to the previous release, in alternating rounds of one run.

    tests/bench/compare.py               the durable path and a choice of other loads, in 12 minutes
    tests/bench/compare.py --only join   the loads whose title contains this text
    tests/bench/compare.py --all --minutes 30    every load of loads.py, and those below
    tests/bench/compare.py --all --only "small messages"    TLS 1.2 and 1.3, with 150 bytes each

A ratio is the median of the ratios of the pairs of rounds. Noise alone can make a short load look
5 % worse, so the time that remains goes into more rounds of such loads, and all rounds count. The
exit status is 1 if a figure is still more than 5 % worse, or if a load failed or was left out.
Nodes on loopback have one worker each, except for the queue. The zones need root."""
import argparse
import collections
import contextlib
import io
import os
import signal
import statistics
import sys
import time
import traceback
import types

import backlog
import brokers
import commit_cost
import figures
import loads
import mosquitto

TOLERANCE = 0.05
ROUNDS_MAX = 11
NAMES = ("released", "avocet")
MEDIAN, P99 = "median latency, ms", "p99 latency, ms"
CPU, CLUSTER_THREAD = "CPU µs per message, all nodes", "µs per message, all cluster threads"
OTHER_LOADS = [
    "point to point, QoS 0", "point to point, QoS 1, 500 outstanding",
    "point to point, QoS 2 (5.0), 500 outstanding", "point to point, QoS 1, 64 KiB",
    "request-response, QoS 1", "fan-in 100 to 1, QoS 1", "fan-out 1 to 100, QoS 0",
    "shared group of 10 in memory, QoS 1", "TLS 1.3, point to point, QoS 1", "5,000 to one, QoS 1",
    "5,000 to a group of 8 in memory, QoS 1", "one to 5,000, QoS 1",
    "16 to 5,000 persistent sessions, QoS 1"]
QUEUE_LOADS = {"six consumers, 128 B": loads.FULL_SPEED,
               "60 consumers, 1 kB": [*loads.FULL_SPEED, "-S", "60", "-s", "1000"],
               "5,000/s": ["-r", "5000"],
               "one at a time": [*loads.ALONE, "-P", "1"]}
# In TLS 1.2, the list of groups must also have the curve of the certificate.
TLS_VERSIONS = {"1.2": ["--tls", "--insecure", "--tls12", "--group", "X25519:P-256"],
                "1.3": loads.TLS}
# A fast subscriber soon gets full records in TLS 1.2. Each of a thousand keeps getting short ones.
TLS_SHAPES = {"point to point, QoS 0": ["--credit", "4000"],
              "point to point, QoS 1": ["-q", "1", "--credit", "64"],
              "fan-out 1 to 1,000, QoS 0": ["-S", "1000", "-t", "1", "--credit", "200"]}
TLS_LOADS = [loads.Load(f"TLS {version}, small messages, {title}",
                        ["pub-sub", "-s", "150", *shape, *tls])
             for version, tls in TLS_VERSIONS.items() for title, shape in TLS_SHAPES.items()]


class Comparison:
    """`measure` takes one of NAMES, and returns {figure: value}."""

    def __init__(self, title, measure, planned):
        self.title, self.measure, self.planned = title, measure, planned
        self.pairs = collections.defaultdict(list)  # figure: [(released, this build)]
        self.rounds, self.round_s, self.has_failed = 0, 0, False

    def add_round(self):
        began = time.monotonic()
        try:
            found = {name: self.measure(name) for name in NAMES[::-1 if self.rounds % 2 else 1]}
        except (Exception, SystemExit):
            traceback.print_exc()
            self.has_failed = True
            return
        for figure in found["avocet"]:
            self.pairs[figure].append([found[name][figure] for name in NAMES])
        self.rounds += 1
        self.round_s = max(self.round_s, time.monotonic() - began)

    def ratio(self, figure):
        return statistics.median(now / before for before, now in self.pairs[figure])

    def is_worse(self, figure):
        change = self.ratio(figure) - 1
        more_is_better = figure.endswith(("/s", "delivered"))
        return (-change if more_is_better else change) > TOLERANCE

    def is_suspect(self):
        return any(map(self.is_worse, self.pairs))

    def show(self):
        for figure, pairs in self.pairs.items():
            print("| %s | %s | %s | %s | %d | %.2f%s |" % (
                self.title, figure, *map(brokers.spread, zip(*pairs)), self.rounds,
                self.ratio(figure), " WORSE" * self.is_worse(figure)), flush=True)


def commits(count, rate, wanted, args):
    def measure(name):
        found = commit_cost.measure(name, count, rate, args.seconds)
        return {figure: found[figure] for figure in wanted}
    return Comparison("durable, %d node(s), %s" % (count, f"{rate:,}/s" if rate else "full speed"),
                      measure, args.rounds)


def across_zones(args):
    def measure(name):
        paced, full = figures.durable_loads(
            lambda env: brokers.cluster(3, name, env=env), (500, figures.FULL_SPEED), True,
            types.SimpleNamespace(rounds=1, seconds=args.seconds)).values()
        print("%s: %.1f %% steal time" % (name, paced["steal"]), file=sys.stderr)
        return {"500/s: " + P99: paced["p99"] / 1000,
                "500/s: " + CPU: paced["cpu_us_per_delivered"],
                "messages/s": full["delivered_per_s"]}
    return Comparison("durable, three zones", measure, args.rounds)


def join(args):
    def measure(name):
        options = types.SimpleNamespace(workers=1, option=[], rate=20000)
        with contextlib.redirect_stdout(io.StringIO()):
            found = backlog.join(args.join_bytes, options, brokers.PROGRAMS[name][0], drain=False)
        os.sync()
        return {P99: found["join_p99_ms"], "duration, s": found["join_s"]}
    return Comparison("join with %d MB, under load" % (args.join_bytes / 1e6), measure,
                      args.join_rounds)


def on_cluster(title, arguments, count, args):
    def measure(name):
        with brokers.cluster(count, name, workers=1) as nodes:
            result = brokers.load(arguments, nodes, core="", seconds=args.other_seconds)
        return {unit: result[key] for key, unit in (loads.RATE, loads.CPU)}
    return Comparison(title, measure, args.rounds)


def on_queue(title, args):
    def measure(name):
        arguments = [*loads.GROUP, "--queue", *QUEUE_LOADS[title]]
        with brokers.cluster(3, name, workers=0) as nodes:
            result = brokers.load(arguments, nodes, core="", seconds=args.seconds)
        return {"messages/s": result["delivered_per_s"], CPU: result["cpu_us_per_delivered"],
                MEDIAN: result["latency_us"]["p50"] / 1000}
    return Comparison("queue, 3 nodes, " + title, measure, args.rounds)


def on_one_core(load, args):
    def measure(name):
        once = types.SimpleNamespace(rounds=1, seconds=args.other_seconds)
        return {unit: values[0][0]
                for unit, values in mosquitto.measure(load, [name], once).items()}
    return Comparison(load.title, measure, args.rounds)


def comparisons(args):
    yield from (commits(count, 20000, [P99, MEDIAN], args) for count in (1, 3))
    yield from (commits(3, rate, [CPU, MEDIAN], args) for rate in (500, 2000))
    yield from (commits(count, 0, ["messages/s", CLUSTER_THREAD], args) for count in (1, 3))
    yield across_zones(args)
    yield join(args)
    yield on_cluster("durable group, 3 nodes", backlog.DURABLE_LOADS["group"], 3, args)
    yield from (on_queue(title, args) for title in QUEUE_LOADS)
    yield on_cluster("durable fan-out to 10, 1 node", backlog.fanout_load(10), 1, args)
    yield from (on_one_core(load, args) for load in loads.LOADS + loads.DEVICES + TLS_LOADS
                if args.all or load.title in OTHER_LOADS)


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--released", help="avocetd of the previous release; default: build it")
    parser.add_argument("--only", default="", metavar="TEXT")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--minutes", type=float, default=12, help="default: %(default)s")
    parser.add_argument("--rounds", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=3,
                        help="of a round on the durable path (default: %(default)s)")
    parser.add_argument("--other-seconds", type=float, default=1,
                        help="of a round of the other loads (default: %(default)s)")
    parser.add_argument("--join-bytes", type=backlog.size, default="1.5G",
                        help="the backlog that the new node copies; with much less, the join ends "
                        "before a checkpoint is due (default: %(default)s)")
    parser.add_argument("--join-rounds", type=int, default=1, help="default: %(default)s")
    return parser.parse_args()


def main():
    args = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # ends the servers too
    brokers.released_program(args.released)
    chosen = [c for c in comparisons(args) if args.only in c.title]
    if not chosen:
        sys.exit("--only: no load has '%s' in its title" % args.only)
    began = time.monotonic()

    def can_run(c):
        return not c.has_failed and time.monotonic() + c.round_s < began + 60 * args.minutes

    print("| Load | Figure | Previous release | This build | Rounds | Ratio |\n" + "|---" * 6 + "|")
    for c in chosen:
        while c.rounds < c.planned and can_run(c):
            c.add_round()
        c.show()
    while again := [c for c in chosen if c.is_suspect() and c.rounds < ROUNDS_MAX and can_run(c)]:
        min(again, key=lambda c: c.rounds * c.round_s).add_round()
    if repeated := [c for c in chosen if c.rounds > c.planned]:
        print("\nWith more rounds:")
        for c in repeated:
            c.show()
    worse = ["%s: %s" % (c.title, f) for c in chosen for f in c.pairs if c.is_worse(f)]
    incomplete = [c.title for c in chosen if c.has_failed or c.rounds < c.planned]
    print("\n%.0f s. More than 5 %% worse: %s. Failed or incomplete: %s." % (
        time.monotonic() - began, "; ".join(worse) or "none", "; ".join(incomplete) or "none"))
    sys.exit(bool(worse or incomplete))


if __name__ == "__main__":
    main()
