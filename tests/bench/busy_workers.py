#!/usr/bin/env python3
"""How busy 50 workers are whose jobs take from 10 ms to 10 s, on an endless and a finite backlog.

Each worker runs one job at a time and acknowledges it afterwards. Job times are log-uniform, and
the same in every run. The workers are spread over three nodes at default settings. The exit status
is 1 if a job runs twice or not at all. AVOCETD names the program (default: preset release)."""
import argparse
import collections
import heapq
import random
import selectors
import sys
import time

import brokers
import harness
import mqtt
from consumers import publish_all

TOPIC, GROUP = "jobs", "$share/workers/jobs"
SHORTEST_S = 0.01

Run = collections.namedtuple("Run", "job received start end")


class Cluster(harness.Cluster):
    node = brokers.Node
    workers = 1


class Pool:
    """All workers, on one thread. A job's payload is its number and its time in seconds."""

    def __init__(self, ports, count):
        self.clients = [mqtt.Client(ports[n % len(ports)], "worker %d" % n, keepalive=0)
                        for n in range(count)]
        self.prefetched = [collections.deque() for _ in self.clients]  # (packet, when received)
        self.running = {}  # worker -> packet id
        self.ends = []  # heap of (time, worker)
        self.runs = []
        self.selector = selectors.DefaultSelector()
        for worker, client in enumerate(self.clients):
            self.selector.register(client.sock, selectors.EVENT_READ, worker)
            client.subscribe(GROUP, 1, wait=False)

    def start_next(self, worker):
        if worker in self.running or not self.prefetched[worker]:
            return
        packet, received = self.prefetched[worker].popleft()
        job, seconds = packet.payload.split()
        now = time.monotonic()
        self.running[worker] = packet.id
        self.runs.append(Run(int(job), received, now, now + float(seconds)))
        heapq.heappush(self.ends, (self.runs[-1].end, worker))

    def step(self):
        wait_s = min(0.1, self.ends[0][0] - time.monotonic()) if self.ends else 0.1
        for key, _ in self.selector.select(wait_s):
            client = self.clients[key.data]
            client.buffer += client.sock.recv(65536) or sys.exit("a worker was disconnected")
            for packet in iter(client.take, None):
                if packet.kind == mqtt.PUBLISH:
                    self.prefetched[key.data].append((packet, time.monotonic()))
            self.start_next(key.data)
        while self.ends and self.ends[0][0] <= time.monotonic():
            _, worker = heapq.heappop(self.ends)
            self.clients[worker].ack(mqtt.PUBACK, self.running.pop(worker))
            self.start_next(worker)

    def busy_percent(self, start, end):
        busy_s = sum(max(0, min(run.end, end) - max(run.start, start)) for run in self.runs)
        return 100 * busy_s / (len(self.clients) * (end - start))


def measure(endless, policy, args):
    """Prints one row. Returns whether every job ran as often as it should."""
    draw = random.Random(1)
    times_s, wanted_s = [], args.workers * args.seconds
    remaining_s = 3 * wanted_s + 100 * args.workers * args.longest if endless else wanted_s
    while remaining_s > 0:
        times_s.append(SHORTEST_S * (args.longest / SHORTEST_S) ** draw.random())
        remaining_s -= times_s[-1]
    with Cluster(3, options=["shared_group %s declared=true %s" % (GROUP, policy)]) as cluster:
        ports = [node.mqtt for node in cluster.nodes]
        harness.wait_until(lambda: cluster.leader().api("/api/v5/shared_groups")[1]["data"], 10,
                           "the group is declared")
        publish_all(cluster.leader().mqtt, "", TOPIC, [b"%d %f" % j for j in enumerate(times_s)])
        pool = Pool(ports, args.workers)
        start = time.monotonic()
        end = start + (args.seconds if endless else 10 * (args.seconds + args.longest))
        while time.monotonic() < end and (len(pool.runs) < len(times_s) or pool.running):
            pool.step()
    distinct = len({run.job for run in pool.runs})
    last_sent = end if endless else max(run.received for run in pool.runs)
    last_start = end if endless else max(run.start for run in pool.runs)
    print("| %s | %s | %d | %.1f %% | %.1f %% | %d |" % (
        "endless" if endless else "finite", policy or "default", distinct,
        pool.busy_percent(start, last_sent), pool.busy_percent(start, last_start),
        len(pool.runs) - distinct), flush=True)
    return len(pool.runs) == distinct and (endless or distinct == len(times_s))


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--workers", type=int, default=50, help="(default: %(default)s)")
    parser.add_argument("--longest", type=float, default=10,
                        help="job time in seconds (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=120,
                        help="of work for each worker (default: %(default)s)")
    parser.add_argument("policies", nargs="*", default=["ack_timeout_s=30",
                                                        "ack_timeout_s=30 prefetch=1"])
    args = parser.parse_args()
    print("| Backlog | Policy | Jobs | Busy until the last job is sent "
          "| Busy until the last job starts | Repeated runs |\n|---|---|---|---|---|---|")
    sys.exit(not all([measure(endless, policy, args)
                      for policy in args.policies for endless in (True, False)]))


if __name__ == "__main__":
    main()
