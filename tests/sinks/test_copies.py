"""The failing messages of sinks, their publishers and presence events survive a backup, a snapshot
and a salvage."""
import collections
import json
import pathlib
import shutil
import unittest

import system_modules  # noqa: F401
from driver import PATIENCE_S  # which also makes tests/system importable
import mqtt
import tier
from consumers import publish_all
from ctl import ctl
from harness import Cluster, wait_until
from test_recovery import offline
from test_salvage import ONE_BIT, SMALL_HEADS, STATE, SalvageCase, damage, path, without
from test_sinks import wait_for_status
from testlib.http_service import Service

PAYLOADS = {name: [f"<{name} message {n:03} with its end>" for n in range(60)]
            for name in ("unordered", "ordered")}


@tier.deep_only
class CopyTest(SalvageCase):
    def setUp(self):
        self.is_repaired = False
        self.arrived = collections.defaultdict(list)
        self.service = self.enterContext(Service(self.answer))

    def answer(self, request):
        client, payload = json.loads(request.body)["message"]
        if payload != "good" and not self.is_repaired:
            return 500
        if payload != "good":
            self.arrived[request.path[1:]].append((client, payload))
        return 200

    def call(self, node, method, route, body=None):
        status, answer = node.api("/api/v5/sinks/" + route, method, body, timeout=PATIENCE_S)
        self.assertEqual(status, 200, answer)

    def create(self, node, name, value="${payload}", **settings):
        self.call(node, "PUT", name, {
            "type": "http", "url": f"{self.service.url}/{name}", "retry_max_ms": 500,
            "body": {"message": ["${clientid}", value]}, **settings})

    def fill(self, node):
        """A good message gets past the failing ones only if those are in side lanes."""
        for name, payloads in PAYLOADS.items():
            self.create(node, name, filter=name + "/#", ordered=name == "ordered")
            publish_all(node.mqtt, "device", name + "/bad", payloads)
            publish_all(node.mqtt, "device", name + "/good", ["good"])
            wait_for_status(node, name, delivered=1, backlog=len(payloads))
            self.call(node, "POST", name + "/pause")
        self.create(node, "presence", "${payload.event}", filter="$events/#", paused=True)
        self.addCleanup(mqtt.Client(node.mqtt, "online").close)

    def expect_all(self, node, lost=()):
        self.is_repaired = True
        for name in (*PAYLOADS, "presence"):
            self.call(node, "POST", name + "/resume")
        wait_until(lambda: len(self.arrived["presence"]) >= 2, PATIENCE_S, "both events")
        self.assertEqual(self.arrived["presence"],
                         [("online", "client.connected"), ("online", "client.disconnected")])
        for name, check in ("unordered", self.assertCountEqual), ("ordered", self.assertEqual):
            wait_for_status(node, name, backlog=0, state="running")
            check(self.arrived[name], [("device", p) for p in without(PAYLOADS[name], *lost)])
        self.assert_no_backlog(node)

    def test_a_backup(self):
        node = self.start(SMALL_HEADS)
        self.fill(node)
        file = pathlib.Path(node.dir, "backup")
        ctl(node, "backup", file)
        node.kill()
        shutil.rmtree(path(node, ""))
        offline(node, "restore", file)
        node.start()
        node.unfreeze()
        self.expect_all(node)

    def test_a_snapshot(self):
        cluster = self.enterContext(Cluster(3, options=SMALL_HEADS))
        node = cluster.followers()[0]
        wait_until(lambda: node.api("/api/v5/cluster")[1]["level"] >= 3, PATIENCE_S, "level 3")
        self.fill(node)
        node.kill()
        shutil.rmtree(path(node, ""))  # a member with an empty disk gets a snapshot
        node.start()
        node.wait_serving(PATIENCE_S)

        def leads():
            cluster.leader().api("/api/v5/cluster/transfer", "POST", {"id": node.number})
            return cluster.leader() is node
        wait_until(leads, PATIENCE_S, "the node is the leader")
        self.expect_all(node)

    def test_a_salvage(self):
        node = self.start(SMALL_HEADS)
        self.fill(node)
        self.assertEqual(node.terminate(), 0)
        lost = [payloads[40] for payloads in PAYLOADS.values()]
        for text in lost:
            damage(node, STATE, text.encode(), ONE_BIT, offset=len(text) - 1)
        self.assert_losses(self.salvage(node), *(f"1 message of group $share/$sink.{name}/{name}/#"
                                                 for name in PAYLOADS))
        self.expect_all(node, lost)


if __name__ == "__main__":
    unittest.main()
