"""A refused message of MQTT 3 is kept in $misaddressed before it is acknowledged."""
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import RULES, USERS
from ctl import ctl
from harness import wait_until
from test_undelivered import MISADDRESSED, UndeliveredCase
from testlib.control_case import PATIENCE_S
from testlib.step_case import step


class RefusedCase(UndeliveredCase):
    def allow(self, user, *topics, **rule):
        self.node.api(f"/api/v5{RULES}/users/{user}", "DELETE")
        rules = [{"topic": topic, "permission": "allow", "action": "all", **rule}
                 for topic in topics]
        self.call(204, "POST", RULES + "/users", [{"username": user, "rules": rules + [
            {"topic": "#", "permission": "deny", "action": "all"}]}])

    def login(self, user, *topics, **options):
        self.node.api("/api/v5" + USERS, "POST", {"user_id": user, "password": "secret"})
        self.allow(user, *topics)
        return self.connect(version=4, username=user, password="secret", **options)

    def counts(self):
        answer = self.replay(MISADDRESSED)
        return {name: n for name, n in answer.items() if n and name != "remaining"}


class RowTest(RefusedCase):
    node_count = 3
    options = ("user_database true", "max_retained_messages 1", "max_topic_levels 4")

    def test_each_refusal_survives_a_crash_and_is_replayed_or_named(self):
        self.call(200, "PUT", "/configs", {"message_size_limit": 100})
        reader = self.login("reader", "#", client_id="reader", clean=False)
        reader.subscribe("#", 1)
        gateway = self.login("gateway", "ok/#", client_id="gateway", clean=False)
        gateway.publish("ok/first", "fills the limit", 1, retain=True)
        cases = [("secret", "denied", "not_authorized", True),
                 ("ok/large", "x" * 101, "too_large", True),
                 ("$SYS/x", "system", "invalid_topic", False),
                 ("$events/x", "event", "invalid_topic", False),
                 ("ok/1/2/3/4", "deep", "invalid_topic", False),
                 ("$dedup/key", "no topic", "invalid_topic", False),
                 ("$delayed/5/secret", "later", "not_authorized", False),
                 ("$job/extend", "no id", "bad_request", False),
                 ("ok/second", "unretained", "not_retained", False)]
        for qos in 1, 2:
            for topic, payload, reason, _ in cases:
                gateway.publish(topic, payload, qos, retain=reason == "not_retained")
        gateway.publish("ok/last", "x" * 100, 1)
        self.assertEqual([reader.message().topic for _ in range(4)],
                         ["ok/first", "ok/second", "ok/second", "ok/last"])
        reader.subscribe("#", 1)  # its SUBACK follows the commit of the acknowledgements
        self.assertEqual(reader.message().topic, "ok/first")
        self.node.kill()
        self.node.start()
        self.node.wait_serving()
        rows = self.kept(MISADDRESSED, 2 * len(cases))
        self.assertEqual([(m["published_to"], m["payload"], m["reason"], m["replayable"])
                          for m in rows], 2 * cases)
        self.assertTrue(all(m["error"] and m["username"] == "gateway" for m in rows))
        self.expect_alarm("dead_letters/$misaddressed", "refused messages")
        self.assertRegex(ctl(self.node, "dead-letters", "list", "$misaddressed").stdout,
                         "not_retained .* max_retained_messages")

        reader = self.connect(version=4, username="reader", password="secret")
        reader.subscribe(["secret", "ok/large"], 1)
        stays = {"unreplayable": 12, "ambiguous": 2}
        self.assertEqual(self.counts(), {"denied": 2, "too_large": 2, **stays})
        output = ctl(self.node, "dead-letters", "replay", "$misaddressed", "--all").stdout
        self.assertIn("unreplayable: 12", output)
        self.assertNotIn("start a subscriber", output)
        self.allow("gateway", "ok/#", "secret")
        self.assertEqual(self.counts(), {"replayed": 2, "too_large": 2, **stays})
        self.call(200, "PUT", "/configs", {"message_size_limit": 101})
        wait_until(lambda: self.counts() == stays, PATIENCE_S, "the leader has the new limit")
        self.assertEqual([reader.message().topic for _ in range(4)],
                         ["secret"] * 2 + ["ok/large"] * 2)


