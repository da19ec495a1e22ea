"""Dead letters and broadcasts reach a backlog indirectly, and still keep to the shares."""
import socket
import time
import unittest
import unittest.mock
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Node, free_ports, wait_until
from testlib.teams import PATIENCE_S, TeamsCase, connect, device, send

DISK = 8 << 20
SMALL_DISK = (f"max_queue_disk {DISK}", "max_queue_head_messages 1")
SIZE = 16_000
LINGER_MIN_S = 3  # 5 s, on a timer with coarse ticks
WIDE = 8200  # subscriptions: so many always need a fan-out


class DetourCase(TeamsCase):
    def await_empty(self, group):
        path = "/shared_groups/" + urllib.parse.quote(group, safe="")
        wait_until(lambda: self.api(path)["depth"] == 0, PATIENCE_S, "they become dead letters")

    def send_until_dropped(self, topics, size):
        """A stuck session refuses no publisher."""
        def is_dropped():
            send(self.runaway.client, topics, size)
            return self.api("/metrics?aggregate=true")["delivery.dropped.backlog_full"] > 0

        wait_until(is_dropped, PATIENCE_S, "a session is at its share")
        self.await_alarm("messages_dropped", "stuck")

    def leave(self, user, name, filters, qos=1):
        client = device(self.node, user, name)
        client.subscribe(filters, qos)
        client.disconnect()
        self.node.wait_offline(name, PATIENCE_S)


@tier.deep_only
class DeadLetterTest(DetourCase):
    def check_offline_session(self, count):
        client = connect(self.node, "a")
        names = [f"old{n}" for n in range(20)]
        for name in names:
            self.declare("$queue/" + name, max_age_s=1, on_max_age="dead_letter")
        self.assertIsNone(send(client, names * 21, SIZE))
        for name in names:
            self.await_empty("$queue/" + name)
            self.api("/shared_groups/%24queue%2F" + name, "DELETE")  # its letters are left over
        self.leave("a", "till", "till")
        for _ in range(count):
            self.assertIsNone(send(client, ["till"], SIZE))
        till = device(self.node, "a", "till")
        self.assertTrue(all(till.message() for _ in range(count)))

    def test_they_make_room_for_the_backlog_of_a_lone_user(self):
        self.start(*SMALL_DISK)
        self.check_offline_session(200)

    def test_many_small_lists_make_room_in_a_shared_cluster(self):
        self.start_teams(*SMALL_DISK)
        self.check_offline_session(80)

    def test_a_forgotten_dead_letter_queue_stops_only_its_source(self):
        self.start_teams(f"max_queue_disk {DISK}", "max_queue_head_messages 30")
        self.declare("$queue/failed")
        self.declare("$queue/work", max_age_s=1, on_max_age="dead_letter", dead_letter="failed",
                     keep_dead_letters=False)
        self.assertIsNone(send(self.runaway.client, ["failed"] * 380, SIZE))

        def fail():
            self.await_empty("$queue/work")
            return send(self.runaway.client, ["work"] * 25, SIZE)
        self.exhaust(fail, 'queue "$queue/failed" is at its share')
        self.shop.order()


@tier.deep_only
class SharedListTest(DetourCase):
    def check(self, path, publish, rounds, nodes):
        def topics():
            return [row["topic"] for row in self.api(path + "?limit=1000&payload=none")["data"]]

        self.start_teams(*SMALL_DISK, nodes=nodes)
        publish("a", [f"a/{n}" for n in range(3)])
        wait_until(lambda: len(topics()) == 3, PATIENCE_S, "they are kept")
        for n in range(rounds):
            publish("b", [f"b/{n}"] * 100)
            wait_until(lambda n=n: f"b/{n}" in topics(), PATIENCE_S, "the flood is kept")
        wait_until(lambda: "b/0" not in topics(), PATIENCE_S, "the list is trimmed")
        self.node.kill()
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        wait_until(lambda: sorted(t for t in topics() if t[0] == "a") == ["a/0", "a/1", "a/2"],
                   PATIENCE_S, "the other user's letters are still there")

    def test_a_flood_of_unmatched_timeouts_displaces_only_its_own(self):
        def publish(user, topics):
            self.assertIsNone(
                send(connect(self.node, user), ["$delayed/1/" + t for t in topics], SIZE))
        self.check("/mqtt/delayed/unmatched", publish, rounds=7, nodes=3)

    def test_a_flood_of_misaddressed_messages_displaces_only_its_own(self):
        def publish(user, topics):
            client = mqtt.Client(self.node.mqtt, user, version=4, username=user, timeout=PATIENCE_S)
            for topic in topics:
                client.publish("$queue/" + topic, b"x" * SIZE, 1)
        self.check("/mqtt/misaddressed", publish, rounds=2, nodes=1)


