"""Time-outs and payments on a cluster that is full."""
import itertools
import json
import re
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import is_sanitized, wait_until
from testlib import shortages
from testlib.control_case import PATIENCE_S
from testlib.step_case import RETRY_LATER, StepCase, pairs, step
from webserver import WebServer

NAMES = "/mqtt/delayed/names/"
PERSISTENT = {"clean": False, "expiry": 600}


class FullCase(StepCase):
    def pay(self, shop, order, payload="paid"):
        return step(shop, "paid", payload, delayed_cancel=order, dedup_id=order).reason

    def fill(self, publish, limit=2000):
        """Returns the number of messages that were accepted."""
        return next(i for i in range(limit) if publish(i) == RETRY_LATER)


class FullBacklogTest(FullCase):
    node_count = 3
    options = ("max_queue_disk 8000000", "max_queue_head_messages 16", "tenant_share 100",
               "shared_group $queue/full declared=true", "shared_group $queue/paid declared=true")

    def test_only_the_time_outs_of_the_full_group_wait(self):
        shop = self.connect()
        backlog = self.fill(lambda i: step(shop, "full", bytes(20000)).reason)
        for i in range(40):
            step(shop, f"$delayed/1h;id=p{i}/close")
        self.assertIn(self.fill(lambda i: self.pay(shop, f"p{i}", bytes(100000)), 40),
                      range(17, 40), "the head and the reserve")
        closer = self.member()
        for i in range(300):
            step(shop, f"$delayed/1ms;id=t{i}/full", str(i))
        step(shop, "$delayed/1ms/" + self.topic, "on time")
        self.assertEqual(closer.message().payload, b"on time")
        self.assertEqual(step(shop, "$delayed/0;id=t0/full", "").reason, 0)
        wait_until(lambda: any(a["name"] == "delayed_held" and "299 delayed" in a["message"]
                               and "$queue/full" in a["message"]
                               for a in self.get("/alarms")["data"]), PATIENCE_S, "the alarm")
        self.assertRegex(self.get("/prometheus/stats"),
                         r"\navocet_delayed_overdue_seconds (?!0\.000)")
        self.cluster.leader().kill()
        self.cluster.leader()
        self.node.wait_serving()
        worker = self.connect()
        worker.subscribe("$queue/full", 1)
        payloads = [worker.message().payload for _ in range(backlog + 299)]
        self.assertEqual(payloads[backlog:], [b"%d" % i for i in range(1, 300)])


class RefusalTextTest(FullCase):
    options = ("max_queue_disk 8000000", "max_queue_head_messages 16",
               "shared_group $queue/paid max_messages=1", "shared_group $queue/full declared=true",
               "shared_group $queue/second declared=true")

    def test_a_refusal_names_the_limit_of_a_queue(self):
        shop = self.connect()
        step(shop, "$delayed/1h;id=order/close")
        self.assertEqual(step(shop, "paid").reason, 0)
        for properties in {}, {"delayed_cancel": "order", "dedup_id": "order"}:
            self.assert_refused(step(shop, "paid", **properties), RETRY_LATER, "max_messages")
        status, body = self.node.api("/api/v5/publish", "POST",
                                     {"topic": "paid", "payload": "x", "qos": 1})
        self.assertEqual(status, 503)
        self.assertIn("max_messages", body["reason"])

    def test_a_refusal_says_that_other_backlogs_count(self):
        shop, device = self.connect(), self.connect(client_id="away", **PERSISTENT)
        device.subscribe("away", 1)
        device.close()
        for topic in "full", "second", "away":
            self.fill(lambda _, topic=topic: step(shop, topic, bytes(20000)).reason)
        self.assert_refused(step(shop, "away", bytes(20000)), RETRY_LATER, "all backlogs together")


class LoweredLimitTest(FullCase):
    options = ("max_queue_disk 8000000", "tenant_share 100")

    def test_dead_letters_stay_and_the_alarm_names_them(self):
        shop = self.connect()
        self.call(200, "POST", "/streams", {"name": "s", "topic_filter": self.topic,
                                            "limits": {"max_shard_message_bytes": "16KiB"}})
        for _ in range(40):
            step(shop, "$delayed/1ms/unmatched", bytes(20000))
        wait_until(lambda: self.get("/mqtt/delayed/messages")["data"] == [], PATIENCE_S, "firing")
        self.call(200, "PUT", "/configs", {"max_queue_disk": 400000})
        closer = self.member()
        step(shop, "$delayed/1ms/" + self.topic, "late")
        held, = wait_until(lambda: [a for a in self.get("/alarms")["data"]
                                    if a["name"] == "delayed_held"], PATIENCE_S, "the alarm")
        self.assertIn("avocetctl dead-letters list", held["message"])
        letters, = self.get("/dead_letters")["data"]
        self.assertEqual(letters["count"], 40)
        self.call(200, "DELETE", "/mqtt/delayed/unmatched")
        self.assertEqual(closer.message().payload, b"late")


