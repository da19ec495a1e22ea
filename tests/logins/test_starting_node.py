"""A starting node keeps listening, and checks no login against old users."""
import concurrent.futures
import contextlib
import pathlib
import shutil
import socket
import subprocess
import sys
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until
from test_slow_nodes import faulty_cluster, set_disk

USERS = "/api/v5/authentication/password_based:built_in_database/users"
WILL = {"topic": "gone", "payload": ""}
PATIENCE_S = 60


def listens(node):
    with contextlib.suppress(ConnectionError), socket.create_connection((node.host, node.mqtt)):
        return True
    return False


def wait_without_quorum(node):
    wait_until(lambda: node.log_count("quorum lost; remaining") >= node.cluster.workers,
               PATIENCE_S, "each worker thread has found no quorum")


def restart(node):
    pathlib.Path(node.log).write_text("")
    node.start()
    wait_until(lambda: listens(node), PATIENCE_S, "the node listens")


def wait_stored(node):
    """A node applies an entry when a majority has stored it, so its own disk can be behind."""
    applied = node.api("/api/v5/cluster")[1]["applied_index"]

    def stored():
        members = node.cluster.leader(PATIENCE_S).api("/api/v5/cluster")[1]["members"]
        return any(m["id"] == node.number and m.get("match_index", 0) >= applied for m in members)
    wait_until(stored, PATIENCE_S, "the node has stored what it has applied")


def throttle(node, bytes_per_s):
    for other in node.cluster.nodes:
        if other is not node:
            node.cluster.network.throttle(other.number, node.number, bytes_per_s)


def restart_behind(node, empty=False):
    """The node hears a leader, and needs about a minute for what it has missed."""
    node.terminate()
    if empty:
        shutil.rmtree(node.dir + "/data")
    leader = node.cluster.leader(PATIENCE_S)
    for number in range(60):
        message = {"topic": f"ballast/{number}", "payload": "x" * 200_000, "qos": 1, "retain": True}
        leader.api("/api/v5/publish", "POST", message, PATIENCE_S)
    throttle(node, 200_000)
    restart(node)
    wait_without_quorum(node)


def add_user(node, username, password):
    """A 503 leaves the outcome open, and a repeat can then get 409."""
    user = {"user_id": username, "password": password, "is_superuser": True}
    wait_until(lambda: node.api(USERS, "POST", user, PATIENCE_S)[0] in (201, 409), PATIENCE_S,
               "the user")


def connect(node, client_id, **options):
    return mqtt.Client(node.mqtt, client_id, version=5, timeout=PATIENCE_S, **options)


def answer(node, client_id, **options):
    """The reason code of the CONNACK, or None if the node closes without one."""
    with contextlib.suppress(mqtt.Closed):
        return connect(node, client_id, **options).connack.reason
    return None


def publish_single(node, **arguments):
    """The error output of Paho's one-shot publisher."""
    program = ("from paho.mqtt.publish import single\n"
               f"single('t', hostname='127.0.0.1', port={node.mqtt}, **{arguments!r})")
    return subprocess.run([sys.executable, "-c", program], capture_output=True, text=True,
                          timeout=PATIENCE_S).stderr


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
        restart(self.node)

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

    def test_a_node_with_an_empty_disk_admits_no_client(self):
        self.call("POST", USERS, user_id="cy", password="right")
        self.node.kill()
        shutil.rmtree(self.node.dir + "/data")
        self.start_cut_off()
        answers = [answer(self.node, "new", username="cy", password="right", **options)
                   for options in ({}, {"will": WILL}, {"expiry": 60}, {"clean": False})]
        self.assertEqual(answers, [0x9C, None, None, None])
        self.cluster.network.heal()
        self.node.wait_serving(PATIENCE_S)
        self.assertEqual(login(self.node, "cy", "right"), 0)
        self.assertNotIn("authentication failed", pathlib.Path(self.node.log).read_text())

    @tier.deep_only
    def test_a_node_that_has_caught_up_once_checks_logins_without_a_quorum(self):
        self.cluster.network.isolate(self.node.number)
        wait_until(lambda: not self.node.serving(), PATIENCE_S, "the lease ends")
        self.assertEqual(login(self.node, "nobody", "wrong"), 0x86)

    @tier.deep_only
    def test_a_login_with_old_data_is_treated_like_an_earlier_one(self):
        def log_in(user):
            return mqtt.Client(self.node.mqtt, version=5, username=user, password="old",
                               timeout=PATIENCE_S)
        users = "changed", "removed"
        for user in users:
            self.call("POST", USERS, user_id=user, password="old")
        wait_until(lambda: login(self.node, "removed", "old") == 0, PATIENCE_S, "the users")
        earlier = [log_in(user) for user in users]
        self.cluster.network.isolate(self.node.number)
        self.assertEqual(login(self.node, "changed", "old"), 0x9C)
        self.call("PUT", USERS + "/changed", password="new")
        self.call("DELETE", USERS + "/removed")
        later = [log_in(user) for user in users]
        self.assertEqual([each.connack.reason for each in later], [0, 0])
        self.cluster.network.heal()
        self.node.wait_serving(PATIENCE_S)
        for changed, removed in earlier, later:
            self.assertEqual(removed.expect(mqtt.DISCONNECT).reason, 0x98)
            changed.ping()
        self.assertEqual(login(self.node, "changed", "old"), 0x86)


