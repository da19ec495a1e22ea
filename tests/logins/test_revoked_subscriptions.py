"""An HTTP service or PostgreSQL revokes the permission of a subscriber, or limits it."""
import json
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from connections import NOT_AUTHORIZED, PATIENCE_S, Connections, reload
from harness import Cluster, wait_until
from login_case import ACL_QUERY, BUSY, LoginCase
from webserver import WebServer

ALLOW, DENY = (200, {"result": "allow"}), (200, {"result": "deny"})


class Subscribers(Connections):
    def resume(self):
        return self.client("alice", "secret", clean=False, expiry=600)

    def send(self, topic, payload="x"):
        self.assertEqual(self.node.api("/api/v5/publish", "POST", {
            "topic": topic, "payload": payload, "qos": 1})[0], 200)

    def receives(self, client, topic):
        """False if the client is disconnected instead."""
        self.send(topic)
        packet = client.receive(PATIENCE_S)
        if packet.kind == mqtt.DISCONNECT:
            self.assertEqual(packet.reason, NOT_AUTHORIZED)
            return False
        self.assertEqual(packet.topic, topic)
        try:
            client.ack(mqtt.PUBACK, packet.id)
        except (OSError, mqtt.Closed):
            pass  # its DISCONNECT is read next
        time.sleep(0.1)
        return True

    def keeps_receiving(self, client, topic, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.assertTrue(self.receives(client, topic))

    def await_disconnect(self, client, topic, seconds=PATIENCE_S):
        wait_until(lambda: not self.receives(client, topic), seconds, "the disconnect")

    def assert_backlog_has(self, client, payload):
        for _ in range(20):
            if client.message().payload == payload:
                return
        self.fail("the backlog is gone")


class HttpTest(Subscribers, unittest.TestCase):
    def start(self, *options):
        self.answers, self.asked = {}, []

        def authorize(request):
            topic = json.loads(request.body)["topic"]
            self.asked.append(topic)
            return self.answers.get(topic, ALLOW)

        service = WebServer(authorize)
        self.addCleanup(service.stop)
        self.node, = self.enterContext(Cluster(1, workers=2, options=[
            "allow_anonymous true", "plugin http", "plugin_opt_acl_url " + service.url("/"),
            "plugin_opt_acl_cache 1", *options])).nodes

    def test_a_denial_disconnects_and_deletes_nothing(self):
        self.start()
        alice = self.resume()
        self.assertEqual(alice.subscribe(["news/#", "quiet"], 1), [1, 1])
        self.keeps_receiving(alice, "news/1", 3)
        self.assertEqual(self.asked.count("quiet"), 1)
        self.assertGreater(self.asked.count("news/#"), 1)
        self.answers["news/#"] = DENY
        self.await_disconnect(alice, "news/1")
        self.send("news/2", "kept")
        for _ in range(3):
            self.assertEqual(self.resume().connack.reason, NOT_AUTHORIZED)
        self.assertTrue(self.node.log_count("the permission for a subscription is revoked"))
        self.answers["news/#"] = ALLOW
        time.sleep(1.1)  # acl_cache
        self.assert_backlog_has(self.resume(), b"kept")

    def test_a_resumed_session_is_checked_at_its_first_message(self):
        self.start("plugin_opt_cache_size 0")
        alice = self.resume()
        self.assertEqual(alice.subscribe("$share/g/news", 1), [1])
        alice.disconnect()
        self.answers["news"] = DENY
        alice = self.resume()
        self.await_disconnect(alice, "news")
        self.assertEqual(self.client("alice").connack.reason, 0)
        self.assertEqual(self.resume().connack.reason, 0)

    def test_an_outage_revokes_nothing(self):
        self.start()
        alice = self.resume()
        alice.subscribe("news", 1)
        for status in 503, 404, 403:
            self.answers["news"] = status, {}
            before = len(self.asked)
            wait_until(lambda: self.assertTrue(self.receives(alice, "news"))
                       or len(self.asked) >= before + 2, PATIENCE_S, "two requests")
        reload(self.node)
        self.keeps_receiving(alice, "news", 1)

    def test_subscriptions_that_needed_no_permission_stay(self):
        self.start("plugin auto-subscribe", "plugin_opt_topic welcome qos=1")
        self.answers = dict.fromkeys(("welcome", "given", "jobs"), DENY)
        alice = self.resume()
        for topic in "given", "$share/g/jobs":
            self.assertEqual(self.node.api("/api/v5/clients/alice/subscribe", "POST",
                                           {"topic": topic, "qos": 1})[0], 200)
        self.keeps_receiving(alice, "given", 1.5)
        alice.disconnect()
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        alice = self.resume()
        while alice.message(0.2):
            pass
        for topic in "welcome", "given", "jobs":
            self.keeps_receiving(alice, topic, 0.5)
        self.assertEqual(self.asked, [])

    @tier.deep_only
    def test_a_lasting_403_is_a_denial(self):
        self.start()
        alice = self.resume()
        alice.subscribe("news", 1)
        self.answers["news"] = 403, {}
        self.await_disconnect(alice, "news", 30 + PATIENCE_S)


class PostgresTest(Subscribers, LoginCase):
    def test_a_revocation_disconnects_and_deletes_nothing(self):
        self.add_rules("alice", ("allow", "all", "news/#"), ("deny", "all", "#"))
        self.start(acl_query=ACL_QUERY, acl_cache=1)
        alice = self.resume()
        self.assertEqual(alice.subscribe("news/#", 1), [1])
        self.sql("ALTER TABLE mqtt_acl RENAME TO away")
        self.keeps_receiving(alice, "news/1", 3)
        self.assertGreater(self.metric("errors"), 0)
        self.sql("DELETE FROM away WHERE permission = 'allow'; ALTER TABLE away RENAME TO mqtt_acl")
        self.await_disconnect(alice, "news/1")
        self.send("news/2", "kept")
        self.assertEqual(self.resume().connack.reason, NOT_AUTHORIZED)
        self.reload(acl_query=ACL_QUERY, acl_cache=0)  # like a node that has not seen the denial
        self.assert_disconnected(self.resume())
        self.sql("DELETE FROM mqtt_acl")
        self.add_rules("alice", ("allow", "all", "news/#"))
        self.assert_backlog_has(self.resume(), b"kept")

    def assert_gets_only_the_lamp(self, client):
        self.assertEqual(client.message().topic, "home/lamp")

    def send_both(self):
        for topic in "home/safe", "home/lamp":
            self.send(topic)

    def await_only_the_lamp(self, client):
        def is_denied():
            self.send_both()
            if client.message().topic == "home/lamp":
                return True
            self.assert_gets_only_the_lamp(client)
            return False

        wait_until(is_denied, PATIENCE_S, "the deny row")

    def test_a_deny_row_limits_a_wildcard(self):
        self.add_rules("alice", ("deny", "all", "home/safe"), ("allow", "all", "home/#"))
        self.add_user("root", superuser=True)
        self.add_rules("root", ("deny", "all", "#"))
        self.start(acl_query=ACL_QUERY)
        for cache_s in 60, 0:
            self.reload(acl_query=ACL_QUERY, acl_cache=cache_s)
            alice, root = self.resume(), self.client("root", "secret")
            for client in alice, root:
                self.assertEqual(client.subscribe("home/#", 1), [1])
            self.send_both()
            self.assert_gets_only_the_lamp(alice)
            self.assertEqual(root.message().topic, "home/safe")
            self.reload(acl_query=ACL_QUERY, acl_cache=cache_s)  # it empties the cache
            self.send_both()
            self.assert_gets_only_the_lamp(alice)
            alice.disconnect()
            self.node.wait_offline("alice", PATIENCE_S)
            self.send_both()
            self.reload(acl_query=ACL_QUERY, acl_cache=cache_s)
            alice = self.resume()
            self.assert_gets_only_the_lamp(alice)
            alice.disconnect()
        self.assertEqual(self.metric("unenforced"), 0)
        self.sql("DROP TABLE mqtt_acl")
        self.assertEqual(self.resume().connack.reason, BUSY)

    def test_a_new_deny_row_reaches_a_subscriber(self):
        self.insert("mqtt_acl", ("alice", "allow", "all", "home/#", None, None))
        self.start(acl_query=ACL_QUERY, acl_cache=1)
        alice = self.resume()
        alice.subscribe("home/#", 1)
        self.sql("INSERT INTO mqtt_acl VALUES (0, 'alice', 'deny', 'all', 'home/safe')")
        self.await_only_the_lamp(alice)

    def test_the_deny_rows_of_each_plugin_apply_at_its_place(self):
        self.add_rules("first", ("deny", "all", "home/safe"))
        self.add_rules("second", ("deny", "all", "home/door"), ("deny", "all", "home/lamp"),
                       ("allow", "all", "home/#"))
        first, second = (ACL_QUERY.replace("${username}", f"'{name}'")
                         for name in ("first", "second"))
        self.start([*self.plugin(acl_query=first), "user_database true",
                    *self.plugin(auth_query=None, acl_query=second)])
        self.assertEqual(self.node.api(
            "/api/v5/authorization/sources/built_in_database/rules/all", "POST", {"rules": [
                {"permission": "allow", "action": "all", "topic": topic}
                for topic in ("home/safe", "home/lamp")]})[0], 204)
        for client_id in "loads-the-rules", "finds-them-cached":
            alice = self.client("alice", "secret", client_id)
            self.assertEqual(alice.subscribe("home/#", 1), [1])
            self.send("home/door")
            self.send_both()
            self.assert_gets_only_the_lamp(alice)

    def test_an_earlier_source_overrules_a_deny_row(self):
        self.add_rules("alice", ("deny", "all", "home/safe"), ("allow", "all", "home/#"))
        self.start(["user_database true", *self.plugin(acl_query=ACL_QUERY)])
        self.assertEqual(self.node.api(
            "/api/v5/authorization/sources/built_in_database/rules/all", "POST", {"rules": [
                {"permission": "allow", "action": "all", "topic": "home/safe"}]})[0], 204)
        alice = self.resume()
        self.assertEqual(alice.subscribe("home/#", 1), [1])
        self.keeps_receiving(alice, "home/safe", 0.1)

    def test_a_deny_row_limits_subscriptions_that_need_no_permission(self):
        self.add_rules("alice", ("deny", "all", "home/safe"))
        self.start([*self.plugin(acl_query=ACL_QUERY), "plugin auto-subscribe",
                    "plugin_opt_topic home/# qos=1", "plugin_opt_topic home/safe qos=1"])
        alice = self.client("alice", "secret")
        alice.ping()
        self.send_both()
        self.assert_gets_only_the_lamp(alice)

    def test_a_deny_row_reaches_a_subscription_that_the_api_has_made(self):
        self.add_rules("alice", ("deny", "all", "home/safe"))
        self.start(acl_query=ACL_QUERY, acl_cache=1)
        alice = self.client("alice", "secret")
        self.assertEqual(self.node.api("/api/v5/clients/alice/subscribe", "POST",
                                       {"topic": "home/#", "qos": 1})[0], 200)
        self.await_only_the_lamp(alice)

    def test_an_earlier_http_service_overrules_a_deny_row(self):
        self.add_rules("alice", ("deny", "all", "home/safe"), ("allow", "all", "home/#"),
                       ("deny", "all", "#"))
        allowed = {"commands"}
        service = WebServer(lambda request: ALLOW if json.loads(request.body)["topic"] in allowed
                            else (200, {"result": "ignore"}))
        self.addCleanup(service.stop)
        self.start(["plugin http", "plugin_opt_acl_url " + service.url("/"),
                    "plugin_opt_acl_cache 1", *self.plugin(acl_query=ACL_QUERY)])
        alice = self.resume()
        self.assertEqual(alice.subscribe(["commands", "home/#"], 1), [1, 1])
        self.keeps_receiving(alice, "commands", 0.1)
        alice.disconnect()
        self.node.wait_offline("alice", PATIENCE_S)
        self.send_both()
        alice = self.resume()
        self.assert_gets_only_the_lamp(alice)
        self.keeps_receiving(alice, "commands", 0.5)
        allowed.clear()
        self.await_disconnect(alice, "commands")
        self.assertEqual(self.resume().connack.reason, NOT_AUTHORIZED)


if __name__ == "__main__":
    unittest.main()
