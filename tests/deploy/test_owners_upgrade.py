"""Owners of sessions and of delayed messages during and after an upgrade."""
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from testlib import releases
from testlib.releases import NEW_LEVEL, upgrade, wait_for_level
from testlib.stored_state import call

OLD, OLD_LEVEL = releases.release_below(3)
NOT_AUTHORIZED = 0x87
NO_MATCH = 0x10


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class OwnersUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = harness.Cluster(3)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        wait_for_level(self.nodes, OLD_LEVEL)
        self.cluster.options.append("session_owner user")
        for node in self.nodes:
            node.write_config(self.nodes)  # for its next start

    def post(self, node, name, payload, user=("admin", harness.PASSWORD)):
        body = {"topic": f"$delayed/900;id={name}/orders", "payload": payload, "qos": 1}
        return node.api("/api/v5/publish", "POST", body, user=user)[0]

    def connect(self, node, user):
        client = mqtt.Client(node.mqtt, "device", clean=False, version=5, expiry=900,
                             username=user)
        self.addCleanup(client.close)
        return client

    def assert_old_node_gets_due_messages(self, new, old):
        """The new node marks the will and the delayed message of a named user."""
        reader = mqtt.Client(old.mqtt, "reader", version=5)
        self.addCleanup(reader.close)
        self.assertEqual(reader.subscribe("due/#", 1), [1])
        writer = mqtt.Client(new.mqtt, "writer", version=5, username="a",
                             will={"topic": "due/will", "payload": "x", "qos": 1})
        self.assertEqual(writer.publish("$delayed/1/due/timer", "x", 1).reason, 0)
        writer.close()
        self.assertEqual({reader.message().topic for _ in range(2)}, {"due/will", "due/timer"})

    def test_owners_hold_through_the_upgrade(self):
        first, _, last = self.nodes
        self.connect(last, "a").disconnect()
        anonymous = mqtt.Client(last.mqtt, "anonymous", version=5)
        anonymous.publish("$delayed/900;id=of-client/orders", "x", 1)
        for name in ("old", "replaced", "crossing"):
            self.assertEqual(self.post(last, name, "x"), 200)

        upgrade(first)
        self.assertEqual(self.connect(first, "b").connack.reason, NOT_AUTHORIZED)
        self.assertTrue(self.connect(first, "a").connack.present)
        self.assert_old_node_gets_due_messages(first, last)
        self.assertEqual(self.post(first, "crossing", ""), 200)
        for name in ("mixed", "crossing"):
            self.assertEqual(self.post(first, name, "x"), 200)
        self.assertEqual(self.post(last, "crossing", ""), 200)
        call(first, "POST", "api_key", {"name": "brief"})
        call(first, "DELETE", "api_key/brief")
        self.assertEqual(call(last, "GET", "api_key"), [])

        upgrade(*self.nodes[1:])
        wait_for_level(self.nodes, NEW_LEVEL)
        self.assertEqual(self.connect(last, "b").connack.reason, NOT_AUTHORIZED)
        anonymous = mqtt.Client(last.mqtt, "anonymous", version=5)
        for name, reason in (("old", NO_MATCH), ("mixed", NO_MATCH), ("of-client", 0)):
            answer = anonymous.publish(f"$delayed/0;id={name}/orders", "", 1)
            self.assertEqual(answer.reason, reason, name)
        key = call(last, "POST", "api_key", {"name": "shop", "role": "publisher"})
        self.assertEqual(self.post(last, "mixed", "", ("shop", key["api_secret"])), 202)
        self.assertEqual(self.post(last, "replaced", "y"), 200)
        for name in ("old", "mixed", "replaced"):
            self.assertEqual(self.post(last, name, ""), 200, name)
        self.assertEqual(call(last, "GET", "mqtt/delayed/messages")["data"], [])


if __name__ == "__main__":
    unittest.main()
