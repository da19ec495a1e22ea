"""A naive shop has 100 orders, half of them paid. Whatever happens, each has one outcome."""
import collections
import contextlib
import time
import unittest

import system_modules  # noqa: F401
import tier
from testlib import shops
from testlib.shop_case import ShopCase

ORDERS = range(100)
PAID, UNPAID = ORDERS[::2], ORDERS[1::2]
EXPECTED = {str(order): {"paid" if order in PAID else "close"} for order in ORDERS}
GAP_S = 2
# At QoS 2, a job that a worker has received never runs again. So a worker's end costs these.
DEAD_LETTERS_PER_WORKER = 4


class Scenarios:
    def setUp(self):
        super().setUp()
        self.shop = self.enterContext(self.kind(self.cluster))
        self.shop.wait_for_workers()

    def place(self, orders=ORDERS):
        for order in orders:
            self.shop.order(order, 900 if order in PAID else 1)

    def pay(self, orders=PAID):
        for order in orders:
            self.shop.pay(order)

    def dead_letters(self):
        rows = self.shop.group("/dead_letters?limit=1000").get("data", [])
        return [tuple(row["topic"].split("/")[1:]) for row in rows]

    def outcomes(self):
        outcomes = collections.defaultdict(set)
        for order, event in self.shop.events() + self.dead_letters():
            if order in EXPECTED:
                outcomes[order].add(event)
        return dict(outcomes)

    def assert_one_outcome_each(self, ended_workers=0):
        with contextlib.suppress(AssertionError):  # the comparison says more
            self.wait_until(lambda: len(self.outcomes()) == len(ORDERS), "all outcomes")
        outcomes = self.outcomes()
        wrong = {order: outcomes.get(order) for order in EXPECTED
                 if outcomes.get(order) != EXPECTED[order]}
        self.assertFalse(wrong, f"{len(wrong)} orders are lost or wrong")
        self.assertEqual(self.pending(), [])
        letters = [order for order, _ in self.dead_letters() if order in EXPECTED]
        if self.shop.qos == 1:
            self.assertEqual(letters, [])
            return
        events = self.shop.events()
        self.assertEqual(len(events), len(set(events)), "a QoS 2 job ran twice")
        self.assertLessEqual(len(letters), DEAD_LETTERS_PER_WORKER * ended_workers)
        if letters:
            self.wait_for_alarm("redeliver_qos2")

    def test_all_workers_are_redeployed(self):
        self.place()
        self.pay(PAID[:35])
        self.shop.stop_workers()
        self.pay(PAID[35:])
        time.sleep(GAP_S)
        self.shop.start_workers()
        self.assert_one_outcome_each(ended_workers=shops.WORKERS)

    @tier.deep_only
    def test_an_undisturbed_shop_raises_no_alarm(self):
        before = self.alarms()
        self.place()
        self.pay()
        self.assert_one_outcome_each()
        self.assertLessEqual({alarm.split(":")[0] for alarm in self.alarms()},
                             {alarm.split(":")[0] for alarm in before})

    @tier.deep_only
    def test_one_job_always_throws(self):
        self.shop.order("broken", 1)
        self.place()
        self.pay()
        self.assert_one_outcome_each(ended_workers=1)
        self.wait_until(lambda: self.shop.group()["unfinished"] +
                        self.dead_letters().count(("broken", "close")) == 1, "only that job stays")

    def test_a_worker_is_killed(self):
        self.place()
        self.pay()
        self.shop.kill_a_worker()
        self.assert_one_outcome_each(ended_workers=1)

    def test_the_leader_is_killed(self):
        leader = self.cluster.leader()
        self.place()
        self.pay(PAID[:35])
        leader.kill()
        self.cluster.leader()
        leader.start()
        leader.wait_serving()
        self.pay(PAID[35:])
        self.assert_one_outcome_each(ended_workers=shops.WORKERS)

    @tier.deep_only
    def test_the_outbox_and_the_payment_provider_repeat_after_ten_minutes(self):
        self.place()
        self.pay()
        self.assert_one_outcome_each()
        self.wait_until(lambda: self.shop.group()["unfinished"] == 0, "all are acknowledged")
        events = self.shop.events()
        self.let_ten_minutes_pass()
        self.shop.wait_for_workers()
        if self.shop.qos == 1:  # an MQTT 3.1.1 payment has no key
            self.pay()
        self.place()
        self.assert_one_outcome_each()
        self.assertEqual((self.shop.group()["unfinished"], self.shop.events()), (0, events))


class PahoTest(Scenarios, ShopCase):
    kind = shops.PahoShop


@tier.deep_only
class SharedTest(Scenarios, ShopCase):
    kind = shops.SharedShop


class OldProtocolTest(Scenarios, ShopCase):
    kind = shops.OldProtocolShop


class WebTest(Scenarios, ShopCase):
    kind = shops.WebShop


if __name__ == "__main__":
    unittest.main()
