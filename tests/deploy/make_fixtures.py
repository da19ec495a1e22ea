#!/usr/bin/env python3
"""Writes the fixtures that a release still lacks, with that release. See fixtures/README.md."""
import argparse
import functools

import system_modules  # noqa: F401
import harness

import fixture_files
import test_stored_cases
import test_stored_clusters
from testlib import releases, stored_state


def write_sample(data_file, release):
    """A single node with one of everything, and its backup."""
    level = releases.RELEASES[release].level
    cluster = harness.Cluster(1, options=stored_state.OPTIONS)
    node, = cluster.nodes
    with fixture_files.prepare(cluster, 0, release):
        stored_state.run_steps(stored_state.FIRST_STEPS, node, level)
        # A clean stop writes a checkpoint. The last steps stay in the Raft log only.
        assert node.terminate() == 0
        cluster.start()
        stored_state.run_steps(stored_state.LAST_STEPS, node, level)
        fixture_files.pack_backup(fixture_files.path_of(release, "backup.xz"), node)
        node.kill()
        fixture_files.pack(data_file, node.dir, ["data"])


def writers(release):
    """The function that writes each file, by the end of the file's name."""
    return {"data.tar.xz": functools.partial(write_sample, release=release),
            test_stored_clusters.SUFFIX: functools.partial(test_stored_clusters.write_cluster,
                                                           release=release),
            **{case.suffix: case().write_fixture for case in test_stored_cases.CASES
               if case.release == release}}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", nargs="?", choices=releases.RELEASES,
                        default=releases.PREVIOUS_RELEASE)
    release = parser.parse_args().release
    for suffix, write in writers(release).items():
        file = fixture_files.path_of(release, suffix)
        if not file.exists():
            try:
                write(file)
            except BaseException:
                file.unlink(missing_ok=True)
                raise
            print(f"wrote {file.name}: {file.stat().st_size} bytes")


if __name__ == "__main__":
    main()
