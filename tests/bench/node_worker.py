#!/usr/bin/env python3
"""Jobs a second of one Node.js worker with an empty handler: avocet-client beside BullMQ.
With --java, it runs beside a worker of clients/java instead.

The time runs from the first job of a backlog until the server reports that none is unfinished.
The servers are those of race.py. Rounds alternate, and the table has their medians."""
import argparse
import json
import os
import statistics
import subprocess
import time

import system_modules  # noqa: F401
import brokers
import bullmq_server
import keyload
from testlib import jvm, page


def run(system, **task):
    command = (jvm.command(jvm.ROOT / "tests/clients/BenchWorker.java", flags=())
               if system == "java" else ["node", brokers.HERE + "/node_worker.js"])
    return json.loads(subprocess.run(
        command, check=True, stdout=subprocess.PIPE, timeout=600,
        input=json.dumps({"system": system, "password": keyload.PASSWORD, **task}).encode(),
        env={**os.environ, "NODE_PATH": bullmq_server.NODE_PATH}).stdout)


def avocet(options, system="avocet", **task):
    group = "/shared_groups/%24queue%2Forders%2Fmail"
    with keyload.cluster(options.nodes) as cluster:
        leader = cluster.leader()
        node = (cluster.followers() or [leader])[0]
        leader.call(group, "PUT", {"declared": True})
        result = run(system, port=node.mqtt, username=keyload.USER, **task)
        brokers.wait_until(lambda: leader.call(group)["unfinished"] == 0, 60, "all are committed")
        return task["jobs"] / (time.time() - result["began_s"])


def bullmq(**task):
    with bullmq_server.redis() as (port, _):
        result = run("bullmq", port=port, **task)
        return task["jobs"] / (result["ended_s"] - result["began_s"])


def measure(concurrency, options, java=False):
    """Returns the median jobs a second of Avocet and BullMQ, or of Java and Node.js."""
    subprocess.run([brokers.ROOT + "/tests/clients/build.sh"], check=True)
    task = {"jobs": options.jobs, "concurrency": concurrency}
    rounds = [(avocet(options, "java", **task), avocet(options, **task)) if java
              else (avocet(options, **task), bullmq(**task)) for _ in range(options.rounds)]
    return map(statistics.median, zip(*rounds))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("concurrency", type=int, nargs="*", default=[8, 100])
    parser.add_argument("--jobs", type=int, default=50000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--java", action="store_true")
    options = parser.parse_args()
    names = ("Java", "Node.js") if options.java else ("Avocet", "BullMQ")
    print(page.line(["Concurrency", *(name + ": jobs/s" for name in names), "Ratio"]))
    for concurrency in options.concurrency:
        ours, theirs = measure(concurrency, options, options.java)
        print(page.line([str(concurrency), *map(brokers.text, (ours, theirs, ours / theirs))]),
              flush=True)


if __name__ == "__main__":
    main()
