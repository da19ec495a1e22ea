"""A company's days on one cluster: the routine, and the final audit. events.py has the rest."""
import contextlib
import json
import random

import paho.mqtt.client as paho

import system_modules  # noqa: F401
from deployment import Deployment
from harness import wait_until
from on_call import Operator
from producers import DEVICES, TIMEOUT_S, Fleet, Shop
from services import Account, LibraryService, Service
from webserver import WebServer
from testlib.clock import DAY, HOUR, MINUTE, PATIENCE_S, WEEK
from testlib.step_case import step

WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
FRIDAY = 4
FIRST_MONDAY = 4 * DAY  # of UNIX time
MORNING, EVENING = 9 * HOUR, 18 * HOUR


class Month(contextlib.ExitStack):
    """Day 0 is the next Monday, in UTC. A fault does not end the month, but goes into `faults`."""

    def __init__(self, seed, program=None, follows_notices=False, first_day=0):
        super().__init__()
        self.random = random.Random(seed)
        self.deployment = Deployment(program)
        self.clock = self.deployment.clock
        self.epoch = (self.clock.now() - FIRST_MONDAY) // WEEK * WEEK + WEEK + FIRST_MONDAY
        self.first_day = first_day
        self.clock.jump(self.epoch + first_day * DAY + MORNING - self.clock.now() + 1)
        self.operator = Operator(self, follows_notices)
        self.faults = []
        self.outcomes = Service("shop", self.deployment)
        self.readings = Service("readings", self.deployment, paho.MQTTv311)
        self.billing = LibraryService("billing", self.deployment)
        self.services = [self.outcomes, self.readings, self.billing]
        self.return_days = {}  # of the services whose workers are away
        self.archive = Account("archive sink", self.clock)
        self.archive.owed = self.outcomes.owed
        self.shop = Shop(self, self.outcomes, self.billing)

    def open(self):
        self.enter_context(self.deployment)
        archive = WebServer(self.on_archive_request)
        self.callback(archive.stop)
        self.deployment.shell(
            f"avocetctl sinks set archive type=http 'filter=shop/#' url={archive.url('/')}")
        for service in self.services:
            self.callback(service.close)
            service.start()
        self.fleet = Fleet(self, self.readings)
        with self.accountant() as client:
            client.subscribe("reports/daily", 1)
            assert step(client, "$delayed/0/reports/daily", delayed_cron="0 3 * * *").reason == 0

    def accountant(self):
        """A persistent session that collects one report a night."""
        return self.deployment.connection("accountant", clean=False, expiry=10 * WEEK,
                                          username="accountant")

    def on_archive_request(self, request):
        self.archive.record(json.loads(request.body)["payload"])
        return 200, b""

    @property
    def day(self):
        return int(self.clock.now() - self.epoch) // DAY

    def is_working_time(self):
        return self.day % 7 <= FRIDAY and MORNING <= self.clock.now() % DAY < EVENING

    def stamp(self):
        hour, minute = divmod(int(self.clock.now() % DAY) // MINUTE, 60)
        return f"day {self.day} ({WEEKDAYS[self.day % 7]}) {hour:02}:{minute:02}"

    def log(self, text):
        print(f"{self.stamp()}  {text}", flush=True)

    def fail(self, text):
        self.log("FAULT: " + text)
        self.faults.append(f"{self.stamp()}: {text}")

    def present(self):
        """The services that are running normally."""
        return [service for service in self.services if service.workers and not service.paused]

    def send_away(self, service, days):
        self.log(f"the workers of {service.name} leave for {days} days")
        service.stop()
        self.return_days[service] = self.day + days

    def bring_back(self, service):
        del self.return_days[service]
        if service.paused:
            self.deployment.shell(f"avocetctl queues resume '{service.subscription}'")
            service.paused = False
        if not service.workers:
            service.start()

    def trade(self):
        self.shop.sell(self.random.randint(6, 15))
        self.fleet.command(self.random.sample(range(DEVICES), 5))
        for device in self.random.sample(range(1, DEVICES), 5):
            self.fleet.wake(device)

    def wait_until_idle(self):
        def has_overdue():
            rows = self.deployment.get("mqtt/delayed/messages?limit=1")["data"]
            return rows and rows[0]["delayed_remaining"] <= 0
        wait_until(lambda: not has_overdue(), PATIENCE_S, "the due time-outs fire")
        for service in self.services:
            service.wait_until_idle()
        wait_until(lambda: self.deployment.get("sinks/archive")["status"]["backlog"] == 0,
                   PATIENCE_S, "the sink is idle")

    def wait(self, seconds):
        self.wait_until_idle()
        self.clock.advance(seconds)
        self.wait_until_idle()
        self.operator.look()

    def wait_for(self, day, time_of_day):
        self.wait(int(self.epoch + day * DAY + time_of_day - self.clock.now()) + 1)

    def live_a_day(self, events=(), evening_events=()):
        """From one morning to the next."""
        for service, day in list(self.return_days.items()):
            if day <= self.day:
                self.bring_back(service)
        self.trade()
        for event in events:
            self.log(event.__name__.replace("_", " "))
            event(self)
        if events:
            self.wait(TIMEOUT_S + 5 * MINUTE)
        self.shop.repeat_webhooks()
        self.shop.renew_subscription()
        self.wait_for(self.day, EVENING)
        for event in evening_events:
            event(self)
        self.trade()
        self.wait_for(self.day + 1, MORNING)

    def audit(self):
        """All workers return. Then nothing may be missing, left over or alarming."""
        for service in list(self.return_days):
            self.bring_back(service)
        for device in range(DEVICES):
            self.fleet.wake(device)
        self.wait(2 * HOUR)
        for account in (*self.services, self.archive):
            self.log(f"{account.name}: {len(account.owed)} jobs")
            for fault in account.faults():
                self.fail(fault)
        self.audit_reports()
        self.audit_cluster()
        return self.faults

    def audit_reports(self):
        nights, reports = self.day - self.first_day, 0
        with self.accountant() as client:
            while client.message(10 if reports < nights else 0.2):
                reports += 1
        if reports != nights:
            self.fail(f"there are {reports} nightly reports after {nights} nights")

    def audit_cluster(self):
        self.operator.review_history()
        self.operator.waits_for(lambda: not self.operator.warnings())
        for alarm in self.operator.warnings():
            self.fail(f"the cluster does not end green: {alarm['message']}")
        for group in self.deployment.get("shared_groups")["data"]:
            if group["unfinished"]:
                self.fail(f"{group['subscription']} is left with {group['unfinished']} jobs")

        def replicas_agree():
            return len({self.deployment.get("cluster/state")["hash"]
                        for _ in self.deployment.nodes}) == 1
        if not self.operator.waits_for(replicas_agree):
            self.fail("the nodes have different states")