class SingleNodeTest(RefusedCase):
    options = ("user_database true",)

    def test_a_repeated_qos_2_message_is_kept_once(self):
        client = self.login("repeater", client_id="repeater", clean=False)
        for dup in False, True:
            client.publish("secret", "x", 2, wait=False, id=5, dup=dup)
            client.expect(mqtt.PUBREC)
            client = self.connect(version=4, username="repeater", password="secret",
                                  client_id="repeater", clean=False)
        self.assertEqual(len(self.get(MISADDRESSED)["data"]), 1)

    def test_a_request_that_apply_refuses_is_kept(self):
        client = self.login("shop", "#")
        client.publish("$delayed/900;id=late;every=60;until=1700000000/close", "x", 1)
        client.publish("next", "x", 1)
        row, = self.get(MISADDRESSED)["data"]
        self.assertEqual((row["topic"], row["replayable"]), ("close", False))
        self.assertIn("schedule ends", row["error"])

    def test_a_repeated_request_does_not_close_a_paid_order(self):
        client = self.login("shop", "#")
        payer = self.connect(username="shop", password="secret")
        client.publish("$delayed/900;id=paid/close", "x", 1)
        self.assertLess(step(payer, "paid", delayed_cancel="paid", dedup_id="p").reason, 0x80)
        client.publish("$delayed/900;id=paid/close", "x", 2)
        client.publish("$delayed/900;id=empty/close", "", 1)
        self.assertEqual(self.get("/mqtt/delayed/messages")["data"], [])
        rows = self.get(MISADDRESSED)["data"]
        self.assertEqual([(m["published_to"], m["reason"]) for m in rows],
                         [(f"$delayed/900000ms;id={name}/close", "bad_request")
                          for name in ("paid", "empty")])
        self.assertIn("already settled", rows[0]["error"])
        self.assertEqual(self.counts(), {"unreplayable": 2})

    def test_a_replay_applies_the_rules_for_the_client_s_address(self):
        self.login("reader", "#").subscribe("$queue/secret", 1)
        self.login("device").publish("secret", "x", 1)
        self.allow("device", "secret", ipaddr="192.0.2.0/24")
        self.assertEqual(self.counts(), {"denied": 1})
        self.allow("device", "secret", ipaddr="127.0.0.0/8")
        self.assertEqual(self.counts(), {"replayed": 1})

    def test_only_operators_can_read_a_refused_message(self):
        self.call(200, "PUT", "/tenants/b", {"topics": ["b/#"], "users": ["b"]})
        key = self.node.api("/api/v5/api_key", "POST",
                            {"name": "b", "role": "administrator", "tenant": "b"})[1]
        reader = self.login("b", "#")
        reader.subscribe(["#", "$misaddressed/#", "$queue/b/#"], 1)
        self.login("a", "a/#").publish("b/orders", "secret", 1)
        self.kept(MISADDRESSED, 1)
        for path in MISADDRESSED, "/shared_groups/%24misaddressed/dead_letters":
            status, _ = self.node.api("/api/v5" + path, "GET", None, 10, ("b", key["api_secret"]))
            self.assertIn(status, (400, 403))
        self.assertEqual(self.counts(), {"denied": 1})
        reader.publish("end", "x", 1)
        self.assertEqual(reader.message().topic, "end")


class FloodTest(RefusedCase):
    options = ("user_database true", "max_queue_disk 20000000")
    LOGIN_BYTES = 1_000_000

    def test_floods_are_paced_and_displace_only_their_own_messages(self):
        def flood(client, size):
            while time.monotonic() < end:
                for _ in range(20):
                    client.publish("secret", bytes(size), 1, wait=False)
                for _ in range(20):
                    client.expect(mqtt.PUBACK)
                sent[size].append(20)

        victim = self.login("victim", "ok")
        for n in range(50):
            victim.publish("secret", str(n), 1)
        sent = {10: [], 100_000: []}
        clients = [(self.login(f"flood{size}"), size) for size in sent for _ in range(2)]
        start = time.monotonic()
        end = start + 4
        threads = [threading.Thread(target=flood, args=each) for each in clients]
        for thread in threads:
            thread.start()
        while time.monotonic() < end:
            victim.publish("ok", "x", 1, retain=True)
        for thread in threads:
            thread.join()
        allowance = (time.monotonic() - start + 2.2) * (2 << 20)
        for size, counts in sent.items():
            self.assertLess(sum(counts) * (size + 512), allowance)
        self.assertGreater(sum(sent[100_000]) * 100_000, 3 * self.LOGIN_BYTES)
        wait_until(lambda: self.get("/dead_letters")["data"][0]["bytes"] < 2 * self.LOGIN_BYTES,
                   PATIENCE_S, "the list is within its limit")
        rows = self.get(MISADDRESSED + "?limit=50&payload=plain")["data"]
        self.assertEqual([m["payload"] for m in rows], [str(n) for n in range(50)])


if __name__ == "__main__":
    unittest.main()
