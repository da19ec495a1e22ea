#!/usr/bin/env python3
"""One consumer's rate with distant nodes, slow syncs and a distant client.

Each cell starts three nodes at default settings and stores a backlog of 128-byte messages. A
consumer on a follower then acknowledges them as they arrive. zones.py delays the traffic between
the nodes and lengthens each sync, which needs root. A distant client is modelled by holding each
of its answers for one round trip. AVOCETD names the program (default: preset release)."""
import argparse
import collections
import select
import sys
import time

import brokers
import harness
import mqtt
import zones

PREFIX = "jobs"
TOPIC = PREFIX + "/0"  # as mqttload names it
GROUP = "$share/workers/" + TOPIC
WINDOW_MAX = 1024
WARMUP_S, WARMUP_ROUND_TRIPS = 0.5, 20  # in which the window grows

Consumer = collections.namedtuple("Consumer", "title filter qos clean")
CONSUMERS = [
    Consumer("Consumer of a queue, QoS 1", GROUP, 1, True),
    Consumer("Persistent session, QoS 1", TOPIC, 1, False),
    Consumer("Persistent member, QoS 2", GROUP, 2, False),
    Consumer("Persistent session, QoS 2", TOPIC, 2, False),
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


def consume(client, qos, round_trip_s, backlog, warmup_s, seconds):
    """The duration of the measurement after the warm-up, and its messages per second. The warm-up
    ends early if half of the backlog is gone, and the measurement ends with the backlog."""
    held = collections.deque()  # (when it is sent, answers, deliveries that they complete)
    data, done = client.buffer, 0
    start = time.monotonic()
    warm = None  # (time, done)
    while done < backlog:
        out, completed, data = answer(data, qos)
        now = time.monotonic()
        if out:
            held.append((now + round_trip_s, out, completed))
        while held and held[0][0] <= now:
            _, out, completed = held.popleft()
            client.send(out)
            done += completed
        if warm is None and (now >= start + warmup_s or done >= backlog / 2):
            warm = (now, done)
        if warm is not None and now >= warm[0] + seconds:
            break
        wait_s = min(0.1, held[0][0] - now) if held else 0.1
        if done < backlog and select.select([client.sock], [], [], wait_s)[0]:
            data += client.sock.recv(1 << 20) or sys.exit("the broker closed the connection")
    took_s = time.monotonic() - warm[0]
    return took_s, (done - warm[1]) / took_s


class Cluster(harness.Cluster):
    node = brokers.Node


def measure(program, consumer, distance, seconds):
    """Messages per second."""
    round_trip_s = (distance.client_ms + 2 * distance.nodes_ms + distance.sync_ms) / 1000
    warmup_s = WARMUP_S + WARMUP_ROUND_TRIPS * round_trip_s
    options = ["shared_group %s declared=true" % GROUP] if consumer.filter == GROUP else []

    def with_backlog(backlog):
        with zones.zones() as world:
            cluster = Cluster(3, workers=0, options=options)
            for node in cluster.nodes:
                node.program, node.env = program, world.env
            with cluster:
                port = cluster.followers()[0].mqtt
                client = mqtt.Client(port, "consumer", clean=consumer.clean, keepalive=0)
                client.subscribe(consumer.filter, consumer.qos)
                client.disconnect()
                brokers.load(["pub-sub", "--prefix", PREFIX, "-n", str(backlog), "-s", "128",
                              "-q", str(consumer.qos), "-Q", "0", "-w", "1000"],
                             [cluster.leader()], core="")
                world.separate(cluster.nodes, distance.nodes_ms, distance.sync_ms)
                client = mqtt.Client(port, "consumer", clean=consumer.clean, keepalive=0)
                if consumer.clean:
                    client.subscribe(consumer.filter, consumer.qos, wait=False)
                found = consume(client, consumer.qos, distance.client_ms / 1000, backlog, warmup_s,
                                seconds)
                for node in cluster.nodes:
                    node.kill()  # an orderly stop would take 5 s
                return found

    per_s = WINDOW_MAX / consumer.qos / round_trip_s
    return brokers.lasting(seconds, per_s * (warmup_s + seconds) / seconds, with_backlog)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=5, help="(default: %(default)s)")
    parser.add_argument("--rows", default="", help="only those whose title contains this text")
    parser.add_argument("--columns", default="", help="the same for columns")
    parser.add_argument("--base", help="another avocetd, whose rate comes first in each cell")
    args = parser.parse_args()
    programs = [args.base, brokers.AVOCETD] if args.base else [brokers.AVOCETD]
    distances = [distance for distance in DISTANCES if args.columns in distance.title]
    print("| Messages/s | %s |\n|---%s|"
          % (" | ".join(distance.title for distance in distances), "|---" * len(distances)))
    for consumer in CONSUMERS:
        if args.rows in consumer.title:
            cells = [" → ".join("{:,.0f}".format(measure(program, consumer, distance, args.seconds))
                                for program in programs) for distance in distances]
            print("| %s | %s |" % (consumer.title, " | ".join(cells)), flush=True)


if __name__ == "__main__":
    main()
