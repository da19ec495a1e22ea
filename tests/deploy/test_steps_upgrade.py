"""Steps are refused by name until the last node is upgraded, and no old node sees one."""
import socket
import unittest

import system_modules  # noqa: F401
import harness
import mqtt

import tier
from testlib import releases, stored_state
from testlib.releases import NEW_LEVEL, upgrade, wait_for_level

OLD, OLD_LEVEL = releases.release_below(3)
KEY = b"\x26" + mqtt.text("dedup-id") + mqtt.text("k")
NO_MATCH, RETRY_LATER = 0x10, 0x97


@tier.deep_only
@unittest.skipUnless(OLD, "the previous release is not in the git history")
class StepsUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = harness.Cluster(3)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        wait_for_level(self.nodes, OLD_LEVEL)

    def connect(self, node):
        client = mqtt.Client(node.mqtt, "shop", clean=False, version=5, expiry=900)
        self.addCleanup(client.close)
        return client

    def post(self, node, **fields):
        return node.api("/api/v5/publish", "POST", {"topic": "t", "payload": "x", **fields})

    @unittest.skipIf(OLD_LEVEL < 2, "this release has no sinks")
    def test_a_repeat_for_a_sink_stops_no_old_node(self):
        """At level 3, a message for a sink names its publisher."""
        first, _, last = self.nodes
        service = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        stored_state.control(last, "sinks", "set", "export", "type=http", "filter=t",
                             f"url=http://127.0.0.1:{service.getsockname()[1]}/")
        before = self.connect(last)
        before.publish("t", "x", 2, wait=False, id=9, properties=KEY)
        self.assertEqual(before.expect(mqtt.PUBREC).reason, 0)
        before.close()

        upgrade(first)
        repeat = self.connect(first).publish("t", "x", 2, id=9, dup=True, properties=KEY)
        self.assertEqual((repeat.kind, repeat.reason), (mqtt.PUBCOMP, 0))
        for node in self.nodes:
            self.assertEqual(self.post(node, qos=1)[0], 200)

    def test_steps_begin_with_level_3(self):
        first, _, last = self.nodes
        self.assertEqual(self.post(last, topic="$delayed/900;id=order/t")[0], 200)
        before = self.connect(last)
        before.publish("t", "x", 2, wait=False, id=9, properties=KEY)
        self.assertEqual(before.expect(mqtt.PUBREC).reason, NO_MATCH)
        before.close()

        upgrade(first)
        client = self.connect(first)
        repeat = client.publish("t", "x", 2, id=9, dup=True, properties=KEY)
        self.assertEqual((repeat.kind, repeat.reason), (mqtt.PUBCOMP, 0))
        answer = client.publish("t", "x", 1, properties=KEY)
        self.assertEqual(answer.reason, RETRY_LATER)
        self.assertIn(b"feature level 3", answer.body)
        self.assertEqual(client.publish("t", "x", 1, retain=True).reason, NO_MATCH)
        status, body = self.post(first, dedup_id="k")
        self.assertEqual(status, 503)
        self.assertIn("feature level 3", body["message"])
        self.assertTrue(all(node.alive() for node in self.nodes))

        upgrade(*self.nodes[1:])
        wait_for_level(self.nodes, NEW_LEVEL)
        client = self.connect(last)
        self.assertEqual([client.publish("t", "x", 1, properties=KEY).reason for _ in range(2)],
                         [NO_MATCH, 0])
        self.assertEqual([self.post(first, dedup_id=key, delayed_cancel="order")[0]
                          for key in "aab"], [202, 200, 409])


if __name__ == "__main__":
    unittest.main()
