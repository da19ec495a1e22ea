"""One sample of everything that a broker stores.

populate() writes it to a node of a release. Checks.assert_state() reads it back from any later
version. Both cover the parts that the release's feature level has. The files in
tests/deploy/fixtures hold the same sample, so extend it only for a new level, together with a new
set of fixtures."""
import contextlib
import datetime
import hashlib
import hmac
import http.client
import json
import os
import pathlib
import struct
import subprocess
import tempfile
import time
import unittest
import urllib.parse
import zoneinfo

import harness
import mqtt
from webserver import WebServer
from testlib import bridge_case, nginx
from testlib.step_case import pairs, step, user_properties
from testlib.uplink import ScriptedBroker

OPTIONS = ["user_database true"]
FOREVER = 0xFFFFFFFF
YEAR_2090 = 3786912000
QUEUED = 40
GROUP = "$share/workers/jobs"
RETAINED = {"state/small": b"on", "state/binary": bytes(range(256)), "state/large": b"ab" * 40000}
PROPERTIES = b"\x03" + mqtt.text("text/plain") + b"\x26" + mqtt.text("unit") + mqtt.text("°C")
SUBSCRIPTION_ID = b"\x0b\x07"
RETRIED_PACKET_ID = 77
QUEUE_HEAD = 64  # messages of a queue in memory; the rest is on disk
ON_DISK = [b"sample %d" % i for i in range(400)]
ON_DISK_FIRST = 300  # in the fixtures' checkpoint; the others are in the Raft log only
DISK_GROUP = "$share/historians/samples"
LETTER_GROUP = "$share/mailers/mail"
CRON, CRON_ZONE = "30 6 * * MON", "Asia/Kathmandu"
SINK_MESSAGES = 100
SINK_SECRET = "sample-signing-secret"
STREAM = "$stream/events;offset=earliest"
STREAM_READ = 10  # by the stored reader
RETRY_GROUP, KEY_GROUP = "$queue/retries", "$queue/keys/#"
BLOCKED = 300  # jobs in each of those groups
WAITING_QUEUE, WAITING_GROUP = "$queue/waiting/+", "$share/reminders/remind"
FAIR_GROUP, FAILED_GROUP = "$queue/fair/+", "$queue/charges"
MOVED_QUEUE, SUCCESSOR, DELETED_QUEUE = "$queue/moved/+", "$queue/moved/#", "$queue/deleted"
TEAM_QUEUE, TRACED_QUEUE = "$queue/market/renewed", "$queue/traced"
TRACE = "\n".join("at frame %d" % i for i in range(100))
# The history and deduplication keys expire. So from level 3 on, a fixture is written at this UNIX
# time, and is read half an hour later, while an undeclared queue of 0.4.0 still waits.
FIXTURE_TIME = 1798416000


def set_clock(node, unix_time):
    """From its next start on, the node's wall clock runs as if it were this time now."""
    offset = pathlib.Path(node.dir, "clock")
    offset.write_bytes(struct.pack("q", int((unix_time - time.time()) * 1000)))
    library = pathlib.Path(harness.AVOCETD).resolve().parents[1] / "tests/libwrong_clock.so"
    assert library.exists(), library
    node.env.update(LD_PRELOAD=str(library), WRONG_CLOCK=str(offset))


def control(node, *words, stdin=""):
    """Runs the avocetctl of the node's own version, and returns its output."""
    program = pathlib.Path(node.program or harness.AVOCETD).with_name("avocetctl")
    env = dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
               AVOCET_URL="http://%s:%d" % (node.host, node.http))
    done = subprocess.run([program, *words], input=stdin, env=env, text=True, timeout=60,
                          capture_output=True)
    assert done.returncode == 0, done
    return done.stdout


def call(node, method, path, body=None):
    status, answer = node.api("/api/v5/" + path, method, body)
    assert status in (200, 202, 204), (path, status, answer)
    return answer


def cluster_counter(node, name):
    return sum(row[name] for row in call(node, "GET", "metrics"))


def group_path(group):
    return "shared_groups/" + urllib.parse.quote(group, safe="")


