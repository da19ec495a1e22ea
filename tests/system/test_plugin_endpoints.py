"""Which servers the HTTP plugins trust, and which proxy they use."""
import os
import ssl
import subprocess
import tempfile
import unittest

import mqtt
from certificates import Certificates
from harness import AVOCETD, Cluster, wait_until
from webserver import WebServer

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

    def server(self, **how):
        server = WebServer(lambda request: (204, b""), **how)
        self.addCleanup(server.stop)
        return server

    def start(self, options, env=()):
        cluster = Cluster(1, options=options)
        cluster.nodes[0].env = dict(env)
        return self.enterContext(cluster).nodes[0]

    def login(self, node):
        client = mqtt.Client(node.mqtt, "c", version=5, username="u",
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


if __name__ == "__main__":
    unittest.main()
