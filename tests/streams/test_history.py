"""The history of timers and jobs: GET /history, avocetctl history, and its stream."""
import base64
import json
import struct
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase, send
from ctl import ctl
from harness import wait_until
from webserver import WebServer

PATIENCE_S = 30
TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


def pairs(**properties):
    return b"".join(b"\x26" + mqtt.text(name.replace("_", "-")) + mqtt.text(value)
                    for name, value in properties.items())


def column(records, name):
    return [record.get(name) for record in records]


class HistoryCase(ApiCase):
    """Each test has a topic, a group and a timer of its own name."""

    def setUp(self):
        self.name = self.topic = self._testMethodName[:60]
        self.group = "$queue/" + self.topic
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")

    def declare(self, **policy):
        self.call(200, "PUT", self.path, dict(policy, declared=True))

    def connect(self, client_id, version=5, **options):
        client = mqtt.Client(self.node.mqtt, client_id, version=version, timeout=PATIENCE_S,
                             **options)
        self.addCleanup(client.close)
        return client

    def member(self, client_id, **options):
        client = self.connect(client_id, **options)
        client.subscribe(self.group, 1)
        return client

    def set_timer(self, delay_s, name=None):
        return self.call(200, "PUT", "/mqtt/delayed/names/" + urllib.parse.quote(name or self.name),
                         {"topic": self.topic, "payload": "secret", "delay_s": delay_s}).body

    def publish(self, count):
        for first in range(0, count, 1000):
            self.call(200, "POST", "/publish/bulk",
                      [{"topic": self.topic, "payload": "x", "qos": 1}] * min(count - first, 1000))

    def search(self, **query):
        records = []
        while True:
            page = self.get("/history?" + urllib.parse.urlencode(query))
            records += page["data"]
            if not page["meta"]["hasnext"]:
                return records
            query["cursor"] = page["meta"]["cursor"]

    def metric(self, name):
        lines = send(self.node, "GET", "/api/v5/prometheus/stats").body.splitlines()
        return next(int(line.split()[-1]) for line in lines if line.split()[0] == name)

    def expect(self, outcomes, **query):
        query = query or {"delayed_id": self.name}
        wait_until(lambda: len(self.search(**query)) >= len(outcomes), PATIENCE_S, str(outcomes))
        records = self.search(**query)
        self.assertEqual(column(records, "outcome"), outcomes)
        return records


