"""How the HTTP plugins reach their servers: trust, proxies, time-outs and HTTP/2."""
import base64
import concurrent.futures
import json
import os
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

import mqtt
from certificates import Certificates
from harness import AVOCETD, Cluster, wait_until
from webserver import Http2Server, WebServer, once_per_connection

UNAVAILABLE = 0x88


class ServerCertificates(Certificates):
    def __init__(self, directory):
        self.dir = directory
        self.authority("ca", "Test authority")
        self.authority("stranger", "Another authority")
        self.issue("server", "localhost", "subjectAltName=IP:127.0.0.1\n")


class EndpointTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory(prefix="avocet-test-")
        self.addCleanup(directory.cleanup)
        self.dir = directory.name

    def server(self, answer=lambda request: (204, b""), **how):
        server = WebServer(answer, **how)
        self.addCleanup(server.stop)
        return server

    def start(self, options, env=()):
        cluster = Cluster(1, options=options)
        cluster.nodes[0].env = dict(env)
        return self.enterContext(cluster).nodes[0]

    def login(self, node, username="u"):
        client = mqtt.Client(node.mqtt, "c-" + username, version=5, username=username,
                             password="secret")
        client.close()
        return client.connack.reason

    def plugins(self, server, *more):
        return ["plugin http", "plugin_opt_auth_url " + server.url("/auth"), *more,
                "plugin webhook", "plugin_opt_url " + server.url("/hook"), *more]

    def test_a_proxy_from_the_environment_is_not_used(self):
        server, proxy = self.server(), self.server()
        node = self.start(self.plugins(server), {
            "http_proxy": proxy.url(""), "ALL_PROXY": proxy.url(""),
            "no_proxy": "", "NO_PROXY": ""})
        self.assertEqual(self.login(node), 0)
        wait_until(lambda: {r.path for r in server.seen} == {"/auth", "/hook"},
                   10, "both plugins reach the server")
        self.assertEqual(proxy.seen, [])

    def test_every_request_has_a_user_agent(self):
        for more, agent in ([], r"Avocet/\d"), (["plugin_opt_header user-agent: shop"], "shop$"):
            server = self.server()
            self.assertEqual(self.login(self.start(self.plugins(server, *more))), 0)
            wait_until(lambda: {r.path for r in server.seen} == {"/auth", "/hook"},
                       10, "both plugins reach the server")
            for request in server.seen:
                self.assertRegex(",".join(request.headers.get_all("User-Agent", [])), "^" + agent)

    def test_a_webhook_survives_any_number_of_closed_idle_connections(self):
        answered = []
        server = self.server(once_per_connection(answered))
        node = self.start(["plugin webhook", "plugin_opt_url " + server.url("/hook")])
        for name in (f"user-{n}" for n in range(8)):
            self.addCleanup(mqtt.Client(node.mqtt, name).close)
            wait_until(lambda: name.encode() in b"".join(answered), 10, "the event of " + name)
        self.assertEqual(node.log_count("request failed"), 0)

    def test_a_configured_proxy_is_used(self):
        server, proxy = self.server(), self.server()
        node = self.start(self.plugins(server, "plugin_opt_proxy " + proxy.url("")),
                          {"no_proxy": "*"})
        self.assertEqual(self.login(node), 0)
        wanted = {server.url("/auth"), server.url("/hook")}
        wait_until(lambda: {r.path for r in proxy.seen} == wanted, 10,
                   "both plugins reach the proxy")
        self.assertEqual(server.seen, [])

    def test_only_the_authorities_in_cafile_are_trusted(self):
        files = ServerCertificates(self.dir)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(files.path("server.pem"), files.path("server.key"))
        server = self.server(tls=context)
        for cafile, reason in (("stranger.pem", UNAVAILABLE), ("ca.pem", 0)):
            self.assertEqual(server.seen, [])
            node = self.start(self.plugins(server, "plugin_opt_cafile " + files.path(cafile)))
            self.assertEqual(self.login(node), reason)

    def test_an_unusable_cafile_fails_the_configuration_test(self):
        config = os.path.join(self.dir, "avocet.conf")
        for cafile, message in ((config, "contains no PEM certificate"),
                                (config + ".missing", "cannot read cafile")):
            with open(config, "w") as f:
                f.write("plugin http\nplugin_opt_auth_url https://127.0.0.1:1/\n"
                        "plugin_opt_cafile %s\npersistence_location %s\n" % (cafile, self.dir))
            result = subprocess.run([AVOCETD, "--config", config, "--test-config"],
                                    capture_output=True, text=True, timeout=30)
            self.assertNotEqual(result.returncode, 0)
            self.assertIn(message, result.stderr)

    def test_the_status_alone_can_decide(self):
        def answer(request):
            if request.path == "/acl":
                return (200 if json.loads(request.body)["acc"] == 4 else 403), b"ok"
            if json.loads(request.body)["username"] == "refused":
                return 200, b"deny"
            return int(json.loads(request.body)["username"]), b"x" * 300000
        server = self.server(answer)
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/auth"),
                           "plugin_opt_acl_url " + server.url("/acl"),
                           'plugin_opt_acl_body {"topic":"%t","acc":%M}',
                           "plugin_opt_response_mode status"])
        for status, reason in ((200, 0), (201, 0), (302, UNAVAILABLE), (401, 0x86),
                               (429, UNAVAILABLE), (500, UNAVAILABLE)):
            self.assertEqual(self.login(node, str(status)), reason, status)
        self.assertEqual(self.login(node, "refused"), 0x86)
        wait_until(lambda: "has an unknown body" in node.tail(), 30, "the warning")
        client = mqtt.Client(node.mqtt, "c", version=5, username="200", password="x")
        self.addCleanup(client.close)
        self.assertEqual(client.subscribe("a"), [0])
        self.assertEqual(client.publish("a", qos=1).reason, 0x87)
        self.assertEqual(json.loads(server.seen[-1].body)["acc"], 2)

    def test_a_later_source_does_not_deny_a_superusers_deliveries(self):
        server = self.server(lambda request: (200, {"result": "allow", "is_superuser": True}))
        denying = self.enterContext(tempfile.NamedTemporaryFile())
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/user"),
                           "plugin_opt_acl_url " + server.url("/acl"), "acl_file " + denying.name])
        client = mqtt.Client(node.mqtt, "root", version=5, username="root", password="x")
        self.addCleanup(client.close)
        client.subscribe("t")
        client.publish("t", b"x")
        self.assertEqual(client.message().topic, "t")

    def test_a_superuser_of_one_service_is_not_a_superuser_of_another(self):
        def answer(request):
            known = request.path == "/" + json.loads(request.body)["username"]
            return 200, {"result": "allow" if known else "ignore", "is_superuser": True}
        server = self.server(answer)
        first = ["plugin http", "plugin_opt_auth_url " + server.url("/first")]
        rules = ["plugin http", "plugin_opt_acl_url " + server.url("/acl")]
        both = self.start(first + rules + ["plugin_opt_auth_url " + server.url("/second")])
        for node, user, code in ((both, "first", 0x87), (both, "second", 0),
                                 (self.start(first + rules), "first", 0)):
            client = mqtt.Client(node.mqtt, user, version=5, username=user, password="x")
            self.addCleanup(client.close)
            self.assertEqual(client.subscribe("#"), [code], user)

    def test_a_superuser_without_acl_url_is_logged_once(self):
        server = self.server(lambda request: (200, {"result": "allow", "is_superuser": True}))
        logins = ["plugin http", "plugin_opt_auth_url " + server.url("/auth")]
        for more, count in (([], 1), (["plugin_opt_acl_url " + server.url("/acl")], 0)):
            node = self.start(logins + more)
            self.assertEqual([self.login(node), self.login(node)], [0, 0])
            with open(node.log, errors="replace") as log:
                self.assertEqual(log.read().count("is_superuser"), count)

    def test_the_server_learns_the_name_in_a_client_certificate(self):
        files = Certificates(self.dir, Certificates.EC)
        paths = []
        server = self.server(lambda request: (paths.append(request.path), (204, b""))[1])
        path = os.path.join(self.dir, "tls.sock")
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/auth?cn=%C"),
                           "plugin_opt_acl_url " + server.url("/acl?cn=%C"),
                           "listener 0 " + path, *files.listener("require_certificate true")])
        context = ssl.create_default_context(cafile=files.path("ca.pem"))
        context.load_cert_chain(files.path("client.pem"), files.path("client.key"))
        with context.wrap_socket(socket.socket(socket.AF_UNIX), server_hostname="localhost") as s:
            s.settimeout(10)
            s.connect(path)
            s.sendall(b"\x10\x10\0\4MQTT\4\x82\0\0\0\1c\0\1u")  # CONNECT as the user u
            self.assertEqual(s.recv(4), b"\x20\2\0\0")
            s.sendall(b"\x82\6\0\1\0\1a\0")  # SUBSCRIBE to a
            self.assertEqual(s.recv(5), b"\x90\3\0\1\0")
        self.assertEqual(self.login(node), 0)
        self.assertEqual(paths, ["/auth?cn=device-7", "/acl?cn=device-7", "/auth?cn="])

    def test_the_timeout_includes_the_wait_for_a_connection(self):
        """With only libcurl's time-out, the second login takes about 3 s."""
        release = threading.Event()
        self.addCleanup(release.set)
        server = self.server(lambda request: (release.wait(30), (204, b""))[1])
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/auth"),
                           "plugin_opt_timeout 2000", "plugin_opt_max_connections 1"])

        def login(number):
            time.sleep(0.3 * number)
            began = time.monotonic()
            self.assertEqual(self.login(node, f"u{number}"), UNAVAILABLE)
            return time.monotonic() - began
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            self.assertLess(max(pool.map(login, range(6))), 2.6)

    def http2(self, body=b"", timeout_ms=1000):
        """Returns the server, and the options for a plugin that uses it."""
        files = ServerCertificates(self.dir)
        server = Http2Server(files.path("server.pem"), files.path("server.key"), body)
        self.addCleanup(server.stop)
        return server, ["plugin_opt_cafile " + files.path("ca.pem"),
                        f"plugin_opt_timeout {timeout_ms}"]

    def test_logins_leave_a_silent_http2_connection(self):
        server, options = self.http2()
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/"), *options])
        self.assertEqual([self.login(node) for _ in range(2)], [0, 0])
        server.silence()
        self.assertEqual([self.login(node) for _ in range(3)], [UNAVAILABLE, 0, 0])
        self.assertEqual([number for number, _ in server.requests], [0, 0, 0, 1, 1])

    def test_overlapping_logins_leave_a_silent_http2_connection(self):
        server, options = self.http2()
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/"), *options])
        self.assertEqual(self.login(node), 0)
        server.silence()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            logins = []
            for i in range(8):
                logins.append(pool.submit(self.login, node, f"u{i}"))
                time.sleep(0.3)
        self.assertEqual([logins[i].result() for i in (0, -2, -1)], [UNAVAILABLE, 0, 0])

    def test_one_slow_request_does_not_close_a_working_http2_connection(self):
        server, options = self.http2(timeout_ms=2000)
        node = self.start(["plugin http", "plugin_opt_auth_url " + server.url("/"), *options])
        self.assertEqual(self.login(node), 0)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            slow = pool.submit(self.login, node, "unanswered")
            while not slow.done():
                self.assertEqual(self.login(node), 0)
                time.sleep(0.05)
        self.assertEqual((slow.result(), self.login(node)), (UNAVAILABLE, 0))
        self.assertEqual(len(server.connections), 1)

    def test_the_webhook_leaves_a_silent_http2_connection(self):
        server, options = self.http2()
        node = self.start(["plugin webhook", "plugin_opt_url " + server.url("/"), *options])
        self.login(node)
        wait_until(lambda: server.requests, 10, "the first event")
        server.silence()
        self.login(node)
        wait_until(lambda: server.requests[-1][0] > 0, 10, "a request on a new connection")

    def test_the_key_set_fetch_leaves_a_silent_http2_connection(self):
        modulus = base64.urlsafe_b64encode(b"\xc1" * 256).rstrip(b"=").decode()
        server, options = self.http2(
            json.dumps({"keys": [{"kty": "RSA", "n": modulus, "e": "AQAB"}]}).encode())
        self.start(["plugin jwt", "plugin_opt_jwks_url " + server.url("/"),
                    "plugin_opt_jwks_refresh 1", *options])
        wait_until(lambda: server.requests, 10, "the first fetch")
        server.silence()
        wait_until(lambda: server.requests[-1][0] > 0, 10, "a request on a new connection")


if __name__ == "__main__":
    unittest.main()
