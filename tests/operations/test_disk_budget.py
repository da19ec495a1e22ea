"""A shortage of disk space refuses new work, and changes no outcome."""
import os
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from full_node import QUEUE, FullNode
from harness import Cluster, wait_until
from test_disk_bounds import MIB, gauge, publish_each, publisher
from test_disk_shortage import await_alarm
from test_full_moves import reject
from test_storage import data, fill_disk, small_disk
from testlib import shortages
from testlib.clock import Clock
from testlib.step_case import RETRY_LATER, step
from tier import deep_only

ORDERS = 10


class PaymentTest(unittest.TestCase):
    def open_shop(self, count):
        cluster = Cluster(count)
        self.clock = Clock(cluster)
        for node in cluster.nodes:
            self.enterContext(small_disk(data(node), 256))
        self.nodes = self.enterContext(cluster).nodes
        self.shop = publisher(self.nodes[-1])
        ctl(self.nodes[0], "queues", "set", "$queue/paid", "declared=true")
        self.closer = mqtt.Client(self.nodes[0].mqtt, version=5, keepalive=0, timeout=60)
        self.closer.subscribe("$queue/close", 1)
        for order in range(ORDERS + 1):
            step(self.shop, f"$delayed/1h;id={order}/close", str(order))

    def pay(self, order):
        return step(self.shop, "paid", dedup_id=order, delayed_cancel=str(order)).reason

    @deep_only
    def test_payments_pass_while_time_outs_fire(self):
        self.open_shop(3)
        shortages.leave_of_reserve(self.nodes, 1 / 4)
        self.assertEqual([self.pay(order) for order in range(ORDERS)], [0] * ORDERS)
        self.clock.advance(3600)
        self.assertEqual(self.closer.message().payload, b"%d" % ORDERS)

    def test_refused_payments_get_a_minute(self):
        self.open_shop(1)
        node, = self.nodes
        balloon = fill_disk(node)
        wait_until(lambda: gauge(node, "disk_available_bytes") < MIB, 20, "the node notices")
        self.assertEqual(self.pay(0), RETRY_LATER)
        self.clock.advance(3600)
        await_alarm(node, "delayed_held", "the disks are full")
        os.remove(balloon)
        await_alarm(node, "delayed_held", "a minute")
        self.shop = publisher(node)  # its keep-alive has passed
        self.assertEqual([self.pay(order) for order in range(ORDERS)], [0] * ORDERS)
        self.clock.advance(60)
        self.assertEqual(self.closer.message().payload, b"%d" % ORDERS)


@deep_only
class BadHalfTest(FullNode, unittest.TestCase):
    """Each dead letter takes twice the space of its job."""
    payload = bytes(4020)
    window = 50

    def disk(self):
        return small_disk(data(self.node), 256)

    def test_the_healthy_jobs_arrive(self):
        count = 27000
        ctl(self.node, "queues", "set", QUEUE, "declared=true")
        for first in range(0, count, self.window):
            topics = [f"jobs/{n}" for n in range(first, first + self.window)]
            self.assertEqual(self.send(topics, False), self.window)
        self.node.wait_for_checkpoint()
        fill_disk(self.node)
        time.sleep(1)
        consumer = self.connect("consumer")
        consumer.subscribe(QUEUE, 1)
        for number in range(count):
            job = consumer.message(20, ack=False)
            self.assertIsNotNone(job, f"job {number}\n{'' if job else self.diagnosis()}")
            if number < count // 2:
                reject(consumer, job)
            else:
                consumer.ack(mqtt.PUBACK, job.id)
        reserve = gauge(self.node, "disk_reserve_bytes")
        wait_until(lambda: gauge(self.node, "disk_available_bytes") > reserve, 40,
                   "the reserve is whole again")
        # The dead letters take as much space as all the jobs did.
        self.remedy("dead-letters", "delete", QUEUE, "--all")


@deep_only
class LongBacklogTest(unittest.TestCase):
    def test_no_fixed_size_limits_a_connected_session(self):
        """Its share would be larger by default, but this host may have a small disk."""
        count, payload = 1300, bytes(1_000_000)
        with Cluster(1, options=["max_queue_disk 3GB"]) as cluster:
            node, = cluster.nodes
            if gauge(node, "disk_available_bytes") < 4000 * MIB:
                self.skipTest("needs 4 GB of free space")
            slow = mqtt.Client(node.mqtt, "slow", version=5, clean=False, expiry=3600,
                               keepalive=0, timeout=60)
            slow.subscribe("images/#", 1)
            topics = [f"images/{n}" for n in range(count)]
            self.assertEqual(publish_each(publisher(node), topics, payload), 0)
            self.assertEqual([slow.message().topic for _ in topics], topics)


if __name__ == "__main__":
    unittest.main()
