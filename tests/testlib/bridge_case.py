"""Helpers for tests of one bridge, which is called "up"."""
import signal
import unittest
import urllib.parse

import mqtt
from harness import Cluster, wait_until

V5 = "bridge_protocol_version mqttv50"
LETTERS = "$share/$bridge.up/#"
LETTERS_ROUTE = "/api/v5/shared_groups/%s/dead_letters" % urllib.parse.quote(LETTERS, safe="")


def bridge(port, *lines):
    return ["connection up", f"address 127.0.0.1:{port}", "remote_clientid site",
            "restart_timeout 1", *lines]


def numbers(count, size=0):
    return [(b"%d" % i).ljust(size) for i in range(count)]


def unique(payloads):
    """A reconnect may repeat messages."""
    return list(dict.fromkeys(payloads))


def publish_all(client, messages, **how):
    """Publishes (topic, payload) pairs at QoS 1, and returns the set of reason codes."""
    messages, reasons = list(messages), set()
    for start in range(0, len(messages), 20):
        batch = messages[start:start + 20]
        for topic, payload in batch:
            client.publish(topic, payload, 1, wait=False, **how)
        reasons.update(client.expect(mqtt.PUBACK).reason for _ in batch)
    return reasons


def retained(port, topic_filter="#"):
    client = mqtt.Client(port)
    client.subscribe(topic_filter)
    values = {m.topic: m.payload for m in iter(lambda: client.message(0.3), None) if m.retain}
    client.close()
    return values


def status(node):
    rows = node.api("/api/v5/bridges")[1].get("data")
    return rows[0] if rows else {}


def alarms(node):
    return {row["name"]: row for row in node.api("/api/v5/alarms")[1]["data"]}


def reload(node, options):
    before = node.log_count("configuration reloaded")
    node.cluster.options = options
    node.write_config(node.cluster.nodes)
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: node.log_count("configuration reloaded") > before, 30, "the reload")


class BridgeCase(unittest.TestCase):
    def own(self, thing):
        self.addCleanup(thing.close)
        return thing

    def start(self, *options, count=1):
        return self.enterContext(Cluster(count, options=options)).nodes[0]

    def start_bridge(self, port, *lines, count=1):
        node = self.start(*bridge(port, *lines), count=count)
        self.await_status(node, connected=True)
        return node

    def client(self, port, *args, **how):
        return self.own(mqtt.Client(port, *args, timeout=60, **how))

    def await_equal(self, read, expected, seconds=60):
        try:
            wait_until(lambda: read() == expected, seconds, "the expected value")
        except AssertionError:
            self.fail("%.1000r instead of %.1000r" % (read(), expected))

    def await_status(self, node, seconds=60, **expected):
        def read():
            row = status(node)
            return expected if expected.items() <= row.items() else row
        self.await_equal(read, expected, seconds)

    def await_alarm(self, node, name, seconds=60):
        return wait_until(lambda: alarms(node).get(name), seconds, "the alarm " + name)