def persistent(node, client_id, **options):
    return mqtt.Client(node.mqtt, client_id, clean=False, version=5, expiry=FOREVER, **options)


def payloads(prefix, count=QUEUED):
    return [b"%s %d" % (prefix, i) for i in range(count)]


def publish_all(node, topic, messages, qos=1, **options):
    publisher = mqtt.Client(node.mqtt, "publisher", version=5)
    for payload in messages:
        assert publisher.publish(topic, payload, qos, **options).reason in (0, 0x10)
    publisher.disconnect()


def retained_text(node, topic):
    reader = mqtt.Client(node.mqtt, version=5)
    reader.subscribe(topic, 1)
    text = reader.message().payload.decode()
    reader.disconnect()
    return text


def reject_next(client):
    rejection = client.message(ack=False).id.to_bytes(2, "big") + b"\x80"
    client.send(mqtt.packet(mqtt.PUBACK, 0, rejection))


def populate_access(node):
    control(node, "logins", "add", "alice", stdin="alice-password\n")
    control(node, "rules", "set", "all", "allow all #")
    control(node, "rules", "set", "username=alice", "deny all private/#")
    control(node, "users", "add", "auditor", "role=viewer", stdin="auditor-password-1\n")
    control(node, "keys", "add", "monitoring", "role=viewer")
    control(node, "ban", "add", "clientid=banned-device")
    control(node, "config", "set", "max_delayed_messages=4321")


def populate_sessions(node):
    old_protocol = mqtt.Client(node.mqtt, "absent-v3", clean=False)
    old_protocol.subscribe("readings/+", 1)
    old_protocol.disconnect()
    new_protocol = persistent(node, "absent-v5")
    new_protocol.subscribe("readings/#", 2, properties=SUBSCRIPTION_ID)
    new_protocol.disconnect()
    publish_all(node, "readings/a", payloads(b"reading"), 2, properties=PROPERTIES)

    will = {"topic": "due/will", "payload": "gone", "qos": 1, "delay": 0x7FFFFFFF}
    persistent(node, "testator", will=will).close()


def populate_in_flight(node):
    """Leaves a QoS 2 exchange open at each of its stages."""
    receiver = persistent(node, "receiver", receive_max=2)
    receiver.subscribe("orders", 2)
    publish_all(node, "orders", payloads(b"order", 4), 2)
    first, _ = receiver.expect(mqtt.PUBLISH), receiver.expect(mqtt.PUBLISH)
    receiver.ack(mqtt.PUBREC, first.id)
    receiver.expect(mqtt.PUBREL)
    receiver.disconnect()

    sender = persistent(node, "sender")
    sender.publish("orders", b"unreleased", 2, wait=False, id=RETRIED_PACKET_ID)
    sender.expect(mqtt.PUBREC)
    sender.disconnect()


def populate_groups(node):
    control(node, "groups", "set", GROUP, "strategy=least_inflight", "max_deliveries=5",
            "dead_letter=failed/jobs")
    publish_all(node, "jobs", payloads(b"job"))

    member = persistent(node, "member", receive_max=1)
    member.subscribe("$share/billing/invoices", 2)
    publish_all(node, "invoices", payloads(b"invoice", 3), 2)
    member.expect(mqtt.PUBLISH)
    member.disconnect()


def populate_retained_and_delayed(node):
    for topic, payload in RETAINED.items():
        publish_all(node, topic, [payload], retain=True)
    publish_all(node, "state/deleted", [b"x", b""], retain=True)
    publish_all(node, "$delayed/%d/due/plain" % YEAR_2090, [b"plain"])
    publish_all(node, "$delayed/%d;id=order-42/due/named" % YEAR_2090, [b"named"])
    publish_all(node, "$delayed/%d;every=3600/due/repeated" % YEAR_2090, [b"repeated"])


def populate_backlog_on_disk(node):
    control(node, "config", "set", "max_queue_head_messages=%d" % QUEUE_HEAD)
    control(node, "groups", "set", DISK_GROUP, "strategy=round_robin")
    historian = persistent(node, "historian")
    historian.subscribe("samples", 1)
    historian.disconnect()
    publish_all(node, "samples", ON_DISK[:ON_DISK_FIRST], properties=PROPERTIES)
    harness.wait_until(
        lambda: cluster_counter(node, "backlog.written") >= 2 * (ON_DISK_FIRST - QUEUE_HEAD), 20,
        "the backlogs are on disk")


