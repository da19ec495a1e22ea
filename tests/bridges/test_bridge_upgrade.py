"""What the bridges of version 0.4.0 have left in a cluster."""
import unittest

import system_modules  # noqa: F401
import tier
from harness import Cluster
from testlib.bridge_case import BridgeCase, bridge, numbers, publish_all, unique
from testlib.releases import released_daemon, upgrade
from testlib.uplink import ScriptedBroker


@tier.deep_only
class UpgradeTest(BridgeCase):
    def test_the_backlog_is_sent_and_a_removed_bridge_stops_collecting(self):
        remote = self.own(ScriptedBroker())
        kept = bridge(remote.port, "topic a/# out 1")
        cluster = Cluster(3, options=[*kept, "connection old", f"address 127.0.0.1:{remote.port}",
                                      "remote_clientid old", "topic b out 1"])
        for node in cluster.nodes:
            node.program = released_daemon("0.4.0")
            self.assertTrue(node.program)
        first = self.enterContext(cluster).nodes[0]
        here = self.client(first.mqtt)
        here.publish("a/state", "sent once", retain=True)
        self.await_equal(lambda: remote.payloads("a/state"), [b"sent once"])
        remote.cut()
        publish_all(here, ((topic, p) for p in numbers(500) for topic in ("a/t", "b")))

        def filters():
            return sorted(row["topic"] for row in first.api("/api/v5/subscriptions")[1]["data"])
        cluster.options = kept
        for node in cluster.nodes:
            self.await_equal(filters, ["a/#", "b"])
            node.write_config(cluster.nodes)
            upgrade(node)
        self.await_equal(filters, ["a/#"])
        alarm = self.await_alarm(first, "bridge_removed/local.old")
        self.assertIn("500 messages", alarm["message"])
        remote.heal()
        self.await_equal(lambda: unique(remote.payloads("a/t")), numbers(500))
        self.assertEqual(remote.payloads("a/state"), [b"sent once"])


if __name__ == "__main__":
    unittest.main()
