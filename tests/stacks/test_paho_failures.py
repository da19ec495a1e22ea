"""With Paho for Java and no policy, every acknowledged message is handled or is a dead letter.

At QoS 2, MQTT makes the client responsible for a message once it has sent a PUBREC.
"""
import base64
import collections
import itertools
import pathlib
import subprocess
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from foreign_programs import java
from harness import wait_until
from testlib.shop_case import ShopCase, call

PATIENCE_S = 120
BATCH = 100
# A connection can have this many jobs in flight.
QOS_2_JOBS_PER_CONNECTION = 20


class Consumer(collections.namedtuple("Consumer", "version qos prefix")):
    """The only member of a group, which has a topic of its own."""

    @property
    def topic(self):
        return f"v{self.version}-qos{self.qos}-{self.prefix[1:6]}"

    @property
    def subscription(self):
        return self.prefix + self.topic

    @property
    def path(self):
        return "shared_groups/" + urllib.parse.quote(self.subscription, safe="")


CONSUMERS = [Consumer(*fields) for fields in
             itertools.product((4, 5), (1, 2), ("$share/billing/", "$queue/"))]


@tier.deep_only
class PahoFailureTest(ShopCase):
    def setUp(self):
        self.program = java("PahoConsumers")
        super().setUp()
        self.output = pathlib.Path(self.cluster.dir, "consumers.out")
        self.acknowledged = {consumer: set() for consumer in CONSUMERS}
        self.numbers = itertools.count()

    def start(self, *nodes, flags=()):
        ports = ",".join(str(node.mqtt) for node in nodes or self.cluster.nodes)
        command = [self.program[0], *flags, *self.program[1:], ports,
                   *(f"{each.version},{each.qos},{each.subscription}" for each in CONSUMERS)]
        with self.output.open("a") as output:
            process = self.enterContext(
                subprocess.Popen(command, stdout=output, stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)
        return process

    def start_first(self, *nodes):
        process = self.start(*nodes)
        self.wait_for_all(lambda each: self.group(each).get("online"), "they subscribe")
        return process

    def wait_for_all(self, condition, what):
        for consumer in CONSUMERS:
            wait_until(lambda: condition(consumer), PATIENCE_S, f"{consumer.topic}: {what}")

    def group(self, consumer):
        status, body = self.node.api("/api/v5/" + consumer.path)
        return body if status == 200 else {}

    def publish(self, node=None, count=BATCH, kind="job"):
        """Faster than the consumers work, and within the broker's Receive Maximum."""
        publisher = mqtt.Client((node or self.node).mqtt, version=5, timeout=PATIENCE_S)
        for consumer in CONSUMERS:
            jobs = [f"{consumer.topic}/{kind}/{next(self.numbers)}" for _ in range(count)]
            ids = [publisher.publish(consumer.topic, job, consumer.qos, wait=False) for job in jobs]
            answer = mqtt.PUBACK if consumer.qos == 1 else mqtt.PUBREC
            self.assertEqual({publisher.expect(answer).reason for _ in ids}, {0})
            self.acknowledged[consumer].update(jobs)
            if consumer.qos == 2:
                for packet_id in ids:
                    publisher.ack(mqtt.PUBREL, packet_id)
                for _ in ids:
                    publisher.expect(mqtt.PUBCOMP)
        publisher.close()

    def keep_busy(self, node=None):
        self.publish(node)
        self.wait_for_all(lambda each: self.printed("done", each), "a job has run")

    def printed(self, word, consumer):
        return [line.split()[1] for line in self.output.read_text().splitlines()
                if line.startswith(f"{word} {consumer.topic}/")]

    def dead_letters(self, consumer):
        rows = call(self.node, "GET", consumer.path + "/dead_letters?limit=1000")["data"]
        return {base64.b64decode(row["payload"]).decode() for row in rows}

    def expect_interrupted_work(self):
        """Call it at the failure, which proves little if the consumers are idle."""
        for consumer in CONSUMERS:
            self.assertLess(len(self.printed("done", consumer)), len(self.acknowledged[consumer]))

    def expect_no_loss(self, broken_connections=1):
        self.wait_for_all(lambda each: self.group(each).get("unfinished") == 0, "it is empty")
        self.publish(count=1, kind="last")
        self.wait_for_all(lambda each: "/last/" in "".join(self.printed("done", each)),
                          "a new job runs")
        for consumer, acknowledged in self.acknowledged.items():
            with self.subTest(consumer.topic):
                done, letters = self.printed("done", consumer), self.dead_letters(consumer)
                missing = acknowledged - {*done} - letters
                if consumer.qos == 1:
                    self.assertEqual(missing, set())
                    self.assertEqual(letters, {job for job in acknowledged if "broken" in job})
                    continue
                self.assertEqual(missing - {*self.printed("pubrec", consumer)}, set())
                self.assertEqual(len(done), len({*done}), "a QoS 2 job ran twice")
                self.assertLessEqual(len(missing | letters),
                                     QOS_2_JOBS_PER_CONNECTION * broken_connections)

    def end_the_consumers(self, end):
        process = self.start_first()
        self.keep_busy()
        end(process)
        process.wait(PATIENCE_S)
        self.expect_interrupted_work()
        self.publish()
        self.start()
        self.expect_no_loss()

    def test_the_consumer_restarts(self):
        self.end_the_consumers(subprocess.Popen.terminate)

    def test_the_consumer_crashes(self):
        self.end_the_consumers(subprocess.Popen.kill)

    def test_a_handler_fails(self):
        def has_run_the_good_jobs(consumer):
            good = {job for job in self.acknowledged[consumer] if "broken" not in job}
            return consumer.qos == 2 or good <= {*self.printed("done", consumer)}

        def has_used_its_attempts(consumer):
            call(self.node, "POST", consumer.path + "/retry")  # ends the back-off
            return self.group(consumer)["unfinished"] == 0

        process = self.start_first()
        for _ in range(2):
            self.publish(count=1, kind="broken")
            self.publish()
        self.wait_for_all(has_run_the_good_jobs, "the other jobs run")
        process.terminate()
        process.wait(PATIENCE_S)
        self.start(flags=["-Dreconnect=true"])
        self.wait_for_all(has_used_its_attempts, "the broken jobs are given up")
        self.expect_no_loss(broken_connections=3)

    def kill_a_node(self, victim, consumers_node):
        others = [node for node in self.cluster.nodes if node is not victim]
        self.node = others[0]
        self.start_first(consumers_node, *others)
        self.keep_busy(victim)
        victim.kill()
        self.expect_interrupted_work()
        self.cluster.leader(PATIENCE_S)
        self.node.wait_serving(PATIENCE_S)
        self.publish()
        self.expect_no_loss()

    def test_the_leader_is_killed_with_its_clients(self):
        leader = self.cluster.leader()
        self.kill_a_node(leader, leader)

    def test_a_follower_is_killed_with_its_clients(self):
        follower = self.cluster.followers()[0]
        self.kill_a_node(follower, follower)

    def test_the_leader_is_killed_beside_the_consumers(self):
        self.kill_a_node(self.cluster.leader(), self.cluster.followers()[0])


if __name__ == "__main__":
    unittest.main()
