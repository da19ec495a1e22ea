"""A starting node checks no login until it has caught up."""
import concurrent.futures
import contextlib
import pathlib
import shutil
import socket
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until

USERS = "/api/v5/authentication/password_based:built_in_database/users"
PATIENCE_S = 60


def listens(node):
    with contextlib.suppress(ConnectionError), socket.create_connection((node.host, node.mqtt)):
        return True
    return False


def login(node, user, password, client_id=""):
    """The node's first CONNACK, from attempts that begin before it listens."""
    def attempt():
        with contextlib.suppress(ConnectionError, mqtt.Closed):
            return mqtt.Client(node.mqtt, client_id, version=5, expiry=600, username=user,
                               password=password, timeout=PATIENCE_S)
    return wait_until(attempt, PATIENCE_S, "a CONNACK").connack.reason


class StartingNodeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            Cluster(3, workers=2, relayed=True, options=["user_database true"]))

    def setUp(self):
        self.node, self.other = self.cluster.followers()
        self.addCleanup(self.node.wait_serving, PATIENCE_S)
        self.addCleanup(self.cluster.network.heal)

    def call(self, method, path, **body):
        status, answer = self.other.api(path, method, body, timeout=PATIENCE_S)
        self.assertLess(status, 300, answer)

    def start_cut_off(self):
        self.cluster.network.isolate(self.node.number)
        pathlib.Path(self.node.log).write_text("")
        self.node.start()
        wait_until(lambda: listens(self.node), PATIENCE_S, "the node listens")

    def test_changes_while_the_node_was_down_apply_to_its_first_clients(self):
        for user in "ann", "bob":
            self.call("POST", USERS, user_id=user, password="old")
        wait_until(lambda: login(self.node, "bob", "old", "bobs") == 0, PATIENCE_S, "the user")
        self.node.terminate()
        self.call("PUT", USERS + "/ann", password="new")
        self.call("PUT", "/api/v5/configs", session_owner="user")
        self.start_cut_off()
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            logins = [pool.submit(login, self.node, "ann", *rest)
                      for rest in (["old"], ["new"], ["new", "bobs"])]
            concurrent.futures.wait(logins, 0.3)
            self.cluster.network.heal()
            self.assertEqual([each.result() for each in logins], [0x86, 0, 0x87])

    def test_a_node_with_an_empty_disk_closes_and_stops_listening(self):
        self.call("POST", USERS, user_id="cy", password="right")
        self.node.kill()
        shutil.rmtree(self.node.dir + "/data")
        self.start_cut_off()
        with self.assertRaises((mqtt.Closed, ConnectionError)):
            mqtt.Client(self.node.mqtt, username="cy", password="right", timeout=PATIENCE_S)
        wait_until(lambda: not listens(self.node), PATIENCE_S, "the node stops listening")
        self.cluster.network.heal()
        self.node.wait_serving(PATIENCE_S)
        self.assertTrue(listens(self.node))
        self.assertEqual(login(self.node, "cy", "right"), 0)
        self.assertNotIn("authentication failed", pathlib.Path(self.node.log).read_text())

    @tier.deep_only
    def test_a_node_that_has_caught_up_once_checks_logins_without_a_quorum(self):
        self.cluster.network.isolate(self.node.number)
        wait_until(lambda: not self.node.serving(), PATIENCE_S, "the lease ends")
        self.assertEqual(login(self.node, "nobody", "wrong"), 0x86)

    @tier.deep_only
    def test_a_login_with_old_data_is_treated_like_an_earlier_one(self):
        def connect(user):
            return mqtt.Client(self.node.mqtt, version=5, username=user, password="old",
                               timeout=PATIENCE_S)
        users = "changed", "removed"
        for user in users:
            self.call("POST", USERS, user_id=user, password="old")
        wait_until(lambda: login(self.node, "removed", "old") == 0, PATIENCE_S, "the users")
        earlier = [connect(user) for user in users]
        self.cluster.network.isolate(self.node.number)
        self.assertEqual(login(self.node, "changed", "old"), 0x9C)
        self.call("PUT", USERS + "/changed", password="new")
        self.call("DELETE", USERS + "/removed")
        later = [connect(user) for user in users]
        self.assertEqual([each.connack.reason for each in later], [0, 0])
        self.cluster.network.heal()
        self.node.wait_serving(PATIENCE_S)
        for changed, removed in earlier, later:
            self.assertEqual(removed.expect(mqtt.DISCONNECT).reason, 0x98)
            changed.ping()
        self.assertEqual(login(self.node, "changed", "old"), 0x86)


@tier.deep_only
class OtherSetupsTest(unittest.TestCase):
    def test_a_single_node_first_replays_its_log(self):
        node, = self.enterContext(Cluster(1, options=["user_database true"])).nodes
        node.api(USERS, "POST", {"user_id": "ann", "password": "old"})
        node.terminate()
        node.start()
        self.assertEqual(login(node, "ann", "old"), 0)
        node.api(USERS + "/ann", "PUT", {"password": "new"})
        node.kill()
        node.start()
        self.assertEqual(login(node, "ann", "old"), 0x86)

    def test_refuse_without_quorum_keeps_its_code(self):
        cluster = Cluster(3, options=["user_database true", "refuse_without_quorum true"])
        self.addCleanup(cluster.__exit__, None, None, None)
        cluster.nodes[0].start()
        for _ in range(2):  # during the wait, and after it
            self.assertEqual(login(cluster.nodes[0], "ann", "unknown"), 0x88)


if __name__ == "__main__":
    unittest.main()
