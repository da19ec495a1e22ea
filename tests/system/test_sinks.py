"""Sinks lose no message through outages, rejections, changes and failovers. The
destination is a local HTTP server."""
import collections
import json
import signal
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.parse

import mqtt
from api_case import ApiCase
from consumers import publish_all
from ctl import ctl
from harness import AVOCETD, Cluster, wait_until
from webserver import WebServer

PATIENCE_S = 60
SECRET = "open-sesame-4711"


class Service:
    """Responds with `status`, unless `statuses` has another one for the payload.
    While `gate` is clear, it accepts messages but does not respond."""

    def __init__(self, test):
        self.status = 200
        self.statuses = {}
        self.gate = threading.Event()
        self.gate.set()
        self.accepted = []  # envelopes
        self.ids = collections.defaultdict(set)  # of every attempt, by payload
        self.server = WebServer(self.answer)
        self.url = self.server.url("/in")
        test.addCleanup(self.server.stop)
        test.addCleanup(self.gate.set)

    def answer(self, request):
        envelope = json.loads(request.body)
        payload = envelope["payload"]
        self.ids[payload].add(envelope["id"])
        status = self.statuses.get(payload, self.status)
        if status == 200 and "Avocet-Test" not in request.headers:
            self.accepted.append(envelope)
        self.gate.wait(PATIENCE_S)
        return status, b""

    def payloads(self):
        return [envelope["payload"] for envelope in self.accepted]

    def wait_for(self, payloads):
        wait_until(lambda: set(payloads) <= set(self.payloads()), PATIENCE_S, "all messages")


def numbers(first, end):
    return [str(n) for n in range(first, end)]


def status_of(node, name):
    """Empty while no leader responds."""
    code, sink = node.api("/api/v5/sinks/" + name)
    return sink["status"] if code == 200 else {}


def wait_for_status(node, name, **expected):
    return wait_until(lambda: expected.items() <= (s := status_of(node, name)).items() and s,
                      PATIENCE_S, f"sink {name} has {expected}")


class SinkCase(ApiCase):
    """Each test has its own sink, topic and service."""

    def setUp(self):
        self.name = self.topic = self._testMethodName[5:45]
        self.path = "/sinks/" + self.name
        self.service = Service(self)

    def definition(self, **fields):
        return {"type": "http", "filter": self.topic + "/#", "url": self.service.url,
                "retry_max_ms": 200, "timeout_s": PATIENCE_S, **fields}

    def create(self, **fields):
        sink = self.call(200, "PUT", self.path, self.definition(**fields)).body
        self.group = "/shared_groups/" + urllib.parse.quote(sink["group"], safe="")
        self.addCleanup(lambda: self.node.api(self.prefix + self.path, "DELETE"))
        return sink

    def publish(self, payloads, level="a", qos=1):
        publish_all(self.node.mqtt, "", f"{self.topic}/{level}", payloads, qos)

    def wait_for(self, **expected):
        return wait_for_status(self.node, self.name, **expected)

    def letters(self):
        return self.get(self.group + "/dead_letters?payload=plain&limit=1000")["data"]


