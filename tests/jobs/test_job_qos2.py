"""QoS 2 jobs, when a member changes its subscription or resumes its session."""
import unittest

import system_modules  # noqa: F401
import mqtt
from testlib.control_case import ControlCase


class Qos2Test(ControlCase):
    def publish_qos2(self):
        self.call(200, "POST", "/publish", {"topic": self.topic, "payload": "job", "qos": 2})

    def connect(self, name="", **options):
        client = mqtt.Client(self.node.mqtt, name, version=5, **options)
        self.addCleanup(client.close)
        return client

    def test_a_job_keeps_the_qos_at_which_it_was_assigned(self):
        self.declare()
        for qos in (0, 1):
            self.publish_qos2()
            worker = self.connect()
            # The first filter gets the offer. The second one applies before its claim.
            filters = b"".join(mqtt.text(self.group) + bytes([n]) for n in (2, qos))
            worker.send(mqtt.packet(mqtt.SUBSCRIBE, 2, b"\0\1\0" + filters))
            self.assertEqual(worker.suback(), [2, qos])
            job = worker.message()
            self.assertEqual((job.payload, job.qos), (b"job", 2))
            worker.ack(mqtt.PUBCOMP, worker.expect(mqtt.PUBREL).id)
            self.wait_for(unfinished=0)
            worker.disconnect()
            self.wait_for(member_count=0)

    def test_a_released_job_is_timed_after_its_session_has_resumed(self):
        self.declare(ack_timeout_s=600, grace_s=600)
        worker = self.connect("resuming", clean=False, expiry=600)
        worker.subscribe(self.group, 2)
        self.publish_qos2()
        worker.message()
        worker.expect(mqtt.PUBREL)
        worker = self.connect("resuming", clean=False, expiry=600)
        worker.expect(mqtt.PUBREL)
        self.assertEqual(worker.publish("$job/extend", "", 1).reason, 0)
        self.declare(ack_timeout_s=1, grace_s=600)
        self.wait_for(unfinished=0, dead_letters_stored=1)


if __name__ == "__main__":
    unittest.main()