class HistoryTest(HistoryCase):
    def test_an_order_is_followed_to_its_last_consumer(self):
        self.declare(on_reject="retry")
        shop = self.connect("shop")
        for delay in (3600, 1):
            shop.publish(f"$delayed/{delay};id={self.name}/{self.topic}", "secret", 1,
                         properties=pairs(traceparent=TRACEPARENT))
        first = self.member("first", version=4)
        first.message(ack=False)
        first.close()
        second = self.member("second", clean=False, expiry=60)
        job = second.message(ack=False)
        second.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, 0x80)))
        second.message()

        records = self.expect(["scheduled", "replaced", "fired", "returned", "rejected",
                               "acknowledged"])
        self.assertEqual(column(records, "consumer")[3:], ["first", "second", "second"])
        self.assertEqual(column(records, "attempt")[3:], [1, 2, 3])
        self.assertEqual(column(records, "clientid")[:2], ["shop", "shop"])
        self.assertEqual(set(column(records, "traceparent")), {TRACEPARENT})
        self.assertEqual(records[3]["reason"], "disconnected")
        self.assertNotIn("secret", json.dumps(records))
        msgid = records[2]["msgid"]
        self.assertEqual(self.search(msgid=msgid), records[2:])
        self.assertEqual(self.search(msgid=msgid[16:].upper()), records[2:])
        self.assertEqual(self.search(msgid=records[0]["timer_id"]), records[:2])
        self.assertEqual(self.search(msgid=records[1]["timer_id"]), records[1:])
        self.assertEqual(self.search(topic=self.topic + "/#", limit=2), records)
        self.assertEqual(self.search(group=self.group, outcome="rejected"), records[4:5])
        moment = records[2]["ended_at"]
        self.assertEqual(self.search(topic=self.topic, to=moment, **{"from": moment}),
                         [record for record in records if record["ended_at"] == moment])

        lines = ctl(self.node, "history", "--name", self.name, "--from", "-1h").stdout.splitlines()
        self.assertEqual([line.split()[2] for line in lines[1:]], column(records, "outcome"))
        self.assertEqual(json.loads(ctl(self.node, "history", msgid, "--json").stdout)["data"],
                         records[2:])

    def test_each_way_to_cancel_is_told_apart(self):
        name = 'a "quoted" \\ näme\\'
        self.set_timer(3600, name)
        self.call(204, "DELETE", "/mqtt/delayed/names/" + urllib.parse.quote(name))
        msgid = self.set_timer(3600, name)["msgid"]
        ctl(self.node, "delayed", "move", msgid, "+2h")
        ctl(self.node, "delayed", "cancel", msgid)
        self.set_timer(3600, name)
        ctl(self.node, "publish", "paid", "x", "--dedup-id", "p", "--delayed-cancel", name)
        records = self.expect(["scheduled", "cancelled", "scheduled", "replaced", "cancelled",
                               "scheduled", "settled"], delayed_id=name)
        self.assertEqual(column(records, "reason"),
                         [None, None, None, "operator", "operator", None, "step"])
        lines = ctl(self.node, "history", "--name", name).stdout.splitlines()
        self.assertEqual([line for line in lines if "settled by a payment" in line], lines[-1:])
        self.assertEqual(set(column(records, "owner")), {"user:admin"})

    def test_a_dead_letter_keeps_its_name_through_a_replay(self):
        self.declare(ack_timeout_s=1, max_deliveries=1)
        hung = self.member("hung")
        self.set_timer(0)
        hung.message(ack=False)
        records = self.expect(["fired", "timed_out", "dead_letter"])
        self.assertEqual((records[2]["reason"], records[2]["consumer"]), ("max_deliveries", "hung"))
        self.assertEqual(column(self.get(self.path + "/dead_letters")["data"], "delayed_id"),
                         [self.name])
        hung.unsubscribe(self.group)
        self.declare(ack_timeout_s=0)
        self.call(200, "POST", self.path + "/dead_letters/replay", {})
        self.member("fixed").message()
        self.expect(["fired", "timed_out", "dead_letter", "acknowledged"])

    def test_a_timer_without_a_subscriber_is_a_dead_letter(self):
        self.set_timer("50ms")
        last = self.expect(["scheduled", "fired", "dead_letter"])[-1]
        self.assertEqual((last["group"], last["reason"]), ("$delayed", "no_subscriber"))

    def test_a_sink_ends_its_job_under_the_id_that_it_sends(self):
        service = WebServer(lambda request: (422, b""))
        self.addCleanup(service.stop)
        self.call(200, "PUT", "/sinks/shop",
                  {"type": "http", "filter": self.topic, "url": service.url("/in")})
        self.set_timer(0)
        self.assertIn("422", self.expect(["fired", "dead_letter"])[-1]["error"])
        service.answer = lambda request: (200, b"")
        self.set_timer(0)
        last = self.expect(["fired", "dead_letter", "fired", "acknowledged"])[-1]
        self.assertEqual(last["msgid"], service.seen[-1].headers["Avocet-Message-Id"])

    def test_other_jobs_need_the_policy(self):
        self.declare()
        worker = self.member("worker")
        self.publish(1)
        worker.message()
        wait_until(lambda: self.get(self.path)["inflight"] == 0, PATIENCE_S, "the job ends")
        self.declare(history=True, max_messages=1, overflow="drop_oldest")
        self.connect("shop").publish(self.topic, "x", 1, properties=pairs(dedup_id=self.name))
        worker.message()
        self.expect(["acknowledged"], dedup_id=self.name)
        worker.unsubscribe(self.group)
        self.publish(2)
        self.call(204, "POST", self.path + "/drain", {})
        records = self.expect(["acknowledged", "dropped", "dropped"], group=self.group)
        self.assertEqual(column(records, "reason"), [None, "queue_full", "drained"])

    def test_the_option_turns_it_off(self):
        self.assertIs(self.get("/configs/delayed_history")["value"], True)
        ctl(self.node, "config", "set", "delayed_history=false")
        self.addCleanup(ctl, self.node, "config", "set", "delayed_history=true")
        self.set_timer("50ms")
        wait_until(lambda: self.name in column(self.get("/mqtt/delayed/unmatched")["data"],
                                               "delayed_id"), PATIENCE_S, "the dead letter")
        self.assertEqual(self.search(delayed_id=self.name), [])

    def test_a_reader_of_the_history_adds_nothing_to_it(self):
        self.group = "$share/audit/$stream/avocet.history"
        ctl(self.node, "groups", "set", "$share/audit", "history=true")
        reader = self.member("auditor")
        for delay_s in (3600, 7200):
            self.set_timer(delay_s)
        messages = []
        while len(messages) < 2:  # the clients of other tests may still cause records
            messages += [m for m in [reader.message()] if self.name.encode() in m.payload]
        records = self.expect(["scheduled", "replaced"])
        self.assertEqual([dict(json.loads(message.payload), ts=record["ts"])
                          for message, record in zip(messages, records)], records)
        self.assertEqual(messages[0].topic, "$stream/avocet.history/timer/scheduled")
        self.assertEqual(self.search(group=self.group), [])

    def test_a_replay_and_the_listing_show_the_same_json(self):
        for delay_s in (3600, 7200):
            self.set_timer(delay_s)
        record = self.expect(["scheduled", "replaced"])[1]
        ts = record.pop("ts")
        reader = self.connect("reader")
        reader.subscribe("$stream/avocet.history/$stream/avocet.history/timer/replaced", 1,
                         properties=pairs(stream_offset=str(ts - 1)))
        message = reader.message()
        self.assertEqual(json.loads(message.payload), record)
        row = self.get(f"/stream/avocet.history/messages?offset={ts}&limit=1")["data"][0]
        self.assertEqual((row["topic"], base64.b64decode(row["payload"]), row["payload_size"]),
                         (message.topic, message.payload, len(message.payload)))

    def test_a_message_that_looks_like_a_stored_record_stays_as_it_is(self):
        stored = b"\x89\x00\x00\x01\x01"  # a timer fired at 1 ms
        self.call(200, "POST", "/streams", {"name": "plain", "topic_filter": "h",
                                            "limits": {"max_shard_message_bytes": "1MiB"}})
        client = self.connect("plain")
        client.publish("h", stored, 1)
        client.subscribe("$stream/plain", 1, properties=pairs(stream_offset="earliest"))
        message = client.message()
        self.assertEqual((message.topic, message.payload), ("h", stored))

    def test_bad_queries_name_their_cause(self):
        for query, text in (("msgid=42", "16 or 32"), ("delayed_id=", "delayed_id"),
                            ("topic=a/%23/b", "filter"), ("outcome=lost", "outcome"),
                            ("cursor=x", "cursor"), ("nmae=x", "nmae"),
                            ("from=2030-01-02&to=2030-01-01", "later than")):
            self.refused(text, "GET", "/history?" + query)
        self.assertIn("No records", ctl(self.node, "history", "--name", "unknown").stdout)


