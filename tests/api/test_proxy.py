"""The API and avocetctl through nginx, with TLS, a path prefix and round robin."""
import concurrent.futures
import http.client
import json
import subprocess
import threading
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
from ctl import ctl
from harness import AVOCETD, Cluster, PASSWORD, free_ports, make_certificates, wait_until
from testlib.bridge_case import reload
from testlib.nginx import Nginx, request

LOGIN = {"username": "admin", "password": PASSWORD}
# All but the first would name something else if the path were decoded.
GROUPS = ("$queue/jobs", "$queue//jobs", "$queue/jobs/dead_letters", "$share/g/100%25 ü?/+/#")


def path_of(group):
    return "/shared_groups/" + urllib.parse.quote(group, safe="")


class ProxyCase(unittest.TestCase):
    def ok(self, method, path, body=None, **options):
        reply = self.proxy.call(method, path, body, **options)
        self.assertLess(reply.status, 300, (path, reply))
        return reply.body

    def refused(self, status, text, *call, **options):
        reply = self.proxy.call(*call, **options)
        self.assertEqual(reply.status, status, reply)
        self.assertIn(text, reply.body["message"])

    def ctl(self, *words, **options):
        return ctl(None, *words, env=self.proxy.env, **options)

    def check_groups_with_avocetctl(self):
        for number, group in enumerate(GROUPS, 2):
            self.ctl("groups", "set", group, f"max_deliveries={number}")
        for number, group in enumerate(GROUPS, 2):
            shown = json.loads(self.ctl("--json", "groups", "show", group).stdout)
            self.assertEqual(shown["setting"]["max_deliveries"], number)

    def address_in_audit(self, name, **options):
        self.ok("POST", "/api_key", {"name": name}, **options)
        return next(entry["source_ip"] for entry in self.ok("GET", "/audit")["data"]
                    if entry.get("target") == f"name={name}")


