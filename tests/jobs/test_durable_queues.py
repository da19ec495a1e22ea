"""What groups do without any policy, in a newly founded cluster."""
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from harness import wait_until
from testlib.control_case import PATIENCE_S
from testlib.step_case import RETRY_LATER, StepCase, step

NO_SUBSCRIBER = 0x10


class QueueCase(StepCase):
    def setUp(self):
        super().setUp()
        self.publisher = self.connect()

    def use_share(self):
        self.group = "$share/g/" + self.topic
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")

    def vacate(self, **options):
        self.member(**options).disconnect()
        self.wait_for(member_count=0)

    def send(self, payload="x", qos=1, prefix=""):
        answer = self.publisher.publish(prefix + self.topic, payload, qos)
        return answer and answer.reason

    def pay(self):
        self.send("closed", prefix="$delayed/900;id=order/")
        answer = step(self.publisher, self.topic, "paid", delayed_cancel="order", dedup_id="pay")
        self.assertEqual(answer.reason, 0)

    def find_alarm(self, kind):
        return next((alarm["message"] for alarm in self.get("/alarms")["data"]
                     if alarm["name"] == f"{kind}/{self.group}"), None)

    def expect_alarm(self, kind, remedy):
        wait_until(lambda: remedy in (self.find_alarm(kind) or ""), PATIENCE_S, f"{kind}: {remedy}")


class FailoverTest(QueueCase):
    node_count = 3

    def test_jobs_survive_a_redeploy_and_the_leader(self):
        worker = self.member()
        self.send("held")
        worker.message(ack=False)
        worker.close()
        self.wait_for(member_count=0)
        self.pay()
        self.assertEqual(self.send("new"), 0)
        self.cluster.leader().kill()
        self.cluster.leader()
        self.node.wait_serving()
        worker = self.member()
        self.assertEqual({worker.message().payload for _ in range(3)}, {b"held", b"paid", b"new"})
        self.wait_for(unfinished=0, dead_letters_stored=0)


