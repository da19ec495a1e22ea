#!/usr/bin/env python3
"""A work queue on three nodes, with and without poison jobs. The leader is killed half-way and
started again. Every good job must be done, and every poison job must be a dead letter.

Consumers stay connected and never acknowledge a poison job. The clients are those of tests/chaos,
in this one process. AVOCETD names the program (default: preset release)."""
import argparse
import asyncio
import os
import statistics
import sys
import tempfile
import time

import system_modules  # noqa: F401
import harness
import history
import workloads_jobs as jobs
from bench import brokers
from load import Load
from workloads import Producer

GROUP = "$share/workers/jobs"
PUBLISHERS = 8
DOWNTIME_S = 3


class Cluster(harness.Cluster):
    node = brokers.Node
    workers = 1


class Steady:
    """For a client: it reconnects only when it must."""
    every_s = float("inf")


class Publisher(Steady, Producer):
    window = 100


class Consumer(Steady, jobs.Worker):
    receive_max = 1000


def kill_leader(cluster, seconds):
    time.sleep(seconds / 2)
    leader = cluster.leader()
    leader.kill()
    time.sleep(DOWNTIME_S)
    leader.start()
    time.sleep(max(0, seconds / 2 - DOWNTIME_S))
    leader.wait_serving()


def final_dead_letters(cluster):
    harness.wait_until(lambda: jobs.is_idle(cluster.leader(), GROUP), 120, "the group is empty")
    return set(jobs.dead_letters(cluster.leader(), GROUP))


async def run_clients(cluster, directory, args):
    """Writes the history to the directory, and returns the dead letters."""
    load = Load(directory, 1, 1, [(node.host, node.mqtt, node.http) for node in cluster.nodes])
    load.ticks = 200
    clock = asyncio.create_task(load.run_clock())
    await load.start([Consumer(load, "workers/%d" % i, GROUP, 1) for i in range(args.consumers)])
    await load.start([Publisher(load, "p%d" % i, "jobs", 1, args.rate / PUBLISHERS)
                      for i in range(PUBLISHERS)])
    await asyncio.to_thread(kill_leader, cluster, args.seconds)
    await load.drain()
    letters = await asyncio.to_thread(final_dead_letters, cluster)
    await load.finish()
    clock.cancel()
    return letters


def measure(poison_every, args):
    """Prints one row. Returns whether every job ended as it should."""
    Consumer.poison_every = poison_every
    sent, accepted, done = {}, set(), {}
    with Cluster(3, options=["shared_group %s %s" % (GROUP, args.policy)]) as cluster, \
            tempfile.TemporaryDirectory() as directory:
        letters = asyncio.run(run_clients(cluster, directory, args))
        for when, kind, words in history.read(os.path.join(directory, "history")):
            if kind == "s":
                sent[words[1]] = when
            elif kind == "a" and int(words[1], 16) < 0x80:
                accepted.add(words[0])
            elif kind == "j":
                done.setdefault(words[1], when)

    poison = {job for job in accepted if jobs.is_poison(job, poison_every)}
    good = accepted - poison
    waits_ms = [(done[job] - sent[job]) / 1000 for job in good if job in done]
    percentiles = statistics.quantiles(waits_ms, n=100)
    seconds = (max(sent.values()) - min(sent.values())) / 1e6
    print("| %.0f | %d of %d | %d of %d | %.1f | %.1f | %.0f |" % (
        len(accepted) / seconds, len(waits_ms), len(good), len(poison & letters), len(poison),
        percentiles[49], percentiles[98], max(waits_ms)), flush=True)
    return len(waits_ms) == len(good) and poison <= letters


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, default=5000, help="jobs/s (default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=60, help="(default: %(default)s)")
    parser.add_argument("--poison-every", type=int, default=100, help="(default: %(default)s)")
    parser.add_argument("--consumers", type=int, default=12, help="(default: %(default)s)")
    parser.add_argument("--policy", default="ack_timeout_s=2 max_deliveries=3",
                        help="of the group (default: %(default)s)")
    args = parser.parse_args()
    print("| jobs/s | good jobs done | poison jobs in the dead letters | wait of good jobs: p50 ms "
          "| p99 ms | longest ms |\n|---|---|---|---|---|---|")
    sys.exit(not all([measure(every, args) for every in (0, args.poison_every)]))


if __name__ == "__main__":
    main()