def extend_backlog_on_disk(node):
    publish_all(node, "samples", ON_DISK[ON_DISK_FIRST:], properties=PROPERTIES)


def populate_dead_letters(node):
    # The longest retention, so that the fixtures do not expire.
    control(node, "groups", "set", LETTER_GROUP, "dead_letter_max_age_s=%d" % FOREVER)
    mailer = mqtt.Client(node.mqtt, "mailer", version=5)
    mailer.subscribe(LETTER_GROUP, 1)
    publish_all(node, "mail", payloads(b"mail", 3), properties=PROPERTIES)
    for _ in range(3):
        reject_next(mailer)
    harness.wait_until(
        lambda: call(node, "GET", group_path(LETTER_GROUP))["dead_letters_stored"] == 3, 20,
        "the dead letters are stored")
    mailer.disconnect()


def populate_cron(node):
    properties = (b"\x26" + mqtt.text("delayed-cron") + mqtt.text(CRON) +
                  b"\x26" + mqtt.text("delayed-timezone") + mqtt.text(CRON_ZONE))
    publish_all(node, "$delayed/%d/cron/weekly" % YEAR_2090, [b"report"], properties=properties)


def populate_sink(node):
    """The sink is paused, so it never connects to the port that it stores."""
    call(node, "PUT", "sinks/export",
         {"type": "http", "filter": "exports/#", "url": "http://127.0.0.1:%d/in" % node.http,
          "hmac_secret": SINK_SECRET, "ordered": True, "paused": True, "timeout_s": 60})
    publish_all(node, "exports/a", payloads(b"export", SINK_MESSAGES))


def populate_stream(node):
    control(node, "streams", "create", "events", "events/#")
    control(node, "rules", "set", "all", "allow all #", "allow subscribe $stream/#")
    events = payloads(b"event")
    publish_all(node, "events/a", events[:STREAM_READ])
    reader = persistent(node, "event-reader")
    reader.subscribe(STREAM, 1)
    assert [reader.message().payload for _ in range(STREAM_READ)] == events[:STREAM_READ]
    reader.disconnect()
    node.wait_offline("event-reader", 20)
    publish_all(node, "events/a", events[STREAM_READ:])


def pay(node, order):
    return call(node, "POST", "publish", {"topic": "shop/paid", "payload": order, "qos": 1,
                                          "dedup_id": "pay-" + order, "delayed_cancel": order})


def populate_orders(node):
    """Time-outs with a history, and a payment with a deduplication key."""
    control(node, "config", "set", "duplicate_window=86400")
    control(node, "groups", "set", "$queue/shop/paid", "declared=true")
    for order in ("checkpointed", "logged", "open"):
        call(node, "PUT", "mqtt/delayed/names/" + order,
             {"topic": "shop/close", "payload": order, "delay_s": 86400})
    pay(node, "checkpointed")


def pay_another_order(node):
    pay(node, "logged")


def populate_blocked(node, group, topic, rejected):
    """Publishes jobs, of which the first ones fail, until the group has a side lane."""
    worker = mqtt.Client(node.mqtt, "failing", version=5)
    worker.subscribe(group, 1)
    shelved = cluster_counter(node, "backlog.shelved")
    publish_all(node, topic, payloads(b"blocked", BLOCKED))
    for _ in range(rejected):
        reject_next(worker)
    harness.wait_until(lambda: call(node, "GET", group_path(group))["retrying"] == rejected and
                       cluster_counter(node, "backlog.shelved") > shelved, 20, "a side lane")
    worker.disconnect()


def populate_side_lanes(node):
    retry = ["on_reject=retry", "retry_min_s=86400", "retry_max_s=86400"]
    control(node, "groups", "set", RETRY_GROUP, *retry)
    populate_blocked(node, RETRY_GROUP, "retries", BLOCKED)
    control(node, "groups", "set", KEY_GROUP, "strategy=hash_topic", "ordered=true", "prefetch=1",
            *retry)
    populate_blocked(node, KEY_GROUP, "keys/hot", 1)


