"""A `topic` line without a QoS has QoS 1, also for a bridge that has run at QoS 0 so far."""
import unittest

import system_modules  # noqa: F401
import tier
from harness import Cluster
from testlib.bridge_case import (BridgeCase, bridge, numbers, publish_all, reload, retained, status,
                                 unique)
from testlib.releases import released_daemon, upgrade
from testlib.uplink import Link

LINES = "topic out/# out", "topic in/# in"


def qos_of(node, client_id):
    rows = node.api("/api/v5/subscriptions?clientid=" + client_id)[1]["data"]
    return [row["qos"] for row in rows]


class DefaultQosTest(BridgeCase):
    def setUp(self):
        self.hub = self.start()
        self.link = self.own(Link(self.hub.mqtt))

    def await_qos(self, site, qos):
        self.await_equal(lambda: qos_of(site, "local.site") + qos_of(self.hub, "site"), [qos] * 2)

    def cut(self, site):
        self.link.cut()
        self.await_equal(lambda: status(site).get("connected"), False)

    def assert_outage_loses_nothing(self, site):
        self.await_qos(site, 1)
        self.cut(site)
        readers = []
        for source, target, topic in (site, self.hub, "out/1"), (self.hub, site, "in/1"):
            readers.append(self.client(target.mqtt))
            readers[-1].subscribe(topic, 1)
            publish_all(self.client(source.mqtt), ((topic, n) for n in numbers(50)))
        self.link.heal()
        for reader in readers:
            self.assertEqual(unique(reader.message(20).payload for _ in range(50)), numbers(50))

    def check_change_during_an_outage(self, site, change):
        self.await_qos(site, 0)
        self.cut(site)
        self.client(site.mqtt).publish("out/state", "at QoS 0", 1, retain=True)
        change()
        self.await_equal(lambda: qos_of(site, "local.site"), [1])
        self.client(site.mqtt).publish("out/later", "at QoS 1", 1, retain=True)
        self.link.heal()
        self.await_equal(lambda: retained(self.hub.mqtt, "out/#"),
                         {"out/state": b"at QoS 0", "out/later": b"at QoS 1"}, 20)
        self.assert_outage_loses_nothing(site)

    def test_both_directions_survive_an_outage(self):
        self.assert_outage_loses_nothing(self.start_bridge(self.link.port, *LINES))

    def test_a_reload_raises_the_qos_of_both_sessions(self):
        site = self.start_bridge(self.link.port, *(line + " 0" for line in LINES))
        self.check_change_during_an_outage(
            site, lambda: reload(site, bridge(self.link.port, *LINES)))

    @tier.deep_only
    def test_an_upgrade_does_the_same(self):
        cluster = Cluster(1, options=bridge(self.link.port, *LINES))
        site, = cluster.nodes
        site.program = released_daemon("0.9.0")
        self.enterContext(cluster)
        self.check_change_during_an_outage(site, lambda: upgrade(site))


if __name__ == "__main__":
    unittest.main()