class NewLeaderTest(FullCase):
    options = ("max_queue_disk 8000000", "max_queue_head_messages 16", "tenant_share 100",
               "shared_group $queue/full declared=true")

    def test_a_full_backlog_that_turns_into_dead_letters_keeps_them(self):
        shop = self.connect()
        count = self.fill(lambda i: step(shop, "full", bytes(20000)).reason)
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        full = "/shared_groups/%24queue%2Ffull"
        self.call(200, "PATCH", full, {"max_age_s": 1, "on_max_age": "dead_letter"})
        wait_until(lambda: self.get(full)["depth"] == 0, PATIENCE_S, "no job is left")
        self.assertEqual(step(self.connect(), "full", bytes(20000)).reason, RETRY_LATER)
        self.assertEqual(self.get(full)["dead_letters_stored"], count)


class FullDiskTest(FullCase):
    node_count = 3
    options = ("storage_map_size 24000000", "max_retained_bytes 1GB",
               "shared_group $queue/paid declared=true")

    def fill_with_retained_messages(self, shop):
        """The first refusal may end at once, when a checkpoint frees its buffers."""
        numbers = itertools.count()
        for _ in range(50):
            accepted = self.fill(
                lambda _: step(shop, f"kept/{next(numbers)}", bytes(100000), retain=True).reason)
            if accepted == 0:
                return
            time.sleep(1)
        self.fail("the cluster does not stay full")

    def test_cancellations_pass_and_payments_have_a_reserve(self):
        shop, old = self.connect(), self.connect(version=4)
        for i in range(400):
            step(shop, f"$delayed/1h;id=o{i}/close")
        self.node.api("/api/v5" + NAMES + "http", "PUT",
                      {"topic": "close", "payload": "x", "delay_s": 3600})
        self.fill_with_retained_messages(shop)
        self.assertGreater(self.fill(lambda i: self.pay(shop, f"o{i}", bytes(100000)), 398), 5)
        pending = self.get("/mqtt/delayed/messages")["meta"]["count"]
        self.assertEqual(step(shop, "$delayed/0;id=o398/close", "").reason, 0)
        old.publish("$delayed/0;id=o399/close", "", 1)
        self.call(204, "DELETE", NAMES + "http")
        self.assertEqual(self.get("/mqtt/delayed/messages")["meta"]["count"], pending - 3)


@unittest.skipIf(is_sanitized(), "a sanitizer's own memory exceeds the limit")
class FullMemoryTest(FullDiskTest):
    node_count = 1
    options = ("memory_limit 67108864", "shared_group $queue/paid declared=true")


@unittest.skipIf(is_sanitized(), "a sanitizer's own memory exceeds the limit")
class RefusedPaymentTest(FullCase):
    node_count, options = FullMemoryTest.node_count, FullMemoryTest.options
    fill_with_retained_messages = FullDiskTest.fill_with_retained_messages

    def test_a_payment_that_lacks_memory_postpones_its_time_out(self):
        def pay_late(number):
            self.call(204, "POST", f"{NAMES}o{number}/move?owner=mqtt:", {"delayed_remaining": 30})
            return self.pay(shop, f"o{number}", bytes(100000))

        shop = self.connect()
        for i in range(400):
            step(shop, f"$delayed/1h;id=o{i}/close")
        self.fill_with_retained_messages(shop)
        refused = f"{NAMES}o{self.fill(pay_late, 400)}?owner=mqtt:"
        self.assert_refused(step(shop, "paid", bytes(100000)), RETRY_LATER, "memory limit")
        wait_until(lambda: self.get(refused)["delayed_remaining"] > 30, PATIENCE_S, "it waits")


@unittest.skipIf(is_sanitized(), "a sanitizer's own memory exceeds the limit")
class RepeatedPaymentTest(FullCase):
    node_count, options = 1, ("shared_group $queue/paid declared=true",)

    def applied_index(self):
        text = self.get("/prometheus/stats")
        return int(re.search(r"\navocet_cluster_applied_index (\d+)", text)[1])

    def test_a_loop_of_refused_payments_does_not_flood_the_log(self):
        shop = self.connect()
        for name in "order", *(f"o{i}" for i in range(400)):
            step(shop, f"$delayed/1h;id={name}/close")
        shortages.exhaust_memory([self.node])
        self.fill(lambda i: self.pay(shop, f"o{i}", bytes(10000)), 400)
        self.call(204, "POST", f"{NAMES}order/move?owner=mqtt:", {"delayed_remaining": 30})
        before, began = self.applied_index(), time.monotonic()
        for _ in range(300):
            self.assertEqual(self.pay(shop, "order", bytes(60000)), RETRY_LATER)
            time.sleep(0.005)
        self.assertLess(self.applied_index() - before, 10 + 3 * (time.monotonic() - began))
        self.assertGreater(self.get(f"{NAMES}order?owner=mqtt:")["delayed_remaining"], 30)


