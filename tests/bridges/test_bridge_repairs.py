"""The repair of retained values that have crossed keeps a newer value, and comes to an end."""
import time
import unittest
from unittest import mock

import system_modules  # noqa: F401
import tier
from test_bridge_convergence import ConflictCase
from testlib.bridge_case import V5, numbers, publish_all, retained, status
from testlib.uplink import Link


class RepairTest(ConflictCase):
    def change_in_turn(self):
        """The first change falls into a burst, so the bridge suspects that the two crossed."""
        self.connect(V5, round_trip_s=0.2, hub=["max_inflight_messages 20"])
        time.sleep(4)  # the bridge has caught up
        self.send_events(60)
        self.await_equal(lambda: status(self.node)["received"] > 0, True)
        self.here.publish("v/a", "first", 1, retain=True)
        self.await_status(self.node, sent=1, received=60)
        self.there.publish("site/v/a", "second", 1, retain=True)
        self.await_status(self.node, received=61)

    def send_events(self, count):
        publish_all(self.there, (("site/v/event", p) for p in numbers(count)))

    def expect_third_value(self, topic="site/v/a"):
        local_topic = topic.removeprefix("site/")
        self.await_equal(lambda: retained(self.node.mqtt).get(local_topic), b"third")
        time.sleep(8)  # a repair would be due
        self.await_equal(self.differences, set(), 20)
        self.assertEqual(retained(self.hub.mqtt, topic), {topic: b"third"})

    def test_a_repair_does_not_replace_a_value_that_waits_behind_a_burst(self):
        self.change_in_turn()
        self.send_events(800)
        self.there.publish("site/v/a", "third", 1, retain=True)
        self.expect_third_value()

    @tier.deep_only
    def test_nor_after_a_burst_of_more_than_a_minute(self):
        self.change_in_turn()
        sent, end = 61, time.monotonic() + 57
        while time.monotonic() < end:
            if sent - status(self.node)["received"] < 200:
                self.send_events(100)
                sent += 100
            time.sleep(0.1)
        self.send_events(900)
        self.there.publish("site/v/a", "third", 1, retain=True)
        self.expect_third_value()

    @tier.deep_only
    def test_nor_if_the_remote_window_is_too_small_for_a_burst(self):
        self.connect(V5, round_trip_s=0.4, hub=["max_inflight_messages 5"])
        time.sleep(4)  # the bridge has caught up
        self.write_both("a")
        self.send_events(50)
        self.there.publish("site/v/a", "third", 1, retain=True)
        self.expect_third_value()

    @tier.deep_only
    def test_a_value_that_arrives_while_the_repair_is_queued_is_restored(self):
        self.connect(V5, round_trip_s=0.3, hub=["max_inflight_messages 20", "receive_maximum 20"])
        time.sleep(4)  # the bridge has caught up
        self.send_events(200)
        self.await_equal(lambda: status(self.node)["received"] > 0, True)
        publish_all(self.here, ((f"v/{i}", "first") for i in range(100)), retain=True)
        self.await_status(self.node, sent=100, received=200)
        watcher = self.client(self.hub.mqtt)
        publish_all(self.there, ((f"site/v/{i}", "second") for i in range(100)), retain=True)
        self.send_events(200)
        watcher.subscribe("site/v/0")
        watcher.message(10)  # the retained value
        watcher.message(20)  # the first repair, if the bridge has suspected a conflict
        self.there.publish("site/v/99", "third", 1, retain=True)
        self.expect_third_value("site/v/99")

    def begin_a_slow_upload(self):
        self.connect(V5, round_trip_s=0.3, bits_per_s=1e6, hub=["max_inflight_messages 5"])
        time.sleep(4)  # the bridge has caught up
        self.there.publish("site/v/a", "first", 1, retain=True)
        time.sleep(0.3)
        self.here.publish("v/a", "x" * 170_000, 1, retain=True)  # the upload takes 1.4 s
        time.sleep(1.15)

    def change_twice_with_a_burst_between(self):
        self.there.publish("site/v/a", "second", 1, retain=True)
        self.send_events(35)
        self.there.publish("site/v/a", "third", 1, retain=True)

    @tier.deep_only
    def test_a_pause_during_a_slow_upload_does_not_end_the_conflict(self):
        self.begin_a_slow_upload()
        self.change_twice_with_a_burst_between()
        self.await_status(self.node, received=38)
        self.await_equal(self.differences, set(), 30)

    @tier.deep_only
    def test_nor_does_a_pause_that_ends_together_with_the_upload(self):
        self.begin_a_slow_upload()
        with self.link.downlink_stalled():
            self.change_twice_with_a_burst_between()
            time.sleep(0.8)  # the upload ends, and its acknowledgement waits too
        self.await_status(self.node, received=38)
        self.await_equal(self.differences, set(), 30)

    def lose_the_repair(self):
        self.link.silent = True
        time.sleep(7)  # a repair is due
        self.link.cut()
        self.link.silent = False
        self.await_status(self.node, connected=False)

    @tier.deep_only
    def test_a_lost_repair_does_not_replace_a_change_during_the_outage(self):
        self.change_in_turn()
        time.sleep(0.5)  # the acknowledgement passes
        self.lose_the_repair()
        self.there.publish("site/v/a", "third", 0, retain=True)
        self.await_equal(lambda: retained(self.hub.mqtt), {"site/v/a": b"third"})
        self.link.heal()
        self.expect_third_value()

    def cross(self):
        self.connect(V5, round_trip_s=0.1)
        time.sleep(4)  # the bridge has caught up
        self.write_both("a")
        self.await_status(self.node, sent=1, received=1)
        time.sleep(0.2)  # the acknowledgement passes

    @tier.deep_only
    def test_a_lost_repair_is_repeated(self):
        self.cross()
        self.lose_the_repair()
        self.link.heal()
        self.await_equal(self.differences, set(), 30)

    @tier.deep_only
    def test_a_brief_outage_before_the_repair_leaves_no_difference(self):
        self.cross()
        self.link.cut()
        self.link.heal()
        self.await_equal(self.differences, set(), 20)

    @tier.deep_only
    def test_local_values_in_a_burst_leave_room_for_conflicts(self):
        self.connect(V5, round_trip_s=0.2, hub=["max_inflight_messages 20"])
        time.sleep(4)  # the bridge has caught up
        self.send_events(160)
        self.await_equal(lambda: status(self.node)["received"] > 0, True)
        publish_all(self.here, ((f"v/{i}", "x" * 900000) for i in range(40)), retain=True)
        self.await_status(self.node, sent=40, received=160)
        self.write_both("a", "h" * 900000, "t" * 900000)
        self.await_status(self.node, backlog=0)
        self.await_equal(lambda: {topic for topic, _ in self.differences()}, set(), 20)

    @tier.deep_only
    def test_a_repair_waits_for_the_end_of_a_long_fetch(self):
        self.connect(V5, round_trip_s=0.2, hub=["max_inflight_messages 20"])
        unchanged = [(f"site/v/{letter}{i}", "x") for i in range(400) for letter in "0z"]
        publish_all(self.there, unchanged, retain=True)
        self.await_status(self.node, received=800)
        time.sleep(4)  # the bridge has caught up
        self.write_both("a")
        self.await_status(self.node, sent=1, received=801)
        time.sleep(0.3)  # the acknowledgement passes
        self.link.cut()
        self.await_status(self.node, connected=False)
        self.there.publish("site/v/a", "third", 0, retain=True)
        time.sleep(1.5)  # the outage is not brief
        self.link.heal()
        self.expect_third_value()

    def cross_and_keep_changing(self, qos_of, changes, period_s, settled_after):
        """Returns how many messages the bridge had sent after the change `settled_after`."""
        for name in qos_of:
            self.write_both(name)
        began = time.monotonic()
        for i in range(changes):
            time.sleep(max(0, began + (i + 1) * period_s - time.monotonic()))
            for name, qos in qos_of.items():
                self.there.publish("site/v/" + name, str(i), qos, retain=True)
            if i == settled_after:
                sent = status(self.node)["sent"]
        return sent

    @tier.deep_only
    def test_repairs_end_although_each_crosses_the_next_change(self):
        self.connect(V5, round_trip_s=0.2)
        time.sleep(4)  # the bridge has caught up
        sent = self.cross_and_keep_changing({"a": 1, "b": 1, "c": 0}, changes=50, period_s=1.1,
                                            settled_after=15)
        time.sleep(3)  # a repair would be due
        self.await_status(self.node, 1, sent=sent)
        self.assertEqual(self.differences(), set())

    @tier.deep_only
    def test_repairs_end_on_a_slow_link_too(self):
        self.connect(V5, round_trip_s=1.6)
        time.sleep(9)  # the bridge has caught up
        sent = self.cross_and_keep_changing({"a": 1}, changes=14, period_s=2.5, settled_after=7)
        self.await_equal(self.differences, set(), 20)
        self.await_status(self.node, 1, sent=sent)

    @tier.deep_only
    def test_later_remote_changes_are_not_sent_back(self):
        self.cross()
        self.await_status(self.node, sent=2)
        for i in range(8):
            time.sleep(0.5 if i == 0 else 1.8)
            self.there.publish("site/v/a", str(i), 1, retain=True)
        time.sleep(3)  # a repair would be due
        self.await_status(self.node, 1, sent=2)

    @tier.deep_only
    def test_two_sites_stop_repairing_each_other(self):
        hub = self.start("max_inflight_messages 20")
        sites = [self.start("connection up", f"remote_clientid {name}", V5,
                            f"address 127.0.0.1:{self.own(Link(hub.mqtt, 0.6)).port}",
                            "topic # both 1 v/ site/v/") for name in "AB"]
        for site in sites:
            self.await_status(site, connected=True)
        writers = [self.client(site.mqtt) for site in sites]
        time.sleep(4)  # the bridges have caught up
        publish_all(self.client(hub.mqtt), (("site/v/event", p) for p in numbers(120)))
        self.await_equal(lambda: all(status(site)["received"] > 0 for site in sites), True)
        for writer, value in zip(writers, "AB"):
            writer.publish("v/a", value, 1, retain=True)
        time.sleep(25)  # the repairs are over
        sent = [status(site)["sent"] for site in sites]
        time.sleep(6)
        self.assertEqual([status(site)["sent"] for site in sites], sent)

    @tier.deep_only
    def test_a_repair_that_ends_the_connection_is_given_up(self):
        def read_until_a_repair(source, line):
            is_outgoing = source.getsockname()[1] == self.link.port
            try:
                while (data := source.recv(1 << 20)) and not (is_outgoing and b"there" in data):
                    line.put((time.monotonic() + self.link.delay_s, data))
            finally:
                line.put(None)

        self.enterContext(mock.patch.object(Link, "read", staticmethod(read_until_a_repair)))
        self.cross()
        self.await_status(self.node, connects=4, connected=True)
        time.sleep(10)  # another repair would be due
        self.await_status(self.node, 1, connects=4, connected=True)


if __name__ == "__main__":
    unittest.main()
