"""A job does not wait behind a long one while another worker of the Python library runs later
jobs."""
import collections
import sys
import threading
import time
import unittest

import system_modules  # noqa: F401
from harness import wait_until
from testlib import libraries
from testlib.control_case import PATIENCE_S, ControlCase

sys.path.insert(0, str(libraries.ROOT / "clients/python"))
from avocet_client import Client  # noqa: E402

JOB_S = 0.2
MOVE_S = 5
JOBS = 60
LONG_JOB = 6


class LongJobTest(ControlCase):
    node_count = 3

    def test_the_job_that_is_reserved_behind_it_moves_and_none_runs_twice(self):
        """The jobs are counted rather than timed, so that a slow machine passes too."""
        starts, released = [], threading.Event()

        def handle(job):
            starts.append(int(job.payload))
            if int(job.payload) == LONG_JOB:
                released.wait(4 * PATIENCE_S)
            elif not released.is_set():
                time.sleep(JOB_S)

        for node in self.nodes[:2]:
            client = Client([f"mqtt://127.0.0.1:{node.mqtt}"])
            self.addCleanup(client.close)
            client.work(self.topic, handle, concurrency=1)
        self.addCleanup(released.set)
        self.wait_for(online=2)
        self.publish(JOBS)
        wait_until(lambda: LONG_JOB in starts, PATIENCE_S, "the long job starts")
        deadline = starts.index(LONG_JOB) + round(MOVE_S / JOB_S)
        wait_until(lambda: len(starts) > deadline, PATIENCE_S, "the other worker goes on")
        self.assertEqual(sorted(starts[:deadline]), list(range(deadline)))
        released.set()
        self.wait_for(unfinished=0, redelivered=0)
        self.assertEqual(collections.Counter(starts), dict.fromkeys(range(JOBS), 1))


if __name__ == "__main__":
    unittest.main()