class RecipeTest(ProxyCase):
    @classmethod
    def setUpClass(cls):
        cls.proxy = cls.enterClassContext(Nginx())
        cls.cluster = cls.enterClassContext(Cluster(3, options=cls.proxy.options))
        cls.proxy.start(cls.cluster.nodes)

    def test_groups(self):
        self.check_groups_with_avocetctl()
        for group in GROUPS:
            self.assertEqual(self.ok("POST", path_of(group) + "/pause")["subscription"], group)

    def test_listeners_change_on_the_named_node(self):
        def running():
            return [sum(row["status"]["running"] for row in node.api("/api/v5/listeners")[1])
                    for node in self.cluster.nodes]

        port, = free_ports(1)
        name = self.ok("GET", "/nodes/2")["node"]
        for words, count in ((("add", "tcp:extra", f"127.0.0.1:{port}"), 2),
                             (("stop", "tcp:default"), 1), (("start", "tcp:default"), 2),
                             (("remove", "tcp:extra"), 1)):
            self.ctl("listeners", *words, f"node={name}")
            self.assertEqual(running(), [1, count, 1], words)
        for _ in range(3):
            self.assertIn(name, self.ctl("listeners", "list", "node=2").stdout)
        self.refused(404, 'node "9" not found', "POST", "/listeners/tcp:default/stop?node=9")
        empty = self.proxy.call("POST", "/listeners/tcp:default/stop?node=")
        self.assertIn(empty.status, (400, 404))
        self.assertEqual(running(), [1, 1, 1])

    def test_a_backup(self):
        self.ctl("backup", str(self.proxy.dir / "backup"))

    def test_avocetctl_accepts_pasted_urls(self):
        for base in (self.proxy.url, f"http://127.0.0.1:{self.cluster.nodes[0].http}"):
            for rest in ("/", "/api/v5", "/#/overview"):
                self.assertIn("avocet3@", self.ctl("--url", base + rest, "nodes").stdout)

    def test_generated_clients_get_the_public_url(self):
        self.assertEqual(self.ok("GET", "/openapi.json")["servers"][0]["url"],
                         self.proxy.url + "/api/v5")

    def test_other_sites_stay_refused(self):
        reply = self.proxy.call("POST", "/login", LOGIN, headers={"Origin": self.proxy.origin})
        self.assertEqual((reply.status, reply.warnings), (200, []))
        for origin in ("https://other.example", "https://localhost", "null"):
            self.refused(403, "cross-origin", "POST", "/login", LOGIN, headers={"Origin": origin})
        self.refused(403, "admin_host", "GET", "/nodes", headers={"Host": "other.example"})

    def test_the_caller_is_the_rightmost_untrusted_address(self):
        claim = {"X-Forwarded-For": "192.0.2.1, 192.0.2.2"}
        self.assertEqual(self.address_in_audit("a", source="127.0.0.7", headers=claim), "127.0.0.7")
        self.assertEqual(self.address_in_audit("b", headers=claim), "192.0.2.2")

    def test_an_outdated_password_locks_out_only_itself(self):
        for _ in range(16):
            reply = self.proxy.call("GET", "/nodes", user=("admin", "old"), source="127.0.0.8")
        self.assertEqual(reply.body["code"], "LOGIN_LOCKED")
        for source in ("127.0.0.8", "127.0.0.9") * 3:
            self.ok("POST", "/login", LOGIN, source=source)

    def test_every_node_passes_on_the_warnings_of_the_leader(self):
        sink = {"type": "http", "filter": "points", "url": self.proxy.origin,
                "escaping": "influxdb", "body": "m v=1 ${published_ms}"}
        for _ in range(3):
            reply = self.proxy.call("PUT", "/sinks/s?dry_run=true", sink)
            self.assertEqual(len(reply.warnings), 1, reply)

    def test_a_deleted_key_is_refused_by_the_next_node(self):
        for name in ("first", "second", "third"):
            key = (name, self.ok("POST", "/api_key", {"name": name})["api_secret"])
            self.ok("GET", "/listeners", user=key)
            started = time.monotonic()
            self.ok("DELETE", f"/api_key/{name}")
            if time.monotonic() - started < 0.5:  # Otherwise a node has lagged.
                self.assertEqual(self.proxy.call("GET", "/listeners", user=key).status, 401)

    def test_deleting_all_bans_waits_for_a_node_that_lags(self):
        with Cluster(3) as cluster:
            leader, lagging = cluster.leader(), cluster.followers()[0]
            ban = {"as": "clientid", "who": "c"}
            self.assertEqual(leader.api("/api/v5/banned", "POST", ban)[0], 200)
            started = time.monotonic()
            lagging.pause()
            status, _ = leader.api("/api/v5/banned", "DELETE")
            lagging.resume()
            self.assertEqual(status, 204)
            self.assertGreater(time.monotonic() - started, 0.45)

    def test_while_nodes_restart(self):
        token, revoked = (self.ok("POST", "/login", LOGIN)["token"] for _ in range(2))
        key = ("service", self.ok("POST", "/api_key", {"name": "service"})["api_secret"])
        self.ok("POST", "/logout", token=revoked)
        self.ok("PUT", path_of("$queue/kept"), {"max_deliveries": 3})
        stop = threading.Event()
        answering = set()

        def poll(status, **credentials):
            while not stop.wait(0.02):
                reply = self.proxy.call("GET", path_of("$queue/kept"), **credentials)
                if reply.status == 503:
                    self.assertTrue(reply.body["refused"])
                else:
                    self.assertEqual(reply.status, status, reply)
                    answering.add(reply.upstream)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            polls = [pool.submit(poll, 200, token=token), pool.submit(poll, 200, user=key),
                     pool.submit(poll, 401, token=revoked)]
            try:
                for node in self.cluster.nodes:
                    (node.terminate if node.number == 2 else node.kill)()
                    self.ctl("groups", "show", "$queue/kept")
                    answering.clear()
                    node.start()
                    node.wait_serving(60)
                    wait_until(lambda: len(answering & {
                        f"127.0.0.1:{n.http}" for n in self.cluster.nodes}) == 3, 60, "round robin")
            finally:
                stop.set()
                for done in polls:
                    done.result()