class UnreadCase(FullCase):
    """The node has no memory for the copies of a packet of this size."""
    LARGE = 15 << 20
    node_count, options = FullMemoryTest.node_count, FullMemoryTest.options

    def large_packet(self, topic, qos=1, is_repeat=False, **properties):
        listed = pairs(**properties)
        body = mqtt.text(topic) + (b"\x7f\x01" if qos else b"") + mqtt.varint(len(listed)) + listed
        return mqtt.packet(mqtt.PUBLISH, is_repeat << 3 | qos << 1, body + bytes(self.LARGE))

    def begin_large(self, client, topic, **properties):
        packet = self.large_packet(topic, **properties)
        client.send(packet[:400000])
        return packet[400000:]

    def make_due(self, name, owner=""):
        self.call(204, "POST", f"{NAMES}{name}/move?owner=mqtt:{owner}", {"delayed_remaining": 4})

    def outcome(self, name, owner=""):
        """Waits until the time-out is postponed, or has fired."""
        def result():
            status, body = self.node.api(f"/api/v5{NAMES}{name}?owner=mqtt:{owner}")
            left = body.get("delayed_remaining") if status == 200 else None
            return "fired" if left is None else "postponed" if left > 30 else None

        wait_until(result, PATIENCE_S, f"{name} is postponed or fires")
        return result()


@unittest.skipIf(is_sanitized(), "a sanitizer's own memory exceeds the limit")
class UnreadPaymentTest(UnreadCase):
    @classmethod
    def setUpClass(cls):
        def authorize(request):
            denies = json.loads(request.body)["topic"] == "denied"
            return 200, {"result": "deny" if denies else "allow"}

        service = WebServer(authorize)
        cls.addClassCleanup(service.stop)
        cls.options += ("plugin http", "plugin_opt_acl_url " + service.url("/"))
        super().setUpClass()

    def test_it_postpones_its_own_time_out(self):
        shop = self.connect()
        for name in "paid", "keyed", "denied", "unpaid":
            step(shop, f"$delayed/1h;id={name}/close")
            self.make_due(name)
        rest = self.begin_large(shop, "paid", delayed_cancel="paid", dedup_id="paid")
        self.begin_large(self.connect(), "$dedup/key/paid", delayed_cancel="keyed")
        self.begin_large(self.connect(), "denied", delayed_cancel="denied", dedup_id="denied")
        self.assertEqual([self.outcome(name) for name in ("paid", "keyed", "denied", "unpaid")],
                         ["postponed", "postponed", "fired", "fired"])
        shortages.set_memory_limit([self.node], "1GiB")
        shop.send(rest)
        self.assertEqual(shop.next_answer().reason, 0)


@unittest.skipIf(is_sanitized(), "a sanitizer's own memory exceeds the limit")
class OverduePacketTest(UnreadCase):
    def test_it_is_refused_at_the_end_of_its_turn(self):
        shop = self.connect()
        shop.sock.settimeout(30 + PATIENCE_S)
        began = time.monotonic()
        shop.send(self.large_packet("pictures"))
        self.assert_refused(shop.next_answer(), RETRY_LATER, "memory_limit")
        self.assertGreater(time.monotonic() - began, 29)
        self.assertEqual(step(shop, "small").reason, 0x10)


