"""The directory of `cluster init` is lost, and a user with sudo follows the manual."""
import json
import subprocess
import unittest

import system_modules  # noqa: F401
import tier
from testlib.package_case import MAIN_PID, PackageCase, as_user, manual

EXPORT, INIT, TRUST, INSTALL, PRUNE = manual("operations/rotation.md",
                                             "Move to a new CA with bundles")
FILES = "find /etc/avocet -type f | sort | xargs sha256sum"


@tier.deep_only
class NewAuthorityTest(PackageCase):
    def lose_directory(self):
        self.dir /= "new"
        self.dir.mkdir()

    def make_bundles(self, host):
        self.lose_directory()
        as_user(host, EXPORT)
        (self.dir / "cluster.json").write_text(host.run("cat ~sam/cluster.json"))
        self.init(*INIT.split()[3:])

    def step(self, host, command, status=0, bundle=None):
        return as_user(host, "cat >HOST.bundle; " + command,
                       (self.dir / f"{bundle or host.name}.test.bundle").read_bytes(), status)

    def assert_refused(self, host, command, reason, **options):
        before = host.run(FILES)
        self.assertRegex(self.step(host, command, 1, **options), reason)
        self.assertEqual(host.run(FILES), before)

    def test_rotate_without_a_restart_and_add_a_node(self):
        c, a, b = nodes = self.deploy("cab", "--name", "mqtt.test", "--name", "2001:db8::1")
        self.store(a, "saved")
        pids = [host.run(MAIN_PID) for host in nodes]
        self.lose_directory()
        self.init(*INIT.split()[3:])
        self.assert_refused(a, INSTALL, "(?s)cluster export.*--force.*messages.*EMPTY")
        self.assert_refused(a, TRUST, "another cluster.*cluster export")

        self.make_bundles(b)
        self.assertEqual(json.loads((self.dir / "cluster.json").read_text()),
                         {"nodes": {"1": "c.test", "2": "a.test", "3": "b.test"},
                          "names": ["mqtt.test", "2001:db8::1"]})
        self.assert_refused(a, TRUST, "is for node 3", bundle="b")
        for host in (a, a, b):
            self.step(host, TRUST)
        self.assertEqual(a.run("grep -c BEGIN /etc/avocet/api-ca.crt"), "2\n")
        self.assert_refused(a, INSTALL, "^avocetctl: c.test rejects")
        self.assert_refused(a, PRUNE, "cluster install")
        self.step(c, TRUST)
        for host in (a, b):
            self.step(host, INSTALL)
        self.assert_refused(a, PRUNE, "^avocetctl: c.test has a certificate of another CA")
        self.step(c, INSTALL)
        key = (self.dir / "tls/ca.key").read_text().splitlines()[1]
        for host in (a, *nodes):
            self.assertNotIn("warning", self.step(host, PRUNE))
            self.assertEqual(host.run("cat /etc/avocet/{tls/,api-}ca.crt"),
                             (self.dir / "tls/ca.crt").read_text() * 2)
            host.run(f"grep -rF {key} /etc/avocet ~sam", status=1)
        self.assertEqual([host.run(MAIN_PID) for host in nodes], pids)

        names = [f"{name}.test" for name in "cabd"]
        self.init(*names)
        d = self.boot("d")
        self.install(d)
        a.run("systemctl restart avocet")
        self.assert_voters(d, *names)
        self.assertEqual([self.stored(host) for host in (a, d)], ["saved"] * 2)

    def test_expired_certificates_and_a_host_that_is_down(self):
        a, b, c = nodes = self.deploy("abc")
        self.store(a, "saved")
        for number, host in enumerate(nodes, 1):
            expired = subprocess.check_output(
                f"openssl x509 -x509toreq -in node{number}.crt -key node{number}.key "
                "-copy_extensions copy | "
                "openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -days 0",
                shell=True, cwd=self.dir / "tls", timeout=60)
            host.run("cat >/etc/avocet/tls/node.crt; sleep 1; systemctl restart avocet", expired)
        c.run("systemctl stop avocet")
        self.make_bundles(a)
        for host in (a, b):
            self.step(host, TRUST)
        self.assertRegex(self.step(a, INSTALL + " --timeout 1s", 1),
                         "b.test has an expired.*\n.*c.test does not answer")
        self.step(b, INSTALL)
        for host in (a, b):
            self.step(host, PRUNE)
        for command in (TRUST, INSTALL, PRUNE):
            self.step(c, command)
        self.assertEqual([self.stored(host) for host in nodes], ["saved"] * 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
