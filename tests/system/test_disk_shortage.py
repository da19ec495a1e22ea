"""A full disk refuses new messages, and never deletes stored ones. A warning precedes every loss
to a bound. The disks are small; the settings are the defaults unless a test is about an option."""
import contextlib
import itertools
import os
import re
import shlex
import signal
import struct
import time
import unittest

import mqtt
from ctl import ctl
from harness import Cluster, is_sanitized, wait_until
from test_disk_bounds import (LARGE, MIB, REVIEW_S, cluster_on_disks, disk_bound, gauge,
                              publish_each, publisher, take_space)
from test_resources import metric
from test_storage import data, fill_disk, offline, small_disk
from tier import deep_only

PATIENCE_S = 60
TOO_HIGH = "disk_limit_too_high"
QUEUE = "$queue/jobs"


def alarm(node, name):
    rows = node.api("/api/v5/alarms?activated=true", timeout=PATIENCE_S)[1]["data"]
    return next((row for row in rows if row["name"] == name), None)


def await_alarm(node, name, *texts):
    def find():
        row = alarm(node, name)
        return row if row and all(text in row["message"] for text in texts) else None
    return wait_until(find, PATIENCE_S, f"{name} with {texts}")


def leave_session(node, name, topic):
    session = mqtt.Client(node.mqtt, name, clean=False)
    session.subscribe(topic, 1)
    session.disconnect()
    node.wait_offline(name, PATIENCE_S)


def create_stream(node, max_bytes):
    definition = {"name": "events", "topic_filter": "events",
                  "limits": {"max_shard_message_bytes": max_bytes}}
    status, body = node.api("/api/v5/streams", "POST", definition)
    assert status < 300, body


def stream_messages(node):
    return node.api("/api/v5/stream/events")[1]["status"]["messages"]


def group(node):
    return node.api("/api/v5/shared_groups/$queue%2Fjobs")[1]


def reject(worker, count):
    for _ in range(count):
        packet_id = worker.message(PATIENCE_S, ack=False).id
        worker.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", packet_id, 0x80)))


def is_voter(cluster, node):
    members = cluster.leader().api("/api/v5/cluster")[1]["members"]
    return any(member["id"] == node.number and member["voter"] for member in members)


@contextlib.contextmanager
def filled(nodes):
    balloons = [fill_disk(node) for node in nodes]
    yield
    for balloon in balloons:
        os.remove(balloon)


def shrink(node):
    with open(node.config, encoding="utf-8") as f:
        text = f.read()
    with open(node.config, "w", encoding="utf-8") as f:
        f.write(text.replace("memory_limit 400MiB", "memory_limit 100MiB"))
    node.process.send_signal(signal.SIGHUP)


class ShortageCase(unittest.TestCase):
    def store(self, node, topic, count, payload=LARGE):
        self.assertEqual(publish_each(publisher(node), [topic] * count, payload), 0)

    def expect_backlog(self, node, name, count):
        session = mqtt.Client(node.mqtt, name, clean=False, timeout=PATIENCE_S)
        for number in range(count):
            self.assertIsNotNone(session.message(), f"message {number} of {count}")

    def await_refusal(self, node):
        """Retained messages use up the space that the nodes have set aside."""
        p, topics = publisher(node), (f"filler/{number}" for number in itertools.count())
        wait_until(lambda: publish_each(p, list(itertools.islice(topics, 20)), LARGE, True),
                   PATIENCE_S, "publishers are refused")
        await_alarm(node, "disk_full")

    def await_publishing(self, cluster):
        for node in cluster.nodes:
            node.wait_serving(PATIENCE_S)
            wait_until(lambda n=node: publish_each(publisher(n), ["kept"], b"1", True) == 0,
                       PATIENCE_S, "publishing resumes")


