"""A reload of psk_file ends the connections of removed and replaced keys."""
import pathlib
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
from connections import PATIENCE_S, reload
from harness import Cluster, free_ports, wait_until
from test_resources import alarms


class ReloadTest(unittest.TestCase):
    def start(self, version, *options):
        self.file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "psk")
        self.keys = {name: name.encode().hex() * 6 for name in ("ann", "bob", "cat")}
        self.write()
        port, = free_ports(1)
        self.node, = self.enterContext(Cluster(1, options=[
            f"psk_file {self.file}", f"listener {port} 127.0.0.1", "psk_hint test",
            *options])).nodes
        for name, key in self.keys.items():
            client = self.enterContext(subprocess.Popen(
                ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(port), "-V", "5", "-i", name,
                 "-t", "t", "--psk-identity", name, "--psk", key, "--tls-version", version],
                stderr=subprocess.DEVNULL))
            self.addCleanup(client.kill)
        self.await_connected("ann", "bob", "cat")

    def write(self, more=""):
        self.file.write_text("".join(f"{name}:{key}\n" for name, key in self.keys.items()) + more)

    def connected(self):
        return {row["clientid"]: row["connected_at"]
                for row in self.node.api("/api/v5/clients")[1]["data"]}

    def await_connected(self, *names):
        wait_until(lambda: set(self.connected()) == set(names), PATIENCE_S, names)

    def check_revocation(self):
        before = self.connected()["cat"]
        self.keys.pop("ann", None)
        self.keys["bob"] = "b0" * 16
        self.write()
        reload(self.node)
        self.await_connected("cat")
        self.assertEqual(self.connected(), {"cat": before})

    def test_an_identity_that_is_the_user_name(self):
        self.start("tlsv1.2", "use_identity_as_username true")
        self.check_revocation()
        self.assertEqual(self.node.log_count("so no client is disconnected"), 0)

    def test_a_faulty_file_ends_nothing_until_it_is_corrected(self):
        self.start("tlsv1.3")
        before = self.connected()
        del self.keys["ann"]
        self.write("no colon\n")
        reload(self.node)
        self.file.write_text("")
        reload(self.node)
        wait_until(lambda: "access_unenforced/psk_file" in alarms(self.node), PATIENCE_S, "alarm")
        self.assertEqual(self.connected(), before)
        self.assertEqual(self.node.log_count("so no client is disconnected"), 2)
        self.check_revocation()


if __name__ == "__main__":
    unittest.main()