@tier.deep_only
class BroadcastTest(DetourCase):
    def widen(self, user):
        """Returns a topic with 65 idle sessions, each of which matches it 128 times."""
        filters = [user + "".join("/+" if n >> bit & 1 else "/x" for bit in range(7))
                   for n in range(128)]
        for n in range(WIDE // len(filters) + 1):
            self.leave(user, f"{user}{n}", filters, 0)
        return filters[0]

    def test_a_stuck_session_behind_many_others_stops_at_its_share(self):
        self.start_teams(*SMALL_DISK)
        topic = self.widen("b")
        stuck = device(self.node, "b", "stuck")
        stuck.subscribe(topic, 1)
        self.send_until_dropped([topic] * 5, 100_000)
        self.shop.order()
        self.assertEqual(self.node.terminate(PATIENCE_S), 0)
        self.node.start()
        self.node.wait_serving(PATIENCE_S)
        stuck = device(self.node, "b", "stuck")
        self.assertTrue(all(stuck.message() for _ in range(50)))
        wait_until(lambda: self.use("b")["backlog_bytes"] < DISK // 2, PATIENCE_S,
                   "the backlog on disk shrinks")
        self.assertIsNone(send(connect(self.node, "b"), [topic]))

    def test_a_flood_of_broadcasts_leaves_room_for_those_of_others(self):
        self.start_teams("max_queue_memory 1MiB")
        topics = {user: self.widen(user) for user in "ab"}
        for user, topic in topics.items():
            self.leave(user, user, topic)
        for _ in range(3):
            for _ in range(300):
                self.runaway.client.publish(topics["b"], b"x" * 1000, 1, wait=False)
            self.shop.store(*[topics["a"]] * 10, size=1000)
        self.assertIsNotNone(send(self.runaway.client, [topics["b"]] * 300))

    def test_a_flood_of_delayed_broadcasts_delays_only_its_own_tenant(self):
        self.start_teams("max_queue_memory 1MiB")
        topic, count = self.widen("b"), 400
        watcher = device(self.node, "b", "watcher")
        watcher.subscribe([topic, "b/last"], 1)
        self.shop.client.subscribe("a/due", 1)
        for n in range(count):
            self.runaway.client.publish("$delayed/2/" + topic, b"%4000d" % n, 1, wait=False)
            for _ in range(50 if n % 50 == 49 else 0):
                self.assertEqual(self.runaway.client.expect(mqtt.PUBACK).reason, 0)
        self.runaway.client.publish("$delayed/2/b/last", b"%d" % count, 1)
        self.shop.store("$delayed/2/a/due")
        self.assertTrue(self.shop.client.message())
        self.assertGreater(self.use("b")["delayed"], 0)
        for n in range(count + 1):
            self.assertEqual(int(watcher.message().payload), n)

    def test_a_long_wait_behind_delayed_broadcasts_raises_an_alarm(self):
        self.start_teams("max_queue_memory 1MiB")
        topic = self.widen("b")
        self.leave("b", "receiver", topic)
        topics = ["$delayed/1/" + topic] * 50

        def alarms():
            return [a["message"] for a in self.api("/alarms")["data"]
                    if a["name"] == "delayed_held"]

        def flood():
            for _ in range(4):
                self.assertIsNone(send(self.runaway.client, topics, 100))
            return alarms()
        self.assertIn('tenant "b"', wait_until(flood, PATIENCE_S, "the alarm")[0])
        wait_until(lambda: self.api("/tenants/b/delayed", "DELETE") and not alarms(),
                   PATIENCE_S, "the alarm ends")


@tier.deep_only
class QueueMemoryTest(DetourCase):
    def test_stuck_consumers_that_fill_the_memory_do_not_stop_others(self):
        self.start_teams("max_queue_memory 1MiB", f"max_queue_disk {DISK}")
        stuck = {f"b/{n}": device(self.node, "b", f"stuck{n}") for n in range(100)}
        for topic, client in stuck.items():
            client.subscribe(topic, 1)
        self.send_until_dropped(list(stuck), SIZE)
        node = self.api("/nodes")[0]
        self.assertGreater(node["backlog_memory_bytes"], node["backlog_memory_limit"])
        for _ in range(10):
            self.shop.order()


@tier.deep_only
class ConnectionTest(TeamsCase):
    def test_a_leak_of_connections_stops_at_its_share(self):
        self.start_teams("global_max_connections 51")
        leaked = [connect(self.node, "b") for _ in range(40)]
        self.assertEqual([c.connack.reason for c in leaked], [0] * 39 + [0x97])
        text = 'tenant "b" is at its share of global_max_connections'
        self.assertIn(text.encode(), leaked[-1].connack.body)
        self.shop.order()
        self.await_alarm("tenant_full/b", text + " (40), and cannot connect more clients")
        leaked[0].disconnect()
        wait_until(lambda: connect(self.node, "b").connack.reason == 0, PATIENCE_S, "there is room")

    def check_share(self, limit):
        leaked = []

        def leak():
            leaked.append(connect(self.node, "b", f"b{len(leaked)}"))
            return leaked[-1].connack if leaked[-1].connack.reason else None
        text = f'tenant "b" is at its share of {limit}'
        self.exhaust(leak, text)
        for name in ("b0", "b1", "b0"):
            leaked.append(connect(self.node, "b", name))
            self.assertEqual(leaked[-1].connack.reason, 0)
        for _ in range(150):  # it does not close the refused sockets either
            self.assertIsNotNone(leak())
        self.shop.order()
        self.await_alarm("tenant_full/b", text)
        leaked[2].disconnect()
        wait_until(lambda: leak() is None, PATIENCE_S, "there is room")

    def test_a_client_takes_over_its_connection_at_the_share(self):
        self.start_teams("global_max_connections 51")
        self.check_share("global_max_connections")

    def test_the_limit_of_a_listener_is_divided(self):
        self.start_teams("max_connections 51")
        self.check_share("a listener's max_connections")

    def check_open_files(self, files, *options):
        command = Node.command
        with unittest.mock.patch.object(
                Node, "command", lambda node: ["prlimit", f"--nofile={files}", *command(node)]):
            self.start_teams(*options)
        self.check_share("the limit on open files")

    def test_open_files_are_divided(self):
        self.check_open_files(256)

    def test_the_files_of_many_workers_are_not_in_a_share(self):
        self.check_open_files(1024, "worker_threads 32")

    def test_a_leak_with_one_client_id_leaves_room(self):
        self.start_teams("global_max_connections 20")
        leaked = [connect(self.node, "b", "same") for _ in range(40)]
        self.assertEqual(leaked[-2].expect(mqtt.DISCONNECT).reason, 0x8E)
        self.shop.order()

    def test_a_leak_of_refused_handshakes_leaves_room(self):
        port, = free_ports(1)
        self.start_teams("global_max_connections 20", f"listener {port} 127.0.0.1",
                         "protocol websockets")
        for _ in range(40):
            sock = self.enterContext(socket.create_connection(("127.0.0.1", port), PATIENCE_S))
            sock.sendall(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
            self.assertIn(b"HTTP/1.1 4", sock.recv(1000))
        self.shop.order()

    def test_a_leak_of_subscribers_that_do_not_read_leaves_room(self):
        self.start_teams("global_max_connections 12")
        self.assertIsNone(send(self.runaway.client, [f"b/{n}" for n in range(12)], 500_000,
                               retain=True))
        leaked = []
        for _ in range(20):
            leaked.append(connect(self.node, "b", "same"))
            leaked[-1].subscribe("b/#")
            self.assertIsNotNone(leaked[-1].message())
        self.shop.order()

    def test_ended_connections_give_way_to_later_ones(self):
        self.start_teams("global_max_connections 51")
        leaked = [connect(self.node, "b", name) for name in ["same"] * 30 + [""] * 40]
        self.assertEqual(leaked[-1].connack.reason, 0x97)
        self.shop.order()

    def test_a_leak_does_not_cost_another_user_its_last_packets(self):
        self.start_teams("global_max_connections 20")
        slow = connect(self.node, "a", "slow")
        slow.subscribe("a/large")
        self.shop.store("a/large", size=500_000)
        slow.sock.recv(1, socket.MSG_PEEK)
        leaked = [connect(self.node, "b", "same") for _ in range(20)]
        began = time.monotonic()
        successor = connect(self.node, "a", "slow")
        for client in (successor, leaked[-1]):
            client.ping()
        try:
            slow.send(mqtt.packet(mqtt.PINGREQ, 0, b""))  # a closed socket answers with a reset
            self.assertIsNotNone(slow.message())
            self.assertEqual(slow.expect(mqtt.DISCONNECT).reason, 0x8E)
        except mqtt.Closed:
            if time.monotonic() - began < LINGER_MIN_S:
                raise
            self.skipTest("the machine stalled for longer than a connection lingers")

    def test_a_listener_that_is_added_again_has_its_new_limit(self):
        self.start_teams()
        port, = free_ports(1)
        clients = []
        for limit, reasons in ((20, [0] * 16 + [0x97]), (30, [0] * 24 + [0x97]), (0, [0] * 40),
                               (10, [0] * 8 + [0x97])):
            self.api("/listeners", "POST", {
                "type": "tcp", "name": "added", "bind": f"127.0.0.1:{port}",
                "max_connections": limit or "infinity"})
            mqtt.Client(port, "visitor", clean=False, username="a").disconnect()
            self.node.wait_offline("visitor", PATIENCE_S)
            earlier = clients
            clients = [mqtt.Client(port, version=5, username="b") for _ in reasons]
            self.assertEqual([c.connack.reason for c in clients], reasons)
            self.assertEqual(connect(self.node, "b").connack.reason, 0)
            for client in earlier:
                client.sock.close()
            self.api("/listeners/tcp:added", "DELETE")
        self.assertEqual(self.node.terminate(PATIENCE_S), 0)

    def test_connections_from_before_the_rule_count(self):
        self.start("global_max_connections 50", "tenant_share 100")
        self.api("/tenants/team", "PUT", {"users": ["b"]})
        clients = [connect(self.node, "b") for _ in range(45)]
        self.assertEqual({c.connack.reason for c in clients}, {0})
        self.api("/configs", "PUT", {"tenant_share": 80})
        wait_until(lambda: connect(self.node, "b").connack.reason == 0x97, PATIENCE_S, "it applies")
        self.api("/tenants/team", "PUT", {"users": ["c"]})
        for client in clients[:6]:
            client.disconnect()
        wait_until(lambda: connect(self.node, "b").connack.reason == 0, PATIENCE_S, "there is room")

    def test_a_lone_user_has_all_connections(self):
        self.start("global_max_connections 50")
        clients = [connect(self.node, "b") for _ in range(49)]
        self.assertEqual({c.connack.reason for c in clients}, {0})


class DeadLetters(TeamsCase):
    @tier.deep_only
    def test_one_dead_letter_does_not_stop_the_timeouts_that_exceed_max_disk(self):
        self.start()
        self.api("/tenants/b", "PUT", {"users": ["b"]})
        self.declare("$queue/due", tenant="b", max_age_s=1, on_max_age="dead_letter")
        client = connect(self.node, "b")
        self.assertIsNone(send(client, ["due"]))
        wait_until(lambda: self.api("/shared_groups/%24queue%2Fdue")["depth"] == 0, PATIENCE_S,
                   "the job is dead")
        self.declare("$queue/due", tenant="b", max_age_s=0)
        self.assertIsNone(send(client, ["$delayed/3/due"] * 20, 10_000))
        self.api("/tenants/b", "PUT", {"max_disk": 100_000})
        client.subscribe("$queue/due", 1)
        self.assertTrue(all(client.message() for _ in range(20)))


if __name__ == "__main__":
    unittest.main()
