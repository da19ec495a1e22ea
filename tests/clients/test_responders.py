"""Real libraries answer POST /request from another node."""
import json
import subprocess
import threading
import unittest

from paho.mqtt import client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

import system_modules  # noqa: F401
from ctl import ctl
from harness import Cluster
from testlib import libraries
from testlib.calls import Caller, make_key, responder
from testlib.library_case import NODE, PYTHON, Driver, wait_until

MQTT_JS = """
const client = require("mqtt").connect(process.argv[1], {protocolVersion: 5});
client.subscribe("$share/doors/js/+", () => console.log("subscribed"));
client.on("message", (topic, payload, {properties: {responseTopic, correlationData}}) =>
  client.publish(responseTopic, payload, {properties: {correlationData}}));
"""


class ResponderTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.build_for_node()
        cls.node, _, cls.far = cls.enterClassContext(Cluster(3)).nodes
        cls.key = make_key(cls.node, "backend", role="publisher")

    def ask(self, topic, payload):
        status, answer = self.node.api("/api/v5/request", "POST", {
            "topic": topic, "payload": payload, "response_topic": "replies/web", "timeout": 60,
        }, 90, self.key)
        self.assertEqual(status, 200, answer)
        return json.loads(answer["payload"])

    def test_mqtt_js(self):
        process = self.enterContext(subprocess.Popen(
            ["node", "-e", MQTT_JS, *libraries.urls(self.far)], stdout=subprocess.PIPE,
            cwd=libraries.ROOT / "clients/node"))
        self.addCleanup(process.kill)
        process.stdout.readline()
        for n in range(20):
            self.assertEqual(self.ask(f"js/{n}", n), n)

    def test_paho_and_avocetctl(self):
        def answer(client, _, command):
            properties = Properties(PacketTypes.PUBLISH)
            properties.CorrelationData = command.properties.CorrelationData
            client.publish(command.properties.ResponseTopic, command.payload, properties=properties)

        version = [paho.CallbackAPIVersion.VERSION2] if hasattr(paho, "CallbackAPIVersion") else []
        device, subscribed = paho.Client(*version, protocol=paho.MQTTv5), threading.Event()
        device.on_message, device.on_subscribe = answer, lambda *_: subscribed.set()
        device.on_connect = lambda *_: device.subscribe("paho/#")
        device.connect(self.far.host, self.far.mqtt)
        device.loop_start()
        self.addCleanup(device.loop_stop)
        self.addCleanup(device.disconnect)
        wait_until(subscribed.is_set, "the subscription")
        for n in range(20):
            self.assertEqual(self.ask(f"paho/{n}", n), n)
        for payload in "two\nlines", "binary\0", "":
            done = ctl(self.node, "request", "paho/1", "-", "replies/ctl", "--timeout", "1m",
                       stdin=payload)
            self.assertEqual(done.stdout, payload)

    def test_job_reply(self):
        for topic, library in ("node", NODE), ("python", PYTHON):
            consumer = Driver(*library)
            self.addCleanup(consumer.kill)
            consumer.call("connect", libraries.urls(self.far))
            consumer.call("work", topic)
            self.assertEqual(self.ask(topic, [[["reply", {"price": 7}]]]), {"price": 7})
            consumer.expect(ended=topic, results=[True])

    def test_unanswered_calls_do_not_count_as_topic_filters(self):
        device, calls = responder(self.far, "silent"), 10
        self.addCleanup(device.close)
        for _ in range(calls):
            self.addCleanup(Caller(self.node, self.key).send({
                "topic": "silent", "payload": "", "response_topic": "replies/web", "timeout": 60,
            }).close)
            device.message()
        for node in self.node, self.far:
            _, stats = node.api(f"/api/v5/nodes/avocet{node.number}@{node.host}/stats")
            self.assertIn(stats["topics.count"], range(1, calls))


if __name__ == "__main__":
    unittest.main()
