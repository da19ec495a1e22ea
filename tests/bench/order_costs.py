#!/usr/bin/env python3
"""The cost of keeping a connection's messages in order, beside the previous release.

Three nodes have one worker each. The publisher and the subscriber are on different nodes."""
import argparse
import functools
import itertools
import select
import statistics
import time

import brokers
import compare
from brokers import harness, mqtt
from network import CONTROL, MESH

BLOCK = 1000  # messages
OUTSTANDING = 20_000
PAYLOAD = bytes(32)


def publish_packet(topic, qos=0, packet_id=0, retain=False):
    body = mqtt.text(topic) + (packet_id.to_bytes(2, "big") if qos else b"") + PAYLOAD
    return mqtt.packet(mqtt.PUBLISH, qos << 1 | retain, body)


def telemetry(nodes, seconds, qos, retain_every, topics):
    """With several topics, the retained messages have their own."""
    def packet(i):
        retain = bool(retain_every) and i % retain_every == 0
        number = topics if retain and topics > 1 else i % topics
        return publish_packet(f"t/{number:03}", qos, i + 1, retain)

    blocks = [b"".join(map(packet, range(first, first + BLOCK)))
              for first in range(0, 3 * OUTSTANDING, BLOCK)]
    sender, receiver = mqtt.Client(nodes[0].port), mqtt.Client(nodes[1].port)
    receiver.subscribe("t/#")
    delivery_bytes = len(publish_packet("t/000"))
    sent = received = 0
    began = time.monotonic()
    while time.monotonic() < began + seconds:
        writers = [sender.sock] if sent - received < OUTSTANDING else []
        readable, writable, _ = select.select([sender.sock, receiver.sock], writers, [], 10)
        assert readable or writable, "messages were lost"
        for sock in readable:
            size = len(sock.recv(1 << 20))
            assert size, "the broker closed a connection"
            received += size / delivery_bytes if sock is receiver.sock else 0
        if writable:
            sender.send(blocks[sent // BLOCK % len(blocks)])
            sent += BLOCK
    return {"messages/s": received / (time.monotonic() - began)}


def pipelined_subscribes(nodes, _seconds, between):
    client = mqtt.Client(nodes[0].port, timeout=60)
    packets = [mqtt.packet(mqtt.SUBSCRIBE, 2, i.to_bytes(2, "big") + mqtt.text(f"s/{i}") + b"\0")
               for i in range(1, 5001)]
    began = time.monotonic()
    client.send(between.join(packets))
    for _ in packets:
        client.expect(mqtt.SUBACK)
    return {"ms": (time.monotonic() - began) * 1000}


def delivery_after_subscribe(nodes, _seconds):
    sender, receiver = mqtt.Client(nodes[0].port), mqtt.Client(nodes[1].port)
    receiver.subscribe("t")
    times = []
    for i in range(50):
        began = time.monotonic()
        sender.subscribe(f"s/{i}", wait=False)
        sender.publish("t")
        receiver.expect(mqtt.PUBLISH)
        times.append(time.monotonic() - began)
        sender.suback()
    return {"median, ms": statistics.median(times) * 1000}


def delay_beside_frozen_node(pairs_per_s, name):
    """The nodes are 3 ms apart, so that the pairs are faster than the commits."""
    cluster = harness.Cluster(3, workers=1, relayed=True)
    for node in cluster.nodes:
        node.program = brokers.PROGRAMS[name][0]
    with cluster:
        leader, frozen = cluster.leader(), cluster.followers()[0]
        for a, b in itertools.permutations(cluster.nodes, 2):
            cluster.network.rule(a.number, b.number, False, 0.003, [CONTROL, MESH])
        sender, watcher, other = (mqtt.Client(node.mqtt) for node in (leader, leader, frozen))
        for client in watcher, other:
            client.subscribe("event")
        frozen.pause()
        sender.publish("event", str(time.monotonic()))  # its frame is never acknowledged
        delays = []
        began = time.monotonic()
        for i in range(1, 2 * pairs_per_s + 1):
            sender.send(publish_packet("state", retain=True))
            sender.publish("event", str(time.monotonic()))
            while (left := began + i / pairs_per_s - time.monotonic()) > 0:
                if select.select([watcher.sock], [], [], left)[0]:
                    delays += receive_delays(watcher)
        while len(delays) <= 2 * pairs_per_s:
            delays += receive_delays(watcher)
        frozen.resume()
    return {"longest, ms": max(delays) * 1000, "median, ms": statistics.median(delays) * 1000}


def receive_delays(client):
    messages = [client.expect(mqtt.PUBLISH)]
    while message := client.receive(0):
        messages.append(message)
    return [time.monotonic() - float(message.payload) for message in messages]


def rows():
    for qos in 0, 1:
        for title, every, topics in (("none retained", 0, 100),
                                     ("1 in 1,000 retained", 1000, 100),
                                     ("1 in 1,000 retained, one topic", 1000, 1),
                                     ("state and event in pairs", 2, 100)):
            yield f"telemetry, QoS {qos}, {title}", telemetry, (qos, every, topics)
    yield "5,000 SUBSCRIBE packets", pipelined_subscribes, (b"",)
    yield "5,000 SUBSCRIBE and PUBLISH packets", pipelined_subscribes, (publish_packet("t"),)
    yield "a delivery just after a SUBSCRIBE", delivery_after_subscribe, ()


def measure(load, arguments, name):
    with brokers.cluster(3, name, workers=1) as nodes:
        return load(nodes, *arguments)


def comparisons(seconds):
    for title, load, arguments in rows():
        yield title, functools.partial(measure, load, (seconds, *arguments))
    for rate in 200, 2000:
        yield (f"{rate:,} pairs a second beside a frozen node",
               functools.partial(delay_beside_frozen_node, rate))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--released", help="avocetd of the previous release; default: build it")
    parser.add_argument("--only", default="", metavar="TEXT", help="rows with this in their title")
    parser.add_argument("--rounds", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=0.7, help="default: %(default)s")
    args = parser.parse_args()
    brokers.released_program(args.released)
    print("| Load | Figure | Previous release | This build | Rounds | Ratio |\n" + "|---" * 6 + "|")
    for title, measurement in comparisons(args.seconds):
        if args.only in title:
            row = compare.Comparison(title, measurement, args.rounds)
            for _ in range(args.rounds):
                row.add_round()
            row.show()


if __name__ == "__main__":
    main()
