"""A $share group of clean sessions is a queue, at default settings."""
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import Cluster, wait_until
from testlib.clock import DAY, Clock
from testlib.control_case import PATIENCE_S
from testlib.step_case import StepCase, step

NO_SUBSCRIBER = 0x10
VACANT_MAX = 10000


def path_of(subscription):
    return "/shared_groups/" + urllib.parse.quote(subscription, safe="")


class SharedCase(StepCase):
    def setUp(self):
        super().setUp()
        self.group = "$share/billing/" + self.topic
        self.path = path_of(self.group)

    def vacate(self):
        self.member().disconnect()
        self.wait_for(member_count=0)

    def send(self, numbers, node=None):
        publisher = self.connect(node)
        for number in numbers:
            self.assertEqual(publisher.publish(self.topic, str(number), 1).reason, 0)

    def expect_all(self, consumer, count):
        missing = set(range(count))
        while missing:
            missing.discard(int(consumer.message().payload))


class ClusterTest(SharedCase):
    node_count = 3

    def test_the_only_consumer_restarts(self):
        consumer = self.member()
        self.send(range(100))
        consumer.message(ack=False)
        consumer.close()
        self.wait_for(member_count=0)
        self.send(range(100, 300))
        self.expect_all(self.member(), 300)

    def test_the_node_of_the_consumer_is_killed(self):
        leader = self.cluster.leader()
        self.member(node=leader)
        self.send(range(300), leader)
        leader.kill()
        self.addCleanup(leader.wait_serving)
        self.addCleanup(leader.start)
        self.cluster.leader()
        self.node.wait_serving()
        self.expect_all(self.member(), 300)


class PolicyTest(SharedCase):
    def test_durable_false_takes_effect_while_consumers_work(self):
        consumer = self.member()
        self.send(range(50))
        ctl(self.node, "queues", "set", self.group, "durable=false")
        self.wait_for(durable=False)
        self.send(range(50, 100))
        self.expect_all(consumer, 100)
        self.wait_for(unfinished=0)
        consumer.disconnect()
        self.wait_for(member_count=0)
        self.assertEqual(self.connect().publish(self.topic, "x", 1).reason, NO_SUBSCRIBER)

    def test_a_policy_that_is_sent_back_keeps_the_group_durable(self):
        self.vacate()
        self.call(200, "PUT", self.path, self.get(self.path)["policy"])
        self.send(range(3))
        self.expect_all(self.member(), 3)

    def test_qos_0_is_not_stored(self):
        self.vacate()
        dropped = self.get("/metrics?aggregate=true")["delivery.dropped"]
        publisher = self.connect()
        publisher.publish(self.topic, "0", 0)
        publisher.publish(self.topic, "1", 1)
        self.assertEqual(self.member().message().payload, b"1")
        self.assertEqual(self.get("/metrics?aggregate=true")["delivery.dropped"], dropped)


class LeftoverTest(SharedCase):
    def test_it_is_no_receiver_for_jobs_and_requests(self):
        self.vacate()
        answer = step(self.connect(), self.topic, dedup_id="1", job_required="true")
        self.assertGreaterEqual(answer.reason, 0x80)
        for fields in ({}, {"qos": 1}):
            self.call(404, "POST", "/request",
                      dict(fields, topic=self.topic, payload="x", response_topic="reply"))
        self.wait_for(depth=0)


class RandomNamesTest(SharedCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.clock = Clock(cls.cluster)
        cls.node, = cls.nodes = cls.enterClassContext(cls.cluster).nodes

    def leave_behind(self, count):
        for first in range(0, count, 100):
            pod = mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)
            pod.subscribe([f"$share/pod{n}/{self.topic}" for n in range(first, first + 100)], 1)
            pod.disconnect()

    def test_random_names_do_not_displace_a_queue_or_a_service(self):
        queue = "$queue/" + self.topic
        worker = self.connect()
        worker.subscribe(queue, 1)
        worker.disconnect()
        service = self.member(keepalive=0)
        self.send([0])
        service.message()
        self.wait_for(unfinished=0)
        self.clock.advance(DAY)  # a service runs for much longer than it takes to restart
        service.disconnect()
        self.leave_behind(VACANT_MAX + (VACANT_MAX if tier.DEEP else 500))
        self.send(range(300))
        wait_until(lambda: self.get(path_of(queue))["depth"] == 301, PATIENCE_S, "all jobs wait")
        self.expect_all(self.member(), 300)
        wait_until(lambda: any(alarm["name"].startswith("group_limit")
                               for alarm in self.get("/alarms")["data"]), PATIENCE_S, "the alarm")


if __name__ == "__main__":
    unittest.main()
