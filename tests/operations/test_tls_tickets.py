"""TLS session tickets across nodes, restarts and reloads, with TLS 1.2 and 1.3."""
import pathlib
import signal
import ssl
import struct
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import tier
from certificates import Certificates
from ctl import ctl
from harness import Cluster, make_certificates, wait_until
from ports import free_ports
from testlib.ticket_device import MUTUAL, OPEN, OTHER, Device

VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)


def key_file(node):
    return pathlib.Path(node.dir, "data", "ticket-keys")


def stored_secrets(node):
    data = key_file(node).read_bytes() if key_file(node).exists() else b""
    count = struct.unpack_from(">H", data, 8)[0] if data else 0
    return {data[38 + 60 * i:70 + 60 * i] for i in range(count)}


def logged(node):
    return pathlib.Path(node.log).read_text()


class TicketTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.certificates = Certificates(cls.directory, Certificates.EC)

    def start(self, cluster):
        for node in cluster.nodes:
            node.tls = free_ports(3)
            node.plain_config = pathlib.Path(node.config).read_text()
            self.configure(node)
        return self.enterContext(cluster).nodes

    def configure(self, node, *options):
        """`options` belong to the listener OPEN, or to the node."""
        lines = []
        for port, more in zip(node.tls, (options, (), ("require_certificate true",))):
            lines += ["listener %d %s" % (port, node.host), *self.certificates.listener(*more)]
        pathlib.Path(node.config).write_text(node.plain_config + "\n".join(lines) + "\n")

    def reload(self, node, *options):
        self.configure(node, *options)
        before = node.log_count("configuration reloaded")
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: node.log_count("configuration reloaded") > before, 30, "a reload")

    def devices(self, node):
        """One for each TLS version, with a ticket from this node."""
        devices = [Device(self.certificates, version) for version in VERSIONS]
        for device in devices:
            device.ticket = device.connect(node)[1]
        return devices

    def assert_resume(self, devices, node, expected=True, listener=OPEN):
        self.assertEqual([d.resumes(node, listener) for d in devices], [expected] * len(devices))

    def test_tickets_survive_a_reload_and_a_crash_and_stay_secret(self):
        node, = self.start(Cluster(1))
        devices = self.devices(node)
        self.assertEqual([d.ticket.ticket_lifetime_hint for d in devices], [86400] * 2)
        self.reload(node)
        self.assert_resume(devices, node)
        metrics = node.api("/api/v5/metrics")[1][0]
        self.assertEqual((metrics["client.tls.handshakes"], metrics["client.tls.resumed"]), (4, 2))

        secrets = wait_until(lambda: stored_secrets(node), 30, "stored keys")
        self.assertEqual(key_file(node).stat().st_mode & 0o777, 0o600)
        node.kill()
        node.start()
        node.wait_serving()
        self.assert_resume(devices, node)

        ctl(node, "backup", node.dir + "/backup")
        for path in pathlib.Path(node.dir).rglob("*"):
            if path.is_file() and path != key_file(node):
                with open(path, "rb") as f:
                    data = f.read(16 << 20)
                for secret in secrets:
                    self.assertFalse(secret in data or secret.hex().encode() in data, path)

    def test_a_ticket_bypasses_no_rule(self):
        node, = self.start(Cluster(1))
        devices = self.devices(node)
        self.assert_resume(devices, node, False, OTHER)
        for device in devices:
            self.assertRaises(OSError, device.connect, node, MUTUAL)
        self.reload(node, "ciphers ECDHE+CHACHA20")
        self.assert_resume(devices, node, False)
        self.reload(node, "require_certificate true")
        for device in devices:
            self.assertRaises(OSError, device.connect, node)
        self.reload(node)
        self.assert_resume(devices, node)

    def test_lifetime_zero_revokes_all_tickets(self):
        node, = self.start(Cluster(1))
        devices = self.devices(node)
        wait_until(lambda: stored_secrets(node), 30, "stored keys")
        self.reload(node, "tls_ticket_lifetime 0")
        self.assertEqual([d.ticket.has_ticket for d in self.devices(node)], [False] * 2)
        wait_until(lambda: not any(key_file(node).read_bytes()[8:]), 30, "erased keys")
        self.reload(node)
        self.assert_resume(devices, node, False)
        self.assert_resume(self.devices(node), node)

    def test_tickets_survive_a_failover(self):
        make_certificates(self.directory + "/nodes", 3)
        cluster = Cluster(3, certificates=self.directory + "/nodes")
        self.start(cluster)
        leader, survivors = cluster.leader(), cluster.followers()
        devices = self.devices(leader)
        wait_until(lambda: all(d.resumes(n) for d in devices for n in survivors), 60, "shared keys")
        leader.kill()
        for node in survivors:
            wait_until(lambda n=node: self.resume_once_serving(devices, n), 60, "resumption")

        key_file(leader).unlink()
        leader.start()
        wait_until(lambda: self.resume_once_serving(devices, leader), 60, "keys from the others")

    @staticmethod
    def resume_once_serving(devices, node):
        try:
            return all(d.resumes(node) for d in devices)
        except OSError:
            return False

    @tier.deep_only
    def test_keys_rotate_on_all_nodes_and_expire(self):
        nodes = self.start(Cluster(3, options=["tls_ticket_lifetime 8s"]))
        devices = self.devices(nodes[0])
        old = wait_until(lambda: stored_secrets(nodes[0]), 30, "stored keys")
        wait_until(lambda: not any(old & stored_secrets(n) for n in nodes), 60, "erased keys")
        for node in nodes:
            self.assert_resume(devices, node, False)
        wait_until(lambda: self.resume_once_serving(self.devices(nodes[0]), nodes[1]), 60,
                   "new keys are shared")

    @tier.deep_only
    def test_keys_do_not_cross_unencrypted_links(self):
        secret = pathlib.Path(self.directory, "secret")
        secret.write_text("a secret of the test's cluster")
        secret.chmod(0o600)
        nodes = self.start(Cluster(3, options=["cluster_secret_file %s" % secret]))
        devices = self.devices(nodes[0])
        time.sleep(3)  # several rounds of the exchange, if there were one
        self.assert_resume(devices, nodes[0])
        self.assert_resume(devices, nodes[1], False)
        self.assertIn("session tickets are valid on this node only", logged(nodes[0]))

    @tier.deep_only
    def test_a_damaged_key_file_costs_only_a_full_handshake(self):
        node, = self.start(Cluster(1))
        devices = self.devices(node)
        node.terminate()
        key_file(node).write_bytes(key_file(node).read_bytes()[:50])
        node.start()
        node.wait_serving()
        self.assertIn("ticket-keys: the file is damaged", logged(node))
        self.assert_resume(devices, node, False)
        self.assert_resume(self.devices(node), node)

        node.terminate()
        pathlib.Path(node.config).write_text(node.plain_config)
        node.start()
        node.wait_serving()
        self.assertFalse(key_file(node).exists())


if __name__ == "__main__":
    unittest.main()
