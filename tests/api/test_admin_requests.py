"""Every filter, condition, encoding and time in an API request is honored or refused."""
import pathlib
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase, RULES, USERS
from harness import wait_until


class RequestTest(ApiCase):
    node_count = 3

    def connect(self, client_id, node=None, **options):
        client = mqtt.Client((node or self.node).mqtt, client_id, version=5, **options)
        self.addCleanup(client.close)
        return client

    def column(self, path, name):
        return sorted(row[name] for row in self.get(path)["data"])

    def test_deleting_retained_messages_honors_the_filter(self):
        path = "/mqtt/retainer/messages"
        for topic in ("r/1", "r/2", "s/1"):
            self.call(202, "POST", "/publish", {"topic": topic, "payload": "x", "retain": True})
        for query in ("topics=r/1", "clientid=a", "anything=1", "topic=", "topic=r/1&topic=r/2"):
            self.call(400, "DELETE", f"{path}?{query}")
        self.refused("no request body", "DELETE", path, {"topic": "r/1"})
        self.call(404, "DELETE", path + "/")
        self.call(204, "DELETE", path + "?topic=r/1")
        self.assertEqual(self.column(path, "topic"), ["r/2", "s/1"])
        self.call(204, "DELETE", path, {})
        self.assertEqual(self.column(path, "topic"), [])

    def test_deleting_bans_honors_the_filters(self):
        for kind, who in (("clientid", "a"), ("clientid", "b"), ("clientid", "c"),
                          ("username", "a")):
            self.call(200, "POST", "/banned", {"as": kind, "who": who})
        self.assertEqual(self.column("/banned?clientid=a&clientid=c", "who"), ["a", "c"])
        for query in ("who=a", "client_id=a", "like_clientid="):
            self.call(400, "DELETE", "/banned?" + query)
        self.call(204, "DELETE", "/banned?clientid=a")
        self.assertEqual(self.column("/banned", "who"), ["a", "b", "c"])
        self.call(204, "DELETE", "/banned")
        self.assertEqual(self.column("/banned", "who"), [])

    def test_list_filters(self):
        for name, node in zip("abc", self.nodes):
            self.connect("f-" + name, node, username=name)
        for path in ("/clients", "/clients_v2"):
            wait_until(lambda: self.column(path + "?username=a&username=b", "clientid")
                       == ["f-a", "f-b"], 5, "both users")
            self.assertEqual(self.column(path + "?clientid=f-c&clientid=f-a&clientid=f-a",
                                         "clientid"), ["f-a", "f-c"])
        self.assertEqual(self.column("/clients?username=a&clean_start=True", "clientid"), ["f-a"])
        self.refused("did you mean username", "GET", "/clients?usernmae=a")
        self.refused('"connected"', "GET", "/clients?connected=true")
        self.refused('"sleeping"', "GET", "/clients?conn_state=sleeping")
        self.refused("like_username", "GET", RULES + "/clients?like_username=a")
        self.refused('"no"', "GET", "/alarms?activated=no")
        name = self.get("/cluster")["self"]
        self.assertEqual([row["node"] for row in self.get("/metrics?node=" + name)], [name])

        for user, superuser in (("root", "true"), ("plain", None)):
            self.call(201, "POST", USERS + "/",
                      {"user_id": user, "password": "x", "is_superuser": superuser})
        self.assertEqual(self.column(USERS + "?is_superuser=true", "user_id"), ["root"])

    def test_harmless_extras_are_ignored_and_reported(self):
        self.assertEqual(self.call(200, "GET", "/clients?_=1700000000").warnings, [])
        self.assertIn('"fields"', self.call(200, "GET", "/clients?fields=all").warnings[0])
        response = self.call(202, "POST", "/publish", {
            "topic": "none", "payload": "x", "clientid": "app", "trace\r\nid": 7})
        self.assertIn(r'"trace\x0', response.warnings[0])

    def test_publish_accepts_what_scripts_send(self):
        reader = self.connect("reader")
        reader.subscribe("t/#", qos=2)
        for fields, payload, qos in (
                ({"payload": "aGVsbG8=", "encoding": "base64"}, b"hello", 0),
                ({"payload": 100, "qos": "1", "retain": "false", "properties": None}, b"100", 1),
                ({"payload": {"on": True, "v": 0.1}, "qos": 2.0}, b'{"on":true,"v":0.1}', 2)):
            self.call(200, "POST", "/publish/", dict(fields, topic="t/1"))
            message = reader.message()
            self.assertEqual((message.payload, message.qos), (payload, qos))
        self.call(404, "GET", "/mqtt/retainer/message/t%2F1")
        self.refused('"t/#"', "POST", "/publish", {"topic": "t/#", "payload": "x"})
        for fields, text in (({"encoding": "hex"}, '"hex"'),
                             ({"payloadEncoding": "base64"}, "did you mean"),
                             ({"retained": True}, "retained"), ({"qos": 3}, "3 for qos")):
            self.refused(text, "POST", "/publish", dict(fields, topic="t/1", payload="x"))

    def test_times_are_never_misread(self):
        path = "/mqtt/delayed/messages"
        self.call(200, "POST", "/publish", {"topic": "$delayed/7200/d", "payload": "x"})
        row, = self.get(path)["data"]
        one = f"{path}/{row['node']}/{row['msgid']}"
        self.assertEqual(self.call(200, "DELETE", path + "?due_from=4102444800").body,
                         {"cancelled": 0})
        self.assertEqual(self.call(200, "DELETE", path + "?delayed_id=other").body,
                         {"cancelled": 0})
        self.refused("20300101", "DELETE", path + "?due_from=20300101")
        for time_ in (900, "900", 0, "1970-01-01T00:15:00Z", "2100-02-31T00:00:00Z"):
            self.refused("expected_at", "PUT", one, {"expected_at": time_})
        for time_ in (4102444800, 4102444800000, "2100-01-01", "2100-01-01 08:00:00+08:00"):
            self.call(204, "PUT", one, {"expected_at": time_})
            self.assertEqual(self.get(one)["expected_at"][:19], "2100-01-01T00:00:00")
        for body in ({"expected_at": "+5400"}, {"expected_at": "+1h30m"},
                     {"delayed_remaining": "90m"}):
            self.call(204, "PUT", one, body)
            self.assertAlmostEqual(self.get(one)["delayed_remaining"], 5400, delta=60)
        self.call(204, "DELETE", one)
        self.refused("until", "POST", "/banned",
                     {"as": "clientid", "who": "x", "until": "2100-02-31T00:00:00Z"})
        key = self.call(200, "POST", "/api_key", {"name": "k", "expired_at": "+30d"}).body
        self.assertGreater(key["expired_at"], time.strftime("%Y-%m-%d", time.gmtime()))
        self.call(200, "PUT", "/api_key/k", self.get("/api_key/k"))

    def test_unenforced_users_and_rules_are_reported(self):
        created = self.call(201, "POST", USERS, {"user_id": "dev", "password": "right"})
        self.assertIn("user_database", created.body["warning"])
        saved = self.call(204, "POST", RULES + "/users/", [{"username": "dev", "rules": []}])
        self.assertIn("user_database", saved.warnings[0])
        self.assertIn("not enforced", pathlib.Path(self.node.log).read_text())


