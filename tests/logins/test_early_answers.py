"""nginx's `return` answers an HTTP/2 request, and closes its stream, before it has the body."""
import unittest

import system_modules  # noqa: F401
from connections import PATIENCE_S, Connections, reload
from harness import Cluster, wait_until
from test_sinks import wait_for_status
from testlib.nginx import Nginx

# A few of these exceed the first window of a stream, so the answer always comes first.
LONG = "x" * 60000


class Answers(Nginx):
    def configuration(self, nodes, location, nodes_ca):
        return self.wrap(f"""
            log_format paths $uri;
            server {{
                listen 127.0.0.1:{self.port} ssl http2;
                ssl_certificate {self.dir}/server.pem;
                ssl_certificate_key {self.dir}/server.key;
                access_log {self.dir}/requests paths;
                default_type application/json;
                location /empty {{ return 204; }}
                location /allow {{ return 200 '{{"result": "allow"}}'; }}
                location /deny {{ return 200 '{{"result": "deny"}}'; }}
                location /forbid {{ return 403; }}
            }}""")

    def requests(self):
        return (self.dir / "requests").read_text().split()


class EarlyAnswerTest(Connections, unittest.TestCase):
    def setUp(self):
        self.nginx = self.enterContext(Answers(prefix="")).start(None)

    def start(self, *options):
        self.node, = self.enterContext(Cluster(1, options=options)).nodes

    def test_logins(self):
        self.start("plugin http", f"plugin_opt_auth_url {self.nginx.url}/%u",
                   f"plugin_opt_cafile {self.nginx.ca}", "plugin_opt_timeout 20000",
                   "plugin_opt_auth_body %P%P%P%P")
        for password in "short", LONG:
            for name, reason in ("empty", 0), ("allow", 0), ("deny", 0x86), ("forbid", 0x86):
                reload(self.node)  # for a new connection
                for _ in range(2):
                    self.assertEqual(self.client(name, password).connack.reason, reason, name)

    def test_sinks_and_webhooks(self):
        self.start("plugin webhook", f"plugin_opt_url {self.nginx.url}/allow/webhook",
                   f"plugin_opt_cafile {self.nginx.ca}", "plugin_opt_topic t",
                   "plugin_opt_clients false")
        for name in "empty", "allow":
            status, body = self.node.api(f"/api/v5/sinks/{name}", "PUT", {
                "type": "http", "filter": "t", "url": f"{self.nginx.url}/{name}",
                "cafile": self.nginx.ca})
            self.assertLess(status, 300, body)
        self.client(client_id="publisher").publish("t", LONG * 5, 1)
        for name in "empty", "allow":
            wait_for_status(self.node, name, delivered=1)
            self.assertEqual(self.nginx.requests().count("/" + name), 1)
        wait_until(lambda: "avocet_plugin_webhook_sent 1\n" in
                   self.node.api("/api/v5/prometheus/stats")[1], PATIENCE_S, "the webhook")


if __name__ == "__main__":
    unittest.main()
