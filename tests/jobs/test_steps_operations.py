"""Steps under failures and limits, with access rules and bridges, and the example service."""
import collections
import concurrent.futures
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import send
from ctl import AVOCETCTL, ctl
from harness import MOSQUITTO, Cluster, wait_until
from test_bridge import Mosquitto
from testlib.control_case import PATIENCE_S
from testlib.step_case import (FINISHED, NOT_AUTHORIZED, RETRY_LATER, StepCase, pairs, step,
                               user_properties)

CHECKOUT = pathlib.Path(__file__).resolve().parents[2] / "deploy/examples/checkout.py"


def metric(node, name):
    lines = send(node, "GET", "/api/v5/prometheus/stats").body.splitlines()
    return next(int(line.split()[-1]) for line in lines if line.split()[0] == name)


@tier.deep_only
class FailureTest(StepCase):
    node_count = 3
    options = ("duplicate_window 1h",)

    def assert_known(self, node):
        """Without its key, the message would have no subscriber."""
        client = self.connect(node)
        self.assertEqual({step(client, "nobody", dedup_id=key).reason for key in range(300)}, {0})

    def offline(self, node, *words):
        subprocess.run([AVOCETCTL, *words, "--config", node.config], check=True, timeout=60,
                       stdin=subprocess.DEVNULL, capture_output=True)

    def test_keys_survive_failover_restart_snapshot_restore_and_salvage(self):
        leader = self.cluster.leader()
        client = self.connect(leader)
        self.assertEqual({step(client, "nobody", dedup_id=k).reason for k in range(300)}, {0x10})
        leader.kill()
        survivor = self.cluster.leader()
        wait_until(survivor.serving, PATIENCE_S, "the new leader serves")
        self.assert_known(survivor)

        subprocess.run(leader.command() + ["--rejoin", "--yes"], check=True, capture_output=True)
        leader.start()
        leader.wait_serving(60)
        self.assertEqual(metric(leader, "avocet_cluster_snapshots_installed"), 1)
        wait_until(lambda: metric(leader, "avocet_dedup_keys") == 300, PATIENCE_S, "300 keys")
        for node in self.nodes:
            node.kill()
        self.cluster.start()
        self.assert_known(leader)

        backup = pathlib.Path(self.cluster.dir, "backup")
        ctl(self.cluster.leader(), "backup", backup)
        with Cluster(1) as other:
            node = other.nodes[0]
            data = pathlib.Path(node.dir, "data")
            self.assertEqual(node.terminate(), 0)
            for name in ("log", "state"):
                shutil.rmtree(data / name)
            self.offline(node, "restore", backup)
            other.start()
            node.unfreeze()
            self.assert_known(node)
            node.kill()
            self.offline(node, "salvage", data / "salvaged")
            for name in ("log", "state"):
                shutil.rmtree(data / name)
                (data / "salvaged" / name).rename(data / name)
            other.start()
            self.assert_known(node)


@tier.deep_only
class NoQuorumTest(StepCase):
    node_count = 3

    def test_an_unknown_outcome_does_not_look_like_a_late_payment(self):
        ctl(self.node, "timeouts", "set", "order", "closed", "x", "+15m")
        plain = {"topic": "paid", "payload": "x", "qos": 1}
        payment = dict(plain, dedup_id="k", delayed_cancel="order")
        as_property = dict(plain, dedup_id="k",
                           properties={"user_properties": {"delayed-cancel": "order"}})
        pay = ("publish", "paid", "x", "--dedup-id", "k", "--delayed-cancel", "order")
        others = [node for node in self.nodes if node is not self.node]
        for node in others:
            node.pause()
        with concurrent.futures.ThreadPoolExecutor(5) as pool:
            command = pool.submit(ctl, self.node, *pay, code=1)
            answers = list(pool.map(lambda request: self.call(503, "POST", *request).body, [
                ("/publish", payment), ("/publish", as_property),
                ("/publish/bulk", [plain, payment]), ("/publish", plain)]))
        for node in others:
            node.resume()
        self.assertEqual([(a[-1] if isinstance(a, list) else a)["reason_code"] for a in answers],
                         [RETRY_LATER, RETRY_LATER, RETRY_LATER, 0x83])
        self.assertIn("outcome is unknown", command.result().stderr)
        wait_until(lambda: send(self.node, "POST", "/api/v5/publish", payment).status < 300,
                   PATIENCE_S, "the repeat is accepted")


