#!/usr/bin/env python3
"""The cost of the history: a durable queue with and without history=true, in alternating rounds.

    tests/bench/history_cost.py                  one node and three, at full speed
    tests/bench/history_cost.py --base AVOCETD   also a build that has no history
    tests/bench/history_cost.py --lookups        fill one node's history, and time searches in it
"""
import argparse
import contextlib
import random
import statistics
import time

import brokers
import harness
import loads

LOAD = ["share", "--queue", *loads.DURABLE[1:], *loads.FAST]
RECORDED = ["shared_group $share history=true"]
SAMPLES = 50


@contextlib.contextmanager
def started(count, program, options, workers=1):
    cluster = harness.Cluster(count, workers, options=options)
    for node in cluster.nodes:
        node.program, node.name, node.port = program, "avocet", node.mqtt
    with cluster:
        yield cluster.nodes


def run_load(nodes, seconds):
    result = brokers.load(LOAD, nodes, core="", seconds=seconds)
    if result["violations"] or result.get("refused"):
        raise SystemExit("messages were refused or lost: %s" % result)
    return result["delivered_per_s"], result["cpu_us_per_delivered"]


def get(node, path):
    status, body = node.api("/api/v5" + path)
    if status != 200:
        raise SystemExit("GET %s: %d %s" % (path, status, body))
    return body


def measure(count, program, options, seconds, workers=1):
    with started(count, program, options, workers) as nodes:
        result = run_load(nodes, seconds)
        if options and not get(nodes[0], "/history?limit=1")["data"]:
            raise SystemExit("nothing was recorded")
    return result


def compare(count, variants, args):
    rounds = {title: [] for title in variants}
    for _ in range(args.rounds):
        for title, (program, options) in variants.items():
            rounds[title].append(measure(count, program, options, args.seconds))
    plain = statistics.median(rate for rate, _ in rounds["not recorded"])
    for title, results in rounds.items():
        rates, cpu = zip(*results)
        print("| %d | %s | %s | %.2f | %s |" % (
            count, title, brokers.spread(rates), statistics.median(rates) / plain,
            brokers.spread(cpu)), flush=True)


def search_ms(node, query, expected):
    """The time until the search has reached the end of the history."""
    start, found, cursor = time.monotonic(), 0, ""
    while cursor is not None:
        page = get(node, "/history?%s%s" % (query, cursor))
        found += len(page["data"])
        cursor = "&cursor=" + page["meta"]["cursor"] if page["meta"]["hasnext"] else None
    if found != expected:
        raise SystemExit("%s has %d records, not %d" % (query, found, expected))
    return (time.monotonic() - start) * 1000


def lookups(seconds):
    with started(1, brokers.AVOCETD, RECORDED) as nodes:
        run_load(nodes, seconds)
        end_ms = int(time.time() * 1000) - 1000
        time.sleep(2)  # retention catches up
        node = nodes[0]
        first_ms = get(node, "/history?limit=1")["data"][0]["ts"] // 1000
        ids = [record["msgid"] for _ in range(SAMPLES) for record in get(
            node, "/history?limit=1&from=%d" % random.randint(first_ms, end_ms))["data"]]
        print("stream: %s" % get(node, "/stream/avocet.history"))
        for title, times in (
                ("by msgid", [search_ms(node, "msgid=" + msgid, 1) for msgid in ids]),
                ("by an unknown name",
                 [search_ms(node, "delayed_id=%d" % i, 0) for i in range(SAMPLES)]),
                ("by an unknown topic, without the index", [search_ms(node, "topic=none", 0)])):
            print("%s: median %.0f ms, longest %.0f ms"
                  % (title, statistics.median(times), max(times)))


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("nodes", type=int, nargs="*", default=[1, 3])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=12, help="a checkpoint is due every 10")
    parser.add_argument("--base", help="another avocetd")
    parser.add_argument("--lookups", action="store_true", help="1 GiB is eight million jobs")
    args = parser.parse_args()
    if args.lookups:
        lookups(args.seconds)
        return
    variants = {"not recorded": (brokers.AVOCETD, []), "history=true": (brokers.AVOCETD, RECORDED)}
    if args.base:
        variants["--base"] = (args.base, [])
    print("| Nodes | Jobs | Messages/s | Ratio | CPU µs per message, all nodes |\n"
          "|---|---|---|---|---|")
    for count in args.nodes:
        compare(count, variants, args)


if __name__ == "__main__":
    main()
