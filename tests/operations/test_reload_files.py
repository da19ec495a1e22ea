"""A reload applies each changed file, or says why it does not."""
import base64
import json
import os
import pathlib
import shutil
import signal
import tempfile
import unittest
import urllib.error
import urllib.request

import system_modules  # noqa: F401
import mqtt
from harness import AVOCETD, PASSWORD, Cluster, wait_until
from webserver import WebServer

PATIENCE_S = 60
SECRET = "a secret of the test cluster"


class ReloadTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.files = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.restore_files()
        shutil.copy(pathlib.Path(AVOCETD).parent / "../lib/avocet/rewrite.so", cls.files)
        cls.options = [f"admin_password_file {cls.files}/password",
                       f"cluster_secret_file {cls.files}/secret",
                       f"plugin {cls.files}/rewrite.so",
                       "plugin_opt_rule all old/# ^old/(.+)$ new/$1"]
        cls.cluster = cls.enterClassContext(Cluster(1, options=cls.options))
        cls.node = cls.cluster.nodes[0]

    @classmethod
    def restore_files(cls):
        for name, text in (("password", PASSWORD), ("secret", SECRET), ("secondary", "")):
            (cls.files / name).touch(0o600)
            (cls.files / name).write_text(text + "\n")

    def tearDown(self):
        self.restore_files()
        self.assertIn("configuration reloaded", self.reload())
        self.wait_for_password(PASSWORD)

    def log(self):
        return pathlib.Path(self.node.log).read_text()

    def reload(self, *more_options):
        """Returns what the node has logged meanwhile."""
        self.cluster.options = [*self.options, *more_options]
        self.node.write_config(self.cluster.nodes)
        start = len(self.log())
        self.node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: any(end in self.log()[start:] for end in
                               ("configuration reloaded", "reload failed")), PATIENCE_S, "a reload")
        return self.log()[start:]

    def status(self, authorization):
        request = urllib.request.Request(f"http://127.0.0.1:{self.node.http}/api/v5/cluster",
                                         headers={"Authorization": authorization})
        try:
            with urllib.request.urlopen(request, timeout=PATIENCE_S) as reply:
                return reply.status
        except urllib.error.HTTPError as error:
            return error.code

    def password_status(self, password):
        return self.status("Basic " + base64.b64encode(f"admin:{password}".encode()).decode())

    def wait_for_password(self, password):
        """The node handles one signal at a time, so the second reload follows the change."""
        self.reload()
        self.assertEqual(self.password_status(password), 200)

    def test_a_new_password_ends_logins_and_an_unchanged_one_does_not(self):
        login = self.node.api("/api/v5/login", "POST", {"username": "admin", "password": PASSWORD})
        token = "Bearer " + login[1]["token"]
        self.reload()
        self.wait_for_password(PASSWORD)
        self.assertEqual(self.status(token), 200)
        (self.files / "password").write_text("another password\r\n")
        self.reload()
        self.wait_for_password("another password")
        self.assertEqual(self.password_status(PASSWORD), 401)
        self.assertEqual(self.status(token), 401)
        self.assertNotIn("another password", self.log())

    def test_a_failed_reload_changes_no_password(self):
        (self.files / "password").write_text("another password\n")
        (self.files / "secret").write_text("short\n")
        self.assertRegex(self.reload(), "(?s)shorter than 16 characters.*reload failed")
        self.restore_files()
        (self.files / "password").write_text("\n")
        self.assertRegex(self.reload(), "(?s)first line is empty.*reload failed")
        self.assertEqual(self.password_status(PASSWORD), 200)

    def test_unreadable_files_of_the_start_are_kept_with_a_warning(self):
        (self.files / "password").unlink()
        (self.files / "secret").unlink()
        self.assertRegex(self.reload(), "(?s)previous password stays valid.*"
                                        "previous secret stays in use.*configuration reloaded")
        self.assertEqual(self.password_status(PASSWORD), 200)
        self.assertRegex(self.reload(f"cluster_secondary_secret_file {self.files}/secondary"),
                         "(?s)cluster_secret_file .* cannot be read.*reload failed")

    def test_a_secondary_secret_may_be_empty_but_not_short(self):
        option = f"cluster_secondary_secret_file {self.files}/secondary"
        self.assertNotRegex(self.reload(option), "secrets have changed|reload failed")
        (self.files / "secondary").write_text("short\n")
        self.assertRegex(self.reload(option), "cluster_secondary_secret_file .* is shorter")
        (self.files / "secondary").write_bytes(b"0123456789abcdefgh\0binary")
        self.assertRegex(self.reload(option), "(?s)only its first 18 bytes.*accepted=2")
        self.assertNotIn(SECRET, self.log())

    def test_a_replaced_plugin_is_reported_at_each_reload(self):
        warning = "rewrite.so has changed; restart the node"
        self.assertNotIn(warning, self.reload())
        shutil.copy(self.files / "rewrite.so", self.files / "new.so")
        os.rename(self.files / "new.so", self.files / "rewrite.so")
        self.assertIn(warning, self.reload())
        self.assertIn(warning, self.reload())

    def test_a_sink_reconnects_and_loses_nothing(self):
        service = WebServer(lambda request: (200, b""))
        self.addCleanup(service.stop)
        status, body = self.node.api("/api/v5/sinks/s", "PUT", {
            "type": "http", "filter": "sink", "url": service.url("/")})
        self.assertLess(status, 300, json.dumps(body))
        client = mqtt.Client(self.node.mqtt, "publisher")
        self.addCleanup(client.close)

        def deliver():
            """Returns the client port of the connection that brought the message."""
            payload = b"message %d" % len(service.seen)
            client.publish("sink", payload, qos=1)
            wait_until(lambda: service.seen and payload in service.seen[-1].body, PATIENCE_S,
                       "the delivery")
            return service.seen[-1].client_address

        first = deliver()
        self.assertEqual(deliver(), first)
        self.reload()
        self.assertNotEqual(deliver(), first)
        self.assertEqual(len(service.seen), 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
