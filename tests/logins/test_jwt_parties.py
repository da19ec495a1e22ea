"""A token is good only for its subject and its audience, and is never shown."""
import pathlib
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from connections import NOT_AUTHORIZED, Connections
from ctl import ctl
from harness import Cluster
from test_plugins import SECRET, token

BAD_PASSWORD = 0x86
BANNED = 0x8A


class PartiesTest(Connections, unittest.TestCase):
    def start(self, *options, general=()):
        key = self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        key.write(SECRET)
        self.node, = self.enterContext(Cluster(1, options=[
            *general, "plugin jwt", f"plugin_opt_key HS256 {key.name}",
            *("plugin_opt_" + option for option in options)])).nodes

    def login(self, name, **claims):
        return self.client(name, token(**claims), f"id-{name}").connack.reason

    def assert_refused(self, setting, name, **claims):
        time.sleep(1.1)  # the plugin logs once a second
        before = self.node.log_count(setting)
        self.assertEqual(self.login(name, **claims), BAD_PASSWORD)
        self.assertEqual(self.node.log_count(setting), before + 1)

    def test_with_only_a_key(self):
        self.start()
        self.assert_refused("plugin_opt_check_subject false", "billing", sub="ann")
        self.assert_refused("plugin_opt_check_subject false", "billing")
        self.assert_refused("plugin_opt_claim aud AUDIENCE", "ann", sub="ann", aud="mail")
        for claims in {"sub": ["ann", "billing"]}, {"sub": "billing", "aud": ["mail"]}:
            self.assertEqual(self.login("billing", **claims), BAD_PASSWORD)
        self.assertEqual(self.login("ann", sub="ann"), 0)
        self.assertEqual(self.login("42", sub=42), 0)
        self.assertEqual(self.login(None, sub="ann"), 0)

    def test_a_client_without_a_user_name_is_its_subject(self):
        self.start()
        session = {"clean": False, "expiry": 600}
        for name in "xy":
            device = self.client(None, token(sub=name, acl={"all": [name]}), name, **session)
            self.assertEqual(device.subscribe(name, 1), [1])
            self.assertEqual(device.publish(f"$delayed/600;id=watchdog/{name}", "off", 1).reason, 0)
            device.disconnect()
        self.assertEqual(len(self.node.api("/api/v5/mqtt/delayed/messages")[1]["data"]), 2)
        self.assertEqual(self.client(None, token(sub="y"), "x", **session).connack.reason,
                         NOT_AUTHORIZED)
        self.assertTrue(self.client("x", token(sub="x"), "x", **session).connack.present)
        ctl(self.node, "ban", "add", "username=y")
        self.assertEqual(self.login(None, sub="y"), BANNED)
        self.assertEqual(self.login(None), NOT_AUTHORIZED)
        self.assertEqual(self.node.log_count("plugin_opt_check_subject false"), 1)

    def test_an_operator_cancels_what_it_has_scheduled_as_anonymous(self):
        self.start("check_subject false")
        device = self.client(None, token(sub="ann", acl={"all": ["x"]}), "device")
        self.assertFalse(self.node.api("/api/v5/clients/device")[1]["username"])
        self.assertEqual(device.publish("$delayed/600;id=watchdog/x", "off", 1).reason, 0)
        ctl(self.node, "timeouts", "cancel", "watchdog", "--owner", "mqtt:")
        self.assertEqual(self.node.api("/api/v5/mqtt/delayed/messages")[1]["data"], [])

    def test_a_database_user_of_the_same_name_is_removed(self):
        self.start(general=["user_database true"])
        claims = {"sub": "gus", "acl": {"all": ["#"]}}
        ctl(self.node, "logins", "add", "gus", stdin="secret\n")
        removed = self.client("gus", "secret", "removed")
        ctl(self.node, "logins", "remove", "gus")
        removed.expect(mqtt.DISCONNECT)
        device = self.client("gus", token(**claims), "device")
        self.assertEqual(device.publish("$delayed/600;id=r;every=600/x", "tick", 1).reason, 0)
        device.ping()

    def test_claim_lines_replace_both_checks(self):
        self.start("claim email %u@example.com", "claim aud mqtt")
        claims = {"sub": "7", "email": "ann@example.com", "aud": ["mqtt", "mail"]}
        self.assertEqual(self.login("ann", **claims), 0)
        self.assertEqual(self.login("7", **claims), BAD_PASSWORD)
        self.assertEqual(self.login("ann", **{**claims, "aud": "mail"}), BAD_PASSWORD)

    def test_a_claim_that_ties_only_the_client_id_does_not(self):
        self.start("claim sub %c", "claim rate 5%%u")
        self.assertEqual(self.login("billing", sub="id-billing", rate="5%u"), BAD_PASSWORD)

    def test_both_checks_can_be_waived(self):
        self.start("check_subject false", "check_audience false")
        self.assertEqual(self.login("billing", sub="ann", aud="mail"), 0)

    def assert_hidden(self, *tokens):
        shown = pathlib.Path(self.node.log).read_text(errors="replace")
        for path in ("clients", "clients/device/disconnects", "prometheus/stats",
                     "mqtt/delayed/messages"):
            status, body = self.node.api("/api/v5/" + path)
            self.assertEqual(status, 200, path)
            shown += str(body)
        for text in tokens:
            self.assertNotIn(text.split(".")[1][:16], shown)

    def test_a_token_in_the_user_name_is_replaced_by_its_subject(self):
        self.start("from username", general=["connection_messages true"])
        acl = {"all": ["own/${username}"]}
        first, renewed, expired, other = (
            token(sub="ann", acl=acl, n=1), token(sub="ann", acl=acl, n=2),
            token(sub="ann", exp=1), token(sub="bob", acl={"all": ["#"]}))
        session = {"client_id": "device", "clean": False, "expiry": 600}
        device = self.client(first, **session)
        self.assertEqual(device.subscribe(["own/ann", "own/bob"], 1), [1, NOT_AUTHORIZED])
        self.assertEqual(device.publish("$delayed/600;id=order/own/ann", "late", 1).reason, 0)
        device.disconnect()
        self.assertEqual(self.client(expired, **session).connack.reason, BAD_PASSWORD)
        self.assertEqual(self.client(token(), **session).connack.reason, BAD_PASSWORD)
        self.client(other, client_id="sender").publish("own/ann", "kept", 1)
        device = self.client(renewed, **session)
        self.assertEqual(device.message().payload, b"kept")
        self.assertEqual(self.node.api("/api/v5/clients/device")[1]["username"], "ann")
        self.assert_hidden(first, renewed, expired, other)
        self.assertEqual(device.publish("$delayed/0;id=order/own/ann", "", 1).reason, 0)
        self.assertEqual(self.node.api("/api/v5/mqtt/delayed/messages")[1]["data"], [])

    def test_a_token_without_a_subject_gets_a_name_that_no_user_has(self):
        self.start("from username", "check_subject false")
        self.assertEqual(self.client(token(jti="0123456789"), client_id="device").connack.reason, 0)
        self.assertEqual(self.node.api("/api/v5/clients/device")[1]["username"], "jwt:device")

    def test_a_token_does_not_become_the_client_id(self):
        self.start("from username", "check_subject false",
                   general=["use_username_as_clientid true", "connection_messages true"])
        tokens = token(sub="device", n=0), token(jti="0123456789"), token(sub="device", exp=1)
        clients = [self.client(text, client_id="x") for text in tokens]
        self.assertEqual([client.connack.reason for client in clients], [0, 0, BAD_PASSWORD])
        self.assertEqual(self.node.api("/api/v5/clients/device")[0], 200)
        self.assert_hidden(*tokens)


if __name__ == "__main__":
    unittest.main()
