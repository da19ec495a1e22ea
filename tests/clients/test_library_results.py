"""complete() with keep, progress() and result(). driver.py explains the data of the jobs."""
import base64
import json
import pathlib
import re
import subprocess
import tempfile
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from testlib import libraries
from testlib.library_case import ASYNCIO, BAD_ARGUMENT, NODE, PYTHON, LibraryCase, wait_until


def keep(topic, duration="1h", step="keep", **data):
    """Without `data`, the payload is empty."""
    return [step, {"topic": topic, "keep": duration, **data}]


def progress(topic, duration="1h", **data):
    return keep(topic, duration, "progress", **data)


class Basics:
    def start(self, *options, **client_options):
        if options:
            self.node, = self.enterContext(harness.Cluster(1, options=options)).nodes
        self.client, self.result = self.connect(**client_options), self.topic + "/result"
        self.client.call("work", self.topic)

    def run_job(self, *steps, **options):
        count = len(self.client.seen(ended=self.topic))
        self.client.call("enqueue", self.topic, [steps], **options)
        return self.client.expect(count + 1, ended=self.topic)["results"]

    def read(self, topic=None, **options):
        found = self.client.call("result", topic or self.result, **options)
        return found and found["data"]

    def publish(self, topic, payload, **options):
        writer = mqtt.Client(self.node.mqtt, version=5, timeout=60)
        self.addCleanup(writer.close)
        writer.publish(topic, payload, **{"qos": 1, "retain": True, **options})

    def readers(self):
        """The client id of each subscription to a result."""
        rows = self.node.api("/api/v5/subscriptions?limit=10000")[1]["data"]
        return [row["clientid"] for row in rows if row["topic"].startswith(self.result)]

    def wait_for_readers(self, count):
        wait_until(lambda: len(self.readers()) == count, f"{count} subscriptions")

    def assert_failed_with(self, *texts):
        self.wait_for_group(dead_letters_stored=len(texts), unfinished=0)
        errors = [letter["error"] for letter in self.group("/dead_letters")["data"]]
        for text in texts:
            self.assertTrue(any(text in error for error in errors), (text, errors))

    def test_a_later_reader_gets_a_kept_result(self):
        self.start("retain_available true")
        self.assertIsNone(self.read())
        self.assertEqual(self.run_job(keep(self.result, data={"pages": 3}), properties={"a": "b"}),
                         [True])
        for client in self.client, self.client, self.connect():
            self.assertEqual(client.call("result", self.result), {
                "topic": self.result, "data": {"pages": 3}, "payload": '{"pages":3}',
                "properties": {"a": "b"}})
        self.wait_for_group(unfinished=0)
        self.wait_for_readers(0)
        _, stored = self.node.api(
            "/api/v5/mqtt/retainer/message/" + urllib.parse.quote(self.result, safe=""))
        self.assertEqual(json.loads(base64.b64decode(stored["payload"])), {"pages": 3})
        unreceived = "/api/v5/mqtt/delayed/unmatched"
        self.assertEqual(self.node.api(unreceived)[1]["data"], [])
        self.run_job(["complete", self.result])  # without keep, it is a dead letter
        self.assertEqual(len(self.node.api(unreceived)[1]["data"]), 1)
        self.assertEqual(self.client.errors(), "")

    def test_progress_does_not_replace_the_result_of_a_complete_job(self):
        self.start()
        self.assertEqual(
            self.run_job(progress(self.result, data="half"), keep(self.result, data="done"),
                         progress(self.result, data="stale")), [True, True, False])
        self.assertEqual(self.read(), "done")

    def test_a_call_waits_for_the_result_or_returns_nothing(self):
        self.start()
        calls = [self.client.send("result", self.result, wait="1h") for _ in range(3)]
        self.wait_for_readers(1)
        began = time.monotonic()
        self.assertIsNone(self.read(wait="300ms"))  # the others keep their subscription
        self.assertGreater(time.monotonic() - began, 0.29)
        self.publish(self.result, "")  # a deletion is not a result
        self.assertIsNone(self.read())
        self.run_job(keep(self.result, data=7))
        self.assertEqual([self.client.expect(id=call)["value"]["data"] for call in calls], [7] * 3)
        self.wait_for_readers(0)


