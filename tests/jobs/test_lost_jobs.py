"""A job that keeps ending its consumer's connection does not hold up its group. The consumers use
MQTT 3.1.1 with persistent sessions, and the group has no policy."""
import unittest

import system_modules  # noqa: F401
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase
from testlib.job_workers import Worker

RECONNECT_S = 0.3


class DisconnectingWorker(Worker):
    """Like Paho for Java, it drops the connection when its handler throws. Jobs that it has
    received but not started are lost too."""

    def __init__(self, port, client_id, group, failing):
        self.failing, self.finished = failing, set()
        super().__init__(port, client_id, group, version=4, clean=False)

    def handle(self, job):
        if job.payload in self.failing:
            self.client.close()
            self.stopping.wait(RECONNECT_S)
            self.connect()
        else:
            self.finished.add(job.payload)
            super().handle(job)


class LostJobTest(ControlCase):
    node_count = 3

    def expect_the_others_to_pass(self, replicas, failing, count=60):
        group = "$share/shop/" + self.topic
        self.path = "/shared_groups/%24share%2Fshop%2F" + self.topic
        workers = [DisconnectingWorker(self.nodes[n].mqtt, f"{self.topic}-{n}", group, failing)
                   for n in range(replicas)]
        for worker in workers:
            self.addCleanup(worker.stop)
        self.publish(count)
        wait_until(lambda: len(set().union(*(w.finished for w in workers))) == count - len(failing),
                   PATIENCE_S, "the other jobs are finished")
        self.wait_for(unfinished=len(failing), dead_letters=0)
        failing.clear()
        self.call(200, "POST", self.path + "/retry")
        self.wait_for(unfinished=0, dead_letters=0)
        self.assertEqual(len(set().union(*(w.finished for w in workers))), count)

    def test_one_replica(self):
        self.expect_the_others_to_pass(1, {b"5"})

    def test_two_replicas(self):
        self.expect_the_others_to_pass(2, {b"5"})

    def test_the_only_other_job_is_lost_with_it_each_time(self):
        self.expect_the_others_to_pass(1, {b"0"}, count=2)

    def test_several_such_jobs(self):
        self.expect_the_others_to_pass(2, {b"5", b"6", b"58"})


if __name__ == "__main__":
    unittest.main()
