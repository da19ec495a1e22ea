"""The facts that the manual's tables state about aiomqtt, gmqtt, FastStream and autopaho."""
import pathlib
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
from foreign_programs import HERE, python_consumer
from go_programs import go_program
from harness import Cluster, wait_until
from test_recipes import RecipeCase, numbers
from testlib.shop_case import call

SHARE, QUEUE = "$share/g/jobs", "$queue/jobs"
OUTAGE_S = 20


class TableCase(RecipeCase):
    def declare(self, group):
        call(self.node, "PUT", "shared_groups/" + urllib.parse.quote(group, safe=""),
             {"durable": True})


class HandlerTest(TableCase):
    def check_only_share_finds_the_handler(self, command):
        self.start_cluster()
        for group in QUEUE, SHARE:
            self.declare(group)
        self.publish("jobs", numbers(20))
        for group, expected in (QUEUE, []), (SHARE, numbers(20)):
            consumer = self.start(*command, self.node.mqtt, group, 0)
            self.expect_group(group, unfinished=0)
            self.expect_done(expected)
            consumer.kill()

    def test_the_router_of_autopaho(self):
        self.check_only_share_finds_the_handler([go_program(HERE / "autopaho")])

    def test_topic_matches_of_aiomqtt(self):
        self.check_only_share_finds_the_handler(python_consumer("aiomqtt"))


class AcknowledgementTest(TableCase):
    def test_aiomqtt_and_gmqtt_acknowledge_before_the_work(self):
        self.start_cluster()
        self.declare(SHARE)
        for library in "aiomqtt", "gmqtt":
            with self.subTest(library):
                self.publish("jobs", numbers(100))
                self.expect_group(SHARE, unfinished=100)
                consumer = self.start(*python_consumer(library), self.node.mqtt, SHARE, 3600)
                self.expect_group(SHARE, unfinished=0)
                self.assertEqual(self.printed("done"), [])
                consumer.kill()
                self.expect_group(SHARE, member_count=0)

    def test_faststream_acknowledges_after_the_work(self):
        self.start_cluster()
        self.declare(SHARE)
        self.publish("jobs", numbers(20))
        consumer = self.start(*python_consumer("faststream"), self.node.mqtt, SHARE, 0.2)
        wait_until(lambda: self.printed("done"), 60, "the first job")
        consumer.kill()
        consumer.wait()
        before = self.printed("done")
        self.start(*python_consumer("faststream"), self.node.mqtt, SHARE, 0)
        wait_until(lambda: {*before, *self.printed("done")} == {*numbers(20)}, 60, "all jobs")


class OutageTest(TableCase):
    """The consumer has the address of only one node, which loses its quorum."""

    def prepare(self, *options):
        self.cluster = self.enterContext(Cluster(3, workers=1, options=options))
        self.node, *self.others = self.cluster.nodes
        self.output = pathlib.Path(self.node.dir, "consumer.out")
        self.declare(SHARE)

    def lose_quorum(self):
        for node in self.others:
            node.kill()
        wait_until(lambda: self.node.log_count("quorum lost"), 60, "the node notices")

    def works_after_the_outage(self):
        time.sleep(OUTAGE_S)
        for node in self.others:
            node.start()
        self.node.wait_serving(60)
        self.publish("jobs", ["after"])
        deadline = time.monotonic() + 45
        while time.monotonic() < deadline and "after" not in self.printed("done"):
            time.sleep(0.2)
        return "after" in self.printed("done")

    def faststream_survives(self, *options):
        self.prepare(*options)
        self.start(*python_consumer("faststream"), self.node.mqtt, SHARE, 0)
        self.publish("jobs", ["before"])
        self.expect_done(["before"])
        self.lose_quorum()
        return self.works_after_the_outage()

    def new_gmqtt_survives(self, *options):
        self.prepare(*options)
        self.lose_quorum()
        self.start(*python_consumer("gmqtt_session"), self.node.mqtt, SHARE, 0)
        return self.works_after_the_outage()

    def test_faststream_stops_by_default(self):
        self.assertFalse(self.faststream_survives())

    def test_refuse_without_quorum_serves_faststream(self):
        self.assertTrue(self.faststream_survives("refuse_without_quorum true"))

    def test_gmqtt_that_starts_in_an_outage_keeps_trying(self):
        self.assertTrue(self.new_gmqtt_survives())

    def test_refuse_without_quorum_serves_gmqtt(self):
        self.assertTrue(self.new_gmqtt_survives("refuse_without_quorum true"))


if __name__ == "__main__":
    unittest.main()
