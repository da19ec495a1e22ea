"""Requests about jobs are refused by name beside a node of 0.3.0, and work after its upgrade."""
import json
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from testlib import releases
from testlib.releases import NEW_LEVEL, level, upgrade
from testlib.stored_state import control

OLD = releases.released_daemon("0.3.0")


def pair(name, value):
    return b"\x26" + mqtt.text(name) + mqtt.text(value)


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class JobRequestUpgradeTest(unittest.TestCase):
    def test_a_job_from_before_the_upgrade_can_fail(self):
        cluster = harness.Cluster(3)
        new, old = cluster.nodes[0], cluster.nodes[2]
        old.program = OLD
        self.enterContext(cluster)
        harness.wait_until(lambda: level(new) == 3, 30, "the old level")
        control(new, "groups", "set", "$queue/a", "job_properties=true")
        client = mqtt.Client(new.mqtt, version=5, timeout=30)
        client.subscribe("$queue/a", 1, wait=False, properties=pair("job-concurrency", "2"))
        self.assertIn(b"level 4", client.expect(mqtt.SUBACK).body)
        required = pair("dedup-id", "k") + pair("job-required", "true")
        self.assertIn(b"level 4", client.publish("a", "x", 1, properties=required).body)
        self.assertIn(b"level 4", client.publish("$job/fail/1", "", 1).body)
        client.publish("a", "x", 1)

        upgrade(old)
        harness.wait_until(lambda: level(old) == NEW_LEVEL, 30, "the new level")
        client = mqtt.Client(old.mqtt, version=5, timeout=30)
        client.subscribe("$queue/a", 1, properties=pair("job-concurrency", "2"))
        client.message(ack=False)
        held = json.loads(control(old, "--json", "groups", "inflight", "$queue/a"))
        client.publish("$job/fail/" + held["data"][0]["job_id"], "declined", 1)
        self.assertIn("declined", control(new, "dead-letters", "list", "$queue/a"))


if __name__ == "__main__":
    unittest.main()
