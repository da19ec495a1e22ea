"""A time-out's name remembers how it ended, and belongs to an owner, not to a credential."""
import json
import os
import shutil
import subprocess
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import USERS
from harness import AVOCETD, PASSWORD, wait_until
from ports import free_ports
from testlib.control_case import PATIENCE_S
from testlib.step_case import MALFORMED, NOT_PENDING, StepCase, pairs, step

NAMES = "/mqtt/delayed/names/"
DUPLICATE = pairs(duplicate="true")
LEFT_PENDING = {"duplicate": True, "timeout_pending": True}


class NamesCase(StepCase):
    def setUp(self):
        super().setUp()
        self.order = self.id().rsplit(".", 1)[1][-40:]
        self.declare()

    def control(self, *words, status=0):
        done = subprocess.run(
            [os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "-u",
             f"http://127.0.0.1:{self.node.http}", *words], capture_output=True, text=True,
            env=dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD), timeout=30)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stdout + done.stderr

    def issue(self, verb, name, *words):
        return name, json.loads(self.control("--json", "keys", verb, name, *words))["api_secret"]

    def put(self, name, user=("admin", PASSWORD), **fields):
        body = {"topic": self.topic, "payload": "close", **(fields or {"delay_s": 900})}
        return self.call(200, "PUT", NAMES + name, body, user=user).body

    def pay(self, status, name, key="card", **options):
        body = {"topic": self.topic, "payload": "paid", "dedup_id": name + key,
                "delayed_cancel": name}
        return self.call(status, "POST", "/publish", body, **options).body

    def state(self, name, **options):
        return self.call(404, "GET", NAMES + name, **options).body["timeout_state"]

    def timeout(self, delay=900, words=""):
        return f"$delayed/{delay};id={self.order}{words}/{self.topic}"

    def alarm(self, name):
        return next((a["message"] for a in self.get("/alarms")["data"] if a["name"] == name), None)

    def assert_done(self, answer):
        self.assertEqual((answer.reason, DUPLICATE in answer.body), (0, False), answer)

    def assert_duplicate(self, answer):
        self.assertEqual((answer.reason, DUPLICATE in answer.body), (0, True), answer)

    def assert_ended(self, answer, state, reason=NOT_PENDING):
        self.assertEqual(answer.reason, reason)
        self.assertIn(pairs(timeout_state=state), answer.body)


