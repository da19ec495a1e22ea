#!/usr/bin/env python3
"""Starts a node with an empty page cache, and counts the reads that reach its disk. Needs root.

The store is on a loop device. It is measured with new time-outs, and again after rounds of payments
in random order, each of which ends with a checkpoint. Both builds start from a copy that the
previous release has written. Seconds are computed for 3,000 IOPS and 125 MB/s."""
import argparse
import contextlib
import os
import pathlib
import random
import subprocess

import system_modules  # noqa: F401
import brokers
import keyload
from keyload import KEY
from testlib import page

IOPS, BYTES_PER_S = 3000, 125e6
TOPIC = "$delayed/{};id=order-" + KEY + "/orders/" + KEY
JOB_BYTES = 1900


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def running(node, program, image):
    """Yields the reads and their bytes until the node serves."""
    data = node.dir + "/data"
    run("mount", "-o", "loop", image, data)
    try:
        number = os.stat(data).st_dev
        device = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
        before = (device / "stat").read_text().split()
        node.program = program
        node.start()
        node.wait_serving(600)
        after = (device / "stat").read_text().split()
        yield int(after[0]) - int(before[0]), 512 * (int(after[2]) - int(before[2]))
    finally:
        node.terminate(120)
        run("umount", data)


def measure(title, node, image):
    for name, program in ("released", brokers.released_program()), ("this", brokers.AVOCETD):
        run("cp", "--sparse=always", image, image + ".copy")
        with running(node, program, image + ".copy") as (reads, size):
            seconds = max(reads / IOPS, size / BYTES_PER_S)
            print(page.line([title, name, f"{reads:,}", f"{size / 1e6:.0f}", f"{seconds:.2f}"]),
                  flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pending", type=int, default=300000)
    parser.add_argument("--payload", type=int, default=200, help="bytes")
    parser.add_argument("--rounds", type=int, default=60)
    parser.add_argument("--backlog-mb", type=int, default=0, help="grows during the rounds")
    parser.add_argument("--option", action="append", default=[], help="as 'memory_limit 256M'")
    options = parser.parse_args()
    schedule = keyload.publish(TOPIC.format(86400), bytes(options.payload))
    jobs = range(options.backlog_mb * 10**6 // JOB_BYTES // options.rounds)
    pending, draw = list(range(options.pending)), random.Random(1)
    lines = ["shared_group $queue/jobs declared=true", *options.option]
    print(page.line(["Store", "Build", "Reads", "MB", "Seconds"]))
    with keyload.cluster(1, options=lines, logins=False) as nodes:
        node, image = nodes.nodes[0], nodes.dir + "/disk"
        node.terminate()
        run("mkfs.ext4", "-q", "-E", "lazy_journal_init=1", image, "32G")
        with running(node, brokers.released_program(), image):
            keyload.over_mqtt(nodes, schedule, pending)
        measure("fresh", node, image)
        with running(node, brokers.released_program(), image):
            for _ in range(options.rounds):
                draw.shuffle(pending)
                new = range(max(pending) + 1, max(pending) + 1 + len(pending) // 30)
                keyload.over_mqtt(nodes, keyload.publish(TOPIC.format(0)), pending[:len(new)])
                keyload.over_mqtt(nodes, schedule, new)
                pending[:len(new)] = new
                if jobs:
                    keyload.over_mqtt(nodes, keyload.publish("jobs", bytes(JOB_BYTES)), jobs)
                node.terminate(120)
                node.start()
                node.wait_serving(600)
        measure("aged", node, image)


if __name__ == "__main__":
    main()
