"""A rolling upgrade under $share traffic loses nothing that the last release would have kept,
and leaves the groups durable."""
import contextlib
import itertools
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster, wait_until
from testlib import releases
from testlib.releases import PATIENCE_S
from testlib.stored_state import call, group_path

OLD, OLD_LEVEL = releases.released_daemon(), releases.OLD_LEVEL
TOPIC, DUE = "orders", "due"
CLEAN, MEMORY, ABSENT = (f"$share/{name}/{TOPIC}" for name in ("clean", "memory", "absent"))
IDLE = "$share/idle/" + DUE
TIMEOUTS = 20
JOB_S = 0.005


class Client(threading.Thread):
    """Runs step(client) in a loop, and connects to the next of `nodes` after a failure."""

    def __init__(self, nodes, step, subscriptions=()):
        super().__init__(daemon=True)
        self.nodes, self.step, self.subscriptions = itertools.cycle(nodes), step, subscriptions
        self.stopping = False
        self.start()

    def run(self):
        while not self.stopping:
            with contextlib.suppress(OSError, mqtt.Closed), contextlib.closing(
                    mqtt.Client(next(self.nodes).mqtt, timeout=PATIENCE_S)) as client:
                for subscription in self.subscriptions:
                    client.subscribe(subscription, 1)
                while not self.stopping:
                    self.step(client)
            time.sleep(0.05)

    def stop(self):
        self.stopping = True
        self.join()


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class SharesUpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.program = OLD
        self.enterContext(self.cluster)
        releases.wait_for_level(self.nodes, OLD_LEVEL)
        self.numbers = itertools.count()
        self.acknowledged = set()
        self.handled = {CLEAN: set(), MEMORY: set()}
        self.consumers = {CLEAN: [], MEMORY: []}

    def group(self, subscription):
        return call(self.cluster.leader(PATIENCE_S), "GET", group_path(subscription))

    def connect(self, *client_id, **options):
        client = mqtt.Client(self.cluster.leader(PATIENCE_S).mqtt, *client_id, timeout=PATIENCE_S,
                             **options)
        self.addCleanup(client.close)
        return client

    def start(self, *arguments):
        client = Client(*arguments)
        self.addCleanup(client.stop)
        return client

    def publish(self, client, count=10):
        """In bursts, so that messages wait in the groups."""
        batch = list(itertools.islice(self.numbers, count))
        for number in batch:
            client.publish(TOPIC, str(number), 1, wait=False)
        for number in batch:
            client.expect(mqtt.PUBACK)
            self.acknowledged.add(number)
        time.sleep(count * JOB_S)

    def add_consumer(self, subscription, node):
        def consume(client):
            if job := client.message(0.1, ack=False):
                time.sleep(JOB_S)
                self.handled[subscription].add(int(job.payload))
                client.ack(mqtt.PUBACK, job.id)
        self.consumers[subscription].append(self.start([node], consume, [subscription]))

    def await_consumers(self, subscription, count):
        path = "/api/v5/" + group_path(subscription)
        wait_until(lambda: self.cluster.leader(PATIENCE_S).api(path)[1].get("online") == count,
                   PATIENCE_S, f"{subscription} has {count} consumers")

    def await_all_consumers(self):
        for name, consumers in self.consumers.items():
            self.await_consumers(name, len(consumers))

    def await_traffic(self):
        goal = len(self.acknowledged) + 100
        wait_until(lambda: len(self.acknowledged) >= goal, PATIENCE_S, "messages are accepted")

    def await_handled(self, subscription):
        wait_until(lambda: self.acknowledged <= self.handled[subscription], PATIENCE_S,
                   f"{subscription} has handled every message")

    def expect(self, client, numbers):
        missing = set(numbers)
        while missing:
            missing.discard(int(client.message().payload))

    def leave_backlogs(self):
        """Both kinds of group without consumers that the release stores messages for."""
        for client, subscription in ((self.connect("absent", clean=False), ABSENT),
                                     (self.connect(), IDLE)):
            client.subscribe(subscription, 1)
            client.disconnect()
            self.await_consumers(subscription, 0)
        shop = self.connect()
        for number in range(TIMEOUTS):
            shop.publish("$delayed/1/" + DUE, str(number), 1)
        wait_until(lambda: self.group(IDLE)["depth"] == TIMEOUTS, PATIENCE_S, "the time-outs wait")

    def upgrade_under_traffic(self):
        """Each group has a consumer on each node, so the release hands every message on."""
        for name, node in itertools.product(self.consumers, self.nodes):
            self.add_consumer(name, node)
        self.await_all_consumers()
        publisher = self.start(self.nodes, self.publish)
        first, last = self.cluster.followers()
        for node in first, self.cluster.leader(), last:
            self.await_traffic()
            self.assertFalse(self.group(CLEAN)["durable"])
            releases.upgrade(node)
            self.await_all_consumers()
        releases.wait_for_level(self.nodes, releases.NEW_LEVEL)
        self.await_traffic()
        publisher.stop()

    def test_nothing_is_lost_and_the_group_becomes_durable(self):
        call(self.nodes[0], "PUT", group_path("$share/memory"), {"durable": False})
        self.leave_backlogs()
        self.upgrade_under_traffic()
        for name in self.handled:
            self.await_handled(name)
        self.assertEqual([self.group(name)["durable"] for name in (CLEAN, MEMORY)], [True, False])

        for consumer in self.consumers[CLEAN]:
            consumer.stop()
        self.await_consumers(CLEAN, 0)
        before = set(self.acknowledged)
        self.publish(self.connect(), 100)
        self.cluster.leader().kill()
        self.cluster.leader(PATIENCE_S).wait_serving(PATIENCE_S)
        for subscription, numbers in (CLEAN, self.acknowledged - before), (IDLE, range(TIMEOUTS)):
            client = self.connect()
            client.subscribe(subscription, 1)
            self.expect(client, numbers)
        self.expect(self.connect("absent", clean=False), self.acknowledged)


if __name__ == "__main__":
    unittest.main()
