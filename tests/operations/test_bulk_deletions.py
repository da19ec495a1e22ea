"""Each bulk deletion has --dry-run, asks a person but no script, and is audited."""
import json
import shutil
import unittest

from clock_case import ClockCase
from ctl import AVOCETCTL, ctl, on_terminal, type_in


class BulkDeletionTest(ClockCase):
    def setUp(self):
        self.found(1)

    def delete_two(self, *words):
        """Returns the audit entry."""
        self.assertEqual(ctl(self.node, *words, "--dry-run").stdout, "would delete: 2\n")
        declined = type_in(self.node, b"no\n", AVOCETCTL, *words)
        self.assertEqual(declined.returncode, 1)
        self.assertIn("this deletes 2 ", declined.stderr)
        self.assertEqual(json.loads(ctl(self.node, *words, "--dry-run", "--json").stdout),
                         {"would_delete": 2})
        self.assertEqual(type_in(self.node, b"yes\n", AVOCETCTL, *words).returncode, 0)
        return self.get("/audit")["data"][0]

    def test_delayed_messages(self):
        self.publish("$delayed/900/a", "$delayed/900/a", "$delayed/900/b")
        entry = self.delete_two("delayed", "cancel", "--topic", "a")
        self.assertEqual((entry["deleted"], entry["selection"]), (2, "topic=a"))
        self.assertRegex(ctl(self.node, "audit").stdout, "2 +topic=a")
        ctl(self.node, "delayed", "cancel", "--dry-run", self.pending()["b"]["msgid"], code=2)
        self.assertEqual(list(self.pending()), ["b"])
        script = on_terminal(self.node, b"no\n", "sh", "-c",
                             '"$0" delayed cancel --topic b; :', AVOCETCTL)
        self.assertEqual((script.stdout, script.stderr), ("cancelled: 1\n", ""))

    def test_a_script_that_provides_a_terminal_is_not_asked(self):
        cancel = (AVOCETCTL, "delayed", "cancel", "--topic", "a")
        # Like sudo with use_pty, this starts a monitor that runs the command as a job.
        shell = shutil.copy("/bin/sh", f"{self.node.dir}/sudo")
        sudo = (shell, "-c", '"$@"; :', "sudo", shell, "-mc", '"$@"; :', "sudo")
        for wrapper in ((), ("sh", "-c", '"$@"; :', "sh", *sudo)):  # the first is like ssh -t
            self.publish("$delayed/900/a")
            self.assertIn("Continue?", type_in(self.node, b"no\n", *sudo, *cancel).stderr)
            script = on_terminal(self.node, b"no\n", *wrapper, *cancel)
            self.assertEqual((script.stdout, script.stderr), ("cancelled: 1\n", ""))

    def test_retained_messages(self):
        for topic in ("a/1", "a/2", "b"):
            self.connect().publish(topic, "x", 1, retain=True)
        self.assertEqual(self.delete_two("retained", "delete", "a/#")["deleted"], 2)

    def test_backlogs_and_streams(self):
        ctl(self.node, "streams", "create", "log", "a")
        self.leave_session("away", "a")
        ctl(self.node, "queues", "set", "$share/g/a", "declared=true")
        self.publish("a", "a")
        self.assertEqual(self.delete_two("queues", "purge", "$share/g/a")["deleted"], 2)
        self.assertIn("log", self.delete_two("streams", "delete", "log")["http_request"]["path"])
        self.assertIn("away", self.delete_two("clients", "end", "away")["http_request"]["path"])

    def test_dead_letters(self):
        self.publish(*(f"$delayed/1ms/{topic}" for topic in "aabb"))
        self.wait(lambda: not self.pending(), "they fire without a subscriber")
        ids = [row["id"] for row in self.get("/mqtt/delayed/unmatched?topic=a")["data"]]
        entry = self.delete_two("dead-letters", "delete", "$delayed", "--topic", "a")
        self.assertEqual((entry["deleted"], entry["selection"]), (2, "ids=" + ",".join(ids)))
        entry = self.delete_two("dead-letters", "delete", "$delayed", "--all")
        self.assertEqual((entry["deleted"], entry["selection"]), (2, ""))


if __name__ == "__main__":
    unittest.main()