@tier.deep_only
class ExpiryTest(HistoryCase):
    def test_a_job_that_expires_on_its_consumers_node_is_dropped(self):
        for clean in (True, False):
            self.topic = f"expiry/{clean}"
            self.group = "$queue/" + self.topic
            self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")
            self.declare(history=True, prefetch=1)
            worker = self.member(self.topic, clean=clean, expiry=0 if clean else 60)
            shop = self.connect("shop")
            for _ in range(100):  # the group reserves jobs only for a fast consumer
                shop.publish(self.topic, "quick", 1)
                worker.message()
            shop.publish(self.topic, "slow", 1)
            slow = worker.message(ack=False)
            shop.publish(self.topic, "late", 1, properties=b"\x02" + struct.pack(">I", 1))
            time.sleep(2)  # the expiry interval, rounded up
            worker.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">H", slow.id)))
            wait_until(lambda: len(self.search(group=self.group)) == 102, PATIENCE_S, "records")
            dropped = self.search(group=self.group, outcome="dropped")
            self.assertEqual(column(dropped, "reason"), ["expired"])


@tier.deep_only
class RestartTest(HistoryCase):
    """A single node replays its log without the connections of clean sessions."""
    options = ("max_queue_head_messages 16",)
    JOBS = 3000

    def test_records_and_their_index_survive_a_kill(self):
        self.declare(history=True)
        worker = self.member("worker")
        self.set_timer(0)
        worker.message()
        self.publish(self.JOBS)
        for _ in range(self.JOBS):
            worker.message()
        self.set_timer(3600)
        everything = self.expect(["acknowledged"] * (self.JOBS + 1), group=self.group, limit=1000)
        named = self.expect(["fired", "acknowledged", "scheduled"])
        for stop in ("kill", "terminate"):
            for node in self.nodes:
                getattr(node, stop)()
            self.cluster.start()
            for self.node in self.nodes:
                self.assertEqual(self.search(delayed_id=self.name), named)
                self.assertEqual(self.search(group=self.group, limit=1000), everything)
                for record in everything[::500]:
                    self.assertIn(record, self.search(msgid=record["msgid"]))

    def test_a_purge_counts_the_jobs_on_disk(self):
        self.declare(history=True)
        self.publish(100)
        self.call(204, "POST", self.path + "/drain", {})
        counts = [record.get("count", 1) for record in self.search(group=self.group)]
        self.assertEqual(sum(counts), 100)
        self.assertGreater(max(counts), 1)


@tier.deep_only
class ClusterRestartTest(RestartTest):
    node_count = 3


@tier.deep_only
class RetentionTest(HistoryCase):
    options = ("max_queue_disk 20MiB", "tenant_share 100")  # or the reserve keeps the timer

    def test_the_oldest_records_make_room(self):
        self.set_timer(3600, "oldest")
        self.declare(history=True, max_messages=1, overflow="drop_oldest")
        self.publish(20000)
        self.set_timer(3600)
        wait_until(lambda: self.search(delayed_id="oldest") == [], PATIENCE_S, "trimming")
        self.expect(["scheduled"])
        self.assertEqual(self.metric("avocet_history_recorded"), 20001)


@tier.deep_only
class FullDiskTest(HistoryCase):
    options = ("max_queue_disk 20MiB", "max_queue_head_messages 16")

    def test_records_are_dropped_and_counted(self):
        self.declare()
        shop = self.connect("shop")

        def is_refused():
            shop.publish(self.topic, bytes(200000), 1, wait=False)
            return shop.expect(mqtt.PUBACK).reason == 0x97
        self.assertTrue(any(is_refused() for _ in range(200)))
        self.set_timer(3600)
        self.assertEqual(self.metric("avocet_history_dropped"), 1)
        self.call(204, "POST", self.path + "/drain", {})
        wait_until(lambda: self.set_timer(3600) and self.search(delayed_id=self.name), PATIENCE_S,
                   "recording resumes")


if __name__ == "__main__":
    unittest.main()