@unittest.skipIf(is_sanitized(), "a sanitizer's own memory exceeds the limit")
class RefusedPacketTest(UnreadCase):
    """At the memory limit, a large message must not hold up the packets after it."""
    options = ("tenant_share 100", "shared_group $queue/paid declared=true")

    def setUp(self):
        super().setUp()
        shortages.set_memory_limit([self.node], "1GiB")
        self.shop = self.connect()
        wait_until(lambda: step(self.shop, "$delayed/1h;id=order/close").reason == 0, PATIENCE_S,
                   "the node accepts messages")

    def assert_no_memory(self, answer):
        self.assert_refused(answer, RETRY_LATER, "memory_limit")

    def begin_lasting_shortage(self):
        shortages.exhaust_memory([self.node])
        probe = self.connect()
        probe.send(self.large_packet("pictures"))
        self.assert_no_memory(probe.next_answer())

    def test_a_result_before_an_acknowledgement_waits(self):
        worker = self.connect(properties=pairs(job_requests="true"))
        worker.subscribe("$queue/work", 1)
        self.shop.subscribe("reply", 1)
        step(self.shop, "work")
        job = worker.expect(mqtt.PUBLISH)
        self.begin_lasting_shortage()
        packet = self.large_packet("reply")
        worker.send(packet[:400000])
        time.sleep(1.5)
        shortages.set_memory_limit([self.node], "1GiB")
        worker.send(packet[400000:])
        worker.ack(mqtt.PUBACK, job.id)
        self.assertEqual(worker.next_answer().reason, 0)
        self.assertEqual(len(self.shop.message().payload), self.LARGE)

    def test_a_message_over_the_size_limit_is_not_invited_again(self):
        self.call(200, "PUT", "/configs", {"message_size_limit": self.LARGE - 1})
        self.addCleanup(self.call, 200, "PUT", "/configs", {"message_size_limit": 0})
        shortages.exhaust_memory([self.node])
        self.shop.send(self.large_packet("pictures"))
        self.assert_refused(self.shop.next_answer(), RETRY_LATER, "message_size_limit")

    def test_a_payment_follows_large_messages(self):
        step(self.shop, "$delayed/1h;id=soon/close")
        self.begin_lasting_shortage()
        self.make_due("soon")
        for qos in 0, 1, 2:
            self.shop.send(self.large_packet("pictures", qos))
        self.shop.publish("paid", "x", 1, wait=False,
                          properties=pairs(delayed_cancel="soon", dedup_id="soon"))
        for kind in mqtt.PUBACK, mqtt.PUBREC:
            answer = self.shop.next_answer()
            self.assertEqual(answer.kind, kind)
            self.assert_no_memory(answer)
        if self.shop.next_answer().reason != 0:
            self.assertEqual(self.outcome("soon"), "postponed")

    def test_a_large_payment_postpones_its_time_out(self):
        self.begin_lasting_shortage()
        self.make_due("order")
        rest = self.begin_large(self.shop, "paid", delayed_cancel="order", dedup_id="order")
        self.assertEqual(self.outcome("order"), "postponed")
        self.shop.send(rest)
        self.assert_no_memory(self.shop.next_answer())

    def test_the_answer_waits_for_the_end_of_the_packet(self):
        shortages.exhaust_memory([self.node])
        packet = self.large_packet("pictures")
        self.shop.send(packet[:-1])
        self.assertIsNone(self.shop.receive(1))
        self.shop.send(packet[-1:])
        self.assert_no_memory(self.shop.next_answer())

    def test_a_refusal_frees_a_recorded_packet_id(self):
        """After a reconnect, the client repeats an accepted message without DUP."""
        def send_small(client, payload):
            client.send(mqtt.packet(mqtt.PUBLISH, 4, mqtt.text("once") + b"\x7f\x01\0" + payload))
            return client.next_answer().reason

        reader = self.connect()
        reader.subscribe("once", 2)
        first = self.connect(client_id="exact", **PERSISTENT)
        self.assertEqual(send_small(first, b"first"), 0)
        self.assertEqual(reader.message().payload, b"first")
        second = self.connect(client_id="exact", **PERSISTENT)
        shortages.exhaust_memory([self.node])
        second.send(self.large_packet("once", 2))
        self.assert_no_memory(second.next_answer())
        shortages.set_memory_limit([self.node], "1GiB")
        wait_until(lambda: send_small(second, b"next") == 0, PATIENCE_S, "it is accepted")
        self.assertEqual(reader.message().payload, b"next")

    def test_packets_that_cannot_be_refused_wait_and_hold_up_no_other(self):
        old = self.connect(version=4)
        exact = self.connect(client_id="repeats", **PERSISTENT)
        shortages.exhaust_memory([self.node])
        packets = {old: mqtt.packet(mqtt.PUBLISH, 2, mqtt.text("t") + b"\0\1" + bytes(self.LARGE)),
                   exact: self.large_packet("t", 2, is_repeat=True)}
        for client, packet in packets.items():
            client.send(packet[:400000])
        self.shop.send(self.large_packet("pictures"))
        self.assert_no_memory(self.shop.next_answer())
        shortages.set_memory_limit([self.node], "1GiB")
        wait_until(lambda: step(self.shop, "paid").reason == 0, PATIENCE_S, "the shortage ends")
        for client, packet in packets.items():
            client.send(packet[400000:])
            self.assertLess(client.next_answer().reason or 0, 0x80)


if __name__ == "__main__":
    unittest.main()
