"""Adding, watching, changing and removing a bridge."""
import time
import unittest

import system_modules  # noqa: F401
import tier
from ctl import ctl
from testlib.bridge_case import BridgeCase, alarms, bridge, reload, retained, status
from testlib.uplink import ScriptedBroker

SESSION = "/api/v5/clients/local.site"


def filters(node, client_id="local.site"):
    rows = node.api("/api/v5/subscriptions?clientid=" + client_id)[1]["data"]
    return sorted(row["topic"] for row in rows)


class LifecycleTest(BridgeCase):
    def setUp(self):
        self.remote = self.own(ScriptedBroker())

    def lines(self, *more):
        return bridge(self.remote.port, "topic a out 1", *more)

    def test_a_reload_adds_the_first_bridge_and_removes_the_last(self):
        node = self.start()
        self.assertEqual(len(node.api("/api/v5/listeners")[1]), 1)
        for _ in range(2):
            reload(node, self.lines())
            self.await_status(node, state="connected")
            self.client(node.mqtt).publish("a", "x", 1)
            self.await_status(node, sent=1, backlog=0)
            reload(node, [])
            self.await_equal(lambda: node.api(SESSION)[0], 404)
        self.assertEqual((status(node), alarms(node)), ({}, {}))
        self.assertEqual(list(retained(node.mqtt, "$SYS/broker/connection/#").values()), [b"0"])

    def test_an_outage_is_visible_and_a_new_client_id_keeps_the_backlog(self):
        node = self.start_bridge(self.remote.port, "topic a out 1")
        self.await_equal(lambda: node.api(SESSION)[1]["connected"], True)
        self.remote.cut()
        self.client(node.mqtt).publish("a", "waits", 1)
        self.await_equal(lambda: node.api(SESSION)[1]["connected"], False)
        self.assertRegex(ctl(node, "bridges", "list").stdout,
                         r"up +127.0.0.1:\d+ +disconnected +1 .*connection was closed")
        self.assertIn('avocet_bridge_backlog{bridge="up",clientid="local.site"} 1',
                      str(node.api("/api/v5/prometheus/stats")[1]))
        self.assertIn("still has", ctl(node, "bridges", "delete", "up", code=1).stderr)
        reload(node, self.lines("remote_clientid renamed"))
        self.remote.heal()
        self.await_status(node, remote_clientid="renamed", local_clientid="local.site", backlog=0)
        self.assertEqual(self.remote.payloads("a"), [b"waits"])

    def test_a_removed_bridge_stops_collecting_and_names_its_backlog(self):
        self.remote.cut()
        node = self.start(*self.lines())
        here = self.client(node.mqtt)
        here.publish("a", "waits", 1)
        reload(node, [])
        self.await_equal(lambda: filters(node), [])
        here.publish("a", "not collected", 1)
        self.await_status(node, state="removed", backlog=1)
        self.assertIn("bridges delete", self.await_alarm(node, "bridge_removed/up")["message"])
        self.assertIn("discard", ctl(node, "bridges", "delete", "up", code=1).stderr)
        ctl(node, "bridges", "delete", "up", "--discard")
        self.await_equal(lambda: node.api(SESSION)[0], 404)
        self.await_equal(lambda: "bridge_removed/up" in alarms(node), False)

    def test_a_removed_incoming_line_is_unsubscribed(self):
        hub = self.start()
        node = self.start_bridge(hub.mqtt, *(f"topic {name} in 1" for name in "abc"))
        reload(node, bridge(hub.mqtt, "topic a in 1", "topic d in 1"))
        self.await_equal(lambda: filters(hub, "site"), ["a", "d"])

    @tier.deep_only
    def test_a_line_collects_until_every_voter_is_without_it(self):
        cluster = self.start(*self.lines("topic b out 1", "topic c out 1"), count=3).cluster
        leader, (second, absent) = cluster.leader(), cluster.followers()
        self.await_status(leader, state="connected")
        absent.terminate()
        for node in (leader, second):
            reload(node, self.lines())
        time.sleep(3)
        self.await_status(second, leftover_topics=["b", "c"])
        self.await_alarm(leader, "bridge_removed/up")
        self.client(second.mqtt).publish("b", "kept", 1)
        self.await_status(leader, dead_letters=1)
        ctl(second, "bridges", "delete", "up", "c")
        absent.start()
        absent.wait_serving()
        time.sleep(3)
        self.await_status(leader, leftover_topics=["b"])
        reload(absent, self.lines())
        self.await_equal(lambda: filters(leader), ["a"])


if __name__ == "__main__":
    unittest.main()
