"""Every gap in a stream is reported to its reader and to the operator, with its size."""
import unittest

from stream_case import PATIENCE_S, StreamCase, group_path, number_in, user_property
import mqtt
import tier
from ctl import ctl
from harness import wait_until


class GapCase(StreamCase):
    def expect_alarm(self, text):
        wait_until(lambda: any(text in alarm["message"] for alarm in self.get("/alarms")["data"]
                               if alarm["name"] == "messages_dropped"),
                   PATIENCE_S, f"an alarm about {text}")

    def declare(self):
        group = "$share/g/" + self.filter
        self.call(200, "PUT", group_path(group), {"declared": True})
        return group


class GapTest(GapCase):
    options = ("max_queue_head_messages 16",)

    def test_a_saved_offset_that_retention_has_passed(self):
        self.create("16KiB")
        client = self.reader(self.filter)
        self.publish(range(10))
        offset = number_in(self.expect(client, range(10))[-1], "ts") + 1
        client.disconnect()
        self.publish(range(10, 1000))
        wait_until(lambda: self.get(self.path)["status"]["bytes"] <= 16384, PATIENCE_S, "retention")
        self.restart()

        first = self.reader(self.filter, offset=offset).message()
        missing = int(first.payload) - 10
        self.assertGreater(missing, 500)
        self.assertEqual(number_in(first, "stream-skipped"), missing)
        self.assertEqual([r["skipped"] for r in self.get(self.path)["readers"]], [missing])
        self.assertEqual(self.get(f"{self.path}/messages?offset={offset}")["meta"]["skipped"],
                         missing)
        self.expect_alarm(f'{missing} for "$share/$reader.')
        for complete in "earliest", number_in(first, "ts"):
            self.assertIsNone(number_in(self.reader(self.filter, offset=complete).message(),
                                        "stream-skipped"))

    def test_a_saved_offset_of_an_earlier_stream(self):
        self.create()
        self.publish(range(3))
        behind, _, current = (int(m["ts"]) + 1 for m in self.stored())
        self.call(204, "DELETE", self.path)
        self.create()
        self.publish([3])
        first = self.reader(self.filter, offset=behind).message()
        self.assertEqual(number_in(first, "stream-skipped"), 1)
        self.assertIn(user_property("stream-skipped-bound", "at_least"), first.properties)
        self.assertEqual(self.get(self.path)["status"]["skipped_bound"], "at_least")
        self.assertEqual(self.get(f"{self.path}/messages?offset={behind}")["meta"]["skipped_bound"],
                         "at_least")
        self.assertNotIn(b"skipped", self.reader(self.filter, offset=current).message().properties)

    def test_a_rewind_keeps_the_report_of_a_gap(self):
        self.create("64KiB")
        group = self.declare()
        self.publish([0], padding=70000)
        self.publish([1])
        self.seek(group, "earliest")
        self.assertEqual(number_in(self.reader(group).message(), "stream-skipped"), 1)

    def restart(self):
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()

    def expect_skipped(self, group, numbers, count):
        messages = self.expect(self.reader(group), numbers)
        self.assertEqual(sum(number_in(m, "stream-skipped") or 0 for m in messages), count)
        self.assertEqual(self.get(self.path)["status"]["skipped"], count)

    def test_a_seek_to_an_offset_keeps_the_report_of_a_gap(self):
        self.create("64KiB")
        group = self.declare()
        self.publish([0])
        self.publish([1], padding=70000)
        self.publish([2])
        self.seek(group, self.stored()[0]["ts"])
        self.restart()
        self.seek(group, self.stored()[0]["ts"])
        self.expect_skipped(group, [0, 2], 1)

    def test_a_seek_adds_up_both_kinds_of_gap_once(self):
        self.create("64KiB")
        group = self.declare()
        offset = self.overtake()[0]
        self.publish([100], padding=70000)
        self.seek(group, offset)
        self.seek(group, offset)
        first = 100 - len(self.stored())
        self.expect_skipped(group, [*range(16), *range(first, 100)], first - 16 + 1)

    def recreate(self, count):
        """Publishes `count` messages, and one more to a new stream. Returns the old offsets."""
        self.publish(range(count))
        offsets = [int(m["ts"]) for m in self.stored()]
        self.call(204, "DELETE", self.path)
        self.create()
        self.publish([count])
        return offsets

    def test_copies_of_an_earlier_stream_are_no_gap(self):
        self.create()
        group = self.declare()
        for offset in "-1h", *self.recreate(3):
            self.seek(group, offset)
        self.expect_skipped(group, [2, 3], 0)

    def test_unread_messages_of_an_earlier_stream_stay_a_gap(self):
        self.create()
        group = self.declare()
        self.seek(group, self.recreate(50)[0])
        self.expect_skipped(group, [*range(16), 50], 50 - 16)

    def test_an_offline_reader_learns_of_the_deletion_once(self):
        def resume():
            return self.connect("away", clean=False, expiry=3600)

        self.create()
        client = resume()
        self.assertEqual(client.subscribe([self.filter, self.name + "/t"], qos=1), [1, 1])
        client.disconnect()
        wait_until(lambda: not self.get("/clients/away")["connected"], PATIENCE_S, "offline")
        self.publish([0])
        self.call(204, "DELETE", self.path)
        self.restart()
        self.assertEqual(resume().expect(mqtt.DISCONNECT).reason, 0x98)
        client = resume()
        self.expect(client, [0])
        self.assertEqual(client.subscribe(self.filter), [0x8F])

    def test_a_purge_counts_what_is_still_in_the_stream(self):
        self.create()
        group = self.declare()
        self.publish(range(500))
        self.assertEqual(self.get(group_path(group))["depth"], 500)
        self.assertIn(" 500 ", ctl(self.node, "groups", "purge", group, code=1).stderr)
        self.assertIn("purged: 500", ctl(self.node, "groups", "purge", group, "--yes").stdout)
        self.publish([500])
        self.expect(self.reader(group), [500])

    def test_a_purge_says_when_its_count_is_an_upper_bound(self):
        self.create()
        whole = self.declare()
        filtered = f"{whole}/+/t"
        self.call(200, "PUT", group_path(filtered), {"declared": True})
        self.publish(range(100))
        self.assertIn("upper bound", ctl(self.node, "groups", "purge", filtered, code=1).stderr)
        self.assertEqual([r.get("lag_bound") for r in self.get(self.path)["readers"]],
                         [None, "at_most"])
        for command in ("groups", "list"), ("streams", "show", self.name):
            self.assertEqual(ctl(self.node, *command).stdout.count("<=100"), 1)
        self.assertNotIn("upper bound", ctl(self.node, "groups", "purge", whole, code=1).stderr)

    def test_a_message_above_the_limit_waits_as_a_dead_letter(self):
        self.create("64KiB")
        reader, bystander = self.reader(self.filter), self.reader(self.name + "/#")
        self.publish([0])
        self.publish([1], padding=70000)
        self.publish([2])
        self.expect(bystander, [0, 1, 2])
        self.assertEqual(number_in(self.expect(reader, [0, 2])[1], "stream-skipped"), 1)
        group = f"$share/$stream.{self.name}/{self.name}/#"
        self.expect_alarm("$stream." + self.name)
        self.node.api(self.prefix + group_path(group) + "/dead_letters/replay", "POST", {})
        letter, = self.get(group_path(group) + "/dead_letters")["data"]
        self.assertIn("too large for the stream", letter["error"])
        ctl(self.node, "streams", "set", self.name, "max_bytes=1MiB")
        ctl(self.node, "dead-letters", "replay", group, "--all")
        self.expect(self.reader(self.filter, offset="earliest"), [0, 2, 1])

    def test_deleting_a_stream_reports_what_was_unread(self):
        self.create()
        group = self.declare()
        self.publish(range(100))
        self.call(204, "DELETE", self.path)
        copied = self.get(group_path(group))["depth"]
        self.create()
        self.publish([100])
        last = self.expect(self.reader(group), [*range(copied), 100])[-1]
        self.assertEqual(number_in(last, "stream-skipped"), 100 - copied)

    def test_an_undeclared_group_ends_with_its_stream(self):
        self.create()
        groups = [f"$share/{name}/{self.filter}" for name in ("vacant", "served")]
        members = [self.reader(group) for group in groups]
        members[0].disconnect()
        self.call(204, "DELETE", self.path)
        self.create()
        self.publish(range(5))
        for group in groups:
            self.expect(self.reader(f"{group};offset={self.stored()[3]['ts']}"), [3, 4])

    def test_a_group_that_ends_reports_its_backlog(self):
        def dropped():
            return self.get("/metrics?aggregate=true")["delivery.dropped.session_ended"]

        self.create()
        group = "$share/g/" + self.filter
        self.call(200, "PUT", group_path(group), {"declared": False, "linger_s": 0})
        member = self.reader(group)
        self.publish(range(100))
        before = dropped()
        member.close()
        self.expect_alarm(group)
        self.assertEqual(dropped() - before, 100)

    def overtake(self):
        """Publishes 0 to 99. A reader takes 16, which retention deletes. Returns the offsets."""
        self.publish(range(100), padding=100)
        offsets = [int(m["ts"]) for m in self.stored()]
        ctl(self.node, "streams", "set", self.name, "max_bytes=4KiB")
        wait_until(lambda: self.get(self.path)["status"]["bytes"] <= 4096, PATIENCE_S, "retention")
        return offsets

    def stored(self):
        return self.get(self.path + "/messages?offset=earliest&limit=100")["data"]

    def expect_gap(self, group, before):
        first = 100 - len(self.stored())
        messages = self.expect(self.reader(group), [*before, *range(first, 100)])
        self.assertEqual(number_in(messages[len(before)], "stream-skipped"), first - 16)

    def test_a_rewind_keeps_what_the_stream_has_deleted(self):
        self.create()
        group = self.declare()
        self.overtake()
        self.seek(group, "earliest")
        self.expect_gap(group, range(16))

    def test_a_seek_keeps_deleted_messages_from_its_offset_on(self):
        self.create()
        group = self.declare()
        self.seek(group, self.overtake()[10])
        self.expect_gap(group, range(10, 16))

    def test_a_rewind_keeps_deleted_messages_that_wait_on_disk(self):
        self.create()
        group = "$share/g/" + self.filter
        self.call(200, "PUT", group_path(group), {
            "declared": True, "max_age_s": 1, "on_max_age": "dead_letter"})
        self.publish(range(50))
        wait_until(lambda: self.get(group_path(group))["dead_letters_stored"] == 50, PATIENCE_S,
                   "dead letters")
        self.declare()
        ctl(self.node, "dead-letters", "replay", group, "--all")
        ctl(self.node, "streams", "set", self.name, "retention=1s")
        self.wait_status(messages=0)
        self.seek(group, "earliest")
        self.expect(self.reader(group), range(50))

    def test_a_rewind_keeps_the_messages_of_an_earlier_stream(self):
        self.create()
        group = self.declare()
        self.publish(range(3))
        self.call(204, "DELETE", self.path)
        self.create()
        self.publish(range(3, 6))
        self.seek(group, "earliest")
        self.publish([6])
        self.expect(self.reader(group), range(7))

    def test_a_reader_that_ends_leaves_deleted_messages_as_dead_letters(self):
        self.create()
        group = self.call(200, "PUT", "/sinks/s", {
            "type": "http", "filter": self.filter, "paused": True,
            "url": f"http://127.0.0.1:{self.node.http}/"}).body["group"]
        self.overtake()
        self.call(204, "DELETE", "/sinks/s")
        self.assertEqual(self.get(group_path(group))["dead_letters_stored"], 16)

    def test_a_sink_that_outlives_its_stream_leaves_dead_letters(self):
        self.create()
        group = self.call(200, "PUT", "/sinks/s", {
            "type": "http", "filter": self.filter, "paused": True,
            "url": f"http://127.0.0.1:{self.node.http}/"}).body["group"]
        self.publish(range(5))
        self.call(204, "DELETE", self.path)
        self.call(204, "DELETE", "/sinks/s")
        self.assertEqual(self.get(group_path(group))["dead_letters_stored"], 5)

    def test_readers_that_can_get_no_message_are_reported(self):
        def expect_alarms(text, count):
            wait_until(lambda: count == sum(text in alarm["message"] for alarm in
                                            self.get("/alarms")["data"]), PATIENCE_S, text)

        missing, disjoint = "stream late does not exist", "none of the topics of stream late"
        group = "groups", "set", "$share/g/$stream/late/b/+", "declared=true"
        sink = ("sinks", "set", "late", "type=http", "filter=$stream/late/b/+",
                f"url=http://127.0.0.1:{self.node.http}/")
        self.assertIn(missing, ctl(self.node, *group).stderr)
        expect_alarms(missing, 1)
        ctl(self.node, "streams", "create", "late", "a/#", "max_bytes=1MiB")
        for command in group, sink:
            self.assertIn(disjoint, ctl(self.node, *command).stderr)
        expect_alarms(disjoint, 2)
        self.call(204, "DELETE", "/stream/late")
        ctl(self.node, "streams", "create", "late", "+/c", "max_bytes=1MiB")
        for command in group, sink:
            self.assertEqual(ctl(self.node, *command).stderr, "")
        expect_alarms("stream late", 0)

    def test_no_local_leaves_out_the_readers_own_messages(self):
        self.create()
        client = self.connect("both")
        client.publish(self.name + "/t", "0", 1)
        self.publish([1])
        self.assertEqual(client.subscribe(self.filter + ";offset=earliest", qos=1 | 4), [1])
        self.expect(client, [1])
        client.publish(self.name + "/t", "2", 1)
        self.publish([3])
        self.expect(client, [3])