class RuleConditionTest(ApiCase):
    options = ("user_database true",)
    allow = {"permission": "allow", "action": "all", "topic": "#"}
    deny = {"permission": "deny", "action": "all", "topic": "#"}

    def test_a_condition_is_enforced(self):
        rules = [dict(self.allow, username_re="^admin$", ipaddr="127.0.0.0/8"), self.deny]
        self.assertEqual(self.call(204, "POST", RULES + "/all", {"rules": rules}).warnings, [])
        self.assertEqual(self.get(RULES + "/all")["rules"][0]["username_re"], "^admin$")
        for name, reason in (("admin", 0x10), ("guest", 0x87)):
            self.assertNotIn("warning", self.call(201, "POST", USERS,
                                                  {"user_id": name, "password": "x"}).body)
            client = mqtt.Client(self.node.mqtt, name, version=5, username=name, password="x")
            self.addCleanup(client.close)
            self.assertEqual(client.publish("a", b"x", qos=1).reason, reason)

    def test_an_unsupported_condition_is_refused_by_name(self):
        for field in ("listener", "zone"):
            self.refused(field, "POST", RULES + "/all",
                         {"rules": [dict(self.allow, **{field: "x"})]})
        for field in ("username", "ipaddr"):
            self.refused(field, "POST", RULES + "/all", {field: "x", "rules": [self.allow]})
        self.refused("clientid", "POST", RULES + "/users",
                     [{"username": "a", "clientid": "c", "rules": [self.allow]}])
        self.refused("twice", "POST", RULES + "/users", 2 * [{"username": "a", "rules": []}])
        self.refused("username", "PUT", RULES + "/users/a", {"username": "b", "rules": []})


if __name__ == "__main__":
    unittest.main()
