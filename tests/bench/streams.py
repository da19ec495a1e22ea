#!/usr/bin/env python3
"""Replays a stream on one node, alone and beside a queue. mqttload checks every message.

  streams.py replay [MESSAGES...]   fill and replay: rates, CPU time, memory and disk
  streams.py beside [MESSAGES...]   the drain rate of such a queue, alone and during a replay

Sizes take the suffixes k and M. AVOCETD and MQTTLOAD name the programs, as for backlog.py."""
import argparse
import statistics
import sys

from backlog import (IN_GROUP, MIB, Backlog, Cluster, report, report_cpu, report_disk,
                     report_rates, size)

PAYLOAD_BYTES = 128
READER = ["--stream", "bench", "--id", "reader", "--prefix", "stream", "-t", "1", "-S", "1",
          "-P", "16"]
# The stream beside a queue is longer by this factor, so that its replay outlasts the drain.
STREAM_FACTOR = 3


def stream_status(node):
    return node.api("/api/v5/stream/bench")[1]["status"]


def start_reader(cluster, messages):
    """Creates a stream that can hold all messages, with an absent reader at its start."""
    status, body = cluster.nodes[0].api("/api/v5/streams", "POST", {
        "name": "bench", "topic_filter": "stream/#",
        "limits": {"max_shard_message_bytes": messages * 2 * PAYLOAD_BYTES + 16 * MIB}})
    if status != 200:
        sys.exit(f"cannot create the stream: {body['message']}")
    return Backlog(messages, PAYLOAD_BYTES, READER, cluster.nodes)


def replay(messages, args):
    print(f"{messages:,} messages of {PAYLOAD_BYTES} bytes in one stream, one node, one reader")
    with Cluster(1, args) as cluster, start_reader(cluster, messages) as reader:
        node = cluster.nodes[0]
        with report_cpu("fill", node, messages):
            reader.fill()
        report_disk(node, messages)
        report("anonymous memory, peak of the fill", "%.0f MiB" % (cluster.peak_bytes / MIB))
        cluster.peak_bytes = cluster.anonymous_bytes()
        with report_cpu("replay", node, messages):
            result = report_rates(reader.drain())
        report("anonymous memory, peak of the replay", "%.0f MiB" % (cluster.peak_bytes / MIB))
    return result


def drain_rate(messages, args, with_replay):
    with Cluster(1, args) as cluster, start_reader(cluster, messages * STREAM_FACTOR) as reader:
        cluster.declare_group()
        with Backlog(messages, PAYLOAD_BYTES, IN_GROUP, cluster.nodes) as queue:
            reader.fill()
            queue.fill()
            if with_replay:
                reader.proceed()
            rate = queue.drain()["replay_per_s"]
        if with_replay:
            lag = stream_status(cluster.nodes[0])["max_lag"]
            report("replayed during the drain", f"{reader.messages - lag:,}"
                   + ("" if lag else " (the replay ended first)"))
            reader.result()
        return rate


def beside(messages, args):
    print(f"A queue of {messages:,} messages, and a stream of {messages * STREAM_FACTOR:,}")
    rounds = [[drain_rate(messages, args, with_replay) for with_replay in (False, True)]
              for _ in range(args.rounds)]
    alone, shared = map(statistics.median, zip(*rounds))
    report("drain of the queue: alone, during a replay",
           f"{alone:,.0f}/s, {shared:,.0f}/s ({shared / alone:.0%})")


BENCHMARKS = {"replay": (replay, ["1M", "10M"]), "beside": (beside, ["1M"])}


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("benchmark", choices=BENCHMARKS)
    parser.add_argument("sizes", nargs="*", type=size, metavar="SIZE")
    parser.add_argument("--option", action="append", default=[], metavar="LINE",
                        help="add a line to the node's configuration")
    parser.add_argument("--workers", type=int, default=1, help="threads of the node (default: 1)")
    parser.add_argument("--rounds", type=int, default=3, help="beside: rounds (default: 3)")
    args = parser.parse_args()
    run, full_sizes = BENCHMARKS[args.benchmark]
    for amount in args.sizes or map(size, full_sizes):
        run(amount, args)


if __name__ == "__main__":
    main()
