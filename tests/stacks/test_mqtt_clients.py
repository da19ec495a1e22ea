"""Other projects' clients as the shop's workers: clean sessions, random ids and no policy."""
import os
import pathlib
import re
import subprocess
import sys
import unittest
import urllib.parse

import system_modules  # noqa: F401
import harness
import mqtt
import pypi
import tier
from foreign_programs import class_path, dapr, java, nestjs
from shop.test_shop import Scenarios
from testlib import jvm, shops
from testlib.shop_case import PATIENCE_S, ShopCase, call

QUEUE, SHARE = "$queue/orders/+/+", "$share/shop/orders/+/+"


class ForeignShop(shops.PahoShop):
    def __init__(self, cluster, command, version, qos, subscription):
        super().__init__(cluster)
        self.command, self.version = command, version
        self.qos, self.subscription = qos, subscription

    def spawn(self):
        return subprocess.Popen(
            [*self.command, str(self.node().mqtt), str(self.version), str(self.qos),
             self.subscription, self.ledger],
            cwd=self.cluster.dir, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


@tier.deep_only
class Foreign(Scenarios):
    version, qos, subscription = 5, 1, QUEUE
    # These depend little on the library, and each would start three more JVMs.
    test_a_worker_is_killed = test_all_workers_are_redeployed = None
    test_an_undisturbed_shop_raises_no_alarm = None
    test_the_outbox_and_the_payment_provider_repeat_after_ten_minutes = None

    def command(self):
        return java(self.main_class)

    def kind(self, cluster):
        return ForeignShop(cluster, self.command(), self.version, self.qos, self.subscription)

    def test_the_leader_is_killed(self):
        super().test_the_leader_is_killed()
        self.shop.wait_for_workers()


class LosesFailedJobs:
    def test_one_job_always_throws(self):
        """The manual warns of this: the library completes the job all the same."""
        self.shop.order("broken", 1)
        self.place()
        self.pay()
        self.assert_one_outcome_each()
        self.wait_until(lambda: self.shop.group()["unfinished"] == 0, "all are acknowledged")
        self.assertEqual(self.dead_letters(), [])


class Paho3Test(Foreign, ShopCase):
    main_class = "Paho3Worker"


class Paho3Qos2Test(Paho3Test):
    qos = 2


class Paho5Test(Foreign, ShopCase):
    main_class = "Paho5Worker"


class Paho5Qos2Test(LosesFailedJobs, Paho5Test):
    qos = 2

    test_the_leader_is_killed = None  # no broker can keep a job that the library has completed

    def test_jobs_are_completed_before_the_handler_ends_and_an_alarm_says_so(self):
        self.place()
        self.pay()
        self.assert_one_outcome_each()
        self.wait_for_alarm("early_pubcomp")
        self.shop.ledger.unlink()
        os.mkfifo(self.shop.ledger)  # without a reader, so no handler ends
        orders = range(100, 120, 2)
        for order in orders:
            self.shop.order(order, 900)
        self.pay(orders)
        self.wait_until(lambda: not self.pending() and self.shop.group()["unfinished"] == 0,
                        "all are completed")
        self.shop.ledger.unlink()


class HivemqTest(Foreign, ShopCase):
    main_class = "HivemqWorker"


class Spring5Test(Foreign, ShopCase):
    main_class, subscription = "SpringWorker", SHARE


class Spring3Test(Spring5Test):
    version = 4


@tier.deep_only
class SpringPersistentSessionTest(unittest.TestCase):
    """The handler throws for one of 60 time-outs, which makes Paho reconnect."""
    GROUP = "shared_groups/" + urllib.parse.quote(SHARE, safe="")

    def group(self):
        status, body = self.node.api("/api/v5/" + self.GROUP)
        return body if status == 200 else {}

    def close_the_other_orders(self, replicas):
        command = java("SpringWorker")
        cluster = self.enterContext(harness.Cluster(3))
        self.node = cluster.nodes[0]
        ledger = pathlib.Path(cluster.dir, "ledger")
        ledger.touch()
        for node in cluster.nodes[:replicas]:
            replica = self.enterContext(subprocess.Popen(
                [*command, str(node.mqtt), "4", "1", SHARE, ledger, f"shop-{node.number}"],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            self.addCleanup(replica.kill)
        harness.wait_until(lambda: self.group().get("online") == replicas, 120, "they subscribe")
        shop = mqtt.Client(self.node.mqtt)
        self.addCleanup(shop.close)
        orders = [*range(5), "broken", *range(6, 60)]
        for order in orders:
            shop.publish(f"$delayed/1s/orders/{order}/close", "", qos=1)
        orders.remove("broken")
        harness.wait_until(
            lambda: set(ledger.read_text().splitlines()) == {f"{order} close" for order in orders},
            PATIENCE_S, "the other orders are closed")
        harness.wait_until(lambda: self.group()["unfinished"] == 1, PATIENCE_S, "one job is left")

    def test_one_replica(self):
        self.close_the_other_orders(1)

    def test_two_replicas_and_the_alarm(self):
        self.close_the_other_orders(2)
        lost = harness.wait_until(lambda: self.group()["crash_loop"], 180, "the field")
        harness.wait_until(
            lambda: any(row["kind"] == "job_crash_loop" and lost["msgid"] in row["message"]
                        for row in call(self.node, "GET", "alarms")["data"]),
            PATIENCE_S, "the alarm")
        jobs = harness.wait_until(lambda: call(self.node, "GET", self.GROUP + "/messages")["data"],
                                  PATIENCE_S, "the job waits")
        self.assertEqual([(job["msgid"], job["topic"]) for job in jobs],
                         [(lost["msgid"], "orders/broken/close")])


class PahoForPythonTest(Foreign, ShopCase):
    def command(self):
        return [pypi.program("python"), shops.WORKER]


class NestjsTest(LosesFailedJobs, Foreign, ShopCase):
    version, subscription = 4, SHARE

    def command(self):
        return nestjs()


class DaprTest(Foreign, ShopCase):
    subscription = SHARE

    def command(self):
        return dapr("worker")


@tier.deep_only
class PahoStageTest(unittest.TestCase):
    def test_a_backlog_and_then_a_first_node_that_is_cut_off(self):
        def enqueue(count):
            sender = mqtt.Client(node.mqtt)
            for number in range(count):
                sender.publish("jobs", "0" if number else "10000", qos=1)

        def wait_for(name, unfinished):
            harness.wait_until(
                lambda: call(node, "GET", path + name)["unfinished"] == unfinished, PATIENCE_S,
                f"{unfinished} {name}")

        command, path = java("PahoStage"), "shared_groups/%24queue%2F"
        cluster = self.enterContext(harness.Cluster(3, relayed=True))
        first, node = cluster.followers()
        for name in "jobs", "results":
            call(node, "PUT", path + name, {"declared": True})
        enqueue(300)
        stage = self.enterContext(subprocess.Popen(
            [*command, *(f"tcp://127.0.0.1:{each.mqtt}" for each in (first, node))]))
        self.addCleanup(stage.kill)
        wait_for("results", 300)
        wait_for("jobs", 0)
        cluster.network.isolate(first.number)
        enqueue(20)
        wait_for("results", 320)


@tier.deep_only
class PahoForGoStageTest(unittest.TestCase):
    GROUP = "shared_groups/%24share%2Fstage%2Fjobs"

    def start(self):
        """Go's runtime ends a process that has hung, with a long report."""
        stage = self.enterContext(subprocess.Popen([*dapr("stage"), str(self.node.mqtt)],
                                                   stderr=subprocess.DEVNULL))
        self.addCleanup(stage.kill)
        return stage

    def advised_prefetch(self):
        alarm, = harness.wait_until(
            lambda: [row for row in call(self.node, "GET", "alarms")["data"]
                     if row["name"] == "usage_mistake/blocked_handler"], 90, "the alarm")
        return int(re.search(r"prefetch=(\d+)", alarm["remedy"])[1])

    def follow_the_advice(self, first_job, **policy):
        dapr("stage")
        self.node, = self.enterContext(harness.Cluster(1)).nodes
        call(self.node, "PUT", self.GROUP, dict(policy, declared=True))
        sender = mqtt.Client(self.node.mqtt)
        for number in range(300):
            sender.publish("jobs", "0ms" if number else first_job, qos=1)
        stage = self.start()
        prefetch = self.advised_prefetch()
        stage.kill()
        call(self.node, "PUT", self.GROUP, {"declared": True, "prefetch": prefetch})
        self.start()
        harness.wait_until(lambda: call(self.node, "GET", self.GROUP)["unfinished"] == 0,
                           PATIENCE_S, "all jobs are finished")

    def test_the_advice_ends_a_hang_in_a_long_first_job(self):
        self.follow_the_advice("2s")

    def test_the_advice_ends_a_hang_with_the_prefetch_for_paho_for_java(self):
        self.follow_the_advice("0ms", prefetch=8)


@tier.deep_only
class ManualTest(unittest.TestCase):
    def test_paho_for_java_shows_a_refused_payment_in_its_token(self):
        node, = self.enterContext(harness.Cluster(1)).nodes
        mqtt.Client(node.mqtt).publish("$delayed/1h;id=order-1/orders/1/close", "1", qos=1)
        self.assertEqual(jvm.run(*java("PahoPayment"), str(node.mqtt)).split(),
                         ["[16]", "[131]", "timeout-state=settled"])

    def test_the_example_consumers_for_paho_and_hivemq(self):
        jvm.run(sys.executable, jvm.ROOT / "tests/interop/test_examples.py", "ConsumerTest",
                "-k", "paho", "-k", "hivemq",
                env={**os.environ, "PAHO_JAVA": class_path(), "HIVEMQ_JAVA": class_path()})


if __name__ == "__main__":
    unittest.main()
