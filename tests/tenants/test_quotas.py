"""One user's bug stays that user's problem."""
import os
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import send as request
from harness import AVOCETD, PASSWORD, is_sanitized, wait_until
from testlib.teams import PATIENCE_S, REFUSED, Runaway, TeamsCase, connect, device, send

SHARE = 'tenant "b" is at its share of '
DISK = 8 << 20
SMALL_DISK = (f"max_queue_disk {DISK}", "max_queue_head_messages 1")


@tier.deep_only
@unittest.skipIf(is_sanitized(), "a sanitizer multiplies the memory")
class SmallNodeTest(TeamsCase):
    def check(self, loop, option, bound):
        self.start_teams(option)
        wait_until(lambda: self.node.rss_kb("RssAnon") < 12 << 10, PATIENCE_S,
                   "the node has returned the 19 MiB in which it hashed a password")
        before = self.node.rss_kb("RssAnon")
        self.exhaust(getattr(self.runaway, loop), SHARE + bound)
        self.shop.order()
        return (self.node.rss_kb("RssAnon") - before) * 1024 / self.use("b")["memory_bytes"]

    def test_groups_and_their_price(self):
        real = self.check("groups", "memory_limit 192MiB", "memory_limit")
        self.assertAlmostEqual(real, 1, delta=0.5)

    def test_subscriptions_of_a_clean_session(self):
        self.check("subscriptions", "memory_limit 64MiB", "memory_limit")

    def test_retained_messages(self):
        self.check("retained", "memory_limit 192MiB", "memory_limit")

    def test_retained_messages_on_a_small_disk(self):
        self.check("retained", "storage_map_size 32MiB", "max_retained_bytes")

    def test_large_timeouts(self):
        self.check("timeouts", "storage_map_size 256MiB", "the disk")