class AfterTheWindowTest(NamesCase):
    options = ("duplicate_window 1",)

    def outlast_keys(self):
        wait_until(lambda: self.get("/nodes")[0]["dedup_keys"] == 0, PATIENCE_S, "keys expire")

    def test_repeats_have_no_effect_after_a_crash_and_a_restart(self):
        due = int(time.time()) + 900
        fixed = {"due_at": due, "dedup_id": "row-1"}
        self.put("fixed", **fixed)
        self.put("once", delay_s=900, once=True)
        for name in ("fixed", "once"):
            self.assertIn("id", self.pay(200, name))
        for stop in (self.node.kill, self.node.terminate):
            stop()
            self.node.start()
            self.node.wait_serving()
            self.outlast_keys()
            self.assertTrue(self.put("fixed", **fixed)["duplicate"])
            self.assertIn("duplicate", self.control("timeouts", "set", "once", self.topic, "close",
                                                    "+15m", "--once", "--dedup-id", stop.__name__))
            for name in ("fixed", "once"):
                self.assertEqual(self.pay(200, name), {"duplicate": True})
                self.assertEqual(self.pay(409, name, "cash")["timeout_state"], "settled")
        self.wait_for(depth=2)

        self.outlast_keys()
        self.assertIn("msgid", self.put("fixed", due_at=due + 1, dedup_id="row-1", once=False))
        self.call(204, "DELETE", NAMES + "fixed")
        self.assertEqual(self.pay(409, "fixed", "cash")["timeout_state"], "cancelled")
        self.assertEqual(self.pay(200, "fixed"), {"duplicate": True})

    def test_a_repeated_payment_leaves_the_next_time_out_of_its_name(self):
        for month in "january", "february":
            self.put(self.order)
            self.assertIn("id", self.pay(200, self.order, month))
            self.put(self.order, delay_s=900, once=False)
            self.outlast_keys()
            self.assertEqual(self.pay(200, self.order, "january"), LEFT_PENDING)
        self.put(self.order, delay_s=0)
        for stop in self.node.kill, self.node.terminate:
            stop()
            self.node.start()
            self.node.wait_serving()
            for month in "january", "february":
                self.assertEqual(self.pay(200, self.order, month), {"duplicate": True})
        self.assertEqual(self.pay(409, self.order, "march")["timeout_state"], "fired")
        self.wait_for(depth=3)

    def test_a_repeat_must_match_topic_and_payload_across_a_tenant(self):
        self.control("tenants", "set", "shop", "users=a,b", "shared_names=true")
        a, b = self.connect(username="a"), self.connect(username="b")
        payment = {"dedup_id": "customer-7", "delayed_cancel": self.order}
        for client, month in (a, "january"), (b, "february"):
            self.assert_done(step(client, self.timeout(words=";once=false")))
            self.assert_done(step(client, self.topic, month, **payment))
            self.outlast_keys()
        self.assert_done(step(b, self.timeout(words=";once=false")))
        answer = step(b, self.topic, "january", qos=2, **payment)
        self.assertEqual(answer.body[4:], DUPLICATE + pairs(timeout_pending="true"))
        self.assertNotIn(DUPLICATE, step(a, "another/topic", "january", **payment).body)
        self.assertEqual(self.state(self.order + "?username=a"), "settled")

    def test_an_extension_with_the_same_key_is_not_undone(self):
        client, first = self.connect(), self.timeout(int(time.time()) + 60)
        self.assert_done(step(client, first, dedup_id="order"))
        self.assert_done(step(client, self.timeout(), dedup_id="order", delayed_cancel=self.order))
        self.outlast_keys()
        self.assert_duplicate(step(client, first, dedup_id="order"))
        self.assertGreater(self.get(f"{NAMES}{self.order}?username=")["delayed_remaining"], 800)

    def test_an_extension_neither_settles_nor_is_undone(self):
        client, first = self.connect(), self.timeout(int(time.time()) + 60)
        self.assert_done(step(client, first, dedup_id="set"))
        self.assert_done(step(client, self.timeout(), dedup_id="more", delayed_cancel=self.order))
        self.outlast_keys()
        self.assert_duplicate(step(client, first, dedup_id="set"))
        self.assertGreater(self.get(f"{NAMES}{self.order}?username=")["delayed_remaining"], 800)
        self.assert_done(step(client, self.topic, dedup_id="pay", delayed_cancel=self.order))
        self.outlast_keys()
        self.assert_duplicate(step(client, first, qos=2, dedup_id="set"))
        self.assert_duplicate(step(client, self.topic, dedup_id="pay", delayed_cancel=self.order))


