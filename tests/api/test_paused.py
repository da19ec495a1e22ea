"""Why a client is paused: the API, `clients show`, and the manual's table."""
import json
import pathlib
import re
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from ctl import ctl
from harness import is_sanitized, wait_until
from testlib.pauses import flooding, unread_output

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATIENCE_S = 60


def message(size):
    return mqtt.packet(mqtt.PUBLISH, 0, mqtt.text("t") + bytes(size))


def found(pattern, path):
    return re.findall(pattern, (ROOT / path).read_text(), re.M)


class PausedCase(ApiCase):
    def connect(self, name):
        """On a cluster, its node is not the one that gets the requests."""
        client = mqtt.Client(self.cluster.leader().mqtt, name, keepalive=0)
        self.addCleanup(client.close)
        wait_until(lambda: self.node.api("/api/v5/clients/" + name)[1].get("paused") == [],
                   PATIENCE_S, "it is listed, and not paused")
        return client

    def assert_paused(self, name, reason, words):
        def has_reason(client):
            return any(p["reason"] == reason and words in p["message"]
                       for p in client.get("paused", ()))

        def show(*options):
            return ctl(self.node, "clients", "show", name, *options).stdout

        views = {
            "the client": lambda: has_reason(self.get("/clients/" + name)),
            "the list": lambda: has_reason(self.get("/clients?clientid=" + name)["data"][0]),
            "--json": lambda: has_reason(json.loads(show("--json"))),
            "clients show": lambda: re.search(f"^paused +{reason}: .*{words}", show(), re.M),
        }
        for view, shows_it in views.items():
            wait_until(shows_it, PATIENCE_S, f"{reason} in {view}")


class ClusterTest(PausedCase):
    node_count = 3
    options = ("client_message_rate 5", "client_byte_rate 20000")

    def test_message_rate(self):
        client = self.connect("chatty")
        client.send(message(1) * 1000)
        self.assert_paused("chatty", "message_rate", "more messages than client_message_rate")

    def test_byte_rate(self):
        with flooding(self.connect("bulky"), message(1 << 20)):
            self.assert_paused("bulky", "byte_rate", "more bytes than client_byte_rate")

    def test_the_reason_goes_when_the_pause_ends(self):
        client = self.connect("brief")
        client.send(message(1) * 10)
        client.ping()
        wait_until(lambda: self.get("/clients/brief").get("paused") == [], PATIENCE_S, "it is read")
        self.assertNotIn("paused", ctl(self.node, "clients", "show", "brief").stdout)

    def test_an_offline_client_has_no_such_field(self):
        mqtt.Client(self.node.mqtt, "away", clean=False).disconnect()
        wait_until(lambda: not self.get("/clients/away")["connected"], PATIENCE_S, "it is offline")
        self.assertNotIn("paused", self.get("/clients/away"))


class SmallNodeTest(PausedCase):
    options = ("memory_limit 64MiB", "max_output_bytes 64KiB")

    @unittest.skipIf(is_sanitized(), "most of the memory is the sanitizer's")
    def test_memory(self):
        with flooding(self.connect("huge"), message(15_999_000)):
            self.assert_paused("huge", "memory", "too little free memory")

    def test_unread_output(self):
        with unread_output(self.connect("sleeper")):
            self.assert_paused("sleeper", "unread_output", "does not read")


class ManualTest(unittest.TestCase):
    """Every list of the reasons has the names of the code."""

    def setUp(self):
        self.held = dict(found(r'^ +\[HOLD_\w+\] += \{"(\w+)",.* COUNTER_(\w+),',
                               "broker/session/core/hold.c"))
        own = found(r'^#define PAUSE_\w+ +"(\w+)"', "broker/net/pause.h")
        self.names = [*self.held, *own]
        self.rows = found(r"^\| `(\w+)` \|[^|\n]+?(?: Counter: `?([\w.]+?)`?\.)? \|$",
                          "docs/reference/flow-control.md")

    def test_the_table_has_each_reason_once(self):
        self.assertIn("slow_subscriber", self.held)
        self.assertCountEqual([name for name, _ in self.rows], self.names)

    def test_the_table_names_each_counter(self):
        counters = dict(found(r'X\((\w+), "(.+)"\)', "base/counter.h"))
        expected = {name: counters[counter] for name, counter in self.held.items()}
        expected |= {"byte_rate": counters["CLIENT_THROTTLED_BYTES"],
                     "memory": counters["CLIENT_HELD_MEMORY"], "unread_output": "none"}
        self.assertEqual({name: counter or "client.held." + name for name, counter in self.rows},
                         expected)

    def test_the_api_and_the_dashboard_have_the_same_words_for_each(self):
        rows = found(r'\{"(\w+)",\s+"([^}]+)"\}', "admin/http/clients/paused.c")
        api = {name: re.sub(r'"\s+"', "", words) for name, words in rows}
        self.assertCountEqual(api, self.names)
        dashboard = found(r'"client\.paused\.(\w+)": "(.+)"', "admin/dashboard/texts/en.js")
        self.assertEqual(dict(dashboard), api)


if __name__ == "__main__":
    unittest.main()
