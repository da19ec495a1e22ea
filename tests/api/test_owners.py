"""Names that belong to one user: client ids with `session_owner user`, names of delayed messages,
and the repeating messages of deleted accounts."""
import concurrent.futures
import ssl
import tempfile
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import USERS
from certificates import Certificates
from harness import Cluster, wait_until
from ports import free_ports
from two_users import NOT_AUTHORIZED, TwoUsersCase

NOT_AUTHORIZED_V3 = 5
TAKEN_OVER = 0x8E
DELAYED = "/mqtt/delayed/messages"
EMPTY_REFUSED = 0x90  # the publisher has no such name to cancel
NAMES = "/mqtt/delayed/names/"


class SessionOwnerTest(TwoUsersCase):
    options = ("user_database true", "session_owner user")

    def assert_refused(self, user):
        for version, code in ((5, NOT_AUTHORIZED), (4, NOT_AUTHORIZED_V3), (3, NOT_AUTHORIZED_V3)):
            for clean in (True, False):
                will = {"topic": "common/will", "payload": "refused"}
                for options in ({}, {"expiry": 300, "will": will}):
                    client = self.connect(user, self.name, version=version, clean=clean, **options)
                    self.assertEqual((client.connack.reason, client.connack.present), (code, False))

    def test_queued_and_unacknowledged_messages_stay_with_their_user(self):
        topic = "a/" + self.name
        a = self.resume("a", self.name)
        a.subscribe(topic, 2)
        for i in range(10):
            self.post(topic, str(i), 2)
            a.message(ack=False)
        self.leave(a, self.name)
        for i in range(10, 50):
            self.post(topic, str(i))
        self.assert_refused("b")
        self.assertEqual(self.received(self.resume("a", self.name)), [str(i) for i in range(50)])

    def test_a_refusal_disturbs_no_connection_and_no_will(self):
        watcher = self.connect("b")
        watcher.subscribe("common/will", 1)
        will = {"topic": "common/will", "payload": "owner", "qos": 1}
        for options in ({}, {"will": will}, {"will": will, "expiry": 300}):
            self.setUp()
            a = self.connect("a", self.name, **options)
            self.assert_refused("b")
            a.ping()
            self.assertEqual(self.received(watcher), [])
            a.close()
            if options:
                self.assertEqual(watcher.message().payload, b"owner")

    def test_a_refusal_leaves_a_delayed_will_pending(self):
        watcher = self.connect("b")
        watcher.subscribe("common/late", 1)
        will = {"topic": "common/late", "payload": "late", "qos": 1, "delay": 1}
        self.resume("a", self.name, will=will).close()
        self.node.wait_offline(self.name, 10)
        self.assertEqual(self.resume("b", self.name).connack.reason, NOT_AUTHORIZED)
        self.assertEqual(watcher.message().payload, b"late")

    def test_the_owner_takes_over_its_own_session(self):
        first = self.resume("a", self.name)
        self.assertTrue(self.resume("a", self.name, node=self.nodes[-1]).connack.present)
        self.assertEqual(first.expect(mqtt.DISCONNECT).reason, TAKEN_OVER)

    def test_anonymous_clients_are_one_user(self):
        self.resume("a", self.name)
        self.assert_refused(None)
        self.setUp()
        self.resume(None, self.name)
        self.assert_refused("a")
        self.assertTrue(self.resume(None, self.name).connack.present)

    def test_the_client_id_is_free_when_the_session_ends(self):
        def is_free():
            return self.resume("b", self.name).connack.reason == 0
        for expiry in (0, 1):
            self.setUp()
            self.connect("a", self.name, expiry=expiry).disconnect()
            self.wait_for(is_free, "the session has ended")
        self.setUp()
        self.leave(self.resume("a", self.name), self.name)
        self.call(204, "DELETE", f"/clients/{self.name}/session")
        self.assertTrue(is_free())

    def test_one_of_two_simultaneous_users_wins(self):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for i in range(20):
                self.setUp()
                attempts = [pool.submit(self.connect, user, self.name, expiry=expiry)
                            for user, expiry in (("a", 300), ("b", 300 * (i % 2)))]
                clients = sorted((a.result() for a in attempts), key=lambda c: c.connack.reason)
                self.assertEqual([c.connack.reason for c in clients], [0, NOT_AUTHORIZED])
                clients[0].ping()

    def test_a_refusal_is_counted_and_logged(self):
        def count():
            return sum(row["client.refused.session_owner"]
                       for row in self.get("/metrics?aggregate=false"))
        before = count()
        self.resume("a", self.name)
        self.assertIn(b"session of another user", self.resume("b", self.name).connack.properties)
        self.assertEqual(count(), before + 1)
        with open(self.nodes[1 % len(self.nodes)].log) as log:
            self.assertRegex(log.read(), 'connection refused .*=0x87 .*another user.* user="b"')

    def test_the_option_can_be_set_for_the_cluster(self):
        self.resume("a", self.name)
        self.refused("must be any, user or checked", "PUT", "/configs", {"session_owner": "all"})
        self.call(200, "PUT", "/configs", {"session_owner": "any"})
        self.wait_for(lambda: self.resume("b", self.name).connack.reason == 0, "any user")
        self.call(200, "POST", "/configs_reset/session_owner")
        self.assertEqual(self.get("/configs/session_owner")["value"], "user")
        for node in self.nodes:
            def is_refused(node=node):
                self.setUp()
                self.resume("a", self.name)
                return self.resume("b", self.name, node=node).connack.reason == NOT_AUTHORIZED
            self.wait_for(is_refused, "only the owner")

    @tier.deep_only
    def test_ownership_survives_a_crash(self):
        self.resume("a", self.name)
        for node in self.nodes:
            node.kill()
        self.cluster.start()
        self.assert_refused("b")
        self.assertTrue(self.resume("a", self.name).connack.present)