@tier.deep_only
class BesideHealthyNodesTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, workers=2, relayed=True))
        self.node, self.other = self.cluster.followers()

    def test_no_reading_vanishes_on_a_node_that_catches_up(self):
        restart_behind(self.node)
        reader = connect(self.other, "reader")
        reader.subscribe("reading")
        self.assertIsNone(answer(self.node, "modern"))
        with socket.create_connection((self.node.host, self.node.mqtt)) as impatient:
            body = mqtt.text("MQTT") + b"\x04\x02\x00\x00" + mqtt.text("reader")
            impatient.sendall(bytes([0x10, len(body)]) + body)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sensor = pool.submit(mqtt.Client, self.node.mqtt, "sensor", timeout=PATIENCE_S)
            self.assertFalse(concurrent.futures.wait([sensor], 12).done)  # past connect_timeout
            throttle(self.node, 10**9)
        sensor.result().publish("reading", "20")
        self.assertEqual(reader.message().payload, b"20")

    def test_nor_on_an_empty_node_whose_snapshot_fills_the_link(self):
        restart_behind(self.node, empty=True)
        wait_until(lambda: self.cluster.leader().log_count("snapshot transfer started"),
                   PATIENCE_S, "the snapshot is on its way")
        for _ in range(12):  # longer than a node may be without progress
            time.sleep(1)
            self.assertIsNone(answer(self.node, "sensor"))

    def test_a_subscriber_that_waits_in_vain_is_closed_once(self):
        def subscriber(client_id, topic="orders", qos=1):
            client = connect(self.node, client_id, keepalive=0)
            client.subscribe(topic, qos, wait=False)
            client.ping()
            return client

        self.node.terminate()
        self.cluster.network.isolate(self.node.number)
        restart(self.node)
        wait_without_quorum(self.node)
        staying = [subscriber("served", "local"), subscriber(""), subscriber("qos0", qos=0)]
        for client_id in "panel", "later":
            client = subscriber(client_id)
            client.publish("local", "20")
            staying[0].message()
            with self.assertRaises(mqtt.Closed):  # and no DISCONNECT
                client.receive(PATIENCE_S)
            staying.append(subscriber(client_id))
        self.cluster.network.heal()
        for client in staying:
            client.suback()


