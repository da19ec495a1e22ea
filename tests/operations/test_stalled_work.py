"""Work that a bug keeps from progressing backs off, raises an alarm, and holds up no other."""
import time
import unittest

from planted_case import JOBS, QUEUE, PlantedCase
import mqtt
from consumers import publish_all
from ctl import ctl
from harness import wait_until
from test_resources import alarms, metric
from tier import deep_only
from webserver import WebServer


class StallTest(PlantedCase):
    def test_an_unusable_job_is_set_aside(self):
        self.start(3, "max_queue_head_messages 4")
        node = self.nodes[0]
        ctl(node, "groups", "set", QUEUE, "strategy=hash_clientid")
        publish_all(node.mqtt, "shop", "jobs", JOBS[:20])
        publish_all(node.mqtt, "unusable", "jobs", [b"odd"])
        publish_all(node.mqtt, "shop", "jobs", JOBS[20:])
        self.assert_jobs(node, JOBS)
        self.assertIn(QUEUE, wait_until(lambda: alarms(node).get("record_unusable"), 30, "alarm"))
        ctl(node, "dead-letters", "replay", QUEUE, "--all")
        self.assert_jobs(node, [b"odd"])

    @deep_only
    def test_a_timeout_and_a_sink_that_never_finish(self):
        self.start(1)
        node, = self.nodes
        service = WebServer(lambda request: (200, {}))
        self.addCleanup(service.stop)
        ctl(node, "sinks", "set", "hook", "type=http", "filter=events",
            "url=http://127.0.0.1:%d/" % service.port)
        client = mqtt.Client(node.mqtt, keepalive=0)
        client.publish("events", b"first", 1)
        client.publish("$delayed/1;id=bad/close", b"planted stall", 1)

        def stalled():
            return sorted(name for name in alarms(node) if name.startswith("work_stalled"))
        wait_until(lambda: len(stalled()) == 2, 60, "two alarms")
        self.assertEqual(stalled(), ["work_stalled/$share/$sink.hook/events", "work_stalled/FIRE"])
        applied = metric(node, "cluster.applied")
        time.sleep(2)
        self.assertLess(metric(node, "cluster.applied") - applied, 20)
        publish_all(node.mqtt, "shop", "jobs", JOBS)
        self.assert_jobs(node, JOBS)
        client.publish("events", b"second", 1)
        wait_until(lambda: b"second" in service.seen[-1].body, 20, "the sink goes on")

        ctl(node, "delayed", "cancel", "--name", "bad")
        ctl(node, "sinks", "pause", "hook")
        wait_until(lambda: not stalled(), 40, "the alarms end")


if __name__ == "__main__":
    unittest.main()
