"""A fixture that fills a node of the smallest size, until the node refuses messages."""
import contextlib
import re
import time

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, bulk_options, wait_until

MESSAGES_MAX = 2_000_000
QUEUE = "$queue/jobs/#"


class FullNode:
    node_count = 1
    options = ()
    payload = bytes(200)
    window = 100

    def disk(self):
        return contextlib.nullcontext()

    def setUp(self):
        # With this bound, backlogs can fill the node too.
        cluster = Cluster(self.node_count,
                          options=["max_queue_disk 1GB", *bulk_options(), *self.options])
        self.node = cluster.nodes[0]
        self.enterContext(self.disk())
        self.enterContext(cluster)
        self.client = self.connect("filler")

    def connect(self, client_id, **options):
        return mqtt.Client(self.node.mqtt, client_id, version=5, timeout=60, keepalive=0,
                           username="fleet", **options)

    def send(self, topics, retain):
        """Returns how many were accepted."""
        for topic in topics:
            self.client.publish(topic, self.payload, 1, retain=retain, wait=False)
        return sum(self.client.expect(mqtt.PUBACK).reason < 0x80 for _ in topics)

    def fill(self, topic_of, retain=False):
        """A checkpoint can free some space, so the first refusal is not the end."""
        accepted = refusals = 0
        for first in range(0, MESSAGES_MAX, self.window):
            count = self.send([topic_of(n) for n in range(first, first + self.window)], retain)
            accepted += count
            refusals = 0 if count else refusals + 1
            if refusals == 3:
                self.assertGreater(accepted, 0)
                return accepted
            time.sleep(0.5 * refusals)
        raise AssertionError("the node never became full")

    def assert_recovers(self):
        probes = ["probe/%d" % n for n in range(5)]
        try:
            wait_until(lambda: self.send(probes, True) == len(probes), 40, "publishing resumes")
        except AssertionError as error:
            error.add_note(self.diagnosis())
            raise

    def diagnosis(self):
        metrics = self.node.api("/api/v5/prometheus/stats")[1]
        return "".join(re.findall(r"(?m)^avocet_(?:disk|memory|backlog).*\n", metrics) +
                       [node.tail() for node in self.node.cluster.nodes])

    def remedy(self, *words):
        ctl(self.node, *words)
        self.assert_recovers()

    def fill_queue(self, *policy):
        ctl(self.node, "groups", "set", QUEUE, "declared=true", *policy)
        return self.fill(lambda n: "jobs/%d" % n)
