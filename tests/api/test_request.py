"""POST /request. tests/clients/test_responders.py has real libraries as responders."""
import resource
import time
import unittest

import jsonschema

import system_modules  # noqa: F401
import mqtt
import network
import tier
from ctl import ctl
from harness import Cluster, wait_until
from testlib.calls import ADMIN, Caller, correlation_of, make_key, responder

EMQX = "/plugin_api/emqx_sync_request/request"
OUTCOMES = "replied", "no_subscribers", "refused", "interrupted", "timeout"


class Case(unittest.TestCase):
    """Callers use `node`, and responders use `far`."""

    def setUp(self):
        self.topic = "shop/" + self._testMethodName
        self.replies = self.topic + "/reply"

    def start(self, *arguments, **options):
        self.cluster = self.enterContext(Cluster(*arguments, **options))
        self.node, self.far = self.cluster.nodes[0], self.cluster.nodes[-1]

    def api(self, path, method="GET", body=None):
        status, answer = self.node.api("/api/v5" + path, method, body)
        self.assertLess(status, 300, answer)
        return answer

    def ask(self, user=ADMIN, **fields):
        caller = Caller(self.node, user)
        self.addCleanup(caller.close)
        return caller.send({"topic": self.topic, "payload": "open", "timeout": 60,
                            "response_topic": self.replies, **fields})

    def device(self, prefix="", **options):
        client = responder(self.far, prefix + self.topic, **options)
        self.addCleanup(client.close)
        return client

    def reply(self, device, command, **options):
        return device.publish(self.replies, command.payload, properties=correlation_of(command),
                              **options)

    def expect(self, call, status, **fields):
        actual, answer = call.result()
        self.assertEqual((actual, {name: answer.get(name) for name in fields}), (status, fields),
                         answer)
        return answer

    def wait_for_calls(self, count):
        def waiting():
            metrics = self.api(f"/nodes/avocet{self.node.number}@{self.node.host}/metrics")
            return metrics["requests.received"] - sum(metrics["requests." + o] for o in OUTCOMES)
        wait_until(lambda: waiting() == count, 30, f"{count} calls wait")

    def queue(self, **policy):
        path = "/shared_groups/%24queue%2F" + self.topic.replace("/", "%2F")
        self.api(path, "PUT", {"declared": True, **policy})
        return path


class Calls:
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster(cls.nodes))
        cls.node, cls.far = cluster.nodes[0], cluster.nodes[-1]
        cls.publisher = make_key(cls.node, "backend", role="publisher")

    def test_each_kind_of_responder_and_reply(self):
        for prefix, default_qos in ("", 0), ("$share/doors/", 0), ("$queue/", 1):
            device = self.device(prefix, qos=default_qos if prefix else 1)
            for fields, retain in ({}, False), ({}, True), ({"qos": 0}, False):
                call = self.ask(self.publisher, **fields)
                command = device.message()
                self.assertEqual(command.qos, fields.get("qos", default_qos))
                self.assertIn(b"\x08" + mqtt.text(self.replies), command.properties)
                self.assertEqual(self.reply(device, command, qos=1, retain=retain).reason, 0)
                self.expect(call, 200, topic=self.replies, payload="open", payload_encoding="plain")
            device.unsubscribe(prefix + self.topic)

    def test_other_messages_are_neither_returned_nor_delivered(self):
        device = self.device()
        call = self.ask(self.publisher)
        command = device.message()
        for data in None, "0" * 32, "-" * 32, "#", "":
            properties = b"" if data is None else b"\x09" + mqtt.text(data)
            for retain in False, True:
                ack = device.publish(self.replies, "private", 1, retain, properties=properties)
                self.assertEqual(ack.reason, 0x10)
        device.publish("elsewhere", "private", properties=correlation_of(command))
        self.expect(self.ask(topic=self.replies, response_topic="other"), 404)
        device.publish("$delayed/1ms/" + self.replies, "time-out", 1)
        wait_until(lambda: self.api("/mqtt/delayed/unmatched")["data"], 30, "the time-out is kept")
        self.reply(device, command)
        self.expect(call, 200, payload="open")

    def test_an_administrator_gets_an_mqtt_3_reply(self):
        device = self.device(version=4)
        for qos, retain in (0, False), (1, True):
            device.publish(self.replies, "old", 1, retain=True)
            call = self.ask(qos=qos)
            device.message()
            self.api("/publish", "POST", {"topic": self.replies, "payload": "of another call",
                                          "properties": {"correlation_data": "1"}})
            device.publish(self.replies, "new", qos, retain)
            self.expect(call, 200, payload="new", properties={})

    def test_a_node_does_not_guess_between_two_calls(self):
        device = self.device()
        calls = [(self.ask(payload=name), device.message(), name) for name in "ab"]
        for call, command, name in calls:
            device.publish(self.replies, "whose?")
            self.reply(device, command)
            self.expect(call, 200, payload=name)

    def test_a_retry_does_not_compete_with_abandoned_calls(self):
        device = self.device(version=4)
        for count in 1, 3:
            for abandoned, _ in [(self.ask(), device.message()) for _ in range(count)]:
                abandoned.close()
            call = self.ask(timeout=20)
            device.message()
            device.publish(self.replies, "on")
            self.expect(call, 200, payload="on")

    def test_no_subscriber(self):
        self.expect(self.ask(qos=1), 404, code="NO_SUBSCRIBERS")
        self.device(qos=1, client_id="asleep", clean=False, expiry=600).disconnect()
        wait_until(lambda: self.ask(timeout="1s").result()[0] == 404, 30, "it is offline")

    def test_a_job_expires_with_its_call(self):
        queue = self.queue(paused=True)
        device = self.device("$queue/", qos=1)
        wait_until(lambda: self.ask(timeout="200ms").result()[0] == 504, 60, "a call times out")
        wait_until(lambda: self.api(queue)["unfinished"] == 0, 30, "the job expires")
        self.api(queue + "/resume", "POST")
        call = self.ask(payload="next")
        self.reply(device, device.message())
        self.expect(call, 200, payload="next")
        self.assertEqual(self.api(queue)["dead_letters_stored"], 0)

    def test_a_stream_records_the_command_and_the_reply(self):
        self.api("/streams", "POST", {"name": "audit", "topic_filter": self.topic + "/#"})
        device, call = self.device(qos=1), self.ask()
        command = device.message()
        self.assertEqual(command.qos, 0)
        self.reply(device, command)
        self.expect(call, 200)
        wait_until(lambda: len(self.api("/stream/audit/messages")["data"]) == 2, 30, "both")