class DeliveryTest(SinkCase):
    """One node, so that no election can cause a duplicate."""
    # A sink is not subject to these. The small head sends backlogs to disk.
    options = ["shared_group $share ack_timeout_s=1 max_deliveries=1", "max_queue_head_messages 64"]

    def test_a_delayed_message_fires_into_it(self):
        self.create()
        self.call(200, "POST", "/publish",
                  {"topic": f"$delayed/1/{self.topic}/7/close", "payload": "time-out"})
        self.service.wait_for(["time-out"])
        self.assertEqual(self.service.accepted[0]["topic"], self.topic + "/7/close")

    def test_an_outage_only_grows_the_backlog(self):
        def alarms():
            return [a for a in self.get("/alarms")["data"]
                    if a["name"] == "sink_failing/" + self.name]

        self.service.status = 503
        self.create(ordered=True)
        self.publish(numbers(0, 300))
        alarm, = wait_until(alarms, PATIENCE_S, "the alarm")
        self.assertIn("503", alarm["message"])
        self.wait_for(state="retrying", backlog=300, dead_letters=0)
        metrics = self.get("/prometheus/stats")
        self.assertIn(f'avocet_sink_backlog{{sink="{self.name}"}} 300\n', metrics)
        self.assertIn(f'avocet_sink_failing{{sink="{self.name}"}} 1\n', metrics)

        self.service.status = 200
        self.wait_for(state="running", backlog=0, dead_letters=0)
        self.assertEqual(self.service.payloads(), numbers(0, 300))
        self.assertEqual({len(ids) for ids in self.service.ids.values()}, {1})
        wait_until(lambda: not alarms(), PATIENCE_S, "the alarm ends")

    def test_a_rejection_becomes_a_dead_letter(self):
        self.service.statuses = {"3": 400, "4": 422}
        self.create(ordered=True, paused=True)
        self.publish(numbers(0, 10))
        self.call(200, "POST", self.path + "/resume")  # they form one batch
        self.wait_for(backlog=0, delivered=8, rejected=2, dead_letters=2)
        self.assertEqual([(x["payload"], x["reason"], x["error"][-3:]) for x in self.letters()],
                         [("3", "rejected", "400"), ("4", "rejected", "422")])

        self.service.statuses = {}
        self.node.api(self.prefix + self.group + "/dead_letters/replay", "POST", {})
        self.wait_for(delivered=10, dead_letters=0)

    def test_a_failing_message_delays_only_its_topic(self):
        self.service.statuses = {"stuck": 500}
        self.create(ordered=True)
        self.publish(["stuck", "behind"], "a")
        self.publish(numbers(0, 20), "b")
        self.wait_for(delivered=20, backlog=2, state="retrying")
        self.assertEqual(self.service.payloads(), numbers(0, 20))
        self.call(204, "POST", self.group + "/drain")
        self.wait_for(backlog=0, state="running")

    def test_pause_and_a_change_keep_the_backlog(self):
        self.create()
        self.assertEqual(self.call(200, "POST", self.path + "/pause").body["status"]["state"],
                         "paused")
        self.publish(numbers(0, 100))
        other = Service(self)
        sink = self.call(200, "PUT", self.path, self.definition(url=other.url)).body
        self.assertEqual((sink["paused"], sink["status"]["backlog"]), (True, 100))
        self.call(200, "POST", self.path + "/resume")
        self.wait_for(backlog=0)
        self.assertCountEqual(other.payloads(), numbers(0, 100))
        self.assertEqual(self.service.payloads(), [])

    def test_the_policy_of_its_group_pauses_it_and_limits_its_rate(self):
        self.create()
        self.call(200, "PUT", self.group, {"declared": False, "rate_messages": 20, "paused": True})
        self.addCleanup(self.call, 204, "DELETE", self.group)
        self.publish(numbers(0, 23))
        time.sleep(0.3)
        self.wait_for(state="paused", backlog=23)
        self.assertEqual(self.service.payloads(), [])
        start = time.monotonic()
        self.call(200, "POST", self.group + "/resume")
        self.service.wait_for(numbers(0, 23))
        self.assertGreater(time.monotonic() - start, 0.99)  # three may go at once

    def test_a_deleted_message_is_not_written(self):
        self.service.status = 503
        self.create()
        self.publish(numbers(0, 3))
        self.wait_for(state="retrying", backlog=3)
        middle = self.get(self.group + "/messages")["data"][1]["msgid"]
        self.call(200, "DELETE", f"{self.group}/messages/{middle}")
        time.sleep(0.3)  # the current batch ends
        self.service.status = 200
        self.wait_for(backlog=0)
        self.assertCountEqual(self.service.payloads(), ["0", "2"])

    def test_an_unusable_file_is_an_outage(self):
        self.create(url="https://127.0.0.1:%d/" % self.service.server.port,
                    cafile=self.cluster.dir + "/missing.crt")
        self.publish(["x"])
        self.assertIn("cafile", self.wait_for(state="retrying", backlog=1)["last_error"])
        self.call(200, "PUT", self.path, self.definition())
        self.service.wait_for(["x"])

    def test_each_firing_of_a_repeating_message_has_its_own_id(self):
        self.create()
        self.call(200, "POST", "/publish", {
            "topic": f"$delayed/1ms;every=1;times=2/{self.topic}/a", "payload": "tick", "qos": 1})
        self.wait_for(delivered=2)
        self.assertEqual(len(self.service.ids["tick"]), 2)

    def test_a_change_interrupts_a_hanging_destination(self):
        self.service.gate.clear()
        self.create(timeout_s=300)
        self.publish(["x"])
        self.service.wait_for(["x"])
        other = Service(self)
        self.call(200, "PUT", self.path, self.definition(url=other.url))
        other.wait_for(["x"])
        self.assertEqual(other.ids, self.service.ids)

    def test_deleting_it_keeps_its_backlog_as_dead_letters(self):
        self.create(paused=True)
        self.publish(numbers(0, 200))
        self.call(204, "DELETE", self.path)
        self.call(404, "GET", self.path)
        wait_until(lambda: len(self.letters()) == 200, PATIENCE_S, "the dead letters")
        self.assertEqual({letter["reason"] for letter in self.letters()}, {"no_consumer"})

    def test_a_client_cannot_join_its_group(self):
        client = mqtt.Client(self.node.mqtt, "thief", version=5)
        self.assertEqual(list(client.subscribe(self.create()["group"], qos=1)), [0x87])
        self.publish(["x"])
        self.wait_for(delivered=1)
        client.disconnect()


