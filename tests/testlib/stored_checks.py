"""Reads back the sample that stored_state.py has written."""
import datetime
import hashlib
import hmac
import http.client
import json
import pathlib
import tempfile
import unittest
import zoneinfo

import harness
import mqtt
from webserver import WebServer
from testlib import bridge_case, nginx
from testlib.step_case import pairs, user_properties
from testlib.stored_state import (
    ASKED_QUEUE, BLOCKED, CRON, CRON_ZONE, DELETED_QUEUE, DEPOT_QUEUE, DISK_GROUP,
    DOWNLINK_SUCCESSOR, FAILED_GROUP, FAIR_GROUP, GROUP, KEPT_QUEUE, KEY_GROUP, LETTER_GROUP,
    LOST_QUEUE, MOVED_QUEUE, ON_DISK, ON_DISK_FIRST, OVERDUE_QUEUE, PRICE, PRICED_QUEUE,
    PROGRESS_QUEUE, PROPERTIES, QUEUE_HEAD, RELEASED_QUEUE, RETAINED, RETRIED_PACKET_ID,
    RETRY_GROUP, SINK_MESSAGES, SINK_SECRET, STORIES, STORY_QUEUE, STREAM, STREAM_READ,
    SUBSCRIPTION_ID, SUCCESSOR, SWITCHED_GROUP, TEAM_QUEUE, TRACE, TRACED_QUEUE, WAITING_GROUP,
    WAITING_QUEUE, bridge_to, call, cluster_counter, control, group_path, pay, pay_price, payloads,
    persistent, publish_all, renew, retained_text, settle, team_member, worker_with_token)
from testlib.uplink import ScriptedBroker