class FullDiskTest(ShortageCase):
    def test_two_full_disks_delete_no_dead_letter_and_no_message_of_a_stream(self):
        with cluster_on_disks(3, 512) as c:
            node = c.leader()
            bound = disk_bound(node)
            create_stream(node, 10 * MIB)
            self.store(node, "events", 7000, bytes(1000))
            ctl(node, "groups", "set", QUEUE, "declared=true")
            self.store(node, "jobs", 2000, bytes(1000))
            worker = mqtt.Client(node.mqtt, "worker", version=5, timeout=PATIENCE_S)
            with filled(c.followers()):
                time.sleep(REVIEW_S)
                worker.subscribe(QUEUE, 1)
                reject(worker, 2000)
                wait_until(lambda: group(node)["unfinished"] == 0, PATIENCE_S, "all are rejected")
                self.assertEqual(disk_bound(node), bound)
            self.await_publishing(c)
            self.assertEqual(group(node)["dead_letters_stored"], 2000)
            self.assertEqual(stream_messages(node), 7000)

    @deep_only
    def test_two_full_disks_delete_no_dead_letter_at_its_mark(self):
        """The rejected jobs move from memory to disk, and take the backlogs past 60 %."""
        with cluster_on_disks(3, 256) as c:
            node = c.leader()
            bound = disk_bound(node)
            ctl(node, "groups", "set", QUEUE, "declared=true")
            count = 0
            while gauge(node, "backlog_disk_bytes") < 0.57 * bound:
                self.store(node, "jobs", 10)
                worker = mqtt.Client(node.mqtt, "worker", version=5, timeout=PATIENCE_S)
                worker.subscribe(QUEUE, 1)
                reject(worker, 10)
                count += 10
                wait_until(lambda: group(node)["unfinished"] == 0, PATIENCE_S, "all are rejected")
                worker.disconnect()
                time.sleep(0.3 if gauge(node, "backlog_disk_bytes") < 0.5 * bound else REVIEW_S)
            for number in range(30):
                ctl(node, "groups", "set", f"$queue/due/{number}", "declared=true")
                self.store(node, f"due/{number}", 1)
            with filled(c.followers()):
                self.await_refusal(node)
                worker = mqtt.Client(node.mqtt, "worker", version=5, timeout=PATIENCE_S)
                for number in range(30):
                    worker.subscribe(f"$queue/due/{number}", 1)
                    reject(worker, 1)
                wait_until(lambda: gauge(node, "backlog_disk_bytes") > 0.6 * bound, PATIENCE_S,
                           "the backlogs pass the mark")
                time.sleep(REVIEW_S)
            self.await_publishing(c)
            time.sleep(REVIEW_S)
            self.assertEqual(group(node)["dead_letters_stored"], count)

    @deep_only
    def test_the_alarm_and_the_refusals_name_the_full_disks(self):
        with cluster_on_disks(3, 256) as c:
            node = c.leader()
            self.store(node, "$delayed/1h/later", 1, b"1")
            with filled(c.nodes):
                self.await_refusal(node)
                row = await_alarm(node, "disk_full", *(f"avocet{n}@" for n in (1, 2, 3)))
                self.assertNotIn("purge", row["message"])
                for path, method in ("publish", "POST"), ("mqtt/delayed/names/order-1", "PUT"):
                    body = {"topic": "t", "payload": "1", "qos": 1, "retain": True, "delay_s": 60}
                    status, answer = node.api(f"/api/v5/{path}", method, body)
                    self.assertEqual(status, 503, answer)
                    self.assertIn("the disks are full", str(answer))

    def test_backups_on_the_same_disk_cost_an_offline_session_nothing(self):
        with cluster_on_disks(1, 256) as c:
            node = c.nodes[0]
            leave_session(node, "device", "t")
            count = 0
            while gauge(node, "backlog_disk_bytes") < 0.45 * disk_bound(node):
                self.store(node, "t", 500, bytes(5000))
                count += 500
                time.sleep(0.3)
            for name in "first", "second":
                ctl(node, "backup", data(node, name))
            time.sleep(REVIEW_S)
            self.store(node, "t", 500, bytes(5000))
            self.expect_backlog(node, "device", count + 500)

    def test_the_alarm_offers_a_limit_that_fits_and_says_what_it_would_delete(self):
        with cluster_on_disks(1, 256) as c:
            node = c.nodes[0]
            bound = disk_bound(node)
            take_space(node, 64)
            row = await_alarm(node, TOO_HIGH, "avocet1@127.0.0.1", "would delete nothing")
            self.assertEqual(row["severity"], "notice")
            take_space(node, 124)
            create_stream(node, 18_600_000)
            self.store(node, "events", 184)
            row = await_alarm(node, TOO_HIGH, "last resort", "of streams")
            self.assertEqual((row["severity"], row["commands"]), ("warning", []))
            self.assertIsNone(alarm(node, "disk_low"))
            self.assertEqual((disk_bound(node), stream_messages(node)), (bound, 184))

            ctl(node, *shlex.split(re.search(r"config set \w+=\w+", row["message"])[0]))
            row = await_alarm(node, "messages_dropped", "$stream.events", "streams.evicted")
            self.assertEqual(row["severity"], "critical")
            self.assertEqual(metric(node, "streams.evicted"), 184 - stream_messages(node))
            wait_until(lambda: not alarm(node, TOO_HIGH), PATIENCE_S, "the limit fits")


