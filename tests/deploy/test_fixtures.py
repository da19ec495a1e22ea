"""Data directories and backups that earlier releases wrote (make_fixtures.py) open completely."""
import os
import subprocess
import unittest

import system_modules  # noqa: F401
import harness

import fixture_files
from testlib import releases, stored_checks, stored_state


class FixturesTest(stored_checks.Checks):
    def for_each(self, suffix, install, restored=False):
        for name, (_, level) in releases.RELEASES.items():
            with self.subTest(name):
                cluster = harness.Cluster(1, options=stored_state.OPTIONS)
                node = cluster.nodes[0]
                if level >= 3:
                    stored_state.set_clock(node, stored_state.FIXTURE_TIME + 1800)
                install(fixture_files.path_of(name, suffix), node)
                with cluster:
                    # The state also survives being written again by this version.
                    self.assertEqual(node.terminate(), 0)
                    cluster.start()
                    if restored:
                        node.unfreeze()
                    self.assert_state(node, level, restored)
                    self.assertTrue(self.get(node, "configs/durable_queues")["effective"])

    def test_data_directory(self):
        self.for_each("data.tar.xz", lambda file, node: fixture_files.unpack(file, node.dir))

    def test_backup(self):
        def restore(file, node):
            backup = fixture_files.unpack_backup(file, node)
            subprocess.run(node.command() + ["--restore", backup], check=True, timeout=60,
                           env=os.environ | node.env)
        self.for_each("backup.xz", restore, restored=True)


if __name__ == "__main__":
    unittest.main(verbosity=2)
