"""Delays, properties, hooks, codecs and credentials, and the recipes of docs/guides/clients.md."""
import base64
import hmac
import json
import pathlib
import re
import shlex
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from ctl import ctl
from testlib import libraries
from testlib.library_case import ASYNCIO, BAD_ARGUMENT, NODE, PYTHON, LibraryCase, wait_until

TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
SECRET = b"s" * 32


def token(lifetime_s):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    parts = {"alg": "HS256"}, {"exp": int(time.time() + lifetime_s)}
    signed = b".".join(encode(json.dumps(part).encode()) for part in parts)
    return signed + b"." + encode(hmac.digest(SECRET, signed, "sha256"))


class Features:
    def test_properties_reach_the_hook_the_handler_and_the_result(self):
        client, topic, results = self.connect(around=True), self.topic, self.topic + "/results"
        client.call("work", [topic, results])
        sent = {"traceparent": TRACE, "customer": 7, "tracestate": "", "job-kind": "é"}
        steps = [[["context"], ["complete", results]]]
        began = time.monotonic()
        client.call("enqueue", topic, steps, properties=sent, delay="500ms")
        client.expect(began=topic)
        self.assertGreater(time.monotonic() - began, 0.49)
        client.call("enqueue", topic, steps, properties=sent)
        client.call("schedule", "fires", topic, steps, properties=sent, delay="1ms")
        client.call("schedule", "paid", topic, steps, delay="1h")
        client.call("settle", "paid", topic, steps, properties=sent, dedup_id="payment")
        client.expect(4, ended=topic, results=[TRACE, True])
        client.expect(8, properties=sent | {"customer": "7"})
        client.expect(8, hook="returned")
        client.call("enqueue", topic, [[["fail", "the hook only logs this"]]])
        client.expect(hook="the hook only logs this")
        self.wait_for_group(dead_letters=1)
        self.group(max_deliveries=1)
        client.call("enqueue", topic, [], properties={"forget": "to run the handler"})
        self.wait_for_group(dead_letters=2)

    def test_fair_keys_and_priorities(self):
        client, bulk, urgent = self.connect(), self.topic, self.topic + "/urgent"
        self.group(fair=True, key="customer")
        self.group(topic=urgent, priority=2)
        client.call("work", [bulk, urgent])
        client.call("enqueue", bulk, [[["wait"]]], properties={"customer": "large"})
        client.expect(began=bulk)
        for topic, customer, count in (bulk, "large", 40), (bulk, "small", 1), (urgent, "vip", 8):
            # The node reserves the next urgent job meanwhile. Without one, it sends a bulk job.
            steps = [[["block", 200]]] if topic == urgent else []
            for call in [client.send("enqueue", topic, steps, properties={"customer": customer})
                         for _ in range(count)]:
                client.expect(id=call, value="accepted")
        client.call("release")
        client.expect(50, attempt=1)
        order = [event["properties"]["customer"] for event in client.seen(attempt=1)]
        self.assertEqual(order[:13].count("vip"), 8, order)
        self.assertIn("small", order[:16], order)

    def test_a_codec_of_the_application_and_a_job_without_a_broker(self):
        client, results = self.connect(encode=True), self.topic + "/results"
        self.assertEqual(client.call("unit_test", "a", [[], [["complete", "b"]]], attempt=2,
                                     properties={"k": "v"}), ["b", [], {"k": "v"}])
        client.call("work", [self.topic, results])
        mqtt.Client(self.node.mqtt).publish(self.topic, "[]", qos=1)
        client.call("enqueue", self.topic, [[["complete", results]]])
        client.expect(ended=results)
        self.wait_for_group(dead_letters_stored=1)
        self.assertIn("cannot be decoded", self.group("/dead_letters")["data"][0]["error"])

    def test_the_usual_types_are_encoded_and_a_long_is_read_exactly(self):
        client, reader = self.connect(), mqtt.Client(self.node.mqtt)
        reader.subscribe(f"$queue/{self.topic}/typed", qos=1)
        client.call("enqueue_typed", self.topic + "/typed")
        self.assertEqual(json.loads(reader.message().payload), {"id": 2 ** 53 + 1, **self.typed})
        values = [2 ** 53 - 1, 2 ** 53 + 1, -2 ** 63, f'\\" {2 ** 60}', 0.1234567890123456]
        payload = json.dumps([[["text", value] for value in values]])
        client.call("work", self.topic)
        reader.publish(self.topic, payload, qos=1)
        self.assertEqual(client.expect(ended=self.topic)["results"], list(map(str, values)))
        self.assertEqual(client.errors(), "")

    def test_a_cancelled_cron_schedule_can_be_set_again(self):
        call = self.connect().call
        for _ in range(2):
            self.assertEqual(call("schedule", "cron", self.topic, [], cron="@yearly"), "accepted")
            self.assertEqual(call("cancel", "cron", self.topic), "cancelled")

    def require_tokens(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "secret").write_bytes(SECRET)
        self.node, = self.enterContext(harness.Cluster(1, options=[
            "plugin jwt", f"plugin_opt_key HS256 {folder}/secret", "plugin_opt_acl_claim none",
            "plugin_opt_check_subject false",
        ])).nodes
        return self.driver(), folder / "token", libraries.urls(self.node)

    @tier.deep_only
    def test_an_expired_token_is_replaced(self):
        client, file, urls = self.require_tokens()
        self.assert_error(client.answer("connect", urls, credentials=str(file), username="shop"),
                          BAD_ARGUMENT, "credentials")
        file.write_bytes(token(-60))
        self.assert_error(client.answer("connect", urls, credentials=str(file)), "RefusedError")
        file.write_bytes(token(10))
        client.call("connect", urls, credentials=str(file))
        client.call("work", self.topic)
        file.unlink()  # the identity provider is down when the token expires
        wait_until(lambda: "credentials callback failed" in client.errors(), "the report")
        file.write_bytes(token(600))
        client.call("enqueue", self.topic, [])
        client.expect(ended=self.topic)

    @tier.deep_only
    def test_a_running_job_outlasts_its_token(self):
        def members():
            return {member["clientid"] for member in self.group()["members"]} - {"", None}

        client, file, urls = self.require_tokens()
        file.write_bytes(token(20))
        client.call("connect", urls, credentials=str(file))
        client.call("work", self.topic)
        client.call("enqueue", self.topic, [[["wait"]]])
        client.expect(began=self.topic)
        first = members()
        file.write_bytes(token(600))
        wait_until(lambda: members() - first, "the worker is back")
        client.call("release")
        self.wait_for_group(unfinished=0)
        self.assertEqual(len(client.seen(began=self.topic)), 1)

    @tier.deep_only
    def test_debouncing(self):
        client = self.connect()
        client.call("work", self.topic)
        for burst in 1, 2:
            for edit in range(4):
                client.call("schedule", "index", self.topic, [], delay="2s", reuse=True,
                            properties={"edit": edit})
                time.sleep(0.7)
            client.expect(burst, properties={"edit": "3"})
        self.assertEqual(len(client.seen(began=self.topic)), 2)

    @tier.deep_only
    def test_a_cron_job_does_not_overlap_itself(self):
        guide = (libraries.ROOT / "docs/guides/clients.md").read_text()
        ctl(self.node, *shlex.split(re.search(r"avocetctl (.*\$queue/reports.*)", guide)[1]))
        self.topic, client = "reports", self.connect()
        for _ in range(2):  # as two copies of a program do
            client.call("work", self.topic, concurrency=4)
            client.call("schedule", "report", self.topic, [[["wait"]]], cron="@yearly")
        for firing in range(1, 4):
            row, = self.node.api("/api/v5/mqtt/delayed/messages?topic=reports")[1]["data"]
            ctl(self.node, "delayed", "move", row["msgid"], "+1s")
            self.wait_for_group(unfinished=firing)
        self.assertEqual(len(client.seen(began=self.topic)), 1)
        client.call("release")
        client.expect(3, ended=self.topic)
        starts = ["began" in event for event in client.events if "id" not in event]
        self.assertEqual(starts, [True, False] * 3)


class NodeTest(Features, LibraryCase):
    library = NODE
    typed = {"at": "1970-01-01T00:00:00.000Z"}


class PythonTest(Features, LibraryCase):
    library = PYTHON
    typed = {"at": "1970-01-01T00:00:00+00:00", "price": "0.10",
             "token": "00000000-0000-0000-0000-000000000001"}


@tier.deep_only
class AsyncioTest(PythonTest):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