class Checks(unittest.TestCase):
    def assert_state(self, node, feature_level, restored=False):
        """Consumes the queued messages, so it works once."""
        self.assert_access(node)
        self.assert_sessions(node)
        self.assert_in_flight(node)
        self.assert_groups(node)
        self.assert_retained(node)
        self.assert_delayed(node)
        if feature_level >= 2:
            self.assert_backlog_on_disk(node)
            self.assert_dead_letters(node)
            self.assert_cron(node)
            self.assert_sink(node)
        if feature_level >= 3:
            self.assert_stream(node)
            self.assert_orders(node)
            self.assert_side_lanes(node)
        if feature_level >= 4:
            self.assert_waiting_groups(node)
            self.assert_ended_names(node)
            self.assert_job_requests(node)
            self.assert_misaddressed(node)
            self.assert_rotated_key(node)
        if feature_level == 5:  # later, a group joins only a tenant that has its topic
            tenants = str(self.get(node, "tenant_usage?limit=1000"))
            self.assertEqual((SUCCESSOR in tenants, TEAM_QUEUE in tenants), (True, False), tenants)
        if feature_level >= 5:
            self.assert_ended_queues(node)
            self.assert_reused_name(node)
            self.assert_bridge(node)
            self.assert_login(node, 401 if restored else 200)
            self.assert_trace_and_claim(node)
        if feature_level >= 6:
            self.assert_tenant_topics(node)
            self.assert_group_has(node, DOWNLINK_SUCCESSOR, payloads(b"down"))
            self.assert_switched_group(node)
            self.assert_released_job(node)
            self.assert_payment_with_decimal(node)
        if feature_level >= 7:
            self.assert_group_rule(node)
            self.assert_group_has(node, KEPT_QUEUE, payloads(b"left"))
            self.assert_limit_request(node)
        if feature_level >= 8:
            self.assert_due_letter(node)
            self.assert_group_has(node, ASKED_QUEUE, [b"lasting"])
        if feature_level >= 9:
            self.assert_stories(node)
            self.assert_group_has(node, LOST_QUEUE, [b"crashes"])
            self.assertEqual(retained_text(node, "sample/progress"), "half")
            self.assert_group_has(node, PROGRESS_QUEUE, [b"running"])

    def get(self, node, path, **options):
        status, body = node.api("/api/v5/" + path, **options)
        self.assertEqual(status, 200, body)
        return body

    def resume(self, node, client_id):
        client = persistent(node, client_id)
        self.assertTrue(client.connack.present, client_id)
        return client

    def assert_receives(self, client, expected):
        """Exactly these payloads arrive, in order. Returns the packets."""
        packets = []
        while packet := client.message(10 if len(packets) < len(expected) else 0.1):
            packets.append(packet)
        self.assertEqual([p.payload for p in packets], expected)
        return packets

    def assert_replicas_are_equal(self, cluster):
        states = []

        def same_index():
            states[:] = [self.get(node, "cluster/state") for node in cluster.nodes]
            return len({state["applied_index"] for state in states}) == 1
        harness.wait_until(same_index, 30, "all nodes apply the same index")
        self.assertEqual(len({state["hash"] for state in states}), 1, states)

    def start_service(self):
        """A destination for a sink. Returns its URL and a growing list of (headers, body)."""
        requests = []

        def accept(request):
            requests.append((request.headers, request.body))
            return 200, b""
        service = WebServer(accept)
        self.addCleanup(service.stop)
        return service.url("/in"), requests

    def assert_access(self, node):
        def login(password):
            return mqtt.Client(node.mqtt, "alice", version=5, username="alice", password=password)
        self.assertEqual(login("wrong").connack.reason, 0x86)
        alice = login("alice-password")
        self.assertEqual(alice.subscribe(["private/diary", "public"], 1), [0x87, 1])
        alice.disconnect()
        self.assertEqual(mqtt.Client(node.mqtt, "banned-device", version=5).connack.reason, 0x8A)
        self.get(node, "nodes", user=("auditor", "auditor-password-1"))
        self.assertIn("monitoring", control(node, "keys", "list"))
        self.assertIn("4321", control(node, "--json", "config", "get", "max_delayed_messages"))

    def assert_sessions(self, node):
        old_protocol = mqtt.Client(node.mqtt, "absent-v3", clean=False)
        self.assertTrue(old_protocol.connack.present)
        self.assert_receives(old_protocol, payloads(b"reading"))
        new_protocol = self.resume(node, "absent-v5")
        for packet in self.assert_receives(new_protocol, payloads(b"reading")):
            self.assertEqual((packet.topic, packet.qos), ("readings/a", 2))
            self.assertEqual(packet.properties.replace(SUBSCRIPTION_ID, b""), PROPERTIES)
            self.assertIn(SUBSCRIPTION_ID, packet.properties)
        publish_all(node, "readings/b", [b"still subscribed"])
        for client in (old_protocol, new_protocol):
            self.assert_receives(client, [b"still subscribed"])
            client.disconnect()

    def assert_in_flight(self, node):
        sender = self.resume(node, "sender")
        sender.publish("orders", b"unreleased", 2, id=RETRIED_PACKET_ID, dup=True)
        sender.disconnect()

        receiver = self.resume(node, "receiver")
        release = receiver.expect(mqtt.PUBREL)
        receiver.ack(mqtt.PUBCOMP, release.id)
        packets = self.assert_receives(receiver, payloads(b"order", 4)[1:] + [b"unreleased"])
        self.assertTrue(packets[0].dup)
        self.assertEqual(packets[0].id, release.id + 1)
        receiver.disconnect()

    def assert_groups(self, node):
        policy = control(node, "--json", "groups", "show", GROUP)
        for value in ("least_inflight", "failed/jobs"):
            self.assertIn(value, policy)
        worker = mqtt.Client(node.mqtt, "worker", version=5)
        worker.subscribe(GROUP, 1)
        self.assert_receives(worker, payloads(b"job"))
        worker.disconnect()

        member = self.resume(node, "member")
        self.assertTrue(self.assert_receives(member, payloads(b"invoice", 3))[0].dup)
        member.disconnect()

    def assert_retained(self, node):
        for topic, payload in {**RETAINED, "state/deleted": None}.items():
            reader = mqtt.Client(node.mqtt, "reader", version=5)
            reader.subscribe(topic, 1)
            packets = self.assert_receives(reader, [payload] if payload else [])
            self.assertTrue(all(p.retain for p in packets))
            reader.disconnect()

    def assert_delayed(self, node):
        def scheduled():
            rows = self.get(node, "mqtt/delayed/messages")["data"]
            return {row["topic"]: row for row in rows if row["topic"].startswith("due/")}
        rows = scheduled()
        self.assertEqual(sorted(rows), ["due/named", "due/plain", "due/repeated"])
        for row in rows.values():
            self.assertRegex(row["expected_at"], "^2090-01-01")

        listener = mqtt.Client(node.mqtt, "listener", version=5)
        listener.subscribe("due/#", 1)
        publish_all(node, "$delayed/0;id=order-42/due/named", [b""])  # cancels it by its name
        for name in ("plain", "repeated"):
            control(node, "delayed", "move", rows["due/" + name]["msgid"], "+0s")
            self.assert_receives(listener, [name.encode()])
        harness.wait_until(lambda: list(scheduled()) == ["due/repeated"], 10,
                           "only the repeating message remains")

        mqtt.Client(node.mqtt, "testator", version=5).disconnect()  # ends the session
        self.assert_receives(listener, [b"gone"])
        listener.disconnect()

    def assert_backlog_on_disk(self, node):
        member = mqtt.Client(node.mqtt, "historians", version=5)
        member.subscribe(DISK_GROUP, 1)
        for client in (member, self.resume(node, "historian")):
            for packet in self.assert_receives(client, ON_DISK):
                self.assertEqual((packet.topic, packet.properties), ("samples", PROPERTIES))
            client.disconnect()
        self.assertGreaterEqual(cluster_counter(node, "backlog.refilled"),
                                2 * (len(ON_DISK) - QUEUE_HEAD))

    def assert_dead_letters(self, node):
        letters = group_path(LETTER_GROUP) + "/dead_letters"
        rows = self.get(node, letters + "?payload=plain")["data"]
        self.assertEqual([(row["payload"].encode(), row["reason"], row["last_consumer"])
                          for row in rows],
                         [(payload, "rejected", "mailer") for payload in payloads(b"mail", 3)])
        mailer = mqtt.Client(node.mqtt, "mailer", version=5)
        mailer.subscribe(LETTER_GROUP, 1)
        self.assertEqual(call(node, "POST", letters + "/replay", {})["replayed"], 3)
        for packet in self.assert_receives(mailer, payloads(b"mail", 3)):
            self.assertEqual((packet.topic, packet.properties), ("mail", PROPERTIES))
        self.assertEqual(self.get(node, letters)["data"], [])
        mailer.disconnect()

    def assert_cron(self, node):
        def schedule():
            rows = self.get(node, "mqtt/delayed/messages")["data"]
            row, = (row for row in rows if row["topic"] == "cron/weekly")
            self.assertEqual((row["delayed_cron"], row["delayed_timezone"]), (CRON, CRON_ZONE))
            due = datetime.datetime.fromisoformat(row["expected_at"])
            return row["msgid"], due.astimezone(zoneinfo.ZoneInfo(CRON_ZONE))
        message_id, due = schedule()
        self.assertEqual(due.strftime("%F %T"), "2090-01-02 06:30:00")

        listener = mqtt.Client(node.mqtt, "listener", version=5)
        listener.subscribe("cron/weekly", 1)
        control(node, "delayed", "move", message_id, "+0s")
        self.assert_receives(listener, [b"report"])
        listener.disconnect()
        _, due = schedule()
        self.assertEqual((due.weekday(), due.time()), (0, datetime.time(6, 30)))
        self.assertLessEqual(due - datetime.datetime.now(datetime.UTC), datetime.timedelta(days=7))

    def assert_sink(self, node):
        def status():
            return self.get(node, "sinks/export")["status"]
        sink = self.get(node, "sinks/export")
        self.assertEqual((sink["filter"], sink["ordered"], sink["paused"], status()["backlog"]),
                         ("exports/#", True, True, SINK_MESSAGES))
        # The API hides the stored secret, and a new URL needs it again. Only a backup shows it.
        backup = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "backup")
        control(node, "backup", backup)
        self.assertTrue(SINK_SECRET.encode() in backup.read_bytes())
        url, requests = self.start_service()
        control(node, "sinks", "set", "export", "url=" + url, "hmac_secret=@-", stdin=SINK_SECRET)
        control(node, "sinks", "resume", "export")
        harness.wait_until(lambda: status()["backlog"] == 0, 60, "the sink delivers its backlog")
        self.assertEqual([json.loads(body)["payload"].encode() for _, body in requests],
                         payloads(b"export", SINK_MESSAGES))
        headers, body = requests[0]
        signed = "".join(headers["Avocet-" + name] + "\n"
                         for name in ("Timestamp", "Message-Id", "Topic")).encode() + body
        self.assertEqual(headers["Avocet-Signature"], "sha256=" + hmac.new(
            SINK_SECRET.encode(), signed, hashlib.sha256).hexdigest())

    def assert_stream(self, node):
        events = payloads(b"event")
        reader = self.resume(node, "event-reader")
        self.assert_receives(reader, events[STREAM_READ:])
        reader.disconnect()
        reader = mqtt.Client(node.mqtt, "new-reader", version=5)
        reader.subscribe(STREAM, 1)
        self.assert_receives(reader, events)
        reader.disconnect()

    def assert_orders(self, node):
        orders = ("checkpointed", "logged", "open")
        self.assertEqual([pay(node, order).get("duplicate", False) for order in orders],
                         [True, True, False])
        books = mqtt.Client(node.mqtt, "books", version=5)
        books.subscribe("$queue/shop/paid", 1)
        self.assert_receives(books, [order.encode() for order in orders])
        books.disconnect()
        is_current = self.get(node, "cluster")["level"] >= 10
        for order in orders:
            rows = self.get(node, "history?delayed_id=" + order)["data"]
            self.assertEqual([row["outcome"] for row in rows],
                             ["scheduled", "settled" if is_current else "cancelled"])

    def assert_side_lanes(self, node):
        blocked = payloads(b"blocked", BLOCKED)
        worker = mqtt.Client(node.mqtt, "repaired", version=5)
        worker.subscribe([RETRY_GROUP, KEY_GROUP], 1)
        publish_all(node, "keys/hot", [b"last"])
        publish_all(node, "keys/healthy", [b"healthy"])
        self.assert_receives(worker, [b"healthy"])
        call(node, "POST", group_path(KEY_GROUP) + "/retry")
        self.assert_receives(worker, blocked + [b"last"])
        self.assertEqual(call(node, "POST", group_path(RETRY_GROUP) + "/retry")["retried"], BLOCKED)
        self.assertCountEqual([worker.message().payload for _ in blocked], blocked)
        self.assert_receives(worker, [])
        worker.disconnect()

    def assert_group_has(self, node, group, expected, user=None):
        worker = team_member(node, user) if user else mqtt.Client(node.mqtt, version=5)
        worker.subscribe(group, 1)
        self.assert_receives(worker, expected)
        worker.disconnect()

    def assert_waiting_groups(self, node):
        self.assert_group_has(node, WAITING_QUEUE, payloads(b"waiting", ON_DISK_FIRST))
        self.assert_group_has(node, WAITING_GROUP, [b"reminder"])

    def assert_ended_names(self, node):
        self.assertEqual(self.get(node, "tenants/market")["max_sessions"], 77)
        # From here on, only the names can recognize a repeat.
        control(node, "config", "set", "duplicate_window=1")
        harness.wait_until(lambda: not any(row["dedup_keys"] for row in self.get(node, "nodes")),
                           30, "the deduplication keys expire")
        for name in ("settled", "logged"):
            self.assertIn(pairs(duplicate="true"), settle(node, name, "first").body)
        for name in ("settled", "cancelled", "fired"):
            self.assertIn(pairs(timeout_state=name), settle(node, name, "second").body)
        self.assertEqual(settle(node, "pending", "first").reason, 0)
        self.assert_group_has(node, "$queue/market/paid", [b"settled", b"logged", b"pending"],
                              user="cashier")

    def assert_job_requests(self, node):
        self.assertIn("card declined", control(node, "dead-letters", "list", FAILED_GROUP))
        first, *others = payloads(b"large")
        self.assert_group_has(node, FAIR_GROUP, [first, b"small", *others])

    def assert_misaddressed(self, node):
        rows = json.loads(control(node, "--json", "dead-letters", "list", "$misaddressed"))["data"]
        self.assertEqual([row["topic"] for row in rows], ["typo"])

    def assert_rotated_key(self, node):
        older, newer = retained_text(node, "sample/secrets").split()
        for secret in (older, newer):
            self.get(node, "prometheus/stats", user=("scraper", secret))
            self.assertEqual(node.api("/api/v5/clients", user=("scraper", secret))[0], 403)

    def letters(self, node, group, field="payload"):
        rows = self.get(node, group_path(group) + "/dead_letters?payload=plain")["data"]
        return [row[field].encode() for row in rows]

    def assert_ended_queues(self, node):
        self.assertTrue(self.get(node, group_path(MOVED_QUEUE))["ending"])
        self.assert_group_has(node, SUCCESSOR, payloads(b"left"))
        self.assertEqual(self.letters(node, DELETED_QUEUE), payloads(b"left"))

    def assert_reused_name(self, node):
        """The deduplication keys have expired in assert_ended_names()."""
        seller = team_member(node, "seller")
        for month in ("january", "february"):
            self.assertIn(pairs(timeout_pending="true"), renew(seller, month).body)
        self.assertEqual(renew(seller, "march").reason, 0)
        seller.disconnect()
        self.assert_group_has(node, TEAM_QUEUE, [b"january", b"february", b"march"])

    def assert_bridge(self, node):
        self.assertEqual(self.letters(node, bridge_case.LETTERS), [b"invalid"])
        with bridge_to(node, ScriptedBroker()) as remote:
            harness.wait_until(lambda: bridge_case.status(node).get("backlog") == 0, 60,
                               "the bridge sends its backlog")
            self.assertEqual(bridge_case.unique(remote.payloads("uplink")), payloads(b"held", 100))

    def assert_login(self, node, status):
        connection = http.client.HTTPConnection(node.host, node.http, timeout=60)
        reply = nginx.request(connection, "GET", "/api/v5/nodes",
                              token=retained_text(node, "sample/token"))
        self.assertEqual(reply.status, status, reply)

    def assert_trace_and_claim(self, node):
        self.assertEqual(self.letters(node, TRACED_QUEUE, "error_trace"), [TRACE.encode()])
        worker = worker_with_token(node)
        self.assert_receives(worker, [b"claimed"])
        worker.disconnect()

    def assert_tenant_topics(self, node):
        self.assertNotIn(DEPOT_QUEUE, str(self.get(node, "tenant_usage?limit=1000")))
        self.assert_group_has(node, DEPOT_QUEUE, payloads(b"pick"))

    def assert_switched_group(self, node):
        self.assertTrue(self.get(node, group_path(SWITCHED_GROUP))["durable"])
        self.assert_group_has(node, SWITCHED_GROUP, payloads(b"switched"))

    def assert_released_job(self, node):
        worker = mqtt.Client(node.mqtt, version=5)
        worker.subscribe(RELEASED_QUEUE, 1)
        job, = self.assert_receives(worker, [b"released"])
        self.assertEqual(user_properties(job)["job-attempt"], "1")
        worker.disconnect()

    def assert_payment_with_decimal(self, node):
        """The deduplication keys have expired in assert_ended_names()."""
        self.assertTrue(pay_price(node)["duplicate"])
        self.assert_group_has(node, PRICED_QUEUE, [b'{"amount":%.2f}' % PRICE])

    def assert_group_rule(self, node):
        watcher = team_member(node, "watcher")
        self.assertEqual(watcher.subscribe([KEPT_QUEUE, "kept"], 1), [0x87, 1])
        watcher.disconnect()

    def assert_limit_request(self, node):
        worker = self.resume(node, "limited")
        job, = self.assert_receives(worker, [b"limited"])
        self.assertEqual(user_properties(job)["job-max-deliveries"], "7")
        worker.disconnect()

    def assert_due_letter(self, node):
        worker = mqtt.Client(node.mqtt, version=5)
        worker.subscribe(OVERDUE_QUEUE, 1)
        call(node, "POST", group_path(OVERDUE_QUEUE) + "/dead_letters/replay", {})
        job, = self.assert_receives(worker, [b"overdue"])
        self.assertEqual(user_properties(job)["job-due"], retained_text(node, "sample/due"))
        worker.disconnect()

    def assert_stories(self, node):
        def story(number):
            return self.get(node, "history?with_steps=true&delayed_id=story-%d" % number)["data"]

        def attempts(number):
            return [row["outcome"] for row in story(number) if row.get("step")]
        self.assertIn("user:admin", [row.get("caller") for row in story(0)])
        self.assertEqual(attempts(0)[-1], "dead_letter")
        self.assert_group_has(node, STORY_QUEUE, payloads(b"story", STORIES)[1:])
        for number in (1, STORIES - 1):  # in memory, and on disk
            harness.wait_until(lambda n=number: attempts(n) == ["acknowledged"], 20,
                               "the payment's job is recorded under its order's name")
