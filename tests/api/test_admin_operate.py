"""What operators do over the HTTP interface and avocetctl while clients are at
work: set options, add listeners, empty a node."""
import json
import os
import pathlib
import signal
import socket
import subprocess
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from certificates import Certificates
from harness import (AVOCETD, Cluster, PASSWORD, free_ports, is_sanitized,
                     wait_until)
from webserver import WebServer

API = "/api/v5"
USE_ANOTHER_SERVER = 0x9C


def control(node, *words, code=0):
    """What avocetctl prints."""
    done = subprocess.run(
        [os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "--url",
         "http://%s:%d" % (node.host, node.http), *words],
        env={"AVOCET_ADMIN_PASSWORD": PASSWORD}, capture_output=True,
        text=True, timeout=60)
    assert done.returncode == code, (words, done)
    return done.stdout + done.stderr


class LeaveTest(unittest.TestCase):
    def members(self, node):
        return [m["id"] for m in node.api(API + "/cluster")[1]["members"]]

    def test_a_node_that_was_told_to_leave_has_left(self):
        with Cluster(3) as c:
            gone, other = c.followers()
            told = control(other, "cluster", "leave", str(gone.number))
            self.assertIn("has left", told)
            self.assertNotIn(gone.number, self.members(other))

    def test_the_alarm_of_a_removed_node_names_the_removal(self):
        with Cluster(3) as c:
            gone, other = c.followers()
            control(other, "cluster", "leave", str(gone.number))

            def alarm():
                rows = gone.api(API + "/alarms")[1].get("data", [])
                return next((json.dumps(a) for a in rows
                             if a["name"] == "no_quorum"), "")
            wait_until(alarm, 20, "the removed node raises no_quorum")
            self.assertIn("was removed from the cluster", alarm())
            self.assertIn("cluster join %d " % gone.number, alarm())
            self.assertNotIn("recover", alarm())

    def test_a_node_can_be_told_itself(self):
        with Cluster(3) as c:
            gone, other = c.followers()
            told = control(gone, "cluster", "leave", str(gone.number))
            self.assertIn("has left", told)
            wait_until(lambda: gone.number not in self.members(other), 5,
                       "the others know it")

    def test_who_stays_a_member_is_not_said_to_have_left(self):
        with Cluster(3) as c:
            leader = c.leader()  # a stopped node is slow to say that it is not
            stays, other = c.followers()
            os.kill(other.process.pid, signal.SIGSTOP)
            try:
                told = control(leader, "cluster", "leave",
                               str(stays.number), code=1)
            finally:
                os.kill(other.process.pid, signal.SIGCONT)
            self.assertIn("still a member", told)
            self.assertIn(stays.number, self.members(other))


class OperateTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.__enter__()
        cls.nodes = cls.cluster.nodes

    def expect(self, status, node, method, path, body=None):
        got = node.api(API + path, method, body)
        self.assertEqual(got[0], status, "%s %s: %r" % (method, path, got))
        return got[1]

    # ---- options
    def keep_alive(self, node):
        """As CONNACK says it; None: the client's."""
        client = mqtt.Client(node.mqtt, version=5)
        properties = client.connack.properties
        client.disconnect()
        at = properties.find(b"\x13")
        return properties[at + 2] if at >= 0 else None

    def test_an_option_holds_on_all_nodes_until_it_is_taken_back(self):
        a, b, c = self.nodes
        self.assertEqual([self.keep_alive(n) for n in self.nodes], [None] * 3)
        changed = self.expect(200, b, "PUT", "/configs", {
            "max_keepalive": 30, "max_inflight_messages": "10"})
        self.assertEqual([(o["name"], o["value"], o["source"])
                          for o in changed],
                         [("max_inflight_messages", 10, "cluster"),
                          ("max_keepalive", 30, "cluster")])
        for node in self.nodes:
            wait_until(lambda: self.keep_alive(node) == 30, 5, "30 s")
        c.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "configuration reloaded" in c.tail(), 5, "reload")
        self.assertEqual(self.keep_alive(c), 30)
        for rejoins in (False, True):  # as it was, and with an empty disk
            a.terminate()
            if rejoins:
                subprocess.run(a.command() + ["--rejoin", "--yes"], check=True,
                               capture_output=True, timeout=30)
            a.start()
            a.wait_serving()
            wait_until(lambda: self.keep_alive(a) == 30, 5, "30 s")
        self.assertIn("cluster", control(a, "config", "get", "max_keepalive"))
        control(a, "config", "reset", "max_keepalive")
        for node in self.nodes:
            wait_until(lambda: self.keep_alive(node) is None, 5, "no limit")
        option = self.expect(200, b, "GET", "/configs/max_keepalive")
        self.assertIn("keep alive in seconds", option.pop("description"))
        self.assertEqual(option, {
            "overridden": False,
            "name": "max_keepalive", "value": 0, "source": "default",
            "file": None, "line": None, "change": "cluster"})

    def test_all_nodes_log_what_one_is_told(self):
        a, b, c = self.nodes
        control(b, "config", "set", "log_type=error,warning")
        for node in (a, c):
            def silent():
                name = "unheard-%d" % time.monotonic_ns()
                mqtt.Client(node.mqtt, name).ping()
                return name not in node.tail()
            wait_until(silent, 5, "notices are not logged")
        control(a, "config", "reset", "log_type")
        for node in (a, c):
            def heard():
                mqtt.Client(node.mqtt, "heard").ping()
                return "heard" in node.tail()
            wait_until(heard, 5, "notices are logged")

    def test_limits_of_the_cluster_are_options_too(self):
        a, b, _ = self.nodes
        control(a, "config", "set", "max_retained_messages=1")
        keep = {"payload": "x", "retain": True, "qos": 1}
        self.expect(202, b, "POST", "/publish", dict(keep, topic="kept/1"))
        self.expect(503, b, "POST", "/publish", dict(keep, topic="kept/2"))
        control(b, "config", "reset", "max_retained_messages")
        self.expect(202, a, "POST", "/publish", dict(keep, topic="kept/2"))

    def test_limits_hold_for_what_the_interface_publishes(self):
        a, b, _ = self.nodes

        def answers(status, **more):
            message = dict({"topic": "t", "payload": 40 * "x"}, **more)
            wait_until(lambda: b.api(API + "/publish", "POST", message)[0] ==
                       status, 5, "%d for %r" % (status, list(more)))

        def read_again(*more):
            b.write_config(self.nodes)
            with open(b.config, "a") as f:
                f.writelines(more)
            b.process.send_signal(signal.SIGHUP)
        control(a, "config", "set", "max_packet_size=8000000",
                "message_size_limit=10")
        answers(400)
        control(a, "config", "reset", "message_size_limit")
        answers(202)
        answers(202, payload=5000000 * "x")
        control(a, "config", "reset", "max_packet_size")
        self.addCleanup(read_again)
        read_again("retain_available false\n")
        answers(400, retain=True)
        read_again()
        answers(202, retain=True)
        self.expect(204, a, "DELETE", "/mqtt/retainer/message/t")

    def test_what_belongs_to_the_file_is_said_and_nothing_is_set(self):
        a, b, _ = self.nodes
        for name, value, why in (
                ("node_id", 5, "restart the node"),
                ("log_dest", "stdout", "SIGHUP"),
                ("max_qos", 1, "listener option"),
                ("max_keepalive", "long", "not a valid duration"),
                ("nonsense", 1, "unknown option")):
            refused = self.expect(400, a, "PUT", "/configs", {
                "max_queued_messages": 7, name: value})
            self.assertIn(why, refused["message"])
        self.assertEqual(self.expect(200, b, "GET",
                                     "/configs/max_queued_messages")["value"],
                         0)
        self.expect(404, a, "GET", "/configs/nonsense")
        self.assertIn("(HTTP 400)", control(a, "config", "set", "node_id=5",
                                            code=1))

    # ---- listeners
    def test_a_listener_is_added_kept_and_taken_away(self):
        node = self.nodes[1]
        port, web, taken = free_ports(3)
        added = self.expect(200, node, "POST", "/listeners", {
            "type": "tcp", "name": "guests", "bind": "127.0.0.1:%d" % port,
            "max_connections": 1})
        self.assertEqual((added["id"], added["source"], added["status"]), (
            "tcp:guests", "api", {"running": True, "current_connections": 0,
                                  "max_connections": 1}))
        control(node, "listeners", "add", "ws:pages", "127.0.0.1:%d" % web,
                "max_connections=7")
        self.assertRegex(control(node, "listeners", "list"),
                         "ws:pages .* yes +0 +7 +api")
        with socket.create_connection(("127.0.0.1", web), 5) as s:
            s.sendall(b"GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n"
                      b"Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                      b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
                      b"Sec-WebSocket-Protocol: mqtt\r\n\r\n")
            self.assertIn(b" 101 ", s.recv(100))
        guest = mqtt.Client(port, "guest", version=5)
        with self.assertRaises((mqtt.Closed, OSError)):
            mqtt.Client(port, "one-too-many")
        self.assertEqual(self.expect(200, node, "GET", "/clients/guest")
                         ["listener"], "tcp:guests")
        with socket.socket() as s:
            s.bind(("127.0.0.1", taken))
            s.listen()
            refused = self.expect(400, node, "POST", "/listeners", {
                "type": "tcp", "name": "late",
                "bind": "127.0.0.1:%d" % taken})
        self.assertIn("in use", refused["message"])
        refused = self.expect(400, node, "POST", "/listeners", {
            "type": "tcp", "name": "door", "bind": taken})
        self.assertIn("anonymous access", refused["message"])
        for wrong in ({"type": "ssl"}, {"type": "udp"}, {"bind": "here:1"},
                      {"name": "guests"}):
            self.expect(400, node, "POST", "/listeners", dict({
                "type": "tcp", "name": "x", "bind": taken}, **wrong))
        self.expect(204, node, "DELETE", "/listeners/ws:pages")
        node.terminate()
        node.start()
        node.wait_serving()
        path = API + "/listeners/tcp:guests"
        wait_until(lambda: node.api(path)[0] == 200 and
                   node.api(path)[1]["status"]["running"], 5, "open again")
        guest = mqtt.Client(port, "guest", version=5)
        control(node, "listeners", "remove", "tcp:guests")
        guest.ping()
        with self.assertRaises(ConnectionRefusedError):
            mqtt.Client(port)
        self.assertEqual([row["id"] for row in self.expect(
            200, node, "GET", "/listeners")], ["tcp:default"])
        self.expect(400, node, "DELETE", "/listeners/tcp:default")

    # ---- evacuation
    def test_a_node_is_emptied_and_nothing_is_lost(self):
        a, b, c = self.nodes
        name = "avocet1@127.0.0.1"
        start = "/load_rebalance/%s/evacuation/start" % name
        readers = [mqtt.Client(a.mqtt, "moves-%d" % i, version=4 + i % 2,
                               clean=False, expiry=600 if i % 2 else None)
                   for i in range(30)]
        for reader in readers:
            reader.subscribe("news", qos=1)
        sender = mqtt.Client(b.mqtt, "sender")
        sent = []
        over = threading.Event()

        def publish():
            while not over.is_set():
                sent.append(b"%d" % len(sent))
                sender.publish("news", sent[-1], qos=1)
                time.sleep(0.02)
        thread = threading.Thread(target=publish)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(over.set)

        begun = time.monotonic()
        self.expect(200, c, "POST", start, {
            "conn_evict_rate": 20, "redirect_to": "127.0.0.1:%d" % b.mqtt})
        self.expect(400, c, "POST", start, {})
        with self.assertRaises(ConnectionRefusedError):
            mqtt.Client(a.mqtt)
        self.assertEqual(self.expect(503, a, "GET",
                                     "/load_rebalance/availability_check")
                         ["code"], "NODE_EVACUATING")
        heard = [{int(m) for m in self.read_on(reader, b)}
                 for reader in readers]
        self.assertGreater(time.monotonic() - begun, 1)  # not all at once
        left, = self.expect(200, b, "GET",
                            "/load_rebalance/global_status")["evacuations"]
        self.assertEqual((left["node"], left["stats"]["initial_connected"]),
                         (name, 30))
        wait_until(lambda: self.expect(200, a, "GET", "/load_rebalance/status")
                   ["state"] == "prohibiting", 5, "no clients remain")
        a.terminate()
        self.assertEqual(self.expect(
            200, b, "GET", "/load_rebalance/global_status")["unanswered"],
            [name])
        over.set()
        thread.join()
        for i, reader in enumerate(readers):
            again = mqtt.Client(b.mqtt, "moves-%d" % i, version=reader.version,
                                clean=False,
                                expiry=600 if i % 2 else None)
            self.assertTrue(again.connack.present)
            while len(heard[i]) < len(sent):
                heard[i].add(int(again.message(timeout=10).payload))
            again.disconnect()
        a.start()
        a.wait_serving()
        mqtt.Client(a.mqtt).ping()  # a start ends it
        self.assertEqual(self.expect(200, a, "GET", "/load_rebalance/status"),
                         {"status": "disabled"})

    def read_on(self, reader, other):
        """What comes until the node asks to go."""
        while True:
            try:
                p = reader.receive(10)
                if p.kind == mqtt.PUBLISH:
                    yield p.payload
                    reader.ack(mqtt.PUBACK, p.id)
            except mqtt.Closed:
                self.assertEqual(reader.version, 4)
                return
            if p.kind == mqtt.DISCONNECT:
                self.assertEqual(p.reason, USE_ANOTHER_SERVER)
                self.assertIn(b"127.0.0.1:%d" % other.mqtt, p.body)
                return

    def test_an_evacuation_is_watched_and_stopped(self):
        b = self.nodes[1]
        name = "avocet2@127.0.0.1"
        stays = mqtt.Client(b.mqtt, "stays")
        self.assertIn("rate=", control(b, "evacuation", "start", name,
                                       "rate=fast", code=2))
        self.assertIn("no clients remain", control(
            self.nodes[2], "evacuation", "start", name, "rate=100"))
        with self.assertRaises((mqtt.Closed, OSError)):
            stays.ping()
        self.assertRegex(control(b, "evacuation", "status"),
                         name + " +prohibiting +100 +0 +")
        control(self.nodes[0], "evacuation", "stop", name)
        mqtt.Client(b.mqtt).ping()
        control(b, "evacuation", "stop", name, code=1)

    # ---- what is a call each
    def test_every_noun_has_a_table(self):
        a, b, _ = self.nodes
        there = mqtt.Client(b.mqtt, "looked-at", version=5, clean=False,
                            expiry=60)
        control(a, "traces", "start", "look", "clientid=looked-at")
        wait_until(lambda: "running" in control(a, "traces", "list"), 10,
                   "the trace")
        control(a, "--qos", "1", "clients", "subscribe", "looked-at", "seen/#")
        self.assertRegex(control(a, "topics", "list"), "seen/# ")
        wait_until(lambda: len(self.expect(200, a, "GET", "/trace")[0]
                               ["log_size"]) == 3, 10, "it is everywhere")
        control(a, "--retain", "--qos", "1", "publish", "seen/1", "x")
        self.assertEqual(there.message().topic, "seen/1")
        self.assertIn("seen/1", control(a, "retained", "show", "seen/1"))
        control(a, "retained", "delete", "seen/#")
        control(a, "retained", "show", "seen/1", code=1)
        wait_until(lambda: "broker->client PUBLISH" in control(
            b, "traces", "show", "look"), 10, "the trace's text")
        there.close()
        for _ in range(3):
            control(a, "--qos", "1", "publish", "seen/2", "x")
        self.assertEqual(control(b, "clients", "queue", "looked-at")
                         .count("seen/2"), 3)
        wait_until(lambda: "looked-at" in control(b, "slow"), 10, "it is slow")
        control(a, "traces", "stop", "look")
        control(a, "traces", "remove", "look")
        self.assertIn("api_secret", control(a, "keys", "add", "robot",
                                            "role=viewer"))
        self.assertRegex(control(a, "keys", "list"), "robot +viewer")
        control(a, "keys", "remove", "robot")
        self.assertIn("/api_key/robot", control(b, "audit"))
        self.assertRegex(control(b, "metrics"), "messages.received +[1-9]")

    def test_a_payload_may_be_any_bytes(self):
        reader = mqtt.Client(self.nodes[0].mqtt, "reads-bytes")
        reader.subscribe("bytes", qos=1)
        control(self.nodes[1], "--qos", "1", "publish", "bytes", b"\xe9t\xe9")
        self.assertEqual(reader.message().payload, b"\xe9t\xe9")

    # ---- the self-check
    def test_the_bench_carries_messages_or_fails(self):
        a, b, _ = self.nodes
        rows = json.loads(control(
            a, "--json", "bench", "127.0.0.1:%d" % a.mqtt,
            "127.0.0.1:%d" % b.mqtt))
        self.assertEqual([row["course"] for row in rows],
                         ["QoS 0", "QoS 1", "QoS 2", "QoS 1, stored"])
        for row in rows:
            self.assertGreater(row["messages"], 100)
            self.assertLessEqual(row["median_ms"], row["p99_ms"])
        wait_until(lambda: self.expect(
            200, a, "GET", "/clients?like_clientid=avocetctl")["data"] == [],
            5, "nothing is left behind")
        port, = free_ports(1)
        self.assertIn("cannot be reached", control(
            a, "bench", "127.0.0.1:%d" % port, code=1))


