"""Steps together with sinks, mount points, topic aliases, QoS 2 jobs and repeating messages."""
import json
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import free_ports, wait_until
from webserver import WebServer
from testlib.control_case import PATIENCE_S
from testlib.step_case import FINISHED, NOT_PENDING, StepCase, step, user_properties


@tier.deep_only
class FeatureTest(StepCase):
    @classmethod
    def setUpClass(cls):
        cls.mounted = free_ports(1)[0]
        cls.options = (f"listener {cls.mounted} 127.0.0.1", "mount_point site/")
        super().setUpClass()

    def test_a_sink_gets_each_step_once_with_its_publisher(self):
        bodies = []

        def accept(request):
            bodies.append(json.loads(request.body))
            return 200, b""
        service = WebServer(accept)
        self.addCleanup(service.stop)
        ctl(self.node, "sinks", "set", "books", "type=http", "filter=" + self.topic,
            "url=" + service.url("/in"),
            'body={"client": "${clientid}", "user": "${username}", "n": "${payload.n}"}')
        shop = self.connect(client_id="till", username="shop")
        for number, prefix in enumerate(("", "$delayed/0/", "$delayed/1ms/")):
            for _ in range(2):
                step(shop, prefix + self.topic, json.dumps({"n": number}), dedup_id=number)
        refused = step(shop, self.topic, '{"n": 9}', dedup_id="late", delayed_cancel="none")
        self.assertEqual(refused.reason, NOT_PENDING)
        wait_until(lambda: len(bodies) >= 3 and self.get("/sinks/books")["status"]["backlog"] == 0,
                   PATIENCE_S, "the sink is empty")
        self.assertCountEqual(bodies,
                              [{"client": "till", "user": "shop", "n": n} for n in range(3)])

    def test_a_key_belongs_to_the_mounted_topic(self):
        reader = self.connect()
        reader.subscribe([self.topic, "site/" + self.topic], 1)
        inside = mqtt.Client(self.mounted, timeout=PATIENCE_S)
        self.addCleanup(inside.close)
        outside = self.connect()
        step(inside, "$dedup/k/" + self.topic, "inside")
        step(outside, "$dedup/k/site/" + self.topic, "again")
        step(outside, "$dedup/k/" + self.topic, "outside")
        self.assertEqual([reader.message().payload for _ in range(2)], [b"inside", b"outside"])

    def test_a_topic_alias_includes_the_key(self):
        reader, writer = self.connect(), self.connect()
        reader.subscribe(self.topic, 1)
        for topic, payload in (("$dedup/a/" + self.topic, "a"), ("", "again"),
                               ("$dedup/b/" + self.topic, "b")):
            self.assertEqual(writer.publish(topic, payload, 1, properties=b"\x23\0\1").reason, 0)
        self.assertEqual([reader.message().payload for _ in range(2)], [b"a", b"b"])

    def test_a_qos_2_job_is_completed_before_its_pubcomp(self):
        self.declare(job_properties=True)
        for options in ({}, {"client_id": "kept", "clean": False, "expiry": 900}):
            member = self.connect(**options)
            member.subscribe(self.group, 2)
            step(self.connect(), self.topic, qos=2)
            job = user_properties(member.message(ack=False))["job-id"]
            self.assertEqual(step(member, "result", qos=2, job_ack=job).reason, 0x10)
            self.assertEqual(step(member, "result", qos=2, job_ack=job).reason, FINISHED)
            member.close()
            self.wait_for(unfinished=0)
        self.node.kill()
        self.cluster.start()
        self.wait_for(unfinished=0)

    def test_a_schedule_is_set_once_and_cancelled_by_a_step(self):
        client = self.connect()
        schedule = {"dedup_id": "set", "delayed_cron": "0 0 1 1 *"}
        self.assertEqual(step(client, "$delayed/0;id=yearly/report", **schedule).reason, 0)
        self.assertEqual(step(client, "stop", dedup_id=1, delayed_cancel="yearly").reason, 0x10)
        self.assertEqual(step(client, "$delayed/0;id=yearly/report", **schedule).reason, 0)
        self.assertEqual(step(client, "stop", dedup_id=2, delayed_cancel="yearly").reason,
                         NOT_PENDING)


if __name__ == "__main__":
    unittest.main()
