"""A worker's status, start and stop, and its jobs through outages. See driver.py for their data."""
import time
import unittest
from unittest.mock import ANY

import system_modules  # noqa: F401
import mqtt
import tier
from testlib.library_case import ASYNCIO, NODE, PYTHON, LibraryCase, wait_until

WAIT, STUBBORN, ABANDONED = ["wait"], ["stubborn"], ["abandoned"]


class Lifecycle:
    def running(self, node, *jobs, filters=None, **options):
        """Returns a client whose worker runs jobs with these steps in their first attempts."""
        client = self.connect(node)
        client.call("worker", filters or self.topic, **options)
        client.call("ready")
        for number, steps in enumerate(jobs):
            client.call("enqueue", self.topic, [steps], properties={"number": number})
        client.expect(len(jobs), began=self.topic)
        return client

    def wait_for_state(self, client, state):
        wait_until(lambda: client.call("status")["state"] == state, state)
        return client.call("status")

    def disconnect(self, client, proxy):
        proxy.refusing = True
        proxy.cut()
        self.wait_for_state(client, "connecting")

    def wait_for_attempts(self, *attempts):
        wait_until(lambda: [row.get("attempt") for row in self.group("/inflight")["data"]]
                   == list(attempts), f"the attempts {attempts} are in flight")

    def test_a_worker_waits_for_the_cluster_and_reports_its_state(self):
        proxy = self.proxy()
        proxy.refusing = True
        client = self.connect(proxy, background=True, timeout="1s", username=self.topic)
        client.call("worker", self.topic)
        ready = client.send("ready")
        self.assert_error(client.answer("enqueue", self.topic, []), "UnavailableError")
        wait_until(lambda: str(proxy.mqtt) in client.call("status")["problem"], "the reason")
        self.assertEqual(client.seen(id=ready), [])
        for _ in "before its first connection", "while it works":
            self.node.api("/api/v5/banned", "POST", {"as": "username", "who": self.topic})
            proxy.refusing = False
            # The ban first disconnects it, and only the next attempt gets the reason.
            wait_until(lambda: "banned" in str(client.call("status").get("problem")).lower(),
                       "the ban")
            self.wait_for_state(client, "refused")
            self.node.api("/api/v5/banned/username/" + self.topic, "DELETE")
            self.wait_for_state(client, "working")
        self.assertNotIn("error", client.expect(id=ready))
        mqtt.Client(self.node.mqtt).publish(self.topic, '[[["stop"], ["wait"]]]', qos=1)
        self.assertEqual(self.wait_for_state(client, "stopping")["running"], 1)
        client.call("release")
        self.assertEqual(self.wait_for_state(client, "stopped")["running"], 0)
        self.wait_for_group(unfinished=0, member_count=0)

        proxy.refusing = True
        client.call("worker", self.topic)
        client.call("close")
        client.call("stop", "1s")
        self.assert_error(client.answer("ready"), "UnavailableError")
        client.process.stdin.close()
        self.assertEqual(client.process.wait(60), 0)

    def test_a_handler_that_is_stopped_at_the_deadline_has_not_succeeded(self):
        client = self.running(self.node, [["until_abandoned"]], [STUBBORN, ABANDONED],
                              concurrency=2)
        client.call("stop", "100ms")
        self.assertEqual(client.call("status")["state"], "stopped")
        self.assertEqual(client.errors().count("deadline of its stop"), 2)
        client.call("release")
        client.expect(results=[ANY, True])
        self.wait_for_group(member_count=0, depth=2)
        client.call("worker", self.topic)
        client.expect(2, attempt=2)
        client.call("stop", "1h")
        self.wait_for_group(unfinished=0)
        client.call("close")
        client.process.stdin.close()
        self.assertEqual(client.process.wait(60), 0)

    @tier.deep_only
    def test_the_deadline_holds_while_the_node_is_silent(self):
        client = self.running(proxy := self.proxy(), [WAIT], stop_timeout="200ms")
        proxy.muted = proxy.deaf = True
        client.call("stop")
        self.assertNotIn("silent", client.errors())  # which takes 8 s to find out
        client.call("close")
        client.process.stdin.close()
        self.assertEqual(client.process.wait(60), 0)
        self.assertEqual(self.group()["unfinished"], 1)

    @tier.deep_only
    def test_the_deadline_ends_the_pending_calls_of_close(self):
        for stops_first in False, True:
            self.topic += "x"
            client = self.running(proxy := self.proxy(), [], stop_timeout="200ms")
            self.wait_for_group(unfinished=0)
            if stops_first:
                client.call("stop")
            proxy.muted = True
            call = client.send("schedule", self.topic, self.topic, [], delay="1h")
            wait_until(lambda: self.node.api(
                f"/api/v5/mqtt/delayed/messages?topic={self.topic}")[1]["data"], "it is stored")
            client.call("close")
            self.assert_error(client.expect(id=call), "UnknownOutcomeError", "deadline")
            self.assertNotIn("silent", client.errors())
            client.process.stdin.close()
            self.assertEqual(client.process.wait(60), 0)

    def test_the_deadline_ends_the_calls_that_wait_for_the_cluster(self):
        proxy = self.proxy()
        proxy.refusing = True
        client = self.connect(proxy, background=True, timeout="60s")
        call = client.send("enqueue", self.topic, [])
        client.call("worker", self.topic, stop_timeout="200ms")
        wait_until(lambda: proxy.refused > 6, "both connections are tried")
        client.call("close")
        self.assert_error(client.expect(id=call), "UnavailableError", "deadline")

    @tier.deep_only
    def test_close_has_no_deadline_if_a_worker_has_none(self):
        proxy = self.proxy()
        proxy.refusing = True
        client = self.connect(proxy, background=True, timeout="60s")
        call = client.send("schedule", self.topic, self.topic, [], delay="1h")
        client.call("worker", self.topic)
        client.call("worker", self.topic + "x", stop_timeout="200ms")
        closing = client.send("close")
        time.sleep(2)
        proxy.refusing = False
        self.assertEqual(client.expect(id=call).get("value"), "accepted")
        self.assertNotIn("error", client.expect(id=closing))

    def test_jobs_that_return_as_later_attempts_run_once(self):
        self.group(ack_timeout_s=2, ordered=True, key="number", retry_min_s=0)
        client = self.running(proxy := self.proxy(), [WAIT, ABANDONED], [WAIT, ["fail", "late"]],
                              concurrency=4)
        self.disconnect(client, proxy)
        self.wait_for_group(inflight=0)
        proxy.refusing = False
        self.wait_for_state(client, "working")
        self.wait_for_attempts(2, 2)
        client.call("enqueue", self.topic, [])  # it arrives after them
        client.expect(results=[])
        client.call("release")
        client.expect(results=[ANY, False])
        self.wait_for_group(unfinished=0, dead_letters=1)
        self.assertEqual(len(client.seen(began=self.topic)), 3)

    @tier.deep_only
    def test_a_job_that_times_out_on_a_stalled_link_runs_once(self):
        self.group(ack_timeout_s=2, retry_min_s=0)
        client = self.running(proxy := self.proxy(), [WAIT], concurrency=4,
                              filters=[self.topic, self.topic + "/other"])
        proxy.deaf = True
        wait_until(lambda: "'attempt': 1" not in str(self.group("/inflight")), "it times out")
        proxy.deaf = False
        self.wait_for_attempts(2)
        mqtt.Client(self.node.mqtt).publish(self.topic, "[]")  # it arrives after the copy
        client.expect(results=[])
        client.call("release")
        self.wait_for_group(unfinished=0)
        client.call("stop")
        self.assertEqual(len(client.seen(began=self.topic)), 2)

    @tier.deep_only
    def test_a_message_in_two_of_its_groups_is_two_jobs(self):
        client = self.running(proxy := self.proxy(), [WAIT],
                              filters=[self.topic, self.topic + "/#"])
        self.disconnect(client, proxy)
        client.call("release")
        client.expect(ended=self.topic)
        proxy.refusing = False
        for topic in self.topic, self.topic + "/#":
            self.wait_for_group(topic, unfinished=0)
        client.call("stop")
        self.assertEqual(len(client.seen(began=self.topic)), 2)

    @tier.deep_only
    def test_only_the_jobs_that_succeeded_in_a_long_outage_are_completed(self):
        client = self.running(self.node, *[[WAIT]] * 12, [WAIT, ["throw", "no"]],
                              [["until_abandoned"]], concurrency=14)
        self.node.kill()
        self.wait_for_state(client, "connecting")
        client.call("release")
        client.expect(13, ended=self.topic)  # after 15 s
        self.node.cluster.start()
        client.expect(16, began=self.topic)
        client.call("stop", "1s")
        again = client.seen(began=self.topic)[14:]
        self.assertEqual({job["properties"]["number"] for job in again}, {"12", "13"})
        wait_until(lambda: self.group()["unfinished"] <= 2, "the others are completed")

    def test_a_retry_waits_for_an_abandoned_handler_only_until_its_time_limit(self):
        self.group(retry_min_s=0)
        began = time.monotonic()
        client = self.running(self.node, [STUBBORN], concurrency=2, time_limit="3s")
        self.node.api(f"/api/v5/clients/{self.group()['members'][0]['clientid']}", "DELETE")
        client.expect(attempt=2)
        self.assertGreater(time.monotonic() - began, 3)
        wait_until(lambda: "time limit" in client.errors(), "the log, which has its own thread")
        self.wait_for_group(unfinished=0)

    @tier.deep_only
    def test_an_abandoned_handler_does_not_keep_a_job_from_an_idle_worker(self):
        self.group(max_deliveries=1)  # so the job must return without an attempt
        client = self.running(proxy := self.proxy(), [STUBBORN])
        client.call("enqueue", self.topic, [])
        self.disconnect(client, proxy)
        self.wait_for_group(dead_letters=1)
        idle = self.connect()
        proxy.refusing = False
        self.wait_for_group(inflight=1)
        idle.call("work", self.topic)
        idle.expect(began=self.topic, attempt=1)
        self.assertEqual(self.wait_for_state(client, "paused")["running"], 1)
        idle.call("close")
        client.call("release")
        client.call("enqueue", self.topic, [])
        self.wait_for_group(unfinished=0, dead_letters=1)
        self.assertEqual(len(client.seen(began=self.topic)), 2)

    @tier.deep_only
    def test_a_worker_with_an_abandoned_handler_takes_one_job_fewer(self):
        self.group(max_deliveries=1)
        client = self.running(self.node, [["until_abandoned"], WAIT], concurrency=2)
        self.node.api(f"/api/v5/clients/{self.group()['members'][0]['clientid']}", "DELETE")
        for _ in range(3):
            client.call("enqueue", self.topic, [[WAIT]])
        client.expect(2, began=self.topic)
        wait_until(lambda: self.group()["members"][0]["window"] == 1, "it asks for fewer")
        idle = self.connect()
        idle.call("release")
        idle.call("work", self.topic)
        idle.expect(2, ended=self.topic)
        client.call("release")
        self.wait_for_group(unfinished=0, dead_letters=1)


class NodeTest(Lifecycle, LibraryCase):
    library = NODE


class PythonTest(Lifecycle, LibraryCase):
    library = PYTHON


@tier.deep_only
class AsyncioTest(Lifecycle, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
