"""A base class for tests on nodes that have the bugs of planted_apply.c."""
import pathlib
import resource
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import AVOCETD, Cluster, is_sanitized

PLANTED = pathlib.Path(AVOCETD).resolve().with_name("planted_avocetd")
QUEUE = "$queue/jobs"
JOBS = [b"job %d" % n for n in range(40)]


@unittest.skipUnless(PLANTED.exists(), "this build has no planted_avocetd")
class PlantedCase(unittest.TestCase):
    def start(self, count, *options):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        self.cluster = Cluster(count, options=options)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.program = str(PLANTED)
            if is_sanitized():
                node.env.update(ASAN_OPTIONS="handle_segv=0", TSAN_OPTIONS="handle_segv=0")
        self.enterContext(self.cluster)
        ctl(self.nodes[0], "groups", "set", QUEUE, "declared=true")

    def assert_jobs(self, node, expected):
        worker = mqtt.Client(node.mqtt, timeout=30)
        worker.subscribe(QUEUE, 1)
        self.assertEqual([worker.message().payload for _ in expected], expected)
        self.assertIsNone(worker.receive(0.3))
        worker.disconnect()