class PlainProxyTest(ProxyCase):
    """A bare proxy_pass, which decodes paths, before a node that has no options for it."""

    def setUp(self):
        self.proxy = self.enterContext(Nginx())
        self.node, = self.enterContext(Cluster()).nodes
        self.proxy.start([self.node], f"proxy_pass http://127.0.0.1:{self.node.http}/;")

    def test_decoded_paths(self):
        self.check_groups_with_avocetctl()
        self.refused(404, "proxy_pass", "GET", path_of("$queue/jobs"))
        self.assertIn("arrived as", self.ctl("clients", "kick", "a/../b", code=1).stderr)
        self.refused(400, "arrived as", "GET", "/nodes", headers={"Avocet-Path": "/api/v5/users"})

    def test_an_error_of_the_proxy_is_not_called_a_rejection(self):
        self.node.kill()
        self.assertIn("outcome is unknown", self.ctl("publish", "jobs", "1", code=1).stderr)

    def test_each_missing_option_is_named(self):
        browser = {"Origin": self.proxy.origin}
        script = request(self.proxy.connect(), "GET", "/avocet/app.js", headers=browser)
        self.assertEqual(script.status, 200)
        self.refused(403, "admin_public_url", "POST", "/login", LOGIN, headers=browser)
        self.assertIn("admin_public_url", self.node.api("/avocet/")[1]["message"])
        self.assertEqual(self.address_in_audit("a", headers={"X-Forwarded-For": "192.0.2.1"}),
                         "127.0.0.1")
        for count, advice in ((1, "127.0.0.1 to admin_trusted_proxies"), (2, "X-Forwarded-For")):
            reload(self.node, self.proxy.options[:count])
            wait_until(lambda: advice in str(
                self.proxy.call("POST", "/login", LOGIN, headers=browser).warnings), 30, advice)

    def test_a_reload_changes_the_url_for_generated_clients(self):
        def first_server():
            return self.node.api("/api/v5/openapi.json")[1]["servers"][0]["url"]

        for url in ("https://a.example/x", "https://a.example/y", "https://b.example/y", ""):
            reload(self.node, [f"admin_public_url {url}"] if url else [])
            wait_until(lambda u=url: first_server() == u + "/api/v5", 30, f"the server '{url}'")

    def test_ten_services_with_expired_keys_lock_out_no_user(self):
        for name in map(str, range(10)):
            key = self.ok("POST", "/api_key", {"name": name, "expired_at": "2020-01-01"})
            for _ in range(5):
                self.refused(401, "expired", "GET", "/nodes", user=(name, key["api_secret"]))
        self.ok("POST", "/login", LOGIN)

    def test_guesses_do_not_lock_out_the_addresses_that_a_user_has_used(self):
        def status(host, password=PASSWORD):
            connection = http.client.HTTPConnection(
                "127.0.0.1", self.node.http, timeout=30, source_address=(f"127.0.0.{host}", 0))
            return request(connection, "GET", "/api/v5/nodes", user=("admin", password)).status

        self.assertEqual([status(2), status(3)], [200, 200])
        for host in range(10, 30):
            self.assertEqual(status(host, f"guess-{host}"), 401)
        self.assertEqual([status(2), status(3), status(4)], [200, 200, 403])

    def test_invalid_options_are_named(self):
        for line in ("admin_public_url ops.example.com", "admin_trusted_proxies nginx"):
            self.node.cluster.options = [line]
            self.node.write_config([])
            done = subprocess.run([AVOCETD, "--config", self.node.config, "--test-config"],
                                  capture_output=True, text=True, timeout=60)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn('invalid %s "%s"' % tuple(line.split()), done.stderr)


class NodeCertificateTest(ProxyCase):
    def test_nginx_verifies_the_certificate_of_a_node(self):
        self.proxy = self.enterContext(Nginx(prefix=""))
        tls = self.proxy.dir / "nodes"
        make_certificates(tls, 1)
        cluster = Cluster(options=[*self.proxy.options, f"admin_certfile {tls}/node1.crt",
                                   f"admin_keyfile {tls}/node1.key"])
        self.addCleanup(cluster.__exit__, None, None, None)
        cluster.nodes[0].start()
        self.proxy.start(cluster.nodes, nodes_ca=f"{tls}/ca.crt")
        wait_until(lambda: self.proxy.call("GET", "/status").status == 200, 60, "the node serves")
        self.check_groups_with_avocetctl()


if __name__ == "__main__":
    unittest.main()
