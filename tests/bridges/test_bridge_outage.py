"""The bridge of 0.4.0 drops its flag if a broker closes without a CONNACK, and then gets its own
messages back."""
import time
import unittest

import system_modules  # noqa: F401
import tier
from harness import Cluster
from testlib.bridge_case import BridgeCase, bridge, numbers, publish_all
from testlib.releases import released_daemon


@tier.deep_only
class ReleasedBridgeTest(BridgeCase):
    def start_site(self, hub, name, *lines):
        site = Cluster(1, options=bridge(hub.mqtt, f"topic {name}/# both 1",
                                         "remote_clientid " + name, *lines))
        site.nodes[0].program = released_daemon("0.4.0")
        self.assertTrue(site.nodes[0].program, "the Git history lacks 0.4.0")
        return self.enterContext(site).nodes[0]

    def assert_no_duplicates(self, hub, sites):
        for node in hub.cluster.nodes:
            node.wait_serving(60)
        for name, site in sites.items():
            readers = [self.client(node.mqtt) for node in (hub, site)]
            for reader in readers:
                reader.subscribe(name + "/data", 1)
            self.await_round_trip(hub, site, name)
            publish_all(self.client(site.mqtt), ((name + "/data", n) for n in numbers(20)))
            for reader in readers:
                self.assertEqual([reader.message().payload for _ in range(20)], numbers(20))
            for reader in readers:
                self.assertIsNone(reader.message(1))

    def await_round_trip(self, hub, site, name):
        for source, target in (site, hub), (hub, site):
            sender, reader = self.client(source.mqtt), self.client(target.mqtt)
            topic = f"{name}/{source.mqtt}"
            reader.subscribe(topic)
            self.await_equal(lambda: bool(sender.publish(topic, "", 1) and reader.message(1)), True)

    def test_nothing_arrives_twice_after_outages_of_the_remote_cluster(self):
        hub, *others = self.enterContext(Cluster(3)).nodes
        sites = {"kept": self.start_site(hub, "kept"),
                 "clean": self.start_site(hub, "clean", "cleansession true")}
        self.assert_no_duplicates(hub, sites)
        for restarts, seconds in (False, 20), (True, 8):
            for node in others:
                node.kill()
            if restarts:
                hub.kill()
                hub.start()
            time.sleep(seconds)
            for node in others:
                node.start()
            self.assert_no_duplicates(hub, sites)


if __name__ == "__main__":
    unittest.main()