class BusyTest(unittest.TestCase):
    def test_a_policy_that_cannot_be_changed_is_not_replaced(self):
        node = WebServer(lambda request: (
            503 if request.method == "PATCH" else 200, {"message": "busy"}))
        self.addCleanup(node.stop)
        node.host, node.http = "127.0.0.1", node.port
        self.assertIn("busy", control(node, "groups", "set", "$share/g/t",
                                      "strategy=sticky", code=1))
        self.assertEqual({r.method for r in node.seen}, {"PATCH"})


class IncompleteTest(unittest.TestCase):
    def serve(self, answer):
        node = WebServer(answer)
        self.addCleanup(node.stop)
        node.host, node.http = "127.0.0.1", node.port
        return node

    def sends(self, data):
        def answer(request):
            request.wfile.write(data)
            raise ConnectionAbortedError
        return self.serve(answer)

    def test_an_answer_that_is_cut_off_is_none(self):
        head = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n"
        control(self.sends(head + b"[]"), "nodes")
        for body in (b"", b"["):
            self.assertIn("cut off",
                          control(self.sends(head + body), "nodes", code=3))

    def test_a_backup_that_is_cut_off_is_none(self):
        with Cluster(1) as c:
            file = pathlib.Path(c.dir, "backup")
            control(c.nodes[0], "backup", file)
            whole = file.read_bytes()
            for size in (0, len(whole) // 2, len(whole) - 1):
                node = self.sends(b"HTTP/1.0 200 OK\r\n\r\n" + whole[:size])
                self.assertIn("the backup is incomplete",
                              control(node, "backup", "--force", file, code=1))
                self.assertEqual(file.read_bytes(), whole)

    def test_an_evacuation_is_not_stopped_by_silence(self):
        for rows, told, code in (
                ([{"node": "n", "state": "prohibiting"}], "no clients remain", 0),
                ([], "was stopped", 1)):
            answers = [{}, {"evacuations": [], "unanswered": ["n"]},
                       {"evacuations": rows, "unanswered": ["other"]}]
            node = self.serve(lambda request: (200, answers.pop(0)))
            self.assertIn(told,
                          control(node, "evacuation", "start", "n", code=code))


class SecureTest(unittest.TestCase):
    def test_an_added_listener_has_the_certificate_too(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        first, second = free_ports(2)
        certificates = Certificates(cluster.dir)
        cluster.options += ["listener %d 127.0.0.1" % first] + \
            certificates.listener()
        node.write_config(cluster.nodes)
        with cluster:
            control(node, "listeners", "add", "ssl:more",
                    "127.0.0.1:%d" % second)
            control(node, "--cafile", certificates.path("ca.pem"), "bench",
                    "mqtts://localhost:%d" % second)
            self.assertIn("--cafile", control(
                node, "--cafile", certificates.path("stranger.pem"), "bench",
                "mqtts://localhost:%d" % second, code=1))

    def test_tls_that_the_file_has_no_longer_goes_on_without_its_files(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        gone, off, keyed = free_ports(3)
        certificates = Certificates(cluster.dir)
        trust = ["-CAfile", certificates.path("ca.pem")]
        keys = pathlib.Path(cluster.dir, "keys")
        keys.write_text("device:00\n")
        stays = ["psk_file %s" % keys, "listener %d 127.0.0.1" % off]
        certificates.openssl("genpkey", "-genparam", "-algorithm", "DH",
                             "-pkeyopt", "group:ffdhe2048",
                             "-out", certificates.path("dh.pem"))
        cluster.options = [
            *stays, *certificates.listener(),
            "listener %d 127.0.0.1" % gone, *certificates.listener(),
            "listener %d 127.0.0.1" % keyed, "psk_hint node",
            "dhparamfile " + certificates.path("dh.pem")]
        node.write_config(cluster.nodes)

        def shakes_hands(port, *words):
            return subprocess.run(
                ["openssl", "s_client", "-verify_return_error", "-connect",
                 "127.0.0.1:%d" % port, *words], input=b"",
                capture_output=True, timeout=30).returncode == 0

        with cluster:
            cluster.options = stays
            node.write_config(cluster.nodes)
            for name in ("server.pem", "server.key", "dh.pem"):
                os.remove(certificates.path(name))
            for n in (1, 2):
                keys.write_text("device:%02d\n" % n)
                node.process.send_signal(signal.SIGHUP)
                wait_until(lambda: node.log_count(
                    "configuration reloaded") == n, 10, "a reload")
                self.assertTrue(shakes_hands(gone, *trust))
                self.assertTrue(shakes_hands(off, *trust))
                for key in (n - 1, n):
                    self.assertEqual(shakes_hands(
                        keyed, "-psk_identity", "device", "-psk", "%02d" % key),
                        key == n)
            self.assertEqual(node.terminate(), 0)


class GuestsTest(unittest.TestCase):
    def test_what_comes_late_has_the_rights_that_its_client_had(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        guests, closed = free_ports(2)
        nothing = os.path.join(cluster.dir, "acl")
        open(nothing, "w").close()
        cluster.options += ["listener %d 127.0.0.1" % closed,
                            "acl_file " + nothing]
        node.write_config(cluster.nodes)
        with open(node.config) as f:
            text = f.read()
        with open(node.config, "w") as f:
            f.write("per_listener_settings true\n" + text)
        with cluster:
            control(node, "listeners", "add", "tcp:guests",
                    "127.0.0.1:%d" % guests)
            reader = mqtt.Client(node.mqtt, version=5)
            reader.subscribe("late/#")
            guest = mqtt.Client(guests, version=5, expiry=60, will={
                "topic": "late/will", "payload": "w", "delay": 1})
            guest.publish("$delayed/1/late/message", "m", 1)
            self.assertEqual(reader.message(5).topic, "late/message")
            guest.close()
            self.assertEqual(reader.message(5).topic, "late/will")


class CrowdedTest(unittest.TestCase):
    def test_clients_leave_descriptors_to_who_looks_after_the_node(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        command = node.command()
        node.command = lambda: ["prlimit", "--nofile=200:200"] + command
        with cluster:
            clients = [socket.create_connection(("127.0.0.1", node.mqtt))
                       for _ in range(300)]
            wait_until(lambda: "accepting pauses" in node.tail(), 10, "a crowd")
            control(node, "config", "set", "max_connections_per_address=50")
            node.process.send_signal(signal.SIGHUP)
            wait_until(lambda: "configuration reloaded" in node.tail(), 10,
                       "the file is read again")
            for c in clients:
                c.close()


class SixTest(unittest.TestCase):
    def test_a_node_may_have_an_address_of_ipv6(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        with open(node.config) as f:
            text = f.read()
        with open(node.config, "w") as f:
            f.write(text.replace(" 127.0.0.1:", " [::1]:")
                        .replace(" 127.0.0.1", " ::1"))
        node.host = "[::1]"
        with cluster:
            self.assertIn("running", control(node, "nodes"))
            self.assertIn("QoS 2", control(node, "bench"))


class StrangersTest(unittest.TestCase):
    def test_what_they_upload_is_bounded(self):
        """256 of them, 2 MB each, and no password."""
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            head = (b"POST /api/v5/publish HTTP/1.1\r\nHost: localhost\r\n"
                    b"Content-Type: application/json\r\n"
                    b"Content-Length: 2500000\r\n\r\n")
            before = node.rss_kb()
            strangers = []
            for _ in range(256):
                s = socket.create_connection(("127.0.0.1", node.http), 10)
                strangers.append(s)
                try:
                    s.sendall(head + bytes(2000000))
                except OSError:
                    pass  # it had to go
            shadow = 5 if is_sanitized() else 1  # ThreadSanitizer: 4 bytes each
            self.assertLess(node.rss_kb("VmHWM") - before, shadow * 120 << 10)
            status, answer = node.api(API + "/publish", "POST", {
                "topic": "a", "payload": "x" * 1900000})
            self.assertEqual(status, 202, answer)
            for s in strangers:
                s.close()


if __name__ == "__main__":
    unittest.main(verbosity=2)
