#!/usr/bin/env python3
"""Runs each kind of work through every interface that offers it, at two sizes.

    tests/bench/breadth.py                                  everything
    tests/bench/breadth.py letters sets --scale 0.1         two features, at a tenth of the sizes
    tests/bench/breadth.py replay --interface avocetctl     one work through one interface

The costs are the CPU time of all nodes, and of avocetctl or the library, in µs for one item. It
exits with 1 if a row is flagged in two runs:

    GROWS     at ten times the size, an item costs the nodes or the client more than twice as much
    COSTLY    the nodes need more than five times as much as for the best interface"""
import argparse
import contextlib
import random
import sys
from collections.abc import Iterator

import system_modules  # noqa: F401
import breadth_works
import brokers
import bystander_probes
import keyload
from breadth_trial import Cost, Trial, Work, idle_load_of
from testlib import page

GROWTH_MAX, GAP_MAX = 2, 5
FLOOR_S = 0.01  # a smaller cost is mostly noise
SIZE_MIN = 100
HEAD = ["Work", "Interface", "Nodes", "At ten times", "Client", "At ten times", "Commits", ""]

Costs = dict[str, list[Cost]]  # by interface, at both sizes


def usual_size(work: Work, options: argparse.Namespace) -> int:
    factor = random.Random(f"{options.seed} {work.name}").uniform(0.7, 1.4)
    return max(SIZE_MIN, round(work.usual * options.scale * factor))


def trials(work: Work, size: int, options: argparse.Namespace) -> Iterator[Trial]:
    """Yields a prepared trial for each selected interface. All use one cluster."""
    with keyload.cluster(options.nodes, logins=False, options=work.options) as nodes:
        idle_load = idle_load_of(nodes)
        with contextlib.closing(Trial(nodes, size, "all", "")) as trial:
            work.fill(trial)
        for number, interface in enumerate(work.selected(options.interface)):
            trial = Trial(nodes, size, f"w{number}", interface, idle_load)
            with contextlib.closing(trial):
                work.prepare(trial)
                yield trial


def measure(work: Work, usual: int, options: argparse.Namespace) -> Costs:
    costs: Costs = {}
    for size in usual, 10 * usual:
        for trial in trials(work, size, options):
            costs.setdefault(trial.interface, []).append(trial.measure(work))
    return costs


def flags(costs: Costs, interface: str) -> list[str]:
    def grows(small_s: float, large_s: float) -> bool:
        return large_s / large.items > GROWTH_MAX * max(small_s, FLOOR_S) / small.items

    small, large = costs[interface]
    best_s = max(FLOOR_S, min(both[1].nodes_s for both in costs.values()))
    return (["GROWS"] * (grows(small.nodes_s, large.nodes_s)
                         or grows(small.client_s, large.client_s))
            + [f"COSTLY {large.nodes_s / best_s:.1f}"] * (large.nodes_s > GAP_MAX * best_s))


def compare(work: Work, options: argparse.Namespace) -> int:
    """Prints the work's rows, and returns the number of flagged ones."""
    usual = usual_size(work, options)
    costs = measure(work, usual, options)
    found = {interface: flags(costs, interface) for interface in costs}
    if any(found.values()) and not options.once:
        costs = measure(work, usual, options)
        found = {interface: first and flags(costs, interface) for interface, first in found.items()}
    for interface, both in costs.items():
        nodes = [brokers.text(1e6 * cost.nodes_s / cost.items) for cost in both]
        client = [brokers.text(1e6 * cost.client_s / cost.items) if cost.client_s else ""
                  for cost in both]
        print(page.line([f"{work.feature}: {work.name}, {usual:,}", interface, *nodes, *client,
                         str(both[1].commits), " ".join(found[interface])]), flush=True)
    return sum(map(bool, found.values()))


def watch_bystanders(work: Work, options: argparse.Namespace) -> int:
    """Prints the longest waits at the larger size, and returns the number of failed probes."""
    size, failed = 10 * usual_size(work, options), 0
    for trial in trials(work, size, options):
        with bystander_probes.probing(trial.node, trial.nodes.nodes[-1]) as longest:
            trial.measure(work)
        waits = ["failed" if wait is None else f"{1000 * wait:.0f} ms" for wait in longest]
        print(page.line([f"{work.feature}: {work.name}, {size:,}", trial.interface, *waits]),
              flush=True)
        failed += longest.count(None)
    return failed


def main() -> None:
    names = {name: None for work in breadth_works.ALL for name in (work.feature, work.name)}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="features or works: " + ", ".join(names))
    parser.add_argument("--interface", action="append", default=[], metavar="PREFIX",
                        help="only the interfaces that begin so, such as HTTP; repeatable")
    parser.add_argument("--scale", type=float, default=1, help="factor for all sizes")
    parser.add_argument("--seed", type=int, default=random.randrange(100_000), help="of the sizes")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--once", action="store_true", help="do not confirm flags by a second run")
    parser.add_argument("--bystanders", action="store_true",
                        help="print the longest waits of other clients instead of the costs")
    options = parser.parse_args()
    if unknown := set(options.names) - set(names):
        parser.error(f"unknown names: {', '.join(unknown)}; --help lists the features and works")
    works = [work for work in breadth_works.ALL if work.selected(options.interface)
             and (not options.names or {work.feature, work.name} & set(options.names))]
    if not works:
        parser.error("no selected work has such an interface")
    print(f"seed {options.seed}")
    print(page.line([*HEAD[:2], *bystander_probes.TITLES] if options.bystanders else HEAD))
    run = watch_bystanders if options.bystanders else compare
    flagged = sum(run(work, options) for work in works)
    print(f"{flagged} flagged")
    sys.exit(flagged > 0)


if __name__ == "__main__":
    main()