class RuleTest(TeamsCase):
    def test_counts_stop_at_four_fifths_also_after_a_crash(self):
        self.start_teams("max_dedup_keys 1000", "max_delayed_messages 100",
                         "max_retained_messages 100", "duplicate_window 3600")
        self.exhaust(self.runaway.keys, SHARE + "max_dedup_keys (800)")
        self.exhaust(lambda: self.runaway.timeouts(1), SHARE + "max_delayed_messages (80)")
        self.exhaust(lambda: self.runaway.retained(1), SHARE + "max_retained_messages (80)")
        self.exhaust(Runaway(self.node, "c").keys, "max_dedup_keys (160)")
        self.shop.order()
        self.node.kill()
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        self.assertLessEqual({"dedup_keys": 800, "delayed": 80, "retained": 80}.items(),
                             self.use("b").items())

    def test_a_lone_user_can_use_everything_and_so_can_all_without_the_rule(self):
        self.start("max_delayed_messages 20", "max_dedup_keys 100", *SMALL_DISK)
        runaway = Runaway(self.node)
        self.exhaust(lambda: runaway.timeouts(1), "is full")
        self.assertEqual(self.use("b")["delayed"], 20)
        self.declare("$queue/one")
        self.exhaust(lambda: send(runaway.client, ["one"] * 10, 16_000), "is full")
        self.assertGreater(self.use("$queue/one")["backlog_bytes"], 0.95 * DISK)
        self.api("/configs", "PUT", {"tenant_share": 100})
        self.api("/tenants/other", "PUT", {"users": ["a"]})
        self.assertIsNone(runaway.keys())

    def test_abandoned_sessions_pay_and_the_operator_sees_whose_they_are(self):
        self.start_teams(*SMALL_DISK, nodes=3 if tier.DEEP else 1)
        self.exhaust(lambda: self.runaway.backlogs(200 if tier.DEEP else 20),
                     SHARE + "max_queue_disk")
        self.shop.order()
        self.await_alarm("tenant_full/b", "max_queue_disk")
        self.await_alarm("backlog_high", 'largest tenants: "b"')
        self.assertRegex(request(self.node, "GET", "/api/v5/prometheus/stats").body,
                         'avocet_tenant_refusals{tenant="b",kind="user"} [1-9]')
        table = subprocess.check_output(
            [os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "-u",
             f"http://127.0.0.1:{self.node.http}", "tenants", "list"], text=True,
            env=dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD), timeout=PATIENCE_S)
        self.assertRegex(table.splitlines()[1], r"^b +user .* backlog_bytes: \d+ % of")

    def test_a_share_without_room_is_shown_as_full(self):
        self.start_teams(*SMALL_DISK)
        for queue in "one", "two":
            self.declare("$queue/" + queue)
            self.assertIsNone(send(self.runaway.client, [queue] * 20, 16_000))
        self.api("/configs", "PUT", {"max_queue_disk": 100_000})
        row, = self.api("/tenant_usage?name=%24queue%2Fone")["data"]
        self.assertEqual((row["bound"]["backlog_bytes"], row["percent"]), (0, 100))

    def test_the_largest_backlog_of_one_user_pays_first(self):
        self.start(*SMALL_DISK)
        runaway = Runaway(self.node)
        small = device(self.node, "b", "small")
        small.subscribe("small", 1)
        small.disconnect()
        self.node.wait_offline("small", PATIENCE_S)
        self.exhaust(lambda: runaway.backlogs(10), "one backlog of")
        self.assertIsNone(send(runaway.client, ["small"] * 20))

    def test_a_forgotten_group_stops_no_other_and_its_timeouts_wait(self):
        self.start(*SMALL_DISK)
        client = connect(self.node, "b")
        self.declare("$queue/forgotten")
        self.declare("$queue/other")
        self.exhaust(lambda: send(client, ["forgotten"] * 10, 16_000), '"$queue/forgotten" is at')
        self.assertIsNone(send(client, ["other"] * 20, 16_000))
        self.assertIsNone(send(client, ["$delayed/1/forgotten", "$delayed/1/other"]))
        wait_until(lambda: self.api("/shared_groups/%24queue%2Fother")["depth"] == 21,
                   PATIENCE_S, "the other group's time-out fires")
        self.assertEqual(self.use("b")["delayed"], 1)
        self.api("/configs", "PUT", {"max_queue_disk": 2 * DISK})
        wait_until(lambda: self.use("b")["delayed"] == 0, PATIENCE_S, "the held one fires")

    @tier.deep_only
    def test_a_flood_of_records_leaves_the_others_their_history(self):
        self.start_teams(*SMALL_DISK)
        self.shop.order()
        before = self.api("/history?delayed_id=o1")["data"]
        self.assertEqual(len(before), 2)
        for _ in range(600):
            self.assertIsNone(self.runaway.postpone())
        self.await_alarm("history_flooded/b", "reserve")
        wait_until(lambda: self.api("/stream/avocet.history")["status"]["messages"] < 9000,
                   PATIENCE_S, "the history is trimmed")
        self.shop.order()
        self.assertEqual(self.api("/history?delayed_id=o1")["data"], before)
        self.assertEqual(len(self.api("/history?delayed_id=o2")["data"]), 2)

    @tier.deep_only
    def test_the_dead_letters_of_another_tenant_stay(self):
        self.start_teams(*SMALL_DISK)
        self.declare("$queue/old", max_age_s=1, on_max_age="dead_letter")
        self.shop.store(*["old"] * 70, size=16_000)
        wait_until(lambda: self.api("/shared_groups/%24queue%2Fold")["depth"] == 0,
                   PATIENCE_S, "they become dead letters")
        self.exhaust(lambda: self.runaway.backlogs(20), SHARE + "max_queue_disk")
        self.await_alarm("backlog_high", '"b"')
        self.assertGreater(self.use("$queue/old")["backlog_bytes"], 70 * 16_000)

    def test_a_broadcast_is_not_charged_for_each_receiver(self):
        self.start(*SMALL_DISK)
        for n in range(8):
            client = device(self.node, "b", f"d{n}")
            client.subscribe("all", 1)
            client.disconnect()
            self.node.wait_offline(f"d{n}", PATIENCE_S)
        self.assertIsNone(send(connect(self.node, "a"), ["all"] * 3, 100_000))
        self.assertAlmostEqual(self.use("b")["backlog_bytes"], 400_000, delta=20_000)

    def test_stream_readers(self):
        self.start_teams()
        self.api("/streams", "POST", {"name": "s", "topic_filter": "s/#",
                                      "limits": {"max_shard_message_bytes": "16MB"}})
        clients = [connect(self.node, "b") for _ in range(26)]
        for client in clients:
            client.subscribe([f"$stream/s/s/{n}" for n in range(32)], 1, wait=False)
            answer = client.expect(mqtt.SUBACK)
        self.assertIn((SHARE + "the stream readers (800)").encode(), answer.body)
        self.assertEqual(list(self.shop.client.subscribe("$stream/s", 1)), [1])


