#!/usr/bin/env python3
"""Restarts a follower of three nodes that hold many subscribed sessions.

It reports the time until that node serves, and the longest wait for a SUBACK on the leader from the
node's stop until three seconds after its return."""
import argparse
import concurrent.futures
import itertools
import time

import system_modules  # noqa: F401
import brokers
import keyload
import usage
from testlib import page

AFTERWARDS_S = 3


def restart(node):
    assert node.terminate(120) == 0
    began = time.monotonic()
    node.start()
    node.wait_serving(300)
    cost = time.monotonic() - began, usage.cpu_s(node.process.pid)
    time.sleep(AFTERWARDS_S)
    return cost


def longest_suback_s(client, until):
    longest = 0
    for number in itertools.takewhile(lambda _: not until(), itertools.count()):
        began = time.monotonic()
        client.subscribe(f"bystander/{number}", qos=1)
        longest = max(longest, time.monotonic() - began)
        time.sleep(0.02)
    return longest


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sessions", nargs="*", type=int, default=[100000, 300000, 1000000])
    sizes = sorted(parser.parse_args().sessions)
    print(page.line(["Sessions", "Start s", "CPU s", "Longest SUBACK ms"]))
    with keyload.cluster(3, logins=False) as nodes, concurrent.futures.ThreadPoolExecutor() as pool:
        for before, size in zip([0, *sizes], sizes):
            keyload.add_sessions(nodes, range(size), before)
            leader = nodes.leader()
            follower = next(node for node in nodes.nodes if node is not leader)
            client = leader.client(f"bystander-{size}", clean=False, expiry=3600)
            started = pool.submit(restart, follower)
            wait_ms = 1000 * longest_suback_s(client, started.done)
            print(page.line([f"{size:,}", *map(brokers.text, (*started.result(), wait_ms))]),
                  flush=True)


if __name__ == "__main__":
    main()
