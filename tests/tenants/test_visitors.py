"""A share applies only while a second login is present, and an alarm comes first."""
import shlex
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import send as request
from ctl import ctl
from harness import Cluster, is_sanitized, wait_until
from ports import free_ports
from testlib.clock import DAY, Clock
from testlib.teams import PATIENCE_S, REFUSED, Runaway, TeamsCase, connect, device, send


class VisitorsCase(TeamsCase):
    def await_shared(self, shared):
        wait_until(lambda: self.api("/tenant_usage")["shared"] == shared, PATIENCE_S,
                   f"shared is {shared}")

    def visit(self, node=None):
        colleague = connect(node or self.node, "colleague")
        self.await_shared(True)
        return colleague

    def share_alarm(self, tenant, severity, text):
        row = next((a for a in self.api("/alarms")["data"]
                    if a["name"] == "tenant_share_high/" + tenant), {"message": ""})
        return row.get("severity") == severity and text in row["message"] and row

    def await_share_alarm(self, tenant, severity, text=""):
        return wait_until(lambda: self.share_alarm(tenant, severity, text), PATIENCE_S,
                          f"{tenant}: {severity}, {text}")

    def follow(self, alarm):
        for command in alarm["commands"]:
            ctl(self.node, *shlex.split(command)[1:])

    def schedule(self, client, count):
        return send(client, ["$delayed/30d/due"] * count)


class PresenceTest(VisitorsCase):
    def test_a_login_counts_only_while_it_holds_something(self):
        self.start("max_delayed_messages 100", nodes=3)
        fleet = connect(self.node, "fleet")
        self.assertIsNone(self.schedule(fleet, 85))
        self.api("/mqtt/delayed/names/of-admin", "PUT",
                 {"topic": "due", "payload": "x", "delay_s": 900})
        for node in self.cluster.nodes:
            colleague = self.visit(node)
            colleague.subscribe("$queue/looked-at")
            colleague.disconnect()
            self.await_shared(False)
            self.assertIsNone(self.schedule(fleet, 1))

        device(self.node, "colleague", "laptop").disconnect()
        self.await_shared(True)
        self.cluster.leader().kill()
        self.node = self.cluster.leader()
        self.node.wait_serving(PATIENCE_S)
        fleet = connect(self.node, "fleet")
        self.assertIn(b"its share", self.schedule(fleet, 1).body)
        self.api("/clients/laptop/session", "DELETE")
        self.await_shared(False)
        self.assertIsNone(self.schedule(fleet, 11))

    def test_an_api_key_counts_while_it_has_a_time_out(self):
        self.start()
        self.assertIsNone(self.schedule(connect(self.node, "fleet"), 1))
        key = "till", self.api("/api_key", "POST",
                               {"name": "till", "role": "publisher"})["api_secret"]
        path = "/api/v5/mqtt/delayed/names/order"
        for _ in range(2):
            request(self.node, "PUT", path, {"topic": "due", "payload": "x", "delay_s": 900},
                    user=key)
            self.await_shared(True)
            self.node.kill()
            self.node.start()
            self.node.wait_serving(PATIENCE_S)
            self.await_shared(True)
            request(self.node, "DELETE", path, user=key)
            self.await_shared(False)

    def test_a_listener_is_divided_once_a_second_user_has_used_it(self):
        port, = free_ports(1)
        self.start_teams(f"listener {port} 127.0.0.1", "max_connections 20")
        clients = []

        def join(user):
            clients.append(mqtt.Client(port, version=5, username=user))
            return clients[-1].connack.reason

        self.assertEqual([join("b") for _ in range(17)], [0] * 17)
        self.assertEqual(join("colleague"), 0)
        self.assertEqual(join("b"), REFUSED)
        clients.pop().close()
        clients.pop().disconnect()
        wait_until(lambda: join("b") == 0 or clients.pop().close(), PATIENCE_S, "it is forgotten")
        self.assertEqual([join("b") for _ in range(2)], [0] * 2)


