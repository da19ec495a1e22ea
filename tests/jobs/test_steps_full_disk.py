"""A pipeline drains a disk that its own jobs have filled."""
import unittest

import system_modules  # noqa: F401
import tier
from harness import wait_until
from testlib.control_case import PATIENCE_S
from testlib.step_case import RETRY_LATER, StepCase, step, user_properties

AUDIENCE = 8200  # more receivers than one log entry serves


@tier.deep_only
class BroadcastResultTest(StepCase):
    options = ("max_queue_disk 4000000", "max_queue_head_messages 16",
               "shared_group $queue/in declared=true job_properties=true")

    def fill(self, writer):
        self.assertTrue(any(step(writer, "in", bytes(20000)).reason == RETRY_LATER
                            for _ in range(1000)))

    def test_a_result_that_needs_a_fan_out_is_accepted(self):
        reader = self.connect(client_id="reader", clean=False, expiry=900)
        for first in range(0, AUDIENCE, 100):
            reader.subscribe([f"$share/g{first + i}/out" for i in range(100)], 1)
        reader.close()
        writer, worker = self.connect(), self.connect()
        worker.subscribe("$queue/in", 1)
        self.fill(writer)
        job = user_properties(worker.message(ack=False))["job-id"]

        def completes_on_a_full_disk():
            self.fill(writer)  # the estimate of the used space can fall
            return step(worker, "out", "done", job_ack=job).reason == 0

        wait_until(completes_on_a_full_disk, PATIENCE_S, "the step is accepted")
        reader = self.connect(client_id="reader", clean=False, expiry=900)
        self.assertEqual(reader.message().payload, b"done")


if __name__ == "__main__":
    unittest.main()
