#!/usr/bin/env python3
"""Orders through avocet-client beside orders through BullMQ, with the same driver for both.

After a warm-up, one process schedules and pays orders, and another consumes the payments. That time
runs until the last one is consumed. Then the first process only schedules. Any refusal fails the
run. CPU times are in µs for one order or schedule. README.md says how to install BullMQ."""
import argparse
import contextlib
import json
import os
import subprocess
import time

import system_modules  # noqa: F401
import brokers
import bullmq_server
import keyload
import usage
from testlib import page

DRIVERS = {"Node.js": ["node", brokers.HERE + "/race_driver.js"],
           "Python": [bullmq_server.PYTHON, brokers.HERE + "/race_driver.py"]}
SYSTEMS = "avocet", "bullmq"
CALLS = 1, 64, 1600
WARM_UP_S = 2
SCHEDULE_MAX_S = 10  # these time-outs stay pending
BEYOND_DUPLICATE_WINDOW_S = 135


def ask(driver, command, **arguments):
    print(json.dumps([command, arguments]), file=driver.stdin, flush=True)
    answer = driver.stdout.readline()
    assert answer, f"the driver has failed in '{command}'"
    return int(answer)


def start_servers(stack, system, options=(), nodes=3):
    """Returns the port for the drivers, and the servers' process ids."""
    if system == "bullmq":
        port, pid = stack.enter_context(bullmq_server.redis())
        return port, [pid]
    cluster = stack.enter_context(keyload.cluster(nodes, options=options))
    return (cluster.followers() or cluster.nodes)[0].mqtt, cluster.pids()


def start_driver(stack, language, **server):
    driver = stack.enter_context(subprocess.Popen(
        DRIVERS[language], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        env={**os.environ, "NODE_PATH": bullmq_server.NODE_PATH,
             "PYTHONPATH": brokers.ROOT + "/clients/python"}))
    stack.callback(driver.kill)
    ask(driver, "connect", username=keyload.USER, password=keyload.PASSWORD, **server)
    return driver


def run(system, language, calls, seconds, nodes):
    def cpu_s():
        return [usage.totals(pids)["cpu_s"] for pids in ([shop.pid, worker.pid], servers)]

    def phase(name, seconds, pays):
        consumed, before, began = ask(worker, "consumed"), cpu_s(), time.monotonic()
        count = ask(shop, "produce", seconds=seconds, calls=calls, pays=pays)
        brokers.wait_until(lambda: ask(worker, "consumed") == consumed + count * pays, 600,
                           "each payment is consumed")
        per_s = count / (time.monotonic() - began)
        library, server = (1e6 * (now - then) / count for now, then in zip(cpu_s(), before))
        return {name + "_per_s": per_s, name + "_library": library, name + "_servers": server}

    with contextlib.ExitStack() as stack:
        port, servers = start_servers(stack, system, nodes=nodes)
        shop, worker = (start_driver(stack, language, system=system, port=port) for _ in range(2))
        ask(worker, "work")
        phase("warm-up", WARM_UP_S, True)
        return (phase("orders", seconds, True)
                | phase("schedule", min(seconds, SCHEDULE_MAX_S), False))


def measure(language, calls, seconds, rounds, *sizes):
    """Returns the medians of alternating rounds: for each size of a cluster, and then BullMQ's."""
    subprocess.run([brokers.ROOT + "/tests/clients/build.sh"], check=True)
    servers = [*(("avocet", nodes) for nodes in sizes), ("bullmq", 1)]
    results = [[run(system, language, calls, seconds, nodes) for system, nodes in servers]
               for _ in range(rounds)]
    return list(map(brokers.medians, zip(*results)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=DRIVERS)
    parser.add_argument("calls", type=int, nargs="*", default=CALLS, help="in flight")
    parser.add_argument("--seconds", type=float, default=6)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", type=int, nargs="+", default=(3, 1),
                        help="the sizes of Avocet's clusters; Redis has one server")
    options = parser.parse_args()
    print(page.line(["In flight", "Nodes", "Figure", "Avocet", "BullMQ", "Ratio"]))
    for calls in options.calls:
        *clusters, theirs = measure(options.language, calls, options.seconds, options.rounds,
                                    *options.nodes)
        for nodes, ours in zip(options.nodes, clusters):
            for key in ours:
                figures = ours[key], theirs[key], ours[key] / theirs[key]
                print(page.line([str(calls), str(nodes), key, *map(brokers.text, figures)]),
                      flush=True)


if __name__ == "__main__":
    main()
