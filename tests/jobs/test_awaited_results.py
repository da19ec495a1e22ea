"""The window of consumers that publish a result in each job."""
import collections
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until

JOBS = 320


class AwaitedResultTest(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(Cluster(1)).nodes[0]
        shop = mqtt.Client(self.node.mqtt, "shop")
        shop.subscribe("$queue/jobs", 1)
        shop.unsubscribe("$queue/jobs")
        for job in range(JOBS):
            shop.publish("jobs", b"%d" % job, 1)

    def connect(self, client_id="worker", **options):
        self.worker = mqtt.Client(self.node.mqtt, client_id, **options)
        self.worker.subscribe("$queue/jobs", 1, wait=False)
        self.held = collections.deque()
        self.most_held = 0

    def read(self):
        packet = self.worker.receive()
        self.assertIsNotNone(packet, f"nothing arrives while {len(self.held)} jobs are held")
        if packet.kind == mqtt.PUBLISH:
            self.held.append(packet)
            self.most_held = max(self.most_held, len(self.held))
        return packet.kind

    def collect(self, count):
        while len(self.held) < count:
            self.read()

    def publish_result(self):
        self.worker.publish("results", b"done", 1, wait=False)
        while self.read() != mqtt.PUBACK:
            pass

    def finish_after_puback(self):
        self.publish_result()
        self.worker.ack(mqtt.PUBACK, self.held.popleft().id)

    def test_a_consumer_that_awaits_each_puback_never_has_more_than_ten_waiting(self):
        self.connect("paho81234567890")
        for job in range(JOBS):
            self.collect(1)
            time.sleep(3 if job in (0, 100) else 0)
            self.finish_after_puback()
        self.assertLessEqual(self.most_held, 11)

    def test_paho_is_not_taken_for_a_pool_if_its_jobs_publish_several_results_or_none(self):
        self.connect("paho81234567890")
        for results in (1, 2, 0, 3, 0) * 12:
            self.collect(1)
            for _ in range(results):
                time.sleep(0.05)
                self.publish_result()
            self.worker.ack(mqtt.PUBACK, self.held.popleft().id)
        self.assertLessEqual(self.most_held, 11)

    def test_a_pool_that_awaits_each_puback_and_acknowledges_in_order_is_not_limited(self):
        self.connect()
        for _ in range(JOBS // 2):
            self.collect(2)
            time.sleep(0.1)
            for _ in range(2):
                self.publish_result()
            for _ in range(2):
                self.worker.ack(mqtt.PUBACK, self.held.popleft().id)
            if self.most_held > 11:
                break
        self.assertGreater(self.most_held, 11)

    def test_a_batch_writer_that_awaits_each_puback_gets_its_batches(self):
        self.connect()
        for _ in range(JOBS // 16):
            self.collect(16)
            for _ in range(16):
                self.finish_after_puback()

    def test_the_waits_of_a_distant_batch_writer_do_not_grow(self):
        self.connect()
        for _ in range(8):
            self.collect(16)
            for _ in range(16):
                time.sleep(0.005)
                self.finish_after_puback()

    def test_a_consumer_that_does_not_wait_gets_a_large_window(self):
        self.connect()
        for _ in range(100):
            self.collect(1)
            result = mqtt.text("results") + self.worker.new_id().to_bytes(2, "big")
            answer = self.held.popleft().id.to_bytes(2, "big")
            self.worker.send(mqtt.packet(mqtt.PUBLISH, 2, result)
                             + mqtt.packet(mqtt.PUBACK, 0, answer))
        self.collect(20)

    @tier.deep_only
    def test_a_consumer_that_hangs_in_a_long_first_job_raises_an_alarm_and_recovers(self):
        self.connect(keepalive=10)
        self.collect(20)
        self.worker.publish("results", b"done", 1, wait=False)
        time.sleep(11)
        self.worker.close()
        wait_until(lambda: "prefetch=8" in str(self.node.api("/api/v5/alarms")), 10, "the alarm")
        self.connect()
        time.sleep(25)
        for job in range(JOBS):
            self.collect(1)
            if job % 100 == 0:
                self.finish_after_puback()
            else:
                self.worker.ack(mqtt.PUBACK, self.held.popleft().id)
        self.assertLessEqual(self.most_held, 11)

    @tier.deep_only
    def test_a_restarted_pool_keeps_its_window(self):
        self.connect()
        self.collect(20)
        self.worker.publish("status", b"busy", 1, wait=False)
        time.sleep(10)
        self.worker.close()
        self.connect()
        self.collect(20)


if __name__ == "__main__":
    unittest.main()
