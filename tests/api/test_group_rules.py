"""ACL rules whose filter has a group's prefix, from the user database and from a JWT."""
import base64
import hmac
import json
import tempfile
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import RULES, USERS, ApiCase, send
from ctl import ctl

DENIED = 0x87
PATIENCE_S = 30
SECRET = b"0123456789abcdef0123456789abcdef"
IMPORT = "/authorization/sources/built_in_database/import_rules"


def rules(*texts):
    return [dict(zip(("permission", "action", "topic"), text.split(" ", 2))) for text in texts]


def token(**claims):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    text = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return text + b"." + encode(hmac.digest(SECRET, text, "sha256"))


class RulesCase(ApiCase):
    options = ("user_database true",)

    def save(self, user, *texts):
        return self.call(204, "PUT", f"{RULES}/users/{user}", {"rules": rules(*texts)}).warnings

    def connect(self, user, password=None, **options):
        """Without a token as its password, the user is added to the database."""
        if password is None:
            password = "secret"
            send(self.node, "POST", self.prefix + USERS, {"user_id": user, "password": password})
        client = mqtt.Client(self.node.mqtt, user, version=5, username=user, password=password,
                             timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        self.assertEqual(client.connack.reason, 0)
        return client

    def publish(self, topic, payload, qos=1):
        self.call(200, "POST", "/publish", {"topic": topic, "payload": payload, "qos": qos})


class DatabaseTest(RulesCase):
    node_count = 3

    def test_a_user_may_watch_but_not_consume(self):
        self.assertEqual(self.save("ann", "deny subscribe $queue/jobs", "allow subscribe jobs"), [])
        ann = self.connect("ann")
        self.assertEqual(ann.subscribe(["$queue/jobs", "$share/$queue/jobs", "jobs",
                                        "$share/own/jobs", "$share/own/other"], 1),
                         [DENIED, DENIED, 1, 1, DENIED])
        self.publish("jobs", "1")
        self.assertEqual([ann.message().payload for _ in range(2)], [b"1", b"1"])

    def test_the_first_prefixed_rule_decides(self):
        self.save("bob", "allow subscribe first/#", "allow subscribe $share/${username}/#",
                  "deny all $share/#", "deny subscribe eq $share/$queue/first/+")
        self.assertEqual(self.connect("bob").subscribe(
            ["$share/bob/first/a", "$share/bob/second", "$share/ann/first/a", "$queue/first/+",
             "$queue/first/a"]), [0, DENIED, DENIED, DENIED, 0])

    def test_a_rule_that_grants_nothing_is_saved_with_one_warning(self):
        [warning] = self.save("cat", "allow subscribe $queue/a", "allow all $share/g/b")
        self.assertIn('"$queue/a" grants nothing alone', warning)
        self.assertEqual(self.connect("cat").subscribe("$queue/a"), [DENIED])
        self.assertIn("has no effect", self.save("cat", "deny publish $queue/a")[0])
        self.assertIn("$share/NAME/FILTER", self.save("cat", "deny subscribe $share/a")[0])
        self.assertFalse(self.save("cat", "deny subscribe $share/+/a", "deny all $share/#"))
        self.assertIn("grants nothing alone", ctl(self.node, "rules", "set", "clientid=cat",
                                                  "allow subscribe $queue/a").stderr)
        users = [{"username": f"cat{n}", "rules": rules("allow all $queue/a")} for n in range(9)]
        self.assertEqual(len(self.call(204, "POST", RULES + "/users", users).warnings), 1)
        self.assertEqual(len(self.call(200, "POST", IMPORT, {"users": users}).warnings), 1)

    def test_a_resumed_session_gets_no_job_until_the_rule_is_removed(self):
        allow = "allow subscribe resumed/#"
        self.save("dan", allow)
        ctl(self.node, "groups", "set", "$queue/resumed/jobs", "declared=true")
        dan = self.connect("dan", clean=False, expiry=600)
        self.assertEqual(dan.subscribe(["$queue/resumed/jobs", "$queue/resumed/open"], 1), [1, 1])
        dan.disconnect()
        self.node.wait_offline("dan", PATIENCE_S)
        self.publish("resumed/jobs", "job")
        self.save("dan", "deny subscribe $queue/resumed/jobs", allow)
        dan = self.connect("dan", clean=False, expiry=600)
        self.publish("resumed/open", "open")
        self.assertEqual(dan.message().payload, b"open")
        self.assertIsNone(dan.message(0.5))
        self.save("dan", allow)
        self.assertEqual(dan.message().payload, b"job")

    def test_a_connected_member_leaves_the_jobs_to_the_others(self):
        for group, qos in (("$queue/live/a", 1), ("$share/g/live/b", 1), ("$share/g/live/c", 0)):
            with self.subTest(group):
                for user in "eve", "fay":
                    self.save(user, "allow subscribe live/#")
                eve, fay = self.connect("eve"), self.connect("fay")
                for member in eve, fay:
                    self.assertEqual(member.subscribe(group, qos), [qos])
                self.save("eve", "deny subscribe " + group, "allow subscribe live/#")
                for n in range(10):
                    self.publish(group[-6:], str(n), qos)
                self.assertEqual({int(fay.message().payload) for _ in range(10)}, set(range(10)))
                self.assertIsNone(eve.message(0.1))


class TokenTest(RulesCase):
    @classmethod
    def setUpClass(cls):
        key = cls.enterClassContext(tempfile.NamedTemporaryFile(buffering=0))
        key.write(SECRET)
        cls.options = ("plugin jwt", "plugin_opt_key HS256 " + key.name,
                       "plugin_opt_superuser_claim is_superuser")
        super().setUpClass()

    def test_a_token_restricts_groups(self):
        acl = rules("deny subscribe $queue/jobs", "allow subscribe jobs")
        for claims, granted in (({"acl": acl}, DENIED), ({"acl": {"sub": ["jobs"]}}, 1),
                                ({"acl": acl, "is_superuser": True}, 1)):
            client = self.connect("ann", password=token(sub="ann", **claims))
            self.assertEqual(client.subscribe(["$queue/jobs", "jobs"], 1), [granted, 1], claims)

    def test_a_narrower_token_applies_to_the_resumed_session(self):
        def resume(*texts):
            return self.connect("bob", clean=False, expiry=600,
                                password=token(sub="bob", acl=rules(*texts)))
        ctl(self.node, "groups", "set", "$queue/a", "declared=true")
        self.assertEqual(resume("allow subscribe #").subscribe(["$queue/a", "b"], 1), [1, 1])
        bob = resume("deny subscribe $queue/#", "allow subscribe #")
        self.publish("a", "job")
        self.publish("b", "news")
        self.assertEqual(bob.message().payload, b"news")
        self.assertIsNone(bob.message(0.5))
        self.assertEqual(resume("allow subscribe #").message().payload, b"job")


if __name__ == "__main__":
    unittest.main()