class DeclaredTest(TeamsCase):
    def test_sessions_follow_the_longest_prefix_and_can_resume(self):
        self.start()
        for name in ("dev-1", "dev-2", "dev-lab-1"):
            device(self.node, name, name).disconnect()
        self.api("/tenants/fleet", "PUT", {"users": ["dev-*"], "max_sessions": 2})
        self.assertEqual(self.use("fleet")["sessions"], 3)
        self.api("/tenants/lab", "PUT", {"users": ["dev-lab-*", "dev-9"]})
        self.assertEqual(self.use("fleet")["sessions"], 2)
        self.assertIn(b'tenant "fleet" is at its max_sessions (2)',
                      connect(self.node, "dev-3").connack.body)
        for name in ("dev-1", "dev-9", "dev-lab-2"):
            self.assertEqual(device(self.node, name, name).connack.reason, 0)
        self.api("/tenants/fleet", "DELETE")
        self.assertEqual(connect(self.node, "dev-3").connack.reason, 0)

    def test_at_max_memory_it_can_connect_replace_and_delete(self):
        self.start_teams()
        self.api("/tenants/t", "PUT", {"users": ["b"], "api_users": ["admin"], "max_memory": "1MB"})
        self.exhaust(self.runaway.retained, 'tenant "t" is at its max_memory')
        self.exhaust(self.runaway.groups, 'tenant "t" is at its max_memory')
        self.shop.order()
        self.api("/tenants/t", "PUT", {"max_memory": "500kB"})
        self.assertEqual(device(self.node, "b", "new").connack.reason, REFUSED)
        status, answer = self.node.api("/api/v5/publish", "POST",
                                       {"topic": "b/http", "payload": "x", "retain": True})
        self.assertEqual((status, answer["message"]), (503, "quota_exceeded"))
        self.assertIn("max_memory", answer["reason"])
        client = connect(self.node, "b")
        self.assertEqual(list(client.subscribe("b/other", 1)), [1])
        self.assertIsNone(send(client, ["b/state/0"], 16_000, retain=True))
        self.assertIsNone(send(client, [f"b/state/{n}" for n in range(80)], 0, retain=True))
        self.assertIsNone(self.runaway.retained())

    def test_max_disk_covers_groups_sinks_and_streams(self):
        self.start("max_queue_head_messages 1")
        client = connect(self.node, "b")
        self.declare("$queue/group", tenant="group")
        self.api("/sinks/s", "PUT", {"type": "http", "filter": "sink", "paused": True,
                                     "url": f"http://127.0.0.1:{self.node.http}/",
                                     "tenant": "sink"})
        self.api("/streams", "POST", {"name": "s", "topic_filter": "stream",
                                      "limits": {"max_shard_message_bytes": "16MB"}})
        self.assertEqual(self.api("/stream/s", "PUT", {"tenant": "stream"})["tenant"], "stream")
        for name in ("group", "sink", "stream"):
            self.api("/tenants/" + name, "PUT", {"max_disk": "200kB"})
            self.exhaust(lambda name=name: send(client, [name] * 5, 8000),
                         f'tenant "{name}" is at its max_disk')
            self.assertAlmostEqual(self.use(name)["disk_bytes"], 200_000, delta=15_000)
        consumer = connect(self.node, "b")
        consumer.subscribe("$queue/group", 1)
        self.assertTrue(all(consumer.message() for _ in range(10)))
        wait_until(lambda: self.use("group")["disk_bytes"] < 150_000, PATIENCE_S, "space is freed")
        self.assertIsNone(send(client, ["group"]))


if __name__ == "__main__":
    unittest.main()
