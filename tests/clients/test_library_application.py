"""The application's code inside the libraries: log handlers, contexts and retries in code.

driver.py explains the data of the jobs."""
import datetime
import json
import re
import shlex
import socket
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from testlib.library_case import ASYNCIO, BAD_ARGUMENT, NODE, PYTHON, LibraryCase, wait_until

CIRCUMSTANCES, THROW = ["circumstances"], ["throw", "no"]
LIMIT = "job-max-deliveries"
DEADLINE = "AvocetError: the worker has reached the deadline of its stop"


class Application:
    def worker(self, log=("record",), around=False, **options):
        client = self.connect(**{"around": True} if around else {})
        client.call("log", *log)
        client.call("worker", self.topic, **options)
        client.call("ready")
        return client

    def enqueue(self, client, *attempts, **options):
        client.call("enqueue", self.topic, attempts, **options)

    def logged(self, client, text):
        def matching():
            return [event for event in client.events if text in event.get("logged", "")]
        wait_until(matching, f"'{text}' is logged")
        return matching()

    def letters(self, count):
        self.wait_for_group(dead_letters_stored=count)
        return sorted(f"{row['reason']} {row['error']}".replace("Exception", "Error")
                      for row in self.group("/dead_letters")["data"])

    def retry_delays_s(self, count):
        def due_times():
            return [row["retry_at"] for row in self.group("/messages")["data"]
                    if row.get("retry_at")]
        wait_until(lambda: len(due_times()) == count, "the jobs wait for their retries")
        return sorted(datetime.datetime.fromisoformat(at).timestamp() - time.time()
                      for at in due_times())

    def check_the_worker_goes_on(self, *log, **options):
        client, count = self.worker(log, **options), 3
        for _ in range(count):
            self.enqueue(client, [["fail", "no"]])
        self.enqueue(client)
        client.expect(ended=self.topic)
        self.wait_for_group(dead_letters=count, unfinished=0)
        client.call("schedule", self.topic, self.topic, [], delay="1h")
        client.call("cancel", self.topic, self.topic)
        self.assertEqual(client.call("schedule", self.topic, self.topic, [], delay="1h"),
                         "duplicate")
        self.assertEqual(client.call("status")["state"], "working")
        return client

    def test_a_log_handler_that_fails_stops_nothing(self):
        for action in "raise", "exit":
            self.topic += "x"
            client = self.check_the_worker_goes_on(action, around=action == "exit")
            self.logged(client, "was not set")
            wait_until(lambda c=client: c.errors().count("the log is full") >= 4, "it is printed")

    def test_a_log_handler_that_blocks_stops_nothing(self):
        client = self.check_the_worker_goes_on("block", around=True)
        client.call("stop")
        client.call("release")
        self.logged(client, "was not set")
        self.assertEqual(len(self.logged(client, "failed")), 3)

    def test_a_log_handler_can_call_the_client(self):
        self.group(topic=(alerts := self.topic + "/alerts"), declared=True)
        self.check_the_worker_goes_on("enqueue", alerts)
        self.wait_for_group(alerts, depth=4)

    @tier.deep_only
    def test_close_lets_a_log_that_is_behind_call_the_client(self):
        self.group(topic=(alerts := self.topic + "/alerts"), declared=True)
        client, count = self.connect(self.proxy(delay_s=0.1)), 16
        client.call("log", "enqueue", alerts)
        client.call("work", self.topic, concurrency=count)
        for _ in range(count):
            client.send("enqueue", self.topic, [[["fail", "no"]]])
        client.expect(count, began=self.topic)
        client.call("close")
        self.assertEqual(self.group(topic=alerts)["depth"], count)

    @tier.deep_only
    def test_close_does_not_wait_for_a_blocked_log_beyond_its_deadline(self):
        client = self.worker(["block"], around=True, stop_timeout="100ms")
        client.call("enqueue_many", self.topic + "/none", 1)
        began = time.monotonic()
        client.call("close")
        self.assertLess(time.monotonic() - began, 2.5)

    @tier.deep_only
    def test_a_log_handler_gets_no_warning_about_its_own_call_for_many(self):
        client = self.worker(["enqueue_many", self.topic + "/none"])
        for count in 1, 2:
            client.call("enqueue_many", self.topic + "/none", 1)
            time.sleep(1)
            self.assertEqual(len(self.logged(client, "1 of 1 items")), count)

    @tier.deep_only
    def test_the_buffer_of_a_blocked_log_is_bounded(self):
        client, count = self.worker(["block"]), 17_000
        client.call("schedule_many", self.topic, count)
        self.assertEqual(client.call("schedule_many", self.topic, 0), [])
        ctl(self.node, "delayed", "cancel", "--topic", self.topic, "--yes")
        self.assertEqual(client.call("schedule_many", self.topic, count), [["duplicate", count]])
        client.call("release")
        dropped = int(re.search(r"\d+", self.logged(client, "too slow")[0]["logged"])[0])
        self.assertEqual(len(self.logged(client, "was not set")) + dropped, count)

    def test_a_failure_of_the_library_is_shown_and_ends_run(self):
        client = self.worker()
        self.enqueue(client)
        client.expect(ended=self.topic)
        self.wait_for_group(unfinished=0)
        client.call("break")
        running = client.send("run")
        self.node.api("/api/v5/publish", "POST", {"topic": self.topic, "qos": 1, "payload": "[]"})
        self.assert_error(client.expect(id=running), "AvocetError", "division by zero")
        for call, state in ("status", "stopped"), ("client_status", "failed"):
            status = client.call(call)
            self.assertEqual(status["state"], state)
            self.assertIn("division by zero", status["problem"])
        self.assert_error(client.answer("enqueue", self.topic, []), "UnavailableError", "failed")
        client.call("close")
        client.process.stdin.close()
        self.assertEqual(client.process.wait(60), 0)
        self.wait_for_group(unfinished=1)

    @tier.deep_only
    def test_run_finishes_the_running_job_after_sigterm(self):
        client = self.worker()
        client.send("run")
        time.sleep(2)  # it has no sign of its start
        self.node.api("/api/v5/publish", "POST",
                      {"topic": self.topic, "qos": 1, "payload": '[[["block", 2000]]]'})
        client.expect(began=self.topic)
        client.process.terminate()
        client.expect(ended=self.topic)
        self.wait_for_group(unfinished=0, member_count=0)

    def test_a_report_names_its_job_and_has_the_context_of_the_hook(self):
        self.group(max_deliveries=2, retry_min_s=0)
        client = self.worker(around=True, concurrency=2, time_limit="2s")
        self.enqueue(client, [["retry", 0]], [["caused", "no route"]],
                     properties={"traceparent": "first"})
        self.enqueue(client, [["wait"]], properties={"traceparent": "second"})
        self.assertRegex(self.letters(1)[0],
                         r"^rejected PermanentError: no payment; caused by \w*Error: no route$")
        client.expect(ended=self.topic)
        errors = {event["context"]: event["logged"] for event in client.seen(is_error=True)}
        self.assertEqual((errors.keys(), len(client.seen(is_error=True))), ({"first", "second"}, 2))
        for context, attempt in ("first", 2), ("second", 1):
            for part in rf"attempt[ =]{attempt}", self.topic, r"(id='?|job )\d+":
                self.assertRegex(errors[context], part)

    def test_a_job_knows_its_due_time(self):
        client = self.worker(attempts=1)
        self.enqueue(client, [CIRCUMSTANCES])
        client.expect(results=[[True, None]])
        client.call("schedule", self.topic, self.topic, [[CIRCUMSTANCES]], delay="300ms")
        due = client.expect(2, ended=self.topic)["results"][0][1]
        self.assertAlmostEqual(due / 1000, time.time(), delta=30)

    def check_last_attempts(self, *expected, **options):
        """A publisher's property of the same name must not count, and is shown."""
        client = self.worker(**options)
        attempts = [[["print_last"], ["retry", 0]]] * len(expected)
        mqtt.Client(self.node.mqtt, version=5).publish(
            self.topic, json.dumps(attempts), qos=1,
            properties=b"".join(b"\x26" + mqtt.text(LIMIT) + mqtt.text(value) for value in "x1"))
        client.expect(attempt=len(expected), properties={LIMIT: "1"})
        client.call("stop")
        self.assertEqual(tuple(event["is_last"] for event in client.events if "is_last" in event),
                         expected)
        return client

    def test_the_name_of_the_limit_is_free_for_the_application(self):
        client = self.worker()
        cases = {}, {LIMIT: "1"}, {LIMIT: ""}, {LIMIT: "many", "7": "a"}
        for count, properties in enumerate(cases, 1):
            self.enqueue(client, [CIRCUMSTANCES], properties=properties)
            self.assertEqual(client.expect(count, began=self.topic)["properties"], properties)
        client.expect(len(cases), results=[[False, None]])
        mqtt.Client(self.node.mqtt, version=5).publish(
            self.topic, "[]", qos=0, properties=b"\x26" + mqtt.text(LIMIT) + mqtt.text("last"))
        client.expect(began=self.topic, properties={LIMIT: "last"})

    def test_a_lower_limit_of_the_group_wins_with_one_warning(self):
        self.group(max_deliveries=2)
        warning, = self.logged(self.check_last_attempts(False, True, attempts=3), "instead of")
        self.wait_for_group(dead_letters=1)
        ctl(self.node, *shlex.split(warning["logged"].partition("avocetctl")[2]))
        client = self.check_last_attempts(False, False, True, attempts=3)
        self.assertNotIn("instead of", str(client.events))

    @tier.deep_only
    def test_the_last_attempt_without_a_limit(self):
        self.group(max_deliveries=0)
        self.check_last_attempts(False, False)

    def test_attempts_end_a_job_before_the_limit_of_its_group(self):
        client = self.worker(attempts=3, backoff=["1ms", "2ms"])
        self.enqueue(client, [THROW], [THROW], [THROW], [])
        self.enqueue(client, *[[["retry", 0]]] * 4)
        self.enqueue(client, [THROW], [THROW], [CIRCUMSTANCES])
        self.assertIn("rejected RetryError: later", self.letters(2))
        client.expect(results=[[True, None]])
        self.assertEqual(client.seen(attempt=4), [])
        self.assertEqual(len(client.seen(is_error=True)), 6)  # with the last RetryError
        for text, options in (("attempts", {"attempts": 0}), ("backoff", {"backoff": []}),
                              ("backoff", {"backoff": ["1s", "25h"]})):
            self.assert_error(client.answer("work", self.topic, **options), BAD_ARGUMENT, text)

    @tier.deep_only
    def test_a_crash_uses_one_of_the_attempts(self):
        client = self.worker(attempts=1)
        self.enqueue(client, [["wait"]])
        client.expect(began=self.topic)
        client.process.kill()
        heir = self.worker(attempts=1)
        self.assertEqual(self.letters(1), ["rejected AvocetError: the job has used its 1 attempts"])
        self.assertEqual(heir.seen(began=self.topic), [])

    def test_the_backoff_has_jitter_and_gives_way_to_a_retry_error(self):
        client = self.worker(backoff=["1ms", "10h"], concurrency=4)
        for _ in range(8):
            self.enqueue(client, [THROW], [THROW])
        self.enqueue(client, [["retry", "1h"]])
        client.expect(8, attempt=2)
        self.wait_for_group(inflight=0)
        own, *delays = self.retry_delays_s(9)
        self.assertAlmostEqual(own, 3600, delta=60)
        self.assertTrue(35_900 < delays[0] < delays[-1] - 300 < 43_200, delays)

    @tier.deep_only
    def test_a_backoff_function_that_fails_leaves_the_delay_to_the_group(self):
        self.group(retry_min_s=600)
        client = self.worker(backoff="function")
        for text in "exit", "hang", "no":
            self.enqueue(client, [["throw", text]])
        *of_the_group, own = self.retry_delays_s(3)
        self.assertTrue(3500 < own < 4400 and max(of_the_group) < 1200, (own, of_the_group))
        self.assertEqual(len(self.logged(client, "the group's delay applies")), 2)

    @tier.deep_only
    def test_the_result_of_a_backoff_function_is_capped_at_a_day(self):
        self.group(retry_min_s=600)
        self.enqueue(self.worker(backoff="function"), [["throw", "far"]])
        self.assertAlmostEqual(self.retry_delays_s(1)[0], 86_400, delta=60)

    def test_the_deadline_of_a_stop_is_the_error_of_its_jobs(self):
        self.group(max_deliveries=3)
        client = self.connect(around=True)
        client.call("log", "record")
        for attempt in 1, 2, 3:
            client.call("worker", self.topic)
            if attempt == 1:
                self.enqueue(client, [["until_abandoned"]], [["wait"]], [["wait"]],
                             properties={"traceparent": "trace"})
            client.expect(attempt=attempt)
            client.call("stop", "10ms")
        self.assertEqual(self.letters(1), ["max_deliveries " + DEADLINE])
        self.assertEqual([event["context"] for event in self.logged(client, "deadline")],
                         ["trace"] * 3)

    def test_a_time_out_that_shares_a_dedup_id_is_reported(self):
        client = self.connect()
        for name, result in ("first", "accepted"), ("first", "duplicate"), ("second", "duplicate"):
            self.assertEqual(client.errors(), "")
            self.assertEqual(client.call("schedule", f"{name}-{self.topic}", self.topic, 1,
                                         delay="1h", dedup_id="request-7"), result)
        self.assertRegex(client.errors(), r"time-out second-\w+ was not set.*request-7")

    def test_the_status_of_a_producer(self):
        def wait_for(state, pending):
            wait_until(lambda: client.call("client_status").items()
                       >= {"state": state, "pending": pending}.items(), state)

        self.group(declared=True)
        client = self.connect(proxy := self.proxy(), background=True)
        wait_for("connected", 0)
        proxy.refusing = True
        proxy.cut()
        wait_for("connecting", 0)
        call = client.send("enqueue", self.topic, 1)
        wait_for("connecting", 1)
        self.assertIn(str(proxy.mqtt), client.call("client_status")["problem"])
        client.send("close")
        wait_for("closing", 1)
        proxy.refusing = False
        client.expect(id=call, value="accepted")
        wait_for("closed", 0)

    @tier.deep_only
    def test_each_address_of_a_name_is_tried(self):
        """The first host is off, the second refuses, and the third hangs after a while."""
        self.group(declared=True)
        off = self.enterContext(socket.create_server(("127.0.0.2", 0), backlog=0))
        self.enterContext(socket.create_connection(off.getsockname()))  # so it drops further SYNs
        port = off.getsockname()[1]
        hanging, _ = (self.proxy(address=(f"127.0.0.{host}", port)) for host in (4, 5))
        hosts = self.enterContext(tempfile.NamedTemporaryFile("w"))
        print(*(f"127.0.0.{host} nodes.test" for host in range(2, 6)), sep="\n", file=hosts,
              flush=True)
        client = self.driver()
        client.call("hosts_file", hosts.name)
        client.call("connect", f"mqtt://nodes.test:{port}", timeout="50s")
        client.call("work", self.topic)
        self.assertEqual(len(hanging.peers), 4)
        hanging.muted = hanging.deaf = True
        self.enqueue(client)
        client.expect(ended=self.topic)


class Contexts(Application):
    """Java has no context that could be copied."""

    def test_each_job_starts_with_the_context_of_work(self):
        client = self.worker()
        for _ in range(3):
            self.enqueue(client, [["set_context", "a tenant"], ["context"]])
            self.enqueue(client, [["context"]])
        client.expect(3, results=[None, "a tenant"])
        client.expect(3, results=["of work()"])


class NodeTest(Contexts, LibraryCase):
    library = NODE


class PythonTest(Contexts, LibraryCase):
    library = PYTHON


@tier.deep_only
class AsyncioTest(Contexts, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
