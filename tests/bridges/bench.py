#!/usr/bin/python3
"""How fast a bridge sends its QoS 1 backlog over a link with a delay: this build, an earlier one
and Mosquitto, in one run. The remote broker is a script that acknowledges each message at once.

AVOCETD names the program (default: preset release)."""
import argparse
import contextlib
import functools
import statistics
import time

import system_modules  # noqa: F401
import brokers
import mqtt
from bridge_case import bridge, numbers, publish_all
from harness import wait_until
from twins import Avocet, mosquitto
from uplink import Link, ScriptedBroker


def measure(start_site, topics, args):
    """Messages per second, from the first arrival until the last one or the time limit."""
    arrivals = []
    with contextlib.ExitStack() as stack:
        def own(thing):
            return stack.enter_context(contextlib.closing(thing))
        remote = own(ScriptedBroker(lambda message: arrivals.append(time.monotonic()) or 0))
        link = own(Link(remote.port, args.round_trip_ms / 1000))
        site = own(start_site(*bridge(link.port, "topic t/# out 1")))
        wait_until(lambda: remote.connects, 30, "the bridge connects")
        time.sleep(1)
        link.cut()
        payloads = numbers(args.messages, args.size)
        publish_all(own(mqtt.Client(site.port, timeout=60)),
                    ((f"t/{i % topics}", payload) for i, payload in enumerate(payloads)))
        link.heal()
        wait_until(lambda: arrivals, 60, "the first message")
        while len(arrivals) < args.messages and time.monotonic() < arrivals[0] + args.seconds:
            time.sleep(0.1)
        received = remote.payloads("t/")
        assert received == payloads[:len(received)], "messages are missing or out of order"
        return len(received) / (arrivals[len(received) - 1] - arrivals[0])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", metavar="AVOCETD", help="the earlier build")
    parser.add_argument("--round-trip-ms", type=float, default=100)
    parser.add_argument("--messages", type=int, default=40000)
    parser.add_argument("--size", type=int, default=100, help="of a payload, in bytes")
    parser.add_argument("--seconds", type=float, default=10, help="the limit of one measurement")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    sites = {"Avocet": functools.partial(Avocet, program=brokers.AVOCETD), "Mosquitto": mosquitto,
             "Mosquitto, 1,000 in flight": functools.partial(mosquitto,
                                                             "max_inflight_messages 1000")}
    if args.before:
        sites["Avocet before"] = functools.partial(Avocet, program=args.before)
    print(f"{'site':28} {'topics':>6} {'messages/s':>10} {'Avocet is':>10}")
    for topics in (1, 1000):
        rounds = [[measure(start, topics, args) for start in sites.values()]
                  for _ in range(args.rounds)]
        rates = [statistics.median(column) for column in zip(*rounds)]
        for name, rate in zip(sites, rates):
            print(f"{name:28} {topics:6} {rate:10.0f} {rates[0] / rate:9.1f}x", flush=True)


if __name__ == "__main__":
    main()
