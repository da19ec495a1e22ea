#!/usr/bin/env python3
"""What nodes without a vote cost: three voters and some replicas under a fixed rate of durable
messages, with clients on all nodes.

The last column is computed, not measured: the rate at which the busiest node would fill one core
on a host of its own, if its cost per message stayed the same. Batching lowers that cost at higher
rates, so it is a lower bound. AVOCETD and MQTTLOAD name the programs (default: presets release
and dev)."""
import argparse
import os
import statistics

import brokers
import harness
import loads


class Node(brokers.Node):
    def cpu_us(self):
        with open("/proc/%d/stat" % self.process.pid) as stat:
            fields = stat.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) * 1e6 / os.sysconf("SC_CLK_TCK")


class Cluster(harness.Cluster):
    node = Node
    workers = 1


def measure(replicas, args):
    with Cluster(3, replicas=replicas) as cluster:
        leader = cluster.leader()
        before = {node: node.cpu_us() for node in cluster.nodes}
        result = brokers.load(loads.DURABLE + loads.PAIRS + ["-r", str(args.rate)], cluster.nodes,
                              core="", seconds=args.seconds)
        cost = {node: (node.cpu_us() - before[node]) / result["acked"] for node in cluster.nodes}
        assert leader.is_leader(), "the leader changed during the measurement"

    def mean(replica):
        costs = [us for node, us in cost.items() if node.replica == replica and node is not leader]
        return "%.0f" % statistics.mean(costs) if costs else "-"
    print("| 3 + %d | %.1f | %.1f | %.0f | %s | %s | %.0f |" % (
        replicas, result["ack_us"]["p50"] / 1000, result["ack_us"]["p99"] / 1000, cost[leader],
        mean(replica=False), mean(replica=True), 1e6 / max(cost.values())), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("replicas", nargs="*", type=int, default=[0, 6, 12],
                        help="numbers of replicas (default: 0 6 12)")
    parser.add_argument("--rate", type=int, default=2000, help="messages/s (default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=20, help="(default: %(default)s)")
    args = parser.parse_args()
    print("| nodes | PUBACK p50 ms | p99 ms | CPU µs/msg: leader | other voter | replica "
          "| msg/s on one core, computed |\n|---|---|---|---|---|---|---|")
    for replicas in args.replicas:
        measure(replicas, args)


if __name__ == "__main__":
    main()
