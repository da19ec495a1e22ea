#!/usr/bin/env python3
"""One user runs random loops on three small nodes, beside another user's shop.

Each round first drives that user to one of its bounds, and fails if it is never refused.
The shop must see no refusal, no loss, and no wait above a second. Use a quiet machine.
"""
import argparse
import collections
import concurrent.futures
import random
import time

import system_modules  # noqa: F401
from harness import Cluster
from testlib.teams import ROUNDS_MAX, Runaway, Shop

OPTIONS = ("memory_limit 192MiB", "storage_map_size 256MiB", "max_dedup_keys 50000")
FILLING_LOOPS = ("timeouts", "retained", "keys")


def reach_bound(runaway, loop):
    """Counts rounds and not seconds, so that a slow machine gets there too."""
    rounds = (getattr(runaway, loop)() for _ in range(ROUNDS_MAX))
    refusal = next(filter(None, rounds), None)
    assert refusal is not None, f"the loop '{loop}' was never refused"
    assert f'tenant "{runaway.user}"'.encode() in refusal.body, (loop, refusal.body)


def run_away(runaway, draw, seconds):
    first = draw.choice(FILLING_LOOPS)
    reach_bound(runaway, first)
    refusals = collections.Counter([first])
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        loop = draw.choice(Runaway.LOOPS)
        until = min(end, time.monotonic() + draw.uniform(0.5, 5))
        while time.monotonic() < until:
            refusals[loop] += getattr(runaway, loop)() is not None
    return dict(refusals)


def run(seed, args):
    draw = random.Random(seed)
    with Cluster(args.nodes, options=OPTIONS) as cluster, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        shop, runaway = Shop(draw.choice(cluster.nodes)), Runaway(draw.choice(cluster.nodes))
        flood = pool.submit(run_away, runaway, draw, args.seconds)
        while not flood.done():
            shop.order()
            time.sleep(0.1)
        print(f"seed {seed}: {shop.orders} orders, longest wait {shop.longest_s:.2f} s, "
              f"refused rounds {flood.result()}", flush=True)
        return shop.longest_s <= 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=60, help="after the first refusal")
    parser.add_argument("--nodes", type=int, default=3)
    args = parser.parse_args()
    print(f"first seed {args.seed}", flush=True)
    if not all(run(args.seed + n, args) for n in range(args.rounds)):
        raise SystemExit("the shop waited for more than a second")


if __name__ == "__main__":
    main()
