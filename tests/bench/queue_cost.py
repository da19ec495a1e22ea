#!/usr/bin/env python3
"""A shared group on disk and in memory, beside a quorum queue of RabbitMQ and beside Mosquitto.

The systems of one size keep running, and their rounds alternate. RabbitMQ's MQTT plugin has no
shared subscriptions, so its own load generator makes the same load over AMQP."""
import argparse
import contextlib
import functools
import os

import system_modules  # noqa: F401
import brokers
import loads
import rabbitmq
from testlib import page

PACED_PER_S = 5000
PREFETCH = "1000"
CLIENTS, PAYLOAD_BYTES, WINDOW = "6", "128", "256"  # as in loads.GROUP and loads.FULL_SPEED
# One acknowledgement for many messages is RabbitMQ's advice for a high rate.
AMQP_LOAD = ["--producers", CLIENTS, "--consumers", CLIENTS, "--size", PAYLOAD_BYTES,
             "--confirm", WINDOW, "--qos", PREFETCH, "--multi-ack-every", "100"]


def over_mqtt(nodes, rate, seconds):
    """Returns what rabbitmq.perftest() returns. A rate of 0 is full speed."""
    pace = ["-r", str(rate)] if rate else loads.FULL_SPEED
    result = brokers.load([*loads.GROUP, "--recv-max", PREFETCH, *pace], nodes, core="",
                          seconds=seconds)
    assert not result["violations"] and not result.get("refused"), result
    return result["delivered_per_s"], result["cpu_us_per_delivered"], result["latency_us"]["p50"]


def over_amqp(nodes, rate, seconds):
    pace = ["--rate", str(rate / int(CLIENTS))] if rate else []
    return rabbitmq.perftest(AMQP_LOAD + pace, nodes, seconds)


def start_systems(stack, count):
    """Yields each system's title, and the function that puts a load on it."""
    for title, options in ("Avocet", None), ("Avocet, `durable=false`", loads.in_memory):
        yield title, functools.partial(
            over_mqtt, stack.enter_context(brokers.cluster(count, options=options)))
    yield "RabbitMQ, quorum queue", functools.partial(
        over_amqp, stack.enter_context(rabbitmq.cluster(count, {})))
    if count == 1:
        yield "Mosquitto, in memory", functools.partial(
            over_mqtt, stack.enter_context(brokers.cluster(count, "mosquitto")))


def play(load, seconds):
    os.sync()
    _, paced_cpu_us, median_us = load(PACED_PER_S, seconds / 2)
    per_s, cpu_us, _ = load(0, seconds)
    return {"per_s": per_s, "cpu_us": cpu_us, "paced_median_us": median_us,
            "paced_cpu_us": paced_cpu_us}


def measure(count, seconds, rounds):
    """Returns the results of the rounds with so many servers, by the system's title."""
    with contextlib.ExitStack() as stack:
        systems = dict(start_systems(stack, count))
        results = [[play(load, seconds) for load in systems.values()] for _ in range(rounds)]
    return dict(zip(systems, zip(*results)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", type=int, nargs="*", default=[1, 3])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=12,
                        help="at full speed; a checkpoint is due every 10")
    options = parser.parse_args()
    print(page.line(["Servers", "System", "Messages/s", "CPU µs",
                     f"At {PACED_PER_S:,}/s: median µs", "CPU µs"]))
    for count in options.nodes:
        for title, results in measure(count, options.seconds, options.rounds).items():
            print(page.line([str(count), title, *(brokers.spread([one[key] for one in results])
                                                  for key in results[0])]), flush=True)


if __name__ == "__main__":
    main()
