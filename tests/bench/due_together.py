#!/usr/bin/env python3
"""The time to fire time-outs that are due together, into a declared group in three zones.

    tests/bench/due_together.py --base "$(tests/deploy/released.sh 0.3.0 Release)"

It needs root. Ratios refer to the first row.
"""
import argparse
import os
import statistics
import tempfile
import time

import brokers
import harness
import mqtt
import zones

WINDOW = 1000  # unacknowledged messages
SCHEDULED_PER_S = 8000  # at least


def schedule(node, count, due_s):
    shop = mqtt.Client(node.mqtt, "shop", timeout=60)
    for first in range(0, count, WINDOW):
        orders = range(first, min(first + WINDOW, count))
        for i in orders:
            shop.publish(f"$delayed/{due_s};id=order-{i}/orders/{i}/close", "x", 1, wait=False)
        for _ in orders:
            shop.expect(mqtt.PUBACK)
    shop.disconnect()


def fired(node):
    return node.api("/api/v5/shared_groups/%24queue%2Forders%2F%23")[1]["depth"]


def measure(program, options, args):
    with zones.zones() as network:
        cluster = harness.Cluster(
            3, workers=1, options=["shared_group $queue/orders/# declared=true", *options])
        for node in cluster.nodes:
            node.program = program
            node.env.update(network.env)
        with cluster:
            leader = cluster.leader()
            due_s = int(time.time()) + 3 + args.count // SCHEDULED_PER_S
            schedule(leader, args.count, due_s)
            network.separate(cluster.nodes, args.delay_ms, args.delay_ms)
            if time.time() > due_s:
                raise SystemExit("scheduling took until after the due time")
            time.sleep(due_s - time.time())
            while fired(leader) < args.count:
                if time.time() > due_s + 120:
                    raise SystemExit(f"only {fired(leader)} time-outs have fired")
                time.sleep(0.02)
            return time.time() - due_s


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=100000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--delay-ms", type=int, default=2, help="of a round trip, and of a sync")
    parser.add_argument("--base", help="another avocetd")
    args = parser.parse_args()
    programs = {"--base": args.base, "this build": brokers.AVOCETD}
    times = {(name, acl): [] for name in programs if programs[name] for acl in ("no", "yes")}
    with tempfile.NamedTemporaryFile("w", prefix="avocet-bench-") as rules:
        print("topic readwrite orders/#", file=rules, flush=True)
        os.chmod(rules.name, 0o644)
        for _ in range(args.rounds):
            for (name, acl), results in times.items():
                options = ["acl_file " + rules.name] if acl == "yes" else []
                results.append(measure(programs[name], options, args))
    reference = statistics.median(next(iter(times.values())))
    print("| Build | ACL | Seconds | Ratio |\n|---|---|---|---|")
    for (name, acl), results in times.items():
        median = statistics.median(results)
        print(f"| {name} | {acl} | {median:.2f} ({min(results):.2f} to {max(results):.2f}) "
              f"| {median / reference:.2f} |")


if __name__ == "__main__":
    main()
