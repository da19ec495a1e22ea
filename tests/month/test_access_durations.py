"""Both sides of the default durations of logins, certificates and monitoring."""
import contextlib
import http.client
import pathlib
import select
import socket
import ssl
import time
import unittest

import requests

import system_modules  # noqa: F401
import mqtt
from certificates import Certificates
from deployment import Deployment
from duration_case import MARGIN_S, DurationCase
from harness import PASSWORD, free_ports, wait_until
from test_jwks import Key
from webserver import WebServer
from testlib.clock import DAY, HOUR, MINUTE, WEEK
from testlib.step_case import step
from testlib.stored_state import call
from testlib.ticket_device import Device


def mqtt_connection(node, *client_id, **login):
    """Always to the same node, because each has its own caches."""
    return contextlib.closing(mqtt.Client(node.mqtt, *client_id, version=5, **login))


def is_open(connection):
    return not select.select([connection], [], [], 0.1)[0]


class ApiTest(DurationCase):
    def setUp(self):
        self.start()

    def test_token(self):
        token = call(self.node, "POST", "login",
                     {"username": "admin", "password": PASSWORD})["token"]
        for idle_s, status in ((HOUR - MARGIN_S, 200), (HOUR - MARGIN_S, 200),
                               (HOUR + MARGIN_S, 401)):
            self.clock.advance(idle_s)
            reply = requests.get(f"http://{self.node.host}:{self.node.http}/api/v5/nodes",
                                 headers={"Authorization": "Bearer " + token}, timeout=30)
            self.assertEqual(reply.status_code, status)

    def test_stored_token(self):
        token = call(self.node, "POST", "login",
                     {"username": "admin", "password": PASSWORD})["token"]
        api = f"http://{self.node.host}:{self.node.http}/api/v5"

        def use():
            return requests.get(api + "/nodes", headers={"Authorization": "Bearer " + token},
                                timeout=30).status_code

        def settings():
            backup = requests.post(api + "/data/export", auth=("admin", PASSWORD), timeout=60)
            return backup.content.count(b"api_token/") if backup.ok else None
        self.clock.advance(40 * MINUTE)
        self.assertEqual(use(), 200)
        wait_until(lambda: settings() == 2, 60, "the use is stored")
        self.node.kill()
        self.node.start()
        self.node.wait_serving(60)
        self.clock.advance(40 * MINUTE)
        self.assertEqual(use(), 200)
        self.clock.advance(2 * HOUR)
        wait_until(lambda: settings() == 0, 60, "the expired token is deleted")

    def test_wrong_passwords_are_forgotten(self):
        def guess():
            return self.node.api("/api/v5/nodes", user=("forgetful", "wrong"))[0]
        self.assertEqual([guess() for _ in range(4)], [401] * 4)
        self.clock.advance(10 * MINUTE - MARGIN_S)
        self.assertEqual([guess(), guess()], [401, 403])
        self.clock.advance(10 * MINUTE + MARGIN_S)
        self.assertEqual([guess(), guess()], [401, 401])

    def test_idle_http_connection(self):
        token = call(self.node, "POST", "login",
                     {"username": "admin", "password": PASSWORD})["token"]
        connection = http.client.HTTPConnection(self.node.host, self.node.http, timeout=30)
        self.addCleanup(connection.close)
        connection.request("GET", "/api/v5/nodes", headers={"Authorization": "Bearer " + token})
        connection.getresponse().read()
        self.assert_lasts(2 * MINUTE, lambda: is_open(connection.sock))

    def test_node_that_stays_down(self):
        """In real time, because the alarm counts its checks."""
        self.cluster.followers()[0].kill()
        killed = self.clock.now()
        self.eventually(lambda: self.severity("node_down") == "notice", "the notice")
        while self.severity("node_down") == "notice" and self.clock.now() < killed + 2 * MINUTE:
            time.sleep(1)
        self.assertEqual(self.severity("node_down"), "warning")
        self.assertAlmostEqual(self.clock.now() - killed, MINUTE, delta=MARGIN_S)

    def test_trace(self):
        call(self.node, "POST", "trace", {"name": "look", "type": "clientid", "clientid": "a"})
        self.assert_lasts(10 * MINUTE, lambda: self.cluster.get("trace")[0]["status"] == "running")

    def test_charts(self):
        def has_first_sample(query):
            return any(row["time_stamp"] / 1000 <= began
                       for row in call(self.node, "GET", "monitor" + query))
        # A week's chart has only whole half hours, so the sample must be near the start of one.
        self.advance_to((self.clock.now() // HOUR + 2) * HOUR - 5 * MINUTE)
        self.clock.advance(10 * MINUTE, step=5 * MINUTE)
        self.clock.advance(20, step=10)
        began = self.clock.now()
        for query, kept_s in (("", HOUR), (f"?latest={WEEK}", WEEK)):
            self.assert_lasts(kept_s - 10 * MINUTE, lambda q=query: has_first_sample(q), began,
                              late_s=20 * MINUTE)


class ClientTest(DurationCase):
    def test_connection_without_connect(self):
        self.start()
        silent = self.enterContext(socket.create_connection((self.node.host, self.node.mqtt)))
        self.clock.settle()
        self.assertTrue(is_open(silent))
        self.clock.advance(10)
        self.assertFalse(is_open(silent))

    def test_sys_topics(self):
        self.start()
        reader = self.join("$SYS/broker/uptime", 0)
        while reader.message(0.5):
            pass
        self.clock.advance(10)
        self.assertTrue(reader.message(2))

    def start_with_tls(self, days):
        """The first node gets a TLS listener whose certificate is valid for that long."""
        deployment = Deployment()
        node = deployment.nodes[0]
        self.certificates = certificates = Certificates(deployment.dir, Certificates.EC)
        certificate, key = certificates.path("ca.pem"), certificates.path("ca.key")
        certificates.openssl("req", "-x509", "-key", key, "-days", str(days), "-out", certificate,
                             "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost")
        node.tls = free_ports(1)
        with pathlib.Path(node.config).open("a") as config:
            config.write(f"listener {node.tls[0]} {node.host}\n"
                         f"certfile {certificate}\nkeyfile {key}\n")
        self.start(deployment=deployment)

    def test_tls_ticket(self):
        self.start_with_tls(90)
        device = Device(self.certificates, ssl.TLSVersion.TLSv1_2)
        device.ticket = device.connect(self.node)[1]
        self.assert_lasts(DAY, lambda: device.resumes(self.node))

    def test_certificate_alarm(self):
        self.start_with_tls(90)
        self.assert_lasts((90 - 21) * DAY - MINUTE, lambda: not self.severity("certificate_ends"),
                          late_s=2 * MINUTE)

    def test_short_certificate_alarm(self):
        self.start_with_tls(8)
        self.assert_lasts(6 * DAY - MINUTE, lambda: not self.severity("certificate_ends"),
                          late_s=2 * MINUTE)

    def serve(self, body):
        server = WebServer(lambda _: (200, body))
        self.addCleanup(server.stop)
        return server

    def test_cached_authorization(self):
        rules = {"result": "allow"}
        self.start("plugin http", "plugin_opt_acl_url " + self.serve(rules).url("/"))

        def is_allowed():
            with mqtt_connection(self.node, "device", username="device") as client:
                return step(client, "a").reason < 0x80
        self.assertTrue(is_allowed())
        rules["result"] = "deny"
        self.assert_lasts(MINUTE, is_allowed)

    def test_keys_of_an_identity_provider(self):
        keys = []
        provider = self.serve({"keys": keys})
        deployment = Deployment(options=["plugin jwt", "plugin_opt_claim aud mqtt",
                                         "plugin_opt_jwks_url " + provider.url("/")])
        old, new = (Key(deployment.dir, name, "EC") for name in ("old", "new"))
        keys.append(old.jwk)
        token = old.sign(sub="device", exp=int(deployment.clock.now()) + DAY)
        self.start(deployment=deployment)

        def is_accepted():
            with mqtt_connection(self.node, username="device", password=token) as client:
                return client.connack.reason == 0
        self.assertTrue(is_accepted())
        keys[0] = new.jwk
        self.assert_lasts(5 * MINUTE, is_accepted)

    def test_oauth2_token_without_a_lifetime(self):
        tokens, service = self.serve({"access_token": "a", "token_type": "Bearer"}), self.serve(b"")
        self.start()
        call(self.node, "PUT", "sinks/export", {
            "type": "http", "filter": "a", "url": service.url("/"),
            "oauth2": {"token_url": tokens.url("/"), "client_id": "a", "client_secret": "secret"}})
        for count, wait_s in enumerate((0, HOUR), 1):
            self.clock.advance(wait_s)
            self.publish("a")
            self.eventually(lambda n=count: len(service.seen) >= n, "the delivery")
            self.assertGreaterEqual(len(tokens.seen), count)


if __name__ == "__main__":
    unittest.main()
