#!/usr/bin/env python3
"""Groups with many keys or members. Each figure is compared with another of the same run.

    group_keys.py blocked [--count 10000]    CPU time of a healthy job beside failing keys
    group_keys.py scale [--count 640]        jobs of 50 ms on 64 keys, with one and eight members
    group_keys.py fair [--count 1000000]     the wait of a new key beside another key's backlog
    group_keys.py drain [--count 500000]     consuming a backlog of 100 jobs for each key, by policy
    group_keys.py members [--count 5000]     CPU time of a job by strategy and number of members
    group_keys.py operate [--count 100000]   a bystander's longest wait during operators' commands
"""
import argparse
import glob
import resource
import selectors
import threading
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import system_modules  # noqa: F401
from consumers import Crowd
from harness import Cluster, wait_until
from mqtt import PUBACK, Client
from testlib.backlog_case import RejectingConsumer, publish_keyed
from testlib.job_workers import Worker, all_runs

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
        with Cluster(3, workers=1, options=SMALL_NODES) as cluster:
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
    with Cluster(3, workers=1) as cluster:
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
    with Cluster(3, workers=1, options=SMALL_NODES) as cluster:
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
        with Cluster(1, workers=1, options=SMALL_NODES) as cluster:
            leader, crowd = declare(cluster, **policy), Crowd()
            publish_keyed(leader.mqtt, ((f"j/{n % (count // 100)}", b"job".ljust(500))
                                        for n in range(count)))
            start, before = time.monotonic(), cpu_us(leader)
            group = [crowd.join_group(leader.mqtt, f"m{n}", GROUP) for n in range(4)]
            wait_until(lambda: sum(len(m.got) for m in group) >= count, 600, "the backlog")
            print(f"{policy}: {count / (time.monotonic() - start):.0f} jobs a second, "
                  f"{(cpu_us(leader) - before) / count:.1f} us each")
            crowd.close()


def join(leader, client_id):
    client = Client(leader.mqtt, client_id, timeout=60)
    client.subscribe(GROUP, 1)
    return client


def consume(selector, count):
    while count > 0:
        ready = selector.select(60)
        assert ready, f"{count} jobs did not arrive"
        for key, _ in ready:
            job = key.data.receive()
            while job is not None:
                key.data.ack(PUBACK, job.id)
                count -= 1
                job = key.data.take()


def keyed_job_us(leader, selector, keys=10000, burst=1000):
    """One job for each key, in bursts, because a transient group has a short queue."""
    before = cpu_us(leader)
    for first in range(0, keys, burst):
        publish_keyed(leader.mqtt, ((f"j/{first + n}", b"job") for n in range(burst)))
        consume(selector, burst)
    return (cpu_us(leader) - before) / keys


def member_costs(size):
    """The first run with many keys finds no key's member in a cache. The second does."""
    costs = {}
    with Cluster(1, workers=1) as cluster:
        leader, selector = cluster.leader(), selectors.DefaultSelector()
        with ThreadPoolExecutor(50) as pool:
            for client in pool.map(lambda n: join(leader, f"m{n}"), range(size)):
                selector.register(client.sock, selectors.EVENT_READ, client)
        for kind in ("transient", "durable", "ordered"):
            for strategy in ("least_inflight", "hash_topic"):
                declare(cluster, strategy=strategy, durable=kind != "transient",
                        ordered=kind == "ordered")
                for keys in ("new", "known") if strategy == "hash_topic" else ("new",):
                    costs[f"{kind}, {strategy}, {keys} keys"] = keyed_job_us(leader, selector)
    return costs


def members(count=5000):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    few, many = member_costs(10), member_costs(count)
    for name in few:
        print(f"{name}: {few[name]:.1f} us with 10 members, {many[name]:.1f} us with {count}; "
              f"ratio {many[name] / few[name]:.1f}")


def watch(leader, name, command):
    """Publishes to another queue during the command, and for 3 s from its start."""
    client, waits, answers = Client(leader.mqtt, timeout=60), [], []
    thread = threading.Thread(target=lambda: answers.append(command()))
    until = time.monotonic() + 3
    thread.start()
    while thread.is_alive() or time.monotonic() < until:
        start, before = time.monotonic(), cpu_us(leader)
        client.publish("bystander", b"", 1)
        waits.append(((time.monotonic() - start) * 1000, (cpu_us(leader) - before) / 1000))
    wall, cpu = map(max, zip(*waits))
    print(f"{name}: longest wait {wall:.0f} ms, or {cpu:.0f} ms of the node's CPU time; {answers}")


def operate(count=100000):
    """Each key of a stream's reader is in a back-off."""
    reader = "$share/g/$stream/s"
    path = "/api/v5/shared_groups/" + urllib.parse.quote(reader, safe="")
    with Cluster(1, workers=1, options=["max_queue_head_messages 1000"]) as cluster:
        leader, crowd = cluster.leader(), Crowd()
        stream = {"name": "s", "topic_filter": "j/#"}
        wait_until(lambda: leader.api("/api/v5/streams", "POST", stream)[0] == 200, 10, "a stream")
        leader.api("/api/v5/shared_groups/%24queue%2Fbystander", "PUT", {"declared": True})
        leader.api(path, "PUT", {"ordered": True, "on_reject": "retry", "retry_min_s": 3600})
        consumer = RejectingConsumer(crowd, leader.mqtt, reader)
        publish_keyed(leader.mqtt, ((f"j/{n}", b"bad") for n in range(count)))
        wait_until(lambda: leader.api(path)[1]["retrying"] == count, 300, "all keys fail")
        consumer.leave()
        watch(leader, "no command", lambda: None)
        watch(leader, "search", lambda: leader.api(path + "/messages/1", "DELETE")[0])
        watch(leader, "retry --all", lambda: leader.api(path + "/retry", "POST"))
        watch(leader, "seek", lambda: leader.api(path + "/seek", "POST", {"offset": "latest"})[0])
        wait_until(lambda: leader.api(path)[1]["depth"] == 0, 10, "the reader is at the end")
        crowd.close()


def main():
    loads = {load.__name__: load for load in (blocked, scale, fair, drain, members, operate)}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("load", choices=loads)
    parser.add_argument("--count", type=int)
    arguments = parser.parse_args()
    loads[arguments.load](*([arguments.count] if arguments.count else []))


if __name__ == "__main__":
    main()
