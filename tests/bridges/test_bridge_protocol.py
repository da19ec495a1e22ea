"""The bridge as an MQTT client: CONNECT, the limits of a CONNACK, filters, expiry, keepalive."""
import struct
import time
import unittest

import system_modules  # noqa: F401
import tier
from testlib.bridge_case import V5, BridgeCase, bridge, numbers, publish_all, retained, status
from testlib.uplink import CLOSE, Link, ScriptedBroker

BRIDGE_FLAG, WILL, WILL_RETAIN = 0x80, 0x04, 0x20


class ProtocolTest(BridgeCase):
    def setUp(self):
        self.remote = self.own(ScriptedBroker())

    def test_a_balancer_that_closes_connections_causes_no_downgrade(self):
        self.remote.refusals = 2
        self.start_bridge(self.remote.port, "topic # both 1")
        level, flags = self.remote.connects[-1][6:8]
        self.assertTrue(level & BRIDGE_FLAG and flags & WILL)

    def test_a_broker_that_closes_on_the_bridge_flag_gets_a_plain_client(self):
        self.remote.admit = lambda body: CLOSE if body[6] & BRIDGE_FLAG else 0
        self.start_bridge(self.remote.port, "topic # both 1")
        self.assertEqual(self.remote.filters, ["#"])

    def test_options_accept_units(self):
        node = self.start_bridge(self.remote.port, "topic t out 1", "keepalive_interval 2m",
                                 "restart_timeout 2 s 1m", "bridge_max_packet_size 1KiB",
                                 "try_private False")
        self.assertEqual(struct.unpack_from(">BxH", self.remote.connects[0], 6), (4, 120))
        publish_all(self.client(node.mqtt), [("t", bytes(1030)), ("t", bytes(1010))])
        self.await_status(node, sent=1, dead_letters=1)

    def test_the_limits_of_a_connack_are_honoured(self):
        # Maximum QoS 0, and no retained messages, wildcards or shared subscriptions
        self.remote.properties = b"\x24\0\x25\0\x28\0\x2a\0"
        self.remote.admit = lambda body: 0x9A if body[7] & WILL_RETAIN else 0
        self.remote.verdict = lambda m: CLOSE if m.qos or m.retain else 0
        node = self.start_bridge(self.remote.port, V5, "topic up out 1", "topic a/# in 1",
                                 "topic $share/g/b in 1", "topic c in 1")
        publish_all(self.client(node.mqtt), (("up", p) for p in numbers(100)), retain=True)
        self.await_status(node, sent=100, backlog=0, connects=1)
        self.assertEqual((self.remote.payloads("up"), self.remote.filters), (numbers(100), ["c"]))

    def test_a_refused_filter_affects_no_other(self):
        self.remote.grant = lambda topic_filter: 0x80 if topic_filter == "secret" else 1
        node = self.start_bridge(self.remote.port, "topic secret in 1", "topic open in 1")
        self.assertIn("filter=secret", self.await_alarm(node, "bridge_stalled")["message"])
        here = self.client(node.mqtt)
        here.subscribe("open", 1)
        self.remote.connection.publish("open", "x", 1, wait=False)
        self.assertEqual(here.message().payload, b"x")
        self.await_status(node, state="retrying", connects=1)

    def test_messages_age_while_they_wait(self):
        self.remote.cut()
        node = self.start(*bridge(self.remote.port, V5, "topic t out 1"))
        here = self.client(node.mqtt, version=5)
        for seconds in (1, 100):
            here.publish("t", str(seconds), 1, properties=b"\x02" + struct.pack(">I", seconds))
        time.sleep(2.2)
        self.remote.heal()
        self.await_status(node, backlog=0)
        message, = self.remote.accepted
        self.assertEqual(message.payload, b"100")
        self.assertLess(struct.unpack(">I", message.properties[1:])[0], 100)

    def test_traffic_at_qos_0_does_not_time_out(self):
        self.remote.properties = b"\x13\0\1"  # Server Keep Alive: one second
        node = self.start_bridge(self.remote.port, V5, "topic t out")
        here = self.client(node.mqtt)
        for payload in numbers(30):
            here.publish("t", payload)
            time.sleep(0.1)
        self.await_status(node, sent=30, connects=1)

    @tier.deep_only
    def test_a_slow_link_carries_more_than_a_keepalive_of_data(self):
        link = self.own(Link(self.remote.port, 0.3, bits_per_s=64000))
        node = self.start_bridge(link.port, "topic # out 1", "keepalive_interval 5")
        here = self.client(node.mqtt)
        here.publish("large", bytes(160000), 1)
        for payload in numbers(150, 1000):
            here.publish("telemetry", payload)
        publish_all(here, (("small", p) for p in numbers(500, 100)))
        self.await_status(node, 120, backlog=0)
        self.assertEqual((len(self.remote.accepted), status(node)["connects"]), (651, 1))


