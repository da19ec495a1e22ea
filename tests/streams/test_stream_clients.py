"""Clients, groups and sinks that read streams."""
import json
import pathlib
import tempfile
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import RULES
from harness import wait_until
from stream_case import PATIENCE_S, StreamCase, group_path, number_in, user_property
from testlib.http_service import Service

SMALL_HEAD = ("max_queue_head_messages 16",)  # so that readers fall behind at once


class ReaderTest(StreamCase):
    options = SMALL_HEAD

    def test_each_offset_continues_with_live_messages(self):
        self.create()
        self.publish(range(200))
        first = self.reader(self.filter, offset="earliest")
        messages = self.expect(first, range(200))
        stamps = [number_in(message, "ts") for message in messages]
        self.assertEqual(stamps, sorted(set(stamps)))
        self.assertEqual({message.topic for message in messages}, {self.name + "/t"})
        starts = {first: 200, self.reader(self.filter): 200,
                  self.reader(self.filter, offset=stamps[150]): 150,
                  self.reader(f"{self.filter};offset={stamps[70]}", version=4): 70,
                  self.reader(self.filter + ";offset=earliest", version=4): 0}
        self.publish(range(200, 300))
        for client, start in starts.items():
            self.expect(client, range(start, 300))

    def test_filter_selects_topics_and_qos_0_is_stored(self):
        self.create()
        publisher = self.connect()
        for n in range(100):
            publisher.publish(f"{self.name}/{n % 10}", str(n))
        self.wait_status(messages=100)
        self.expect(self.reader(f"{self.filter};offset=earliest/+/3"), range(3, 100, 10))

    def test_position_survives_until_unsubscribe(self):
        self.create()
        for version in 4, 5:
            def resume():
                return self.reader(self.filter + ";offset=earliest", f"keeper{version}",
                                   version=version, clean=False, expiry=600)

            start = 0 if version == 4 else 100
            self.publish(range(start, start + 50))
            client = resume()
            self.expect(client, range(start + 50))
            self.wait_status(max_lag=0)
            client.disconnect()
            self.publish(range(start + 50, start + 100))
            client = resume()
            self.expect(client, range(start + 50, start + 100))
            client.unsubscribe(self.filter)
            client.subscribe(self.filter + ";offset=earliest", qos=1)
            self.expect(client, range(start + 100))
            client.unsubscribe(self.filter)

    def test_seek_rewinds_a_plain_subscription(self):
        self.create()
        client = self.reader(self.filter)
        self.publish(range(60))
        messages = self.expect(client, range(60))
        self.wait_status(max_lag=0)
        self.seek(self.get(self.path)["readers"][0]["subscription"], number_in(messages[20], "ts"))
        self.expect(client, range(20, 60))

    def test_group_shares_one_position(self):
        self.create()
        self.publish(range(100))
        members = [self.reader(f"$share/g/{self.filter};offset=earliest", version=version)
                   for version in (4, 5)]
        received = []

        def has_all():
            for member in members:
                while (message := member.message(0.01)) is not None:
                    received.append(int(message.payload))
            return len(received) >= 200

        self.publish(range(100, 200))
        wait_until(has_all, PATIENCE_S, "the group has every message")
        self.wait_status(readers=1, max_lag=0, messages=200)
        self.assertEqual(sorted(received), list(range(200)))

    def test_sink_replays_after_a_seek(self):
        self.create()
        self.publish(range(50))
        service = self.enterContext(Service())
        self.refused("in the future", "PUT", "/sinks/replay", {
            "type": "http", "filter": self.filter + ";offset=9999999999", "url": service.url})
        sink = self.call(200, "PUT", "/sinks/replay", {
            "type": "http", "filter": self.filter, "url": service.url, "ordered": True,
            "paused": True}).body
        self.seek(sink["group"], "earliest")
        self.call(200, "POST", "/sinks/replay/resume")
        self.publish(range(50, 60))
        self.wait_status(messages=60, max_lag=0)
        self.assertEqual([int(json.loads(request.body)["payload"]) for request in service.requests],
                         list(range(60)))
        self.call(204, "DELETE", "/sinks/replay")

    def test_overtaken_reader_is_reported(self):
        self.create("64KiB")
        session = {"clean": False, "expiry": 600}
        self.reader(self.filter, "slow", **session).disconnect()
        self.publish(range(500), padding=1000)
        wait_until(lambda: self.get(self.path)["status"]["bytes"] <= 65536, PATIENCE_S, "a trim")
        client = self.connect("slow", **session)
        expected = skipped = 0
        while expected < 500:
            message = client.message()
            gap = number_in(message, "stream-skipped") or 0
            self.assertEqual(int(message.payload), expected + gap)
            expected, skipped = expected + gap + 1, skipped + gap
        self.assertGreater(skipped, 300)
        self.assertEqual(self.get(self.path)["readers"][0]["skipped"], skipped)
        wait_until(lambda: "messages_dropped" in json.dumps(self.get("/alarms")), PATIENCE_S,
                   "the alarm")

    def test_refusals_and_deletion(self):
        self.create()
        client = self.connect()
        self.assertEqual(client.subscribe(["$stream/none", self.filter + ";offset=x"]), [0x8F] * 2)
        self.assertEqual(
            client.subscribe(self.filter, properties=user_property("stream-offset", "x")), [0x83])
        self.assertEqual(client.subscribe(self.filter + ";offset=9999999999"), [0x83])
        self.assertEqual(
            client.subscribe(self.filter, properties=user_property("stream-offset", "9" * 16)),
            [0x83])
        self.assertEqual(self.connect(version=4).subscribe("$stream/none"), [0x80])
        client = self.reader(self.filter)
        self.call(204, "DELETE", self.path)
        self.assertEqual(client.expect(mqtt.DISCONNECT).reason, 0x98)


