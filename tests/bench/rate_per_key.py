"""Measures the guide's recipe for a rate per key: rate_per_key.py KEYS [JOBS_PER_KEY [NODES]]

One Node.js process has a slot for each key, and each job waits for a multiple of 200 ms."""
import json
import pathlib
import sys

import system_modules  # noqa: F401
from harness import Cluster
from testlib import libraries


def main(keys: int, jobs_per_key: int = 50, nodes: int = 3) -> None:
    with Cluster(nodes) as cluster:
        status, body = cluster.nodes[0].api("/api/v5/shared_groups/%24queue%2Flabels", "PUT", {
            "declared": True, "fair": True, "key": "store", "max_inflight_per_key": 1})
        assert status == 200, body
        program = pathlib.Path(__file__).with_suffix(".js")
        with libraries.start(program, json.dumps(libraries.urls(*cluster.nodes)), keys,
                             jobs_per_key) as process:
            print(process.stdout.read(), end="")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