class ClusterTest(SinkCase):
    node_count = 3

    def test_every_node_feeds_it_at_every_qos_and_shows_its_state(self):
        self.service.status = 503
        self.create()
        expected = []
        for node in self.nodes:
            for qos in range(3):
                payloads = [f"{node.number}-{qos}-{n}" for n in range(20)]
                publish_all(node.mqtt, "", self.topic + "/a", payloads, qos)
                expected += payloads
        for node in self.nodes:
            status = wait_for_status(node, self.name, state="retrying", backlog=len(expected))
            self.assertIn("503", status["last_error"])
        self.service.status = 200
        self.wait_for(backlog=0)
        self.assertEqual(set(self.service.payloads()), set(expected))
        self.assertEqual(len({e["id"] for e in self.service.accepted}), len(expected))

    def test_another_node_goes_on_after_kill_9(self):
        self.create(ordered=True, batch_size=20)
        self.publish(numbers(0, 50))
        self.wait_for(backlog=0)
        self.service.gate.clear()
        self.publish(numbers(50, 300))
        self.service.wait_for(["50"])  # written, but not confirmed
        before = self.wait_for(backlog=250)["node"]
        victim = next(n for n in self.nodes if before.startswith(f"avocet{n.number}@"))
        victim.kill()
        self.addCleanup(victim.wait_serving)
        self.addCleanup(victim.start)
        self.service.gate.set()

        self.node = next(n for n in self.nodes if n.alive())
        self.assertNotEqual(self.wait_for(backlog=0)["node"], before)
        self.assertEqual(list(dict.fromkeys(self.service.payloads())), numbers(0, 300))
        self.assertGreater(self.service.payloads().count("50"), 1)
        self.assertEqual({len(ids) for ids in self.service.ids.values()}, {1})


