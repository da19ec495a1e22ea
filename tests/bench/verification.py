#!/usr/bin/env python3
"""The CPU time that the background verification takes during a pass, as a share of one core.
That bounds what it costs a node whose throughput is limited by its CPUs."""
import argparse
import pathlib
import sys
import time

import system_modules  # noqa: F401
from harness import Cluster, wait_until
from testlib import incident


def verifier_seconds(node):
    for thread in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
        if (thread / "comm").read_text().strip() == "verifier":
            return int((thread / "schedstat").read_text().split()[0]) / 1e9
    sys.exit("the node has no verifier thread")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=300_000)
    parser.add_argument("--bytes", type=int, default=100)
    args = parser.parse_args()
    with Cluster(1, workers=1) as cluster:
        node = cluster.nodes[0]
        incident.declare(node)
        incident.submit(node, incident.jobs("job", args.jobs, args.bytes))
        node.terminate()
        cluster.start()  # a pass begins
        start, before = time.monotonic(), verifier_seconds(node)
        wait_until(lambda: incident.verified_at(node), 3600, "the pass ends")
        seconds = time.monotonic() - start
        print(f"{(verifier_seconds(node) - before) / seconds:.2%} of a core for {seconds:.1f} s")


if __name__ == "__main__":
    main()
