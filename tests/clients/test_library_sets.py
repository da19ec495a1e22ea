"""Job sets through each library.

A program gets a URL and a topic. It runs some sets, and prints one line for each result. With the
further argument "old", it only tries each call once.
"""
import re
import subprocess
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from ctl import ctl
from testlib import libraries, releases
from testlib.library_case import PATIENCE_S, LibraryCase

EXPECTED = """\
bad item: error
progress: running 3 0
other order: error
repeat: pending
follow-up: finished 3000 2999 1 0
ran once: 3000
after the end: finished 2999
other size: error
short: error
cancel: cancelled
follow-up: cancelled 5 0 0 5
after cancel: cancelled
no group: error
bad first item: error none
short: error
follow-up: deadline 5 0 0 0
after the deadline: error
"""


class Sets:
    def test_a_set_is_resumed_counted_and_cancelled(self):
        self.group(declared=True)
        with libraries.start(libraries.ROOT / "tests/clients" / self.program,
                             *libraries.urls(self.node), self.topic,
                             stderr=subprocess.PIPE) as run:
            try:
                output, log = run.communicate(timeout=PATIENCE_S)
                self.assertEqual(output, EXPECTED, log)
                self.assertIn("the job set one has already ended (finished)", log)
            finally:
                run.kill()
        self.assertEqual(run.returncode, 0)

    def test_a_node_without_job_sets_refuses_each_call(self):
        cluster = harness.Cluster(1)
        node, = cluster.nodes
        node.program = releases.released_daemon("0.9.0")
        if not node.program:
            self.skipTest("0.9.0 is not in the git history")
        self.enterContext(cluster)
        consumer = mqtt.Client(node.mqtt, timeout=PATIENCE_S)
        self.addCleanup(consumer.close)
        consumer.subscribe("$queue/#", 1)
        with libraries.start(libraries.ROOT / "tests/clients" / self.program,
                             *libraries.urls(node), self.topic, "old") as run:
            try:
                self.assertEqual(run.communicate(timeout=PATIENCE_S)[0],
                                 "read: error\nopen: error\n")
            finally:
                run.kill()
        self.assertIsNone(consumer.message(0.2))
        self.assertEqual(node.api("/api/v5/mqtt/delayed")[1]["count"], 0)


class GuideTest(LibraryCase):
    def test_the_example(self):
        guide = (libraries.ROOT / "docs/guides/job-sets.md").read_text()
        blocks = dict(re.findall(r"```(\w+)\n(.*?)```", guide, re.S))
        example = libraries.ROOT / "deploy/examples/price_change.py"
        self.assertIn(blocks["python"], example.read_text())
        self.assertLessEqual(len(example.read_text().splitlines()), 40)
        for line in blocks["sh"].splitlines()[:-1]:
            ctl(self.node, *line.replace("'", "").split()[1:])
        for expected in blocks["text"], "":  # A second run repeats nothing.
            with libraries.start(example, *libraries.urls(self.node)) as run:
                try:
                    self.assertEqual(run.communicate(timeout=PATIENCE_S)[0], expected)
                finally:
                    run.kill()
            self.assertEqual(run.returncode, 0)


class NodeTest(Sets, LibraryCase):
    program = "sets.js"


class PythonTest(Sets, LibraryCase):
    program = "sets.py"


if __name__ == "__main__":
    unittest.main()
