"""The time-outs and keys of a release get the newer rules once the last node is upgraded."""
import time
import unittest

import system_modules  # noqa: F401
import harness
import mqtt

import tier
from testlib import releases, stored_state
from testlib.releases import NEW_LEVEL, upgrade, wait_for_level

OLD, OLD_LEVEL = releases.release_below(4)
WITHOUT_REUSE, WITHOUT_REUSE_LEVEL = releases.release_below(5)
NAMES = "/api/v5/mqtt/delayed/names/"


@tier.deep_only
class NamesUpgradeTest(unittest.TestCase):
    def post(self, node, topic, **fields):
        return node.api("/api/v5/publish", "POST", {"topic": topic, "payload": "x", **fields})

    def publish(self, node, topic, payload="x"):
        client = mqtt.Client(node.mqtt, version=5)
        self.addCleanup(client.close)
        return client.publish(topic, payload, 1).reason

    @unittest.skipUnless(WITHOUT_REUSE and WITHOUT_REUSE_LEVEL == 4, "0.4.0 is not available")
    def test_an_old_settlement_and_the_defaults_across_the_upgrade(self):
        cluster = harness.Cluster(3, options=["duplicate_window 1", "memory_limit 1000MiB"])
        first, *others = cluster.nodes
        for node in cluster.nodes:
            node.program = WITHOUT_REUSE
        self.enterContext(cluster)
        wait_for_level(cluster.nodes, WITHOUT_REUSE_LEVEL)
        queue = "/api/v5/shared_groups/%24queue%2Ft"
        first.api(queue, "PUT", {"declared": True, "retry_max_s": 1})

        def pay(month):
            self.post(first, "$delayed/900;id=plan;once=false/t")
            return self.post(first, "t", dedup_id=month, delayed_cancel="plan")[1]

        def await_defaults(attempts, names):
            def holds():
                row = first.api("/api/v5/nodes")[1][0]
                policy = first.api(queue)[1].get("policy", {})
                return (policy.get("max_deliveries"), row.get("ended_names_limit"),
                        row.get("dedup_keys")) == (attempts, names, 0)
            harness.wait_until(holds, 30, f"{attempts} attempts, {names} names and no keys")

        self.assertIn("id", pay("january"))
        upgrade(first)
        await_defaults(10, 1_000_000)
        upgrade(*others)
        wait_for_level(cluster.nodes, NEW_LEVEL)
        await_defaults(541, 1_638_400)
        self.assertEqual(pay("january"), {"duplicate": True, "timeout_pending": True})
        self.assertIn("id", pay("february"))

    @unittest.skipUnless(OLD and OLD_LEVEL == 3, "release 0.3.0 is not available")
    def test_names_across_the_upgrade(self):
        cluster = harness.Cluster(3, options=["mount_point site/"])
        first, *others = cluster.nodes
        for node in cluster.nodes:
            node.program = OLD
        self.enterContext(cluster)
        wait_for_level(cluster.nodes, OLD_LEVEL)
        upgrade(first)
        schedule = f"$delayed/{int(time.time()) + 900};id=order/t"
        self.assertEqual(self.post(first, schedule, dedup_id="k")[0], 200)
        self.assertEqual(self.publish(first, "$dedup/k/$delayed/900;id=mounted/t"), 0)
        self.assertEqual(self.publish(first, "$delayed/900;id=early;once/t"), 0x97)
        for status, body in (self.post(first, "$delayed/900;id=early;once/t"),
                             first.api(NAMES + "early", "PUT",
                                       {"topic": "t", "payload": "x", "delay_s": 9, "once": True})):
            self.assertEqual(status, 503)
            self.assertIn("level 4", body["message"])
        self.assertGreaterEqual(first.api("/api/v5/tenants/shop", "PUT", {})[0], 400)
        for node in others:
            self.assertEqual(node.api(NAMES + "order")[0], 200)
            upgrade(node)
        wait_for_level(cluster.nodes, NEW_LEVEL)

        self.assertIn("duplicate", self.post(first, schedule, dedup_id="k")[1])
        self.assertNotIn("duplicate",
                         self.post(first, "t", dedup_id="k", delayed_cancel="order")[1])
        self.assertEqual(self.publish(first, "$delayed/0;id=mounted/t", ""), 0)
        self.assertEqual(self.publish(first, "$delayed/900;id=mounted;once/t"), 0)
        stored_state.control(first, "config", "set", "duplicate_window=1")
        harness.wait_until(lambda: first.api("/api/v5/nodes")[1][0]["dedup_keys"] == 0, 30,
                           "the keys expire")
        self.assertIn("duplicate", self.post(first, "t", dedup_id="k", delayed_cancel="order")[1])
        self.assertIn("duplicate", self.post(first, schedule, dedup_id="k")[1])
        self.assertEqual(first.api("/api/v5/mqtt/delayed")[1]["count"], 0)


if __name__ == "__main__":
    unittest.main()
