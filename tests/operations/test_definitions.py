"""avocetctl definitions, and the policies and sinks of the configuration file."""
import concurrent.futures
import json
import pathlib
import signal
import threading
import unittest

import system_modules  # noqa: F401
import tier
from ctl import ctl
from harness import Cluster, wait_until

RULES = [{"permission": "allow", "action": "all", "topic": "a/#"}]


def stream(size):
    return {"topic_filter": "s/#", "limits": {"max_shard_message_bytes": size}}


def export(node):
    return json.loads(ctl(node, "definitions", "export").stdout)


class DefinitionsTest(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(Cluster(1)).nodes[0]
        self.sink = {"type": "http", "filter": "o/#", "url": f"http://127.0.0.1:{self.node.http}/",
                     "bearer_token": "hunter2"}
        self.file = {
            "options": {"max_packet_size": "1MB", "max_queue_disk": "1GiB"},
            "tenants": {"a": {"users": ["x"], "max_disk": "64MiB"}, "b": {"users": ["y"]}},
            "rules": {"all": RULES, "user:x/y": RULES, "client:c": []},
            "streams": {"s": {**stream("64MiB"), "tenant": "a"}},
            "sinks": {"out": {**self.sink, "tenant": "a"}},
            "policies": {"$share": {"grace_s": "1m"}, "$queue/q/#": {"tenant": "a"}}}

    def run_file(self, file, *words, code=0):
        text = file if isinstance(file, str) else json.dumps(file)
        done = ctl(self.node, "definitions", *words, "-", stdin=text, code=code)
        self.assertNotIn("hunter", done.stdout + done.stderr)
        return done.stderr if code == 1 else done.stdout

    def test_an_export_warns_of_unenforced_rules_only_if_there_are_some(self):
        self.assertEqual(ctl(self.node, "definitions", "export").stderr, "")
        for path in "authentication/password_based:built_in_database", \
                "authorization/sources/built_in_database":
            self.assertEqual(self.node.api(f"/api/v5/{path}/status")[1]["status"], "disconnected")
        self.run_file({"rules": {"all": RULES}}, "apply")
        self.assertIn("not enforced", ctl(self.node, "definitions", "export").stderr)

    def test_apply_repeat_and_prune(self):
        empty = export(self.node)
        self.assertIn("+ grace_s: 60", self.run_file(self.file, "diff", code=5))
        self.assertEqual(export(self.node), empty)
        self.assertEqual(self.node.api("/api/v5/audit")[1]["data"], [])
        self.assertEqual(self.run_file(self.file, "apply").count("create "), 11)
        ctl(self.node, "groups", "pause", "$queue/q/#")
        ctl(self.node, "sinks", "pause", "out")
        for file in (self.file, export(self.node), {}):
            self.assertEqual(self.run_file(file, "apply", "--prune"), "no changes\n")
        self.assertEqual(self.run_file(empty, "apply"), "no changes\n")
        self.assertEqual(self.run_file(empty, "apply", "--prune").count("remove "), 11)
        self.assertEqual(export(self.node), empty)

    @tier.deep_only
    def test_an_export_moves_to_another_cluster_without_its_secrets(self):
        self.run_file(self.file, "apply")
        self.file["sinks"]["out"]["bearer_token"] = "hunter3"
        self.assertEqual(self.run_file(self.file, "apply"), "update sinks out (a secret differs)\n")
        exported = json.dumps(export(self.node))
        self.assertNotIn("hunter", exported)
        self.assertEqual(exported.count('"tenant": "a"'), 3)
        self.node = self.enterContext(Cluster(3)).followers()[0]
        self.assertIn("bearer_token", self.run_file(exported, "apply", code=1))
        self.run_file(exported.replace("******", "hunter2"), "apply")
        self.assertEqual(export(self.node), json.loads(exported))

    def test_many_entries_share_their_commits(self):
        def commits(*words):
            before = self.node.api("/api/v5/cluster")[1]["applied_index"]
            lines = self.run_file(file, *words).splitlines()
            return lines, self.node.api("/api/v5/cluster")[1]["applied_index"] - before

        file = {"rules": {f"user:u{n}": RULES for n in range(1100)},
                "policies": {f"$queue/q/{n}" if n != 100 else "$share": {"grace_s": 1 + n}
                             for n in range(300)}}
        lines, count = commits("apply")
        self.assertEqual(lines, [f"create {part} {name}" for part in file for name in file[part]])
        self.assertLess(count, 280)  # it depends on timing, and is usually below 100
        self.assertEqual(commits("apply")[0], ["no changes"])
        file = {"policies": {}}
        self.assertEqual(len(commits("apply", "--prune")[0]), 300)
        self.assertEqual(export(self.node)["policies"], {})

    def test_an_export_omits_nothing_while_other_queues_come_and_go(self):
        policies = {f"$queue/q{n:04}": {"grace_s": 60} for n in range(1100)}
        self.run_file({"policies": policies}, "apply")
        stop = threading.Event()

        def churn(name):
            while not stop.is_set():
                self.node.api(f"/api/v5/shared_groups/%24queue%2F{name}", "PUT", {})
                self.node.api(f"/api/v5/shared_groups/%24queue%2F{name}", "DELETE")

        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            running = [pool.submit(churn, name) for name in "ab"]
            try:
                for _ in range(15):
                    self.assertEqual(policies.keys() - export(self.node)["policies"].keys(), set())
            finally:
                stop.set()
        self.assertEqual([future.exception() for future in running], [None, None])

    def test_each_invalid_entry_of_a_batch_is_named(self):
        policies = {f"$queue/q/{n}": {"grace_s": "soon" if n % 40 == 0 else 1} for n in range(100)}
        rules = {"user:good": RULES, "user:bad": [{}], "client:bad": [1]}
        errors = self.run_file({"policies": policies, "rules": rules,
                                "options": {"max_packet_size": None}}, "apply", code=1)
        self.assertEqual([name for name in rules if f"'{name}'" in errors], list(rules)[1:])
        self.assertEqual([n for n in range(100) if f"'$queue/q/{n}'" in errors], [0, 40, 80])
        self.assertIn("options 'max_packet_size'", errors)
        self.assertEqual(export(self.node)["policies"], {})

    def test_one_fault_changes_nothing(self):
        empty = export(self.node)
        for section, entries, cause in (
                ("policy", {}, "unknown section"), ("sinks", [], "must be an object"),
                ("options", {"node_id": 2}, "node_id"),
                ("tenants", {"a": {"users": ["x"]}, "b": {"users": ["x"]}}, "only one"),
                ("rules", {"x": RULES}, "user:NAME"), ("rules", {"all": [{}]}, "rules 'all'"),
                ("streams", {"s": stream("300MiB"), "t": stream("300MiB")}, "together"),
                ("streams", {"s" * 300: stream("64MiB")}, "invalid stream name"),
                ("streams", {"s": {**stream("64MiB"), "tenant": "t" * 300}}, "tenant"),
                ("sinks", {f"s{n}": self.sink for n in range(65)}, "the limit is 64"),
                ("sinks", {f"s{n}": {**self.sink, "filter": "$events/+"} for n in range(9)},
                 "presence sinks: there would be 9"),
                ("sinks", {"s": {**self.sink, "paused": True}}, "paused"),
                ("policies", {"jobs": {"grace_s": 1}}, "scope"),
                ("policies", {"$queue/q": {"colour": 1}}, "colour")):
            self.assertIn(cause, self.run_file({**self.file, section: entries}, "apply", code=1))
        for text in ("{", "[]", '{"sinks": {}, "sinks": {}}', '{"sinks": hunter2}'):
            self.assertIn("JSON", self.run_file(text, "apply", code=1))
        self.assertEqual(export(self.node), empty)

    @tier.deep_only
    def test_too_many_stream_readers_change_nothing(self):
        policies = {f"$share/g{n}/$stream/s": {"declared": True} for n in range(1001)}
        self.assertRegex(self.run_file({"policies": policies}, "apply", code=1),
                         "stream readers: there would be 1001.*\n.*nothing was changed")
        policies.popitem()
        self.run_file({"policies": policies}, "diff", code=5)

    @tier.deep_only
    def test_a_changed_entry_counts_like_a_new_one(self):
        policies = {f"$share/g{n}/$stream/s": {"declared": False, "grace_s": 1}
                    for n in range(1001)}
        self.run_file({"streams": {"s": stream("64MiB")}, "policies": policies}, "apply")
        for policy in policies.values():
            policy["declared"] = True
        self.assertRegex(self.run_file({"policies": policies}, "apply", code=1),
                         "stream readers: there would be 1001.*\n.*nothing was changed")

    def test_members_and_disk_space_change_hands_in_one_run(self):
        self.file["streams"]["t"] = stream("448MiB")
        self.run_file(self.file, "apply")
        swapped = {"tenants": {"a": {"users": ["y"]}, "b": {"users": ["x"]}},
                   "streams": {"s": stream("448MiB"), "t": stream("64MiB")}}
        self.assertEqual(self.run_file(swapped, "apply").count("update "), 4)
        self.assertEqual(self.run_file(swapped, "diff"), "no changes\n")


class PolicyLinesTest(unittest.TestCase):
    def configure(self, node, grace_s, *names):
        node.cluster.options = [f"shared_group $queue/{name} grace_s={grace_s}" for name in names]
        node.write_config(node.cluster.nodes)
        node.process.send_signal(signal.SIGHUP)

    def expect(self, node, **wanted):
        def policies():
            rows = node.api("/api/v5/shared_policies")[1].get("data", [])
            return {row["subscription"][7:]: row["setting"]["grace_s"] for row in rows}
        wait_until(lambda: policies() == wanted, 30, f"the policies are {wanted}")

    def test_a_line_applies_until_the_api_changes_its_policy(self):
        cluster = self.enterContext(Cluster(3))
        first = cluster.leader()
        ctl(first, "groups", "set", "$queue/older", "grace_s=9")
        names = ("kept", "changed", "removed", "older")
        for node in cluster.nodes:
            self.configure(node, 1, *names)
        self.expect(first, kept=1, changed=1, removed=1, older=9)
        ctl(first, "groups", "pause", "$queue/kept")
        ctl(first, "groups", "set", "$queue/changed", "grace_s=7")
        for name in ("removed", "older"):
            ctl(first, "groups", "unset", "$queue/" + name)
        first.kill()
        others = [node for node in cluster.nodes if node is not first]
        for node in others:
            self.configure(node, 2, *names)
        self.expect(others[0], kept=2, changed=7)
        kept = others[0].api("/api/v5/shared_groups/$queue%2Fkept")[1]
        self.assertTrue(kept["setting"]["paused"])
        wait_until(lambda: any("removed through the HTTP API" in pathlib.Path(n.log).read_text()
                               for n in others), 30, "the warning")
        for node in others:
            self.configure(node, 7, "changed", "new")
        self.expect(others[0], kept=2, changed=7, new=7)
        for node in others:
            self.configure(node, 8, "changed")
        self.expect(others[0], kept=2, changed=8, new=7)
        ctl(others[0], "groups", "unset", "$queue/new")
        for node in others:  # lines that return apply again
            self.configure(node, 3, "kept", "removed", "new")
        self.expect(others[0], kept=3, changed=8, removed=3, new=3)


class SinkLinesTest(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(Cluster(1)).nodes[0]

    def configure(self, retry_max_ms, **filters):
        node = self.node
        node.cluster.options = [line for name, topic in filters.items() for line in (
            f"sink {name}", "sink_opt_type http", f"sink_opt_filter {topic}",
            f"sink_opt_url http://127.0.0.1:{node.http}/", f"sink_opt_retry_max_ms {retry_max_ms}")]
        node.write_config(node.cluster.nodes)
        node.process.send_signal(signal.SIGHUP)

    def expect(self, **wanted):
        def sinks():
            rows = self.node.api("/api/v5/sinks")[1].get("data", [])
            return {row["name"]: row["retry_max_ms"] for row in rows}
        wait_until(lambda: sinks() == wanted, 30, f"the sinks are {wanted}")

    def test_a_deleted_sink_returns_with_a_reload_but_not_with_an_election(self):
        self.configure(1000, deleted="a", moved="a", kept="a")
        self.expect(deleted=1000, moved=1000, kept=1000)
        for name in ("deleted", "moved"):
            ctl(self.node, "sinks", "delete", name)
        self.node.kill()
        self.node.start()
        self.node.wait_serving(60)
        wait_until(lambda: "sink=deleted is not created" in pathlib.Path(self.node.log).read_text(),
                   30, "the new leader has read its file")
        self.expect(kept=1000)
        self.configure(2000, deleted="a", moved="b", kept="a")
        self.expect(deleted=2000, moved=2000, kept=2000)
        self.configure(3000, kept="a")
        self.expect(deleted=2000, moved=2000, kept=3000)

    @tier.deep_only
    def test_an_equal_sink_returns_to_the_file(self):
        self.configure(1000, changed="a", kept="a")
        self.expect(changed=1000, kept=1000)
        ctl(self.node, "sinks", "set", "changed", "retry_max_ms=3000")
        for line, changed in ((2000, 3000), (3000, 3000), (4000, 4000)):
            self.configure(line, changed="a", kept="a")
            self.expect(changed=changed, kept=line)
        self.configure(4000, kept="a\nsink_opt_tenant shop")
        wait_until(lambda: self.node.api("/api/v5/sinks/kept")[1].get("tenant") == "shop", 30,
                   "a change of the tenant alone applies")


if __name__ == "__main__":
    unittest.main()
