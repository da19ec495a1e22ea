"""Real libraries answer POST /request from another node."""
import json
import subprocess
import threading
import unittest

from paho.mqtt import client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, free_ports
from testlib import libraries
from testlib.calls import Caller, correlation_of, make_key, responder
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

        device = paho.Client(paho.CallbackAPIVersion.VERSION2, protocol=paho.MQTTv5)
        subscribed = threading.Event()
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

    def test_job_reply_works_under_a_mount_point(self):
        port, = free_ports(1)
        node, = self.enterContext(Cluster(1, options=[
            f"listener {port} 127.0.0.1", "mount_point team/"])).nodes
        consumer = Driver(*PYTHON)
        self.addCleanup(consumer.kill)
        consumer.call("connect", f"mqtt://127.0.0.1:{port}")
        for topic, prefix in ("a", "replies/"), ("b", ""):
            consumer.call("work", topic, reply_prefix=prefix)
            caller = Caller(node).send({
                "topic": "team/" + topic, "payload": [[["reply", 7]]],
                "response_topic": "team/replies/web", "timeout": 60})
            self.addCleanup(caller.close)
            self.assertEqual(caller.result()[1]["payload"], "7")
            consumer.expect(ended=topic, results=[True])

    def test_a_reply_with_job_ack_arrives_and_is_no_dead_letter(self):
        device = mqtt.Client(self.far.mqtt, version=5, timeout=60)
        self.addCleanup(device.close)
        device.subscribe("$queue/steps", 1,
                         properties=b"\x26" + mqtt.text("job-properties") + mqtt.text("true"))
        caller = Caller(self.node, self.key).send({
            "topic": "steps", "payload": "", "response_topic": "replies/step", "timeout": 60})
        self.addCleanup(caller.close)
        job = device.message(ack=False)
        job_id = job.properties.partition(mqtt.text("job-id"))[2]
        device.publish("replies/step", "7", qos=1, properties=correlation_of(job) + b"\x26" +
                       mqtt.text("job-ack") + job_id[:2 + job_id[1]])
        self.assertEqual(caller.result()[1]["payload"], "7")
        _, letters = self.node.api("/api/v5/mqtt/delayed/unmatched")
        self.assertEqual(letters["data"], [])

    def test_a_call_ends_with_the_error_of_a_job_on_another_node(self):
        consumer = Driver(*PYTHON)
        self.addCleanup(consumer.kill)
        consumer.call("connect", libraries.urls(self.far))
        consumer.call("work", "failing", attempts=2, backoff=0)
        status, answer = self.node.api("/api/v5/request", "POST", {
            "topic": "failing", "payload": [[["throw", "first"]], [["throw", "second"]]],
            "response_topic": "replies/web", "timeout": 60}, 90, self.key)
        self.assertEqual((status, answer["error"]), (424, "TimeoutError: second"))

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
