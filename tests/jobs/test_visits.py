"""A worker's restart, a short outage and a look at a queue cost no jobs."""
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from testlib.control_case import PATIENCE_S
from testlib.step_case import StepCase


class VisitsTest(StepCase):
    def fill(self, count):
        self.member().disconnect()
        self.wait_for(member_count=0)
        self.publish(count)

    def read(self, count):
        return [int(line) for line in subprocess.check_output(
            ["mosquitto_sub", "-p", str(self.node.mqtt), "-t", self.group, "-C", str(count)],
            timeout=PATIENCE_S).split()]

    def test_a_look_at_qos_0_takes_one_job(self):
        self.fill(300)
        for look in range(3):
            self.assertEqual(self.read(1), [look])
            self.wait_for(member_count=0, depth=299 - look)
        self.assertEqual(self.read(297), list(range(3, 300)))

    def test_the_only_worker_gets_its_jobs_in_order_when_it_returns(self):
        for clean in True, False:
            for leave in mqtt.Client.close, mqtt.Client.disconnect:
                worker = self.member("worker", clean=clean)
                self.publish(8)
                worker.message(ack=False)
                leave(worker)
                self.wait_for(online=0)
                worker = self.member("worker", clean=clean)
                self.assertEqual([int(worker.message().payload) for _ in range(8)], list(range(8)))
                self.wait_for(unfinished=0)
                worker.disconnect()

    @tier.deep_only
    def test_retries_at_one_second_outlast_an_outage(self):
        self.declare(on_reject="retry", retry_min_s=1, retry_max_s=1)
        worker = self.member(version=5)
        self.publish(1)
        for _ in range(20):
            job = worker.message(ack=False)
            worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
        self.assertEqual(worker.message().payload, b"0")
        self.wait_for(unfinished=0, dead_letters=0)


@tier.deep_only
class ClusterVisitsTest(VisitsTest):
    node_count = 3


if __name__ == "__main__":
    unittest.main()