@tier.deep_only
class SlowReaderTest(StreamCase):
    options = ("max_output_bytes 1048576",)

    def test_replay_at_qos_0_waits_for_the_client(self):
        self.create("64MiB")
        publisher = self.connect()
        for n in range(1000):
            publisher.publish(f"{self.name}/t", str(n) + " " * 20000, qos=1)
        slow = [self.connect(), self.connect("slow", version=4, clean=False)]
        for client in slow:
            client.subscribe(self.filter + ";offset=earliest", qos=0)
        self.expect(self.reader(self.filter, offset="earliest"), range(1000))
        for client in slow:
            self.expect(client, range(1000))
        self.wait_status(max_lag=0)

    def test_blocked_member_at_qos_0_loses_its_share_to_the_others(self):
        self.create("64MiB")
        group = "$share/g/" + self.filter
        self.call(200, "PUT", group_path(group), {"declared": True, "ack_timeout_s": 1})
        blocked = self.connect()
        blocked.subscribe(group, qos=0)
        publisher = self.connect()
        for n in range(1000):
            publisher.publish(f"{self.name}/t", str(n) + " " * 20000, qos=1)
        received = set()

        def read(client):
            while (message := client.message(0.05)) is not None:
                received.add(int(message.payload))
            return self.get(self.path)["status"]["max_lag"] == 0

        other = self.reader(group)
        wait_until(lambda: read(other), PATIENCE_S, "the group has finished")
        wait_until(lambda: read(blocked) and read(other) and len(received) == 1000, PATIENCE_S,
                   "every message has arrived")
        self.assertEqual(self.get(group_path(group))["dead_letters_stored"], 0)


