"""Ordinary choices and mishaps around the shop, one at a time."""
import os
import re
import shlex
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import free_ports
from testlib import shops
from testlib.shop_case import PATIENCE_S, ShopCase, call

QUOTA_EXCEEDED = 0x97


@tier.deep_only
class MistakeTest(ShopCase):
    def open(self, kind):
        self.shop = self.enterContext(kind(self.cluster))
        self.shop.wait_for_workers()
        return self.shop

    def connect(self, port=None, **options):
        client = mqtt.Client(port or self.node.mqtt, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client

    def assert_events(self, *expected):
        self.wait_until(lambda: len(set(self.shop.events())) >= len(expected) and
                        self.shop.group()["unfinished"] == 0, expected)
        self.assertCountEqual({" ".join(event) for event in self.shop.events()}, expected)

    def restart_with(self, node, *lines):
        node.terminate()
        with open(node.config, "a") as file:
            file.write("\n".join(lines) + "\n")
        node.start()
        node.wait_serving()

    def fill(self, topic, size, **options):
        writer = self.connect(version=5)
        self.assertTrue(any(
            writer.publish(topic.format(n), os.urandom(size), 1, **options).reason == QUOTA_EXCEEDED
            for n in range(5000)))

    def test_the_time_out_and_the_payment_have_one_key_and_topic(self):
        shop = self.open(shops.PahoShop)
        shop.publish("$delayed/900;id=order-1/orders/1/event", "close", dedup_id="1")
        shop.publish("orders/1/event", "paid", dedup_id="1", delayed_cancel="order-1")
        self.assert_events("1 event")
        self.assertEqual(self.pending(), [])

    def test_the_api_key_is_rotated(self):
        shop = self.open(shops.WebShop)
        shop.order(1, 900)
        shop.order(2, 900)
        secret = call(self.node, "POST", "api_key/shop/rotate")["api_secret"]
        shop.pay(1)
        shop.login = ("shop", secret)
        ctl(self.node, "keys", "retire", "shop")
        shop.pay(1)
        shop.pay(2)
        self.assert_events("1 paid", "2 paid")

    def test_another_service_takes_the_payment(self):
        shop = self.open(shops.WebShop)
        self.connect(username="orders").publish("$delayed/900;id=order-1/orders/1/close", "x", 1)
        refusal = shop.request("POST", "publish", topic="orders/1/paid", payload="paid", qos=1,
                               dedup_id="payment-1", delayed_cancel="order-1")
        self.assertEqual(refusal.json()["timeout_state"], "unknown")
        self.wait_for_alarm("avocetctl tenants set")
        command = re.search("avocetctl (tenants set .*)", "\n".join(self.alarms()))[1]
        ctl(self.node, *shlex.split(command))
        shop.pay(1)
        self.assert_events("1 paid")
        self.assertEqual(self.pending(), [])

    def test_two_mount_points_use_one_name(self):
        ports = free_ports(2)
        self.restart_with(self.node, *(f"listener {port} 127.0.0.1\nmount_point orders/{n}/"
                                       for n, port in enumerate(ports)))
        self.open(shops.PahoShop)
        for port in ports:
            self.connect(port).publish("$delayed/2;id=order-1/close", "x", 1)
        self.assert_events("0 close", "1 close")

    def test_the_cluster_is_full(self):
        for node in self.cluster.nodes:
            self.restart_with(node, "memory_limit 128M")
        shop = self.open(shops.PahoShop)
        shop.order(1, 900)
        shop.order(2, 900)
        self.fill("state/{}", 100_000, retain=True)
        shop.publish("$delayed/0;id=order-1/orders/1/close", "")
        shop.pay(2)
        self.assert_events("2 paid")
        self.assertEqual(self.pending(), [])

    def test_an_unrelated_group_fills_the_disk(self):
        ctl(self.node, "config", "set", "max_queue_disk=8000000")
        ctl(self.node, "groups", "set", "$queue/forgotten", "declared=true")
        shop = self.open(shops.PahoShop)
        self.fill("forgotten", 100_000)
        shop.publish("$delayed/1/forgotten", "x")
        shop.order(1, 1)
        shop.order(2, 900)
        shop.pay(2)
        self.assert_events("1 close", "2 paid")

    def test_a_worker_acknowledges_the_jobs_of_its_old_connection(self):
        def take_jobs(count):
            worker = self.connect(client_id="worker")
            worker.subscribe("$queue/jobs", 1)
            for number in range(count):
                self.connect().publish("jobs", str(number), 1)
            return worker, [worker.message(ack=False) for _ in range(4)]
        worker, old_jobs = take_jobs(8)
        worker.close()
        worker, _ = take_jobs(0)
        for job in old_jobs:
            worker.ack(mqtt.PUBACK, job.id)
        time.sleep(0.5)
        self.assertEqual(call(self.node, "GET", "shared_groups/%24queue%2Fjobs")["unfinished"], 8)

    def test_a_qos_0_time_out_fires_while_the_workers_are_away(self):
        shop = self.open(shops.PahoShop)
        shop.stop_workers()
        shop.client.publish("$delayed/1;id=order-1/orders/1/close", "not paid")
        self.wait_until(lambda: shop.group().get("unfinished") == 1, "the time-out waits")
        shop.start_workers()
        self.assert_events("1 close")

    def test_only_a_stream_matches_a_time_out(self):
        ctl(self.node, "streams", "create", "audit", "orders/#")
        self.connect().publish("$delayed/1;id=order-1/orders/1/close", "not paid", 1)
        self.wait_for_alarm("$delayed")
        self.open(shops.PahoShop)
        ctl(self.node, "dead-letters", "replay", "$delayed", "--all")
        self.assert_events("1 close")

    def test_mqtt_311_misaddresses_jobs(self):
        shop = self.open(shops.OldProtocolShop)
        shop.publish("$delayed/15m/orders/1/close", "not paid")
        self.assertEqual([row["delayed_interval"] for row in self.pending()], [900])
        shop.publish("$queue/orders/2/paid", "paid")
        shop.publish("$delayed/-1/orders/3/close", "not paid")
        self.wait_for_alarm("$misaddressed")
        ctl(self.node, "dead-letters", "replay", "$misaddressed", "--all")
        (left,) = call(self.node, "GET", "mqtt/misaddressed")["data"]
        self.assertEqual(left["published_to"], "$delayed/-1/orders/3/close")
        shop.publish("$delayed/0/" + left["topic"], "not paid")
        self.assert_events("2 paid", "3 close")


if __name__ == "__main__":
    unittest.main()
