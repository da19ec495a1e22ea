"""A rolling upgrade under payments gives every order one outcome."""
import unittest

import system_modules  # noqa: F401
import harness

import mqtt
import tier
from ctl import ctl
from testlib import releases
from testlib.payments import Payments
from testlib.step_case import step

OLD = releases.released_daemon()


@tier.deep_only
@unittest.skipUnless(OLD, "the previous release is not in the git history")
class PaymentsUpgradeTest(unittest.TestCase):
    def test_every_order_has_one_outcome(self):
        cluster = harness.Cluster(3, options=["duplicate_window 1"])
        for node in cluster.nodes:
            node.program = OLD
        self.enterContext(cluster)
        releases.wait_for_level(cluster.nodes, releases.RELEASES[releases.PREVIOUS_RELEASE].level)
        with Payments(cluster.nodes) as payments:
            for node in cluster.nodes:
                payments.await_late_answers()
                releases.upgrade(node)
            releases.wait_for_level(cluster.nodes, releases.NEW_LEVEL)
            payments.await_late_answers()
        for node in cluster.nodes:
            payments.check(node)


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class OperatorTest(unittest.TestCase):
    def test_an_order_that_was_paid_before_the_upgrade_is_not_set_again(self):
        cluster = harness.Cluster(1, options=[f"cluster_feature_level {releases.OLD_LEVEL}"])
        node, = cluster.nodes
        node.program = OLD
        self.enterContext(cluster)
        shop = mqtt.Client(node.mqtt, username="shop", password="secret", version=5)
        self.addCleanup(shop.close)
        for name in "paid", "open":
            step(shop, f"$delayed/900;id={name};once/close")
        self.assertLess(step(shop, "paid", delayed_cancel="paid", dedup_id="1").reason, 0x80)
        for level, outcome in (releases.OLD_LEVEL, "cancelled"), (releases.NEW_LEVEL, "settled"):
            cluster.options = [f"cluster_feature_level {level}"]
            node.write_config(cluster.nodes)
            releases.upgrade(node)
            releases.wait_for_level([node], level)
            for name in "paid", "open":
                answer = ctl(node, "timeouts", "set", name, "close", "x", "15m", code=1)
                self.assertIn("nothing was set", answer.stderr)
            records = node.api("/api/v5/history?delayed_id=paid")[1]["data"]
            self.assertEqual([row["outcome"] for row in records], ["scheduled", outcome])


if __name__ == "__main__":
    unittest.main()
