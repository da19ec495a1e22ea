#!/usr/bin/python3
"""Writes fixtures/COMMIT-data.tar.xz and fixtures/COMMIT-backup.xz with the previous release
(released.sh). Run it once after a release; keep the fixtures of earlier releases."""
import lzma
import pathlib
import sys
import tarfile

import system_modules  # noqa: F401
import harness
from testlib import releases, stored_state

FIXTURES = pathlib.Path(__file__).resolve().parent / "fixtures"


def without_owner(entry):
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def main():
    daemon = releases.released_daemon() or sys.exit("the previous release cannot be built")
    commit, level = releases.RELEASES[releases.PREVIOUS_RELEASE]
    cluster = harness.Cluster(1, options=stored_state.OPTIONS)
    node = cluster.nodes[0]
    node.program = daemon
    stored_state.set_clock(node, stored_state.FIXTURE_TIME)
    with cluster:
        stored_state.run_steps(stored_state.FIRST_STEPS, node, level)
        # A clean stop writes a checkpoint. The last steps stay in the Raft log only.
        assert node.terminate() == 0
        cluster.start()
        stored_state.run_steps(stored_state.LAST_STEPS, node, level)
        backup = pathlib.Path(cluster.dir, "backup")
        stored_state.control(node, "backup", backup)
        node.kill()

        (FIXTURES / (commit + "-backup.xz")).write_bytes(lzma.compress(backup.read_bytes()))
        with tarfile.open(FIXTURES / (commit + "-data.tar.xz"), "w:xz") as archive:
            archive.add(pathlib.Path(node.dir, "data"), "data", filter=without_owner)


if __name__ == "__main__":
    main()
