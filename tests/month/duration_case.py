"""A base class for tests that look at both sides of one default duration."""
import time
import unittest

import system_modules  # noqa: F401
from deployment import Deployment
from harness import wait_until
from on_call import REACTION_S
from testlib.clock import DAY, MINUTE
from testlib.step_case import step
from testlib.stored_state import group_path

QUEUE, SHARED = "$queue/jobs", "$share/g/jobs"
# Real time passes as well, so a test looks this long before and after the end of a duration.
MARGIN_S = 20
EFFECT_S = 20
# Stored records expire in batches, about once a minute.
BATCH_S = 2 * MINUTE


class DurationCase(unittest.TestCase):
    def start(self, *options, deployment=None):
        self.cluster = self.enterContext(deployment or Deployment(options=options))
        self.clock, self.node = self.cluster.clock, self.cluster.nodes[0]
        self.clock.settle()

    def eventually(self, condition, what):
        return wait_until(condition, EFFECT_S, what)

    def advance_to(self, unix_time):
        self.clock.advance(int(unix_time - self.clock.now()))

    def assert_lasts(self, seconds, condition, since=None, late_s=MARGIN_S):
        """The condition holds for that long, from now or from the UNIX time `since`. It may end
        up to `late_s` later."""
        since = since or self.clock.now()
        self.eventually(condition, "the condition begins")
        self.advance_to(since + seconds - MARGIN_S)
        time.sleep(REACTION_S)
        self.assertTrue(condition(), f"it ends before {seconds} s")
        self.advance_to(since + seconds + late_s)
        self.eventually(lambda: not condition(), f"it ends after {seconds} s")

    def assert_stays(self, condition):
        self.eventually(condition, "the condition begins")
        for days in 15, 400:
            self.clock.advance(days * DAY)
            self.clock.advance(BATCH_S)
            time.sleep(REACTION_S)
            self.assertTrue(condition(), f"it ends within {days} days")

    def ctl(self, arguments):
        return self.cluster.shell("avocetctl " + arguments).stdout

    def connect(self, *client_id, **options):
        client = self.cluster.connect(*client_id, **options)
        self.addCleanup(client.close)
        return client

    def publish(self, topic, username=None, version=5, **properties):
        with self.cluster.connection(username=username, version=version) as client:
            return step(client, topic, **properties)

    def join(self, subscription=QUEUE, qos=1):
        member = self.connect()
        self.assertEqual(member.subscribe(subscription, qos), [qos])
        return member

    def leave(self, member, subscription=QUEUE):
        member.disconnect()
        self.eventually(lambda: self.cluster.group(subscription).get("member_count") == 0,
                        "the member has left")

    def unfinished(self, subscription=QUEUE):
        return self.cluster.group(subscription).get("unfinished", 0)

    def rows(self, path):
        return self.cluster.get(path)["data"]

    def letters(self, subscription=QUEUE):
        return self.rows(group_path(subscription) + "/dead_letters")

    def severity(self, kind):
        """Of the alarm of this kind, or None."""
        return next((alarm["severity"] for alarm in self.cluster.alarms().values()
                     if alarm["kind"] == kind), None)
