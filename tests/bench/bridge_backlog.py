#!/usr/bin/env python3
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
from harness import wait_until
from testlib import page
from testlib.bridge_case import bridge, numbers, publish_all
from testlib.twins import Avocet, mosquitto
from testlib.uplink import Link, Server

SIZE = 100  # of a payload, in bytes


class Receiver(Server):
    """Answers each read with one write, so that the link limits the rate. It speaks MQTT 3.1.1, and
    its packets are shorter than 128 bytes."""
    REPLIES = {mqtt.CONNECT: b"\x20\2\0\0", mqtt.PINGREQ: b"\xd0\0"}

    def __init__(self):
        self.payloads, self.progress = [], []  # the latter: (time, messages so far)
        super().__init__()

    def serve(self, sock):
        data = b""
        while more := sock.recv(1 << 16):
            data, at, replies = data + more, 0, []
            while at + 2 <= len(data) and (end := at + 2 + data[at + 1]) <= len(data):
                if data[at] >> 4 == mqtt.PUBLISH:
                    replies.append(b"\x40\2" + data[end - SIZE - 2:end - SIZE])
                    self.payloads.append(data[end - SIZE:end])
                else:
                    replies.append(self.REPLIES.get(data[at] >> 4, b""))
                at = end
            data = data[at:]
            if self.payloads:
                self.progress.append((time.monotonic(), len(self.payloads)))
            sock.sendall(b"".join(replies))


def measure(start_site, topics, args):
    """Messages per second, from the first arrival until the last one or the time limit."""
    with contextlib.ExitStack() as stack:
        def own(thing):
            return stack.enter_context(contextlib.closing(thing))
        remote = own(Receiver())
        link = own(Link(remote.port, args.round_trip_ms / 1000))
        site = own(start_site(*bridge(link.port, "topic t/# out 1", "notifications false")))
        wait_until(lambda: remote.sockets, 30, "the bridge connects")
        time.sleep(1 + args.round_trip_ms / 500)
        link.cut()
        payloads = numbers(args.messages, SIZE)
        publish_all(own(mqtt.Client(site.port, timeout=60)),
                    ((f"t/{i % topics}", payload) for i, payload in enumerate(payloads)))
        link.heal()
        start = wait_until(lambda: remote.progress, 60, "the first message")[0][0]
        while remote.progress[-1][1] < args.messages and time.monotonic() < start + args.seconds:
            time.sleep(0.1)
        end, count = remote.progress[-1]
        is_still_sending = end > start + args.seconds - 1
        assert count == args.messages or is_still_sending, f"{count:,} messages arrived in all"
        arrived = remote.payloads[:count]
        if not isinstance(site, Avocet):  # without its limit, Mosquitto 2.1 swaps a few messages
            arrived.sort(key=int)
        assert arrived == payloads[:count], "messages are missing or out of order"
        return count / (end - start)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", metavar="AVOCETD", help="the earlier build")
    parser.add_argument("--round-trip-ms", type=float, default=100)
    parser.add_argument("--messages", type=int, default=40000)
    parser.add_argument("--seconds", type=float, default=10, help="the limit of one measurement")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    sites = {"Avocet": functools.partial(Avocet, program=brokers.AVOCETD),
             # By default, Mosquitto 2.1 sends only 20 messages in each round trip.
             "Mosquitto": functools.partial(mosquitto, "max_inflight_messages 0")}
    if args.before:
        sites["Previous release"] = functools.partial(Avocet, program=args.before)
    print(page.line(["Topics", *(name + ": messages/s" for name in sites)]))
    for topics in (1, 1000):
        rounds = [[measure(start, topics, args) for start in sites.values()]
                  for _ in range(args.rounds)]
        rates = [statistics.median(column) for column in zip(*rounds)]
        print(page.line([f"{topics:,}", *(f"{round(rate, -2):,.0f}" for rate in rates)]),
              flush=True)


if __name__ == "__main__":
    main()