class ApiTest(SinkCase):
    def test_bad_definitions_are_refused_with_their_cause(self):
        for text, change in (
                ("unknown or not installed", {"type": "../http"}),
                ("type is required", {"type": 1}),
                ("filter must be", {"filter": "a/#/b"}), ("filter must be", {"filter": "$SYS/#"}),
                ("filter is required", {"filter": 5}), ("batch_size", {"batch_size": 4001}),
                ("retry_min_ms (300)", {"retry_min_ms": 300}), ("ordered", {"ordered": "yes"}),
                ("colour", {"colour": "red"}), ("NUL", {"url": "http://a/\0"}),
                ("renamed", {"name": "other"}), ("the limit is", {"url": "x" * 70000})):
            self.refused(text, "PUT", self.path, self.definition(**change))
        self.refused("invalid sink name", "PUT", "/sinks/a%2Fb", self.definition())
        for method, suffix in (("GET", ""), ("DELETE", ""), ("POST", "/pause"), ("POST", "/test")):
            self.refused("not found", method, self.path + suffix, status=404)
        self.create()
        self.refused("cannot change", "PUT", self.path, self.definition(filter="x"), status=409)

    def test_only_administrators_have_access(self):
        self.create()
        key = self.call(200, "POST", "/api_key", {"name": "viewer", "role": "viewer"}).body
        for method, path in (("GET", "/sinks"), ("GET", self.path), ("PUT", self.path),
                             ("DELETE", self.path), ("POST", self.path + "/pause"),
                             ("POST", self.path + "/resume"), ("POST", self.path + "/test")):
            self.call(403, method, path, user=(key["api_key"], key["api_secret"]))

    def test_secrets_are_never_shown_and_survive_a_round_trip(self):
        self.service.status = 503
        url = self.service.url.replace("//", f"//user:{SECRET}@") + "?key=" + SECRET
        created = self.create(url=url, hmac_secret=SECRET, headers={"X-Key": SECRET})
        shown = self.get(self.path)
        shown["headers"]["X-New"] = "new"
        self.call(200, "PUT", self.path, shown)
        self.refused("url", "PUT", self.path, {**shown, "url": shown["url"].replace("?", "/x?")})
        self.publish(["x"])
        self.wait_for(state="retrying")
        request = self.service.server.seen[-1]
        self.assertEqual((request.path, request.headers["X-Key"], request.headers["X-New"]),
                         ("/in?key=" + SECRET, SECRET, "new"))
        with open(self.node.log) as log:
            everything = [created, log.read(), self.call(200, "POST", self.path + "/test").body]
        everything += map(self.get, ("/sinks", "/audit", "/alarms", "/configs", "/shared_groups",
                                     "/prometheus/stats"))
        self.assertNotIn(SECRET, json.dumps(everything))

    def test_a_changed_destination_needs_the_secrets_again(self):
        other = Service(self)
        self.create(headers={"X-Key": SECRET})
        shown = self.get(self.path)
        for field, change in (("url", {"url": other.url}),
                              ("url", {"url": self.service.url + "/other"}),
                              ("proxy", {"proxy": other.server.url("")}),
                              ("headers.host", {"headers": {**shown["headers"], "HOST": "x"}})):
            for method, path in (("POST", self.path + "/test"), ("PUT", self.path)):
                self.refused(f"{field} has changed", method, path, {**shown, **change})
        self.assertIn("headers.X-Key",
                      ctl(self.node, "sinks", "set", self.name, "url=" + other.url, code=1).stderr)
        self.assertEqual(other.server.seen + self.service.server.seen, [])
        self.call(200, "POST", self.path + "/test", {**shown, "timeout_s": 5})
        self.assertEqual(self.service.server.seen[-1].headers["X-Key"], SECRET)
        self.call(200, "PUT", self.path, {**shown, "url": other.url, "headers": {"X-Key": "new"}})

    def test_every_type_of_sink_binds_its_secret_to_its_destination(self):
        postgresql = {"type": "postgresql", "connection": "host=/nonexistent/a", "password": SECRET}
        kafka = {"type": "kafka", "bootstrap_servers": f"127.0.0.1:{self.service.server.port}",
                 "topic": "t", "tls": True, "sasl_mechanism": "SCRAM-SHA-256", "username": "u",
                 "password": SECRET}
        http = {"type": "http", "url": f"https://127.0.0.1:{self.service.server.port}/?{SECRET}"}
        for stored, field, value in ((postgresql, "connection", "host=/nonexistent/b"),
                                     (kafka, "bootstrap_servers", "127.0.0.1:1"),
                                     (kafka, "tls", False), (kafka, "sasl_mechanism", "PLAIN"),
                                     (kafka, "cafile", "/nonexistent/ca.pem"),
                                     (http, "cafile", "/nonexistent/ca.pem")):
            shown = self.call(200, "PUT", self.path,
                              {**stored, "filter": self.topic, "paused": True}).body
            self.refused(f"{field} has changed", "PUT", self.path, {**shown, field: value})
            self.call(200, "PUT", self.path, {**shown, "timeout_s": 5})
        self.call(204, "DELETE", self.path)

    def test_a_test_call_stores_nothing(self):
        self.assertTrue(self.call(200, "POST", self.path + "/test", self.definition()).body["ok"])
        self.call(404, "GET", self.path)
        self.service.status = 401
        self.create()
        result = self.call(200, "POST", self.path + "/test").body
        self.assertFalse(result["ok"])
        self.assertIn("401", result["error"])

    def test_avocetctl(self):
        def sinks(verb, *words, **options):
            return ctl(self.node, "sinks", verb, self.name, *words, **options)

        sinks("set", "type=http", f"filter={self.topic}/#", "url=" + self.service.url,
              "headers.X-Key=@-", "headers.X-Old=1", stdin=SECRET + "\n")
        refusal = sinks("set", "hmac_secret=" + SECRET, code=2).stderr
        self.assertIn("hmac_secret=@FILE", refusal)
        sinks("pause")
        sinks("set", "batch_size=7", "headers.X-Old=")
        shown = sinks("show").stdout
        self.assertRegex(shown, r"batch_size +7\n")
        self.assertNotIn(SECRET, shown + refusal)
        self.assertRegex(ctl(self.node, "sinks", "list").stdout, self.name + r" +http .* paused +0")
        sinks("resume")
        sinks("test")
        headers = self.service.server.seen[-1].headers
        self.assertEqual((headers["X-Key"], headers["X-Old"]), (SECRET, None))
        self.service.status = 404
        self.assertIn("404", sinks("test", code=1).stderr)
        sinks("delete")
        sinks("show", code=1)