class SessionOwnerThreeNodesTest(SessionOwnerTest):
    node_count = 3


class SessionOwnerSpecialCasesTest(unittest.TestCase):
    def test_a_certificate_names_the_user(self):
        certificates = Certificates(self.enterContext(tempfile.TemporaryDirectory()),
                                    Certificates.EC)
        port, = free_ports(1)
        options = ["session_owner user", f"listener {port} 127.0.0.1",
                   *certificates.listener("require_certificate true",
                                          "use_identity_as_username true")]
        context = ssl.create_default_context(cafile=certificates.path("ca.pem"))
        context.load_cert_chain(certificates.path("client.pem"), certificates.path("client.key"))

        def with_certificate(client_id, claimed_user):
            client = mqtt.Client(port, connect=False, version=4)
            client.sock = context.wrap_socket(client.sock, server_hostname="localhost")
            client.send(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\x04\x80\x00\x3c"
                                    + mqtt.text(client_id) + mqtt.text(claimed_user)))
            return client.expect(mqtt.CONNACK).reason

        with Cluster(1, options=options) as cluster:
            plain = cluster.nodes[0].mqtt
            mqtt.Client(plain, "of-a", clean=False, username="a")
            self.assertEqual(with_certificate("of-a", "a"), NOT_AUTHORIZED_V3)
            self.assertEqual(with_certificate("of-device", "a"), 0)
            self.assertEqual(with_certificate("of-device", "b"), 0)
            self.assertEqual(mqtt.Client(plain, "of-device", username="b").connack.reason,
                             NOT_AUTHORIZED_V3)

    @tier.deep_only
    def test_a_node_without_a_quorum_refuses_another_user(self):
        with Cluster(3, options=["session_owner user"]) as cluster:
            def connect(client_id, user):
                return mqtt.Client(cluster.nodes[0].mqtt, client_id, version=5, username=user)
            owners = {"before": connect("before", "a")}
            for node in cluster.nodes[1:]:
                node.kill()
            wait_until(lambda: cluster.nodes[0].log_count("quorum lost") >= cluster.workers, 20,
                       "each worker thread has noticed it")
            owners["during"] = connect("during", "a")
            for client_id, owner in owners.items():
                self.assertEqual(connect(client_id, "b").connack.reason, NOT_AUTHORIZED)
                owner.ping()


