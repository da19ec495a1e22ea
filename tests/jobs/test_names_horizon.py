"""Ended names last for their week, or an alarm says that they do not."""
import shlex
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import Cluster, is_sanitized, wait_until
from testlib.clock import DAY, HOUR, Clock
from testlib.control_case import PATIENCE_S
from testlib.names import end_names
from testlib.step_case import pairs, step

DUPLICATE = pairs(duplicate="true")


class HorizonTest(unittest.TestCase):
    def start(self, *options):
        cluster = Cluster(1, options=options)
        self.clock = Clock(cluster)
        self.node, = self.enterContext(cluster).nodes
        self.client = self.connect(5)

    def connect(self, version):
        client = mqtt.Client(self.node.mqtt, version=version, keepalive=0, timeout=PATIENCE_S)
        self.addCleanup(client.close)
        return client

    def alarm(self, name):
        rows = self.node.api("/api/v5/alarms")[1]["data"]
        return next((a for a in rows if a["name"] == name), {})

    def await_alarm(self, name, severity):
        wait_until(lambda: self.alarm(name).get("severity") == severity, PATIENCE_S,
                   f"{name} is {severity}")
        return self.alarm(name)

    def follow(self, alarm):
        command, = alarm["commands"]
        return ctl(self.node, *shlex.split(command)[1:]).stdout

    def limit(self):
        return self.node.api("/api/v5/nodes")[1][0]["ended_names_limit"]

    @tier.deep_only
    def test_a_short_horizon_is_reported_with_a_limit_that_holds_a_week(self):
        self.start("max_ended_names 200")
        end_names(self.node, range(300))
        self.await_alarm("ended_names_horizon", "warning")
        self.clock.advance(2 * DAY)
        self.follow(self.await_alarm("ended_names_horizon", "notice"))
        self.await_alarm("ended_names_horizon", None)
        self.assertIn(self.limit(), range(700, 1400))

    def test_a_notice_comes_before_the_first_name_is_forgotten(self):
        self.start("max_ended_names 4000")
        end_names(self.node, range(2200))
        notice = self.await_alarm("ended_names_horizon", "notice")
        self.assertIn("at the present rate", notice["message"])
        self.assertIn(DUPLICATE, step(self.client, "$delayed/1;id=order-0;once/close").body)
        self.follow(notice)
        self.await_alarm("ended_names_horizon", None)

    def test_the_default_is_a_tenth_of_the_memory(self):
        self.start("memory_limit 1000MiB")
        wait_until(lambda: self.limit() == (100 << 20) // 64, PATIENCE_S, "the leader sets it")

    def test_a_node_with_4_gib_has_room_for_a_week_of_60_orders_a_second(self):
        self.start("memory_limit 3GiB")
        wait_until(lambda: self.limit() == (307 << 20) // 64, PATIENCE_S, "the leader sets it")
        capacity = self.node.api("/api/v5/nodes")[1][0]["ended_names_capacity"]
        self.assertGreater(capacity, max(60 * 7 * DAY, 200 * 2 * DAY))

    def test_a_payment_is_a_repeat_for_seven_days_with_a_notice(self):
        def pay():
            return step(self.client, "paid", dedup_id="january", delayed_cancel="plan-7").body

        self.start()
        for is_repeat in False, True:
            step(self.client, "$delayed/30d;id=plan-7;once=false/close")
            self.assertEqual(DUPLICATE in pay(), is_repeat)
        self.assertIn("settled", self.follow(self.await_alarm("timeout_left_pending", "notice")))
        self.clock.advance(7 * DAY - HOUR)
        self.await_alarm("timeout_left_pending", None)
        self.assertIn(DUPLICATE, pay())
        self.clock.advance(2 * HOUR)
        self.assertNotIn(DUPLICATE, pay())

    @tier.deep_only
    @unittest.skipIf(is_sanitized(), "a sanitizer multiplies the memory")
    def test_the_first_of_over_a_million_orders_is_remembered(self):
        self.start("memory_limit 1000MiB")
        end_names(self.node, range(1_100_000))
        self.node.kill()
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        self.assertIn(DUPLICATE, step(self.connect(5), "$delayed/1;id=order-0;once/close").body)


if __name__ == "__main__":
    unittest.main()
