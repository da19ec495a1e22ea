"""Waiting messages keep their ids in an upgrade, and an older sink library still works."""
import json
import pathlib
import shutil
import unittest

import system_modules  # noqa: F401
import harness

import tier
from webserver import WebServer
from testlib import releases, stored_state
from testlib.releases import NEW_LEVEL, level
from testlib.stored_state import call

OLD, _ = releases.release_below(4)
PATIENCE_S = 60


@tier.deep_only
@unittest.skipUnless(OLD, "the previous release is not in the git history")
class SinksUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.status, self.seen = 500, set()
        service = WebServer(self.answer)
        self.addCleanup(service.stop)
        cluster = harness.Cluster(1)
        self.node, = cluster.nodes
        self.node.program = OLD
        self.enterContext(cluster)
        harness.wait_until(lambda: level(self.node) == 3, PATIENCE_S, "level 3")
        call(self.node, "POST", "streams", {"name": "s", "topic_filter": "t/#"})
        self.sinks = {"direct": "t/#", "reader": "$stream/s"}
        for name, topics in self.sinks.items():
            call(self.node, "PUT", "sinks/" + name, {
                "type": "http", "filter": topics, "url": service.url("/" + name),
                "retry_min_ms": 50, "retry_max_ms": 200})

    def answer(self, request):
        message = json.loads(request.body)
        self.seen.add((request.path, message["topic"], message["id"], message["published_at"]))
        return self.status, b""

    def expect_the_same_ids(self, program):
        client = stored_state.persistent(self.node, "c", timeout=PATIENCE_S)
        for topic, qos in ("t/0", 0), ("t/1", 1), ("$delayed/1/t/timer", 1):
            client.publish(topic, "x", qos)
        client.disconnect()
        harness.wait_until(lambda: len(self.seen) == 6, PATIENCE_S, "an attempt at each")
        self.assertEqual(self.node.terminate(PATIENCE_S), 0)
        before, self.seen = self.seen, set()
        self.node.program = program
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        harness.wait_until(lambda: level(self.node) == NEW_LEVEL, PATIENCE_S, "the new level")
        self.status = 200
        harness.wait_until(
            lambda: all(call(self.node, "GET", "sinks/" + name)["status"]["delivered"] == 3
                        for name in self.sinks), PATIENCE_S, "the deliveries")
        self.assertEqual(self.seen, before)

    def test_waiting_messages_keep_their_ids(self):
        self.expect_the_same_ids(None)

    def test_a_library_of_interface_2(self):
        prefix = pathlib.Path(self.node.dir, "prefix")
        (prefix / "bin").mkdir(parents=True)
        for daemon in (harness.AVOCETD, OLD):  # this build's libraft, and the old sinks
            shutil.copytree(pathlib.Path(daemon).resolve().parents[1] / "lib", prefix / "lib",
                            dirs_exist_ok=True)
        self.expect_the_same_ids(shutil.copy(harness.AVOCETD, prefix / "bin"))


if __name__ == "__main__":
    unittest.main()
