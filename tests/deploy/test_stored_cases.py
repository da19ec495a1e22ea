"""Data that only one old release could store gets today's rules.

Each class has a fixture of a single node. make_fixtures.py has run its write() with that release,
and killed the node. Its tests start this build on that data."""
import json
import time
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from ctl import ctl
from webserver import WebServer

import fixture_files
from testlib import bridge_case, releases, stored_checks, teams
from testlib.releases import PATIENCE_S
from testlib.step_case import pairs, step
from testlib.stored_state import (
    FIXTURE_TIME, call, control, group_path, payloads, persistent, publish_all, retained_text,
    set_clock)
from testlib.uplink import ScriptedBroker

DAY = 86400
NO_MATCH, NOT_AUTHORIZED, RETRY_LATER = 0x10, 0x87, 0x97


class StoredCase(stored_checks.Checks):
    release = suffix = None
    level = None  # at which the release was held
    options = ()  # of both versions
    written_at_s, read_at_s = 0, 60  # after the fixtures' time

    def write(self):
        raise NotImplementedError

    def old_options(self):
        return self.options

    def pack(self, file):
        self.node.kill()
        fixture_files.pack(file, self.node.dir, ["data"])

    def create(self, options, later_s, release=None):
        self.cluster = fixture_files.prepare(harness.Cluster(1, options=options), later_s, release)
        self.node, = self.cluster.nodes

    def write_fixture(self, file):
        try:
            held = [f"cluster_feature_level {self.level}"] if self.level else []
            self.create([*self.old_options(), *held], self.written_at_s, self.release)
            with self.cluster:
                releases.wait_for_level([self.node],
                                        self.level or releases.RELEASES[self.release].level)
                self.write()
                self.pack(file)
        finally:
            self.doCleanups()

    def open(self, *options):
        self.create([*self.options, *options], self.read_at_s)
        fixture_files.unpack(fixture_files.path_of(self.release, self.suffix), self.node.dir)
        self.enterContext(self.cluster)
        releases.wait_for_level([self.node], releases.NEW_LEVEL)

    def restart(self, options=None, later_s=None):
        self.assertEqual(self.node.terminate(PATIENCE_S), 0)
        if options is not None:
            self.cluster.options = options
            self.node.write_config(self.cluster.nodes)
        if later_s is not None:
            set_clock(self.node, FIXTURE_TIME + later_s)
        self.cluster.start()

    def connect(self, client_id="", **options):
        client = mqtt.Client(self.node.mqtt, client_id, version=5, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client

    def leave_session(self, client_id, subscription, expiry_s=DAY):
        client = self.connect(client_id, clean=False, expiry=expiry_s)
        self.assertEqual(client.subscribe(subscription, 1), [1])
        client.disconnect()
        self.node.wait_offline(client_id, PATIENCE_S)

    def post(self, topic, payload="x", user=("admin", harness.PASSWORD), **fields):
        return self.node.api("/api/v5/publish", "POST",
                             {"topic": topic, "payload": payload, "qos": 1, **fields}, user=user)

    def pending(self):
        return {row["topic"]: row for row in self.get(self.node, "mqtt/delayed/messages")["data"]}

    def wait(self, condition, what):
        return harness.wait_until(condition, PATIENCE_S, what)

    def let_keys_expire(self):
        """Then only the ended names recognize a repeat."""
        control(self.node, "config", "set", "duplicate_window=1")
        self.wait(lambda: self.get(self.node, "nodes")[0]["dedup_keys"] == 0, "the keys expire")


class WithoutOwners(StoredCase):
    """Sessions and delayed messages had no replicated owner."""

    def write(self):
        persistent(self.node, "device", username="a").disconnect()
        publish_all(self.node, "$delayed/900;id=of-client/orders", [b"x"])
        for name in ("old", "replaced"):
            self.assertEqual(self.post(f"$delayed/900;id={name}/orders")[0], 200)

    def test_a_session_belongs_to_its_user(self):
        self.open("session_owner user")
        self.assertEqual(persistent(self.node, "device", username="b").connack.reason,
                         NOT_AUTHORIZED)
        self.assertTrue(persistent(self.node, "device", username="a").connack.present)

    def test_a_name_stays_within_the_reach_that_it_had(self):
        self.open()
        anonymous = self.connect()
        for name, reason in (("old", NO_MATCH), ("of-client", 0)):
            self.assertEqual(step(anonymous, f"$delayed/0;id={name}/orders", "").reason, reason)
        key = call(self.node, "POST", "api_key", {"name": "shop", "role": "publisher"})
        self.assertEqual(self.post("$delayed/0;id=old/orders", "", ("shop", key["api_secret"]))[0],
                         200)
        self.assertEqual(self.post("$delayed/900;id=replaced/orders", "y")[0], 200)
        self.assertEqual(self.post("$delayed/0;id=replaced/orders", "")[0], 200)
        self.assertEqual(self.pending(), {})


class FirstOwnersTest(WithoutOwners):
    release, suffix = "0.1.0", "owners.tar.xz"


class SecondOwnersTest(WithoutOwners):
    release, suffix = "0.2.0", "owners.tar.xz"


class BeforeStepsAndStreamsTest(StoredCase):
    """dedup-id was an ordinary property, and $stream an ordinary topic."""
    release, suffix = "0.2.0", "plain-names.tar.xz"
    REPLAY = "$stream/orders;offset=earliest"

    def write(self):
        self.assertEqual(self.post("$delayed/900;id=order/t")[0], 200)
        publish_all(self.node, "$delayed/900;id=old/close", [b"old"])
        self.leave_session("early", self.REPLAY)
        self.leave_session("absent", "$share/g/$stream/orders")
        shop = persistent(self.node, "shop")
        shop.publish("t", "x", 2, wait=False, id=9, properties=pairs(dedup_id="k"))
        self.assertEqual(shop.expect(mqtt.PUBREC).reason, NO_MATCH)

    def test_an_open_exchange_is_no_step(self):
        self.open()
        shop = self.resume(self.node, "shop")
        repeat = shop.publish("t", "x", 2, id=9, dup=True, properties=pairs(dedup_id="k"))
        self.assertEqual((repeat.kind, repeat.reason), (mqtt.PUBCOMP, 0))
        self.assertEqual([step(shop, "t", dedup_id="k").reason for _ in range(2)], [NO_MATCH, 0])

    def test_a_time_out_can_be_settled_or_gets_a_history(self):
        def outcomes():
            return [row["outcome"] for row in self.get(self.node, "history?delayed_id=old")["data"]]
        self.open()
        self.assertEqual([self.post("t", dedup_id=key, delayed_cancel="order")[0] for key in "aab"],
                         [202, 200, 409])
        worker = persistent(self.node, "worker")
        worker.subscribe("$share/closers/close", 1)
        publish_all(self.node, "$delayed/1;id=old/close", [b"new"])
        self.assert_receives(worker, [b"new"])
        self.wait(lambda: len(outcomes()) >= 3, "the history")
        self.assertEqual(outcomes(), ["replaced", "fired", "acknowledged"])

    def test_subscriptions_that_are_older_than_their_stream_read_it(self):
        self.open()
        call(self.node, "POST", "streams", {"name": "orders", "topic_filter": "orders/#"})
        publish_all(self.node, "orders/1", payloads(b"order"))
        for client, subscription in ((self.resume(self.node, "early"), self.REPLAY),
                                     (persistent(self.node, "member"), "$share/g/" + self.REPLAY)):
            self.assertEqual(client.subscribe(subscription, 1), [1])
            self.assert_receives(client, payloads(b"order"))


class SinkIdsTest(StoredCase):
    """Messages had no stored identity. A retained message has the ids that the service saw."""
    release, suffix = "0.3.0", "sink-ids.tar.xz"
    SINKS = {"direct": "t/#", "reader": "$stream/s"}

    def start_destination(self, status):
        seen = set()

        def answer(request):
            message = json.loads(request.body)
            seen.add((request.path, message["topic"], message["id"], message["published_at"]))
            return status, b""
        service = WebServer(answer)
        self.addCleanup(service.stop)
        return service, seen

    def write(self):
        service, seen = self.start_destination(500)
        call(self.node, "POST", "streams", {"name": "s", "topic_filter": "t/#"})
        for name, topics in self.SINKS.items():
            call(self.node, "PUT", "sinks/" + name, {
                "type": "http", "filter": topics, "url": service.url("/" + name),
                "retry_min_ms": 50, "retry_max_ms": 200})
        client = persistent(self.node, "c")
        for topic, qos in ("t/0", 0), ("t/1", 1), ("$delayed/1/t/timer", 1):
            client.publish(topic, "x", qos)
        self.wait(lambda: len(seen) == 6, "an attempt at each message")
        for name in self.SINKS:  # so that they never connect to the port that they store
            control(self.node, "sinks", "pause", name)
        publish_all(self.node, "sample/ids", [json.dumps(sorted(seen))], retain=True)

    def test_waiting_messages_keep_their_ids(self):
        self.open()
        service, seen = self.start_destination(200)
        for name in self.SINKS:
            control(self.node, "sinks", "set", name, "url=" + service.url("/" + name))
            control(self.node, "sinks", "resume", name)
        self.wait(lambda: all(self.get(self.node, "sinks/" + name)["status"]["delivered"] == 3
                              for name in self.SINKS), "the deliveries")
        self.assertEqual(seen, set(map(tuple, json.loads(retained_text(self.node, "sample/ids")))))


class FilePoliciesTest(StoredCase):
    """The state did not record which policies came from the configuration file."""
    release, suffix = "0.3.0", "file-policies.tar.xz"

    def lines(self, **graces):
        return [f"shared_group $queue/{name} grace_s={s}" for name, s in graces.items()]

    def grace_s(self, name):
        group = self.node.api("/api/v5/" + group_path("$queue/" + name))[1]
        return group.get("policy", {}).get("grace_s")

    def old_options(self):
        return self.lines(equal=1, differs=1)

    def write(self):
        self.wait(lambda: self.grace_s("equal") == self.grace_s("differs") == 1, "the policies")

    def test_only_an_equal_policy_follows_its_line(self):
        self.open(*self.lines(equal=1, differs=2))
        self.wait(lambda: self.node.log_count("changed through the HTTP"), "the warning")
        control(self.node, "groups", "pause", "$queue/equal")  # a later commit
        self.restart(self.lines(equal=3, differs=3))
        self.wait(lambda: self.grace_s("equal") == 3, "the line applies")
        self.assertEqual(self.grace_s("differs"), 1)


class BlockedKeysTest(StoredCase):
    """The keys of jobs were not exact, and blocked ones shared their side lanes."""
    release, suffix = "0.3.0", "blocked-keys.tar.xz"
    options = ("max_queue_head_messages 64",)
    GROUP, KEYS, HOT_KEYS, HOT_JOBS = "$share/g/keys/#", 200, 3, 150

    def publish(self, keys, numbers):
        messages = [(f"keys/{key}", b"%d" % number) for key in keys for number in numbers]
        self.assertEqual(bridge_case.publish_all(self.connect(), messages), {0})

    def write(self):
        control(self.node, "groups", "set", self.GROUP, "strategy=hash_topic", "ordered=true",
                "prefetch=1", "on_reject=retry", "retry_min_s=30", "retry_max_s=30",
                "job_properties=true")
        worker = self.connect()
        worker.subscribe(self.GROUP, 1)
        self.publish(range(self.HOT_KEYS), range(self.HOT_JOBS))
        self.publish(["healthy"], [0])
        while (job := worker.message(ack=False)).topic != "keys/healthy":
            worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
        self.publish(range(self.KEYS), [self.HOT_JOBS])

    def test_each_key_keeps_its_order(self):
        self.open()
        self.publish(range(self.KEYS), [self.HOT_JOBS + 1])
        expected = {"keys/healthy": [0]} | {
            f"keys/{key}": list(range(0 if key < self.HOT_KEYS else self.HOT_JOBS,
                                      self.HOT_JOBS + 2)) for key in range(self.KEYS)}
        worker, received = self.connect(), {}
        worker.subscribe(self.GROUP, 1)
        for _ in range(sum(map(len, expected.values()))):
            job = worker.message()
            received.setdefault(job.topic, []).append(int(job.payload))
        self.assertEqual(received, expected)

    def test_a_worker_can_fail_an_old_job(self):
        self.open()
        worker = self.connect()
        worker.subscribe(self.GROUP, 1, properties=pairs(job_concurrency=1))
        worker.message(ack=False)
        held = self.get(self.node, group_path(self.GROUP) + "/inflight")["data"]
        self.assertEqual(step(worker, "$job/fail/" + held[0]["job_id"], "declined").reason, 0)
        self.assertIn("declined", control(self.node, "dead-letters", "list", self.GROUP))


class BeforeEndedNamesTest(StoredCase):
    """A time-out was scheduled with a key, before ended names were remembered."""
    release, suffix = "0.3.0", "keyed-time-outs.tar.xz"
    options = ("mount_point site/",)
    SCHEDULE = f"$delayed/{FIXTURE_TIME + 900};id=order/t"

    def write(self):
        self.assertEqual(self.post(self.SCHEDULE, dedup_id="k")[0], 200)
        publish_all(self.node, "$dedup/k/$delayed/900;id=mounted/t", [b"x"])

    def test_keys_and_names_keep_their_meaning(self):
        def pay():
            return self.post("t", dedup_id="k", delayed_cancel="order")[1]
        self.open()
        self.assertIn("duplicate", self.post(self.SCHEDULE, dedup_id="k")[1])
        self.assertEqual(pay().get("reason_code"), NO_MATCH)  # it is accepted, and no duplicate
        client = self.connect()
        self.assertEqual(step(client, "$delayed/0;id=mounted/t", "").reason, 0)
        self.assertEqual(step(client, "$delayed/900;id=mounted;once/t").reason, 0)
        self.let_keys_expire()
        self.assertIn("duplicate", pay())
        self.assertIn("duplicate", self.post(self.SCHEDULE, dedup_id="k")[1])
        self.assertEqual(self.pending(), {})


class BeforeSharesTest(StoredCase, teams.TeamsCase):
    """One user has stored more than a tenant's share."""
    release, suffix = "0.3.0", "shares.tar.xz"
    options = ("max_delayed_messages 100", "max_queue_disk 8388608", "max_queue_head_messages 1")

    def write(self):
        runaway = teams.Runaway(self.node)
        for _ in range(20):
            self.assertIsNone(runaway.backlogs(5) or runaway.timeouts(1) or runaway.retained(1))

    def test_old_data_counts_once_the_shares_apply(self):
        self.open()
        control(self.node, "config", "set", "tenant_share=80")
        shop, runaway = teams.Shop(self.node), teams.Runaway(self.node)
        shop.order()
        self.wait(lambda: self.api("/tenant_usage")["shared"], "the shares apply")
        self.assertEqual(self.use("b")["delayed"], 80)
        self.assertIn(b'tenant "b"', teams.send(runaway.client, ["$delayed/3600/b/due"]).body)
        self.exhaust(lambda: teams.send(runaway.client, [f"b/left/{n}" for n in range(5)], 16_000),
                     'tenant "b" is at its share of max_queue_disk')
        shop.order()
        for number in range(5):
            client = teams.device(self.node, "b", f"b-{number}")
            self.assertTrue(all(client.message() for _ in range(20)))


class FutureClockTest(StoredCase):
    """The node once ran with a clock 360 days ahead, and its cluster time stayed there."""
    release, suffix = "0.3.0", "future-clock.tar.xz"
    written_at_s = 360 * DAY

    def write(self):
        publish_all(self.node, "stored", [b"in the future"], retain=True)
        self.restart(later_s=0)
        publish_all(self.node, "$delayed/900/delay", [b"x"])
        self.assertEqual(step(self.connect(), "$delayed/0/tick", delayed_cron="@daily").reason, 0)

    def test_the_cluster_time_heals(self):
        self.open()
        self.wait(lambda: self.get(self.node, "cluster")["time"].startswith(
            time.strftime("%F", time.gmtime(FIXTURE_TIME))), "the cluster follows the clock")
        self.assertTrue(700 < self.pending()["delay"]["delayed_remaining"] <= 900, self.pending())
        self.assertLessEqual(self.pending()["tick"]["delayed_remaining"], DAY)
        reader = self.connect()
        reader.subscribe("dated/#", 1)
        publish_all(self.node, f"$delayed/{FIXTURE_TIME + 900}/dated/later", [b"later"])
        publish_all(self.node, f"$delayed/{FIXTURE_TIME + self.read_at_s}/dated/now", [b"now"])
        self.assert_receives(reader, [b"now"])
        self.restart(later_s=360 * DAY)
        self.wait(lambda: self.get(self.node, "cluster")["clock_jump_s"], "the mistake is held")


class FrozenRestoreTest(StoredCase):
    """A backup from before the cluster's clock could be frozen."""
    release, suffix = "0.3.0", "frozen-backup.xz"
    JOBS = "$queue/jobs/#"

    def write(self):
        control(self.node, "groups", "set", self.JOBS, "declared=true")
        control(self.node, "streams", "create", "log", "mail/#", "retention=1h")
        self.leave_session("absent", "mail/#", 3600)
        publish_all(self.node, "mail/queued", [b"mail"])
        publish_all(self.node, "jobs/waiting", [b"waiting"])
        for order in ("withdrawn", "open"):
            publish_all(self.node, f"$delayed/900;id={order}/jobs/{order}", [order])

    def pack(self, file):
        fixture_files.pack_backup(file, self.node)

    def test_nothing_fires_or_expires_until_the_cluster_is_unfrozen(self):
        def kept():
            return (self.node.api("/api/v5/clients/absent")[0] == 200,
                    self.get(self.node, "stream/log")["status"]["messages"])
        self.create((), DAY)
        backup = fixture_files.unpack_backup(fixture_files.path_of(self.release, self.suffix),
                                             self.node)
        report = ctl(None, "restore", "--config", self.node.config, str(backup), "--frozen",
                     env=self.node.env).stdout
        self.assertRegex(report, r"(?s)fire: 2 of 2.*expire: 1 .*retention: 1.*cluster unfreeze")
        self.enterContext(self.cluster)
        self.restart()
        shop, worker = self.connect(), self.connect()
        worker.subscribe(self.JOBS, 1)
        self.assertEqual(step(shop, "jobs/ship", dedup_id=1, delayed_cancel="open").reason,
                         RETRY_LATER)
        self.assertEqual(step(shop, "$delayed/0;id=withdrawn/jobs/withdrawn", "").reason, 0)
        self.assert_receives(worker, [])
        self.assertEqual((list(self.pending()), kept()), (["jobs/open"], (True, 1)))

        ctl(self.node, "cluster", "unfreeze")
        self.assert_receives(worker, [b"waiting", b"open"])
        self.wait(lambda: kept() == (False, 0), "expiry and retention")


class StuckReplayTest(StoredCase):
    """The replay of a dead letter at QoS 0 never ended, and stopped the refills of other queues."""
    release, suffix = "0.4.0", "stuck-replay.tar.xz"
    options = ("max_queue_head_messages 8",)

    def write(self):
        control(self.node, "groups", "set", "$queue/jobs", "declared=true")
        control(self.node, "groups", "set", "$queue/close", "declared=true", "max_age_s=1",
                "on_max_age=dead_letter")
        publisher = self.connect()
        publisher.publish("$delayed/1/close", "order 1", 0)
        publish_all(self.node, "jobs", payloads(b"job", 200))
        self.wait(lambda: self.letters(self.node, "$queue/close"), "the dead letter")
        control(self.node, "groups", "set", "$queue/close", "declared=true", "max_age_s=0")
        status, answer = self.node.api(f"/api/v5/{group_path('$queue/close')}/dead_letters/replay",
                                       "POST", {}, timeout=PATIENCE_S)
        self.assertEqual((status, self.letters(self.node, "$queue/close")), (202, [b"order 1"]),
                         answer)

    def test_the_replay_ends(self):
        self.open()
        self.wait(lambda: not self.letters(self.node, "$queue/close"), "the replay ends")
        self.assert_group_has(self.node, "$queue/close", [b"order 1"])
        self.assert_group_has(self.node, "$queue/jobs", payloads(b"job", 200))


class QueueOutsideTenantTest(StoredCase, teams.TeamsCase):
    """A tenant has consumed a declared queue, whose backlog exceeds the tenant's limit."""
    release, suffix = "0.4.0", "tenant-queue.tar.xz"
    options = ("max_queue_head_messages 1",)

    def publish(self, topic, count=1):
        for _ in range(count):
            self.assertEqual(self.post(topic, "x" * 100_000)[0], 200)

    def write(self):
        self.api("/tenants/a", "PUT", {"users": ["a"], "topics": ["a/#"], "max_disk": "1MB"})
        for queue in ("$queue/a/big", "$queue/a/jobs"):
            self.declare(queue)
            consumer = teams.connect(self.node, "a")
            consumer.subscribe(queue, 1)
            consumer.disconnect()
        self.publish("a/big", 20)

    def test_it_joins_the_tenant_only_when_it_is_declared_again(self):
        def tenant_owns_a_queue():
            self.publish("a/jobs", 3)  # only the first stays in memory
            rows = self.api("/tenant_usage?name=a")["data"]
            return any(row["use"]["backlog_bytes"] > 0 for row in rows)
        self.open()
        control(self.node, "groups", "set", "$queue/a/big", "ack_timeout_s=1m")
        self.restart()
        self.publish("a/big")
        self.assertFalse(tenant_owns_a_queue())
        self.connect(username="a", receive_max=1).subscribe("$queue/a/jobs", 1)
        control(self.node, "groups", "unset", "$queue/a/jobs")
        self.declare("$queue/a/jobs")
        self.restart()
        self.assertTrue(tenant_owns_a_queue())


class BridgeSessionsTest(StoredCase):
    """Bridges had no record, and kept their backlogs in sessions."""
    release, suffix = "0.4.0", "bridges.tar.xz"

    def kept_bridge(self):
        self.remote = ScriptedBroker()
        self.addCleanup(self.remote.close)
        return bridge_case.bridge(self.remote.port, "topic a/# out 1")

    def filters(self):
        return sorted(row["topic"] for row in self.get(self.node, "subscriptions")["data"])

    def old_options(self):
        return [*self.kept_bridge(), "connection old", f"address 127.0.0.1:{self.remote.port}",
                "remote_clientid old", "topic b out 1"]

    def write(self):
        self.wait(lambda: self.filters() == ["a/#", "b"], "the bridges subscribe")
        publish_all(self.node, "a/state", [b"sent once"], retain=True)
        self.wait(lambda: self.remote.payloads("a/state"), "the retained message is sent")
        time.sleep(1)  # nothing shows when its acknowledgement is stored
        self.remote.cut()
        bridge_case.publish_all(self.connect(), (
            (topic, payload) for payload in bridge_case.numbers(500) for topic in ("a/t", "b")))

    def test_the_backlog_is_sent_and_a_removed_bridge_stops_collecting(self):
        self.open(*self.kept_bridge())
        self.wait(lambda: self.filters() == ["a/#"], "the removed bridge unsubscribes")
        alarm = self.wait(lambda: bridge_case.alarms(self.node).get("bridge_removed/local.old"),
                          "the alarm")
        self.assertIn("500 messages", alarm["message"])
        self.wait(lambda: b"499" in self.remote.payloads("a/t"), "the backlog is sent")
        self.assertEqual(bridge_case.unique(self.remote.payloads("a/t")), bridge_case.numbers(500))
        self.assertEqual(self.remote.payloads("a/state"), [])


class OldPayment(StoredCase):
    """A repeated payment must not pay the next order of that name."""
    PAYMENT = {"amount": 19.99, "at": 1798706606.123456}

    def order_and_pay(self, key):
        call(self.node, "PUT", "mqtt/delayed/names/plan",
             {"topic": "close", "payload": "x", "delay_s": 900, "once": False})
        status, answer = self.post("paid", self.PAYMENT, dedup_id=key, delayed_cancel="plan")
        self.assertEqual(status, 200, answer)
        return answer

    def write(self):
        control(self.node, "groups", "set", "$queue/paid", "declared=true", "retry_max_s=1")
        self.assertIn("id", self.order_and_pay("january"))

    def test_its_repeat_is_recognized(self):
        self.open()
        self.let_keys_expire()
        self.assertEqual(self.order_and_pay("january"),
                         {"duplicate": True, "timeout_pending": True})
        self.assertIn("id", self.order_and_pay("february"))
        self.assert_group_has(self.node, "$queue/paid", [
            b'{"amount":19.989999999999998,"at":1798706606.123456}',
            b'{"amount":19.99,"at":1798706606.123456}'])


class SingleSettlementTest(OldPayment):
    """A name kept only one settlement, and the default was ten attempts."""
    release, suffix = "0.4.0", "payment.tar.xz"

    def test_the_default_attempts_last_nine_minutes(self):
        self.open()
        policy = self.get(self.node, group_path("$queue/paid"))["policy"]
        self.assertEqual(policy["max_deliveries"], 541)


class RoundedPaymentTest(OldPayment):
    """A payment was recognized by its payload, whose numbers the node had written anew."""
    release, suffix = "0.5.0", "payment.tar.xz"


class InactiveRuleTest(StoredCase):
    """Below level 7, a deny rule with a group's prefix was stored, but not enforced."""
    release, level, suffix = "0.9.0", 6, "inactive-rule.tar.xz"
    options = ("user_database true",)
    SOURCE = "authorization/sources/built_in_database/"
    RULES = [{"permission": "deny", "action": "subscribe", "topic": "$queue/jobs"},
             {"permission": "allow", "action": "subscribe", "topic": "jobs"}]

    def save(self):
        call(self.node, "PUT", self.SOURCE + "rules/users/ann", {"rules": self.RULES})

    def subscribe(self):
        return self.connect("ann", username="ann", password="secret").subscribe("$queue/jobs", 1)

    def alarms(self):
        return [alarm["message"] for alarm in self.get(self.node, "alarms")["data"]
                if alarm["name"] == "access_unenforced/group_rules"]

    def write(self):
        status, _ = self.node.api("/api/v5/authentication/password_based:built_in_database/users",
                                  "POST", {"user_id": "ann", "password": "secret"})
        self.assertEqual(status, 201)
        self.save()

    def test_it_applies_once_it_is_saved_again(self):
        self.open()
        self.assertIn("username=ann", self.wait(self.alarms, "the alarm")[0])
        self.assertEqual(self.subscribe(), [1])
        call(self.node, "POST", self.SOURCE + "import_rules?existing=refuse&dry_run=true",
             {"users": [{"username": "ann", "rules": self.RULES}]})
        self.save()
        self.assertEqual(self.subscribe(), [NOT_AUTHORIZED])
        self.wait(lambda: not self.alarms(), "the alarm ends")


del WithoutOwners, OldPayment  # only their subclasses have a fixture
CASES = [case for case in list(globals().values())
         if isinstance(case, type) and issubclass(case, StoredCase) and case.release]

if __name__ == "__main__":
    unittest.main(verbosity=2)
