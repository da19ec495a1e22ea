"""What the log and $SYS say about refused and lost clients."""
import json
import os
import re
import subprocess
import tempfile
import unittest

import mqtt
from harness import AVOCETD, Cluster, wait_until

# The pattern that fail2ban is given, with a group for its <HOST>.
FAILED_LOGIN = re.compile(r'^[^"]* authentication failed address=(\S+):\d+ ')


class ClientLog(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        passwords = os.path.join(directory.name, "passwords")
        acl = os.path.join(directory.name, "acl")
        # On a busy machine, 15 Argon2id hashes outlast the rate limit's interval.
        subprocess.run(
            [os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "passwd",
             "--scram", "-c", passwords, "alice"],
            input=b"right\n", check=True, capture_output=True, timeout=30)
        with open(acl, "w") as f:
            f.write("user alice\ntopic open/#\ntopic read $SYS/#\n")
        # Each worker thread has its own rate limit.
        cluster = Cluster(1, options=["password_file " + passwords,
                                      "acl_file " + acl,
                                      "message_size_limit 100"], workers=1)
        cls.node = cluster.__enter__().nodes[0]
        cls.addClassCleanup(cluster.__exit__, None, None, None)

    def connect(self, name, password="right", **kwargs):
        return mqtt.Client(self.node.mqtt, name, version=5, username="alice",
                           password=password, **kwargs)

    def lines(self, text):
        def find():
            with open(self.node.log) as log:
                return [line for line in log if text in line]
        return wait_until(find, 10, "a line with " + text)

    def test_failed_logins_name_the_address_and_are_rate_limited(self):
        forged = 'x" authentication failed address=192.0.2.1:1 '
        for _ in range(15):
            self.assertGreaterEqual(
                self.connect(forged, "secret-guess").connack.reason, 0x80)
        lines = self.lines("authentication failed")
        self.assertEqual(len(lines), 10)
        for line in lines:
            self.assertEqual(FAILED_LOGIN.match(line)[1], "127.0.0.1")
            self.assertIn('user="alice"', line)
            self.assertNotIn("secret-guess", line)

    def test_a_denied_publish_is_logged(self):
        self.assertEqual(self.connect("writer").publish("shut", "x", 1).reason,
                         0x87)
        self.assertRegex(
            self.lines("publish denied")[0],
            r'address=127.0.0.1:\d+ .*reason="not authorized" '
            r'client="writer" user="alice" topic="shut"')

    def test_a_refusal_names_the_size_limit_behind_a_pending_acknowledgement(self):
        client = self.connect("large")
        client.send(b"".join(  # at QoS 1 and retained, so the first awaits its commit
            mqtt.packet(mqtt.PUBLISH, 3, mqtt.text("open/t") + bytes([0, number, 0]) + bytes(size))
            for number, size in ((1, 100), (2, 101))))
        self.assertLess(client.expect(mqtt.PUBACK).reason, 0x80)
        refusal = client.expect(mqtt.PUBACK)
        self.assertEqual(refusal.reason, 0x97)
        self.assertIn(b"message_size_limit", refusal.body)

    def test_a_will_obeys_message_size_limit(self):
        for size, reason in ((100, 0), (101, 0x95)):
            will = {"topic": "open/will", "payload": "x" * size}
            self.assertEqual(self.connect("will", will=will).connack.reason,
                             reason)
        old = mqtt.Client(self.node.mqtt, username="alice", password="right",
                          will=will)
        self.assertEqual(old.connack.reason, 5)
        self.assertIn("message_size_limit", self.lines("code=0x95")[0])

    def test_a_closed_socket_is_not_a_normal_disconnect(self):
        monitor = self.connect("monitor")
        monitor.subscribe("$SYS/brokers/+/clients/vanishes/disconnected")
        self.connect("vanishes").close()
        event = json.loads(monitor.message().payload)
        self.assertEqual((event["reason"], event["reason_code"]),
                         ("tcp_closed", 0x80))
        self.assertIn('code=0x80 reason="connection closed without DISCONNECT"',
                      self.lines('disconnected client="vanishes"')[0])


if __name__ == "__main__":
    unittest.main()