class NamesTest(NamesCase):
    @classmethod
    def setUpClass(cls):
        cls.ports = free_ports(2)
        cls.options = [line for port, mount in zip(cls.ports, "ab")
                       for line in (f"listener {port} 127.0.0.1", f"mount_point {mount}/")]
        super().setUpClass()

    def test_a_duplicate_schedule_has_the_state_of_its_time_out(self):
        client = self.connect()
        for state in "pending", "settled", "cancelled", "fired":
            name, delay = self.order + state, 0 if state == "fired" else 900
            topic = f"$delayed/{delay};id={name};once/{self.topic}"
            self.assert_done(step(client, topic, dedup_id=name))
            self.assertNotIn("schedule_state",
                             self.put(name + "?owner=self", delay_s=delay, dedup_id=name))
            if state == "settled":
                self.pay(200, name)
                step(client, self.topic, dedup_id="card", delayed_cancel=name)
            elif state == "cancelled":
                self.call(204, "DELETE", NAMES + name)
                step(client, f"$delayed/0;id={name}/{self.topic}", "")
            expected = {"duplicate": True, "schedule_state": state}
            for key in [name] if state == "pending" else [name, "another"]:
                self.assertEqual(step(client, topic, dedup_id=key).body[4:],
                                 DUPLICATE + pairs(schedule_state=state))
                self.assertEqual(self.put(name, delay_s=delay, once=True, dedup_id=key),
                                 expected | {"name": name})
                message = {"topic": topic, "payload": "close", "dedup_id": key}
                self.assertEqual(self.call(200, "POST", "/publish", message).body, expected)
        self.assertIn("schedule_state: fired", self.control("publish", topic, "close"))

    def test_every_end_is_reported(self):
        self.put("now", delay_s=0)
        self.put("soon", delay_s="50ms")
        self.put("deleted")
        self.call(204, "DELETE", NAMES + "deleted")
        self.control("delayed", "cancel", self.put("operator")["msgid"])
        self.wait_for(depth=2)
        for name, state in {"now": "fired", "soon": "fired", "deleted": "cancelled",
                            "operator": "cancelled", "never": "unknown"}.items():
            self.assertEqual(self.call(404, "DELETE", NAMES + name).body["timeout_state"], state)
            self.assertEqual(self.pay(409, name)["timeout_state"], state)
            self.assertEqual(self.state(name), state)
            self.assertEqual("msgid" in self.put(name, delay_s=900, once=True), name == "never")
        self.assertIn("timeout_state: fired", self.control(
            "publish", self.topic, "x", "--dedup-id", "k", "--delayed-cancel", "now", status=4))

    def test_an_operator_finds_a_name_that_was_set_over_http(self):
        self.put("sought")
        path = "/mqtt/delayed/messages?delayed_id="
        for name, count in (("sought", 1), ("sought&sort=due", 1), ("user:admin/sought", 1),
                            ("key:other/sought", 0), ("ought", 0)):
            self.assertEqual(len(self.get(path + name)["data"]), count, name)
        self.assertIn("cancelled: 1", self.control("delayed", "cancel", "--name", "sought"))
        self.assertEqual(self.state("sought"), "cancelled")

    def test_once_over_mqtt(self):
        client = self.connect()
        self.assert_done(step(client, self.timeout(0, ";once")))
        self.assert_duplicate(step(client, self.timeout(0, ";once=true")))
        self.assert_duplicate(step(client, self.timeout(0), delayed_once="true"))
        self.connect(version=4).publish(self.timeout(0, ";once"), "x", 2)
        self.assert_ended(step(client, self.timeout(0), ""), "fired", 0x10)
        self.assert_done(step(client, self.timeout(0, ";once=false")))
        self.wait_for(depth=2)
        for topic in ("$delayed/1;once/t", self.timeout(1, ";once=2"), self.timeout(1, ";every")):
            self.assertEqual(step(client, topic).reason, MALFORMED, topic)

    def test_a_cancelled_cron_schedule_can_be_set_again(self):
        client, path = self.connect(), f"{NAMES}{self.order}?username="
        for key in "first", "second":
            self.assert_done(step(client, self.timeout(0, ";once"), delayed_cron="@daily",
                                  dedup_id=key))
            self.assertIn("@daily", self.get(path).values())
            self.assert_done(step(client, self.timeout(0), ""))
        self.assert_duplicate(step(client, self.timeout(900, ";once")))
        self.assert_done(step(client, self.timeout(0, ";once"), delayed_cron="@daily"))
        self.assert_done(step(client, self.topic, dedup_id="paid", delayed_cancel=self.order))
        self.assert_duplicate(step(client, self.timeout(0, ";once"), delayed_cron="@daily"))

    def test_one_key_and_topic_for_the_whole_order(self):
        client, cancel = self.connect(), {"delayed_cancel": self.order}
        for topic, condition in ((self.timeout(), {}), (self.timeout(999), cancel)):
            self.assert_done(step(client, topic, dedup_id="k", **condition))
            self.assert_duplicate(step(client, topic, dedup_id="k", **condition))
        self.assert_duplicate(step(client, self.topic, dedup_id="k"))
        self.assert_done(step(client, self.timeout(), dedup_id="postponed"))
        self.assert_done(step(client, self.topic, dedup_id="k", **cancel))
        self.assert_duplicate(step(client, self.topic, dedup_id="k", **cancel))
        self.assert_duplicate(step(client, self.timeout(), dedup_id="k"))
        self.wait_for(depth=1)

    def test_one_payment_for_several_orders(self):
        def pay(status, name):
            return self.call(status, "POST", "/publish", {
                "topic": self.topic, "payload": name, "dedup_id": "cart",
                "delayed_cancel": name}).body

        self.put("cart-0", delay_s=900, dedup_id="cart")
        self.addCleanup(self.call, 204, "DELETE", NAMES + "cart-0")
        for name in ("cart-1", "cart-2", "cart-3"):
            self.put(name)
            self.assertIn("id", pay(200, name))
            self.assertEqual(self.state(name), "settled")
            self.assertEqual(pay(200, name), {"duplicate": True})
            self.put(name, delay_s=900, once=False)
            self.assertEqual(pay(200, name), LEFT_PENDING)
            self.call(204, "DELETE", NAMES + name)
        self.assertEqual(pay(409, "cart-4")["timeout_state"], "unknown")
        self.put("cart-4")
        self.call(204, "DELETE", NAMES + "cart-4")
        self.assertEqual(pay(409, "cart-4")["timeout_state"], "cancelled")
        self.wait_for(depth=3)

    def test_one_payment_starts_the_next_time_out_of_each_order(self):
        client = self.connect()

        def pay(n):
            return step(client, self.timeout(words=f"-ship{n}"), dedup_id="cart",
                        delayed_cancel=f"{self.order}-{n}")

        for n in range(3):
            self.assert_done(step(client, self.timeout(words=f"-{n}")))
            self.assert_done(pay(n))
            self.assertEqual(self.state(f"{self.order}-{n}?username="), "settled")
            self.assert_duplicate(pay(n))
        self.assert_done(step(client, self.topic, dedup_id="cart",
                              delayed_cancel=f"{self.order}-ship1"))
        self.assert_done(client.publish(self.timeout(0, "-ship0"), "", 1,
                                        properties=pairs(dedup_id="cart")))
        for n in range(3):
            self.assert_duplicate(pay(n))

    def test_a_payment_with_a_corrected_topic_is_not_refunded(self):
        client, payment = self.connect(), {"dedup_id": "k", "delayed_cancel": self.order}
        self.assert_done(step(client, self.timeout()))
        step(client, "piad", "paid", **payment)
        answer = step(client, self.topic, "paid", **payment)
        self.assert_ended(answer, "unknown")
        self.assertIn(b"another topic", answer.body)
        self.assert_ended(step(client, self.topic, "withdrawn", **payment), "settled")
        self.put(self.order + "?owner=self")
        self.pay(200, self.order)
        self.topic += "/corrected"
        self.assertEqual(self.pay(409, self.order)["timeout_state"], "unknown")

    def test_a_rotation_does_not_revive_expired_secrets(self):
        old = [self.issue("add", "expired", "role=viewer"), self.issue("rotate", "expired")]
        for _ in range(2):  # with two secrets, then with one
            self.call(200, "PUT", "/api_key/expired", {"expired_at": "2020-01-01T00:00:00Z"})
            new = self.issue("rotate", "expired", "expired_at=+1d", "--force")
            self.call(200, "GET", "/nodes", user=new)
            for secret in old:
                self.call(401, "GET", "/nodes", user=secret)
            old = [new]
        self.call(200, "PUT", "/api_key/expired", {"expired_at": "2020-01-01T00:00:00Z"})
        self.assertIn("expired_at", self.control("keys", "rotate", "expired", status=1))

    def test_a_late_payment_with_the_key_of_its_time_out(self):
        client = self.connect()
        self.assert_done(step(client, self.timeout(0), dedup_id="k"))
        self.assert_ended(step(client, self.topic, dedup_id="k", delayed_cancel=self.order),
                          "fired")

    def test_an_empty_message_with_the_key_of_its_time_out(self):
        client = self.connect()
        for payload in ("x", ""):
            self.assert_done(step(client, self.timeout(), payload, dedup_id="k"))
        self.assertEqual(self.state(self.order + "?username="), "cancelled")

    def test_each_mount_point_has_its_own_names(self):
        clients = [mqtt.Client(port, version=5) for port in (*self.ports, self.node.mqtt)]
        for client in clients:
            self.addCleanup(client.close)
            client.subscribe(self.topic, 1)
            self.assert_done(step(client, self.timeout()))
        self.assert_done(step(clients[0], self.topic, "paid", dedup_id="k",
                              delayed_cancel=self.order))
        for client in clients:
            step(client, self.timeout("200ms", ";once"), "close")
        self.assertEqual([c.message().payload for c in clients], [b"paid", b"close", b"close"])
        for client, state in zip(clients, ("settled", "fired", "fired")):
            self.assert_ended(step(client, "t", dedup_id="l", delayed_cancel=self.order), state)
        self.assert_done(step(clients[1], self.timeout()))
        self.call(204, "DELETE", f"{NAMES}{self.order}?username=")

    def test_restrictions_that_would_not_apply_are_refused(self):
        password = {"password": "Password-123"}
        for path, body in (("/api_key", {"name": "b"}), ("/users", {"username": "b", **password}),
                           (USERS, {"user_id": "b", **password})):
            for field, value in (("topics", ["b/#"]), ("namespace", "b"), ("scopes", []),
                                 ("tenant", "none"), ("readOnly", True), ("streams", ["b"])):
                self.refused(field, "POST", path, {**body, field: value})
            self.call(404, "GET", path + "/b")
            self.call(201 if path == USERS else 200, "POST", path, {**body, "email": "b@b.org"})
            self.refused("topics", "PUT", path + "/b", {"topics": "b/#"})

    def test_bad_declarations_are_refused(self):
        full = "users=" + ",".join(f"u{n}" for n in range(16))
        self.control("tenants", "set", "full", full, "shared_names=true")
        for word, text in (("topics=t/#/x", "topics"), ("max_disk=much", "max_disk"),
                           ("users=dev-* shared_names=true", "prefix"),
                           ("max_sessions=-1", "max_sessions"), ("users=u3", 'tenant "full"'),
                           (full + ",u16 shared_names=true", "at most 16"),
                           ("shared_names=maybe", "shared_names"),
                           ("users=" + "u" * 257, "256"), ("members=a", "members")):
            self.assertIn(text, self.control("tenants", "set", "other", *word.split(), status=1))
        self.refused("at most 16", "POST", "/api_key",
                     {"name": "k", "tenant": "full", "scoped": False})
        self.refused("scoped=false", "POST", "/api_key",
                     {"name": "k", "tenant": "full", "role": "administrator"})
        self.call(200, "PUT", "/tenants/full", self.get("/tenants/full"))
        self.control("tenants", "delete", "full")
        self.assertEqual(self.get("/tenants"), [])


