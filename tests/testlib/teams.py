"""Two teams on one cluster: user "b" has a bug, and user "a" runs a shop."""
import itertools
import time
import unittest
import urllib.parse

import mqtt
from harness import Cluster, wait_until

PATIENCE_S = 60
REFUSED = 0x97
ROUNDS_MAX = 5000


def connect(node, user, name="", **options):
    return mqtt.Client(node.mqtt, name, version=5, username=user, timeout=PATIENCE_S, **options)


def device(node, user, name):
    return connect(node, user, name, clean=False, expiry=3600)


def send(client, topics, size=1, **options):
    """Publishes to each topic. Returns the first refusal, or None."""
    for topic in topics:
        client.publish(topic, b"x" * size, 1, wait=False, **options)
    answers = [client.expect(mqtt.PUBACK) for _ in topics]
    return next((a for a in answers if a.reason >= 0x80), None)


class Runaway:
    """Each loop's method makes one round, and returns a refusal or None."""
    LOOPS = ("groups", "subscriptions", "backlogs", "timeouts", "retained", "keys", "postpone")

    def __init__(self, node, user="b"):
        self.node, self.user = node, user
        self.client = connect(node, user)
        self.numbers = itertools.count()
        self.left = 0

    def names(self, pattern, count):
        return [pattern.format(next(self.numbers)) for _ in range(count)]

    def subscribe(self, pattern):
        self.client.subscribe(self.names(pattern, 100), 1, wait=False)
        answer = self.client.expect(mqtt.SUBACK)
        return answer if answer.body[-1] == REFUSED else None

    def groups(self):
        return self.subscribe("$share/g{0}/b/group/{0}")

    def subscriptions(self):
        return self.subscribe("b/plain/{}" + "x" * 500)

    def backlogs(self, sessions=200):
        while self.left < sessions:
            client = device(self.node, self.user, f"{self.user}-{self.left}")
            if client.connack.reason:
                return client.connack
            client.subscribe(f"{self.user}/left/{self.left}", 1)
            client.disconnect()
            self.left += 1
        return send(self.client, [f"{self.user}/left/{n}" for n in range(sessions)], 3000)

    def timeouts(self, size=500_000):
        return send(self.client, self.names("$delayed/3600;id=t{}/b/due", 4), size)

    def retained(self, size=16_000):
        return send(self.client, self.names("b/state/{}", 20), size, retain=True)

    def keys(self):
        return send(self.client, self.names("$dedup/k{}/b/keyed", 100))

    def postpone(self):
        return send(self.client, ["$delayed/3600;id=again/b/due"] * 100)


class Shop:
    """Each order stores one thing of each kind. Any refusal or loss is an AssertionError."""

    def __init__(self, node):
        self.node = node
        self.client = connect(node, "a")
        self.orders = 0
        self.longest_s = 0

    def timed(self, action, *arguments, **options):
        start = time.monotonic()
        result = action(*arguments, **options)
        self.longest_s = max(self.longest_s, time.monotonic() - start)
        return result

    def store(self, *topics, **options):
        refusal = self.timed(send, self.client, topics, **options)
        assert refusal is None, (topics[0], refusal.body)

    def order(self):
        self.orders += 1
        name = f"o{self.orders}"
        till = self.timed(device, self.node, "a", name)
        assert till.connack.reason == 0, till.connack.body
        assert max(self.timed(till.subscribe, [f"a/{name}", "$queue/a/jobs"], 1)) == 1
        till.disconnect()
        self.node.wait_offline(name, PATIENCE_S)
        self.store(*[f"a/{name}"] * 20, size=100)
        self.store(f"$delayed/3600;id={name}/a/jobs", f"$dedup/{name}/a/jobs")
        self.store("a/state", retain=True)
        self.store("a/state", retain=True, size=0)
        self.store(f"$delayed/0;id={name}/a/jobs", size=0)
        till = connect(self.node, "a", name, clean=False, expiry=0)
        assert all(self.timed(till.message) for _ in range(21)), "a message is lost"
        till.disconnect()


class TeamsCase(unittest.TestCase):
    def start(self, *options, nodes=1):
        self.cluster = self.enterContext(Cluster(nodes, options=options))
        self.node = self.cluster.nodes[-1]

    def start_teams(self, *options, nodes=1):
        self.start(*options, nodes=nodes)
        self.shop, self.runaway = Shop(self.node), Runaway(self.node)
        wait_until(lambda: self.api("/tenant_usage")["shared"], PATIENCE_S, "the rule applies")

    def api(self, path, method="GET", body=None):
        status, answer = self.node.api("/api/v5" + path, method, body, PATIENCE_S)
        self.assertLess(status, 300, answer)
        return answer

    def declare(self, group, **policy):
        self.api("/shared_groups/" + urllib.parse.quote(group, safe=""), "PUT",
                 dict(policy, declared=True))

    def use(self, tenant):
        return self.api("/tenant_usage?name=" + urllib.parse.quote(tenant))["data"][0]["use"]

    def exhaust(self, loop, text):
        refusal = next(filter(None, (loop() for _ in range(ROUNDS_MAX))))
        self.assertIn(text.encode(), refusal.body)

    def await_alarm(self, name, text):
        wait_until(lambda: any(a["name"] == name and text in a["message"]
                               for a in self.api("/alarms")["data"]), PATIENCE_S, name)