class ClusterTest(Calls, Case):
    nodes = 3

    def test_a_thousand_calls_get_their_own_replies(self):
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
        device = self.device()
        calls = [self.ask(self.publisher, payload=n) for n in range(min(1000, files // 12))]
        commands = [device.message() for _ in calls]
        self.wait_for_calls(len(calls))
        for command in reversed(commands):
            self.reply(device, command)
        for n, call in enumerate(calls):
            self.expect(call, 200, payload=str(n))
        self.wait_for_calls(0)


class NodeTest(Calls, Case):
    nodes = 1

    def check_schema(self, name, value):
        jsonschema.Draft202012Validator({
            "$ref": "#/components/schemas/" + name,
            "components": self.api("/openapi.json")["components"]}).validate(value)

    def test_a_binary_reply_with_properties(self):
        device, call = self.device(), self.ask(properties={"content_type": "text/plain"})
        command = device.message()
        self.assertIn(b"text/plain", command.properties)
        device.publish(self.replies, b"\xff\0", properties=correlation_of(command) + b"\x03" +
                       mqtt.text("image/png") + b"\x26" + mqtt.text("a") + mqtt.text("b"))
        self.check_schema("Reply", self.expect(
            call, 200, payload="/wA=", payload_encoding="base64", properties={
                "correlation_data": correlation_of(command)[3:].decode(),
                "content_type": "image/png", "user_properties": {"a": "b"}}))

    def test_a_reply_in_a_burst(self):
        device, watcher = self.device(version=4), responder(self.node, self.replies)
        self.addCleanup(watcher.close)
        for _ in range(3):
            device.publish(self.replies, "old")
            watcher.message()
        call = self.ask()
        device.message()
        device.send(3 * mqtt.packet(mqtt.PUBLISH, 0, mqtt.text(self.replies) + b"new"))
        self.expect(call, 200, payload="new")

    def test_invalid_calls(self):
        cases = {
            "retain": [True], "delay_s": [5], "cron": ["* * * * *"], "dedup_id": ["1"],
            "delayed_cancel": ["a"], "timeout": [0, -1, 61, "60001ms", "soon"], "payload": [None],
            "topic": [None, "a/#", "$delayed/5/a", "$dedup/1/a", "$queue/a", "$SYS/a"],
            "response_topic": [None, "", "a/+", "#", "$SYS/a", "a\0", "a" * 1025, self.topic],
            "properties": [{"correlation_data": "1"}, {"response_topic": "a"}, 7,
                           {"message_expiry_interval": 0}, {"user_properties": {"dedup-id": "1"}}]}
        for name, values in cases.items():
            for value in values:
                with self.subTest(name, value=value):
                    self.expect(self.ask(**{name: value}), 400)
        for body in None, [], {}, {"request": {"request_id": "1"}}:
            for path in "/request", EMQX:
                self.assertEqual(self.node.api("/api/v5" + path, "POST", body)[0], 400)
        self.assertIn("HTTP 404", ctl(self.node, "request", "a", "", "b" * 1024, code=1).stderr)

    def test_roles_and_tenants(self):
        self.expect(self.ask(make_key(self.node, "viewer", role="viewer")), 403)
        self.api("/tenants/rival", "PUT", {"topics": ["rival/#"]})
        for role in "publisher", "administrator":
            rival = make_key(self.node, role, role=role, tenant="rival")
            self.expect(self.ask(rival, topic="rival/a"), 403)
            self.expect(self.ask(rival, response_topic="rival/b"), 403)
            self.expect(self.ask(rival, topic="rival/a", response_topic="rival/b"), 404)

    def test_the_format_of_emqx(self):
        device, call = self.device(), Caller(self.node, self.publisher)
        self.addCleanup(call.close)
        call.send({"timeout": "1m", "request": {
            "topic": self.topic, "response_topic": self.replies, "request_id": "order-1",
            "payload": "b3Blbg==", "payload_encoding": "base64", "content_type": "a/b"}}, EMQX)
        command = device.message()
        self.assertEqual(command.payload, b"open")
        self.assertIn(b"a/b", command.properties)
        self.assertNotIn(b"order-1", command.properties)
        self.reply(device, command)
        self.check_schema("SyncReply", self.expect(call, 200, code="OK", response={
            "topic": self.replies, "request_id": "order-1", "payload_encoding": "base64",
            "payload": "b3Blbg=="}))

    @tier.deep_only
    def test_a_time_out_names_an_ambiguous_reply(self):
        device = self.device(version=4)
        calls = [(self.ask(timeout=7), device.message())[0] for _ in range(2)]
        device.publish(self.replies, "whose?")
        for call in calls:
            self.assertIn("several calls", self.expect(call, 504)["message"])


class LimitTest(Case):
    def test_limits_a_caller_that_leaves_and_a_node_that_stops(self):
        self.start(options=["admin_max_connections 16"])
        keys = [make_key(self.node, name, role="publisher") for name in "ab"]
        device, calls = self.device(), []
        for key in keys:
            calls += [(self.ask(key), device.message())[0] for _ in range(4)]
            self.expect(self.ask(key), 429, refused=True)
        self.expect(self.ask(), 429, refused=True)
        calls.pop().close()
        self.wait_for_calls(7)
        calls.append(self.ask(payload="admitted"))
        self.assertEqual(device.message().payload, b"admitted")
        self.node.terminate()
        for call in calls:
            self.expect(call, 503, refused=None)


class UnmatchedTest(Case):
    """The responder's node applies a command later than the caller's node has answered it."""

    def setUp(self):
        super().setUp()
        self.start(3, relayed=True)
        self.node, self.far = self.cluster.leader(), self.cluster.followers()[0]

    def test_a_device_subscribes_after_the_404(self):
        device = responder(self.far, "unused")
        self.addCleanup(device.close)
        self.cluster.network.rule(self.node.number, self.far.number, False, 0.2, [network.CONTROL])
        self.expect(self.ask(qos=1), 404)
        device.subscribe(self.topic, 1)
        self.ask(qos=1, payload="next")
        self.assertEqual(device.message().payload, b"next")

    def test_a_device_on_a_node_that_is_declared_down(self):
        device = self.device(qos=0)
        self.far.pause()
        self.addCleanup(self.far.resume)
        wait_until(lambda: self.node.log_count(f"node {self.far.number} is down"), 30, "it is down")
        self.expect(self.ask(qos=1), 404)
        self.far.resume()
        wait_until(lambda: self.ask(payload="next", timeout=1).result()[0] == 504, 60, "it is back")
        self.assertEqual(device.message().payload, b"next")


@tier.deep_only
class FaultTest(Case):
    def test_a_full_queue(self):
        self.start()
        self.queue(max_messages=1, overflow="reject")
        self.api("/publish", "POST", {"topic": self.topic, "payload": "", "qos": 1})
        self.expect(self.ask(), 503, refused=True)

    def test_the_responders_node_lags_behind_the_log(self):
        self.start(3, relayed=True)
        self.node, self.far = self.cluster.leader(), self.cluster.followers()[0]
        self.cluster.network.rule(self.node.number, self.far.number, False, 0.08, [network.CONTROL])
        for prefix in "", "$share/doors/":
            device = self.device(prefix)
            for qos in 0, 0, 0, 1, 1:
                call = self.ask(qos=qos, timeout=20)
                self.reply(device, device.message())
                self.expect(call, 200)
            device.unsubscribe(prefix + self.topic)

    def test_the_reply_enters_at_a_third_node_that_lags(self):
        self.start(3, relayed=True)
        self.node, (self.far, third) = self.cluster.leader(), self.cluster.followers()
        device, sender = self.device(qos=1), responder(third, "unused")
        self.addCleanup(sender.close)
        self.cluster.network.rule(self.node.number, third.number, False, 0.05, [network.CONTROL])
        for qos in 0, 0, 1, 1:
            call = self.ask(qos=qos, timeout=20)
            self.reply(sender, device.message())
            self.expect(call, 200)

    def test_a_call_does_not_wait_until_a_silent_node_is_declared_down(self):
        self.start(3, options=["cluster_election_timeout 5000", "cluster_lease 12000"])
        self.node, (self.far, third) = self.cluster.leader(), self.cluster.followers()
        device = self.device()
        third.pause()
        call = self.ask()
        self.reply(device, device.message())
        self.expect(call, 200)
        self.assertEqual(self.node.log_count(f"node {third.number} is down"), 0)

    def test_a_timeout_that_is_shorter_than_a_commit_is_named(self):
        self.start(3, relayed=True)
        self.device()
        for node in self.cluster.nodes:
            self.cluster.network.delay(node.number, 0.02)
        status, answer = self.ask(timeout="5ms").result()
        self.assertEqual(status, 503)
        self.assertIn("raise timeout", answer["message"])

    def test_a_command_expires_on_a_slow_link(self):
        self.start(3, relayed=True)
        devices = self.device(), self.device("$share/doors/")
        self.cluster.network.rule(self.node.number, self.far.number, False, 0.6, [network.MESH])
        wait_until(lambda: self.ask(timeout="200ms").result()[0] == 504, 60, "a call times out")
        self.ask(payload="next")
        self.assertEqual([device.message().payload for device in devices], [b"next"] * 2)

    def test_without_a_quorum_nothing_is_sent_later(self):
        self.start(3)
        self.queue()
        for node in self.cluster.nodes[1:]:
            node.pause()
        for _ in range(2):  # with a lease, and without
            answer = self.expect(self.ask(), 503, refused=True)
            self.assertNotIn("may still be published", answer["message"])
        for node in self.cluster.nodes[1:]:
            node.resume()
        for node in self.cluster.nodes:
            node.wait_serving()
        call, device = self.ask(payload="next"), self.device("$queue/", qos=1)
        self.reply(device, device.message())
        self.expect(call, 200, payload="next")

    def test_a_node_that_is_declared_down_ends_its_calls(self):
        self.start(3)
        device, call = self.device(), self.ask()
        device.message()
        self.node.pause()
        wait_until(lambda: self.far.log_count("node 1 is down"), 30, "it is declared down")
        self.node.resume()
        self.expect(call, 503, refused=None)

    def check_statuses_at_a_kill(self, victim):
        key = make_key(self.node, "backend", role="publisher")
        device, calls, received = self.device(), [], []

        def serve(seconds):
            while self.far.alive() and (command := device.message(seconds)):
                received.append(int(command.payload))
                self.reply(device, command)

        for n in range(300):
            calls.append(self.ask(key, payload=n, qos=n % 2, timeout=1 + n % 3))
            if n == 50:
                victim.kill()
            time.sleep(0.015)
            serve(0.001)
        serve(3)
        self.assertEqual(len(received), len(set(received)))
        for n, call in enumerate(calls):
            status, answer = call.result()
            self.assertIn(status, (200, 404, 503, 504))
            if status == 200:
                self.assertEqual(answer["payload"], str(n))
            elif status == 404 or answer.get("refused"):
                self.assertNotIn(n, received)
        self.wait_for_calls(0)
        return device

    def test_the_leader_is_killed(self):
        self.start(3)
        self.node, self.far = self.cluster.followers()
        device = self.check_statuses_at_a_kill(self.cluster.leader())
        call = self.ask()
        self.reply(device, device.message())
        self.expect(call, 200)

    def test_the_responders_node_is_killed(self):
        self.start(3)
        self.check_statuses_at_a_kill(self.far)
        wait_until(lambda: self.ask(timeout=1).result()[0] == 404, 30, "the device is gone")

    def test_the_callers_node_is_killed_and_restarts(self):
        self.start(3)
        device, call = self.device(), self.ask()
        command = device.message()
        self.node.wait_for_checkpoint()
        self.node.kill()
        self.assertRaises(ConnectionError, call.result)
        self.node.start()
        self.node.wait_serving()
        wait_until(lambda: self.reply(device, command, qos=1).reason == 0x10, 30, "it is forgotten")
        call = self.ask()
        self.reply(device, device.message())
        self.expect(call, 200)


if __name__ == "__main__":
    unittest.main()
