"""A shop and a fleet live through 35 days. Every order has one outcome, every job runs, and the
cluster ends green. See README.md."""
import random
import unittest

import system_modules  # noqa: F401
import events
import tier
from events import Day
from month import FRIDAY, Month
from testlib.clock import HOUR
from testlib.releases import released_daemon

DAYS = 35


class MonthTest(unittest.TestCase):
    def live(self, calendar, **options):
        print(f"\nseed {tier.SEED}, {options}")
        with Month(tier.SEED, **options) as month:
            month.open()
            for day in calendar:
                month.live_a_day(*day)
            faults = month.audit()
        if faults:
            self.fail("\n".join([f"{len(faults)} faults", *faults]))

    def test_a_weekend_and_a_deploy(self):
        drawn = random.Random(tier.SEED).choice(events.EVENTS)
        self.live([Day([drawn], [events.weekend]), Day([], []), Day([], []),
                   Day([events.deploy_with_another_filter], [])], first_day=FRIDAY)

    @tier.deep_only
    def test_a_deploy_after_the_queues_were_declared(self):
        def workers_take_a_break(month):
            for service in month.present():
                month.send_away(service, 1)
            month.trade()
            month.wait(HOUR)
        self.live([Day([workers_take_a_break], []), Day([events.deploy_with_another_filter], [])],
                  follows_notices=True)

    @tier.deep_only
    def test_a_deploy_after_a_change_of_logins(self):
        self.live([Day([events.deploy_with_other_logins, events.deploy_with_another_filter], [])])

    @tier.deep_only
    def test_a_month_on_a_new_cluster(self):
        self.live(events.draw_calendar(random.Random(tier.SEED), DAYS, with_upgrade=False),
                  follows_notices=tier.SEED % 2 == 0)

    @tier.deep_only
    def test_a_month_with_an_upgrade(self):
        self.live(events.draw_calendar(random.Random(tier.SEED), DAYS, with_upgrade=True),
                  follows_notices=tier.SEED % 2 == 1, program=released_daemon())


if __name__ == "__main__":
    unittest.main()
