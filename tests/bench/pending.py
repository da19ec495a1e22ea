#!/usr/bin/env python3
"""Three nodes with many pending time-outs: their cost, and how punctual other time-outs are.

    tests/bench/pending.py                   ten million
    tests/bench/pending.py --count 50000     a quick trial

The time-outs are named, have 100 bytes, and are due at random over one week, from tomorrow on."""
import argparse
import collections
import itertools
import random
import struct
import time
import types

import system_modules  # noqa: F401
import backlog
import mqtt
from harness import wait_until

DAY_S = 86400
PAYLOAD = b"x" * 100
CONNECTIONS = 16
RECEIVE_MAXIMUM = 100  # the broker's default
CANCELLED_SHARE = 0.01
PUNCTUAL_PER_S = 1000
PUNCTUAL_S = 12  # which includes a checkpoint


def publish_all(node, messages):
    """Publishes an iterator's (topic, payload) pairs at QoS 1. Returns the rate."""
    shops = [mqtt.Client(node.mqtt, f"shop-{number}", version=5, keepalive=0, timeout=300)
             for number in range(CONNECTIONS)]
    in_flight = collections.deque([0] * CONNECTIONS)
    began, sent = time.monotonic(), 0
    for shop in itertools.cycle(shops):
        for _ in range(in_flight.popleft()):
            reason = shop.expect(mqtt.PUBACK).reason
            assert reason < 0x80, f"a message was refused with {reason:#x}, after {sent:,}"
        packets = [mqtt.packet(mqtt.PUBLISH, 1 << 1,
                               mqtt.text(topic) + struct.pack(">HB", packet_id, 0) + payload)
                   for packet_id, (topic, payload) in zip(range(1, RECEIVE_MAXIMUM + 1), messages)]
        shop.send(b"".join(packets))
        in_flight.append(len(packets))
        sent += len(packets)
        if not any(in_flight):
            return sent / (time.monotonic() - began)


def pending_on(node):
    return node.api("/api/v5/mqtt/delayed/messages?limit=1", timeout=120)[1]["meta"]["count"]


def measure(count, seconds=PUNCTUAL_S):
    chance = random.Random(1)
    with backlog.Cluster(3, types.SimpleNamespace(workers=0, option=[])) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        found = {"scheduled_per_s": publish_all(follower, (
            (f"$delayed/{chance.randrange(DAY_S, 8 * DAY_S)};id=order-{order};once/orders/{order}"
             "/close", PAYLOAD) for order in range(count)))}
        found["disk_bytes"] = leader.disk_bytes() / count

        cancelled = chance.sample(range(count), round(count * CANCELLED_SHARE))
        found["cancelled_per_s"] = publish_all(follower, (
            (f"$delayed/0;id=order-{order}/orders/{order}/close", b"") for order in cancelled))

        with backlog.Load(["delayed", "-q", "1", "-V", "5", "--persistent", "--delay", "2",
                           "-r", str(PUNCTUAL_PER_S), "-n", str(round(PUNCTUAL_PER_S * seconds))],
                          cluster.nodes) as load:
            found["late_us"] = load.result()["late_us"]

        leader.kill()
        found["restart_s"] = leader.restart()
        for node in cluster.nodes:
            wait_until(lambda: pending_on(node) == count - len(cancelled), 60,
                       f"node {node.number} has every time-out")
        return found | {"peak_bytes": cluster.peak_bytes}


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=10_000_000)
    count = parser.parse_args().count
    if count < 1:
        parser.error("--count must be positive")
    for name, value in measure(count).items():
        print(name, value)


if __name__ == "__main__":
    main()
