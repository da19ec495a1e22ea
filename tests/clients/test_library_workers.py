"""The workers of the client libraries. driver.py explains the data of the jobs."""
import time
import unittest
import unittest.mock

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from testlib.library_case import ASYNCIO, NODE, PYTHON, LibraryCase, wait_until

WAIT = ["wait"]


class Workers:
    def worker(self, *nodes, **options):
        client = self.connect(*nodes)
        client.call("work", self.topic, **options)
        return client

    def enqueue(self, client, *attempts):
        client.call("enqueue", self.topic, attempts)

    def members(self):
        return {member["clientid"] for member in self.group()["members"]}

    def kick(self):
        client_id, = self.members()
        self.assertEqual(self.node.api(f"/api/v5/clients/{client_id}", "DELETE")[0], 204)

    def errors(self, suffix="/dead_letters"):
        rows = self.group(suffix)["data"]
        return sorted(row["error"].replace("Exception", "Error") for row in rows)

    def test_failed_jobs_are_retried_or_given_up_with_their_errors(self):
        client = self.worker(concurrency=2)
        self.enqueue(client, [["retry", "1h"]])
        self.enqueue(client, [["throw", "é" * 9999]])
        self.enqueue(client, [["odd"]])
        self.enqueue(client, [["fail", "no such <b>user"]])
        mqtt.Client(self.node.mqtt).publish(self.topic, "{", qos=1)
        client.expect(2, ended=self.topic)
        self.wait_for_group(unfinished=1, dead_letters=2)
        self.assertEqual((len(client.seen(attempt=1)), len(client.seen(attempt=2))), (5, 2))
        self.assertEqual(self.errors(), ["PermanentError: no such <b>user",
                                         "PermanentError: the payload is not valid JSON"])
        self.assertEqual(self.errors("/messages"), ["RetryError: later"])
        self.assertIn("no such <b>user", client.errors())
        letter, = self.group("/dead_letters?like_error=no%20such")["data"]
        self.assertRegex(letter["error_trace"], r"\n +(at|File) .*[Dd]river\.(py|js|java)")

    def test_a_stack_trace_that_exceeds_a_limit_is_left_out(self):
        for limit in "message_size_limit 60", "max_packet_size 200":
            with harness.Cluster(1, options=[limit]) as cluster:
                self.node, = cluster.nodes
                self.enqueue(self.worker(), [["fail", "no user"]])
                self.wait_for_group(dead_letters_stored=1)
                self.assertEqual(self.errors(), ["PermanentError: no user"])

    def test_a_job_is_completed_only_with_its_result(self):
        results = self.topic + "/results"
        self.group(topic=results, max_messages=3)
        self.group(max_deliveries=1)
        client = self.worker()
        self.enqueue(client, [["enqueue", results], ["complete", results]])
        self.assertEqual(client.expect(ended=self.topic)["results"], ["accepted", True])
        self.enqueue(client, [["complete", results], ["throw", "afterwards"]])
        self.enqueue(client, [["careless", results]])
        wait_until(lambda: "waits for space" in client.errors(), "a warning")
        self.assertEqual((self.group()["unfinished"], self.group(topic=results)["depth"]), (1, 3))
        self.group(topic=results, max_messages=4)
        self.wait_for_group(unfinished=0, dead_letters=0)
        self.assertEqual((self.group(topic=results)["depth"], client.seen(attempt=2)), (4, []))

    def test_close_finishes_the_running_jobs_and_leaves_the_others(self):
        client = self.worker(concurrency=3)
        for _ in range(5):
            self.enqueue(client, [WAIT, ["enqueue", self.topic]])
        client.expect(3, began=self.topic)
        closing = client.send("close")
        wait_until(lambda: self.group()["members"][0].get("leaving"), "it has unsubscribed")
        self.assertEqual(client.seen(id=closing), [])
        client.call("release")
        client.expect(id=closing)
        self.assert_error(client.answer("enqueue", self.topic, 1), "UnavailableError", "closed")
        client.process.stdin.close()
        self.assertEqual((client.process.wait(60), client.errors()), (0, ""))
        self.assertEqual(len(client.seen(began=self.topic)), 3)
        self.wait_for_group(member_count=0, unfinished=5, depth=5)

    def closing_worker(self, node):
        """A worker with free slots, whose close() waits for one job. Another job is queued."""
        client = self.worker(node, concurrency=3)
        self.enqueue(client, [WAIT, ["abandoned"]])
        client.expect(began=self.topic)
        closing = client.send("close")
        wait_until(self.leaving, "it has unsubscribed")
        mqtt.Client(self.node.mqtt).publish(self.topic, "[]", qos=1)
        return client, closing

    def leaving(self):
        return {each["clientid"] for each in self.group()["members"] if each.get("leaving")}

    def test_close_keeps_a_running_job_across_a_reconnect(self):
        client, closing = self.closing_worker(proxy := self.proxy())
        first = self.leaving()
        proxy.cut()
        wait_until(lambda: any(self.leaving() - first), "it is back, and has unsubscribed again")
        client.call("release")
        client.expect(id=closing)
        self.assertIs(client.expect(ended=self.topic)["results"][1], False)
        self.wait_for_group(member_count=0, unfinished=1)
        self.assertEqual(len(client.seen(began=self.topic)), 1)

    def disconnect_and_release(self, client, proxy):
        proxy.refusing = True
        proxy.cut()
        wait_until(lambda: proxy.refused >= 4, "both connections try again")
        client.call("release")
        client.expect(ended=self.topic)

    @tier.deep_only
    def test_close_acknowledges_a_job_that_ended_without_a_connection(self):
        client, closing = self.closing_worker(proxy := self.proxy())
        self.disconnect_and_release(client, proxy)
        proxy.refusing = False
        client.expect(id=closing)
        self.assertEqual(client.seen(attempt=2), [])
        self.wait_for_group(member_count=0, unfinished=2 - len(client.seen(ended=self.topic)))

    @tier.deep_only
    def test_close_ends_although_no_node_returns(self):
        client, closing = self.closing_worker(proxy := self.proxy())
        self.disconnect_and_release(client, proxy)
        client.expect(id=closing)
        client.process.stdin.close()
        self.assertEqual(client.process.wait(60), 0)
        self.wait_for_group(member_count=0, unfinished=2)

    def test_jobs_are_kept_across_a_reconnect_however_they_end(self):
        self.group(max_deliveries=2, retry_min_s=0)
        self.group(topic=(results := self.topic + "/results"), declared=True)
        client = self.worker(proxy := self.proxy(), concurrency=3)
        for step in ["abandoned"], ["complete", results], ["fail", "at last"]:
            self.enqueue(client, [WAIT, step])
        client.expect(3, began=self.topic)
        first = self.members()
        proxy.cut()  # while they run
        wait_until(lambda: self.members() - first, "the worker is back")
        proxy.deaf = True  # so their ends are lost
        client.call("release")
        client.expect(results=[unittest.mock.ANY, False])
        proxy.cut()
        client.expect(results=[unittest.mock.ANY, True])
        self.wait_for_group(unfinished=0, dead_letters_stored=1)
        self.assertEqual(len(client.seen(began=self.topic)), 3)
        self.assertEqual(self.errors(), ["PermanentError: at last"])
        self.assertEqual(self.group(topic=results)["depth"], 1)

    @tier.deep_only
    def test_a_job_is_kept_although_another_group_fills_the_new_connection(self):
        client = self.connect(proxy := self.proxy())
        client.call("work", [other := self.topic + "/other", self.topic])
        self.enqueue(client, [WAIT, ["abandoned"]])
        client.expect(began=self.topic)
        for _ in range(3):
            client.call("enqueue", other, [])
        proxy.cut()
        time.sleep(8)  # longer than the library waits for a job to be sent again
        client.call("release")
        self.assertIs(client.expect(ended=self.topic)["results"][1], False)
        client.expect(3, ended=other)
        self.wait_for_group(unfinished=0)
        self.assertEqual(len(client.seen(began=self.topic)), 1)

    @tier.deep_only
    def test_long_jobs_run_once_while_each_node_is_stopped_and_killed(self):
        cluster = self.enterContext(harness.Cluster(3))
        self.node = cluster.nodes[0]
        client = self.worker(*cluster.nodes, concurrency=4)
        for _ in range(4):
            self.enqueue(client, [WAIT, ["abandoned"]])
        client.expect(4, began=self.topic)
        rival = self.worker(*cluster.nodes, concurrency=4)
        for stop in lambda node: node.terminate(60), harness.Node.kill:
            for node in cluster.nodes:
                stop(node)
                cluster.leader()
                node.start()
                node.wait_serving()
                self.wait_for_group(member_count=2)
        client.call("release")
        client.expect(4, results=[unittest.mock.ANY, False])
        self.wait_for_group(unfinished=0)
        self.assertEqual([len(each.seen(began=self.topic)) for each in (client, rival)], [4, 0])

    @tier.deep_only
    def test_a_job_that_is_not_sent_again_is_abandoned(self):
        client = self.worker()
        self.enqueue(client, [["until_abandoned"]], [["fail", "second attempt"]])
        client.expect(began=self.topic)
        self.group(paused=True)
        self.kick()
        client.expect(ended=self.topic)
        self.group(paused=False)
        self.wait_for_group(dead_letters=1)

    def test_no_acknowledgement_or_second_handler_crosses_a_kick(self):
        self.group(retry_min_s=0)
        client = self.worker()
        self.enqueue(client, [WAIT, ["until_abandoned"]], [["fail", "second attempt"]])
        client.expect(began=self.topic)
        self.kick()
        wait_until(lambda: "'attempt': 2" in str(self.group("/inflight")), "it is sent again")
        client.call("release")
        ended = client.expect(ended=self.topic)
        self.assertIs(ended["results"][1], True)
        self.assertLess(client.events.index(ended), client.events.index(client.expect(attempt=2)))
        self.wait_for_group(dead_letters=1)

    @tier.deep_only
    def test_a_job_is_extended_up_to_its_time_limit(self):
        self.group(ack_timeout_s=2, max_deliveries=1)
        client = self.worker(time_limit="5s")
        began = time.monotonic()
        self.enqueue(client, [WAIT])
        self.enqueue(client)
        client.expect(ended=self.topic)
        self.assertGreater(time.monotonic() - began, 4.9)
        self.assertEqual(self.errors(), ["AvocetError: the job exceeded its time limit of 5000 ms"])
        client.call("close")
        client.process.stdin.close()
        self.assertEqual(client.process.wait(30), 0)

    def test_at_most_twice_the_concurrency_runs_past_the_time_limit(self):
        self.group(max_deliveries=1)
        client = self.worker(time_limit="1s")
        for _ in range(6):
            self.enqueue(client, [["stubborn"]])
        self.wait_for_group(dead_letters=2, member_count=0, depth=4)  # free for other workers
        self.assertEqual(len(client.seen(began=self.topic)), 2)
        self.assertIn("pauses: 2 handlers", client.errors())
        client.call("release")
        self.wait_for_group(unfinished=0, dead_letters=2, member_count=1)

    def paused_worker(self, node):
        """Three handlers are overdue, and a fourth has about 8 s left. Five jobs are queued."""
        self.group(max_deliveries=1)
        client = self.worker(node, concurrency=2, time_limit="10s")
        for _ in range(3):
            self.enqueue(client, [["stubborn"]])
        client.expect(3, began=self.topic)
        time.sleep(8)
        self.enqueue(client, [["stubborn"], ["abandoned"]])
        for _ in range(5):
            self.enqueue(client)
        self.wait_for_group(dead_letters=3)
        return client

    def check_both_slots_are_used(self, client):
        self.wait_for_group(unfinished=0)
        for _ in range(2):
            self.enqueue(client, [["until_abandoned"]])
        wait_until(lambda: len(self.group("/inflight")["data"]) == 2, "both jobs are sent")

    @tier.deep_only
    def test_a_paused_worker_keeps_a_running_job_across_a_reconnect(self):
        client = self.paused_worker(proxy := self.proxy())
        first = self.leaving()
        proxy.cut()
        wait_until(lambda: any(self.leaving() - first), "it is back, and has unsubscribed again")
        client.call("release")
        client.expect(results=[unittest.mock.ANY, False])
        self.wait_for_group(unfinished=0, dead_letters=3)
        self.assertEqual(len(client.seen(began=self.topic)), 9)
        self.check_both_slots_are_used(client)

    @tier.deep_only
    def test_a_paused_worker_that_has_lost_its_job_does_not_fail_the_backlog(self):
        client = self.paused_worker(self.node)
        first = self.members()
        self.kick()
        wait_until(lambda: any(self.members() - first), "it waits for its job")
        time.sleep(1)  # long enough to fail all queued jobs
        client.call("release")
        self.wait_for_group(unfinished=0)
        self.assertLessEqual(len(self.group("/dead_letters?like_error=too%20many")["data"]), 1)
        self.check_both_slots_are_used(client)

    def test_a_long_job_does_not_hold_back_later_ones(self):
        client = self.worker(concurrency=2)
        self.enqueue(client, [WAIT])
        for _ in range(5):
            self.enqueue(client)
        self.wait_for_group(unfinished=1)

    @tier.deep_only
    def test_jobs_that_block_beyond_the_time_out_and_the_keep_alive_run_once(self):
        self.group(ack_timeout_s=3)
        client = self.connect(keep_alive="5s")
        for block_ms in 9000, 1000, 1000, 1000:
            self.enqueue(client, [WAIT, ["block", block_ms], ["enqueue", self.topic]])
        client.call("work", self.topic, concurrency=3)
        client.expect(3, began=self.topic)
        client.call("release")
        self.wait_for_group(unfinished=0)
        client.expect(8, ended=self.topic)
        self.assertEqual(len(client.seen(began=self.topic)), 8)

    @tier.deep_only
    def test_a_slow_link(self):
        """A round trip takes 0.6 s. The large job needs longer than a hung node is given."""
        self.group(topic=(results := self.topic + "/results"), declared=True)
        client = self.worker(self.proxy(delay_s=0.3, bytes_per_s=100_000), concurrency=8)
        for _ in range(16):
            client.send("enqueue", self.topic, [[["throw", "once"]], [["complete", results]]])
        self.enqueue(client, [], "x" * 1_500_000)
        client.expect(17, ended=self.topic)
        client.call("close")
        self.assertEqual(len(client.seen(began=self.topic)), 33)
        self.assertEqual(self.group(topic=results)["depth"], 16)
        self.assertNotIn("silent", client.errors())
        self.wait_for_group(unfinished=0)

    @tier.deep_only
    def test_a_killed_worker_loses_nothing(self):
        client = self.worker(concurrency=300)
        for _ in range(310):
            client.send("enqueue", self.topic, [[WAIT]])
        client.expect(300, began=self.topic)
        self.wait_for_group(unfinished=310)
        client.process.kill()
        heir = self.worker(concurrency=8)
        heir.call("release")
        heir.expect(310, ended=self.topic)
        self.assertEqual(len(heir.seen(attempt=2)), 300)

    @tier.deep_only
    def test_a_handler_closes_a_client_with_two_groups(self):
        client = self.worker()
        client.call("work", self.topic, group="audit")
        self.enqueue(client, [WAIT, ["close"]])
        client.expect(2, began=self.topic)
        client.call("release")
        client.call("close")
        client.expect(2, ended=self.topic)
        self.wait_for_group(unfinished=0, member_count=0)

    @tier.deep_only
    def test_close_finishes_a_job_that_arrived_with_the_suback(self):
        self.group(declared=True)
        client = self.connect()
        self.enqueue(client, [["close"]])
        client.call("work", self.topic)
        self.wait_for_group(unfinished=0, member_count=0)

    @tier.deep_only
    def test_messages_of_other_clients(self):
        client, sender = self.worker(), mqtt.Client(self.node.mqtt, version=5)
        properties = b"\x26" + mqtt.text("job-attempt") + mqtt.text("\ufeff")
        for qos in range(3):
            sender.publish(self.topic, "[]", qos=qos, properties=properties)
        client.expect(3, attempt=1)
        self.assertEqual(client.errors(), "")
        for _ in range(20):
            sender.publish(self.topic, '[[["wait"]]]'.ljust(1 << 20))
            time.sleep(0.1)
        wait_until(lambda: "dropped a QoS 0 message" in client.errors(), "the bound is reached")
        client.call("release")
        client.expect(3 + 16, ended=self.topic)


class NodeTest(Workers, LibraryCase):
    library = NODE


class PythonTest(Workers, LibraryCase):
    library = PYTHON


@tier.deep_only
class AsyncioTest(Workers, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
