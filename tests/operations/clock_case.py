"""Clusters whose processes have wall clocks that a test can set."""
import datetime
import pathlib
import struct
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from harness import AVOCETD, Cluster, wait_until
from testlib.step_case import step, user_properties  # noqa: F401

HOUR = 3600
DAY = 24 * HOUR
PATIENCE_S = 30
SHIM = pathlib.Path(AVOCETD).resolve().parents[1] / "tests/libwrong_clock.so"


def seconds_of(rfc3339):
    return datetime.datetime.fromisoformat(rfc3339).timestamp()


class ClockCase(unittest.TestCase):
    def found(self, count, wrong_s=0):
        self.cluster = Cluster(count)
        self.node = self.cluster.nodes[0]
        self.clock = pathlib.Path(self.cluster.dir, "clock")
        self.clock.touch()
        self.set_clocks(wrong_s)
        for node in self.cluster.nodes:
            node.env = {"LD_PRELOAD": str(SHIM), "WRONG_CLOCK": str(self.clock)}
        self.enterContext(self.cluster)

    def set_clocks(self, wrong_s):
        self.wrong_s = wrong_s
        with self.clock.open("r+b") as mapped:
            mapped.write(struct.pack("=q", int(wrong_s * 1000)))

    def now(self):
        return time.time() + self.wrong_s

    def step_clocks(self, wrong_s):
        """Also waits until the cluster has followed."""
        self.set_clocks(wrong_s)
        self.wait(lambda: abs(seconds_of(self.get("/cluster")["time"]) - self.now()) < 3,
                  "the cluster follows the clocks")

    def restart(self, wrong_s):
        for node in self.cluster.nodes:
            node.kill()
        self.set_clocks(wrong_s)
        self.cluster.start()

    def wait(self, condition, what):
        return wait_until(condition, PATIENCE_S, what)

    def get(self, path, name=""):
        status, body = self.node.api("/api/v5" + path + urllib.parse.quote(name, safe=""))
        self.assertEqual(status, 200, body)
        return body

    def alarms(self):
        return {alarm["name"]: alarm["message"] for alarm in self.get("/alarms")["data"]}

    def pending(self):
        """The delayed messages by topic."""
        return {row["topic"]: row for row in self.get("/mqtt/delayed/messages")["data"]}

    def sessions(self):
        return {row["clientid"] for row in self.get("/clients")["data"]}

    def connect(self, client_id="", **options):
        client = mqtt.Client(self.node.mqtt, client_id, version=5, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client

    def resume(self, client_id, expiry_s=HOUR):
        return self.connect(client_id, clean=False, expiry=expiry_s)

    def leave_session(self, client_id, topic_filter, expiry_s=HOUR):
        client = self.resume(client_id, expiry_s)
        client.subscribe(topic_filter, 1)
        client.disconnect()
        self.node.wait_offline(client_id, PATIENCE_S)

    def publish(self, *topics, **properties):
        client = self.connect()
        for topic in topics:
            self.assertEqual(step(client, topic, **properties).reason, 0, topic)
