"""A rolling upgrade under payments gives every order one outcome."""
import unittest

import system_modules  # noqa: F401
import harness

import tier
from testlib import releases
from testlib.payments import Payments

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


if __name__ == "__main__":
    unittest.main()
