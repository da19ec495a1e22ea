#!/usr/bin/env python3
"""Plays the generated loads on this build and on the last release, and compares them.

A load fails if it delivers fewer messages than on a release, or takes more than two commits longer.
The time of a burst is its total, and that of a steady load the median wait of each kind of packet.
A slower burst is only listed as a gap if the release broke a rule of order or lost messages."""
import argparse
import collections
import contextlib
import functools
import os
import statistics
import subprocess
import sys

import brokers
import system_modules  # noqa: F401
from testlib import releases
from testlib.loads import cases, checker, generator, runner

EXTRA_COMMITS = 2
# Without delays, a commit is shorter than the noise of a measurement.
COMMIT_MIN_S = 0.01

Result = collections.namedtuple("Result", "delivered seconds commit_s broken_rules")
Difference = collections.namedtuple("Difference", "release is_failure text")


def released(name):
    if os.path.exists(name):
        return name
    return subprocess.run([brokers.ROOT + "/tests/deploy/released.sh", name, "Release"], check=True,
                          stdout=subprocess.PIPE, text=True).stdout.strip() or sys.exit(1)


def measure(stage, load):
    record = stage.play(load)
    seconds = {"the burst": record.ended - record.began}
    if load.rate:
        seconds = {what: statistics.median(end - start for start, end in spans)
                   for (what, _), spans in checker.waits(load, record).items()}
    rules = {finding.rule for finding in checker.check(load, record)} - {"cost"}
    commit_s = max(COMMIT_MIN_S, 2 * load.setting.mesh_ms / 1000,
                   statistics.median(checker.commit_times(record)))
    return Result(checker.delivered(record), seconds, commit_s, rules)


def compare(load, release, ours, theirs):
    """`ours` and `theirs` have a result for each round. A delay must show in the best of ours."""
    delivered, before = (min(result.delivered for result in results) for results in (ours, theirs))
    if delivered < before:
        return Difference(release, True, f"{delivered} messages arrive instead of {before}")
    commit_s = statistics.median(result.commit_s for result in ours + theirs)
    delays = []
    for what in set.intersection(*(set(result.seconds) for result in ours + theirs)):
        now_s = min(result.seconds[what] for result in ours)
        before_s = statistics.median(result.seconds[what] for result in theirs)
        delays.append(((now_s - before_s) / commit_s, what, now_s, before_s))
    commits, what, now_s, before_s = max(delays, default=(0, "", 0, 0))
    if commits <= EXTRA_COMMITS:
        return None
    text = (f"{what} takes {now_s * 1000:.0f} ms instead of {before_s * 1000:.0f}, "
            f"which is {commits:.1f} commits longer")
    broken = sorted(set.union(*(result.broken_rules for result in theirs)))
    if broken:
        text += f" (the release breaks: {', '.join(broken)})"
    return Difference(release, bool(load.rate) or not broken, text)


def compare_batch(programs, rounds, loads):
    """`programs` maps names to paths, and None to this build. Returns (load, differences) pairs."""
    found = []
    with contextlib.ExitStack() as stack:
        stages = {name: stack.enter_context(runner.Stage(program, loads[0]))
                  for name, program in programs.items()}
        for load in loads:
            results, differences = collections.defaultdict(list), []
            names = [name for name in programs if name is not None]
            for _ in range(rounds):
                for name in None, *names:
                    results[name].append(measure(stages[name], load))
                differences = list(filter(None, (compare(load, name, results[None], results[name])
                                                 for name in names)))
                names = [difference.release for difference in differences]
                if not names:
                    break
            found.append((load, differences))
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("loads", nargs="*", type=cases.find, metavar="LOAD",
                        help="a seed, or one of: " + ", ".join(cases.CASES))
    parser.add_argument("--released", action="append", metavar="RELEASE",
                        help="a version, or the path of an avocetd; may be repeated; default: "
                        + releases.PREVIOUS_RELEASE)
    parser.add_argument("--first", type=int, default=1, help="the first seed; default: %(default)s")
    parser.add_argument("--count", type=int, default=200,
                        help="seeds, if no LOAD is given; default: %(default)s")
    parser.add_argument("--rounds", type=int, default=5,
                        help="for a load that differs; default: %(default)s")
    parser.add_argument("--processes", type=int, default=3,
                        help="loads that run side by side; default: %(default)s")
    args = parser.parse_args()
    loads = args.loads or [*cases.CASES.values(),
                           *(generator.generate(args.first + n) for n in range(args.count))]
    programs = {None: brokers.AVOCETD,
                **{name: released(name) for name in args.released or [releases.PREVIOUS_RELEASE]}}
    failed = gaps = 0
    for load, differences in runner.side_by_side(
            functools.partial(compare_batch, programs, args.rounds), loads, args.processes):
        if not differences:
            continue
        print(load)
        for release, is_failure, text in differences:
            print(f"  {'FAILED' if is_failure else 'gap'} beside {release}: {text}")
        print(f"  replay: AVOCETD={brokers.AVOCETD} tests/bench/compare_loads.py {load.name}",
              *(f"--released {difference.release}" for difference in differences), flush=True)
        if any(difference.is_failure for difference in differences):
            failed += 1
        else:
            gaps += 1
    print(f"{len(loads)} loads: {failed} failed, and {gaps} others have gaps")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
