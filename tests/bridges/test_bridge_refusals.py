"""A remote broker refuses messages: none is lost, and none stops another topic."""
import collections
import time
import unittest

import system_modules  # noqa: F401
import tier
from ctl import ctl
from harness import MOSQUITTO, wait_until
from test_slow_nodes import faulty_cluster, set_disk
from testlib.bridge_case import (LETTERS, LETTERS_ROUTE, V5, BridgeCase, bridge, numbers,
                                 publish_all, status, unique)
from testlib.step_case import pairs, user_properties
from testlib.twins import mosquitto
from testlib.uplink import CLOSE, IGNORE, ScriptedBroker


def refuse(prefix, reason):
    return lambda message: reason if message.topic.startswith(prefix) else 0


def accept(message):
    return 0


class RefusalTest(BridgeCase):
    def connect(self, verdict, *lines, count=1):
        self.remote = self.own(ScriptedBroker(verdict))
        self.node = self.start_bridge(self.remote.port, "topic # out 1", *lines, count=count)
        self.here = self.client(self.node.mqtt, version=5)

    def send(self, topic, payloads):
        messages = ((topic.format(i), payload) for i, payload in enumerate(payloads))
        self.assertEqual(publish_all(self.here, messages), {0})

    def await_payloads(self, topic, payloads, seconds=60):
        self.await_equal(lambda: unique(self.remote.payloads(topic)), payloads, seconds)

    def check_bystander(self, topic="good"):
        self.send(topic, numbers(100))
        self.await_payloads(topic, numbers(100))

    def test_a_full_topic_waits_on_disk_in_order_through_a_failover(self):
        self.connect(refuse("full", 0x97), V5, count=3)
        self.send("full", numbers(20000))
        self.check_bystander()
        self.await_status(self.node, state="retrying", backlog=20000, blocked_topics=1)
        survivor = self.node.cluster.followers()[0]
        self.node.cluster.leader().kill()
        self.await_status(survivor, state="retrying")
        self.here = self.client(survivor.mqtt, version=5)
        self.check_bystander("later")
        self.remote.verdict = accept
        self.send("full", numbers(22000)[20000:])
        self.await_status(survivor, state="connected", backlog=0, dead_letters=0)
        self.assertEqual(self.remote.payloads("full"), numbers(22000))

    @tier.deep_only
    def test_a_refused_message_outlasts_all_packet_ids(self):
        self.connect(refuse("full", 0x97), V5)
        self.remote.cut()
        self.send("full", numbers(3))
        self.send("good", numbers(70000))
        self.remote.heal()
        self.await_status(self.node, backlog=3, dead_letters=0)
        self.await_payloads("good", numbers(70000))
        self.remote.verdict = accept
        self.await_payloads("full", numbers(3))

    def connect_queue(self, verdict, *lines):
        self.remote = self.own(ScriptedBroker(verdict))
        self.node = self.start_bridge(self.remote.port, V5, "topic $queue/jobs/# out 1",
                                      "topic good out 1", *lines)
        self.here = self.client(self.node.mqtt, version=5)

    def test_a_bad_job_of_a_local_queue_becomes_a_dead_letter(self):
        self.connect_queue(refuse("jobs/bad", 0x99))
        self.send("jobs/bad", [b"x"])
        self.await_status(self.node, 15, dead_letters=1)
        self.remote.verdict = accept
        ctl(self.node, "dead-letters", "replay", LETTERS, "--all")
        self.await_payloads("jobs", [b"x"])

    @tier.deep_only
    def test_refused_jobs_that_time_out_are_not_lost(self):
        self.connect_queue(accept, "shared_group $queue/jobs/# ack_timeout_s=2 max_deliveries=100")
        self.send("jobs/good", numbers(500))  # the bridge's share of jobs grows
        self.remote.verdict = refuse("jobs/full", 0x97)
        self.send("jobs/full", numbers(60, 500000))
        time.sleep(8)
        self.check_bystander()
        self.remote.verdict = accept
        self.await_equal(lambda: {int(p) for p in self.remote.payloads("jobs/full")},
                         set(range(60)), 30)

    @tier.deep_only
    def test_many_full_topics_stop_no_other(self):
        self.connect(refuse("full", 0x97), V5)
        self.send("full/{}", numbers(20000))
        self.check_bystander()
        self.node.terminate()
        self.remote.verdict = accept
        self.node.start()
        self.node.wait_serving()
        self.await_status(self.node, backlog=0, dead_letters=0)
        self.assertEqual(sorted(self.remote.payloads("full")), sorted(numbers(20000)))

    @tier.deep_only
    def test_a_large_backlog_outlasts_a_broker_that_refuses_everything(self):
        self.connect(refuse("", 0x87), V5)
        self.send("big", numbers(500, 200000))
        time.sleep(20)
        self.await_status(self.node, backlog=500, dead_letters=0)
        self.remote.verdict = accept
        self.await_status(self.node, backlog=0, dead_letters=0)
        self.assertEqual([int(p) for p in self.remote.payloads("big")], list(range(500)))

    def test_topics_that_close_the_connection_stop_no_other(self):
        self.connect(refuse("bad", CLOSE), "restart_timeout 30")
        for i, payload in enumerate(numbers(300)):
            publish_all(self.here, [(f"bad/{i % 100}", payload), ("good", payload)])
        self.await_payloads("good", numbers(300), 25)
        self.assertLess(len(self.remote.connects), 30)
        self.remote.verdict = accept
        self.await_status(self.node, backlog=0, dead_letters=0)
        self.assertEqual(unique(self.remote.payloads("bad/42")), [b"42", b"142", b"242"])

    @tier.deep_only
    def test_a_full_group_at_a_hub_stops_no_other_topic(self):
        for version in ("mqttv311", "mqttv50"):
            hub = self.start("shared_group $queue/full max_messages=1500")
            node = self.start_bridge(hub.mqtt, "topic # out 1",
                                     "bridge_protocol_version " + version)
            there = self.client(hub.mqtt)
            there.subscribe("good", 1)
            publish_all(self.client(node.mqtt),
                        [*(("full", p) for p in numbers(20000)), ("good", b"passes")])
            self.assertEqual(there.message().payload, b"passes")
            there.subscribe("$queue/full", 1)
            missing = set(numbers(20000))
            while missing:
                missing.discard(there.message().payload)
            self.await_status(node, backlog=0, dead_letters=0)

    @tier.deep_only
    def test_a_small_message_does_not_pass_those_that_wait_for_room(self):
        hub = self.start("shared_group $queue/full max_bytes=15000")
        node = self.start_bridge(hub.mqtt, "topic # out 1", V5)
        here, there = self.client(node.mqtt), self.client(hub.mqtt)
        publish_all(here, (("full", p) for p in numbers(100, 10000)))
        self.await_status(node, state="retrying")
        here.publish("full", "100", 1)
        time.sleep(17)
        self.await_status(node, 5, backlog=100, dead_letters=0)
        there.subscribe("$queue/full", 1)
        self.assertEqual({int(there.message().payload) for _ in range(101)}, set(range(101)))

    @tier.deep_only
    @unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
    def test_incoming_messages_wait_for_a_queue_that_is_full_in_bytes(self):
        hub = self.own(mosquitto())
        node = self.start_bridge(hub.port, V5, "topic full in 1", "topic good in 1",
                                 "shared_group $queue/full max_bytes=150000")
        here, there = self.client(node.mqtt), self.client(hub.port)
        publish_all(there, (("full", p) for p in numbers(100, 10000)))
        self.await_status(node, state="retrying")
        there.publish("full", "100", 1)
        there.publish("full", "101".ljust(200000), 1)  # only an idle consumer can accept it
        for _ in range(45):
            there.publish("good", "passes", 1)
            time.sleep(1)
        self.assertEqual(len(node.api("/api/v5/mqtt/misaddressed")[1]["data"]), 0)
        here.subscribe("$queue/full", 1)
        self.assertEqual({int(here.message().payload) for _ in range(102)}, set(range(102)))

    def test_incoming_messages_wait_for_the_only_session_while_it_is_full(self):
        self.check_full_session(retain=False)

    def test_incoming_messages_wait_for_a_full_session_beyond_the_retained_limit(self):
        self.check_full_session(retain=True)

    def check_full_session(self, retain):
        hub = self.start()
        node = self.start_bridge(hub.mqtt, V5, "topic t in 1", "max_queued_messages 5",
                                 "max_retained_messages 1")
        self.client(node.mqtt).publish("other", "fills the store", 1, retain=True)
        offline = self.client(node.mqtt, "offline", clean=False, version=4)
        offline.subscribe("t", 1)
        offline.disconnect()
        there = self.client(hub.mqtt)
        for payload in numbers(15):
            there.publish("t", payload, 1, retain=retain)
        self.await_status(node, state="retrying")
        back = self.client(node.mqtt, "offline", clean=False, version=4)
        self.assertEqual({back.message().payload for _ in range(15)}, set(numbers(15)))

    def test_an_incoming_message_beyond_the_retained_limit_arrives_once(self):
        hub = self.start()
        node = self.start_bridge(hub.mqtt, V5, "topic t in 1", "max_retained_messages 1")
        here, there = self.client(node.mqtt), self.client(hub.mqtt)
        here.publish("other", "fills the store", 1, retain=True)
        here.subscribe("t", 1)
        for payload in numbers(5):
            there.publish("t", payload, 1, retain=True)
            self.assertEqual(here.message().payload, payload)
        self.await_status(node, received=5)
        self.await_alarm(node, "messages_dropped")

    def test_an_incoming_message_above_the_size_limit_does_not_block_its_topic(self):
        hub = self.start()
        node = self.start_bridge(hub.mqtt, V5, "topic t in 1")
        node.api("/api/v5/configs", "PUT", {"message_size_limit": 1000})
        here, there = self.client(node.mqtt), self.client(hub.mqtt)
        here.subscribe("t", 1)
        there.publish("t", bytes(1001), 1)
        there.publish("t", bytes(1000), 1)
        self.assertEqual(here.message().payload, bytes(1000))
        self.await_alarm(node, "dead_letters/$misaddressed")
        node.api("/api/v5/configs", "PUT", {"message_size_limit": 2000})
        ctl(node, "dead-letters", "replay", "$misaddressed", "--reason", "too_large")
        self.assertEqual(here.message().payload, bytes(1001))

    def test_an_incoming_message_with_a_condition_is_kept_without_it(self):
        hub = self.own(mosquitto())
        node = self.start_bridge(hub.port, V5, "topic t in 1 site/ hub/")
        here, there = self.client(node.mqtt, version=5), self.client(hub.port, version=5)
        here.subscribe("site/t", 1)
        there.publish("hub/t", "paid", 1, properties=pairs(delayed_cancel="order", shop="a"))
        there.publish("hub/t", "next", 1)
        self.assertEqual(here.message().payload, b"next")
        self.await_alarm(node, "dead_letters/$misaddressed")
        ctl(node, "dead-letters", "replay", "$misaddressed", "--all")
        message = here.message()
        self.assertEqual((message.payload, user_properties(message).get("shop")), (b"paid", "a"))
        self.assertNotIn("delayed-cancel", user_properties(message))

    def check_incoming_flood(self, topic, bystanders, sync_ms=0):
        """It exceeds both the disk and the bridge's memory."""
        hub = self.own(mosquitto())
        node, = self.enterContext(faulty_cluster(count=1, options=bridge(
            hub.port, V5, "topic up out 1", "topic down/# in 1", "max_queue_disk 32MiB",
            "shared_group $queue/down/full/# max_messages=100"))).nodes
        self.await_status(node, connected=True)
        here, there = self.client(node.mqtt), self.client(hub.port)
        set_disk(node, sync_ms)
        publish_all(there, ((topic.format(i), p) for i, p in enumerate(numbers(900, 100000))))
        self.await_status(node, state="retrying")
        set_disk(node)
        publish_all(here, (("up", p) for p in numbers(1500)))
        self.await_status(node, 30, sent=1500, backlog=0)
        for bystander in bystanders:
            here.subscribe(bystander, 1)
            there.publish(bystander, "passes", 1)
            self.assertEqual(here.message().payload, b"passes")
        here.subscribe("$queue/down/full/#", 1)
        self.assertEqual({int(here.message().payload) for _ in range(900)}, set(range(900)))

    @unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
    def test_a_full_incoming_topic_stops_no_other(self):
        self.check_incoming_flood("down/full", ["down/good"])

    @tier.deep_only
    @unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
    def test_an_oversized_message_for_a_full_topic_stops_no_other(self):
        hub = self.own(mosquitto())
        node = self.start_bridge(hub.port, V5, "topic down/# in 1", "max_queue_disk 8MiB",
                                 "shared_group $queue/down/full max_messages=10")
        here, there = self.client(node.mqtt), self.client(hub.port)
        here.subscribe("down/good", 1)
        publish_all(there, (("down/full", p) for p in numbers(330, 100000)))
        self.await_status(node, state="retrying")
        there.publish("down/full", bytes(35 << 20), 1)
        there.publish("down/good", "passes", 1)
        self.assertEqual(here.message().payload, b"passes")
        here.subscribe("$queue/down/full", 1)
        self.assertEqual({int(here.message().payload) for _ in range(330)}, set(range(330)))

    @tier.deep_only
    @unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
    def test_a_topic_that_arrives_faster_than_it_is_stored_stops_no_other(self):
        self.check_incoming_flood("down/full", ["down/good"], sync_ms=200)

    @tier.deep_only
    @unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
    def test_many_full_incoming_topics_stop_no_outgoing_message(self):
        self.check_incoming_flood("down/full/{}", [])

    def test_a_replay_reaches_only_the_remote_broker(self):
        self.connect(lambda m: 0x99 if m.payload == b"bad" else 0, V5)
        self.send("t", [b"first", b"bad", b"last"])
        self.await_status(self.node, backlog=0, dead_letters=1, dead_letter_list=LETTERS)
        letter, = self.node.api(LETTERS_ROUTE)[1]["data"]
        self.assertEqual((letter["topic"], letter["reason"]), ("t", "rejected"))
        self.await_alarm(self.node, "dead_letters/" + LETTERS)
        self.here.subscribe("t", 1)
        self.remote.verdict = accept
        ctl(self.node, "dead-letters", "replay", LETTERS, "--all")
        self.await_payloads("t", [b"first", b"last", b"bad"])
        self.assertIsNone(self.here.message(0.2))
        self.assertEqual(self.node.api(LETTERS_ROUTE)[1]["data"], [])

    @tier.deep_only
    def test_oversized_messages_become_dead_letters_with_mqtt_3(self):
        self.connect(lambda m: CLOSE if len(m.payload) > 1000 else 0)
        self.send("t", numbers(20, 2000) + numbers(50))
        self.await_payloads("t", numbers(50))
        self.await_status(self.node, backlog=0, dead_letters=20)

    @tier.deep_only
    def test_a_broker_that_throttles_by_ignoring_messages_gets_them_all(self):
        per_second = collections.Counter()

        def throttle(message):
            second = int(time.monotonic())
            per_second[second] += 1
            return IGNORE if per_second[second] > 100 else 0
        self.connect(throttle)
        self.send("t/{}", numbers(2000))
        self.await_status(self.node, 90, backlog=0, dead_letters=0)
        self.assertEqual(set(self.remote.payloads("t")), set(numbers(2000)))

    def check_bound(self, count):
        panel = self.client(self.node.mqtt, "panel", clean=False)
        panel.subscribe("sensors", 1)
        for payload in numbers(count, 100000):
            self.assertEqual(self.here.publish("sensors", payload, 1).reason, 0)
            self.assertEqual(panel.message().payload, payload)
        wait_until(lambda: status(self.node)["missed"] > 0, 10, "it misses messages")
        self.assertIn("local.site", self.await_alarm(self.node, "messages_dropped")["message"])

    def test_a_disconnected_bridge_at_its_bound_refuses_no_publisher(self):
        self.connect(accept, "max_queue_disk 8MiB", "max_queue_memory 4MiB")
        self.remote.cut()
        self.await_status(self.node, state="disconnected")
        self.check_bound(300)
        self.remote.heal()
        kept = 300 - status(self.node)["missed"]
        self.await_equal(lambda: len(self.remote.accepted), kept)

    @tier.deep_only
    def test_a_blocked_topic_at_its_bound_refuses_no_publisher(self):
        self.connect(refuse("sensors", 0x97), V5, "max_queue_disk 24MiB")
        self.check_bound(600)  # more than the disk and the session's 16 MiB in memory
        self.check_bystander()


if __name__ == "__main__":
    unittest.main()