@tier.deep_only
class LimitTest(GapCase):
    def test_groups_without_members_keep_no_reader_out(self):
        self.create()
        worker = self.reader("$share/workers/" + self.filter)
        self.publish([0])
        self.expect(worker, [0])
        worker.disconnect()
        self.publish([1])
        for first in range(0, 1020, 30):
            client = self.connect()
            self.assertEqual(client.subscribe(
                [f"$share/g{n}/{self.filter}" for n in range(first, first + 30)], 1), [1] * 30)
            client.disconnect()
        worker = self.reader("$share/workers/" + self.filter)
        self.publish([2])
        self.expect(worker, [1, 2])  # the oldest group stays, because it is in use
        wait_until(lambda: "group_limit" in [a["name"] for a in self.get("/alarms")["data"]],
                   PATIENCE_S, "the alarm")


@tier.deep_only
class ClusterTest(GapCase):
    node_count = 3

    def test_a_position_outlives_the_only_clean_member(self):
        self.create()
        group = "$share/g/" + self.filter
        first = self.reader(group, "worker", self.nodes[0])
        self.publish(range(100))
        self.expect(first, range(10))
        first.disconnect()
        self.publish([100])
        second = self.reader(group, "worker", self.nodes[1])
        missing = set(range(10, 101))
        for _ in range(101):
            missing.discard(int(second.message().payload))
            if not missing:
                break
        self.assertEqual(missing, set())


if __name__ == "__main__":
    unittest.main()
