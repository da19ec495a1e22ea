"""People and bans over the HTTP interface, on three nodes: what one of them is
told holds on all."""
import base64
import concurrent.futures
import datetime
import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
import unittest
import urllib.error
import urllib.parse
import urllib.request

import jsonschema

import system_modules  # noqa: F401
import mqtt
from certificates import Certificates
from harness import AVOCETD, Cluster, PASSWORD, free_ports, wait_until
from testlib.bridge_case import bridge, reload
from testlib.uplink import ScriptedBroker

BANNED = 0x8A
ADMINISTRATIVE_ACTION = 0x98
API = "/api/v5"


def call(node, method, path, body=None, token=None, headers=()):
    """With a Bearer token, or nothing."""
    request = urllib.request.Request(
        "http://127.0.0.1:%d%s%s" % (node.http, API, path), method=method,
        data=None if body is None else json.dumps(body).encode())
    request.add_header("Content-Type", "application/json")
    if token is not None:
        request.add_header("Authorization", "Bearer " + token)
    for name, value in headers:
        request.add_header(name, value)
    try:
        with urllib.request.urlopen(request, timeout=10) as reply:
            text = reply.read()
            return reply.status, json.loads(text) if text else None
    except urllib.error.HTTPError as e:
        with e:
            text = e.read()
        is_json = e.headers["Content-Type"] == "application/json"
        return e.code, json.loads(text) if is_json else text


class AdminTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, options=["max_queued_messages 40"])
        cls.cluster.__enter__()
        cls.nodes = cls.cluster.nodes
        # Too many for who is away: an alarm, when somebody looks for one.
        away = mqtt.Client(cls.nodes[0].mqtt, "full", version=5, clean=False,
                           expiry=600)
        away.subscribe("full", qos=1)
        away.disconnect()
        cls.nodes[0].wait_offline("full", 15)
        cls.nodes[0].api(API + "/publish/bulk", "POST", 50 * [{
            "topic": "full", "payload": "x", "qos": 1}])

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def expect(self, status, node, method, path, body=None, **options):
        got = node.api(API + path, method, body, **options)
        self.assertEqual(got[0], status, "%s %s: %r" % (method, path, got))
        return got[1]

    def login(self, node, name, password):
        status, body = call(node, "POST", "/login",
                            {"username": name, "password": password})
        self.assertEqual(status, 200, body)
        return body["token"]

    # ---- bans
    def ban(self, node, kind, who, **more):
        return self.expect(200, node, "POST", "/banned",
                           dict({"as": kind, "who": who}, **more))

    def refused(self, node, client_id, version=5, **options):
        c = mqtt.Client(node.mqtt, client_id, version=version, **options)
        if version == 5:
            return c.connack.reason == BANNED
        return c.connack.reason == 5

    def test_a_ban_ends_the_connection_and_keeps_out_everywhere(self):
        a, b, c = self.nodes
        there = mqtt.Client(c.mqtt, "bad-1", version=5)
        other = mqtt.Client(c.mqtt, "good-1", version=5)
        made = self.ban(a, "clientid", "bad-1", reason="test", by="me")
        self.assertEqual((made["as"], made["who"], made["reason"],
                          made["by"], made["until"]),
                         ("clientid", "bad-1", "test", "me", "infinity"))
        self.assertEqual(there.expect(mqtt.DISCONNECT).reason,
                         ADMINISTRATIVE_ACTION)
        other.ping()
        for node in self.nodes:
            wait_until(lambda: self.refused(node, "bad-1"), 5, "refused")
            self.assertTrue(self.refused(node, "bad-1", version=4))
        self.expect(400, b, "POST", "/banned",
                    {"as": "clientid", "who": "bad-1"})
        listed = self.expect(200, b, "GET", "/banned?clientid=bad-1")
        self.assertEqual(listed["data"], [made])
        self.expect(204, c, "DELETE", "/banned/clientid/bad-1")
        self.expect(404, c, "DELETE", "/banned/clientid/bad-1")
        for node in self.nodes:
            wait_until(lambda: not self.refused(node, "bad-1"), 5, "let in")

    def test_patterns_names_and_networks_find_who_is_there(self):
        a, b, c = self.nodes
        for kind, who, client in (
                ("clientid_re", r"^bot-\d+$", {"client_id": "bot-7"}),
                ("username", "eve", {"client_id": "x", "username": "eve"}),
                ("username_re", "^ev", {"client_id": "x", "username": "eve"}),
                ("peerhost", "127.0.0.1", {"client_id": "x"}),
                ("peerhost_net", "127.0.0.0/8", {"client_id": "x"})):
            with self.subTest(kind):
                there = mqtt.Client(b.mqtt, version=5, **client)
                self.ban(a, kind, who)
                self.assertEqual(there.expect(mqtt.DISCONNECT).reason,
                                 ADMINISTRATIVE_ACTION)
                wait_until(lambda: self.refused(b, **client), 5, "refused")
                self.expect(204, c, "DELETE", "/banned")
                wait_until(lambda: not self.refused(b, **client), 5, "let in")

    def test_a_ban_ends_by_itself(self):
        until = datetime.datetime.now(datetime.timezone.utc) + \
            datetime.timedelta(seconds=3)
        self.ban(self.nodes[0], "clientid", "late",
                 until=until.isoformat(timespec="milliseconds"))
        wait_until(lambda: self.refused(self.nodes[0], "late"), 2.8, "refused")
        wait_until(lambda: not self.refused(self.nodes[0], "late"), 10,
                   "over")
        self.assertGreaterEqual(datetime.datetime.now(datetime.timezone.utc),
                                until - datetime.timedelta(seconds=0.2))
        self.assertEqual(self.expect(200, self.nodes[1], "GET",
                                     "/banned?like_clientid=lat")["data"], [])

    def test_what_was_accepted_before_a_ban_is_delivered(self):
        a, b, _ = self.nodes
        reader = mqtt.Client(b.mqtt, "reader", version=5)
        reader.subscribe("last/#", qos=1)
        bad = mqtt.Client(a.mqtt, "bad-2", version=5, will={
            "topic": "last/will", "payload": b"gone", "qos": 1})
        bad.publish("$delayed/1/last/delayed", b"later", qos=1)
        self.ban(b, "clientid", "bad-2")
        got = {reader.message(timeout=10).topic for _ in range(2)}
        self.assertEqual(got, {"last/will", "last/delayed"})
        self.expect(204, a, "DELETE", "/banned/clientid/bad-2")

    def test_a_client_is_subscribed_by_the_administrator(self):
        a, b, c = self.nodes
        client = mqtt.Client(a.mqtt, "told", version=5)
        path = "/clients/told/"
        made = self.expect(200, b, "POST", path + "subscribe",
                           {"topic": "news/#", "qos": 1})
        self.assertEqual((made["topic"], made["clientid"], made["qos"]),
                         ("news/#", "told", 1))
        mqtt.Client(c.mqtt, "paper").publish("news/1", b"x", qos=1)
        self.assertEqual(client.message().topic, "news/1")
        self.expect(200, b, "POST", path + "subscribe/bulk",
                    [{"topic": "a"}, {"topic": "$share/g/b", "qos": 2}])
        self.assertEqual(len(self.expect(200, c, "GET",
                                         path + "subscriptions")), 3)
        for wrong in ({"topic": "a/#/b"}, {"topic": "a", "qos": 257},
                      {"topic": "a", "qos": "one"}, {"topic": "a", "rh": -256}):
            self.expect(400, b, "POST", path + "subscribe", wrong)
        self.expect(404, b, "POST", "/clients/none/subscribe", {"topic": "a"})
        self.expect(204, b, "POST", path + "unsubscribe", {"topic": "news/#"})
        self.expect(204, b, "POST", path + "unsubscribe/bulk",
                    [{"topic": "a"}, {"topic": "$share/g/b"}])
        self.assertEqual(self.expect(200, c, "GET", path + "subscriptions"),
                         [])

    # ---- users
    def test_a_user_and_its_tokens_hold_on_every_node(self):
        a, b, c = self.nodes
        self.expect(200, a, "POST", "/users", {
            "username": "ann", "password": "first secret", "role": "viewer"})
        token = self.login(b, "ann", "first secret")
        for node in self.nodes:
            self.assertEqual(call(node, "GET", "/nodes", token=token)[0], 200)
            self.assertEqual(call(node, "GET", "/users", token=token)[0], 403)
        other = self.login(c, "ann", "first secret")
        self.assertEqual(call(a, "POST", "/logout", {}, other)[0], 204)
        self.assertEqual(call(c, "GET", "/nodes", token=other)[0], 401)
        self.assertEqual(call(c, "POST", "/users/ann/change_pwd", {
            "old_pwd": "first secret", "new_pwd": "second secret"},
            token)[0], 204)
        for node in self.nodes:
            wait_until(lambda: call(node, "GET", "/nodes", token=token)[0] ==
                       401, 5, "the token is void")
            self.login(node, "ann", "second secret")
        self.expect(204, b, "DELETE", "/users/ann")
        wait_until(lambda: a.api(API + "/nodes", user=(
            "ann", "second secret"))[0] == 401, 5, "she is gone")

    def test_what_is_of_the_wrong_kind_is_not_passed_over(self):
        """A number for a text, say: the rest would be made without it."""
        node = self.nodes[0]
        for more in ({"role": ["viewer"]}, {"role": None},
                     {"expired_at": "tomorrow"}, {"expired_at": [1]}):
            self.expect(400, node, "POST", "/api_key",
                        dict({"name": "wrong"}, **more))
        key = self.expect(200, node, "POST", "/api_key", {
            "name": "short", "expired_at": 1767323045})
        self.assertEqual(key["expired_at"][:19], "2026-01-02T03:04:05")
        self.expect(200, node, "POST", "/users", {
            "username": "bea", "password": "first secret"})
        for more in ({"password": 1234567890}, {"role": 1}):
            self.expect(400, node, "PUT", "/users/bea", more)
        logins = "/authentication/password_based:built_in_database/users"
        self.expect(201, node, "POST", logins, {
            "user_id": "bea", "password": "x"})
        self.expect(400, node, "PUT", logins + "/bea", {"password": 123})
        for path in ("/api_key/short", "/users/bea", logins + "/bea"):
            self.expect(204, node, "DELETE", path)

    def test_a_name_that_is_badly_encoded_is_nobody_elses(self):
        path = "/authentication/password_based:built_in_database/users"
        self.expect(201, self.nodes[0], "POST", path, {
            "user_id": "jos", "password": "x"})
        token = base64.b64encode(b"admin:" + PASSWORD.encode())
        for node in self.nodes:  # followers pass it on
            with socket.create_connection(("127.0.0.1", node.http), 10) as s:
                s.sendall(b"DELETE " + (API + path).encode() +
                          b"/jos\xe9 HTTP/1.0\r\nAuthorization: Basic " +
                          token + b"\r\n\r\n")
                self.assertIn(b" 404 ", s.makefile("rb").readline())
        self.expect(204, self.nodes[0], "DELETE", path + "/jos")

    def test_wrong_passwords_cost_time_and_leave_a_trace(self):
        node = self.nodes[0]
        for _ in range(5):
            self.expect(401, node, "GET", "/nodes", user=("bob", "guess"))
        self.expect(403, node, "GET", "/nodes", user=("bob", "guess"))
        self.expect(200, node, "GET", "/nodes")
        log = pathlib.Path(node.log).read_text()
        self.assertIn('wrong password: GET /api/v5/nodes status=401 '
                      'user="bob" from=127.0.0.1', log)
        self.assertNotIn("guess", log)
        self.assertNotIn(PASSWORD, log)
        # Strangers cannot fill the log, nor push out what others did.
        self.assertEqual(call(node, "POST", "/users", {})[0], 401)
        self.assertNotIn("POST /api/v5/users status=401",
                         pathlib.Path(node.log).read_text())
        self.expect(404, node, "DELETE", "/clients/nobody")
        last = self.expect(200, self.nodes[1], "GET", "/audit")["data"]
        self.assertEqual((last[0]["source"], last[0]["http_method"],
                          last[0]["http_request"]["path"],
                          last[0]["http_status_code"]),
                         ("admin", "DELETE", "/api/v5/clients/nobody", 404))
        self.assertEqual([r["http_status_code"] for r in last
                          if r["source"] == "bob"], [401] * 5)


    def test_pages_and_names_of_strangers_are_refused(self):
        node = self.nodes[0]
        here = "127.0.0.1:%d" % node.http
        for status, name, value in (
                (401, "Origin", "http://" + here),
                (403, "Origin", "http://evil.example"),
                (403, "Host", "evil.example:%d" % node.http),
                (401, "Host", "localhost")):
            with self.subTest(name + ": " + value):
                self.assertEqual(call(node, "POST", "/clients/x/subscribe",
                                      headers=[(name, value)])[0], status)
        metrics = node.api("/api/v5/metrics")[1][0]
        self.assertGreaterEqual(metrics["admin.refused.origin"], 2)

    # ---- alarms
    def alarms(self, node, **query):
        return self.expect(200, node, "GET", "/alarms?" +
                           urllib.parse.urlencode(query))["data"]

    def test_a_node_that_is_gone_is_an_alarm_until_it_is_back(self):
        leader = self.cluster.leader()
        gone = self.cluster.followers()[0]
        name = "node_down/avocet%d@127.0.0.1" % gone.number
        reader = mqtt.Client(leader.mqtt, version=5)
        reader.subscribe("$SYS/brokers/+/alarms/+")

        def by_leader(**query):
            return [a for a in self.alarms(leader, **query)
                    if a["name"] == name and
                    a["node"] == "avocet%d@127.0.0.1" % leader.number]
        self.expect(200, leader, "GET", "/nodes")  # it knows their names
        self.assertEqual(by_leader(), [])
        gone.pause()
        try:
            alarm, = wait_until(by_leader, 15, "the alarm")
        finally:
            gone.resume()
        self.assertEqual(alarm["deactivate_at"], "infinity")
        self.assertIn('avocet_alarm{name="node_down"} 1',
                      self.expect(200, leader, "GET", "/prometheus/stats"))
        told = reader.message(timeout=5)
        while not json.loads(told.payload)["name"].startswith("node_down"):
            told = reader.message(timeout=5)
        self.assertTrue(told.topic.endswith("/alarms/activate"), told.topic)
        self.assertEqual(json.loads(told.payload)["name"], name)
        over, = wait_until(lambda: by_leader(activated="false"), 15, "the end")
        self.assertEqual(over["activate_at"], alarm["activate_at"])
        self.assertEqual(by_leader(), [])
        self.expect(204, gone, "DELETE", "/alarms")
        self.assertEqual(by_leader(activated="false"), [])

    # ---- Prometheus
    def test_latencies_are_histograms(self):
        node = self.nodes[0]
        reader = mqtt.Client(node.mqtt, "measured", expiry=60, version=5)
        reader.subscribe("measured", 1)
        before = self.count(node, "avocet_delivery_latency_seconds_count")
        mqtt.Client(node.mqtt, "measures").publish("measured", b"", 1)
        reader.expect(mqtt.PUBLISH)
        self.assertGreater(
            self.count(node, "avocet_delivery_latency_seconds_count"), before)
        commits = self.count(node, "avocet_commit_latency_seconds_count")
        self.assertGreater(commits, 0)
        self.assertEqual(
            self.count(node, 'avocet_commit_latency_seconds_bucket{le="+Inf"}'),
            commits)
        reader.disconnect()

    def test_metrics_have_the_names_of_emqx(self):
        def names(query):
            text = self.expect(200, self.nodes[0], "GET",
                               "/prometheus/stats" + query)
            return re.findall(r"^(?:# TYPE )?([a-z]+)_(\S+)", text, re.M)
        own, theirs = names(""), names("?names=emqx")
        self.assertEqual({prefix for prefix, _ in own}, {"avocet"})
        self.assertEqual({prefix for prefix, _ in theirs}, {"emqx"})
        self.assertEqual([n for _, n in own], [n for _, n in theirs])
        self.assertIn(("emqx", "messages_received"), theirs)

    def test_a_session_that_a_clean_start_ends_is_counted(self):
        def discarded():  # the leader counts
            return sum(self.count(n, "avocet_session_discarded")
                       for n in self.nodes)
        port = self.nodes[0].mqtt
        before = discarded()
        mqtt.Client(port, "anew", version=5, expiry=60).disconnect()
        self.assertEqual(discarded(), before)
        mqtt.Client(port, "anew", version=5).disconnect()
        self.assertEqual(discarded(), before + 1)

    def count(self, node, name):
        text = self.expect(200, node, "GET", "/prometheus/stats")
        return float(re.search("^%s (.*)$" % re.escape(name), text, re.M)[1])

    # ---- listeners
    def test_a_listener_refuses_and_accepts_again(self):
        node = self.nodes[1]
        listener, = self.expect(200, node, "GET", "/listeners")
        path = "/listeners/%s/" % listener["id"]
        there = mqtt.Client(node.mqtt, "stays", version=5)
        for _ in range(2):
            stopped = self.expect(200, node, "POST", path + "stop")
            self.assertFalse(stopped["status"]["running"])
            with self.assertRaises(ConnectionRefusedError):
                mqtt.Client(node.mqtt)
            there.ping()
            self.expect(200, node, "POST", path + "start")
            mqtt.Client(node.mqtt).ping()
        self.expect(200, node, "POST", path + "restart")
        mqtt.Client(node.mqtt).ping()
        self.assertEqual(self.expect(200, node, "GET", "/listeners")[0]
                         ["status"]["running"], True)
        self.expect(404, node, "POST", path + "burn")
        self.expect(404, node, "POST", "/listeners/tcp:none/stop")

    # ---- slow consumers
    def test_who_is_behind_is_found_from_any_node(self):
        a, b, c = self.nodes
        away = mqtt.Client(a.mqtt, "behind-away", version=5, clean=False,
                           expiry=600)
        away.subscribe("work/away", qos=1)
        away.disconnect()
        lazy = mqtt.Client(b.mqtt, "behind-lazy", version=5, receive_max=2)
        lazy.subscribe("work/lazy", qos=1)
        quick = mqtt.Client(b.mqtt, "quick", version=5)
        quick.subscribe("work/#", qos=1)
        self.expect(200, c, "POST", "/publish/bulk", [
            {"topic": "work/" + who, "payload": "x", "qos": 1}
            for who, n in (("away", 9), ("lazy", 5)) for _ in range(n)])
        for _ in range(14):
            self.assertIsNotNone(quick.message())

        def behind():
            rows = self.expect(200, c, "GET", "/slow_subscriptions")["data"]
            self.assertNotIn("quick", [r["clientid"] for r in rows])
            found = [r for r in rows if r["clientid"].startswith("behind-")]
            return found if len(found) > 1 else None
        first, second = wait_until(behind, 10, "two that are behind")
        self.assertEqual(
            (first["clientid"], first["node"], first["topic"],
             first["mqueue_len"] + first["inflight_cnt"]),
            ("behind-away", None, "work/away", 9))
        self.assertGreaterEqual(first["timespan"], 1000)
        self.assertEqual(
            (second["clientid"], second["node"], second["mqueue_len"],
             second["inflight_cnt"]),
            ("behind-lazy", "avocet2@127.0.0.1", 3, 2))
        shown = subprocess.run(
            [os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "--once",
             "--url", "http://127.0.0.1:%d" % a.http, "top"],
            env={"AVOCET_ADMIN_PASSWORD": PASSWORD}, capture_output=True,
            text=True, timeout=20, check=True).stdout
        self.assertRegex(shown, r"behind-away +")
        self.assertRegex(shown, r"avocet3@127.0.0.1 +running")

    # ---- traces
    def trace(self, name, **what):
        """Begins one and waits until all nodes have."""
        self.expect(200, self.nodes[2], "POST", "/trace",
                    dict({"name": name}, **what))
        wait_until(lambda: [len(t["log_size"]) for t in self.expect(
            200, self.nodes[0], "GET", "/trace") if t["name"] == name] == [3],
            10, "the trace on all nodes")

    def traced(self, name, *lines):
        """What node 2 wrote, asked of node 1, when these are in it."""
        def log():
            text = self.expect(200, self.nodes[0], "GET", "/trace/%s/download"
                               "?node=avocet2@127.0.0.1" % name)
            return text if all(line in text for line in lines) else None
        return wait_until(log, 10, lines)

    def test_a_client_and_a_topic_are_traced(self):
        a, b, _ = self.nodes
        there = mqtt.Client(b.mqtt, "there-before", version=5)
        there.subscribe("seen/#", qos=1)
        self.trace("one", type="clientid", clientid="suspect")
        self.trace("about", type="topic", topic="seen/+", payload_encode="text")
        self.expect(409, a, "POST", "/trace", {
            "name": "one", "type": "clientid", "clientid": "x"})
        self.expect(400, a, "POST", "/trace", {"name": "bad", "type": "topic"})
        suspect = mqtt.Client(b.mqtt, "suspect", version=5, username="u",
                              password="not to be seen")
        suspect.subscribe("large", qos=1)
        suspect.publish("seen/1", b"a secret", qos=1)
        mqtt.Client(a.mqtt, "sender").publish(
            "large", b"x" * 300000, qos=1)  # goes out in pieces
        suspect.message()
        suspect.ping()
        log = self.traced(
            "one", '"suspect"@127.0.0.1 client->broker CONNECT version=5',
            'broker->client CONNACK session_present=0 reason=0x00',
            'client->broker SUBSCRIBE id=1 filter="large" qos=1',
            'topic="seen/1" payload=(8 bytes)\n', "broker->client PUBACK",
            'broker->client PUBLISH qos=1', 'topic="large" payload=(300000 bytes)\n',
            "client->broker PINGREQ", "broker->client PINGRESP")
        self.assertNotIn("secret", log)
        self.assertNotIn("not to be seen", log)
        self.assertNotIn("there-before", log)
        about = self.traced("about", '"suspect"@127.0.0.1 client->broker PUBLISH',
                            'payload=(8 bytes)"a secret"')
        self.assertNotIn("large", about)
        part = self.expect(200, b, "GET", "/trace/one/log?bytes=24&position=0")
        self.assertEqual((part["items"], part["meta"]["hint"]),
                         (log[:24], "more"))
        stopped = self.expect(200, a, "PUT", "/trace/one/stop")
        self.assertEqual(stopped["status"], "stopped")
        self.expect(204, a, "DELETE", "/trace/one")
        self.expect(404, a, "DELETE", "/trace/one")
        self.expect(204, a, "DELETE", "/trace")
        self.assertEqual(self.expect(200, b, "GET", "/trace"), [])

    # ---- the description
    def populate(self):
        """Something of everything; what the paths' parameters stand for."""
        node = self.nodes[0]
        self.trace("key", type="clientid", clientid="here")
        mqtt.Client(node.mqtt, "here", version=5, username="u").disconnect()
        here = mqtt.Client(node.mqtt, "here", version=5, username="u",
                           clean=False, expiry=600, receive_max=1)
        here.subscribe("$share/workers/jobs", qos=1)
        here.subscribe("kept/1", qos=1)
        # More than a session's owner is handed at once (256): some wait, some are too many.
        self.expect(200, node, "POST", "/publish/bulk", 300 * [{
            "topic": "kept/1", "payload": "x", "qos": 1}])
        away = mqtt.Client(self.nodes[1].mqtt, "away", version=5, clean=False,
                           expiry=600)
        away.subscribe("t/#", qos=1)
        away.disconnect()
        self.expect(200, node, "POST", "/publish", {
            "topic": "kept/1", "payload": "x", "retain": True})
        delayed = self.expect(200, node, "POST", "/publish", {
            "topic": "$delayed/600;id=n;every=60/later", "payload": "x"})
        self.expect(200, node, "POST", "/api_key", {"name": "key"})
        self.expect(200, node, "PUT", "/tenants/key", {"keys": ["key"]})
        self.expect(200, node, "PUT", "/mqtt/delayed/names/key", {
            "topic": "later", "payload": "x", "delay_s": 600})
        self.expect(200, node, "PUT", "/sinks/key", {
            "type": "http", "filter": "unused", "url": "http://127.0.0.1/", "paused": True})
        self.addCleanup(self.expect, 204, node, "DELETE", "/sinks/key")
        self.expect(200, node, "POST", "/streams", {
            "name": "key", "topic_filter": "unused", "limits": {"max_shard_message_bytes": 4096}})
        self.addCleanup(self.expect, 204, node, "DELETE", "/stream/key")
        self.ban(node, "clientid", "nobody")
        authenticator = "password_based:built_in_database"
        self.expect(201, node, "POST", "/authentication/%s/users"
                    % authenticator, {"user_id": "key", "password": "x"})
        self.expect(204, node, "PUT", "/authorization/sources/"
                    "built_in_database/rules/users/key", {"rules": [
                        {"permission": "deny", "action": "all", "topic": "x"}]})
        wait_until(lambda: "messages_dropped" in [
            a["name"] for a in self.alarms(node)], 15, "an alarm")
        return here, {"node": "avocet1@127.0.0.1", "clientid": "here",
                      "msgid": delayed["id"], "topic": "kept/1",
                      "subscription": "$share/workers/jobs",
                      "username": "admin", "name": "key",
                      "id": authenticator, "user_id": "key", "kind": "users",
                      "option": "node_name", "listener": "tcp:default"}

    def populate_bridges(self, node):
        # It runs after the cleanups below. Later tests compare lists of metrics.
        self.addCleanup(wait_until, lambda: not any(
            "bridge_connected{" in self.expect(200, n, "GET", "/prometheus/stats")
            for n in self.nodes), 30, "the bridge is gone")
        remote, leader, options = ScriptedBroker(), self.cluster.leader(), self.cluster.options
        self.addCleanup(remote.close)
        self.addCleanup(reload, leader, options)
        reload(leader, options + bridge(remote.port, "topic unused in", "cleansession true",
                                        "notifications false"))
        wait_until(lambda: self.expect(200, node, "GET", "/bridges")["data"], 15, "the bridge")

    def populate_keys(self, node):
        """Returns the path of a list with one key."""
        group = "/shared_groups/%24queue%2Fturns"
        self.expect(200, node, "PUT", group, {"fair": True, "linger_s": 0})
        self.addCleanup(self.expect, 204, node, "DELETE", group)
        self.addCleanup(self.expect, 204, node, "POST", group + "/drain", {})
        self.expect(200, node, "POST", "/publish", {"topic": "turns", "payload": "x", "qos": 1})
        return group + "/keys"

    def populate_inflight(self, node):
        """Returns the path of a list with one held job."""
        group = "/shared_groups/%24queue%2Fheld"
        self.expect(200, node, "PUT", group, {"declared": True, "linger_s": 0})
        self.addCleanup(self.expect, 204, node, "DELETE", group)
        member = mqtt.Client(node.mqtt, "holder")
        self.addCleanup(member.disconnect)
        member.subscribe("$queue/held", 1)
        self.expect(200, node, "POST", "/publish", {"topic": "held", "payload": "x", "qos": 1})
        self.addCleanup(member.ack, mqtt.PUBACK, member.message(ack=False).id)
        return group + "/inflight"

    @staticmethod
    def close_objects(part):
        """A property that is not described is an error."""
        if isinstance(part, dict):
            if "properties" in part:
                part.setdefault("additionalProperties", False)
            for value in part.values():
                AdminTest.close_objects(value)
        elif isinstance(part, list):
            for value in part:
                AdminTest.close_objects(value)

    def test_answers_are_as_the_description_says(self):
        node = self.nodes[0]
        document = self.expect(200, node, "GET", "/openapi.json", user=("", ""))
        self.close_objects(document["components"])
        there, values = self.populate()
        count = 0
        for pattern, operations in document["paths"].items():
            if "get" not in operations or "{plugin}" in pattern:
                continue  # test_plugins.py has one
            path = pattern.format(**{name: urllib.parse.quote(value, safe="")
                                     for name, value in values.items()})
            if pattern.endswith(("}/messages", "dead_letters", "/unmatched", "/misaddressed")):
                continue  # test_admin_queues.py has data for these
            if pattern == "/bridges":
                self.populate_bridges(node)
            if pattern.endswith("/density"):
                path += "?due_from=%2B0&due_to=%2B3600"
            if pattern.endswith("}/job"):
                path += "?id=order-17"
            if pattern == "/shared_groups/{subscription}/keys":
                path = self.populate_keys(node)
            if pattern == "/shared_groups/{subscription}/inflight":
                path = self.populate_inflight(node)
            answer = self.expect(200, node, "GET", path)
            content = operations["get"]["responses"]["200"]["content"]
            with self.subTest(pattern):
                if "text/plain" in content:
                    self.assertIsInstance(answer, str)
                    continue
                schema = content["application/json"]["schema"]
                self.close_objects(schema)
                jsonschema.Draft202012Validator(
                    schema | {"components": document["components"]}).validate(answer)
                if isinstance(answer, dict) and "data" in answer:
                    self.assertTrue(answer["data"], "an empty list says little")
                count += 1
        self.assertGreater(count, 20)
        there.close()
        self.expect(204, node, "DELETE", "/trace")
        self.expect(204, node, "DELETE", "/banned")

    def test_the_page_to_try_calls_takes_nothing_from_elsewhere(self):
        base = "http://127.0.0.1:%d" % self.nodes[0].http
        with urllib.request.urlopen(base + "/api-docs", timeout=10) as page:
            text = page.read().decode()
            policy = page.headers["Content-Security-Policy"]
        self.assertIn("default-src 'none'", policy)
        self.assertNotIn("unsafe", policy)
        for source in re.findall(r'(?:src|href)="([^"]+)"', text):
            url = urllib.parse.urljoin(base + "/api-docs", source)
            self.assertTrue(url.startswith(base + "/"), source)
            with urllib.request.urlopen(url, timeout=10) as file:
                self.assertEqual(file.status, 200)


