"""The libraries during a deploy and during the loss of the quorum.

driver.py explains the data of the jobs."""
import time
import unittest

import system_modules  # noqa: F401
import harness
import tier
from testlib.library_case import NODE, PYTHON, LibraryCase, wait_until

THROW, RUN_ON = [["retry", 0]], [["until_abandoned"]]


def has_quorum(status):
    return status["hasQuorum" if "hasQuorum" in status else "has_quorum"]


class Interruptions:
    def interrupt(self, client, *jobs, **options):
        """Stops a worker while each job is in its first attempt that does not throw."""
        client.call("worker", self.topic, concurrency=len(jobs), **options)
        client.call("ready")
        for attempts in jobs:
            client.call("enqueue", self.topic, attempts)
        client.expect(sum(attempts.index(RUN_ON) + 1 for attempts in jobs), began=self.topic)
        self.stop(client)

    def stop(self, client):
        client.call("stop", "10ms")
        self.wait_for_group(member_count=0, inflight=0)

    def assert_jobs(self, waiting, dead):
        self.assertEqual(self.group()["unfinished"], waiting)
        self.assertEqual(["deadline of its stop" in row["error"]
                          for row in self.group("/dead_letters")["data"]], [True] * dead)

    def test_jobs_outlast_one_deadline_in_their_last_attempt(self):
        self.group(max_deliveries=2)
        self.interrupt(client := self.connect(), *[[THROW, RUN_ON, RUN_ON]] * 4)
        self.assert_jobs(waiting=4, dead=0)
        client.call("worker", self.topic, concurrency=4)
        client.expect(attempt=3)
        self.stop(client)
        self.assert_jobs(waiting=3, dead=1)

    def test_one_job_in_its_last_attempt_outlasts_a_deadline_beside_others(self):
        self.group(max_deliveries=2)
        self.interrupt(self.connect(), [THROW, RUN_ON], [RUN_ON], [RUN_ON], [RUN_ON])
        self.assert_jobs(waiting=4, dead=0)
        self.assertEqual(sum("deadline of its stop" in str(row)
                             for row in self.group("/messages")["data"]), 2)

    @tier.deep_only
    def test_jobs_outlast_a_deadline_if_the_broker_does_not_state_its_limit(self):
        self.node, = self.enterContext(
            harness.Cluster(1, options=["cluster_feature_level 6"])).nodes
        self.group(max_deliveries=2)
        self.interrupt(self.connect(), *[[THROW, RUN_ON]] * 2)
        self.assert_jobs(waiting=2, dead=0)

    @tier.deep_only
    def test_a_deadline_does_not_repeat_a_job_with_one_delivery(self):
        self.group(max_deliveries=1)
        self.interrupt(self.connect(), [RUN_ON], [RUN_ON])
        self.assert_jobs(waiting=0, dead=2)

    @tier.deep_only
    def test_a_deadline_uses_the_last_of_the_attempts_in_code(self):
        self.group(max_deliveries=2)
        self.interrupt(self.connect(), *[[THROW, RUN_ON]] * 2, attempts=2)
        self.assert_jobs(waiting=0, dead=2)

    def wait_for_quorum(self, client, wanted):
        wait_until(lambda: has_quorum(client.call("client_status")) is wanted, f"quorum: {wanted}")

    def test_a_client_without_a_connection_has_no_quorum(self):
        client = self.connect(proxy := self.proxy())
        self.assertIs(has_quorum(client.call("client_status")), True)
        client.call("cancel", "name", self.topic)
        proxy.refusing = True
        proxy.cut()
        self.wait_for_quorum(client, False)
        self.assertEqual(client.call("client_status")["state"], "connecting")
        proxy.refusing = False
        self.wait_for_quorum(client, True)
        client.call("close")
        self.assertIs(has_quorum(client.call("client_status")), False)

    def check_loss_of_quorum(self, *options):
        nodes = self.enterContext(harness.Cluster(3, options=options)).nodes
        idle, busy = self.connect(*nodes), self.connect(*nodes, timeout="60s")
        idle.call("worker", self.topic)
        idle.call("ready")
        for node in nodes[1:]:
            node.kill()
        call = busy.send("enqueue", self.topic, [])
        time.sleep(12)  # no call, not even status(), helps the idle client to notice
        end = time.monotonic() + 7  # with at least one probe
        while time.monotonic() < end:
            status = idle.call("client_status")
            self.assertEqual((status["state"], status["pending"], has_quorum(status)),
                             ("connected", 0, False))
            self.assertIn("quorum", status["problem"])
            self.assertIs(has_quorum(busy.call("client_status")), False)
        self.assertNotEqual(idle.call("status")["state"], "working")
        self.wait_for_quorum(late := self.connect(nodes[0]), False)
        late.call("close")
        nodes[1].start()
        self.assertNotIn("error", busy.expect(id=call))
        self.assertIs(has_quorum(busy.call("client_status")), True)
        self.wait_for_quorum(idle, True)

    @tier.deep_only
    def test_the_status_follows_the_quorum(self):
        self.check_loss_of_quorum()

    @tier.deep_only
    def test_the_status_follows_the_quorum_of_a_node_that_refuses(self):
        self.check_loss_of_quorum("refuse_without_quorum true")


class NodeTest(Interruptions, LibraryCase):
    library = NODE


class PythonTest(Interruptions, LibraryCase):
    library = PYTHON


if __name__ == "__main__":
    unittest.main()
