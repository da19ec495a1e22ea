#!/usr/bin/env python3
"""Groups with many keys or members. Each figure is compared with another of the same run.

    group_keys.py blocked [--count 10000]    CPU time of a healthy job beside failing keys
    group_keys.py scale [--count 640]        jobs of 50 ms on 64 keys, with one and eight members
    group_keys.py fair [--count 1000000]     the wait of a new key beside another key's backlog
    group_keys.py drain [--count 500000]     consuming a backlog of 100 jobs for each key, by policy
    group_keys.py members [--count 5000]     CPU time of a job by strategy and number of members
"""
import argparse
import glob
import os
import resource
import sys
import time
import urllib.parse

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "jobs"))
from backlog_case import RejectingConsumer, publish_keyed  # noqa: E402
from consumers import Crowd  # noqa: E402
from harness import Cluster, wait_until  # noqa: E402
from job_workers import Worker, all_runs  # noqa: E402

GROUP = "$share/g/j/#"
PATH = "/api/v5/shared_groups/" + urllib.parse.quote(GROUP, safe="")
# What a node chooses on a machine of 512 MiB.
SMALL_NODES = ["memory_limit 384MiB", "max_queue_memory 128MiB"]
HEALTHY_JOBS = 30000


def declare(cluster, **policy):
    leader = cluster.leader()
    wait_until(lambda: leader.api(PATH, "PUT", policy)[0] == 200, 10, "the policy")
    return leader


def cpu_us(node):
    total = 0
    for path in glob.glob(f"/proc/{node.process.pid}/task/*/schedstat"):
        with open(path) as f:
            total += int(f.read().split()[0])
    return total / 1000


def healthy_job_us(leader, crowd):
    """The leader's CPU time for one job."""
    had, before = len(crowd.messages()), cpu_us(leader)
    publish_keyed(leader.mqtt, ((f"j/good{n % 100}", b"good") for n in range(HEALTHY_JOBS)))
    wait_until(lambda: len(crowd.messages()) >= had + HEALTHY_JOBS, 120, "the jobs")
    return (cpu_us(leader) - before) / HEALTHY_JOBS


def blocked(count=10000):
    costs = []
    for keys in (1, count):
        with Cluster(3, options=SMALL_NODES) as cluster:
            leader = declare(cluster, strategy="hash_topic", ordered=True, on_reject="retry",
                             retry_min_s=3600)
            crowd = Crowd()
            RejectingConsumer(crowd, leader.mqtt, GROUP)
            publish_keyed(leader.mqtt,
                          ((f"j/{n % keys}", b"bad".ljust(4000)) for n in range(2 * count)))
            start = time.monotonic()
            publish_keyed(leader.mqtt, [("j/first", b"good")])
            crowd.wait(1, 120)
            wait_s = time.monotonic() - start
            costs.append(min(healthy_job_us(leader, crowd) for _ in range(3)))
            print(f"{keys} failing keys: first healthy job after {wait_s:.2f} s, then "
                  f"{costs[-1]:.1f} us each; peak memory {leader.rss_kb('VmHWM') >> 10} MiB")
            crowd.close()
    print(f"ratio: {costs[1] / costs[0]:.2f}")


def finish_s(strategy, members, count):
    """All members but one join when that is busy."""
    with Cluster(3) as cluster:
        leader = declare(cluster, strategy=strategy, ordered=True)
        publish_keyed(leader.mqtt, ((f"j/{n % 64}", b"job") for n in range(count)))
        workers = [Worker(leader.mqtt, "w0", GROUP, 0.05)]
        time.sleep(1)
        start = time.monotonic()
        workers += [Worker(cluster.nodes[n % 3].mqtt, f"w{n}", GROUP, 0.05)
                    for n in range(1, members)]
        wait_until(lambda: len(all_runs(workers)) >= count, count, "all jobs")
        seconds = time.monotonic() - start
        for worker in workers:
            worker.stop()
        return seconds, [len(worker.runs) for worker in workers]


def scale(count=640):
    alone_s, _ = finish_s("hash_topic", 1, count)
    for strategy in ("round_robin", "hash_topic"):
        seconds, shares = finish_s(strategy, 8, count)
        print(f"{strategy}: eight members are {alone_s / seconds:.1f} times as fast; {shares}")


def fair(count=1000000):
    with Cluster(3, options=SMALL_NODES) as cluster:
        leader = declare(cluster, fair=True)
        publish_keyed(leader.mqtt, (("j/large", b"large") for _ in range(count)))
        worker = Worker(leader.mqtt, "w", GROUP, 0.02)
        for n in range(5):
            payload, start = b"new %d" % n, time.monotonic()
            publish_keyed(leader.mqtt, [(f"j/{n}", payload)])
            before = len(worker.runs)
            wait_until(lambda: payload in worker.runs, 120, "the new key's job")
            print(f"a new key waits {time.monotonic() - start:.2f} s, for "
                  f"{worker.runs.index(payload) - before} other jobs")
        worker.stop()


def drain(count=500000):
    for policy in ({"declared": True}, {"ordered": True}, {"strategy": "hash_topic"},
                   {"fair": True}):
        with Cluster(1, options=SMALL_NODES) as cluster:
            leader, crowd = declare(cluster, **policy), Crowd()
            publish_keyed(leader.mqtt, ((f"j/{n % (count // 100)}", b"job".ljust(500))
                                        for n in range(count)))
            start, before = time.monotonic(), cpu_us(leader)
            group = [crowd.join_group(leader.mqtt, f"m{n}", GROUP) for n in range(4)]
            wait_until(lambda: sum(len(m.got) for m in group) >= count, 600, "the backlog")
            print(f"{policy}: {count / (time.monotonic() - start):.0f} jobs a second, "
                  f"{(cpu_us(leader) - before) / count:.1f} us each")
            crowd.close()


def members(count=5000):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for size in (10, count):
        with Cluster(1) as cluster:
            leader, crowd = declare(cluster, declared=True), Crowd()
            for n in range(size):
                crowd.join_group(leader.mqtt, f"m{n}", GROUP)
            for strategy in ("round_robin", "least_inflight", "hash_topic"):
                declare(cluster, strategy=strategy)
                print(f"{size} members, {strategy}: {healthy_job_us(leader, crowd):.1f} us a job")
            crowd.close()


def main():
    loads = {load.__name__: load for load in (blocked, scale, fair, drain, members)}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("load", choices=loads)
    parser.add_argument("--count", type=int)
    arguments = parser.parse_args()
    loads[arguments.load](*([arguments.count] if arguments.count else []))


if __name__ == "__main__":
    main()