class AllNodesRestartTest(unittest.TestCase):
    def stop_all(self, stop, options=(), **login):
        """Returns the cluster, whose first node runs again and has found no quorum."""
        cluster = self.enterContext(faulty_cluster(workers=2, options=options))
        first, second, third = cluster.nodes
        if login:
            add_user(first, **login)
        set_disk(first, sync_ms=200)  # the others commit without it
        connect(first, "finished", **login).disconnect()
        wait_until(lambda: first.api("/api/v5/clients/finished")[0] == 404, PATIENCE_S, "its end")
        for client_id, node in ("third", third), ("second", second), ("first", first):
            client = connect(node, client_id, **login)
            self.addCleanup(client.close)
            self.assertEqual(client.connack.reason, 0)
        wait_stored(first)
        set_disk(first)
        stop(cluster)
        restart(first)
        wait_without_quorum(first)
        return cluster

    def assert_recognized(self, node, **options):
        answers = {client_id: answer(node, client_id, **options)
                   for client_id in ("first", "second", "third", "finished", "new")}
        self.assertEqual(answers, {"first": None, "second": None, "third": None,
                                   "finished": 0x9C, "new": 0x9C})

    @staticmethod
    def cut_power(cluster):
        for node in cluster.nodes:
            node.pause()
        for node in cluster.nodes:
            node.kill()

    @staticmethod
    def stop_in_turn(cluster):
        for node in reversed(cluster.nodes):
            node.terminate()

    def test_after_a_power_cut_the_first_node_acts_like_a_running_one(self):
        def ban_unnoticed(cluster):
            first, second, _ = cluster.nodes
            first.kill()
            wait_until(lambda: second.api("/api/v5/banned", "POST", {
                "as": "clientid", "who": "banned"})[0] < 300, PATIENCE_S, "the ban")
            connect(second, "missed", expiry=60).subscribe("alarm", 1)
            connect(second, "missed-too").publish("alarm", "missed", 1)
            self.cut_power(cluster)

        cluster = self.stop_all(ban_unnoticed)
        first, *others = cluster.nodes
        self.assert_recognized(first, will=WILL)
        panel, banned = connect(first, "panel"), connect(first, "banned")
        self.assertEqual([panel.connack.reason, banned.connack.reason], [0, 0])
        panel.subscribe("alarm", wait=False)
        for node in others:
            node.start()
        self.assertEqual(banned.expect(mqtt.DISCONNECT).reason, 0x98)
        panel.suback()
        first.wait_serving(PATIENCE_S)
        connect(first, "sensor").publish("alarm", "new", 1)
        self.assertEqual(panel.message().payload, b"new")

    @tier.deep_only
    def test_new_clients_exchange_qos_0_and_one_shot_publishers_fail(self):
        first = self.stop_all(self.stop_in_turn).nodes[0]
        self.assert_recognized(first, will=WILL)
        self.assertIsNone(answer(first, "finished", expiry=60))
        self.assertIsNone(answer(first, "new", clean=False, will=WILL))
        panel = connect(first, "panel")
        panel.subscribe("#", wait=False)
        panel.ping()
        wait_until(lambda: connect(first, "").publish("alarm", "fire") or panel.receive(0.2),
                   PATIENCE_S, "a message")
        for arguments in ({"client_id": "will", "will": WILL}, {"client_id": "cron", "qos": 1},
                          {"qos": 1}):
            with self.subTest(**arguments):
                self.assertRegex(publish_single(first, **arguments), "(?i)unavailable")
        self.assertEqual(answer(first, "bystander"), 0)

    @tier.deep_only
    def test_mosquitto_sub_survives_with_and_without_an_id(self):
        for options, stop in ([], self.cut_power), (["user_database true"], self.stop_in_turn):
            with self.subTest(options=options):
                self.check_mosquitto_sub(options, stop)
            self.doCleanups()

    def check_mosquitto_sub(self, options, stop):
        def members():
            status, group = first.api("/api/v5/shared_groups/%24queue%2Fjobs")
            return group["member_count"] if status == 200 else 0

        cluster = self.enterContext(Cluster(3, workers=2, options=options))
        first, *others = cluster.nodes
        if options:
            add_user(first, "ann", "secret")
        common = ["-h", first.host, "-p", str(first.mqtt), "-u", "ann", "-P", "secret", "-q", "1"]
        variants = [[], ["-i", "named"]]
        if stop == self.cut_power:  # a node that stops sends a DISCONNECT, which ends these
            variants += [["-V", "5"], ["-V", "5", "-i", "named-5"]]
        for words in variants:
            subscriber = self.enterContext(
                subprocess.Popen(["mosquitto_sub", *common, "-t", "$queue/jobs", *words]))
            self.addCleanup(subscriber.kill)
        wait_until(lambda: members() == len(variants), PATIENCE_S, "all have subscribed")
        wait_stored(first)
        stop(cluster)
        restart(first)
        wait_without_quorum(first)
        publisher = subprocess.run(["mosquitto_pub", *common, "-t", "t", "-n"],
                                   capture_output=True, timeout=PATIENCE_S, check=False)
        self.assertNotEqual(publisher.returncode, 0)
        time.sleep(3)  # mosquitto_sub tries once a second
        for node in others:
            node.start()
        first.wait_serving(PATIENCE_S)
        wait_until(lambda: members() == len(variants), PATIENCE_S, "all are back")

    @tier.deep_only
    def test_the_file_of_expected_clients_lasts_until_the_node_has_caught_up(self):
        cluster = self.stop_all(self.stop_in_turn)
        first, *others = cluster.nodes
        file = pathlib.Path(first.dir, "data/expected-clients")
        self.assertTrue(file.exists())
        for node in others:
            node.start()
        wait_until(lambda: not file.exists(), PATIENCE_S, "the file is removed")

    @tier.deep_only
    def test_the_user_database_recognizes_clients_and_admits_none(self):
        login = {"username": "ann", "password": "secret"}
        for stop in self.cut_power, self.stop_in_turn:
            with self.subTest(stop.__name__):
                first = self.stop_all(stop, ["user_database true"], **login).nodes[0]
                self.assert_recognized(first, **login)
                self.assertRegex(publish_single(first, auth=login), "(?i)unavailable")
                first.terminate()
                restart(first)
                self.assert_recognized(first, **login)
            self.doCleanups()

    @tier.deep_only
    def test_a_damaged_file_of_expected_clients_is_ignored(self):
        def stop_and_damage(cluster):
            self.stop_in_turn(cluster)
            pathlib.Path(cluster.nodes[0].dir, "data/expected-clients").write_text("damaged")

        first = self.stop_all(stop_and_damage).nodes[0]
        self.assertEqual(first.log_count("expected-clients: the file is damaged"), 1)
        self.assertIsNone(answer(first, "first", will=WILL))


