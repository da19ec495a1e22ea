"""API keys and users that are limited to a tenant's topics, and the role monitor."""
import tempfile
import unittest
from urllib.parse import quote

import system_modules  # noqa: F401
import tier
from harness import wait_until
from testlib.teams import PATIENCE_S, TeamsCase


def message(topic, **fields):
    return {"topic": topic, "payload": "x", "qos": 1, **fields}


def group(name):
    return "/shared_groups/" + quote(name, safe="")


class Scope(TeamsCase):
    def setUp(self):
        keys = self.enterContext(tempfile.NamedTemporaryFile("w"))
        print("team-file:Secret-123456:viewer", file=keys, flush=True)
        self.start(f"admin_api_key_file {keys.name}")
        for name in "ab":
            self.api("/tenants/" + name, "PUT", {"topics": [name + "/#"]})
            self.declare(f"$queue/{name}/jobs", tenant=name)
            self.api("/streams", "POST", {"name": name, "topic_filter": name + "/#", "tenant": name,
                                          "limits": {"max_shard_message_bytes": 4096}})
            self.api("/publish", "POST", message(name + "/jobs", retain=True))
        self.login = self.key("kb", role="administrator", tenant="b")

    def key(self, name, **fields):
        return name, self.api("/api_key", "POST", {"name": name, **fields})["api_secret"]

    def call(self, path, method="GET", body=None, version=5):
        return self.node.api(f"/api/v{version}{path}", method, body, PATIENCE_S, self.login)[0]

    def test_a_key_reaches_only_its_own_topics(self):
        for name, status in (("b", 200), ("a", 403), ("%2B", 403)):
            for path in ("/history?topic={}/%23", "/mqtt/delayed/messages?topic={}/%23",
                         "/mqtt/retainer/messages?topic={}/%23", "/mqtt/retainer/message/{}%2Fjobs",
                         "/shared_groups/%24queue%2F{}%2Fjobs/messages", "/stream/{}/messages",
                         "/tenant_usage?name={}"):
                self.assertEqual(self.call(path.format(name)), status, path)
            for prefix in ("", "$delayed/600/", "$dedup/1/", "$dedup/2/$delayed/600/"):
                body = message(f"{prefix}{name}/jobs")
                self.assertEqual(self.call("/publish", "POST", body), status)
        for name, tenant in (("$share/theirs/b/jobs", "a"), ("$share/wide/+/jobs", "b")):
            self.declare(name, tenant=tenant)
            self.assertEqual(self.call(group(name)), 200 if tenant == "b" else 403)
            self.assertEqual(self.call(group(name) + "/messages"), 403)
        self.assertLess(self.call(group("$queue/b/jobs") + "/pause", "POST"), 300)
        self.api("/tenants/b", "DELETE")
        self.assertEqual(self.call("/clients"), 403)

    @tier.deep_only
    def test_dead_letters_follow_their_group_to_another_tenant(self):
        name = "$queue/b/reused"
        letters = group(name) + "/dead_letters"

        def add_letter():
            self.api("/publish", "POST", message("b/reused"))
            wait_until(lambda: self.api(group(name))["depth"] == 0, PATIENCE_S, "the job is dead")

        def statuses():
            return {self.call(letters), self.call(letters + "/replay", "POST"),
                    self.call(letters, "DELETE")}

        self.declare(name, tenant="a", max_age_s=1, on_max_age="dead_letter")
        add_letter()
        self.assertEqual(statuses(), {403})
        self.api(group(name), "DELETE")
        self.assertEqual(statuses(), {403})
        self.declare(name, tenant="b", max_age_s=1, on_max_age="dead_letter")
        add_letter()
        self.assertLess(max(statuses()), 300)

    def test_members_are_limited_and_keep_their_role(self):
        self.login = self.key("old", role="viewer")
        self.assertEqual(self.call("/clients"), 200)
        self.api("/tenants/b", "PUT", {"keys": ["old"], "api_users": ["admin"]})
        self.api("/users", "POST", {"username": "ann", "password": "Password-123", "tenant": "b"})
        for self.login in (self.login, ("ann", "Password-123")):
            self.assertEqual(self.call("/clients"), 403)
            self.assertEqual(self.call(group("$queue/b/jobs")), 200)
            self.assertEqual(self.call("/publish", "POST", message("b/jobs")), 403)
        self.api("/tenants/b", "PUT", {"api_users": []})
        self.assertEqual(self.call("/clients"), 403)

    def test_no_change_of_tenants_widens_a_login(self):
        changes = (("/tenants/b", "PUT", {"keys": []}), ("/tenants/b", "PUT", {"topics": []}),
                   ("/tenants/c", "PUT", {"keys": ["team-2"]}), ("/tenants/b", "DELETE"))
        self.api("/users", "POST", {"username": "ann", "password": "Password-123"})
        for n, change in enumerate(changes):
            self.api("/tenants/b", "PUT",
                     {"topics": ["b/#"], "keys": ["team-*"], "api_users": ["*"]})
            self.login = self.key(f"team-{n}", role="viewer")
            self.assertEqual(self.call(group("$queue/b/jobs")), 200)
            self.api(*change)
            self.assertEqual(self.call("/clients"), 403, change)
        for path, self.login in (("/api_key/team-3", self.login),
                                 ("/users/ann", ("ann", "Password-123"))):
            self.assertEqual(self.call("/clients"), 403)
            self.assertEqual(self.node.api("/api/v5" + path, "PUT", {"scoped": True})[0], 400)
            self.api(path, "PUT", {"scoped": False})
            self.assertEqual(self.call("/clients"), 200)
        self.login = ("team-file", "Secret-123456")
        self.assertEqual(self.call("/clients"), 403)


if __name__ == "__main__":
    unittest.main()