class Results(Basics):
    @tier.deep_only
    def test_a_wait_does_not_end_with_nothing_on_a_silent_node(self):
        self.result, self.client = self.topic, self.connect(proxy := self.proxy())
        call = self.client.send("result", self.result, wait="5s")
        self.wait_for_readers(1)
        time.sleep(0.3)  # for the SUBACK
        proxy.muted = True
        self.publish(self.result, "1")
        time.sleep(5)
        proxy.cut()
        self.assertEqual(self.client.expect(id=call)["value"]["data"], 1)

    def test_a_result_is_kept_only_on_request_and_for_its_time(self):
        self.start()
        self.group(topic=self.result, declared=True)
        self.run_job(["complete", self.result])
        self.assertIsNone(self.read())
        began = time.monotonic()
        self.run_job(keep(self.result, "1001ms", data=1))
        wait_until(lambda: self.read() is None, "the expiry")
        self.assertGreater(time.monotonic() - began, 1.001)

    def test_mistakes_are_refused(self):
        self.start()
        for topic in "a/+", "#", "$queue/a", "":
            self.assert_error(self.client.answer("result", topic), BAD_ARGUMENT, "topic")
        for wait in -1, "25h":
            self.assert_error(self.client.answer("result", "a", wait=wait), BAD_ARGUMENT, "wait")
        self.group(max_deliveries=1)
        for step in keep(self.result), keep(self.result, "999ms", data=1):
            self.client.call("enqueue", self.topic, [[step]])
        self.assert_failed_with("must not be empty", "keep in milliseconds")
        self.assertIsNone(self.read())
        self.publish(self.result, "not JSON")
        self.assert_error(self.client.answer("result", self.result), "AvocetError", "be decoded")

    def test_progress_neither_completes_nor_fails_the_job(self):
        self.start()
        self.client.call("enqueue", self.topic, [[
            progress(self.result, data=1), progress(self.result, data=2), progress(self.result),
            progress(self.result, "1ms", data=3), progress("a/#", data=3),
            progress("a/" * 150, data=3), ["wait"]]])
        wait_until(lambda: self.read() == 2, "the progress")
        self.wait_for_group(unfinished=1)
        self.client.call("release")
        self.assertEqual(self.client.expect(ended=self.topic)["results"][:6],
                         [True] * 2 + [False] * 4)
        self.wait_for_group(unfinished=0, dead_letters=0)
        self.assertEqual((self.read(), self.client.seen(attempt=2)), (2, []))
        wait_until(lambda: self.client.errors().count("cannot keep the progress") == 1, "a warning")

    def check_limit(self, option, reason):
        self.start(option)
        self.group(max_deliveries=1)
        self.run_job(progress("other", data="x" * 500))
        self.assertEqual(self.run_job(progress(self.result, data="x" * 500)), [False])
        self.client.call("enqueue", self.topic, [[keep(self.result, data="x" * 500)]])
        if reason:
            self.assert_failed_with(reason)
        else:
            wait_until(lambda: "waits for space" in self.client.errors(), "a warning")
        self.assertIsNone(self.read())
        self.assertNotRegex(self.client.errors(), r"no connection|127\.0\.0\.1")

    def check_wait(self, option):
        self.check_limit(option, None)
        self.publish("other", "", retain=True)
        self.wait_for_group(unfinished=0, dead_letters=0)
        self.assertEqual((self.read(), self.client.seen(attempt=2)), ("x" * 500, []))

    def test_at_the_limit_of_retained_messages_the_result_waits(self):
        self.check_wait("max_retained_messages 1")

    @tier.deep_only
    def test_at_the_limit_of_retained_bytes_the_result_waits(self):
        self.check_wait("max_retained_bytes 1000")

    def test_without_retained_messages_the_job_is_not_completed(self):
        self.check_limit("retain_available false", "retain_available")

    def test_a_denied_result_is_an_error(self):
        acl = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "acl")
        acl.write_text("topic readwrite #\ntopic deny secret\n")
        self.start(f"acl_file {acl}")
        answer = self.client.answer("result", "secret")
        self.assert_error(answer, "RefusedError", "secret")
        self.assertEqual(answer["code"], 0x87)

    def test_a_refused_subscription_is_an_error(self):
        self.start("max_subscriptions 1")
        waiting = self.client.send("result", self.result, wait="1h")
        self.wait_for_readers(1)
        answer = self.client.answer("result", "second")
        self.assert_error(answer, "RefusedError", "second")
        self.assertEqual(answer["code"], 0x97)
        self.client.call("close")  # does not wait for an hour
        self.assert_error(self.client.expect(id=waiting), "UnavailableError", "closed")
        self.assert_error(self.client.answer("result", "a"), "UnavailableError", "closed")
        self.wait_for_readers(0)
        self.client.process.stdin.close()
        self.assertEqual(self.client.process.wait(60), 0)

    @tier.deep_only
    def test_a_refused_login_is_an_error_and_is_tried_again(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["mosquitto_passwd", "-b", "-c", folder / "passwd", "shop", "right"],
                       check=True)
        (token := folder / "token").write_text("right")
        self.start(f"password_file {folder}/passwd", credentials=str(token))
        token.write_text("wrong")
        self.assert_error(self.client.answer("result", "a", wait="1h"), "RefusedError", "login")
        token.write_text("right")
        self.assertIsNone(self.read())

    def test_without_a_node_the_answer_is_an_error_and_later_calls_work(self):
        self.result = self.topic
        self.client = self.connect(proxy := self.proxy(), timeout="2s", background=True)
        for _ in "before its first connection", "after it":
            proxy.refusing = True
            proxy.cut()
            self.assert_error(self.client.answer("result", self.result, wait="10ms"),
                              "UnavailableError", self.result)
            proxy.refusing = False
            wait_until(lambda: "error" not in self.client.answer("result", self.result), "a node")

    @tier.deep_only
    def test_a_node_without_a_quorum_is_left(self):
        cluster = self.enterContext(harness.Cluster(3, relayed=True))
        victim, self.node, _ = cluster.nodes
        self.result = self.topic
        self.client = self.connect(proxy := self.proxy(victim), timeout="60s")
        self.assertIsNone(self.read())
        cluster.network.isolate(victim.number)
        self.publish(self.result, "1")
        call = self.client.send("result", self.result)
        time.sleep(5)
        proxy.node = self.node
        self.assertEqual(self.client.expect(id=call)["value"]["data"], 1)

    def test_large_results_exceed_the_output_buffer_together(self):
        self.start("max_output_bytes 64KiB")
        self.publish(self.result, json.dumps(large := "x" * 200_000))
        self.assertTrue(self.client.call("results", [self.result] * 40) == [large] * 40)

    def test_live_messages_are_acknowledged_but_jobs_of_a_plugin_are_not(self):
        self.node, = self.enterContext(harness.Cluster(1, options=[
            "max_inflight_messages 4", "plugin auto-subscribe",
            "plugin_opt_topic $queue/foreign qos=1"])).nodes
        self.client, self.result = self.connect(), "result"
        writer = mqtt.Client(self.node.mqtt)
        for number in range(6):
            call = self.client.send("result", topic := f"{self.result}/{number}", wait="1h")
            self.wait_for_readers(1)
            if number == 0:  # one for each connection
                self.wait_for_group("foreign", member_count=3)
                for _ in range(3):
                    writer.publish("foreign", "1", qos=1)
            writer.publish(topic, "1", qos=1, retain=True)
            self.client.expect(id=call)
            self.wait_for_readers(0)
        self.wait_for_group("foreign", unfinished=3)

    def test_1000_calls_get_their_own_values_while_their_node_is_killed(self):
        cluster = self.enterContext(harness.Cluster(3))
        victim, self.node = cluster.leader(), cluster.followers()[0]
        self.group(topic="other", declared=True)
        self.result = self.topic + "/result/"
        topics = [self.result + str(number) for number in range(1000)]
        reader = self.connect(proxy := self.proxy(victim), timeout="60s")
        call = reader.send("results", topics, wait="10m")
        survivor, self.node = self.node, victim
        self.wait_for_readers(1000)
        reader.call("enqueue", "other", 1)
        rows = victim.api("/api/v5/clients")[1]["data"]
        self.assertIn(0, [row["subscriptions_cnt"] for row in rows
                          if row["clientid"] not in self.readers()])  # enqueue() has its own
        self.node = proxy.node = survivor
        worker = self.connect(*cluster.followers())
        worker.call("work", self.topic, concurrency=4)
        for number, topic in enumerate(topics):
            if number == 500:
                worker.expect(100, ended=self.topic)
                victim.kill()
            worker.send("enqueue", self.topic, [[keep(topic, data=number)]] * 3)
        self.assertEqual(reader.call("enqueue", "other", 2), "accepted")
        self.assertEqual(reader.expect(id=call).get("value"), list(range(1000)))
        self.assertEqual(reader.call("results", topics), list(range(1000)))
        self.wait_for_readers(0)
        self.wait_for_group(unfinished=0, dead_letters=0)


