"""Three nodes with the package's configuration and no policy."""
import pathlib
import time
import unittest

import harness
from testlib.stored_state import call, set_clock

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATIENCE_S = 60
SET_BY_THE_HARNESS = ("listener", "admin_listener", "persistence_location", "include_dir")


def package_options():
    lines = (ROOT / "deploy/first.conf").read_text().splitlines()
    return [line for line in lines if line and not line.startswith(("#", *SET_BY_THE_HARNESS))]


class ShopCase(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.cluster = self.enterContext(harness.Cluster(3, workers=2, options=package_options()))
        self.node = self.cluster.nodes[0]

    def wait_until(self, condition, what):
        return harness.wait_until(condition, PATIENCE_S, what)

    def alarms(self):
        rows = call(self.node, "GET", "alarms?activated=true")["data"]
        return [f"{row['name']}: {row['message']}" for row in rows]

    def wait_for_alarm(self, text):
        self.wait_until(lambda: any(text in alarm for alarm in self.alarms()), "alarm: " + text)

    def pending(self):
        return call(self.node, "GET", "mqtt/delayed/messages")["data"]

    def let_ten_minutes_pass(self):
        """As an outage, so that the default duplicate_window ends without that wait."""
        for node in self.cluster.nodes:
            node.kill()
            set_clock(node, time.time() + 600)
        self.cluster.start()
        self.wait_until(lambda: "\navocet_dedup_keys 0\n" in self.metrics(), "the keys expire")

    def metrics(self):
        return self.node.api("/api/v5/prometheus/stats")[1]
