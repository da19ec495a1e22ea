#!/usr/bin/env python3
"""Plays generated loads against AVOCETD, and judges them by counts. See README.md."""
import argparse
import collections
import functools
import sys

import system_modules  # noqa: F401
from testlib.loads import cases, generator, runner


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("loads", nargs="*", type=cases.find, metavar="LOAD",
                        help="a seed, or one of: " + ", ".join(cases.CASES))
    parser.add_argument("--first", type=int, default=1, help="the first seed; default: %(default)s")
    parser.add_argument("--count", type=int, default=100,
                        help="seeds, if no LOAD is given; default: %(default)s")
    parser.add_argument("--repeat", type=int, default=1, help="play each load so often")
    parser.add_argument("--processes", type=int, default=4,
                        help="clusters that run side by side; default: %(default)s")
    parser.add_argument("--show", action="store_true", help="only print the loads")
    args = parser.parse_args()
    loads = args.loads or [generator.generate(args.first + n) for n in range(args.count)]
    if args.show:
        print(*loads, sep="\n")
        return 0
    loads *= args.repeat
    failed, repeated, rules = 0, 0, collections.Counter()
    for verdict in runner.side_by_side(functools.partial(runner.judge_batch, None), loads,
                                       args.processes):
        if verdict.findings:
            print(runner.report(verdict), flush=True)
        failed += bool(verdict.findings)
        repeated += verdict.attempts > 1 and not verdict.findings
        rules.update({finding.rule for finding in verdict.findings})
    print(f"{len(loads) - failed} loads passed ({repeated} of them at a later attempt), "
          f"{failed} failed" + "".join(f"; {rule}: {count}" for rule, count in rules.most_common()))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
