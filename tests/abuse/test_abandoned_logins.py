"""A queued password check is skipped once its client has left or has timed out."""
import contextlib
import os
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
from abuse import AVOCETD, Cluster, mqtt, raw, until_closed, wait_until
from certificates import Certificates
from conformance import transport
from harness import free_ports

CLIENTS = 40
PATIENCE_S = 60


def connect(password):
    return mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\x04\xc2\x00\x3c"
                       + mqtt.text("") + mqtt.text("device") + mqtt.text(password))


class AbandonedLogins(unittest.TestCase):
    def start(self, *options):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="avocet-test-"))
        self.certificates = Certificates(directory)
        passwords = directory + "/passwords"
        subprocess.run([os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "passwd", "-c",
                        passwords, "device"], input="right\n", text=True, check=True, timeout=60)
        self.tls, self.ws = free_ports(2)
        self.node, = self.enterContext(Cluster(1, options=[
            "password_file " + passwords, *options,
            f"listener {self.tls} 127.0.0.1", *self.certificates.listener(),
            f"listener {self.ws} 127.0.0.1", "protocol websockets"])).nodes

    def metric(self, name):
        return self.node.api("/api/v5/metrics", timeout=PATIENCE_S)[1][0][name]

    def login(self):
        return mqtt.Client(self.node.mqtt, username="device", password="right", timeout=PATIENCE_S)

    def open(self, kind):
        if kind == "tls":
            return transport.tls(self.tls, self.certificates.path("ca.pem"), PATIENCE_S)
        if kind == "ws":
            return transport.WebSocketStream(transport.tcp(self.ws))
        return transport.tcp(self.node.mqtt)

    def send_and_leave(self, kind, data):
        for stream in [self.open(kind) for _ in range(CLIENTS)]:
            stream.send(data)
            if kind == "tls":  # sends close_notify, and does not wait for the node's
                stream.sock.setblocking(False)
                with contextlib.suppress(OSError):
                    stream.sock.unwrap()
            elif kind == "ws":
                stream.send_frame(transport.CLOSE, b"\x03\xe8")
            stream.close()

    def test_clients_that_left_are_skipped_and_are_no_failed_logins(self):
        # A check that runs counts as a failure. Without skipping, the user would be locked out.
        self.start("connect_timeout 60000", "max_login_failures_per_user %d" % (2 * CLIENTS))
        for turn, kind in enumerate(("tcp", "tls", "ws"), 1):
            with self.subTest(kind):
                before = self.metric("authentication.failure")
                self.send_and_leave(kind, connect("wrong"))
                wait_until(lambda total=turn * CLIENTS: self.metric("packets.connack.error")
                           == total, PATIENCE_S, "all logins are refused")
                self.assertLess(self.metric("authentication.failure") - before, CLIENTS / 2)
        self.assertEqual(self.login().connack.reason, 0)

    def test_a_publish_after_connect_arrives_although_the_client_left(self):
        self.start("connect_timeout 60000")
        subscriber = self.login()
        subscriber.subscribe("t")
        payload = b"x" * 100
        publish = mqtt.packet(mqtt.PUBLISH, 0, mqtt.text("t") + payload)
        self.send_and_leave("tcp", connect("right") + publish)
        for _ in range(CLIENTS):
            self.assertEqual(subscriber.message(PATIENCE_S).payload, payload)
        # The same if the PUBLISH arrives while the check is queued.
        for kind in ("tcp", "tls", "ws"):
            streams = [self.open(kind) for _ in range(8)]
            received = self.metric("client.connect") + len(streams)
            for stream in streams:
                stream.send(connect("right"))
            wait_until(lambda total=received: self.metric("client.connect") == total,
                       PATIENCE_S, "the CONNECT packets are read")
            for stream in streams:
                stream.send(publish)
                stream.close()
            for _ in streams:
                self.assertEqual(subscriber.message(PATIENCE_S).payload, payload, kind)

    def test_clients_that_timed_out_are_skipped(self):
        self.start("connect_timeout 1000")
        clients = [self.enterContext(raw(self.node.mqtt, connect("wrong"))) for _ in range(400)]
        for client in clients:
            self.assertIsNotNone(until_closed(client, PATIENCE_S))
        self.assertGreater(self.metric("client.connect_timeout"), CLIENTS)
        wait_until(lambda: self.login().connack.reason == 0, PATIENCE_S, "a login succeeds")
        self.login()  # the next request to a plugin updates the metric
        self.assertGreater(self.metric("access.refused_busy"), CLIENTS)


if __name__ == "__main__":
    unittest.main(verbosity=2)
