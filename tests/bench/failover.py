#!/usr/bin/env python3
"""The longest wait of a client on another node, while one of three nodes fails or restarts.

Each cell has the median and the maximum of the rounds, in ms. The builds take turns."""
import argparse
import concurrent.futures
import itertools
import os
import signal
import statistics
import time

import system_modules  # noqa: F401
import brokers
import keyload
import rabbitmq
from brokers import mqtt
from testlib import page

AFTERWARDS_S = 2
INTERVAL_S = 0.002
TOPIC = "failover"
serial = itertools.count()


def longest_wait_ms(request, event):
    """Repeats the request during the event, and for some time after it."""
    def disturb():
        time.sleep(0.3)
        event()
        time.sleep(AFTERWARDS_S)

    longest = 0
    request()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        disturbed = pool.submit(disturb)
        while not disturbed.done():
            began = time.monotonic()
            request()
            longest = max(longest, time.monotonic() - began)
            time.sleep(INTERVAL_S)
        disturbed.result()
    return 1000 * longest


def publisher(queue_port, port):
    """RabbitMQ makes the node at `queue_port` the leader of the session's queue."""
    offline = mqtt.Client(queue_port, "offline", clean=False, timeout=60)
    offline.subscribe(TOPIC, 1)
    offline.disconnect()
    time.sleep(1)
    client = mqtt.Client(port, f"publisher-{next(serial)}", timeout=60)
    return lambda: client.publish(TOPIC, b"x", 1)


def subscriber(node):
    client = mqtt.Client(node.mqtt, f"subscriber-{next(serial)}", timeout=60)

    def request():
        topic = f"bystander/{next(serial)}"
        client.subscribe(topic, 1)
        client.unsubscribe(topic)
    return request


def start(node):
    node.start()
    node.wait_serving()


def avocet_round(program, number):
    with keyload.cluster(3, program, logins=False) as nodes:
        leader, other = nodes.leader(), nodes.followers()[number % 2]
        yield longest_wait_ms(publisher(leader.mqtt, other.mqtt), leader.kill)
        start(leader)
        time.sleep(AFTERWARDS_S)
        leader, other = nodes.leader(), nodes.followers()[number % 2]
        yield longest_wait_ms(subscriber(other), leader.terminate)
        other = next(node for node in nodes.nodes if node.alive() and not node.is_leader())
        yield longest_wait_ms(subscriber(other), lambda: start(leader))


def rabbitmq_round(number):
    with rabbitmq.cluster(3, {}) as nodes:
        yield longest_wait_ms(publisher(nodes[2].port, nodes[number % 2].port),
                              lambda: os.kill(nodes[2].process.pid, signal.SIGKILL))


def table(rounds, base=None, with_rabbitmq=False):
    runs = {"Avocet": lambda number: avocet_round(brokers.AVOCETD, number)}
    if base:
        runs["Previous release"] = lambda number: avocet_round(base, number)
    if with_rabbitmq:
        runs["RabbitMQ"] = rabbitmq_round
    waits = {name: [] for name in runs}
    for number, name in itertools.product(range(rounds), runs):
        waits[name].append(list(runs[name](number)))
    columns = [[f"{statistics.median(ms):,.0f}; {max(ms):,.0f}" for ms in zip(*found)]
               for found in waits.values()]
    yield [f"Wait on another node in ms: median; longest of {rounds}", *runs]
    yield from map(list, itertools.zip_longest(
        ["PUBACK, the leader is killed", "SUBACK, the leader stops gracefully",
         "SUBACK, a node starts"], *columns, fillvalue=""))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--base", metavar="AVOCETD", help="the previous release")
    parser.add_argument("--rabbitmq", action="store_true")
    options = parser.parse_args()
    for row in table(options.rounds, options.base, options.rabbitmq):
        print(page.line(row))


if __name__ == "__main__":
    main()
