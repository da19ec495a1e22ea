#!/usr/bin/env python3
"""One publisher sends to many absent persistent sessions, on three nodes at default limits.

  broadcast.py                                  10,000 sessions, 1,000 messages, 512 MiB a node
  broadcast.py --sessions 1000000 --messages 1 --memory 4096

Reports the stored copies a second, and what a bystander on each node notices. Then the sessions
return and every message is checked. AVOCETD names the program. Data goes to TMPDIR."""
import argparse
import contextlib
import sys
import time

from backlog import MIB, Cluster, report
import fleet
import mqtt


def terms(cluster):
    return {row["term"] for row in cluster.nodes[0].api("/api/v5/nodes")[1]}


def publish(port, sent):
    """All at once, as a script would."""
    client = mqtt.Client(port, "publisher", timeout=600, keepalive=0)
    for payload in sent:
        client.publish("prices", payload, 1, wait=False)
    for _ in sent:
        client.expect(mqtt.PUBACK)
    client.disconnect()


def measure(args):
    sent = [b"%016d" % n for n in range(args.messages)]
    with Cluster(3, args, args.memory * MIB) as cluster:
        fleet.subscribe_and_leave(cluster.nodes[0].mqtt, range(args.sessions), "prices")
        before = terms(cluster)
        with contextlib.ExitStack() as stack:
            bystanders = [stack.enter_context(fleet.Bystander(n.mqtt)) for n in cluster.nodes]
            began = time.monotonic()
            publish(cluster.followers()[0].mqtt, sent)
            seconds = time.monotonic() - began
        waits = sorted(1000 * wait for bystander in bystanders for wait in bystander.waits)
        found = {"copies_per_s": args.sessions * args.messages / seconds,
                 "waits_ms": (waits[len(waits) // 2], waits[len(waits) * 99 // 100], waits[-1]),
                 "elections": max(terms(cluster)) - max(before), "peak_bytes": cluster.peak_bytes}
        report("stored copies a second", "%.0f" % found["copies_per_s"])
        report("bystander's wait: median, p99, longest", "%.0f, %.0f, %.0f ms" % found["waits_ms"])
        report("elections", found["elections"])
        cluster.report_memory()
        checked = range(0, args.sessions, args.check_every)
        if any(got != sent for got in fleet.collect(cluster.nodes[1].mqtt, checked, len(sent))):
            sys.exit("a session got other messages")
        report("sessions that got every message, in order", "%d of %d" % ((len(checked),) * 2))
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sessions", type=int, default=10000)
    parser.add_argument("--messages", type=int, default=1000)
    parser.add_argument("--memory", type=int, default=512, help="MiB for each node")
    parser.add_argument("--check-every", type=int, default=1, metavar="N",
                        help="resume only every Nth session")
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--option", action="append", default=[])
    measure(parser.parse_args())


if __name__ == "__main__":
    main()