class SmallNodeTest(ShortageCase):
    @contextlib.contextmanager
    def replaced_disk(self, node, size_mib):
        node.kill()
        with small_disk(data(node), size_mib):
            node.start()
            yield
            self.assertEqual(node.terminate(), 0)

    def test_a_node_with_a_quarter_of_the_disk_affects_only_itself(self):
        with cluster_on_disks(3, 512) as c:
            leader, small = c.leader(), c.followers()[0]
            bound = disk_bound(leader)
            leave_session(leader, "device", "t")
            create_stream(leader, 32 * MIB)
            self.store(leader, "events", 330)
            with self.replaced_disk(small, 128):
                wait_until(lambda: small.serving() and is_voter(c, small), PATIENCE_S, "it votes")
                await_alarm(leader, TOO_HIGH, f"node avocet{small.number}@")
                time.sleep(REVIEW_S)
                self.store(leader, "t", 200, bytes(30000))
                self.assertEqual((disk_bound(leader), stream_messages(leader)), (bound, 330))
                self.expect_backlog(leader, "device", 200)

    @deep_only
    def test_a_node_whose_disk_the_data_outgrows_keeps_running(self):
        with cluster_on_disks(3, 512) as c:
            leader, small = c.leader(), c.followers()[0]
            ctl(leader, "groups", "set", QUEUE, "declared=true")
            self.store(leader, "jobs", 150)
            with self.replaced_disk(small, 64):
                wait_until(lambda: small.serving() and is_voter(c, small), PATIENCE_S, "it votes")
                p, stored = publisher(leader), 150
                while stored < 1000:
                    stored += 20 - publish_each(p, ["jobs"] * 20, LARGE)
                small.kill()
                small.start()
                time.sleep(4 * REVIEW_S)
                self.assertTrue(small.alive(), small.tail())
                self.store(leader, "jobs", 20)
                self.assertEqual(group(leader)["unfinished"], stored + 20)

    def test_only_a_majority_with_less_memory_lowers_max_ended_names(self):
        with Cluster(3, options=["memory_limit 400MiB"]) as c:
            node = c.leader()
            wait_until(lambda: gauge(node, "ended_names_limit") == 40 * MIB // 64, PATIENCE_S,
                       "the default")
            shrink(node)
            wait_until(lambda: gauge(node, "backlog_memory_limit_bytes") <= 25 * MIB, PATIENCE_S,
                       "max_queue_memory follows one node")
            self.assertEqual(gauge(node, "ended_names_limit"), 40 * MIB // 64)
            shrink(c.followers()[0])
            wait_until(lambda: gauge(node, "ended_names_limit") == 10 * MIB // 64, PATIENCE_S,
                       "a majority lowers it")

    @deep_only
    def test_a_small_node_that_starts_last_gives_the_same_limit(self):
        c = Cluster(3)
        *large, small = c.nodes
        with contextlib.ExitStack() as stack:
            for node in c.nodes:
                stack.enter_context(small_disk(data(node), 128 if node is small else 512))
            stack.push(c)
            for _ in "first start", "restart":
                for node in large:
                    node.start()
                time.sleep(2 * REVIEW_S)
                small.start()
                self.await_publishing(c)
                time.sleep(REVIEW_S)
                self.assertEqual(disk_bound(c.leader()), 38 * MIB)
                for node in c.nodes:
                    node.kill()

    @deep_only
    def test_a_restore_onto_smaller_disks_keeps_the_limit(self):
        with cluster_on_disks(3, 512) as c, contextlib.ExitStack() as disks:
            time.sleep(REVIEW_S)
            bound, file = disk_bound(c.leader()), os.path.join(c.dir, "backup")
            ctl(c.leader(), "backup", file)
            for node in c.nodes:
                node.kill()
                disks.enter_context(small_disk(data(node), 128))
            self.assertEqual(offline(c.nodes[0], "restore", file).returncode, 0)
            c.start()
            c.nodes[0].unfreeze()
            wait_until(lambda: all(is_voter(c, node) for node in c.nodes), PATIENCE_S, "all vote")
            await_alarm(c.leader(), TOO_HIGH)
            time.sleep(REVIEW_S)
            self.assertEqual(disk_bound(c.leader()), bound)


class SmallMemoryTest(ShortageCase):
    @deep_only
    @unittest.skipIf(is_sanitized("t"), "ThreadSanitizer's memory alone reaches memory_limit")
    def test_messages_that_move_to_disk_displace_no_dead_letter(self):
        with Cluster(1, options=["memory_limit 400MiB", "max_queue_disk 40MiB"]) as c:
            node, devices = c.nodes[0], [f"device{n}" for n in range(300)]
            ctl(node, "groups", "set", QUEUE, "declared=true")
            self.store(node, "jobs", 150, LARGE)
            worker = mqtt.Client(node.mqtt, version=5)
            worker.subscribe(QUEUE, 1)
            reject(worker, 150)
            for name in devices:
                leave_session(node, name, name)
            self.assertEqual(publish_each(publisher(node), devices, LARGE), 0)
            shrink(node)
            wait_until(lambda: gauge(node, "backlog_disk_bytes") > 0.6 * 40 * MIB, 30,
                       "the backlogs pass the mark for dead letters")
            time.sleep(REVIEW_S)
            self.assertEqual(group(node)["dead_letters_stored"], 150)


class WarningTest(ShortageCase):
    def test_retired_devices_are_named_before_a_live_one_misses_a_command(self):
        with Cluster(1, options=["max_queue_disk 16MiB", "max_queue_memory 1MiB"]) as c:
            node = c.nodes[0]
            topics = [f"retired-{number}" for number in range(280)]
            for topic in topics:
                leave_session(node, topic, topic)
            p = publisher(node)
            while gauge(node, "backlog_disk_bytes") < 0.72 * 16 * MIB:
                self.assertEqual(publish_each(p, topics, bytes(3000)), 0)
                time.sleep(0.3)
            row = await_alarm(node, "backlog_high", "receivers that will miss messages (280)",
                              "offline sessions (280) hold", 'away longest: "retired-0"',
                              "persistent_client_expiration")
            for command in row["commands"]:
                ctl(node, *shlex.split(command)[1:])
            self.assertEqual(metric(node, "delivery.dropped.backlog_full"), 0)

            while publish_each(p, topics, bytes(3000)) == 0:
                pass
            await_alarm(node, "backlog_high", "receivers that miss messages now (280)")

    def test_a_backlog_is_named_before_it_reaches_its_own_bound(self):
        with Cluster(1, options=["max_backlog_bytes 1MB"]) as c:
            node = c.nodes[0]
            leave_session(node, "device", "t")
            self.store(node, "t", 90, bytes(10000))
            await_alarm(node, "backlog_high", 'session "device"', "raise max_backlog_bytes")

    def test_an_overflow_that_the_policy_asks_for_is_a_notice(self):
        with Cluster(1, options=["max_queued_messages 5"]) as c:
            node = c.nodes[0]
            for overflow in "drop_oldest", "drop_newest":
                ctl(node, "groups", "set", "$queue/" + overflow, "declared=true",
                    "max_messages=5", "overflow=" + overflow)
                self.store(node, overflow, 15, b"job")
            row = await_alarm(node, "messages_dropped", "drop_oldest", "drop_newest")
            self.assertEqual(row["severity"], "notice")
            self.assertEqual(metric(node, "delivery.dropped.queue_full"), 20)

            leave_session(node, "device", "t")
            publish_each(publisher(node), ["t"] * 15, b"command")
            self.assertEqual(await_alarm(node, "messages_dropped", "device")["severity"],
                             "critical")


if __name__ == "__main__":
    unittest.main(verbosity=2)
