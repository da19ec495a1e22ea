"""`avocetctl cluster init`, and certificates that already exist. test_install.py installs the
bundles."""
import json
import pathlib
import subprocess
import tempfile
import unittest

from chart_release import PROGRAMS


class BundleTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(self, *words, status=0, stdin=""):
        done = subprocess.run(words, cwd=self.dir, input=stdin, text=True, timeout=60,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def control(self, *words, **options):
        return self.call(PROGRAMS / "avocetctl", *words, **options)

    def init(self, *words, **options):
        return self.control("cluster", "init", *words, **options)

    def bundles(self):
        return {path.stem: json.loads(path.read_text()) for path in self.dir.glob("*.bundle")}

    def ids(self):
        return {host: bundle["node_id"] for host, bundle in self.bundles().items()}

    def verify(self, bundle, *options):
        self.call("openssl", "verify", "-CAfile", "tls/ca.crt", *options,
                  stdin=bundle["certificate"])

    def test_a_bundle_has_all_names_and_only_its_own_key(self):
        self.init("a.test", "192.0.2.2", "2001:db8::3", "--name", "mqtt.test")
        self.assertEqual(self.ids(), {"a.test": 1, "192.0.2.2": 2, "2001:db8::3": 3})
        for bundle in self.bundles().values():
            self.verify(bundle, "-verify_hostname", "a.test", "-verify_ip", "192.0.2.2")
            self.verify(bundle, "-verify_hostname", "mqtt.test", "-verify_ip", "2001:db8::3")
            self.assertEqual(str(bundle).count("BEGIN PRIVATE KEY"), 1)
            self.assertEqual(bundle["key"],
                             (self.dir / f"tls/node{bundle['node_id']}.key").read_text())
        for path in self.dir.rglob("*"):
            if path.is_file() and path.suffix != ".crt":
                self.assertEqual(path.stat().st_mode & 0o777, 0o600, path)

    def test_an_ipv6_address_may_have_brackets(self):
        self.assertIn("twice", self.init("[2001:db8::1]", "2001:db8::1", status=2))
        self.assertIn("invalid host", self.init("[2001:db8::1]:7880", status=2))
        self.init("[2001:db8::1]", "2001:db8::2")
        self.assertEqual(self.ids(), {"2001:db8::1": 1, "2001:db8::2": 2})

    def test_a_repeat_changes_nothing_in_any_order(self):
        self.init("a", "b", "c", "--name", "*.mqtt.test")
        before = self.bundles()
        self.init("c", "A", "b")
        self.assertEqual(self.bundles(), before)

    def test_hosts_keep_their_ids_and_credentials(self):
        self.init("a", "b", "c", "--name", "mqtt.test")
        old = self.bundles()["b"]
        self.assertIn("x replaces b", self.init("a", "c", "x", "d", "e"))
        self.assertEqual(self.ids(), {"a": 1, "x": 2, "c": 3, "d": 4, "e": 5})
        new = self.bundles()["x"]
        self.verify(new, "-verify_hostname", "mqtt.test")
        self.assertEqual({key for key in old if old[key] != new[key]},
                         {"nodes", "certificate", "key"})
        self.assertIn("cluster leave 1", self.init("c", "d", "e"))
        self.init("c", "d", "y")
        self.assertEqual(self.ids(), {"c": 3, "d": 4, "y": 5})

    def test_a_certificate_is_renewed_in_its_last_90_days(self):
        self.init("a")
        for days, renewed in (("91", False), ("89", True)):
            short = self.call("openssl", "req", "-x509", "-key", "tls/node1.key", "-subj", "/CN=a",
                              "-CA", "tls/ca.crt", "-CAkey", "tls/ca.key", "-days", days)
            (self.dir / "tls/node1.crt").write_text(short)
            self.init("a")
            self.assertEqual(self.bundles()["a"]["certificate"] != short, renewed)

    def test_invalid_hosts_are_refused_before_anything_is_written(self):
        for host in ("a:7880", "../a", "a b", "a\nuser root", "*.test", "a,b", "x" * 59):
            self.assertIn("invalid host", self.init(host, status=2))
        self.assertIn("twice", self.init("a", "A", status=2))
        self.assertIn("at most 63", self.init(*(f"n{n}" for n in range(64)), status=2))
        self.assertEqual(list(self.dir.iterdir()), [])
        self.init("x" * 58)

    def test_a_repeat_never_makes_a_second_cluster(self):
        self.init("a", "b", "c")
        before = self.bundles()
        self.assertIn("list all hosts", self.init("d", status=2))
        for lost in ("tls/ca.key", "admin-password", "tls/ca.crt"):
            (self.dir / lost).unlink()
            self.assertIn(lost, self.init("a", "b", "d", status=1))
        self.assertEqual(self.bundles(), before)

    def test_a_truncated_bundle_is_refused(self):
        self.init("a")
        text = (self.dir / "a.bundle").read_text()
        self.assertIn("not a complete bundle",
                      self.control("cluster", "install", "-", stdin=text[:1000], status=1))

    def test_certs_checks_the_names_of_an_existing_certificate(self):
        self.control("certs", ".", "--name", "a.test")
        self.assertIn("not valid for b.test", self.control("certs", ".", "--name", "b.test"))
        self.control("certs", ".", "--name", "a.test", "--nodes", "1")
        for kind in ("crt", "key"):
            (self.dir / f"node1.{kind}").replace(self.dir / f"node.{kind}")
        (self.dir / "ca.key").unlink()  # as on a node of a cluster
        self.assertIn("listeners can use", self.control("certs", ".", "--name", "a.test"))
        self.assertRegex(self.control("certs", ".", "--name", "b.test", status=1),
                         "not valid for b.test.*cluster init")


if __name__ == "__main__":
    unittest.main(verbosity=2)
