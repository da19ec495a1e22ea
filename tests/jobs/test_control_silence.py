"""A consumer that holds jobs and is silent shows in the metrics, the slow clients and an alarm."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase


class SilenceTest(ControlCase):
    node_count = 3
    options = ("sys_interval 0",)

    def silent_alarms(self):
        return {alarm["name"].partition("/")[2] for alarm in self.get("/alarms")["data"]
                if alarm["name"].startswith("consumer_silent/")}

    def metric(self, name):
        series = f'avocet_shared_group_{name}{{subscription="{self.group}"}} '
        return int(self.get("/prometheus/stats").partition(series)[2].split()[0])

    def test_held_jobs_are_unfinished_and_have_an_age(self):
        self.declare(prefetch=20)
        worker = self.member()
        self.publish(20)
        jobs = [worker.message(ack=False) for _ in range(20)]
        wait_until(lambda: self.metric("oldest_age_seconds") >= 1, PATIENCE_S, "an age")
        self.assertEqual((self.metric("depth"), self.metric("unfinished")), (0, 20))
        group = self.get(self.path)
        self.assertEqual((group["unfinished"], group["members"][0]["window"]), (20, 20))
        self.assertGreaterEqual(group["oldest_age"], 1)
        for job in jobs:
            worker.ack(mqtt.PUBACK, job.id)
        self.wait_for(unfinished=0, oldest_age=0)

    def test_a_skipped_job_raises_the_alarm_while_later_ones_are_acknowledged(self):
        ctl(self.node, "config", "set", "consumer_silence_alarm=2")
        worker = self.member("skipping")
        self.publish(1)
        skipped = worker.message(ack=False)

        def works_with_alarm():
            self.publish(1)
            worker.message()
            return "skipping" in self.silent_alarms()

        wait_until(works_with_alarm, PATIENCE_S, "the alarm")
        worker.ack(mqtt.PUBACK, skipped.id)
        wait_until(lambda: not works_with_alarm(), PATIENCE_S, "the alarm ends")

    def test_only_silent_holders_are_listed_and_raise_the_alarm(self):
        ctl(self.node, "config", "set", "consumer_silence_alarm=2", "sys_interval=10")
        monitor = mqtt.Client(self.node.mqtt, keepalive=0, timeout=PATIENCE_S)
        monitor.subscribe("$SYS/brokers/+/alarms/activate")
        holders = {}
        for name, declared, clean, node in (("clean", True, True, self.nodes[0]),
                                            ("persistent", True, False, self.nodes[1]),
                                            ("transient", False, True, self.nodes[2]),
                                            ("extending", True, True, self.nodes[0])):
            self.topic, self.group = name, "$queue/" + name
            self.call(200, "PUT", "/shared_groups/%24queue%2F" + name,
                      {"declared": declared, "linger_s": 0})
            client = self.member(name, node, clean=clean)
            self.publish(1)
            holders[name] = client, client.message(ack=False)
        self.member("idle")
        away = mqtt.Client(self.node.mqtt, "away", clean=False)  # it is further behind
        away.subscribe("backlog", 1)
        away.disconnect()
        self.node.wait_offline("away", PATIENCE_S)
        self.topic = "backlog"
        self.publish(50)

        def alarms_are(names):
            holders["extending"][0].publish("$job/extend")
            time.sleep(0.1)
            return self.silent_alarms() == names

        silent = {"clean", "persistent", "transient"}
        wait_until(lambda: alarms_are(silent), PATIENCE_S, "three alarms")
        rows = self.get("/slow_subscriptions")["data"]
        self.assertCountEqual([row["clientid"] for row in rows[:3]], silent)
        self.assertEqual([(row["clientid"], row["silent_ms"]) for row in rows[3:]],
                         [("away", None)])
        for row in rows[:3]:
            self.assertGreaterEqual(row["silent_ms"], 2000)
            self.assertEqual(row["inflight_cnt"], 1)
        self.assertRegex(ctl(self.node, "slow").stdout, r"SILENT(.*\n)+transient .* \d")

        holders["clean"][0].ack(mqtt.PUBACK, holders["clean"][1].id)
        holders["transient"][0].close()
        wait_until(lambda: alarms_are({"persistent"}), PATIENCE_S, "two alarms end")
        wait_until(lambda: b"consumer_silent/" in monitor.message().payload, PATIENCE_S,
                   "an alarm is published")


if __name__ == "__main__":
    unittest.main()