class GuideTest(LibraryCase):
    def test_the_examples(self):
        guide = (libraries.ROOT / "docs/guides/results.md").read_text()
        first, = re.findall(r"```python\n(.*?)```", guide, re.S)
        program = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "guide.py")
        program.write_text("\n".join([
            "from avocet_client import Client, JobFailedError, PermanentError",
            f"avocet = Client({libraries.urls(self.node)})",
            "def render(report, page):",
            "    if report == 0: raise PermanentError('empty')",
            first.replace("10s", "60s"),
            "print(avocet.result('progress/reports/42').data)",
            first[first.index("avocet.enqueue"):].replace("10s", "60s").replace(", 42", ", 0"),
            "avocet.close()"]))
        with libraries.start(program, stderr=subprocess.DEVNULL) as process:
            self.assertEqual(process.stdout.read().splitlines(),
                             ["{'pages': 3}", "{'page': 3}", "rejected PermanentError: empty"])
        self.wait_for_group("reports", dead_letters_stored=1, unfinished=0)


@tier.deep_only
class MemoryTest(LibraryCase):
    def check_pending_calls(self, library, bytes_per_call):
        def peak_bytes():
            status = pathlib.Path(f"/proc/{client.process.pid}/status").read_text()
            return 1024 * int(re.search(r"VmHWM:\s*(\d+)", status)[1])

        self.library, count = library, 45_000
        client = self.connect()
        before = peak_bytes()
        client.send("results", [f"results/{self.topic}/{n}" for n in range(count)], wait="1h")
        wait_until(lambda: self.node.api(
            f"/api/v5/subscriptions?topic=results/{self.topic}/{count - 1}")[1]["data"],
            "the last call waits")
        self.assertLess((peak_bytes() - before) / count, bytes_per_call)

    def test_pending_calls_of_node(self):
        self.check_pending_calls(NODE, 3500)

    def test_pending_calls_of_python(self):
        self.check_pending_calls(ASYNCIO, 3000)


class NodeTest(Results, LibraryCase):
    library = NODE


@tier.deep_only
class PythonTest(Results, LibraryCase):
    library = PYTHON


class AsyncioTest(Results, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