@tier.deep_only
class SingleNodeTest(StepCase):
    @classmethod
    def setUpClass(cls):
        acl = cls.enterClassContext(tempfile.NamedTemporaryFile("w"))
        acl.write("topic readwrite #\ntopic deny secret\n")
        acl.flush()
        cls.options = ("acl_file " + acl.name,)
        super().setUpClass()

    def test_a_replay_of_the_log_decides_as_the_node_did(self):
        """The log of a single node lacks clean sessions and their plain subscriptions."""
        self.declare(job_properties=True)
        member, reader = self.member(version=5), self.connect()
        reader.subscribe("done", 1)
        self.publish(1)
        job = user_properties(member.message(ack=False))["job-id"]
        step(member, "$delayed/900;id=t/closed")
        answer = step(member, "done", job_ack=job, dedup_id="k", delayed_cancel="t")
        self.assertEqual(answer.reason, 0)
        self.node.kill()
        self.cluster.start()
        self.wait_for(unfinished=0)
        self.assertEqual(self.get("/mqtt/delayed/messages?delayed_id=t")["data"], [])
        self.assertEqual(step(self.connect(), "done", dedup_id="k").reason, 0)

    def test_a_denied_step_has_no_effect(self):
        self.declare(job_properties=True)
        member = self.member(version=5)
        self.publish(1)
        job = user_properties(member.message(ack=False))["job-id"]
        step(member, "$delayed/900;id=denied/closed")
        for topic in ("secret", "$dedup/k/secret", "$dedup/k/$delayed/1/secret"):
            answer = step(member, topic, job_ack=job, dedup_id="k", delayed_cancel="denied")
            self.assert_refused(answer, NOT_AUTHORIZED, "not authorized")
        answer = step(member, "open", job_ack=job, dedup_id="k", delayed_cancel="denied")
        self.assertEqual(answer.reason, 0x10)

    def test_a_consumer_that_timed_out_wins_if_it_is_first(self):
        self.declare(job_properties=True, ack_timeout_s=1)
        slow = self.member(version=5)
        self.publish(1)
        job = user_properties(slow.message(ack=False))["job-id"]
        other = self.member(version=5)
        self.assertEqual(user_properties(other.message(ack=False))["job-id"], job)
        self.assertEqual(step(slow, "result", job_ack=job).reason, 0x10)
        self.assertEqual(step(other, "result", job_ack=job).reason, FINISHED)

    def test_a_job_on_disk_is_not_reported_as_finished(self):
        ctl(self.node, "config", "set", "max_queue_head_messages=4")
        self.addCleanup(ctl, self.node, "config", "set", "max_queue_head_messages=0")
        self.declare(job_properties=True, on_reject="retry", retry_min_s=600)
        member, jobs = self.member(version=5), []
        self.publish(40)
        for _ in range(40):
            message = member.message(ack=False)
            jobs.append(user_properties(message)["job-id"])
            member.send(mqtt.packet(mqtt.PUBACK, 0, message.id.to_bytes(2, "big") + b"\x80"))
        self.assertEqual(step(member, "result", job_ack=jobs[10]).reason, 0x10)
        self.assertEqual(step(member, "result", job_ack=jobs[10]).reason, FINISHED)


@tier.deep_only
class LimitTest(StepCase):
    options = ("max_dedup_keys 3", "duplicate_window 1h")

    def test_the_limit_the_alarm_and_the_window(self):
        self.declare(max_messages=1)
        client = self.connect()
        self.assertEqual([step(client, self.topic, dedup_id=key).reason for key in "aba"],
                         [0, RETRY_LATER, 0])
        self.declare(max_messages=100)
        self.assertEqual([step(client, self.topic, dedup_id=key).reason for key in "bc"], [0, 0])
        self.wait_for(depth=3)
        self.assert_refused(step(client, self.topic, dedup_id="d"), RETRY_LATER, "max_dedup_keys")
        self.refused("max_dedup_keys", "POST", "/publish",
                     {"topic": "t", "payload": "x", "dedup_id": "d"}, status=503)
        old = self.connect(version=4)
        old.publish("$dedup/d/t", "x", 1, wait=False)
        self.assert_disconnected(old)
        wait_until(lambda: "dedup_keys_high" in [a["name"] for a in self.get("/alarms")["data"]],
                   PATIENCE_S, "the alarm")
        self.assertEqual([metric(self.node, "avocet_dedup_" + name)
                          for name in ("keys", "keys_limit", "duplicates", "refused")],
                         [3, 3, 1, 3])
        ctl(self.node, "config", "set", "duplicate_window=1s")
        wait_until(lambda: metric(self.node, "avocet_dedup_keys") == 0, PATIENCE_S, "keys expire")
        step(client, self.topic, dedup_id="a")
        self.wait_for(depth=4)


