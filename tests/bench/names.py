#!/usr/bin/env python3
"""Scheduling and cancelling named time-outs, beside another build, in alternating rounds.

    tests/bench/names.py --base "$(tests/deploy/released.sh 0.4.0 Release)"

The packets are prepared in advance, so the client takes little CPU time. With the default count,
the last third of the cancellations also displace older names at max_ended_names.
"""
import argparse
import os
import statistics
import time

import brokers
import harness
import mqtt

BATCH = 500
WINDOW = 8  # batches in flight
PENDING = 100_000  # time-outs that are set before they are cancelled
PUBACK_BYTES = 4


def batches(first, delay, payload):
    def packet(n):
        body = (mqtt.text(f"$delayed/{delay};id=order-{n}/orders/close")
                + (n % 65535 + 1).to_bytes(2, "big") + payload)
        return bytes((0x32, len(body))) + body
    return [b"".join(map(packet, range(n, n + BATCH)))
            for n in range(first, first + PENDING, BATCH)]


def seconds_for(sock, prepared):
    start, sent, received = time.monotonic(), 0, 0
    while (done := received // (BATCH * PUBACK_BYTES)) < len(prepared):
        while sent < min(done + WINDOW, len(prepared)):
            sock.sendall(prepared[sent])
            sent += 1
        if not (data := sock.recv(1 << 16)):
            raise SystemExit("the node has closed the connection")
        received += len(data)
    return time.monotonic() - start


def cpu_seconds(node):
    with open(f"/proc/{node.process.pid}/stat") as stat:
        return sum(map(int, stat.read().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def measure(count, program, load):
    """Returns schedules/s, cancellations/s, and CPU microseconds for one of each."""
    cluster = harness.Cluster(count, workers=1, options=["max_ended_names 1000000"])
    for node in cluster.nodes:
        node.program = program
    seconds = [0.0, 0.0]
    with cluster:
        node = cluster.leader()
        client = mqtt.Client(node.mqtt, version=4, timeout=60)
        cpu = sum(map(cpu_seconds, cluster.nodes))
        for phases in load:
            for phase, left in enumerate((PENDING, 0)):
                seconds[phase] += seconds_for(client.sock, phases[phase])
                if node.api("/api/v5/mqtt/delayed")[1]["count"] != left:
                    raise SystemExit("some requests had no effect")
        cpu = sum(map(cpu_seconds, cluster.nodes)) - cpu
        client.close()
    names = len(load) * PENDING
    return names / seconds[0], names / seconds[1], cpu / names * 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("nodes", type=int, nargs="*", default=[1, 3])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--names", type=int, default=1_500_000)
    parser.add_argument("--base", required=True, help="another avocetd")
    args = parser.parse_args()
    load = [(batches(first, 900, b"not paid"), batches(first, 0, b""))
            for first in range(0, args.names, PENDING)]
    print("| Nodes | Figure | --base | This build | Ratio |\n|---|---|---|---|---|")
    for count in args.nodes:
        rounds = [[measure(count, program, load) for program in (args.base, brokers.AVOCETD)]
                  for _ in range(args.rounds)]
        for i, title in enumerate(("Schedules/s", "Cancellations/s", "CPU µs for both")):
            base, new = ([one[side][i] for one in rounds] for side in (0, 1))
            print("| %d | %s | %s | %s | %.2f |" % (
                count, title, brokers.spread(base), brokers.spread(new),
                statistics.median(new) / statistics.median(base)), flush=True)


if __name__ == "__main__":
    main()