class OwnersTest(NamesCase):
    node_count = 3

    def test_a_rotated_key_keeps_its_time_outs(self):
        old = self.issue("add", "till", "role=publisher")
        self.put(self.order, old)
        lost = self.issue("rotate", "till")
        self.assertIn("two secrets", self.control("keys", "rotate", "till", status=1))
        new = self.issue("rotate", "till", "--force")
        self.assertTrue(self.get("/api_key/till")["rotating"])
        self.assertIn("id", self.pay(200, self.order, user=new))
        self.assertIn("duplicate", self.pay(200, self.order, user=old))
        self.pay(401, self.order, user=lost)
        self.control("keys", "retire", "till")
        self.assertFalse(self.get("/api_key/till")["rotating"])
        self.pay(401, self.order, user=old)
        self.assertEqual(self.state(self.order, user=new), "settled")

    def test_the_alarm_names_the_command_that_joins_two_services(self):
        orders = self.connect(username="orders")
        payments = self.issue("add", "payments", "role=administrator")
        self.assert_done(step(orders, self.timeout()))
        self.assert_done(step(orders, self.topic, dedup_id="before"))
        self.assertEqual(self.pay(409, self.order, user=payments)["timeout_state"], "unknown")
        alarm = wait_until(lambda: self.alarm("timeout_owner_mismatch"), PATIENCE_S, "the alarm")
        self.control(*alarm.split("avocetctl ")[1].split())
        self.assertIn("id", self.pay(200, self.order, user=payments))
        self.assert_duplicate(step(orders, self.timeout(words=";once")))
        repeat = {"topic": self.topic, "payload": "x", "dedup_id": "before"}
        self.assertIn("duplicate", self.call(200, "POST", "/publish", repeat, user=payments).body)
        self.assertEqual(self.state(self.order), "unknown")  # to a bystander

        self.put(self.order, payments, delay_s=900, once=False)
        successor = self.issue("add", "successor", "role=publisher", "tenant=app", "scoped=false")
        self.control("keys", "remove", "payments")
        self.call(204, "DELETE", NAMES + self.order, user=successor)
        self.assert_ended(step(orders, self.timeout(0), ""), "cancelled", 0x10)
        self.call(403, "GET", "/tenants", user=successor)
        wait_until(lambda: not self.alarm("timeout_owner_mismatch"), PATIENCE_S, "its end")


