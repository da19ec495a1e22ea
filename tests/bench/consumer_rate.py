#!/usr/bin/python3
"""One consumer's rate with distant nodes, slow syncs and a distant client, beside release 0.2.0.

Each cell starts three nodes at default settings and stores a backlog of 128-byte messages. A
consumer on a follower then acknowledges them as they arrive. A relay delays the traffic between
the nodes, and a preloaded library lengthens each sync. A distant client is modelled by holding
each of its answers for one round trip. AVOCETD names the program (default: preset release)."""
import argparse
import collections
import os
import select
import struct
import subprocess
import sys
import tempfile
import time

import brokers
import harness
import mqtt
from consumers import publish_all

FAULTY_DISK = brokers.ROOT + "/build/dev/tests/libfaulty_disk.so"
TOPIC, GROUP = "jobs", "$share/workers/jobs"

Consumer = collections.namedtuple("Consumer", "title filter qos clean")
CONSUMERS = [
    Consumer("Member, QoS 1", GROUP, 1, True),
    Consumer("Session, QoS 1", TOPIC, 1, False),
    Consumer("Persistent member, QoS 2", GROUP, 2, False),
    Consumer("Session, QoS 2", TOPIC, 2, False),
]
# Round trips and the time added to each sync, in ms.
Distance = collections.namedtuple("Distance", "title nodes_ms sync_ms client_ms")
DISTANCES = [
    Distance("Nodes 2 ms, sync 2 ms", 2, 2, 0),
    Distance("Nodes 2 ms, sync 10 ms", 2, 10, 0),
    Distance("Nodes 40 ms, sync 2 ms", 40, 2, 0),
    Distance("Client 50 ms", 2, 2, 50),
    Distance("Client 150 ms", 2, 2, 150),
]


def answer(data, qos):
    """The answers to the complete packets in `data`, how many deliveries those complete, and the
    rest of `data`. mqtt.Client parses too slowly for these rates."""
    out, completed, at = bytearray(), 0, 0
    while at + 4 <= len(data):
        kind, size, body = data[at] >> 4, data[at + 1], at + 2
        if size >= 128:
            size, body = size - 128 + (data[body] << 7), body + 1
        if body + size > len(data):
            break
        if kind == mqtt.PUBLISH:
            packet_id = body + 2 + len(TOPIC)
            out += (b"\x40\x02" if qos == 1 else b"\x50\x02") + data[packet_id:packet_id + 2]
            completed += qos == 1
        elif kind == mqtt.PUBREL:
            out += b"\x70\x02" + data[body:body + 2]
            completed += 1
        at = body + size
    return out, completed, data[at:]


def consume(client, qos, round_trip_s, args):
    """Messages per second after the warm-up. That ends early if a quarter of the backlog is
    gone, and the measurement ends with the backlog."""
    held = collections.deque()  # (when it is sent, answers, deliveries that they complete)
    data, done = client.buffer, 0
    start = time.monotonic()
    warm = None  # (time, done)
    while done < args.backlog:
        out, completed, data = answer(data, qos)
        now = time.monotonic()
        if out:
            held.append((now + round_trip_s, out, completed))
        while held and held[0][0] <= now:
            _, out, completed = held.popleft()
            client.send(out)
            done += completed
        if warm is None and (now >= start + args.warmup or done >= args.backlog / 4):
            warm = (now, done)
        if warm is not None and now >= warm[0] + args.seconds:
            break
        wait_s = min(0.1, held[0][0] - now) if held else 0.1
        if done < args.backlog and select.select([client.sock], [], [], wait_s)[0]:
            data += client.sock.recv(1 << 20) or sys.exit("the broker closed the connection")
    return (done - warm[1]) / (time.monotonic() - warm[0])


def set_sync_ms(disk, sync_ms):
    """In place, because the nodes have the file mapped."""
    os.pwrite(disk.fileno(), struct.pack("=iii", 0, sync_ms, 0), 0)


def measure(program, consumer, distance, args):
    options = ["shared_group %s declared=true" % GROUP] if consumer.filter == GROUP else []
    cluster = harness.Cluster(3, options=options, relayed=True)
    with tempfile.NamedTemporaryFile(prefix="avocet-bench-") as disk:
        set_sync_ms(disk, 0)
        for node in cluster.nodes:
            node.program = program
            node.env = {"LD_PRELOAD": FAULTY_DISK, "FAULTY_DISK": disk.name}
        with cluster:
            port = cluster.followers()[0].mqtt
            client = mqtt.Client(port, "consumer", clean=consumer.clean, keepalive=0)
            client.subscribe(consumer.filter, consumer.qos)
            client.disconnect()
            publish_all(cluster.leader().mqtt, "", TOPIC, [bytes(128)] * args.backlog,
                        consumer.qos, window=400)
            set_sync_ms(disk, distance.sync_ms)
            for node in cluster.nodes:
                cluster.network.delay(node.number, distance.nodes_ms / 2000)
            client = mqtt.Client(port, "consumer", clean=consumer.clean, keepalive=0)
            if consumer.clean:
                client.subscribe(consumer.filter, consumer.qos, wait=False)
            return consume(client, consumer.qos, distance.client_ms / 1000, args)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--backlog", type=int, default=200000, help="(default: %(default)s)")
    parser.add_argument("--warmup", type=float, default=4, help="seconds (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=5, help="(default: %(default)s)")
    parser.add_argument("--rows", default="", help="only those whose title contains this text")
    parser.add_argument("--columns", default="", help="the same for columns")
    parser.add_argument("--released", help="avocetd of release 0.2.0; default: build it")
    args = parser.parse_args()
    released = args.released or subprocess.run(
        [brokers.ROOT + "/tests/deploy/released.sh", "0.2.0", "Release"], check=True,
        stdout=subprocess.PIPE, text=True).stdout.strip()
    distances = [distance for distance in DISTANCES if args.columns in distance.title]
    print("| Messages/s, 0.2.0 → this version | %s |\n|---%s|"
          % (" | ".join(distance.title for distance in distances), "|---" * len(distances)))
    for consumer in CONSUMERS:
        if args.rows in consumer.title:
            cells = [" → ".join("{:,.0f}".format(measure(program, consumer, distance, args))
                                for program in (released, brokers.AVOCETD))
                     for distance in distances]
            print("| %s | %s |" % (consumer.title, " | ".join(cells)), flush=True)


if __name__ == "__main__":
    main()
