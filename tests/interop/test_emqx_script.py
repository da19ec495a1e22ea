#!/usr/bin/env python3
"""A script that was written for EMQX runs against three nodes as it is."""
import pathlib
import subprocess
import sys
import unittest

from interop import Cluster, mqtt

SCRIPT = pathlib.Path(__file__).with_name("emqx_script.py")


class ScriptTest(unittest.TestCase):
    def test_it_runs_unchanged(self):
        with Cluster(3) as cluster:
            a, b, c = cluster.nodes
            there = [mqtt.Client(n.mqtt, "script-%d" % i, version=5)
                     for i, n in enumerate((a, b, c, b, c), 1)]
            status, key = a.api("/api/v5/api_key", "POST", {
                "name": "script", "desc": "", "enable": True,
                "expired_at": "2099-01-01T00:00:00Z"})
            self.assertEqual(status, 200, key)
            r = subprocess.run(
                [sys.executable, SCRIPT, "http://127.0.0.1:%d" % b.http,
                 key["api_key"], key["api_secret"], "script-"],
                capture_output=True, text=True, timeout=60)
            self.assertEqual((r.returncode, r.stdout), (0, "done\n"), r.stderr)
            there[0].ping()
            there[4].ping()


if __name__ == "__main__":
    unittest.main(verbosity=2)
