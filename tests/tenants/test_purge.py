"""avocetctl tenants purge deletes what one tenant holds, and nothing else."""
import concurrent.futures
import itertools
import json
import os
import subprocess
import unittest

import system_modules  # noqa: F401
import tier
from harness import AVOCETD, PASSWORD, is_sanitized, wait_until
from testlib.teams import PATIENCE_S, TeamsCase, connect, device, send


class Purge(TeamsCase):
    def purge(self, *words):
        done = subprocess.run(
            [os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "--json", "-u",
             f"http://127.0.0.1:{self.node.http}", "tenants", "purge", *words], capture_output=True,
            text=True, env=dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD), timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.warnings = done.stderr
        return json.loads(done.stdout)

    def test_only_the_named_tenant_is_purged(self):
        self.start()
        self.api("/tenants/fleet", "PUT", {"users": ["dev-*"]})
        for user in ("a", "b", "dev-1"):
            client = device(self.node, user, user)
            self.assertIsNone(send(client, [f"{user}/{n}" for n in range(300)], retain=True))
            self.assertIsNone(send(client, [f"$delayed/3600/{user}"] * 300))
            client.disconnect()
        for resource, count in (("retained", 300), ("delayed", 300), ("sessions", 1)):
            for name in ("b", "fleet"):
                self.assertEqual(self.purge(name, resource, "--dry-run"), {"would_delete": count})
                self.assertEqual(self.purge(name, resource), {"deleted": count})
                self.assertEqual(self.purge(name, resource, "--dry-run"), {"would_delete": 0})
            self.assertEqual(self.use("a")[resource], count)
        self.assertIn("/tenants/fleet/sessions", json.dumps(self.api("/audit")))

    def test_retained_topics_that_start_with_a_dollar_are_purged(self):
        self.start()
        for user in "ab":
            topics = [f"{first}/{user}/{n}" for first in ("$app", "app") for n in range(150)]
            self.assertIsNone(send(connect(self.node, user), topics, retain=True))
        self.check_purge("b", "retained", 300)
        self.assertEqual(self.use("a")["retained"], 300)

    def test_delayed_messages_that_end_during_the_purge_are_no_error(self):
        self.start()
        client = connect(self.node, "b")
        for _ in range(20):
            self.assertIsNone(send(client, ["$delayed/3600/b"] * 300))
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            answers = list(pool.map(lambda _: self.purge("b", "delayed"), range(4)))
        self.assertEqual(sum(answer["deleted"] for answer in answers), 6000)

    def check_purge(self, name, resource, count):
        wait_until(lambda: self.purge(name, resource, "--dry-run") == {"would_delete": count},
                   PATIENCE_S, f"{name} has {count} {resource}")
        self.assertEqual(self.purge(name, resource), {"deleted": count})
        self.assertEqual(self.purge(name, resource, "--dry-run"), {"would_delete": 0})

    def test_groups_without_members_are_purged(self):
        self.start(nodes=3 if tier.DEEP else 1)
        for user in "ab":
            client = connect(self.node, user, user)
            client.subscribe([f"$queue/{user}/{n}" for n in range(300)], 1)
            client.disconnect()
            wait_until(lambda user=user: self.use(user)["sessions"] == 0, PATIENCE_S, "it has left")
            client = connect(self.node, user)
            for _ in range(5):
                self.assertIsNone(send(client, [f"{user}/0"] * 300))
        client.subscribe("$queue/b/1", 1)
        self.declare("$queue/b/2")
        self.assertEqual(self.api("/tenants/b/groups?dry_run=1", "DELETE"), {"count": 298})
        self.check_purge("b", "groups", 298)
        self.assertEqual(self.use("b")["backlog_bytes"], 0)
        self.node.kill()
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        self.assertEqual(self.api("/shared_groups")["meta"]["count"], 302)
        self.assertEqual(self.api("/shared_groups/%24queue%2Fa%2F0")["depth"], 1500)

    def test_a_purge_of_groups_warns_about_their_jobs(self):
        self.start()
        client = connect(self.node, "b")
        client.subscribe("$queue/jobs", 1)
        client.disconnect()
        wait_until(lambda: self.purge("b", "groups", "--dry-run")["would_delete"],
                   PATIENCE_S, "it has left")
        self.assertEqual(self.warnings, "")
        self.assertIsNone(send(connect(self.node, "a"), ["jobs"]))
        for options in (["--dry-run"], []):
            self.purge("b", "groups", *options)
            self.assertIn("that other tenants published", self.warnings)

    def test_a_group_that_another_tenant_has_consumed_is_kept(self):
        self.start()
        self.api("/tenants/b", "PUT", {"users": ["b*"]})
        for user, topics in (("b1", ["own", "jobs"]), ("b2", ["own"]), ("a", ["jobs"])):
            client = connect(self.node, user)
            client.subscribe(["$queue/" + topic for topic in topics], 1)
            client.disconnect()
        self.node.kill()
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        self.assertIsNone(send(connect(self.node, "a"), ["jobs"]))
        self.check_purge("b", "groups", 1)
        self.assertIn("another tenant has consumed", self.warnings)
        self.assertEqual(self.api("/shared_groups/%24queue%2Fjobs")["depth"], 1)

    @tier.deep_only
    def test_dead_letters_are_purged(self):
        self.start(nodes=3)
        for name, groups in (("a", 2), ("b", 300)):
            self.api("/tenants/" + name, "PUT", {"users": [name]})
            topics = [f"{name}/{n}" for n in range(groups)]
            for topic in topics:
                self.declare("$queue/" + topic, tenant=name, max_age_s=1, on_max_age="dead_letter")
            self.assertIsNone(send(connect(self.node, name), topics * 2))
        self.check_purge("b", "dead-letters", 600)
        self.check_purge("a", "dead-letters", 4)

    @tier.deep_only
    def test_dead_letters_stay_with_their_tenant_when_a_name_is_reused(self):
        self.start()
        self.api("/tenants/a", "PUT", {"users": ["a"]})
        self.declare("$queue/jobs", tenant="a", max_age_s=1, on_max_age="dead_letter")
        self.assertIsNone(send(connect(self.node, "a"), ["jobs"]))
        wait_until(lambda: self.purge("a", "dead-letters", "--dry-run")["would_delete"],
                   PATIENCE_S, "the job is a dead letter")
        self.api("/shared_groups/%24queue%2Fjobs", "DELETE")
        client = connect(self.node, "b")
        client.subscribe("$queue/jobs", 1)
        self.assertEqual(self.purge("b", "dead-letters"), {"deleted": 0})
        self.assertIn("earlier tenant are kept", self.warnings)
        self.check_purge("a", "dead-letters", 1)
        self.assertEqual(self.warnings, "")

    @tier.deep_only
    def test_a_list_with_letters_of_two_tenants_is_kept(self):
        self.start()
        group = "/shared_groups/%24queue%2Fjobs"
        for name in "ab":
            self.api("/tenants/" + name, "PUT", {"users": [name]})
            self.declare("$queue/jobs", tenant=name, max_age_s=1, on_max_age="dead_letter")
            answer = self.api(f"/tenants/{name}/dead-letters", "DELETE")
            self.assertEqual(answer["count"], 0)
            self.assertIsNone(send(connect(self.node, name), ["jobs"] * 2))
            wait_until(lambda: self.api(group)["depth"] == 0, PATIENCE_S, "the jobs are dead")
            self.api(group, "DELETE")
        self.node.kill()
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        for name in "ab":
            self.check_purge(name, "dead-letters", 0)
        self.assertIn("earlier tenant are kept", self.warnings)
        self.check_purge("$queue/jobs", "dead-letters", 4)

    @tier.deep_only
    @unittest.skipIf(is_sanitized(), "a sanitizer multiplies the memory")
    def test_a_node_without_free_memory_is_purged(self):
        self.start("memory_limit 128MB")
        client, numbers = connect(self.node, "b"), itertools.count()
        self.exhaust(lambda: send(client, [f"b/{next(numbers)}" for _ in range(20)], 16_000,
                                  retain=True), "")
        self.assertGreater(self.purge("b", "retained")["deleted"], 0)
        self.assertEqual(self.use("b")["retained"], 0)


if __name__ == "__main__":
    unittest.main()
