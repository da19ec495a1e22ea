"""Retained values converge after conflicting changes, and at a new destination."""
import time
import unittest

import system_modules  # noqa: F401
import tier
from testlib.bridge_case import (V5, BridgeCase, bridge, numbers, publish_all, reload, retained,
                                 status)
from testlib.uplink import Link


class ConflictCase(BridgeCase):
    def connect(self, *lines, round_trip_s=0.02, bits_per_s=None, hub=()):
        self.hub = self.start(*hub)
        self.link = self.own(Link(self.hub.mqtt, round_trip_s, bits_per_s))
        self.node = self.start_bridge(self.link.port, "topic # both 1 v/ site/v/", *lines)
        self.here, self.there = self.client(self.node.mqtt), self.client(self.hub.mqtt)

    def write_both(self, name, here="here", there="there"):
        self.here.publish("v/" + name, here, 1, retain=True)
        self.there.publish("site/v/" + name, there, 1, retain=True)

    def differences(self):
        local = {("site/" + topic, value) for topic, value in retained(self.node.mqtt).items()}
        return local ^ set(retained(self.hub.mqtt).items())


class ConflictTest(ConflictCase):
    def check_outage(self, *lines, outgoing=0, incoming=0):
        self.connect(*lines, hub=["max_inflight_messages 20"])
        self.link.cut()
        self.await_status(self.node, connected=False)
        publish_all(self.here, (("v/event", p) for p in numbers(outgoing)))
        publish_all(self.there, (("site/v/event", p) for p in numbers(incoming)))
        self.write_both("a", "older", "oldest")
        self.write_both("a")
        self.write_both("b", here="")
        self.write_both("c", there="")
        self.link.heal()
        self.await_status(self.node, connected=True, backlog=0)
        self.await_equal(lambda: status(self.node)["received"] >= incoming + 4, True)
        self.await_equal(self.differences, set(), 20)
        self.assertIn(retained(self.node.mqtt)["v/a"], (b"here", b"there"))

    def test_changes_on_both_brokers_during_an_outage(self):
        self.check_outage(V5)

    @tier.deep_only
    def test_the_local_change_follows_a_backlog(self):
        self.check_outage(V5, outgoing=2000)

    @tier.deep_only
    def test_the_remote_change_follows_a_backlog(self):
        self.check_outage(incoming=900)

    @tier.deep_only
    def test_changes_that_cross_on_a_working_link(self):
        self.connect(V5, round_trip_s=1)
        time.sleep(4)  # the bridge has caught up
        self.write_both("a")
        self.await_status(self.node, backlog=0)
        self.await_equal(self.differences, set(), 20)

    @tier.deep_only
    def test_incoming_messages_without_a_pause_only_delay_the_repair(self):
        def differences_under_load():
            self.there.publish("site/v/event", "tick", 1)
            return self.differences()
        self.connect(V5, round_trip_s=0.5)
        self.link.cut()
        self.await_status(self.node, connected=False)
        self.write_both("a")
        self.link.heal()
        self.await_status(self.node, connected=True, backlog=0)
        self.await_equal(differences_under_load, set(), 90)

    @tier.deep_only
    def test_simultaneous_changes_on_a_fast_link(self):
        self.connect(V5, round_trip_s=0)
        time.sleep(4)  # the bridge has caught up
        for i in range(300):
            self.there.publish(f"site/v/{i}", "there", 1, retain=True, wait=False)
            self.here.publish(f"v/{i}", "here", 1, retain=True)
        self.await_status(self.node, backlog=0)
        self.await_equal(self.differences, set(), 20)

    def test_the_remote_change_waits_behind_a_burst(self):
        self.connect(V5, round_trip_s=0.1, hub=["max_inflight_messages 20"])
        time.sleep(4)  # the bridge has caught up
        publish_all(self.there, (("site/v/event", p) for p in numbers(200)))
        self.there.publish("site/v/a", "there", 1, retain=True)
        self.here.publish("v/a", "here", 1, retain=True)
        self.await_equal(lambda: status(self.node)["received"] > 200, True)
        self.await_status(self.node, backlog=0)
        self.await_equal(self.differences, set(), 20)

    def test_the_hub_stalls_during_a_burst(self):
        """One local change is acknowledged before the stall, and one after it."""
        self.connect(V5, round_trip_s=0.2, hub=["max_inflight_messages 20"])
        time.sleep(4)  # the bridge has caught up
        publish_all(self.there, (("site/v/event", p) for p in numbers(300)))
        self.there.publish("site/v/b", "there", 1, retain=True)
        self.write_both("a")
        self.await_status(self.node, sent=1)
        self.hub.pause()
        self.assertLess(status(self.node)["received"], 300)
        time.sleep(4)
        self.here.publish("v/b", "here", 1, retain=True)
        time.sleep(4)
        self.hub.resume()
        self.await_equal(lambda: status(self.node)["received"] >= 302, True)
        self.await_status(self.node, backlog=0)
        self.await_equal(self.differences, set(), 20)

    @tier.deep_only
    def test_changes_in_turn_are_not_repeated(self):
        self.connect(V5)
        # Later, such quick changes count as crossed. So they must begin while the bridge catches
        # up, and not after the set-up, which takes seconds on a busy machine.
        self.link.cut()
        self.await_status(self.node, connected=False)
        self.link.heal()
        self.await_status(self.node, connected=True)
        for i in range(1, 6):
            self.here.publish("v/a", f"here {i}", 1, retain=True)
            self.await_status(self.node, sent=i)
            self.there.publish("site/v/a", f"there {i}", 1, retain=True)
            self.await_status(self.node, received=i)
        time.sleep(5)  # a repair would be due
        self.await_status(self.node, 1, sent=5, received=5)


class DestinationTest(BridgeCase):
    def connect(self, line):
        self.hub = self.start()
        self.node = self.start_bridge(self.hub.mqtt, line)
        publish_all(self.client(self.node.mqtt), [("v/a", "1"), ("v/b", "1")], retain=True)
        self.await_status(self.node, sent=2, backlog=0)

    def test_a_new_remote_prefix_gets_the_values(self):
        self.connect("topic # out 1 v/ old/")
        reload(self.node, bridge(self.hub.mqtt, "topic # out 1 v/ new/"))
        self.await_equal(lambda: retained(self.hub.mqtt, "new/#"),
                         {"new/a": b"1", "new/b": b"1"}, 20)

    def test_a_new_hub_gets_the_values_that_it_lacks(self):
        self.connect("topic v/# both 1")
        hub = self.start()
        self.client(hub.mqtt).publish("v/b", "2", 1, retain=True)
        reload(self.node, bridge(hub.mqtt, "topic v/# both 1"))
        self.await_equal(lambda: [retained(node.mqtt) for node in (self.node, hub)],
                         [{"v/a": b"1", "v/b": b"2"}] * 2, 20)

    def test_a_probing_connection_does_not_hide_a_lost_session(self):
        link = self.own(Link(self.start().mqtt))
        node = self.start_bridge(link.port, "topic v/# both 1", V5)
        self.client(node.mqtt).publish("v/a", "1", 1, retain=True)
        self.await_status(node, sent=1, backlog=0)
        link.target = self.start().mqtt
        link.cut()
        link.refusals = 1  # the bridge then probes without its will, and connects again
        self.await_equal(lambda: retained(link.target), {"v/a": b"1"}, 20)


if __name__ == "__main__":
    unittest.main()
