"""A full local queue refuses incoming messages: the bridge stores them, and other topics pass."""
import struct
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import MOSQUITTO
from test_bridge import Mosquitto
from testlib.bridge_case import V5, BridgeCase, numbers, publish_all, reload, retained, status

QUEUE = "$queue/site/orders/#"
ROOM = 50
FULL = f"shared_group {QUEUE} max_messages={ROOM}"
RETAIN_AS_PUBLISHED = 8


def expiry(seconds):
    return struct.pack(">BI", 2, seconds)


@unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
class IncomingTest(BridgeCase):
    def connect(self, *lines, direction="in", count=1):
        """Mosquitto has its defaults: 20 messages in flight, and 1,000 that wait."""
        self.hub = self.own(Mosquitto())
        self.node = self.start_bridge(self.hub.port, f"topic site/# {direction} 1", *lines, FULL,
                                      count=count)
        self.there = self.client(self.hub.port, version=5)

    def send(self, messages, **how):
        """Paced, so that Mosquitto's queue suffices on a slow machine."""
        for start in range(0, len(messages), 500):
            batch, before = messages[start:start + 500], status(self.node)["received"]
            publish_all(self.there, batch, **how)
            self.await_status(self.node, 30, received=before + len(batch))

    def order(self, payloads, **how):
        self.send([("site/orders", payload) for payload in payloads], **how)

    def subscriber(self, topic, **how):
        client = self.client(self.node.mqtt, version=5)
        client.subscribe(topic, 1, **how)
        return client

    def expect(self, client, payloads):
        self.assertEqual([client.message().payload for _ in payloads], payloads)
        self.assertIsNone(client.message(0.3))

    def restart(self, *nodes):
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_serving()

    def test_another_topic_passes_and_the_orders_outlast_a_crash_of_all_nodes(self):
        self.connect("shared_group $queue/site/temp", count=3)
        self.send([(topic, p) for p in numbers(1560) for topic in ("site/orders", "site/temp")])
        self.expect(self.subscriber("$queue/site/temp"), numbers(1560))
        self.await_status(self.node, state="retrying", incoming_backlog=1560 - ROOM, backlog=0,
                          blocked_topics=1)
        self.hub.stop()
        self.restart(*self.node.cluster.nodes)
        self.expect(self.subscriber(QUEUE), numbers(1560))
        self.await_status(self.node, incoming_backlog=0, missed=0, dead_letters=0)

    @tier.deep_only
    def test_the_leader_dies_while_the_orders_are_retried(self):
        self.connect(count=3)
        self.order(numbers(3000))
        leader, self.node = self.node.cluster.leader(), self.node.cluster.followers()[0]
        worker = self.subscriber(QUEUE)
        self.assertEqual([worker.message().payload for _ in range(500)], numbers(500))
        leader.kill()
        publish_all(self.there, (("site/orders", p) for p in numbers(3500)[3000:]))
        self.expect(worker, numbers(3500)[500:])

    def test_a_clean_bridge_keeps_the_retain_flag_and_the_expiry_and_sends_nothing_back(self):
        self.connect(V5, "cleansession true", direction="both")
        self.order(numbers(ROOM))
        self.order([b"expires"], properties=expiry(2))
        expired = time.monotonic() + 2
        self.order([b"old", b"new", b""], retain=True, properties=expiry(600))
        self.restart(self.node)
        self.await_status(self.node, connected=True)
        self.send([("site/orders/state", b"on"), ("site/orders/state", b"off")], retain=True)
        self.assertEqual(retained(self.node.mqtt, "site/#"), {"site/orders/state": b"off"})
        time.sleep(max(0, expired - time.monotonic()))
        self.there.subscribe("site/orders", 1)
        orders = self.subscriber("site/orders")
        states = self.subscriber("site/orders/state", options=RETAIN_AS_PUBLISHED)
        self.assertEqual(states.message().payload, b"off")
        ctl(self.node, "groups", "set", QUEUE, "max_messages=1000")
        first = orders.message()
        self.assertEqual(first.payload, b"old")
        self.assertTrue(any(expiry(left) in first.body for left in range(400, 600)))
        self.expect(orders, [b"new", b""])
        self.assertEqual([(m.payload, m.retain) for m in (states.message(), states.message())],
                         [(b"on", True), (b"off", True)])
        self.assertEqual(retained(self.node.mqtt, "site/#"), {"site/orders/state": b"off"})
        self.assertIsNone(self.there.message(0.3))
        self.await_status(self.node, incoming_backlog=0, missed=1)

    def test_a_look_at_the_topic_takes_no_job_from_a_queue_without_workers(self):
        self.connect(f"shared_group $queue/site/jobs declared=false max_messages={ROOM}")
        worker = self.subscriber("$queue/site/jobs")
        worker.unsubscribe("$queue/site/jobs")
        self.send([("site/jobs", payload) for payload in numbers(3 * ROOM)])
        self.expect(self.subscriber("site/jobs"), numbers(3 * ROOM)[ROOM:])
        self.expect(self.subscriber("$queue/site/jobs"), numbers(3 * ROOM))

    def test_a_queue_that_drops_at_its_limit_holds_up_no_other_topic(self):
        self.connect("max_queue_disk 2MB", "shared_group $queue/site/temp max_messages=10 "
                     "overflow=drop_newest")
        worker = self.subscriber(QUEUE)
        self.send([("site/temp", payload.ljust(2000)) for payload in numbers(1000)])
        self.order(numbers(ROOM))
        self.expect(worker, numbers(ROOM))
        self.assertEqual(status(self.node)["incoming_backlog"], 0)
        self.expect(self.subscriber("$queue/site/temp"), [p.ljust(2000) for p in numbers(10)])

    def test_no_client_id_names_the_stored_messages(self):
        def connect(clean):
            client = self.client(self.node.mqtt, "$bridge-in/local.site", clean=clean)
            self.assertEqual(client.connack.reason, 0)
            client.disconnect()

        self.connect()
        connect(clean=False)
        self.order(numbers(2 * ROOM))
        self.await_status(self.node, incoming_backlog=ROOM)
        clients = self.node.api("/api/v5/clients")[1]
        self.assertCountEqual([row["clientid"] for row in clients["data"]],
                              ["local.site", "$bridge-in/local.site"])
        self.assertEqual(clients["meta"]["count"], 2)
        self.assertEqual(self.node.api("/api/v5/slow_subscriptions")[1]["data"], [])
        stats = self.node.api("/api/v5/stats")[1][0]
        self.assertEqual([stats["cluster_sessions.count"], stats["durable_sessions.count"]], [2, 2])
        connect(clean=True)
        with self.assertRaises(mqtt.Closed):
            mqtt.Client(self.node.mqtt, "$bridge-in/\0local.site")
        self.assertEqual(status(self.node)["incoming_backlog"], ROOM)
        ctl(self.node, "call", "DELETE", "/clients/$bridge-in%2F%00local.site/session")
        self.await_status(self.node, incoming_backlog=0)

    def test_the_end_of_their_queue_keeps_their_order_and_makes_dead_letters(self):
        count = 3000
        self.connect()
        self.order(numbers(count))
        reader = self.subscriber("site/orders")
        ctl(self.node, "groups", "delete", QUEUE, "--undeclare")
        self.order([b"new"])
        self.expect(reader, numbers(count)[ROOM:] + [b"new"])
        self.assertIn(QUEUE, self.await_alarm(self.node, "group_ended/" + QUEUE)["message"])
        worker = self.subscriber(QUEUE)
        ctl(self.node, "groups", "set", QUEUE, f"max_messages={count}")
        ctl(self.node, "dead-letters", "replay", QUEUE, "--all")
        self.assertCountEqual([worker.message().payload for _ in range(count)], numbers(count))

    def test_a_move_leaves_dead_letters_only_of_those_that_the_new_queue_lacks(self):
        successor = "$queue/site/+"
        self.connect()
        self.order(numbers(3 * ROOM))
        self.send([("site/orders/other", b"does not match")])
        ctl(self.node, "groups", "set", successor, "declared=true", f"max_messages={ROOM}")
        ctl(self.node, "groups", "move", QUEUE, successor, "--undeclare")
        self.restart(self.node)
        self.expect(self.subscriber(successor), numbers(3 * ROOM))
        self.await_status(self.node, incoming_backlog=0)
        self.assertEqual(self.node.api("/api/v5/backlogs")[1]["totals"]["dead_letters"], 1)

    @tier.deep_only
    def test_more_topics_than_lanes_stop_no_other(self):
        self.connect("max_queue_memory 4MiB", "shared_group $queue/site/temp")
        self.send([(f"site/orders/{i % 4000}", p) for i, p in enumerate(numbers(8000))])
        self.assertLess(status(self.node)["blocked_topics"], 2000)
        self.send([("site/temp", b"passes")])
        self.expect(self.subscriber("$queue/site/temp"), [b"passes"])
        self.restart(self.node)
        worker = self.subscriber(QUEUE)
        place = {int(worker.message().payload): i for i in range(8000)}
        self.assertEqual([n for n in range(4000) if place[n] > place[n + 4000]], [])

    @tier.deep_only
    def test_it_pushes_back_before_a_dead_letter_is_trimmed(self):
        self.connect("max_queue_disk 16MiB",
                     "shared_group $queue/old max_age_s=1 on_max_age=dead_letter")

        def letters():
            return self.node.api("/api/v5/backlogs")[1]["totals"]["dead_letters"]
        publish_all(self.client(self.node.mqtt), (("old", p) for p in numbers(20, 50000)))
        self.await_equal(letters, 20)
        publish_all(self.there, (("site/orders", p) for p in numbers(400, 50000)))
        self.await_equal(lambda: "is full" in str(status(self.node)["last_error"]), True)
        self.assertIn(status(self.node)["incoming_backlog"], range(50, 200))
        self.assertIn("site/orders", self.await_alarm(self.node, "bridge_stalled", 120)["message"])
        self.assertEqual(letters(), 20)
        worker = self.subscriber(QUEUE)
        self.assertEqual(sorted(int(worker.message().payload) for _ in range(400)), [*range(400)])

    @tier.deep_only
    def test_a_removed_bridge_delivers_its_orders_until_they_are_discarded(self):
        self.connect()
        self.order(numbers(3 * ROOM))
        reload(self.node, [FULL])
        self.assertIn("100 messages", self.await_alarm(self.node, "bridge_removed/up")["message"])
        ctl(self.node, "groups", "set", QUEUE, f"max_messages={2 * ROOM}")
        self.await_status(self.node, state="removed", incoming_backlog=ROOM)
        ctl(self.node, "bridges", "delete", "up", code=1)
        ctl(self.node, "bridges", "delete", "up", "--discard")
        self.await_equal(lambda: self.node.api("/api/v5/clients")[1]["data"], [])
        self.await_equal(lambda: status(self.node), {})
        self.expect(self.subscriber(QUEUE), numbers(2 * ROOM))


if __name__ == "__main__":
    unittest.main()
