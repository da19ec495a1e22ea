"""Traces, and the commands that could surprise an operator."""
import json
import os
import pty
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import AVOCETCTL, ctl
from harness import Cluster, PASSWORD, wait_until

TOPIC_ALIAS_MAXIMUM = b"\x22\x00\x05"
TOPIC_ALIAS = b"\x23\x00\x01"


def name_of(node):
    return "avocet%d@%s" % (node.number, node.host)


class CommandTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.a, cls.b, cls.c = cls.cluster.nodes

    def trace(self, name, subject):
        ctl(self.a, "traces", "start", name, subject)
        self.addCleanup(ctl, self.a, "traces", "remove", name)

    def lines(self, name, count, *node):
        """Waits for `count` lines, and returns all as (node, client, direction, type)."""
        def read():
            lines = ctl(self.a, "traces", "show", name, *node).stdout.splitlines()
            return lines if len(lines) >= count else None
        fields = [line.split() for line in wait_until(read, 30, "%d trace lines" % count)]
        self.assertEqual([f[0] for f in fields], sorted(f[0] for f in fields))
        return [(f[1], f[2].split('"')[1], f[3], f[4]) for f in fields]

    def test_a_trace_has_the_first_delivery_to_a_connected_client(self):
        lamp = mqtt.Client(self.b.mqtt, "lamp")
        lamp.subscribe("lamp/set", qos=1)
        self.trace("lamp", "clientid=lamp")
        ctl(self.a, "publish", "--qos", "1", "lamp/set", "on")
        lamp.message()
        self.assertEqual(self.lines("lamp", 2),
                         [(name_of(self.b), "lamp", "broker->client", "PUBLISH"),
                          (name_of(self.b), "lamp", "client->broker", "PUBACK")])
        self.assertEqual(ctl(self.a, "traces", "show", "lamp", "1").stdout, "")
        self.assertEqual(len(self.lines("lamp", 2, name_of(self.b))), 2)
        self.assertIn("not found", ctl(self.a, "traces", "show", "nothing", code=1).stderr)

    def test_a_topic_trace_has_delayed_messages_and_acknowledgements_of_all_nodes(self):
        self.trace("orders", "topic=orders/#")
        worker = mqtt.Client(self.c.mqtt, "worker")
        worker.subscribe("$share/g/orders/#", qos=1)
        shop = mqtt.Client(self.b.mqtt, "shop")
        shop.publish("other", "x", qos=1)
        shop.publish("$delayed/1/orders/1", "x", qos=2)
        worker.message()
        lines = self.lines("orders", 8)
        self.assertEqual([line[2:] for line in lines if line[:2] == (name_of(self.b), "shop")],
                         [("client->broker", "PUBLISH"), ("broker->client", "PUBREC"),
                          ("client->broker", "PUBREL"), ("broker->client", "PUBCOMP")])
        self.assertEqual([line[3] for line in lines if line[:2] == (name_of(self.c), "worker")],
                         ["SUBSCRIBE", "SUBACK", "PUBLISH", "PUBACK"])

    def test_a_topic_trace_resolves_aliases_from_before_its_start(self):
        reader = mqtt.Client(self.a.mqtt, "reader", version=5, properties=TOPIC_ALIAS_MAXIMUM)
        reader.subscribe("meters/#")
        meter = mqtt.Client(self.a.mqtt, "meter", version=5)
        for _ in range(3):
            meter.publish("meters/with/a/long/name", "1", properties=TOPIC_ALIAS)
            reader.message()
        self.trace("meters", "topic=meters/#")
        meter.publish("", "2", properties=TOPIC_ALIAS)
        self.assertEqual(reader.message().topic, "")
        self.assertEqual([line[1] for line in self.lines("meters", 2)], ["meter", "reader"])
        self.assertEqual(ctl(self.a, "traces", "show", "meters").stdout.count(
            'alias=1 topic="meters/with/a/long/name"'), 2)

    def purge_on_terminal(self, group, answer):
        master, terminal = pty.openpty()
        self.addCleanup(os.close, master)
        self.addCleanup(os.close, terminal)
        os.write(master, answer)
        return subprocess.run(
            [AVOCETCTL, "groups", "purge", group], stdin=terminal, capture_output=True, text=True,
            timeout=60, env={"AVOCET_URL": "http://127.0.0.1:%d" % self.a.http,
                             "AVOCET_ADMIN_PASSWORD": PASSWORD})

    def test_purge_shows_the_count_and_asks(self):
        group = "$queue/invoices"

        def fill(count):
            for _ in range(count):
                ctl(self.a, "publish", "--qos", "1", "invoices", "x")

        def depth():
            return json.loads(ctl(self.a, "groups", "show", group, "--json").stdout)["depth"]

        ctl(self.a, "groups", "set", group, "declared=true")
        fill(3)
        self.assertRegex(ctl(self.a, "groups", "purge", group, code=1, stdin="yes\n").stderr,
                         r"(?s)3 waiting messages.*--yes")
        refused = self.purge_on_terminal(group, b"no\n")
        self.assertEqual((refused.returncode, depth()), (1, 3))
        self.assertIn("3 waiting messages", refused.stderr)
        self.assertEqual((self.purge_on_terminal(group, b"yes\n").stdout, depth()),
                         ("purged: 3\n", 0))
        self.assertEqual(ctl(self.a, "groups", "purge", group).stdout, "purged: 0\n")
        fill(1)
        purged = ctl(self.a, "groups", "purge", group, "--yes", "--json").stdout
        self.assertEqual(json.loads(purged), {"purged": 1})
        self.assertEqual(depth(), 0)
        ctl(self.a, "groups", "purge", "$queue/nothing", "--yes", code=1)

    def test_a_node_is_selected_by_id_or_name(self):
        client = mqtt.Client(self.b.mqtt, "on-2")
        client.subscribe("on/2")
        for node in "2", name_of(self.b):
            self.assertIn("bytes.received", ctl(self.a, "metrics", node).stdout)
            self.assertIn("on-2", ctl(self.a, "clients", "list", "node=" + node).stdout)
            rows = json.loads(ctl(self.a, "call", "GET", "/stats?node=" + node).stdout)
            self.assertEqual([row["node"] for row in rows], [name_of(self.b)])
        self.assertNotIn("on-2", ctl(self.a, "clients", "list", "node=3").stdout)
        self.assertIn("not found", ctl(self.a, "metrics", "9", code=1).stderr)
        self.assertIn("not a member", ctl(self.a, "cluster", "leave", "other@host", code=1).stderr)
        follower = self.cluster.followers()[0]
        self.assertIn("node %d is the leader" % follower.number,
                      ctl(self.a, "cluster", "transfer", name_of(follower)).stdout)

    def test_an_evacuated_node_fails_the_health_check(self):
        ctl(self.a, "publish", "$delayed/900/later", "x")
        msgid = ctl(self.a, "delayed", "list", "--topic", "later").stdout.splitlines()[1].split()[0]
        self.assertIn("no clients remain", ctl(self.a, "evacuation", "start", "3").stdout)
        try:
            self.assertEqual(self.c.api("/status")[0], 503)
            self.assertRegex(ctl(self.c, "status").stdout, "broker_status +evacuated")
            self.assertIn("later", ctl(self.c, "delayed", "show", msgid).stdout)
        finally:
            ctl(self.a, "evacuation", "stop", "3")
        self.c.wait_serving()

    def test_tables_and_logs_use_plain_words(self):
        ctl(self.a, "ban", "add", "clientid=banned")
        self.assertRegex(ctl(self.a, "status").stdout, r"(?m)^version +\d")
        self.assertIn("rel_vsn", ctl(self.a, "status", "--json").stdout)
        self.assertIn("never", ctl(self.a, "ban", "list").stdout)
        self.assertIn("unlimited", ctl(self.a, "listeners", "list").stdout)
        with open(self.a.log) as log:
            self.assertNotRegex(log.read(), "machine level|incarnation")


if __name__ == "__main__":
    unittest.main()