class BannedAddressTest(unittest.TestCase):
    def shakes_hands(self):
        context = ssl._create_unverified_context()
        with socket.create_connection(("127.0.0.1", self.port), 10) as raw:
            try:
                context.wrap_socket(raw).close()
                return True
            except OSError:
                return False

    def test_it_costs_no_handshake(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        self.port, = free_ports(1)
        cluster.options += ["listener %d 127.0.0.1" % self.port] + \
            Certificates(cluster.dir).listener()
        node.write_config(cluster.nodes)
        with cluster:
            wait_until(self.shakes_hands, 5, "TLS")
            path = API + "/banned"
            ban = {"as": "peerhost", "who": "127.0.0.1"}
            self.assertEqual(node.api(path, "POST", ban)[0], 200)
            self.assertFalse(self.shakes_hands())
            refused = mqtt.Client(node.mqtt, version=5).connack.reason
            self.assertEqual(refused, BANNED)
            self.assertEqual(node.api(path, "DELETE")[0], 204)
            self.assertTrue(self.shakes_hands())


class AloneTest(unittest.TestCase):
    """A node that came back with fewer workers, and without the others."""
    CLIENTS = 8

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, workers=4)
        cls.cluster.__enter__()
        cls.node = node = cls.cluster.nodes[0]
        clients = [mqtt.Client(node.mqtt, "c%d" % i, clean=i % 2 == 0)
                   for i in range(cls.CLIENTS)]
        node.wait_for_checkpoint()
        for n in cls.cluster.nodes:
            n.kill()
        for c in clients:
            c.close()
        cls.cluster.workers = 1
        node.write_config(cls.cluster.nodes)
        node.start()
        wait_until(cls.answers, 20, "it answers")

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    @classmethod
    def answers(cls):
        try:
            return cls.node.api(API + "/cluster")[0] == 200
        except OSError:
            return False

    def test_clients_of_workers_that_are_gone(self):
        for i in range(self.CLIENTS):
            path = API + "/clients/c%d" % i
            self.assertEqual(self.node.api(path)[0], 200)
            self.assertEqual(self.node.api(path + "/subscriptions")[0], 200)
            # It may be connected to another node by now, so 404 would be a guess.
            self.assertEqual(self.node.api(path + "/subscribe", "POST", {"topic": "a"})[0], 503)

    def test_what_waits_for_a_quorum_does_not_keep_the_operator_out(self):
        def publish(_):
            return self.node.api(API + "/publish", "POST",
                                 {"topic": "a", "payload": "x"})[0]
        with concurrent.futures.ThreadPoolExecutor(150) as many:
            self.assertEqual(set(many.map(publish, range(300))), {503})
        self.assertEqual(self.node.api(API + "/cluster")[0], 200)


class FirstPasswordTest(unittest.TestCase):
    def test_it_is_good_for_setting_another(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        node.env["AVOCET_ADMIN_PASSWORD"] = ""
        with cluster:
            path = pathlib.Path(node.dir) / "data/admin-password"
            first = ("admin", path.read_text().strip())
            change = API + "/users/admin/change_pwd"
            self.assertEqual(node.api(API + "/nodes", user=first)[0], 403)
            status, _ = node.api(change, "POST", {
                "old_pwd": first[1], "new_pwd": "my own secret"}, user=first)
            self.assertEqual(status, 204)
            self.assertEqual(node.api(API + "/nodes", user=first)[0], 401)
            mine = ("admin", "my own secret")
            self.assertEqual(node.api(API + "/nodes", user=mine)[0], 200)
            node.terminate()
            node.start()
            node.wait_serving()
            self.assertEqual(node.api(API + "/nodes", user=mine)[0], 200)
            self.assertEqual(node.api(API + "/nodes", user=first)[0], 401)


if __name__ == "__main__":
    unittest.main(verbosity=2)
