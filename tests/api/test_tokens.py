"""A login and a logout hold on every node, also through restarts and without a quorum."""
import hashlib
import http.client
import pathlib
import shutil
import signal
import subprocess
import unittest

import system_modules  # noqa: F401
import tier
from ctl import ctl
from harness import Cluster, PASSWORD, wait_until
from testlib.nginx import request


def call(node, method, path, body=None, **options):
    connection = http.client.HTTPConnection(node.host, node.http, timeout=60)
    return request(connection, method, "/api/v5" + path, body, **options)


def status(node, token):
    return call(node, "GET", "/listeners", token=token).status


def start(*nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_serving(60)


def applied(node):
    return call(node, "GET", "/cluster").body["applied_index"]


class TokenTest(unittest.TestCase):
    def log_in(self, node, user="admin", password=PASSWORD):
        reply = call(node, "POST", "/login", {"username": user, "password": password})
        self.assertEqual(reply.status, 200, reply)
        return reply.body["token"]

    def log_out(self, node, token):
        reply = call(node, "POST", "/logout", token=token)
        self.assertEqual(reply.status, 204, reply)
        return reply.warnings

    def expect(self, expected, token, *nodes):
        self.assertEqual([status(node, token) for node in nodes], [expected] * len(nodes))

    def test_the_issuer_stops_and_misses_a_logout(self):
        cluster = self.enterContext(Cluster(3))
        issuer, other = cluster.followers()
        leader = cluster.leader()
        kept, ended = self.log_in(issuer), self.log_in(issuer)
        issuer.kill()
        self.expect(200, ended, other, leader)
        self.log_out(other, ended)
        self.expect(401, ended, other, leader)
        start(issuer)
        self.expect(200, kept, *cluster.nodes)
        self.expect(401, ended, *cluster.nodes)

    def test_without_a_quorum(self):
        a, b, c = self.enterContext(Cluster(3)).nodes
        kept, ended = self.log_in(b), self.log_in(b)
        wait_until(lambda index=applied(b): applied(a) >= index, 30, "the logins are applied")
        b.kill()
        c.kill()
        wait_until(lambda: not a.serving(), 30, "the quorum is lost")
        self.expect(200, kept, a)
        self.assertIn("no quorum", self.log_out(a, ended)[0])
        self.expect(401, ended, a)
        a.terminate()
        a.start()
        wait_until(lambda: self.answers(a), 60, "the API answers")
        late = self.log_in(a)
        self.expect(200, late, a)
        start(b, c)
        a.wait_serving()  # b and c can form a quorum before they reach a.
        self.expect(200, late, a, b, c)
        wait_until(lambda: status(b, ended) == status(c, ended) == 401, 60, "the logout spreads")
        self.log_in(a)  # It is committed after the earlier login.
        a.kill()
        self.expect(200, late, b, c)
        self.expect(200, kept, b, c)

    @staticmethod
    def answers(node):
        try:
            return node.api("/status")
        except OSError:
            return None

    def test_only_a_hash_is_stored_and_a_restore_ends_the_login(self):
        node, = self.enterContext(Cluster()).nodes
        token = self.log_in(node)
        before = applied(node)
        self.expect(200, token, *[node] * 200)
        self.assertLess(applied(node) - before, 100, "requests are not replicated")
        node.kill()
        start(node)
        self.expect(200, token, node)
        backup = pathlib.Path(node.dir, "backup")
        ctl(node, "backup", str(backup))
        self.assertIn(b"api_token/", backup.read_bytes())
        for secret in (token.encode(), bytes.fromhex(token)):
            self.assertNotIn(secret, backup.read_bytes())
        node.terminate()
        shutil.rmtree(pathlib.Path(node.dir, "data"))
        subprocess.run([*node.command(), "--restore", backup], check=True, capture_output=True)
        start(node)
        self.expect(401, token, node)
        self.expect(200, self.log_in(node), node)

    def test_a_new_password_ends_the_logins_of_its_user(self):
        node, = self.enterContext(Cluster()).nodes
        call(node, "POST", "/users", {"username": "ann", "password": PASSWORD})
        admin, ann = self.log_in(node), self.log_in(node, "ann")
        node.terminate()
        node.env["AVOCET_ADMIN_PASSWORD"] = "another password"
        start(node)
        self.expect(401, admin, node)
        self.expect(200, ann, node)
        admin = self.log_in(node, password="another password")
        call(node, "PUT", "/users/ann", {"password": "a third password"}, token=admin)
        self.expect(401, ann, node)

    def test_a_reloaded_password_ends_the_logins_of_other_nodes_too(self):
        cluster = Cluster(3)
        a, b, c = cluster.nodes
        file = pathlib.Path(a.dir, "password")
        file.touch(0o600)
        file.write_text(PASSWORD)
        cluster.options = [f"admin_password_file {file}"]
        a.write_config(cluster.nodes)
        self.enterContext(cluster)
        old = self.log_in(b)
        wait_until(lambda index=applied(b): applied(a) >= index, 30, "the login is applied")
        file.write_text("another password")
        a.process.send_signal(signal.SIGHUP)
        wait_until(lambda: {status(n, old) for n in cluster.nodes} == {401}, 30, "the login ends")
        self.expect(200, self.log_in(a, password="another password"), a, b, c)

    @tier.deep_only
    def test_a_script_that_never_logs_out_displaces_only_its_own_logins(self):
        node, = self.enterContext(Cluster()).nodes
        call(node, "POST", "/users", {"username": "script", "password": PASSWORD})
        bystander, first = self.log_in(node), self.log_in(node, "script")
        second = self.log_in(node, "script")
        backup = pathlib.Path(node.dir, "backup")

        def displaced():
            for _ in range(200):
                self.log_in(node, "script")
            self.expect(200, first, node)
            ctl(node, "backup", "--force", str(backup))
            return hashlib.sha256(second.encode()).hexdigest().encode() not in backup.read_bytes()
        wait_until(displaced, 300, "the least recently used login ends")
        self.expect(401, second, node)
        self.expect(200, bystander, node)


if __name__ == "__main__":
    unittest.main()