@tier.deep_only
@unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
class BridgeTest(StepCase):
    @classmethod
    def setUpClass(cls):
        cls.remote = Mosquitto()
        cls.addClassCleanup(cls.remote.close)
        cls.options = ("connection north", "address 127.0.0.1:%d" % cls.remote.port,
                       "bridge_protocol_version mqttv50", "topic in in 1", "topic out out 1")
        super().setUpClass()

    def test_keys_cross_as_data_and_conditions_do_not_cross(self):
        local, remote = self.connect(), mqtt.Client(self.remote.port, "r", version=5)
        self.addCleanup(remote.close)
        local.subscribe("in", 1)
        remote.subscribe("out", 1)
        wait_until(lambda: remote.publish("in", "probe", 1) and local.message(0.2), PATIENCE_S,
                   "the bridge is up")
        remote.publish("in", "condition", 1, properties=pairs(dedup_id="k", delayed_cancel="a"))
        for qos in (1, 1, 0):
            remote.publish("in", "keyed", qos, properties=pairs(dedup_id="k"))
        for _ in range(3):
            while (message := local.message()).payload == b"probe":
                pass
            self.assertEqual((message.payload, user_properties(message)),
                             (b"keyed", {"origin-dedup-id": "k"}))
        self.assertIn("cannot cross a bridge", self.node.tail())
        step(local, "out", dedup_id="k")
        self.assertEqual(user_properties(remote.message()), {"origin-dedup-id": "k"})


@tier.deep_only
class ExampleTest(StepCase):
    ORDERS = 150

    def start_service(self, timeout_s=1):
        service = subprocess.Popen(
            [sys.executable, CHECKOUT, f"127.0.0.1:{self.node.mqtt}", str(timeout_s)])
        self.addCleanup(service.wait)
        self.addCleanup(service.kill)
        return service

    def group_path(self, name):
        return "/shared_groups/" + urllib.parse.quote("$queue/" + name, safe="")

    def test_a_qos_0_message_is_not_taken_for_a_job(self):
        path = self.group_path("payments/received")
        self.call(200, "PUT", path, {"job_properties": True})
        books, client = self.connect(), self.connect()
        books.subscribe("orders/paid", 1)
        for order in ("plain", "forged", "real"):
            step(client, f"$delayed/900;id=order-{order}/orders/closed", order)
        service = self.start_service()
        wait_until(lambda: self.get(path)["member_count"] == 1, PATIENCE_S, "the service runs")
        client.publish("payments/received", "plain", 0)
        client.publish("payments/received", "forged", 0, properties=pairs(job_id=1 << 40))
        step(client, "payments/received", "real")
        self.assertEqual(books.message().payload, b"real")
        wait_until(lambda: self.get(path)["unfinished"] == 0, PATIENCE_S, "the job is done")
        self.assertIsNone(service.poll())

    def test_early_and_repeated_payments(self):
        payments = self.group_path("payments/received")
        self.call(200, "PUT", payments, {"job_properties": True, "on_reject": "retry"})
        self.call(200, "PUT", self.group_path("orders/new"), {"job_properties": True})
        books, client = self.connect(), self.connect()
        books.subscribe(["orders/paid", "orders/closed", "payments/refund"], 1)
        self.start_service(900)
        step(client, "payments/received", "early card")
        wait_until(lambda: self.get(payments)["retrying"] == 1, PATIENCE_S, "it waits")
        step(client, "orders/new", "early")
        self.assertEqual(books.message().topic, "orders/paid")
        for _ in range(2):
            step(client, "orders/new", "early")
            step(client, "payments/received", "early card")
            step(client, "payments/received", "early cash")
        refund = books.message()
        self.assertEqual((refund.topic, refund.payload), ("payments/refund", b"early cash"))
        wait_until(lambda: self.get(payments)["unfinished"] == 0, PATIENCE_S, "all are handled")
        self.assertIsNone(books.message(0.5))

    def test_every_order_has_one_outcome_although_services_are_killed(self):
        inputs = ("orders/new", "payments/received")
        for name in inputs:
            self.call(200, "PUT", self.group_path(name), {"job_properties": True})
        books, client = self.connect(), self.connect()
        books.subscribe(["orders/paid", "orders/closed", "payments/refund"], 1)
        services = collections.deque(self.start_service() for _ in range(3))
        for order in range(self.ORDERS):
            step(client, "orders/new", str(order))
        wait_until(lambda: self.get(self.group_path(inputs[0]))["unfinished"] == 0, PATIENCE_S,
                   "all time-outs are set")
        for order in range(self.ORDERS):
            step(client, "payments/received", str(order))
            time.sleep(0.01)
            if order % 40 == 20:
                services.popleft().kill()
                services.append(self.start_service())
        outcomes = collections.defaultdict(list)
        while (message := books.message(2)) is not None or \
                self.get(self.group_path(inputs[1]))["unfinished"] > 0:
            if message is not None:
                outcomes[message.payload].append(message.topic)
        self.assertEqual(len(outcomes), self.ORDERS)
        kinds = {tuple(topics) for topics in outcomes.values()}
        self.assertLessEqual(kinds, {("orders/paid",), ("orders/closed", "payments/refund")})
        self.assertIn(("orders/closed", "payments/refund"), kinds)


if __name__ == "__main__":
    unittest.main()
