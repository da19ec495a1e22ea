"""avocetctl as a person uses it: help, mistakes, readable output, times."""
import json
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import time
import unittest

import mqtt
from ctl import AVOCETCTL, ctl
from harness import Cluster, wait_until
from webserver import WebServer

ROOT = pathlib.Path(__file__).resolve().parents[2]


class HelpTest(unittest.TestCase):
    commands = json.loads(ctl(None, "help", "--json").stdout)["commands"]

    def test_every_command_has_help_with_examples(self):
        overview = ctl(None, "help", "all").stdout
        for name in (c["name"] for c in self.commands):
            with self.subTest(name):
                self.assertRegex(overview, r"\n  %s\s" % name)
                text = ctl(None, "help", *name.split()).stdout
                self.assertIn("avocetctl " + name, text.split("Examples:")[1])
        self.assertEqual(ctl(None, "ban", "add", "-h").stdout,
                         ctl(None, "help", "ban", "add").stdout)
        self.assertIn("delayed move MSGID TIME", ctl(None, "help", "delayed").stdout)

    def test_the_overview_fits_a_screen_and_names_every_subject(self):
        overview = ctl(None, "help").stdout
        self.assertEqual(overview, ctl(None, "--help").stdout)
        self.assertLessEqual(len(overview.splitlines()), 40)
        self.assertLess(max(map(len, overview.splitlines())), 80)
        listed = re.findall(r"(?:   ?|, )([a-z-]+)", overview.split("\n\n")[2])
        self.assertCountEqual(listed, {c["name"].split()[0] for c in self.commands})

    def test_the_examples_of_the_overview_work_in_order(self):
        examples = re.findall(r"(?m)^  avocetctl (.*)", ctl(None, "--help").stdout)
        with Cluster(1) as cluster:
            node, = cluster.nodes
            for example in examples:
                ctl(node, *shlex.split(example))
            timeout, = json.loads(ctl(node, "timeouts", "list", "--json").stdout)["data"]
            self.assertAlmostEqual(timeout["delayed_remaining"], 3600, delta=60)

    def test_an_option_is_described_for_its_command(self):
        self.assertNotRegex(ctl(None, "help", "timeouts", "set").stdout,
                            "backup|cluster|history|For ")
        self.assertIn("another owner", ctl(None, "help", "timeouts", "set").stdout)
        self.assertIn("users and rules", ctl(None, "help", "import", "emqx-acl").stdout)

    def test_groups_is_another_name_for_queues(self):
        verbs = ("list show queue inflight keys set pause resume unset retry delete-message "
                 "delete move purge")
        for verb in verbs.split():
            for noun in "groups", "queues":
                self.assertRegex(ctl(None, "help", noun, verb).stdout,
                                 "^Usage: avocetctl queues %s " % verb.replace("queue", "jobs"))

    def test_examples_are_accepted(self):
        """Each gets as far as the request, which fails on the invalid URL."""
        for command in self.commands:
            on_files = re.match("FILE|DIRECTORY|BUNDLE|HOST", command["arguments"] or "")
            if on_files or "config" in command["options"] or command["name"] == "bench":
                continue
            for example in command["examples"].splitlines():
                if example.startswith("sudo "):  # acts on this host; see tests/deploy
                    continue
                words = shlex.split(re.sub(r".*avocetctl |;\s.*| <.*", "", example))
                with self.subTest(example):
                    done = ctl(None, *words, code=3, stdin="a password\n")
                    self.assertIn("invalid URL", done.stderr)

    def test_the_manual_and_the_completions_are_current(self):
        subprocess.run([sys.executable, ROOT / "deploy/man/generate_avocetctl.py",
                        "--check", AVOCETCTL], check=True)

    def test_mistakes_are_named(self):
        for line, message in (
                ("", "missing command"),
                ("client list", "unknown command 'client'"),
                ("delayed", "list, show, cancel, move"),
                ("clients list --topic x", "'clients list' does not accept --topic"),
                ("nodes --dry-run", "does not accept --dry-run"),
                ("nodes --bogus=secret", "unknown option '--bogus'\n"),
                ("nodes extra", "unexpected argument 'extra'"),
                ("delayed move 1", "missing TIME"),
                ("delayed list --topic", "--topic requires a value"),
                ("delayed cancel --topic ''", "must not be empty"),
                ("delayed cancel --topic a --topic b", "only once"),
                ("delayed cancel 1 --to +1h", "either a MSGID or filters"),
                ("delayed cancel --from 20300101", "20300101"),
                ("delayed move 1 900", "900"),
                ("timeouts set x a 1 1h every=1h until=900", "900"),
                ("call patch /x", "PATCH"),
                ("timeouts set x a 1 0", "0"),
                ("delayed cancel --from 15m", "15m"),
                ("delayed move 1 1970-01-01", "1970"),
                ("ban add clientid=x until=2030-02-31", "2030-02-31"),
                ("keys add k expires=+1d", "unknown setting 'expires'"),
                ("traces remove ''", "is empty"),
                ("clients subscribe c t --qos 10", "0, 1 or 2"),
                ("clients list --limit 1&x=y", "whole number")):
            with self.subTest(line):
                self.assertIn(message, ctl(None, *shlex.split(line), code=2).stderr)


