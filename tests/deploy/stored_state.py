"""One sample of everything that a broker stores.

populate() writes it to a node of the previous release. Checks.assert_state() reads it back from
any later version. The files in fixtures/ hold the same sample, so extend it only together with
a new set of fixtures."""
import os
import pathlib
import subprocess
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/system"))

import harness  # noqa: E402
import mqtt  # noqa: E402

PREVIOUS_RELEASE = "0.2.0"
FEATURE_LEVELS = {"0.1.0": 1, "0.2.0": 2}
OPTIONS = ["user_database true"]
FOREVER = 0xFFFFFFFF
YEAR_2090 = 3786912000
QUEUED = 40
GROUP = "$share/workers/jobs"
RETAINED = {"state/small": b"on", "state/binary": bytes(range(256)), "state/large": b"ab" * 40000}
PROPERTIES = b"\x03" + mqtt.text("text/plain") + b"\x26" + mqtt.text("unit") + mqtt.text("°C")
SUBSCRIPTION_ID = b"\x0b\x07"
RETRIED_PACKET_ID = 77


def released_daemon(release=PREVIOUS_RELEASE):
    """The path of that release's avocetd, or "" if the git history lacks it."""
    return subprocess.run([ROOT / "tests/deploy/released.sh", release], check=True, text=True,
                          stdout=subprocess.PIPE).stdout.strip()


def control(node, *words, stdin=""):
    """Runs the avocetctl of the node's own version, and returns its output."""
    program = pathlib.Path(node.program or harness.AVOCETD).with_name("avocetctl")
    env = dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
               AVOCET_URL="http://%s:%d" % (node.host, node.http))
    done = subprocess.run([program, *words], input=stdin, env=env, text=True, timeout=60,
                          capture_output=True)
    assert done.returncode == 0, done
    return done.stdout


def persistent(node, client_id, **options):
    return mqtt.Client(node.mqtt, client_id, clean=False, version=5, expiry=FOREVER, **options)


def payloads(prefix, count=QUEUED):
    return [b"%s %d" % (prefix, i) for i in range(count)]


def publish_all(node, topic, messages, qos=1, **options):
    publisher = mqtt.Client(node.mqtt, "publisher", version=5)
    for payload in messages:
        assert publisher.publish(topic, payload, qos, **options).reason in (0, 0x10)
    publisher.disconnect()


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


STEPS = [populate_access, populate_sessions, populate_retained_and_delayed, populate_groups,
         populate_in_flight]


def populate(node):
    for step in STEPS:
        step(node)


class Checks(unittest.TestCase):
    def assert_state(self, node):
        """Consumes the queued messages, so it works once."""
        self.assert_access(node)
        self.assert_sessions(node)
        self.assert_in_flight(node)
        self.assert_groups(node)
        self.assert_retained(node)
        self.assert_delayed(node)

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
            return {row["topic"]: row for row in rows}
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
