"""The owners of sessions and queues lock no client out while a cluster upgrades from 0.9.0."""
import itertools
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from testlib import releases
from testlib.releases import NEW_LEVEL, OLD_LEVEL, upgrade, wait_for_level
from testlib.stored_state import call

OLD = releases.released_daemon()
NOT_AUTHORIZED = 0x87
USERS = "authentication/password_based:built_in_database/users"
RULES = "authorization/sources/built_in_database/rules"
serial = itertools.count()


@unittest.skipUnless(OLD, "the previous release is not in the git history")
class AccessUpgradeTest(unittest.TestCase):
    def start(self, count):
        cluster = harness.Cluster(count, options=["user_database true"])
        self.nodes = cluster.nodes
        for node in self.nodes:
            node.program = OLD
        self.enterContext(cluster)
        wait_for_level(self.nodes, OLD_LEVEL)
        first = self.nodes[0]
        for user in ("shop", "partner", "stranger"):
            body = {"user_id": user, "password": "secret"}
            self.assertEqual(first.api("/api/v5/" + USERS, "POST", body)[0], 201)
        call(first, "POST", RULES + "/all",
             {"rules": [{"permission": "allow", "action": "all", "topic": "#"}]})
        call(first, "PUT", "tenants/shop", {"users": ["shop"]})
        for queue in ("kept", "visited", "own"):
            call(first, "PUT", "shared_groups/%24queue%2F" + queue, {"tenant": "shop"})
            self.assertEqual(self.join(first, "shop", queue), 1)

    def connect(self, node, user, client_id, **options):
        client = mqtt.Client(node.mqtt, client_id, version=5, username=user, password="secret",
                             timeout=30, **options)
        self.addCleanup(client.close)
        return client

    def join(self, node, user, queue, **options):
        client = self.connect(node, user, f"c{next(serial)}", **options)
        code, = client.subscribe("$queue/" + queue, 1)
        client.disconnect()
        return code

    def resume(self, node, user):
        client = self.connect(node, user, "device", clean=False, expiry=900)
        if client.connack.reason == 0:
            client.subscribe("commands", 1)
            client.disconnect()
        return client.connack.reason

    def check_upgrade(self, count):
        self.start(count)
        first, last = self.nodes[0], self.nodes[-1]
        self.assertEqual(self.join(first, "partner", "kept", expiry=900), 1)
        self.assertEqual(self.join(first, "partner", "visited"), 1)
        self.assertEqual(self.resume(first, "shop"), 0)

        for upgraded in self.nodes[:-1]:
            upgrade(upgraded)
            for node in (upgraded, last):  # the device changes its user name
                self.assertEqual([self.resume(node, "partner"), self.resume(node, "shop")], [0, 0])
                self.assertEqual(self.join(node, "partner", "visited"), 1)
        upgrade(last)
        wait_for_level(self.nodes, NEW_LEVEL)

        self.assertEqual([self.resume(last, "partner"), self.resume(first, "shop")],
                         [0, NOT_AUTHORIZED])
        codes = [self.join(last, "partner", queue) for queue in ("kept", "visited", "own")]
        self.assertEqual(codes, [1, 1, NOT_AUTHORIZED])
        self.assertEqual(self.join(first, "stranger", "own"), NOT_AUTHORIZED)

    def test_three_nodes(self):
        self.check_upgrade(3)

    def test_one_node(self):
        self.check_upgrade(1)


if __name__ == "__main__":
    unittest.main()
