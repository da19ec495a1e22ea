#!/usr/bin/env python3
"""enqueueMany of avocet-client beside addBulk of BullMQ, with the drivers and servers of race.py.

One process stores jobs in a queue without a consumer. Avocet gets them in one call. BullMQ gets
them in calls of 1,000, its advised size, two at a time. CPU times are in µs for one job."""
import argparse
import contextlib
import subprocess
import time

import system_modules  # noqa: F401
import brokers
import race
import usage
from testlib import page

WARM_UP_JOBS = 10_000


def run(system, language, jobs, options):
    def cpu_s():
        return [usage.totals(pids)["cpu_s"] for pids in ([shop.pid], servers)]

    with contextlib.ExitStack() as stack:
        port, servers = race.start_servers(stack, system, options)
        shop = race.start_driver(stack, language, system=system, port=port)
        race.ask(shop, "declare")
        race.ask(shop, "bulk", jobs=WARM_UP_JOBS)
        before, began = cpu_s(), time.monotonic()
        assert race.ask(shop, "bulk", jobs=jobs) == jobs, "not all jobs were stored"
        per_s = jobs / (time.monotonic() - began)
        library, server = (1e6 * (now - then) / jobs for now, then in zip(cpu_s(), before))
        return {"jobs_per_s": per_s, "library": library, "servers": server}


def measure(language, jobs, rounds, options=()):
    """Returns the medians of alternating rounds: Avocet's, and then BullMQ's."""
    subprocess.run([brokers.ROOT + "/tests/clients/build.sh"], check=True)
    results = [[run(system, language, jobs, options) for system in race.SYSTEMS]
               for _ in range(rounds)]
    return list(map(brokers.medians, zip(*results)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--language", choices=race.DRIVERS, help="default: all")
    parser.add_argument("--jobs", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--option", action="append", default=[], metavar="LINE",
                        help="for the nodes, such as 'receive_maximum 1000'")
    options = parser.parse_args()
    print(page.line(["Library", "Figure", "Avocet", "BullMQ", "Ratio"]))
    for language in [options.language] if options.language else race.DRIVERS:
        ours, theirs = measure(language, options.jobs, options.rounds, options.option)
        for key in ours:
            figures = ours[key], theirs[key], ours[key] / theirs[key]
            print(page.line([language, key, *map(brokers.text, figures)]), flush=True)


if __name__ == "__main__":
    main()
