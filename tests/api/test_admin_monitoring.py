"""Alarms, budgets and the Prometheus output; backups that break off."""
import base64
import pathlib
import re
import shutil
import socket
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import Cluster, PASSWORD, wait_until

MONITORING = pathlib.Path(__file__).parents[2] / "deploy/monitoring"


class MonitoringTest(ApiCase):
    options = ("max_queued_messages 2", "memory_limit 512MiB")

    def test_every_metric_has_help(self):
        self.call(200, "PUT", "/shared_groups/$share%2Fg%2Fa%E2%80%AE%22b", {"declared": True})
        for query, prefix in (("", "avocet_"), ("?names=prometheus", "avocet_"),
                              ("?names=emqx", "emqx_")):
            text = self.get("/prometheus/stats" + query)
            described = dict(re.findall(r"^# HELP (\S+) (.* .*)$", text, re.M))
            self.assertEqual(list(described), re.findall(r"^# TYPE (\S+)", text, re.M))
            for name in re.findall(r"^([^#\s{]+)", text, re.M):
                self.assertTrue(name.startswith(prefix), name)
                self.assertTrue(name in described or name.rsplit("_", 1)[0] in described, name)
            self.assertIn(r'consumers{subscription="$share/g/a\\xe2\\x80\\xae\"b"} 0',
                          text.lower())

    def test_budgets(self):
        node, = self.get("/nodes")
        self.assertEqual(node["memory_budget"], 512 << 20)
        self.assertTrue(0 < node["memory_budget_used"] < node["memory_budget"])
        self.assertTrue(0 < node["disk_budget"] <= node["disk_available"] <= node["disk_capacity"])
        self.assertIn(f"avocet_memory_budget_bytes {512 << 20}\n", self.get("/prometheus/stats"))
        self.assertIsNone(self.get("/cluster")["refusal"])

    def test_the_discard_alarm_names_the_queue_and_the_reason(self):
        away = mqtt.Client(self.node.mqtt, "meter\u202e7", version=5, clean=False, expiry=600)
        away.subscribe("full", qos=1)
        away.disconnect()
        wait_until(lambda: not self.get("/clients/meter%E2%80%AE7")["connected"], 15,
                   "the session is offline")
        self.node.api("/api/v5/publish/bulk", "POST",
                      5 * [{"topic": "full", "payload": "x", "qos": 1}])
        alarm, = wait_until(lambda: [a for a in self.get("/alarms")["data"]
                                     if a["name"] == "messages_dropped"], 15, "the alarm")
        self.assertIn(r'3 for "meter\xe2\x80\xae7" (delivery.dropped.queue_full)',
                      alarm["message"].lower())

    @unittest.skipUnless(shutil.which("promtool"), "needs promtool")
    def test_the_shipped_alerts_are_valid(self):
        subprocess.run(["promtool", "check", "rules", MONITORING / "avocet-alerts.yml"],
                       check=True, capture_output=True, timeout=30)

    def test_the_shipped_alerts_and_panels_name_existing_group_metrics(self):
        self.call(200, "PUT", "/shared_groups/%24queue%2Fshipped", {"declared": True})
        exported = set(re.findall(r"^# TYPE (\S+)", self.get("/prometheus/stats?names=prometheus"),
                                  re.M))
        for name in ("avocet-alerts.yml", "grafana.json"):
            used = set(re.findall(r"avocet_shared_group_\w+", (MONITORING / name).read_text()))
            self.assertIn("avocet_shared_group_paused", used)
            self.assertEqual(used - exported, set(), name)


class BackendTest(unittest.TestCase):
    def test_an_unavailable_authentication_backend_raises_an_alarm(self):
        down = self.enterContext(socket.socket())  # bound, but not listening
        down.bind(("127.0.0.1", 0))
        options = ["plugin http", f"plugin_opt_auth_url http://127.0.0.1:{down.getsockname()[1]}/"]
        node, = self.enterContext(Cluster(options=options)).nodes
        client = mqtt.Client(node.mqtt, "c", version=5, username="ann", password="x")
        self.assertEqual(client.connack.reason, 0x88)
        wait_until(lambda: "authentication_unavailable" in
                   [a["name"] for a in node.api("/api/v5/alarms")[1]["data"]], 15, "the alarm")


class BackupTest(unittest.TestCase):
    def test_a_backup_that_breaks_off_is_an_error_even_without_chunks(self):
        node, = self.enterContext(Cluster()).nodes
        for i in range(32):
            node.api("/api/v5/publish", "POST",
                     {"topic": f"r/{i}", "payload": "x" * 900000, "retain": True})
        stalled = self.enterContext(socket.socket())
        stalled.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        stalled.settimeout(20)
        stalled.connect((node.host, node.http))
        credentials = base64.b64encode(f"admin:{PASSWORD}".encode())
        stalled.sendall(b"POST /api/v5/data/export HTTP/1.0\r\nContent-Length: 0\r\n"
                        b"Authorization: Basic " + credentials + b"\r\n\r\n")
        self.assertIn(b" 200 ", stalled.recv(100))
        self.assertEqual(node.terminate(), 0)
        with self.assertRaises(ConnectionResetError):
            while stalled.recv(1 << 20):
                pass


if __name__ == "__main__":
    unittest.main()
