#!/usr/bin/env python3
"""Moving from another broker, as docs/guides/migration.md says: both run, and its bridge
carries what is published at either. Here the other one is Mosquitto."""
import pathlib
import re
import subprocess
import unittest

import system_modules  # noqa: F401
from interop import Cluster, mqtt, wait_until
from test_bridge import Mosquitto
from testlib.bridge_case import numbers, publish_all, reload, status

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/guides/migration.md"


def bridge_lines(old):
    text = re.search(r"^(connection old\n(?:\w.*\n)+)", PAGE.read_text(), re.M).group(1)
    return [re.sub(r"^address .*", "address 127.0.0.1:%d" % old.port, line)
            for line in text.splitlines() if "remote_" not in line]


def compare_retained(old, node):
    script = re.search(r"^retained\(\).*?(?=^```)", PAGE.read_text(), re.M | re.S).group(0)
    script = script.replace("-h 127.0.0.1", "-h 127.0.0.1 -p %d" % node.mqtt)
    script = script.replace("-h 10.0.0.9", "-h 127.0.0.1 -p %d" % old.port)
    assert set(re.findall(r"-h (\S+)", script)) == {"127.0.0.1"}
    return subprocess.run(["bash", "-c", script.replace("-W 10", "-W 2")], cwd=old.dir,
                          capture_output=True, text=True, timeout=60)


class MigrationTest(unittest.TestCase):
    def client(self, port, name):
        client = mqtt.Client(port, name)
        self.addCleanup(client.close)
        return client

    def test_all_retained_messages_are_copied_and_the_bridge_leaves_nothing(self):
        old = Mosquitto()
        self.addCleanup(old.close)
        before = self.client(old.port, "before")
        publish_all(before, ((b"kept/" + n, n) for n in numbers(5000)), retain=True)
        node = self.enterContext(Cluster(1)).nodes[0]
        reload(node, bridge_lines(old))
        wait_until(lambda: status(node).get("received") == 5000, 60, "all are copied")
        # On a busy machine, a listing can end before it is complete.
        wait_until(lambda: "the same 5000 " in compare_retained(old, node).stdout, 60,
                   "the listings are equal")
        reload(node, [])
        wait_until(lambda: not node.api("/api/v5/clients")[1]["data"], 30, "its session ends")
        before.publish("kept/7", "changed", qos=1, retain=True)
        result = compare_retained(old, node)
        self.assertEqual((result.returncode, result.stdout.count("kept/7 ")), (1, 2))

    def test_clients_move_one_by_one(self):
        old = Mosquitto()
        self.addCleanup(old.close)
        before = self.client(old.port, "before")
        before.publish("kept/1", "old", qos=1, retain=True)

        with Cluster(1, options=bridge_lines(old)) as c:
            moved = self.client(c.nodes[0].mqtt, "moved")

            def retained():
                moved.subscribe("kept/#", qos=1)
                m = moved.message(0.5)
                return m if m is not None and m.retain else None
            m = wait_until(retained, 20, "what was retained is here")
            self.assertEqual((m.topic, m.payload), ("kept/1", b"old"))

            moved.subscribe("to/moved", qos=1)
            before.subscribe("to/before", qos=1)
            before.publish("to/moved", "1", qos=1)
            self.assertEqual(moved.message().payload, b"1")
            moved.publish("to/before", "2", qos=1)
            self.assertEqual(before.message().payload, b"2")
            self.assertIsNone(moved.message(1), "nothing comes twice")
            self.assertIsNone(before.message(0.1))

            self.client(c.nodes[0].mqtt, "new").publish(
                "kept/2", "new", qos=1, retain=True)

            def there():
                late = mqtt.Client(old.port, "late")
                late.subscribe("kept/2", qos=1)
                m = late.message(0.5)
                late.close()
                return m
            self.assertEqual(wait_until(there, 10, "it is retained there, too")
                             .payload, b"new")


if __name__ == "__main__":
    unittest.main(verbosity=2)
