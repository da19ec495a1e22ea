"""The libraries during a deploy and during the loss of the quorum.

driver.py explains the data of the jobs."""
import collections
import contextlib
import time
import unittest

import system_modules  # noqa: F401
import harness
import tier
from testlib.library_case import NODE, PYTHON, LibraryCase, wait_until

THROW, RUN_ON = [["retry", 0]], [["until_abandoned"]]
PINGREQ, PINGRESP = b"\xc0\0", b"\xd0\0"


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

    @tier.deep_only
    def test_close_does_not_wait_for_a_probe(self):
        client = self.connect(proxy := self.proxy())
        client.call("cancel", "name", self.topic)
        probes, forward = [], proxy.forward

        def hold_from_the_probe_on(source, data):
            if probes and data == PINGREQ:
                with contextlib.suppress(OSError):
                    source.sendall(PINGRESP)
            if probes or b"$job/extend" in data:
                probes.append(data)
            else:
                forward(source, data)

        proxy.forward = hold_from_the_probe_on
        wait_until(lambda: probes, "a probe")
        client.call("close")
        wait_until(lambda: b"\xe0\0" in b"".join(probes), "the DISCONNECT")

    @tier.deep_only
    def test_an_idle_client_keeps_its_connection_in_an_outage_and_warns_once(self):
        node, *others = self.enterContext(harness.Cluster(3)).nodes
        client = self.connect(proxy := self.proxy(node))
        refusals, forward = collections.Counter(), proxy.forward

        def count(source, data):
            refusals[source] += b"this node has no quorum" in data
            forward(source, data)

        proxy.forward = count
        for other in others:
            other.kill()
        wait_until(lambda: 2 in list(refusals.values()), "two refusals on one connection")
        self.assertIs(has_quorum(client.call("client_status")), False)
        self.assertEqual(client.errors().count("this node has no quorum"), 1)
        others[0].start()
        self.wait_for_quorum(client, True)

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
        late = self.connect(nodes[0])
        self.assertIs(has_quorum(late.call("client_status")), False)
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