class WarningTest(VisitorsCase):
    def test_a_lone_user_is_told_what_a_second_would_change(self):
        self.start("max_delayed_messages 100")
        fleet = connect(self.node, "fleet")
        self.assertIsNone(self.schedule(fleet, 64))
        self.await_share_alarm("fleet", "notice", "with a second login it would be refused at its "
                                                  "share of max_delayed_messages (80)")
        self.assertIsNone(self.schedule(fleet, 21))
        self.follow(self.await_share_alarm("fleet", "warning", "with a second login"))
        self.await_share_alarm("fleet", None)
        self.addCleanup(self.visit().close)
        self.assertIsNone(self.schedule(fleet, 1))

    def test_each_kind_of_bound_warns_before_it_refuses(self):
        port, = free_ports(1)
        self.start("max_dedup_keys 100", "max_retained_messages 100", "max_queue_disk 8MiB",
                   "max_queue_head_messages 1", "global_max_connections 70",
                   f"listener {port} 127.0.0.1", "max_connections 11")
        self.api("/tenants/team", "PUT", {"users": ["limited"], "max_sessions": 5})
        self.assertIsNone(send(connect(self.node, "keys"), [f"$dedup/{n}/t" for n in range(70)]))
        self.assertIsNone(send(connect(self.node, "states"), [f"s/{n}" for n in range(70)],
                               retain=True))
        for name in "busy", "idle":
            self.declare("$queue/" + name, tenant="queues")
        publisher = connect(self.node, "a")
        while self.use("queues")["backlog_bytes"] < 0.55 * (8 << 20):
            self.assertIsNone(send(publisher, ["busy"] * 10, 16_000))
        clients = [mqtt.Client(port, version=5, username=user) for user in ["a"] + ["listener"] * 7]
        clients += [connect(self.node, user) for user in ["limited"] * 4 + ["node"] * 40]
        self.assertEqual({client.connack.reason for client in clients}, {0})
        for tenant, bound in {"keys": "share of max_dedup_keys", "team": "max_sessions",
                              "states": "share of max_retained_messages",
                              "queues": "share of max_queue_disk",
                              "listener": "share of a listener's max_connections",
                              "node": "share of global_max_connections"}.items():
            self.await_share_alarm(tenant, "warning", "will be refused at its " + bound)
        self.await_share_alarm("a", None)
        self.api("/configs", "PUT", {"global_max_connections": 200})
        self.await_share_alarm("node", None)


@tier.deep_only
@unittest.skipIf(is_sanitized(), "a sanitizer multiplies the memory")
class MemoryTest(VisitorsCase):
    LIMIT = 96 << 20

    def setUp(self):
        self.cluster = Cluster(1, options=[f"memory_limit {self.LIMIT}"])
        self.clock = Clock(self.cluster)
        self.node, = self.enterContext(self.cluster).nodes
        self.fleet = Runaway(self.node, "fleet")
        self.fleet.client = connect(self.node, "fleet", keepalive=0)

    def fill(self, percent):
        while self.node.rss_kb("RssAnon") * 1024 < self.LIMIT * percent // 100:
            self.assertIsNone(self.fleet.subscriptions())

    def assert_fleet_goes_on(self, name):
        client = device(self.node, "fleet", name)
        self.assertEqual(client.connack.reason, 0)
        self.assertIsNone(self.schedule(client, 100))

    def test_a_large_fleet_goes_on_during_a_visit_and_after_it(self):
        self.fill(65)
        self.await_share_alarm("fleet", "warning", "with a second login")
        colleague = self.visit()
        self.assert_fleet_goes_on("during")
        colleague.disconnect()
        self.await_shared(False)
        self.clock.advance(2 * DAY)
        self.assert_fleet_goes_on("after")

        self.assertIsNone(self.schedule(connect(self.node, "colleague"), 1))
        self.await_shared(True)
        alarm = self.await_share_alarm("fleet", "warning", "in 23h59m, if the second login stays")
        self.clock.advance(DAY - 600)
        self.assert_fleet_goes_on("last")
        self.clock.advance(1200)
        self.assertIn(b"its share of memory_limit", device(self.node, "fleet", "late").connack.body)
        self.follow(alarm)
        self.assert_fleet_goes_on("again")

    def test_with_two_logins_a_warning_comes_first(self):
        """The share follows the node's free memory, so the percentage can fall back."""
        def is_warned_at_85_percent():
            while self.api("/tenant_usage?name=fleet")["data"][0]["percent"] < 85:
                self.assertIsNone(self.fleet.subscriptions())
            return self.share_alarm("fleet", "warning",
                                    "will be refused at its share of memory_limit")

        self.addCleanup(self.visit().close)
        wait_until(is_warned_at_85_percent, PATIENCE_S, "a warning before any refusal")

    def test_the_grace_period_leaves_room_for_the_newcomer(self):
        self.fill(65)
        colleague = self.visit()
        self.exhaust(self.fleet.subscriptions, "its share of memory_limit")
        self.assertIsNone(self.schedule(colleague, 100))


if __name__ == "__main__":
    unittest.main()