class HubTest(BridgeCase):
    def test_a_shared_subscription_is_carried(self):
        hub = self.start()
        node = self.start_bridge(hub.mqtt, V5, "topic $share/g/orders/# in 1",
                                 "topic # in 1 local/ $share/g/jobs/")
        here, there = self.client(node.mqtt), self.client(hub.mqtt)
        here.subscribe("#", 1)
        for topic, becomes in (("orders/1", "orders/1"), ("jobs/2", "local/2")):
            there.publish(topic, "x", 1)
            self.assertEqual(here.message().topic, becomes)

    def test_a_hub_keeps_the_state_of_each_bridge(self):
        hub = self.start()
        node = self.start_bridge(hub.mqtt, "topic t out 1")
        topic = "$SYS/broker/connection/%s/state"
        other = self.client(hub.mqtt, "other", version=5)
        self.assertEqual(other.publish(topic % "site", "0", 1, retain=True).reason, 0x90)
        self.assertEqual(other.publish(topic % "other", "text", 1, retain=True).reason, 0x90)
        self.await_equal(lambda: retained(hub.mqtt, topic % "+"), {topic % "site": b"1"})
        node.kill()
        self.await_equal(lambda: retained(hub.mqtt, topic % "+"), {topic % "site": b"0"})

    @tier.deep_only
    def test_a_clean_session_restores_values_without_replacing_newer_ones(self):
        hub = self.start()
        link = self.own(Link(hub.mqtt))
        node = self.start_bridge(link.port, "topic # both 1", "cleansession true")
        there = self.client(hub.mqtt)
        publish_all(there, [("here", "old"), ("there", "old"), ("lost", "old")], retain=True)
        self.await_equal(lambda: len(retained(node.mqtt)), 3)
        link.cut()
        self.await_status(node, connected=False)
        publish_all(there, [("there", "new"), ("lost", "")], retain=True)
        self.client(node.mqtt).publish("here", "new", 1, retain=True)
        link.heal()
        values = {"here": b"new", "there": b"new", "lost": b"old"}
        self.await_equal(lambda: (retained(hub.mqtt), retained(node.mqtt)), (values, values))

    def check_retained(self, version):
        hub = self.start()
        link = self.own(Link(hub.mqtt))
        node = self.start_bridge(link.port, "topic out/# out 0", "topic both/# both 1",
                                 "bridge_protocol_version " + version)
        here, there = self.client(node.mqtt), self.client(hub.mqtt)
        values = dict.fromkeys(("out/same", "out/a", "out/gone", "both/a", "both/b"), b"old")
        for topic in values:
            here.publish(topic, "old", retain=True)
        there.publish("both/same", "old", retain=True)
        values["both/same"] = b"old"
        self.await_equal(lambda: retained(hub.mqtt), values)
        time.sleep(5)  # the bridge confirms its position
        link.silent = True
        here.publish("out/a", "new", retain=True)
        here.publish("both/a", "older", 1, retain=True)
        here.publish("both/a", "new", retain=True)
        there.publish("both/b", "new", retain=True)
        self.await_equal(lambda: retained(node.mqtt, "both/a"), {"both/a": b"new"})
        node.kill()
        link.cut()
        link.silent = False
        node.start()
        node.wait_serving()
        self.await_equal(lambda: bool(status(node).get("last_error")), True)
        self.client(node.mqtt).publish("out/gone", "", retain=True)
        watchers = [self.client(port, version=5) for port in (node.mqtt, hub.mqtt)]
        for watcher in watchers:
            watcher.subscribe("+/same", options=0x20)  # without retained messages
        link.heal()
        del values["out/gone"]
        values.update(dict.fromkeys(("out/a", "both/a", "both/b"), b"new"))
        self.await_equal(lambda: (retained(hub.mqtt), retained(node.mqtt)), (values, values))
        self.assertEqual([watcher.message(0.1) for watcher in watchers], [None, None])

    def test_only_changed_retained_values_are_sent_after_an_outage(self):
        self.check_retained("mqttv311")

    @tier.deep_only
    def test_only_changed_retained_values_are_sent_with_mqtt_5(self):
        self.check_retained("mqttv50")


if __name__ == "__main__":
    unittest.main()
