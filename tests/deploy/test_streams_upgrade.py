"""Streams and the history begin when the last node is upgraded, and no old node sees them."""
import unittest

import system_modules  # noqa: F401
import harness

import tier
from testlib import releases, stored_state
from testlib.releases import NEW_LEVEL, upgrade, wait_for_level
from testlib.stored_state import call

OLD, OLD_LEVEL = releases.release_below(3)
STREAM = {"name": "orders", "topic_filter": "orders/#"}
REPLAY = "$stream/orders;offset=earliest"
QUEUE = "$share/closers/close"
PATIENCE_S = 60


@tier.deep_only
@unittest.skipUnless(OLD, "the previous release is not in the git history")
class StreamsUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = harness.Cluster(3)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        wait_for_level(self.nodes, OLD_LEVEL)

    def connect(self, node, client_id):
        client = stored_state.persistent(node, client_id, timeout=PATIENCE_S)
        self.addCleanup(client.close)
        return client

    def assert_needs_level(self, node, *request):
        status, body = node.api(*request)
        self.assertGreaterEqual(status, 400, body)
        self.assertIn("feature level 3", body["message"])

    def assert_history(self, name, outcomes):
        def recorded(node):
            rows = call(node, "GET", "history?delayed_id=" + name)["data"]
            return [row["outcome"] for row in rows]

        for node in self.nodes:
            harness.wait_until(lambda n=node: len(recorded(n)) >= len(outcomes), PATIENCE_S, name)
            self.assertEqual(recorded(node), outcomes)

    def test_streams_and_history_begin_with_level_3(self):
        first, _, last = self.nodes
        for client_id, subscription in ("early", REPLAY), ("absent", "$share/g/$stream/orders"):
            client = self.connect(last, client_id)
            self.assertEqual(client.subscribe(subscription, qos=1), [1])
            client.disconnect()
        stored_state.publish_all(last, "$delayed/900;id=old/close", [b"old"])

        upgrade(first)
        self.assert_needs_level(first, "/api/v5/streams", "POST", STREAM)
        self.assert_needs_level(first, "/api/v5/" + stored_state.group_path(QUEUE), "PUT",
                                {"history": True})
        worker = self.connect(first, "worker")
        self.assertEqual(worker.subscribe([REPLAY, QUEUE], qos=1), [0x83, 1])
        stored_state.publish_all(first, "$delayed/1;id=mixed/close", [b"mixed"])
        self.assertEqual(worker.message().payload, b"mixed")
        worker.disconnect()
        self.assertTrue(all(node.alive() for node in self.nodes))

        upgrade(*self.nodes[1:])
        wait_for_level(self.nodes, NEW_LEVEL)
        call(last, "POST", "streams", STREAM)
        orders = stored_state.payloads(b"order")
        stored_state.publish_all(first, "orders/1", orders)
        early = self.connect(first, "early")
        self.assertEqual(early.subscribe(REPLAY, qos=1), [1])
        self.assertEqual([early.message().payload for _ in orders], orders)

        # The group is older than streams, and has no position until a member subscribes again.
        member = self.connect(last, "member")
        self.assertEqual(member.subscribe("$share/g/" + REPLAY, qos=1), [1])
        self.assertEqual([member.message().payload for _ in orders], orders)

        worker = self.connect(last, "worker")
        stored_state.publish_all(last, "$delayed/1;id=old/close", [b"new"])
        while worker.message().payload != b"new":
            pass  # the earlier job may be repeated
        self.assert_history("old", ["replaced", "fired", "acknowledged"])
        self.assertEqual(call(last, "GET", "history?delayed_id=mixed&outcome=fired")["data"], [])


if __name__ == "__main__":
    unittest.main()
