"""A login service revokes the permission of a client that publishes to only one topic."""
import pathlib
import subprocess
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import AVOCETD, Cluster, wait_until
from testlib.releases import released_daemon
from webserver import WebServer

ALLOW, DENY, OUTAGE = (200, {"result": "allow"}), (200, {"result": "deny"}), (500, {})
PATIENCE_S = 60


class RevocationTest(unittest.TestCase):
    def test_the_last_answer_holds_until_the_service_gives_another(self):
        answer = ALLOW
        service = WebServer(lambda request: answer)
        self.addCleanup(service.stop)
        node, = self.enterContext(Cluster(1, options=[
            "plugin http", "plugin_opt_acl_url " + service.url("/"),
            "plugin_opt_acl_cache 0"])).nodes
        sensor = mqtt.Client(node.mqtt, "sensor", version=5)
        began = time.monotonic()

        def may_publish():
            return sensor.publish("temperature", "20", 1).reason != 0x87

        self.assertTrue(may_publish())
        answer = OUTAGE
        wait_until(lambda: self.assertTrue(may_publish()) or len(service.seen) >= 3, PATIENCE_S,
                   "two failed checks")
        self.assertLessEqual(len(service.seen), 1 + time.monotonic() - began)
        answer = DENY
        wait_until(lambda: not may_publish(), PATIENCE_S, "the denial")
        answer = ALLOW
        wait_until(may_publish, PATIENCE_S, "the new permission")

    @tier.deep_only
    def test_the_plugin_opens_in_a_broker_without_recheck_after(self):
        """A reload can load it after a package upgrade, before the node restarts."""
        daemon = released_daemon("0.5.0") or self.skipTest("the git history lacks the release")
        plugin = pathlib.Path(AVOCETD).resolve().parents[1] / "lib/avocet/http.so"
        if b"san_init" in plugin.read_bytes():
            self.skipTest("the release cannot load a plugin that was built with a sanitizer")
        config = self.enterContext(tempfile.NamedTemporaryFile("w", buffering=1))
        config.write(f"plugin {plugin}\nplugin_opt_acl_url http://127.0.0.1/unused\n")
        result = subprocess.run([daemon, "--config", config.name, "--test-config"],
                                capture_output=True, timeout=PATIENCE_S)
        self.assertEqual(result.returncode, 0, result)


if __name__ == "__main__":
    unittest.main()
