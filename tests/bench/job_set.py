#!/usr/bin/env python3
"""Job sets through the Node.js library, with the drivers and servers of race.py.

race:       the time from the call that stores a set until its follow-up runs, beside a flow of
            BullMQ. Another process consumes the jobs. CPU times are in µs for one job.
bystander:  the longest waits of other clients while a set is stored and cancelled, and while a
            second one is stored and consumed."""
import argparse
import contextlib
import subprocess
import time

import system_modules  # noqa: F401
import brokers
import bystander_probes
import keyload
import race
import usage
from testlib import page

WARM_UP_JOBS = 10_000
PATIENCE_S = 1800
QUEUES = "/shared_groups/%24queue%2Forders%2F"


def start_drivers(stack, system, port):
    return [race.start_driver(stack, "Node.js", system=system, port=port) for _ in range(2)]


def wait_for_follow_ups(worker, count):
    brokers.wait_until(lambda: race.ask(worker, "followUps") == count, PATIENCE_S, "the follow-up")


def run(system, jobs):
    def cpu_s():
        return [usage.totals(pids)["cpu_s"] for pids in ([shop.pid, worker.pid], servers)]

    with contextlib.ExitStack() as stack:
        port, servers = race.start_servers(stack, system)
        shop, worker = start_drivers(stack, system, port)
        race.ask(worker, "workOnSets")
        race.ask(shop, "addSet", name="warm-up", jobs=min(jobs, WARM_UP_JOBS))
        wait_for_follow_ups(worker, 1)
        before, began = cpu_s(), time.monotonic()
        race.ask(shop, "addSet", name="measured", jobs=jobs)
        wait_for_follow_ups(worker, 2)
        seconds = time.monotonic() - began
        library, server = (1e6 * (now - then) / jobs for now, then in zip(cpu_s(), before))
        return {"jobs_per_s": jobs / seconds, "library": library, "servers": server}


def measure(jobs, rounds):
    """Returns the medians of alternating rounds: Avocet's, and then BullMQ's."""
    subprocess.run([brokers.ROOT + "/tests/clients/build.sh"], check=True)
    results = [[run(system, jobs) for system in race.SYSTEMS] for _ in range(rounds)]
    return list(map(brokers.medians, zip(*results)))


def print_race(options):
    print(page.line(["Figure", "Avocet", "BullMQ", "Ratio"]))
    ours, theirs = measure(options.jobs or 100_000, options.rounds)
    for key in ours:
        figures = ours[key], theirs[key], ours[key] / theirs[key]
        print(page.line([key, *map(brokers.text, figures)]))


def print_bystander(options):
    @contextlib.contextmanager
    def phase(name):
        with bystander_probes.probing(cluster.nodes[0], cluster.nodes[-1]) as longest:
            began = time.monotonic()
            yield
            seconds = time.monotonic() - began
        waits = ["failed" if wait is None else f"{1000 * wait:.0f} ms" for wait in longest]
        print(page.line([name, f"{seconds:.1f} s", *waits]), flush=True)

    def unfinished():
        return cluster.nodes[0].call(QUEUES + "mail")["unfinished"]

    jobs = options.jobs or 1_000_000
    subprocess.run([brokers.ROOT + "/tests/clients/build.sh"], check=True)
    print(page.line(["Phase", "Time", *bystander_probes.TITLES]))
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(keyload.cluster(options.nodes, logins=False))
        shop, worker = start_drivers(stack, "avocet", cluster.nodes[0].mqtt)
        for queue in "mail", "done":
            cluster.nodes[0].call(QUEUES + queue, "PUT", {"declared": True})
        with phase("idle"):
            time.sleep(5)
        for name in "cancelled", "consumed":
            with phase("store"):
                race.ask(shop, "addSet", name=name, jobs=jobs)
            with phase(name):
                if name == "cancelled":
                    race.ask(shop, "cancelSet", name=name)
                    brokers.wait_until(lambda: unfinished() == 0, PATIENCE_S, "an empty queue")
                else:
                    race.ask(worker, "workOnSets")
                    wait_for_follow_ups(worker, 2)


def main():
    modes = {"race": print_race, "bystander": print_bystander}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=modes)
    parser.add_argument("--jobs", type=int, help="default: 100,000, and a million for bystander")
    parser.add_argument("--rounds", type=int, default=3, help="of race")
    parser.add_argument("--nodes", type=int, default=3, help="of bystander")
    options = parser.parse_args()
    modes[options.mode](options)


if __name__ == "__main__":
    main()
