"""The tenant of API keys and API users, when they are created, moved and deleted."""
import json
import unittest

import system_modules  # noqa: F401
from ctl import ctl
from testlib.teams import PATIENCE_S, TeamsCase

PASSWORD = "Password-123"
NAME = "/mqtt/delayed/names/order-1"


class LoginsTest(TeamsCase):
    def setUp(self):
        self.start()
        for name in "ab":
            self.api("/tenants/" + name, "PUT", {"topics": [name + "/#"]})

    def control(self, words, code=0, stdin=PASSWORD + "\n"):
        done = ctl(self.node, *words.split(), stdin=stdin, code=code)
        return done.stdout + done.stderr

    def call(self, user, path, method="GET", body=None, password=PASSWORD):
        return self.node.api("/api/v5" + path, method, body, PATIENCE_S, (user, password))

    def limit(self, user, **options):
        """The tenant that limits the user, or the status of its refusal."""
        status, caller = self.call(user, "/whoami", **options)
        return caller["tenant"] if status == 200 else status

    def test_only_the_route_has_a_default_role(self):
        for words in "", "tenant=a", "desc=x":
            self.assertIn("role=ROLE", self.control("keys add k " + words, code=2))
        self.assertEqual(self.api("/api_key"), [])
        self.assertEqual(self.api("/api_key", "POST", {"name": "k"})["role"], "administrator")

    def test_a_key_that_its_tenant_does_not_limit_needs_consent(self):
        self.api("/tenants/open", "PUT", {"keys": ["listed", "open-*"]})
        for words in "k tenant=open", "listed", "open-1":
            command = f"keys add {words} role=publisher"
            self.assertRegex(self.control(command, code=1), '"open" has no topics.*scoped=false')
            self.control(command + " scoped=false")
        self.assertEqual([key["tenant"] for key in self.api("/api_key")], ["open"] * 3)
        self.api("/api_key/k", "PUT", self.api("/api_key/k"))
        self.assertEqual(self.node.api("/api/v5/api_key/k", "PUT", {"tenant": "a"})[0], 400)

        key = json.loads(self.control("--json keys add t role=viewer tenant=a scoped=false"))
        self.assertEqual(self.limit("t", password=key["api_secret"]), "a")

    def test_a_new_user_does_not_inherit_the_tenant_of_a_deleted_one(self):
        for shared in False, True:
            self.api("/tenants/a", "PUT", {"shared_names": shared})
            for words, tenant in ("", None), ("tenant=b", "b"), ("tenant=a", "a"):
                self.control("users add ann tenant=a")
                self.control("users remove ann")
                self.control("users add ann " + words)
                self.assertEqual(self.limit("ann"), tenant)
                self.assertEqual("ann" in self.api("/tenants/a")["api_users"], tenant == "a")
                self.control("users remove ann")
        self.api("/tenants/b", "PUT", {"api_users": ["bob"]})
        self.control("users add bob")
        self.assertEqual(self.limit("bob"), "b", "a tenant can list a user in advance")

    def test_its_team_can_still_cancel_the_time_out_of_a_deleted_user(self):
        self.api("/tenants/a", "PUT", {"shared_names": True})
        for user in "ann", "bob":
            self.control(f"users add {user} role=publisher tenant=a")
        timeout = {"topic": "a/close", "payload": "x", "delay_s": 900}
        self.assertEqual(self.call("ann", NAME, "PUT", timeout)[0], 200)
        self.control("users remove ann")
        self.assertEqual(self.call("bob", NAME, "DELETE")[0], 204)

    def test_a_reused_name_reaches_no_time_out_of_another_tenant(self):
        def add_key(tenant):
            key = self.api("/api_key", "POST", {"name": "k", "tenant": tenant})
            return lambda *request: self.call("k", *request, password=key["api_secret"])[0]

        timeout = {"topic": "b/close", "payload": "b", "delay_s": 900}
        self.assertEqual(add_key("b")(NAME, "PUT", timeout), 200)
        self.control("keys remove k")
        self.assertEqual(add_key("b")(NAME), 200, "a leaked key is replaced")
        self.control("keys remove k")
        self.api("/tenants/b", "PUT", {"keys": []})
        call = add_key("a")
        self.assertEqual([call(NAME), call(NAME, "DELETE")], [404, 404])
        call("/publish", "POST", {"topic": "a/paid", "payload": "x", "qos": 1, "properties": {
            "user_properties": {"delayed-cancel": "order-1"}}})
        self.assertEqual(call(NAME, "PUT", {**timeout, "topic": "a/close"}), 200)
        self.assertEqual(call(NAME, "DELETE"), 204)
        self.api(NAME + "?owner=key:k", "PUT", {**timeout, "payload": "moved"})
        self.assertEqual([row["topic"] for row in self.api("/mqtt/delayed/messages")["data"]],
                         ["b/close"])

    def test_an_administrator_moves_a_user_and_resets_its_password(self):
        self.control("users add ann")
        for tenant in "abb":
            self.control("users set ann tenant=" + tenant)
            self.assertEqual(self.limit("ann"), tenant)
        self.assertEqual([tenant["api_users"] for tenant in self.api("/tenants")], [[], ["ann"]])
        self.api("/users/ann", "PUT", self.api("/users/ann"))

        self.api("/tenants/open", "PUT", {"api_users": ["an*"]})
        for words, cause in (("ann tenant=", "scoped=false"), ("ann tenant=open", "has topics"),
                             ("ann tenant=typo", "declared"), ("admin tenant=a", "user admin"),
                             ("ann tenant=a role=king", "role"),
                             ("ann tenant= scoped=false", 'prefix of tenant "open"')):
            self.assertIn(cause, self.control("users set " + words, code=1))
        self.assertEqual(self.limit("ann"), "b")
        self.api("/tenants/open", "DELETE")

        self.api("/tenants/b", "DELETE")
        self.assertEqual(self.limit("ann"), 403)
        self.assertIs(self.api("/users/ann")["locked_out"], True)
        self.assertRegex(self.control("users list"), r"(?s)LOCKED OUT.*\nann +viewer +- +yes")
        self.control("users set ann tenant=a")
        self.assertRegex(self.control("users list"), r"\nann +viewer +a +-")
        self.control("users set ann tenant= scoped=false")
        self.assertIsNone(self.limit("ann"))

        self.control("users passwd ann", stdin="Another-secret-1\n")
        self.assertEqual(self.limit("ann"), 401)
        self.assertIsNone(self.limit("ann", password="Another-secret-1"))


if __name__ == "__main__":
    unittest.main()