def populate_waiting_groups(node):
    """Undeclared groups whose last member has left."""
    worker = mqtt.Client(node.mqtt, "departed", version=5)
    worker.subscribe([WAITING_QUEUE, WAITING_GROUP], 1)
    worker.disconnect()
    harness.wait_until(lambda: node.api("/api/v5/clients/departed")[0] == 404, 20, "it has left")
    publish_all(node, "waiting/a", payloads(b"waiting", ON_DISK_FIRST))
    publish_all(node, "$delayed/1/remind", [b"reminder"])


def team_member(node, username):
    return mqtt.Client(node.mqtt, version=5, username=username, password=username + "-password")


def populate_ended_names(node):
    """One name for each kind of end, in a tenant that shares its names."""
    for username in ("seller", "cashier"):
        control(node, "logins", "add", username, stdin=username + "-password\n")
    control(node, "tenants", "set", "market", "users=seller,cashier", "shared_names=true",
            "max_sessions=77")
    seller = team_member(node, "seller")
    seller.subscribe("market/close", 1)
    for name in ("settled", "logged", "pending", "cancelled"):
        assert step(seller, "$delayed/1d;id=sale-%s;once/market/close" % name).reason == 0
    assert step(seller, "$delayed/0;id=sale-cancelled/market/close", "").reason == 0
    assert step(seller, "$delayed/1;id=sale-fired;once/market/close").reason == 0
    assert seller.message()
    seller.disconnect()
    control(node, "groups", "set", "$queue/market/paid", "tenant=market")
    assert settle(node, "settled", "first").reason == 0


def settle(node, name, key):
    cashier = team_member(node, "cashier")
    answer = step(cashier, "market/paid", name, dedup_id=key, delayed_cancel="sale-" + name)
    cashier.disconnect()
    return answer


def settle_another_name(node):
    assert settle(node, "logged", "first").reason == 0


def populate_job_requests(node):
    """A job that its worker has failed with a text, and a backlog whose keys take turns."""
    control(node, "groups", "set", FAILED_GROUP, "job_properties=true")
    worker = mqtt.Client(node.mqtt, "charger", version=5)
    worker.subscribe(FAILED_GROUP, 1, properties=pairs(job_concurrency=1))
    publish_all(node, "charges", [b"charge"])
    job_id = user_properties(worker.message(ack=False))["job-id"]
    assert step(worker, "$job/fail/" + job_id, "card declined").reason == 0
    worker.disconnect()

    control(node, "groups", "set", FAIR_GROUP, "fair=true", "prefetch=1")
    publish_all(node, "fair/large", payloads(b"large"))
    publish_all(node, "fair/small", [b"small"])


def populate_misaddressed(node):
    publisher = mqtt.Client(node.mqtt, "careless")
    publisher.publish("$delayed/soon/typo", "misaddressed", 1)
    publisher.disconnect()


def populate_rotated_key(node):
    """The node chooses the secrets, so a retained message carries them to the checks."""
    keys = [json.loads(control(node, "--json", "keys", *words))
            for words in (("add", "scraper", "role=monitor"), ("rotate", "scraper"))]
    publish_all(node, "sample/secrets", [" ".join(key["api_secret"] for key in keys)], retain=True)


def leave_queue(node, queue, topic):
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(queue, 1)
    worker.disconnect()
    harness.wait_until(lambda: call(node, "GET", group_path(queue))["member_count"] == 0, 20,
                       "the worker has left")
    publish_all(node, topic, payloads(b"left"))


def populate_move(node):
    """A move that waits for room in the successor."""
    leave_queue(node, MOVED_QUEUE, "moved/a")
    control(node, "groups", "set", SUCCESSOR, "max_messages=10")
    call(node, "POST", group_path(MOVED_QUEUE) + "/move", {"to": SUCCESSOR})


def delete_queue(node):
    leave_queue(node, DELETED_QUEUE, "deleted")
    control(node, "groups", "delete", DELETED_QUEUE)