class DefaultsTest(QueueCase):
    options = ("max_backlog_bytes 100000",)

    def test_a_group_in_memory_keeps_only_time_outs_and_results(self):
        self.use_share()
        self.call(200, "PUT", self.path, {"durable": False})
        self.vacate()
        self.assertEqual(self.send("ordinary"), NO_SUBSCRIBER)
        self.assertEqual(step(self.publisher, self.topic, dedup_id="k").reason, NO_SUBSCRIBER)
        self.pay()
        self.send("fired", prefix="$delayed/1/")
        self.wait_for(depth=2, durable=False)
        self.node.kill()
        self.node.start()
        self.node.wait_serving()
        worker = self.member()
        self.assertEqual([worker.message().payload for _ in range(2)], [b"paid", b"fired"])

    def test_time_outs_at_qos_0_wait_and_keep_their_qos(self):
        self.declare()
        for number in range(500):
            self.send(str(number), 0, "$delayed/1/")
        self.wait_for(depth=500)
        worker = self.member()
        for number in range(500):
            job = worker.message()
            self.assertEqual((int(job.payload), job.qos), (number, 0))
        self.wait_for(unfinished=0)

    def test_a_full_queue_still_refuses_while_its_worker_restarts(self):
        bystander = self.connect()
        bystander.subscribe(self.topic, 0)
        worker = self.member(version=5, receive_max=1)
        reasons = [self.send("x" * 30000) for _ in range(10)]
        self.assertEqual(set(reasons), {0, RETRY_LATER})
        self.expect_alarm("group_full", "max_backlog_bytes")
        worker.close()
        self.wait_for(member_count=0, unfinished=reasons.count(0))
        self.assertEqual(self.send("x" * 30000), RETRY_LATER)

    def test_a_queue_that_fills_without_a_consumer_refuses_no_publisher(self):
        self.connect().subscribe(self.topic, 0)
        self.vacate()
        self.assertEqual({self.send("x" * 30000) for _ in range(10)}, {0})
        self.expect_alarm("group_full", "declared=true")

    def test_acknowledgements_of_an_old_connection_are_ignored(self):
        self.declare(prefetch=4, retry_min_s=0, max_deliveries=0)
        for expiry in (0, 600):
            ignored = 0
            for _ in range(4):
                self.publish(4)
                old = self.member("worker", version=5, expiry=expiry)
                stale = {old.message(ack=False).id for _ in range(4)}
                new = self.member("worker", version=5, expiry=expiry)
                fresh = {new.message(ack=False).id for _ in range(4)}
                for packet_id in stale:
                    new.ack(mqtt.PUBACK, packet_id)
                new.publish(self.topic + "/barrier", "", 1, retain=True)
                self.assertEqual(new.take_early(), [])
                ignored += self.get(self.path)["unfinished"] == 4
                for packet_id in fresh - stale:
                    new.ack(mqtt.PUBACK, packet_id)
                self.wait_for(unfinished=0)
                new.unsubscribe(self.group)
            self.assertGreaterEqual(ignored, 3)  # random ids overlap once in 9,000 times

    def test_a_persistent_session_continues_the_packet_ids_of_the_one_it_replaces(self):
        self.declare(prefetch=4, retry_min_s=0, max_deliveries=0)
        self.publisher.publish("settings", "x", 1, retain=True)
        self.publish(4)
        ids = set()
        for _ in range(3):
            worker = self.connect(client_id="configured", expiry=600)
            worker.subscribe("settings", 1)
            worker.message()
            worker.subscribe(self.group, 1)
            ids |= {worker.message(ack=False).id for _ in range(4)}
        self.assertEqual(len(ids), 12)

    def qos2_worker(self, jobs):
        self.declare(max_deliveries=5)
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": self.topic, "payload": "job", "qos": 2}] * jobs)
        worker = self.connect()
        worker.subscribe(self.group, 2)
        return worker

    def test_a_failed_qos_2_worker_takes_few_jobs_with_it(self):
        worker = self.qos2_worker(100)
        for _ in range(50):
            worker.message()
        time.sleep(2)  # its handler has thrown, and the socket is still open
        worker.close()
        self.expect_alarm("qos2_unconfirmed", "redeliver_qos2")
        self.assertLessEqual(self.get(self.path)["dead_letters_stored"], 4)

    @tier.deep_only
    def test_a_qos_2_worker_still_gets_its_batch(self):
        worker = self.qos2_worker(8)
        released = 0
        while released < 8:
            packet = worker.early.pop(0) if worker.early else worker.receive()
            released += packet.kind == mqtt.PUBREL
            if packet.kind == mqtt.PUBLISH:
                worker.ack(mqtt.PUBREC, packet.id)
        self.wait_for(inflight=8)

    @tier.deep_only
    def test_a_brief_consumer_at_qos_0_is_reported(self):
        self.vacate()
        self.publish(3)
        worker = self.connect()
        worker.subscribe(self.group, 0)
        worker.message()
        self.wait_for(unfinished=0)  # a look consumes the jobs
        worker.close()
        self.expect_alarm("group_qos0", "subscribe at QoS 1")

    def test_qos_0_on_a_declared_group_is_reported(self):
        self.declare()
        worker = self.connect()
        worker.subscribe(self.group, 0)
        self.expect_alarm("group_qos0", "subscribe at QoS 1")
        worker.unsubscribe(self.group)
        self.send(qos=0)
        self.expect_alarm("group_qos0", "publish at QoS 1")


class OptionTest(QueueCase):
    options = ("durable_queues false",)

    def test_the_option_switches_either_way(self):
        worker = self.member()
        self.wait_for(durable=False)
        self.refused("true, false or auto", "PUT", "/configs", {"durable_queues": "yes"})
        self.call(200, "PUT", "/configs", {"durable_queues": True})
        worker.disconnect()
        self.wait_for(durable=True, member_count=0)
        self.assertEqual(self.send(), 0)
        self.call(200, "PUT", "/configs", {"durable_queues": False})
        self.wait_for(unfinished=1, dead_letters=0)  # the job still waits for a consumer
        worker = self.member()
        self.assertEqual(worker.message().payload, b"x")
        self.wait_for(unfinished=0)
        worker.disconnect()
        wait_until(lambda: self.node.api("/api/v5" + self.path)[0] == 404, PATIENCE_S, "it ends")
        self.assertEqual(self.send(), NO_SUBSCRIBER)
        self.assertIs(self.get("/configs/durable_queues")["effective"], False)
        option, = self.call(200, "PUT", "/configs", {"durable_queues": "auto"}).body
        self.assertEqual((option["value"], option["effective"]), ("auto", True))


if __name__ == "__main__":
    unittest.main()