class DelayedOwnerTest(TwoUsersCase):
    def add_key(self, name):
        key = self.call(200, "POST", "/api_key", {"name": name, "role": "publisher"}).body
        self.settle()
        return name, key["api_secret"]

    def pending(self):
        return sorted(row["topic"].rsplit("/", 1)[1]
                      for row in self.get(f"{DELAYED}?topic=common/{self.name}/%23")["data"])

    def topic(self, schedule, leaf):
        return f"$delayed/{schedule}/common/{self.name}/{leaf}"

    def test_each_owner_has_its_own_names(self):
        one, two = self.add_key("one"), self.add_key("two")
        self.call(204, "POST", "/authorization/sources/built_in_database/rules/all",
                  {"rules": [{"permission": "allow", "action": "all", "topic": "common/#"}]})
        self.settle()
        named = "900;id=order-1"
        clients = {user or "anonymous": self.connect(user) for user in ("a", "b", None)}
        for key in (one, two, one):
            self.post(self.topic(named, key[0]), "x", user=key)
        self.post(self.topic(named, "admin"), "x")
        for leaf, client in clients.items():
            self.assertEqual(client.publish(self.topic(named, leaf), "", 1).reason, EMPTY_REFUSED)
            client.publish(self.topic(named, leaf), "x", 1)
        self.assertEqual(self.pending(), ["a", "admin", "anonymous", "b", "one", "two"])

        self.post(self.topic(named, "any"), "", user=one)
        self.post(self.topic(named, "any"), "", user=one, status=202)
        self.assertEqual(self.pending(), ["a", "admin", "anonymous", "b", "two"])
        self.assertEqual(self.call(200, "GET", NAMES + "order-1", user=two).body["topic"],
                         f"common/{self.name}/two")
        self.call(204, "DELETE", NAMES + "order-1", user=two)
        self.call(204, "DELETE", NAMES + "order-1?username=")
        clients["a"].publish(self.topic(named, "any"), "", 1)
        self.assertEqual(self.pending(), ["admin", "b"])

    def test_a_deleted_user_publishes_no_more(self):
        self.add_user("gone")
        watcher = self.connect("a")
        watcher.subscribe(f"common/{self.name}/#", 1)
        gone = self.connect("gone")
        gone.publish(self.topic("0;every=1", "often"), "often", 1)
        gone.publish(self.topic("900;every=900;id=n", "rarely"), "x", 1)
        gone.publish(self.topic("900", "once"), "x", 1)
        self.connect("b").publish(self.topic("900;every=900;id=n", "other"), "x", 1)
        self.assertEqual(watcher.message().payload, b"often")
        self.call(204, "DELETE", USERS + "/gone")
        self.assertEqual(self.pending(), ["once", "other"])
        self.add_user("gone")
        self.received(watcher)
        self.assertIsNone(watcher.message(1.2))
        answer = self.connect("gone").publish(self.topic("900;every=900", "new"), "x", 1)
        self.assertEqual(answer.reason, 0)

    def test_a_deleted_api_key_or_api_user_publishes_no_more(self):
        self.call(200, "POST", "/users",
                  {"username": "clerk", "password": "Password-123", "role": "publisher"})
        callers = {"/api_key/shop": self.add_key("shop"), "/users/clerk": ("clerk", "Password-123")}
        for path, caller in callers.items():
            self.setUp()
            self.call(200, "POST", "/publish/bulk", user=caller,
                      body=[{"topic": self.topic("900;every=900", "many"), "payload": "x"}] * 600)
            self.call(200, "PUT", NAMES + "report", user=caller,
                      body={"topic": f"common/{self.name}/cron", "payload": "x", "cron": "@yearly"})
            self.post(self.topic("900", "once"), "x", user=caller)
            self.call(204, "DELETE", path)
            self.wait_for(lambda: self.pending() == ["once"], "all are cancelled")


class DelayedOwnerThreeNodesTest(DelayedOwnerTest):
    node_count = 3


class DelayedLimitTest(TwoUsersCase):
    options = ("user_database true", "max_delayed_messages 10")

    def alarms(self):
        return [a["message"] for a in self.get("/alarms")["data"] if a["name"] == "delayed_full"]

    def test_the_alarm_names_the_users_who_hold_the_most(self):
        for user, count in (("a", 3), ("b", 6)):
            client = self.connect(user)
            for _ in range(count):
                client.publish("$delayed/900/common/x", "x", 1)
        self.post("$delayed/900/common/x", "x")
        self.assertEqual(client.publish("$delayed/900/common/x", "x", 1).reason, 0x97)
        message, = self.wait_for(self.alarms, "the alarm")
        self.assertIn('user "b" (6), user "a" (3), API caller "user:admin" (1)', message)
        self.call(200, "DELETE", DELAYED + "?username=b")
        self.wait_for(lambda: not self.alarms(), "the alarm ends")


if __name__ == "__main__":
    unittest.main()