class NewClusterTest(unittest.TestCase):
    """The first node of a new cluster does not know the feature level yet."""

    def test_consumers_are_not_told_that_a_feature_is_missing(self):
        def user_property(name, value):
            return b"\x26" + mqtt.text(name) + mqtt.text(value)

        cluster = Cluster(3, workers=2)
        self.addCleanup(cluster.__exit__, None, None, None)
        first = cluster.nodes[0]
        restart(first)
        wait_without_quorum(first)
        consumers = {"worker": ("$queue/jobs", user_property("job-concurrency", "4")),
                     "reader": ("$stream/orders", b"")}
        for client_id, (topic, properties) in consumers.items():
            with self.subTest(client_id):
                client = connect(first, client_id)
                client.subscribe(topic, 1, wait=False, properties=properties)
                with self.assertRaises(mqtt.Closed):  # a DISCONNECT would end mosquitto_sub
                    client.receive()
                self.assertIsNone(answer(first, client_id))
        job_requests = user_property("job-requests", "true")
        connack = connect(first, "library", properties=job_requests).connack
        self.assertIn(job_requests, connack.body)
        self.assertIn(user_property("job-quorum", "false"), connack.body)
        self.assertEqual(answer(first, "bystander"), 0)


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

    def test_a_node_that_waits_to_be_added_admits_no_client(self):
        blank = self.enterContext(Cluster(3)).add_blank()
        blank.start()
        wait_until(lambda: listens(blank), PATIENCE_S, "the node listens")
        self.assertEqual(answer(blank, "panel"), 0x9C)

    def test_refuse_without_quorum_keeps_its_code(self):
        cluster = Cluster(3, options=["user_database true", "refuse_without_quorum true"])
        self.addCleanup(cluster.__exit__, None, None, None)
        cluster.nodes[0].start()
        for _ in range(2):  # during the wait, and after it
            self.assertEqual(login(cluster.nodes[0], "ann", "unknown"), 0x88)


if __name__ == "__main__":
    unittest.main()
