"""The libraries that the backlog of a restart harms, and their recipes in the guide."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from foreign_programs import dapr, python_consumer, quarkus
from harness import wait_until
from test_recipes import RecipeCase, numbers

BACKLOG = numbers(1000)
START_S = 240


class RestartCase(RecipeCase):
    def setUp(self):
        self.start_cluster()
        self.topic = self.group.split("/", 2)[2]

    def miss(self, payloads):
        """Publishes them after the group's only consumer has stopped."""
        earlier = mqtt.Client(self.node.mqtt)
        earlier.subscribe(self.group, 1)
        earlier.disconnect()
        self.expect_group(self.group, member_count=0)
        self.publish(self.topic, payloads)


class QuarkusTest(RestartCase):
    """The application has default settings. test_recipes.py runs the whole recipe."""
    group = "$share/shipping/parcels"

    def restart(self, payloads):
        command = quarkus("mp.messaging.incoming.jobs." + line for line in (
            "connector=smallrye-mqtt", "host=127.0.0.1", f"port={self.node.mqtt}",
            "topic=" + self.group, "qos=1"))
        self.miss(payloads)
        self.start(*command)
        self.expect_group(self.group, START_S, online=1)

    def test_a_backlog_stops_the_channel(self):
        self.restart(BACKLOG)
        wait_until(lambda: "BackPressureFailure" in self.output.read_text(), 60, "the overflow")
        self.publish(self.topic, ["1000"])
        self.expect_group(self.group, online=1, unfinished=0)
        time.sleep(3)
        self.assertNotIn("1000", self.printed("done"))

    def test_the_rate_limit_alone_lets_it_run_all(self):
        self.follow("Quarkus")
        self.restart(BACKLOG[:400])
        self.publish(self.topic, BACKLOG[400:410])
        self.expect_done(BACKLOG[:410], 120)

    def test_a_group_in_memory_gets_only_new_messages(self):
        ctl(self.node, "queues", "set", "$share/shipping", "durable=false")
        self.restart(BACKLOG)
        self.publish(self.topic, ["1000"])
        self.expect_done(["1000"])


class PahoForGoTest(RestartCase):
    group = "$share/stage/jobs"

    def test_with_prefetch_a_handler_that_publishes_runs_all(self):
        command = dapr("stage")
        ctl(self.node, "queues", "set", self.group, "prefetch=2")
        ctl(self.node, "queues", "set", "$queue/results", "declared=true")
        self.miss(["2s"] + ["0ms"] * 999)
        self.start(*command, self.node.mqtt)
        self.expect_group("$queue/results", 120, unfinished=1000)
        self.expect_group(self.group, unfinished=0, dead_letters_stored=0)


class GmqttTest(RestartCase):
    """It stands for the libraries that start a handler for each message on arrival."""
    group = "$share/alerts/sensors"
    RATE = 50

    def seconds_to_begin(self, payloads):
        """No handler ends."""
        command = python_consumer("gmqtt")
        self.miss(payloads)
        started = time.monotonic()
        self.start(*command, self.node.mqtt, self.group, 3600)
        wait_until(lambda: len(self.printed("began")) == len(payloads), 120, "all handlers run")
        return time.monotonic() - started

    def test_the_whole_backlog_runs_at_once(self):
        self.seconds_to_begin(BACKLOG)
        self.assertEqual(self.printed("done"), [])

    def test_the_rate_limit_spreads_it(self):
        self.assertEqual(self.follow("A backlog after a restart"), self.group)
        self.assertGreater(self.seconds_to_begin(BACKLOG), len(BACKLOG) / self.RATE - 1)


if __name__ == "__main__":
    unittest.main()
