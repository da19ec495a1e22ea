"""After an outage, both brokers have the same retained messages."""
import time
import unittest

import system_modules  # noqa: F401
import tier
from testlib.bridge_case import V5, BridgeCase, numbers, publish_all, retained
from testlib.uplink import Link


class RetainedTest(BridgeCase):
    def connect(self, *lines, count=1, hub=()):
        self.hub = self.start(*hub)
        self.link = self.own(Link(self.hub.mqtt, round_trip_s=0.02))
        self.node = self.start_bridge(self.link.port, "topic v/# both 1", *lines, count=count)
        self.here = self.client(self.node.mqtt)

    def set_values(self, values, qos):
        for topic, payload in values.items():
            self.here.publish(topic, payload, qos, retain=True)

    def await_values(self, values):
        self.await_equal(lambda: [retained(node.mqtt) for node in (self.node, self.hub)],
                         [values, values], 30)

    def cut(self):
        self.link.cut()
        self.await_status(self.node, connected=False)

    def check_value_after_a_backlog(self, *lines):
        self.connect("cleansession true", "local_cleansession false", "max_inflight_messages 5",
                     *lines)
        self.set_values({"v/here": b"old", "v/there": b"old"}, 1)
        self.await_status(self.node, sent=2)
        self.cut()
        publish_all(self.here, (("v/event", p) for p in numbers(300)))
        self.set_values({"v/here": b"new"}, 1)
        self.client(self.hub.mqtt).publish("v/there", "new", 1, retain=True)
        self.link.heal()
        self.await_status(self.node, backlog=0)
        self.await_values({"v/here": b"new", "v/there": b"new"})

    def test_a_value_in_the_backlog_outlasts_a_new_remote_session(self):
        self.check_value_after_a_backlog()

    @tier.deep_only
    def test_a_value_in_the_backlog_outlasts_a_new_remote_session_with_mqtt_5(self):
        self.check_value_after_a_backlog(V5)

    @tier.deep_only
    def test_a_refused_value_outlasts_a_reconnect(self):
        self.connect(V5, hub=["shared_group $queue/v/a max_messages=1"])
        self.client(self.hub.mqtt).publish("v/a", "old", 1, retain=True)
        self.await_values({"v/a": b"old"})
        self.cut()
        self.set_values({"v/a": b"new"}, 1)
        time.sleep(2)  # after a shorter outage, the bridge fetches no values
        self.link.heal()
        self.await_status(self.node, state="retrying")
        time.sleep(2)  # it fetches the old value
        self.client(self.hub.mqtt).subscribe("$queue/v/a", 1)
        self.await_status(self.node, backlog=0)
        self.await_values({"v/a": b"new"})

    def test_a_deletion_before_the_outage_is_noticed_arrives(self):
        self.connect()
        self.set_values({"v/gone": b"old", "v/back": b"old"}, 0)
        self.await_values({"v/gone": b"old", "v/back": b"old"})
        self.link.silent = True
        self.set_values({"v/gone": b"", "v/back": b""}, 0)
        self.set_values({"v/back": b"new"}, 0)
        self.await_equal(lambda: retained(self.node.mqtt), {"v/back": b"new"})
        self.cut()
        self.link.silent = False
        self.link.heal()
        self.await_values({"v/back": b"new"})

    @tier.deep_only
    def test_deletions_outlast_a_failover_and_are_not_repeated_later(self):
        self.connect(count=3)
        values = {f"v/{i}": b"old" for i in range(1000)}
        self.set_values(values, 0)
        self.await_values(values)
        self.cut()
        self.set_values(dict.fromkeys(values, b""), 0)
        self.await_equal(lambda: retained(self.node.mqtt), {})
        time.sleep(3)  # the leader stores them
        self.node = self.node.cluster.followers()[0]
        self.node.cluster.leader().kill()
        self.link.heal()
        self.await_status(self.node, connected=True)
        self.await_values({})
        time.sleep(5)  # the bridge confirms its position
        self.cut()
        self.client(self.hub.mqtt).publish("v/1", "new", retain=True)
        time.sleep(2)
        self.link.heal()
        self.await_values({"v/1": b"new"})


if __name__ == "__main__":
    unittest.main()
