"""PATCH changes only the given keywords, and PUT says when it declares a $share group."""
import concurrent.futures
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from ctl import ctl
from harness import wait_until


def group(name):
    return "/shared_groups/" + urllib.parse.quote(name, safe="")


class PolicyChangesTest(ApiCase):
    node_count = 3

    def setUp(self):
        self.node = self.cluster.followers()[0]

    def patch(self, name, **keywords):
        self.call(200, "PATCH", group(name), keywords)
        return self.get(group(name))["setting"]

    def join(self, name):
        member = mqtt.Client(self.node.mqtt, timeout=60)
        self.addCleanup(member.close)
        member.subscribe(name, 1)
        return member

    def test_other_keywords_and_a_pause_stay(self):
        kept = {"declared": True, "key": "7", "paused": True}
        self.call(200, "PUT", group("$queue/a"), {**kept, "prefetch": 2, "grace_s": 5})
        self.call(200, "PATCH", group("$queue/a") + "?dry_run=true", {"fair": True})
        self.assertEqual(self.patch("$queue/a", prefetch=3, grace_s=None, ack_timeout_s="1m"),
                         {**kept, "prefetch": 3, "ack_timeout_s": 60})

    def test_a_group_stays_undeclared(self):
        self.join("$share/b/b")
        self.assertIsNone(self.patch("$share/b/b", strategy=None))
        self.assertEqual(self.patch("$share/b/b", strategy="random"), {"strategy": "random"})
        self.assertFalse(self.get(group("$share/b/b"))["policy"]["declared"])
        self.assertIsNone(self.patch("$share/b/b", strategy=None))

    def test_mistakes_change_nothing(self):
        self.patch("$share/c", retry_min_s=10)
        for text, body in (("retry_min_s", {"retry_max_s": 5}), ("prefech", {"prefech": 1}),
                           ("prefech", {"prefech": None}), ("resume", {"paused": None}),
                           ("prefetch", {"prefetch": []}), ("object", [])):
            self.refused(text, "PATCH", group("$share/c"), body)
        self.refused("use PUT", "PATCH", group("$queue/misspelt"), {"prefetch": 1}, status=404)
        self.assertEqual(self.patch("$share/c"), {"retry_min_s": 10})

    def test_concurrent_changes_on_all_nodes_take_effect(self):
        names = "prefetch", "grace_s", "max_age_s", "max_messages", "max_inflight", "linger_s"

        def change(node, name):
            return node.api("/api/v5" + group("$share/d"), "PATCH", {name: 9})[0]
        nodes = [self.cluster.leader(), *self.cluster.followers()]
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            self.assertEqual(set(pool.map(change, nodes * 2, names)), {200})
        self.assertEqual(self.get(group("$share/d"))["setting"], dict.fromkeys(names, 9))

    def test_concurrent_commands_that_create_a_queue_take_effect(self):
        names = "prefetch", "grace_s", "max_age_s", "max_messages", "max_inflight", "linger_s"

        def change(node, name):
            return ctl(node, "queues", "set", "$queue/d", name + "=9").stdout
        nodes = [self.cluster.leader(), *self.cluster.followers()]
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            self.assertEqual(set(pool.map(change, nodes * 2, names)), {"done\n"})
        self.assertEqual(self.get(group("$queue/d"))["setting"],
                         {"declared": True, **dict.fromkeys(names, 9)})

    def test_the_command_warns_of_a_declaration_on_a_follower(self):
        done = ctl(self.node, "queues", "set", "$share/f/f", "strategy=random")
        self.assertIn("declared=false", done.stderr)
        self.assertTrue(self.get(group("$share/f/f"))["policy"]["declared"])

    def test_a_declaration_that_was_not_asked_for_has_a_warning(self):
        def warnings(name, **keywords):
            return self.call(200, "PUT", group(name), {"strategy": "random", **keywords}).warnings
        member = self.join("$share/e/e")
        self.assertIn("declared=false", warnings("$share/e/e")[0])
        self.assertTrue(self.get(group("$share/e/e"))["policy"]["declared"])
        for name, keywords in (("$share/e/e", {}), ("$queue/e", {}), ("$share/e", {}),
                               ("$share/e/f", {"declared": True}),
                               ("$share/e/g", {"durable": True}),
                               ("$share/e/h", {"durable": False}),
                               ("$share/e/f", {"declared": False})):
            self.assertEqual(warnings(name, **keywords), [], name)
        self.assertEqual(warnings("$share/e/e", declared=False), [])
        self.assertRegex("".join(warnings("$share/e/e", durable=False)), "still durable")
        self.assertTrue(self.get(group("$share/e/e"))["durable"])
        member.unsubscribe("$share/e/e")
        wait_until(lambda: not self.get(group("$share/e/e")).get("durable"), 60, "it has ended")
        self.join("$share/e/e")
        shown = self.get(group("$share/e/e"))
        self.assertEqual((shown["durable"], shown["strategy"]), (False, "random"))

    def test_durable_false_needs_no_warning_on_a_default_group(self):
        self.join("$share/h/h")
        done = ctl(self.node, "queues", "set", "$share/h/h", "durable=false")
        shown = self.get(group("$share/h/h"))
        self.assertEqual((done.stderr, shown["durable"], shown["setting"]),
                         ("", False, {"durable": False}))


class SilentLeaderTest(ApiCase):
    node_count = 3

    def test_the_command_outlasts_an_election(self):
        leader, self.node = self.cluster.leader(), self.cluster.followers()[0]
        ctl(self.node, "groups", "set", "$queue/a", "grace_s=9")
        leader.pause()
        self.assertEqual(ctl(self.node, "groups", "set", "$queue/a", "prefetch=2").stdout, "done\n")
        self.assertEqual(self.get(group("$queue/a"))["setting"],
                         {"declared": True, "grace_s": 9, "prefetch": 2})


class StalledNodeTest(ApiCase):
    node_count = 3
    options = ["cluster_lease 60000"]

    def test_a_change_that_waits_for_a_node_does_not_block_a_ban(self):
        self.node = self.cluster.leader()
        stalled = self.cluster.followers()[0]
        self.call(200, "PUT", group("$queue/a"), {"declared": False})
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            stalled.pause()
            try:
                waiting = pool.submit(self.call, 200, "PATCH", group("$queue/a"),
                                      {"declared": True})
                wait_until(lambda: self.get(group("$queue/a"))["setting"]["declared"], 60,
                           "the change is committed")
                self.call(200, "POST", "/banned", {"as": "clientid", "who": "a"})
            finally:
                stalled.resume()
            waiting.result()


if __name__ == "__main__":
    unittest.main()