class PasswordFileTest(unittest.TestCase):
    def test_files_as_editors_save_them(self):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "passwd")
        for encoding, end in (("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")):
            with self.subTest(encoding):
                file.write_bytes(end.join(["ann : x", "bob:y", ""]).encode(encoding))
                ctl(None, "passwd", "--delete", file, "ann")
                self.assertEqual(file.read_text(), "bob:y\n")


class HttpTest(unittest.TestCase):
    def serve(self, answer):
        node = WebServer(answer)
        self.addCleanup(node.stop)
        node.host, node.http = "127.0.0.1", node.port
        return node

    def test_chunked_responses_and_warnings(self):
        def answer(request):
            request.wfile.write(
                b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"
                b"avocet-warning: not enforced\r\n\r\n"
                b'5\r\n[{"no\r\n9\r\nde":"n"}]\r\n0\r\n\r\n')
            raise ConnectionAbortedError
        done = ctl(self.serve(answer), "nodes", "--json")
        self.assertEqual(json.loads(done.stdout), [{"node": "n"}])
        self.assertEqual(done.stderr, "avocetctl: warning: not enforced\n")

    def test_a_proxy_is_used_only_on_request(self):
        node = self.serve(lambda request: (200, []))
        proxy = self.serve(lambda request: (200, []))
        url = "http://127.0.0.1:%d" % proxy.port
        ctl(node, "nodes", env={"http_proxy": url, "ALL_PROXY": url})
        self.assertEqual((len(node.seen), len(proxy.seen)), (1, 0))
        ctl(node, "nodes", "--proxy", url)
        self.assertEqual((len(node.seen), len(proxy.seen)), (1, 1))


class NodeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.node = cls.cluster.nodes[0]

    def out(self, *words, **options):
        return ctl(self.node, *words, **options).stdout

    def test_output_is_readable(self):
        self.assertRegex(self.out("nodes"), r"running +\S+ +\d+[ms]\S* +\d+ +[\d.]+ Mi?B")
        self.out("publish", "read/1", "grüß dich", "--retain")
        shown = self.out("retained", "show", "read/1")
        self.assertRegex(shown, "payload +grüß dich\n")
        self.assertRegex(shown, r"publish_at +\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ\n")
        self.out("groups", "set", "$share/g/read", "max_age_s=2h", "max_bytes=64KiB")
        shown = self.out("groups", "show", "$share/g/read") + self.out("audit")
        self.assertRegex(shown, "max_age_s +2h\n")
        self.assertRegex(shown, "max_bytes +64 KiB\n")
        self.assertNotIn("{", shown)

    def test_unusual_client_ids(self):
        for name, shown in (("left\u202eright", r"left\xe2\x80\xaeright"), ("..", "..")):
            client = mqtt.Client(self.node.mqtt, name)
            self.addCleanup(client.close)
            self.assertIn(shown, self.out("clients", "show", name))
            exact = json.loads(self.out("clients", "show", name, "--json"))
            self.assertEqual(exact["clientid"], name)

    def test_all_commands_accept_the_same_times(self):
        for i, (text, want) in enumerate((
                ("1893456000", "2030-01-01 00:00:00Z"),
                ("1893456000000", "2030-01-01 00:00:00Z"),
                ("2030-01-02", "2030-01-02 00:00:00Z"),
                ("2030-01-02 03:04:05+08:00", "2030-01-01 19:04:05Z"))):
            name = "time%d" % i
            self.assertIn(want, self.out("keys", "add", name, "role=monitor", "expired_at=" + text))
            self.out("ban", "add", "clientid=" + name, "until=" + text)
            self.assertIn(want, self.out("ban", "list", "clientid=" + name))
            self.out("publish", "$delayed/7200/" + name, "x")
            msgid = self.out("delayed", "list", "--topic", name).splitlines()[1].split()[0]
            self.out("delayed", "move", msgid, text)
            self.assertIn(want, self.out("delayed", "show", msgid))
        self.out("ban", "add", "clientid=forever", "until=infinity")
        key = json.loads(self.out("keys", "add", "month", "role=monitor", "expired_at=+30d",
                                  "--json"))
        self.assertGreater(key["expired_at"],
                           time.strftime("%F", time.gmtime(time.time() + 29 * 86400)))

    def test_the_end_of_a_repetition_needs_no_plus_sign(self):
        self.addCleanup(self.out, "timeouts", "cancel", "ends")
        before = time.time()
        shown = self.out("timeouts", "set", "ends", "ends", "1", "1h", "every=1h", "until=3d")
        day = re.search(r"delayed_until +(\S+)", shown)[1]
        self.assertIn(day, [time.strftime("%F", time.gmtime(now + 3 * 86400))
                            for now in (before, time.time() + 1)])

    def test_a_unit_that_may_mean_months_has_a_warning(self):
        self.addCleanup(self.out, "timeouts", "cancel", "months")
        timeout = "timeouts", "set", "months", "months", "1"
        for words in (("queues", "set", "$queue/months", "max_age_s=1M"), (*timeout, "2M"),
                      (*timeout, "1h", "every=3 M")):
            self.assertIn("means minutes", ctl(self.node, *words).stderr)
        for words in (("queues", "set", "$queue/months", "max_bytes=1M", "max_age_s=1m"),
                      (*timeout, "2MIN"), (*timeout, "1h500MS")):
            self.assertEqual(ctl(self.node, *words).stderr, "")

    def test_a_listed_time_out_can_be_cancelled_by_its_name_and_owner(self):
        self.out("timeouts", "set", "listed", "a/listed", "1", "1h")
        self.assertIn(" user:admin/listed ", self.out("delayed", "list", "--topic", "a/listed"))
        self.assertRegex(self.out("timeouts", "list", "--topic", "a/listed"),
                         " listed .* user:admin ")
        self.out("timeouts", "cancel", "listed", "--owner", "user:admin")

    def test_a_queue_stores_a_message_without_a_qos(self):
        self.out("queues", "set", "$queue/hint", "prefetch=1")
        self.assertRegex(self.out("publish", "hint", "1"), r"^published: [0-9A-F]{16}$")
        self.assertEqual(self.out("publish", "hint", "1", "--qos", "0"),
                         "published: no matching subscribers\n")

    def test_cancelling_by_name_leaves_the_other_messages(self):
        for name in ("order-1", "order-2"):
            self.out("publish", "$delayed/900;id=%s/orders/timeout" % name, "x")
        self.assertEqual(self.out("delayed", "cancel", "--topic", "orders/#", "--name", "order-2"),
                         "cancelled: 1\n")
        self.assertEqual(re.findall(r"order-\d", self.out("delayed", "list")), ["order-1"])

    def test_a_named_time_out_is_set_replaced_and_cancelled(self):
        self.out("timeouts", "set", "t1", "named/1", "first", "+15m")
        self.out("timeouts", "set", "t1", "named/1", "second", "2030-01-02", "every=1d", "times=3",
                 "until=2031-01-01")
        shown = self.out("timeouts", "show", "t1")
        for line in ("payload +second", "due_at +2030-01-02 00:00:00Z", "delayed_every +1d",
                     "delayed_until +2031-01-01"):
            self.assertRegex(shown, line)
        self.assertNotIn("base64", shown)
        self.out("timeouts", "cancel", "t1", "--username", "another", code=1)
        self.out("timeouts", "cancel", "t1")
        self.out("timeouts", "show", "t1", code=1)

    def test_a_group_lists_the_jobs_that_members_hold(self):
        member = mqtt.Client(self.node.mqtt, "holder")
        self.addCleanup(member.disconnect)
        member.subscribe("$queue/held", 1)
        self.out("publish", "held", "slow", "--qos", "1")
        self.addCleanup(member.ack, mqtt.PUBACK, member.message(ack=False).id)
        self.assertRegex(self.out("groups", "inflight", "$queue/held"),
                         r"\d+ +held +holder +sent +\d+ ?s +1 .*slow\n")

    def test_a_queue_is_shown_as_durable_without_that_keyword(self):
        self.out("groups", "set", "$queue/shown", "ack_timeout_s=1m")
        shown = self.out("groups", "show", "$queue/shown")
        self.assertEqual(re.findall(r"^durable +(\w+)", shown, re.M), ["yes"])

    def test_dead_letters_are_listed_replayed_and_deleted(self):
        group = "$share/g/letters"
        self.out("groups", "set", group, "max_deliveries=1", "ack_timeout_s=1s")
        for payload in ("first", "second"):
            self.out("publish", "letters", payload, "--qos", "1")
        self.assertRegex(self.out("groups", "queue", group), r"5 B +first\n.*6 B +second\n")
        consumer = mqtt.Client(self.node.mqtt, "never-acknowledges")
        consumer.subscribe(group, 1)
        wait_until(lambda: re.search(r"letters +2 ", self.out("dead-letters", "list")), 20,
                   "both are dead letters")
        consumer.disconnect()
        first = self.out("dead-letters", "list", group).splitlines()[1].split()
        self.assertEqual(first[-1], "first")
        self.out("dead-letters", "delete", group, code=2)
        self.assertRegex(self.out("dead-letters", "delete", group, first[0]), "^deleted: 1")
        self.assertRegex(self.out("dead-letters", "replay", group, "--all"), "^replayed: 1")
        wait_until(lambda: "second" in self.out("groups", "queue", group), 10, "it is queued again")
        self.assertNotIn("first", self.out("groups", "queue", group))

    def test_a_backup_does_not_overwrite_a_file_unasked(self):
        file = pathlib.Path(self.cluster.dir, "backup")
        file.write_text("precious")
        self.assertIn("--force", ctl(self.node, "backup", file, code=1).stderr)
        self.assertEqual(file.read_text(), "precious")
        self.out("backup", file, "--force")
        self.assertNotEqual(file.read_bytes(), b"precious")


if __name__ == "__main__":
    unittest.main()