@tier.deep_only
class DeadLetterLoopTest(StreamCase):
    def reject(self, client):
        message = client.message(ack=False)
        client.send(mqtt.packet(mqtt.PUBACK, 0, message.id.to_bytes(2, "big") + b"\x80"))
        return message.topic

    def test_stream_stores_a_dead_letter_of_its_reader_once(self):
        self.create()
        group, letters = "$share/g/" + self.filter, self.name + "/dead"
        self.call(200, "PUT", group_path(group), {"declared": True, "dead_letter": letters})
        member = self.reader(group)
        self.publish([0])
        self.assertEqual([self.reject(member), self.reject(member)], [self.name + "/t", letters])
        wait_until(lambda: self.get(group_path(group))["dead_letters_stored"] == 2, PATIENCE_S,
                   "both dead letters")
        self.wait_status(messages=2, max_lag=0)

    def test_dead_letter_of_a_record_is_not_recorded(self):
        audit, queue = "$share/audit/$stream/avocet.history", "$share/q/work/#"
        self.call(200, "PUT", group_path(queue), {"declared": True, "history": True})
        self.call(200, "PUT", group_path(audit), {"declared": True, "dead_letter": "work/dead"})
        auditor, worker, publisher = self.reader(audit), self.reader(queue), self.connect()
        publisher.publish("work/first", qos=1)
        self.assertEqual(worker.message().topic, "work/first")
        self.reject(auditor)
        self.assertEqual(worker.message().topic, "work/dead")
        publisher.publish("work/second", qos=1)
        self.assertEqual(worker.message().topic, "work/second")
        self.assertEqual(json.loads(auditor.message().payload)["topic"], "work/second")


class AuthorizationTest(StreamCase):
    """The user database authorizes the subscriptions, and the ACL file the deliveries."""

    @classmethod
    def setUpClass(cls):
        path = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "acl")
        path.write_text("topic read $stream/#\ntopic read acl/#\ntopic deny acl/secret\n")
        cls.options = ("user_database true", f"acl_file {path}")
        super().setUpClass()

    def allow_only(self, client_id, *filters):
        self.call(204, "PUT", f"{RULES}/clients/{client_id}", {"rules": [
            *({"permission": "allow", "action": "subscribe", "topic": text} for text in filters),
            *({"permission": "deny", "action": "all", "topic": text}
              for text in ("#", "$stream/#"))]})

    def test_acl(self):
        self.create()
        self.allow_only("topics", "acl/#")
        self.allow_only("part", "$stream/#", "acl/t")
        self.publish([0])
        self.publish([1], "secret")
        self.publish([2])
        self.assertEqual(self.connect("topics").subscribe(self.filter), [0x87])
        self.assertEqual(self.connect("part").subscribe(self.filter), [0x87])
        readers = [self.reader(self.filter, offset="earliest"),
                   self.reader(self.filter + "/acl/t", "part", offset="earliest")]
        self.publish([3], "secret")
        self.publish([4])
        for reader in readers:
            self.expect(reader, [0, 2, 4])

        group = "$share/g/" + self.filter
        self.expect(self.reader(group, offset="earliest"), [0, 2, 4])
        self.wait_status(max_lag=0)
        row = self.get(group_path(group))
        self.assertEqual((row["dropped"]["denied"], row["dead_letters_stored"]), (2, 0))


@tier.deep_only
class FailoverTest(StreamCase):
    node_count = 3
    options = SMALL_HEAD

    def kill_leader(self):
        leader = self.cluster.leader()
        leader.kill()
        self.node = self.cluster.leader(PATIENCE_S)
        self.node.wait_serving(PATIENCE_S)
        self.addCleanup(leader.wait_serving, PATIENCE_S)
        self.addCleanup(leader.start)

    def test_reader_continues_on_another_node(self):
        self.create()
        self.publish(range(1000))
        session = {"clean": False, "expiry": 600}
        self.expect(self.reader(self.filter, "r", self.cluster.leader(), offset="earliest",
                                **session), range(400))
        self.kill_leader()
        self.publish(range(1000, 1100))
        client = self.reader(self.filter, "r", offset="earliest", **session)
        expected = 400
        while expected < 1100:
            number = int(client.message().payload)
            self.assertLessEqual(number, expected, "a gap")
            expected += number == expected
        self.wait_status(messages=1100, max_lag=0, skipped=0)
        self.call(204, "DELETE", self.path)


if __name__ == "__main__":
    unittest.main()