def renew(client, month):
    return step(client, "market/renewed", month, dedup_id=month, delayed_cancel="plan")


def populate_reused_name(node):
    """A pending time-out with two earlier payments, whose queue has joined a consumer's tenant."""
    control(node, "groups", "set", TEAM_QUEUE, "declared=true")
    seller = team_member(node, "seller")
    seller.subscribe(TEAM_QUEUE, 1)
    seller.unsubscribe(TEAM_QUEUE)
    for month in ("january", "february", None):
        assert step(seller, "$delayed/1d;id=plan/market/close").reason == 0
        assert not month or renew(seller, month).reason == 0
    seller.disconnect()


@contextlib.contextmanager
def bridge_to(node, remote):
    """The bridge keeps its backlog when it is removed afterwards."""
    cluster, options = node.cluster, node.cluster.options
    lines = bridge_case.bridge(remote.port, bridge_case.V5, "topic uplink/# out 1")
    with contextlib.closing(remote):
        for each in cluster.nodes:
            bridge_case.reload(each, options + lines)
        harness.wait_until(lambda: bridge_case.status(node).get("connected"), 60, "the bridge")
        yield remote
        for each in cluster.nodes:
            bridge_case.reload(each, options)


def populate_bridge(node):
    """A blocked topic on disk, and a dead letter."""
    reasons = {"uplink/full": 0x97, "uplink/invalid": 0x99}
    with bridge_to(node, ScriptedBroker(lambda message: reasons[message.topic])):
        publish_all(node, "uplink/full", payloads(b"held", 100))
        publish_all(node, "uplink/invalid", [b"invalid"])
        wanted = {"blocked_topics": 1, "dead_letters": 1}
        harness.wait_until(lambda: wanted.items() <= bridge_case.status(node).items(), 60, wanted)


def populate_login(node):
    login = call(node, "POST", "login", {"username": "auditor", "password": "auditor-password-1"})
    publish_all(node, "sample/token", [login["token"]], retain=True)


def worker_with_token(node):
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(TRACED_QUEUE, 1, properties=pairs(job_properties="true", job_token="t" * 16))
    return worker


def populate_trace_and_claim(node):
    """A job that failed with a stack trace, and one whose worker has just lost its connection."""
    worker = worker_with_token(node)
    publish_all(node, "traced", [b"failed"])
    job_id = user_properties(worker.message(ack=False))["job-id"]
    assert step(worker, "$job/fail/" + job_id, TRACE).reason == 0
    publish_all(node, "traced", [b"claimed"])
    assert worker.message(ack=False)
    worker.close()


# By the feature level that they need. The fixtures hold the last steps in the Raft log only.
FIRST_STEPS = {
    1: [populate_access, populate_sessions, populate_retained_and_delayed, populate_groups],
    2: [populate_backlog_on_disk, populate_dead_letters, populate_cron, populate_sink],
    3: [populate_stream, populate_orders, populate_side_lanes],
    4: [populate_waiting_groups, populate_ended_names, populate_job_requests,
        populate_misaddressed, populate_rotated_key],
    5: [populate_move, populate_reused_name, populate_bridge, populate_login,
        populate_trace_and_claim],
}
LAST_STEPS = {1: [populate_in_flight], 2: [extend_backlog_on_disk], 3: [pay_another_order],
              4: [settle_another_name], 5: [delete_queue]}


def run_steps(steps_by_level, node, feature_level):
    for needed, steps in steps_by_level.items():
        if needed <= feature_level:
            for run in steps:
                run(node)


def populate(node, feature_level):
    run_steps(FIRST_STEPS, node, feature_level)
    run_steps(LAST_STEPS, node, feature_level)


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
        for order in orders:
            rows = self.get(node, "history?delayed_id=" + order)["data"]
            self.assertEqual([row["outcome"] for row in rows], ["scheduled", "cancelled"])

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

    def assert_group_has(self, node, group, expected):
        worker = mqtt.Client(node.mqtt, version=5)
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
        self.assert_group_has(node, "$queue/market/paid", [b"settled", b"logged", b"pending"])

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