class FileTest(unittest.TestCase):
    @staticmethod
    def lines(url):
        return ["sink orders", "sink_opt_type http", "sink_opt_filter orders/#",
                "sink_opt_url " + url, "sink_opt_retry_max_ms 200"]

    def test_the_file_defines_a_sink_until_the_api_changes_it(self):
        def reload(url):
            cluster.options = self.lines(url)
            node.write_config(cluster.nodes)
            node.process.send_signal(signal.SIGHUP)

        first, second = Service(self), Service(self)
        first.status = 503
        with Cluster(options=self.lines(first.url)) as cluster:
            node, = cluster.nodes
            wait_for_status(node, "orders", state="running")
            publish_all(node.mqtt, "", "orders/1", ["x"])
            wait_for_status(node, "orders", state="retrying")
            node.kill()
            node.start()
            node.wait_serving()
            wait_for_status(node, "orders", state="retrying", backlog=1)
            reload(second.url)
            second.wait_for(["x"])
            self.assertEqual(second.ids, first.ids)

            ctl(node, "sinks", "set", "orders", "ordered=true")
            reload(first.url)
            wait_until(lambda: "set through the HTTP API" in node.tail(), PATIENCE_S, "a warning")
            self.assertEqual(node.api("/api/v5/sinks/orders?url_paths=true")[1]["url"], second.url)

            second.gate.clear()
            publish_all(node.mqtt, "", "orders/1", ["y"])
            second.wait_for(["y"])
            self.assertEqual(node.terminate(), 0, "a hanging destination delays no shutdown")

    def test_mistakes_are_reported(self):
        valid = self.lines("http://127.0.0.1/")
        for text, lines in (("must follow a sink line", valid[1:]),
                            ("already defined", valid + valid), ("already set", valid + valid[-1:]),
                            ("sink orders (line 1): url", valid[:3]),
                            ("sink_opt_ordered must be true", valid + ["sink_opt_ordered 2"])):
            with tempfile.NamedTemporaryFile("w", suffix=".conf") as file:
                print(*lines, sep="\n", file=file, flush=True)
                done = subprocess.run([AVOCETD, "--test-config", "--config", file.name],
                                      capture_output=True, text=True, timeout=PATIENCE_S)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(text, done.stderr)


if __name__ == "__main__":
    unittest.main()
