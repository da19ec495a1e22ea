"""A cluster of three at default settings, for tests of a group's backlog."""
import struct
import unittest
import urllib.parse

import mqtt
from consumers import Consumer, Crowd
from harness import Cluster, bulk_options, is_sanitized, wait_until


def numbered(name, count, size=0):
    """Payloads such as b"name 7", padded with spaces to `size` bytes."""
    return [(b"%s %d" % (name, n)).ljust(size) for n in range(count)]


def publish_keyed(port, jobs):
    """Publishes pairs of topic and payload, and waits for their acknowledgements."""
    client, pending = mqtt.Client(port, timeout=60), 0
    for topic, payload in jobs:
        client.publish(topic, payload, 1, wait=False)
        pending += 1
        if pending == 100:
            for _ in range(50):
                client.expect(mqtt.PUBACK)
            pending -= 50
    for _ in range(pending):
        client.expect(mqtt.PUBACK)
    client.disconnect()


class RejectingConsumer(Consumer):
    """Answers jobs whose payload starts with "bad" with an error code."""

    def __init__(self, crowd, port, subscription):
        self.rejected = []
        super().__init__(crowd, port, "", subscription, version=5)

    def take(self, c, p):
        if p.kind == mqtt.PUBLISH and p.payload.startswith(b"bad"):
            self.rejected.append(p.payload.rstrip())
            c.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", p.id, 0x80)))
        else:
            super().take(c, p)


class BacklogCase(unittest.TestCase):
    has_large_backlogs = False

    @classmethod
    def setUpClass(cls):
        options = bulk_options() if cls.has_large_backlogs else ()
        cls.cluster = cls.enterClassContext(Cluster(3, options=options))
        cls.nodes = cls.cluster.nodes

    def setUp(self):
        self.crowd = Crowd()
        self.addCleanup(self.crowd.close)

    def request(self, subscription, suffix, method, body=None):
        path = "/api/v5/shared_groups/" + urllib.parse.quote(subscription, safe="") + suffix
        return self.cluster.leader().api(path, method, body)

    def call(self, subscription, suffix="", method="GET", body=None, status=200):
        got, answer = self.request(subscription, suffix, method, body)
        self.assertEqual(got, status, answer)
        return answer

    def search(self, subscription, suffix, method, status=200, **fields):
        """Changes a job on disk. Under a sanitizer the search may outlast the request."""
        got, answer = self.request(subscription, suffix, method)
        if got == 202 and is_sanitized():
            status, fields = 202, {"pending": True}
        self.assertEqual(got, status, answer)
        self.assertEqual({name: answer[name] for name in fields}, fields)

    def set_policy(self, subscription, **policy):
        self.call(subscription, "", "PUT", policy)

    def depth(self, subscription):
        return self.call(subscription, "/messages?limit=1&payload=none")["meta"]["count"]

    def wait_depth(self, subscription, depth):
        wait_until(lambda: self.depth(subscription) == depth, 30, "a depth of %d" % depth)

    def wait_for(self, subscription, **expected):
        """A job that a consumer has received is in flight until its PUBACK is committed."""
        try:
            wait_until(lambda: expected.items() <= self.call(subscription).items(), 30,
                       f"the group has {expected}")
        except AssertionError as error:
            error.add_note(f"the group: {self.request(subscription, '', 'GET')}")
            raise

    def listed(self, subscription):
        """The waiting jobs, read in several pages."""
        rows = []
        while True:
            page = self.call(subscription,
                             "/messages?payload=none&limit=50&page=%d" % (len(rows) // 50 + 1))
            rows += page["data"]
            if not page["meta"]["hasnext"]:
                return rows

    def start_nodes(self, *nodes):
        """A node verifies and loads its backlogs first, which ThreadSanitizer makes slow."""
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_serving()

    def restart_all(self):
        for node in self.nodes:
            node.kill()
        self.start_nodes(*self.nodes)