class RestoreTest(NamesCase):
    node_count = 3

    def test_a_backup_has_ends_tenants_and_the_defaults_of_queues(self):
        self.control("tenants", "set", "shop", "users=orders", "shared_names=true")
        till = self.issue("add", "till", "role=publisher", "tenant=shop", "scoped=false")
        orders = self.connect(username="orders")
        for level in "900;id=paid", "900;id=open", "0;id=late":
            self.assert_done(step(orders, f"$delayed/{level}/{self.topic}"))
        self.pay(200, "paid", user=till)
        backup = os.path.join(self.cluster.dir, "backup")
        self.control("backup", backup)
        for node in self.nodes:
            node.kill()
            shutil.rmtree(os.path.join(node.dir, "data"))
        subprocess.run(self.node.command() + ["--restore", backup], check=True, timeout=60,
                       env=os.environ | self.node.env, capture_output=True)
        self.cluster.start()
        self.node.unfreeze()
        self.assertEqual(self.pay(200, "paid", user=till), {"duplicate": True})
        self.assertTrue(self.put("paid", till, delay_s=1, once=True)["duplicate"])
        self.assertEqual(self.pay(409, "late", user=till)["timeout_state"], "fired")
        self.assertIn("id", self.pay(200, "open", user=till))
        self.assertTrue(self.get("/configs/durable_queues")["effective"])


class LimitsTest(NamesCase):
    options = ("max_ended_names 100", "max_dedup_keys 1")

    def test_neither_limit_refuses_a_payment(self):
        self.put(self.order, delay_s=900, dedup_id="the only key")
        self.assertIn("id", self.pay(200, self.order))
        busy = self.connect(username="busy")
        for number in range(200):
            self.assert_done(step(busy, f"$delayed/0;id={number}/{self.topic}"))
        self.assertEqual(self.pay(200, self.order), {"duplicate": True})
        self.assertEqual([self.state(f"{n}?username=busy") for n in (0, 199)], ["unknown", "fired"])
        self.assertIn('"busy"', wait_until(lambda: self.alarm("ended_names_horizon"), PATIENCE_S,
                                           "the alarm"))
        self.assertLess(self.get("/nodes")[0]["ended_names_horizon_s"], 600)


if __name__ == "__main__":
    unittest.main()
