"""Conditions and templates in a running node, and the recipes of their manual."""
import itertools
import json
import pathlib
import re
import unittest
import urllib.parse

import system_modules  # noqa: F401
from databases import ClickHouse, InfluxDb
from driver import DestinationCase, PATIENCE_S, message
from ctl import ctl
from harness import Cluster, wait_until
import mqtt
import tier
from testlib.http_service import Service

MANUAL = (pathlib.Path(__file__).resolve().parents[2] / "docs/guides/sink-templates.md").read_text()


def example(language, containing):
    block, = [text for text in re.findall(f"^```{language}\n(.*?)^```", MANUAL, re.M | re.S)
              if containing in text]
    return block


class NodeCase(unittest.TestCase):
    def start(self, count=1, options=()):
        self.cluster = self.enterContext(Cluster(count, options=list(options)))
        self.node = self.cluster.nodes[0]

    def call(self, method, path, body=None, status=200):
        found, answer = self.node.api("/api/v5" + path, method, body, timeout=PATIENCE_S)
        self.assertEqual(found, status, answer)
        return answer

    def connect(self, name, **options):
        client = mqtt.Client(self.node.mqtt, name, **options)
        self.addCleanup(client.close)
        return client

    def wait_for(self, **expected):
        def matches():
            status, sink = self.node.api("/api/v5/sinks/s", timeout=PATIENCE_S)
            return status == 200 and expected.items() <= sink["status"].items()
        wait_until(matches, PATIENCE_S, f"the sink has {expected}")

    def letters_path(self):
        group = self.call("GET", "/sinks/s")["group"]
        return f"/shared_groups/{urllib.parse.quote(group, safe='')}/dead_letters"

    def letter_errors(self):
        return [letter["error"] for letter in self.call("GET", self.letters_path())["data"]]


class NodeTest(NodeCase):
    def setUp(self):
        self.status = 200
        self.service = self.enterContext(Service(lambda request: self.status))

    def received(self):
        return [item for request in self.service.requests for item in json.loads(request.body)]

    def test_where_and_body_from_the_file_and_avocetctl(self):
        self.start(options=[
            "sink s", "sink_opt_type http", "sink_opt_filter t/#",
            "sink_opt_url " + self.service.url, "sink_opt_batch_format array",
            'sink_opt_where payload.c > 30, topic.2 != "a,b"',
            'sink_opt_body {"device": "$${clientid}", "c": "$${payload.c}"}'])
        self.wait_for(state="running")
        client = self.connect("sensor")
        for topic, payload in [("t/x", '{"c": 30}'), ("t/a,b", "not JSON"), ("t/x", "not JSON"),
                               ("t/x", "[" * 65), ("t/x", '{"c": 30.5}')]:
            client.publish(topic, payload, 1)
        self.wait_for(backlog=0, delivered=1, filtered=2, dead_letters=2, state="running")
        self.assertEqual(self.received(), [{"device": "sensor", "c": 30.5}])
        self.assertRegex("\n".join(self.letter_errors()), "not valid JSON.*\n.*too deep")
        self.assertIn('avocet_sink_filtered{sink="s"} 2\n', self.call("GET", "/prometheus/stats"))

        for option, error in [("where=qos > 0, payload.c >> 1", "where[1] is invalid at byte 11"),
                              ('body={"a": ["${nothing}"]}', "body.a[0] has an invalid")]:
            self.assertIn(error, ctl(self.node, "sinks", "set", "s", option, code=1).stderr)
        ctl(self.node, "sinks", "set", "s", "where=", 'body={"p": "${payload}"}', "escaping=json")
        ctl(self.node, "sinks", "test", "s")
        client.publish("t/x", "1", 1)
        self.wait_for(backlog=0, delivered=2)
        self.assertEqual(self.received()[1:], [{"p": "1"}])

    def test_a_filtered_message_ends_only_the_rejections_of_where(self):
        self.start()
        self.create_naming_sink(where=["payload.c > 30"])
        client = self.connect("c")
        self.status = 400
        for round_number, (payload, state) in enumerate(
                [("not JSON", "running"), ('{"c": 31}', "rejecting")], 1):
            for _ in range(3):
                client.publish("t/x", payload, 1)
            self.wait_for(dead_letters=3 * round_number, state="rejecting")
            client.publish("t/x", '{"c": 1}', 1)
            self.wait_for(filtered=round_number, state=state)

    def test_settings_that_deliver_nothing_or_lose_messages_get_a_warning(self):
        def warning(*options):
            return ctl(self.node, "sinks", "set", "s", *options).stderr

        self.start()
        self.assertIn("does not exist",
                      warning("type=http", "filter=$stream/late", "url=" + self.service.url))
        self.wait_for(state="retrying",
                      last_error="stream late does not exist; create it, or delete this sink")
        ctl(self.node, "streams", "create", "late", "t/#", "max_bytes=1MiB")
        self.wait_for(state="running")
        self.assertEqual(warning("paused=true", "where=qos > 0"), "")
        self.connect("c").publish("t/x", "1", 1)
        self.assertIn("backlog (1 messages)", warning("where=qos > 1"))
        self.assertRegex(ctl(self.node, "groups", "set", "$share/$sink.s/$stream/late",
                             "max_messages=5", "max_deliveries=3").stderr,
                         "max_messages has no effect.*\n.*max_deliveries has no effect")
        self.assertIn("${published_ns}",
                      warning("escaping=influxdb", "body=m v=${payload} ${published_ms}"))

    def test_a_payload_stays_text_in_a_spreadsheet(self):
        self.start()
        ctl(self.node, "sinks", "set", "s", "type=http", "filter=t/#", "url=" + self.service.url,
            "escaping=spreadsheet", "body=${topic},${payload}")
        self.connect("c").publish("t/x", "=1+1", 1)
        self.wait_for(delivered=1)
        self.assertEqual(self.service.requests[-1].body, b'"t/x","\'=1+1"')

    def test_a_spreadsheet_sink_of_the_file_waits_until_every_node_can_run_it(self):
        held = "cluster_feature_level 9"
        self.start(3, options=[
            "sink s", "sink_opt_type http", "sink_opt_filter t/#",
            "sink_opt_url " + self.service.url, "sink_opt_escaping spreadsheet",
            "sink_opt_body $${payload}", held])
        leader = self.cluster.leader()
        wait_until(lambda: leader.log_count("escaping=spreadsheet needs cluster feature level 10"),
                   PATIENCE_S, "the warning")
        self.call("GET", "/sinks/s", status=404)
        for node in self.cluster.nodes:
            self.assertEqual(node.terminate(), 0)
            config = pathlib.Path(node.config)
            config.write_text(config.read_text().replace(held, ""))
            node.start()
            node.wait_serving(PATIENCE_S)
        self.wait_for(state="running")

    def create_naming_sink(self, **settings):
        self.call("PUT", "/sinks/s", {
            "type": "http", "filter": "t/#", "url": self.service.url, "batch_format": "array",
            "body": {"by": ["${payload}", "${clientid}", "${username}"]}, **settings})

    def test_the_publisher_survives_the_disk_a_restart_and_a_replay(self):
        self.start(options=["max_queue_head_messages 2"])
        self.create_naming_sink(paused=True)
        subscriber = self.connect("subscriber", version=5)
        subscriber.subscribe("t/plain", 1)
        client = self.connect("c", username="u", will=dict(topic="t/will", payload="will"))
        client.publish("t/0", "qos 0", 0)
        client.publish("t/plain", "plain", 1)
        client.publish("$delayed/1/t/later", "later", 1)
        client.close()
        self.connect("x" * 1025, username="v").publish("t/long", "long", 1, retain=True)
        self.call("POST", "/publish", {"topic": "t/api", "payload": "api", "qos": 1})
        self.assertEqual(subscriber.message().payload, b"plain")
        self.wait_for(backlog=6)
        self.node.kill()
        self.node.start()
        self.node.wait_serving()

        self.status = 400
        self.call("POST", "/sinks/s/resume")
        self.wait_for(dead_letters=6)
        self.status = 200
        self.service.requests.clear()
        self.call("POST", self.letters_path() + "/replay", {})
        self.wait_for(dead_letters=0, backlog=0)
        self.assertCountEqual([item["by"] for item in self.received()], [
            *([payload, "c", "u"] for payload in ("qos 0", "plain", "later", "will")),
            ["long", None, "v"], ["api", None, None]])

    @tier.deep_only
    def test_the_next_leader_knows_the_publisher_and_filters(self):
        self.start(3)
        self.create_naming_sink(paused=True, where=["payload >= 1000"])
        client = self.connect("c", username="u")
        for number in range(1500):
            client.publish("t/n", str(number), 1)
        self.cluster.leader().kill()
        self.node = next(node for node in self.cluster.nodes if node.alive())
        wait_until(lambda: self.node.api("/api/v5/sinks/s/resume", "POST")[0] == 200, PATIENCE_S,
                   "a new leader")
        self.wait_for(backlog=0, filtered=1000)
        self.assertEqual({tuple(item["by"]) for item in self.received()},
                         {(number, "c", "u") for number in range(1000, 1500)})


class RecipeCase(NodeCase):
    def follow_recipe(self, server, host):
        recipe = json.loads(example("json", host))
        recipe["url"] = recipe["url"].replace(host, f"{server.LOGIN}@{server.address}")
        self.start()
        self.call("PUT", "/sinks/s", {**recipe, "paused": True, "retry_max_ms": 100})
        wrong = {**recipe, "url": recipe["url"].replace("secret", "wrong")}
        self.assertFalse(self.call("POST", "/sinks/s/test", wrong)["ok"])
        self.assertFalse(self.call("POST", "/sinks/s/test")["ok"], "it has no table yet")

    def publish(self, readings):
        self.assertIsNone(self.call("POST", "/sinks/s/test")["error"])
        client = self.connect("c")
        for sensor, payload in readings:
            client.publish(f"sensors/{sensor}/temperature", payload, 1)
        self.call("POST", "/sinks/s/resume")


class InfluxDbTest(RecipeCase, DestinationCase):
    kind = "http"

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(InfluxDb())
        cls.server.query("CREATE USER sink WITH PASSWORD 'secret' WITH ALL PRIVILEGES")

    def tearDown(self):
        self.server.query("DROP DATABASE iot")

    def test_recipe(self):
        self.follow_recipe(self.server, "influxdb:8086")
        self.server.query("CREATE DATABASE iot")
        self.publish([("a b,c=d", '{"c": 21.5}'), ("type", '{"c": true}'),
                      ("text", '{"c": "1,x=2"}'), ("e", '{"c": -1e-2}')])
        self.wait_for(backlog=0, delivered=2, dead_letters=2)
        self.assertCountEqual(
            [(row["sensor"], row["celsius"]) for row in self.server.query("SELECT * FROM /./")],
            [("a b,c=d", 21.5), ("e", -0.01)])

    @tier.deep_only
    def test_a_burst_overwrites_no_point(self):
        self.follow_recipe(self.server, "influxdb:8086")
        self.server.query("CREATE DATABASE iot")
        client = self.connect("c")
        for number in range(200):
            client.publish("sensors/a/temperature", json.dumps({"c": number}), 0)
        self.call("POST", "/sinks/s/resume")
        self.wait_for(backlog=0, delivered=200)
        self.assertCountEqual([row["celsius"] for row in self.server.query("SELECT * FROM /./")],
                              range(200))

    def test_no_text_changes_a_line(self):
        self.server.query("CREATE DATABASE iot")
        sink = self.open(
            url=f"http://{self.server.LOGIN}@{self.server.address}/write?db=iot&precision=ms",
            body='${payload.m},t=${payload.t},z=1 '
                 '${payload.k}="${payload.s}",n=${payload.n}i ${id}',
            escaping="influxdb", batch_format="lines", reject_statuses=[])
        letters = ["a", "é", " ", ",", "=", '"', "\\", "\n", "#"]
        texts = ["".join(text) for size in (1, 2, 3 if tier.DEEP else 0)
                 for text in itertools.product(letters, repeat=size)]
        points = [{"m": "m", "t": "t", "k": "k", "s": "s", "n": 2 ** 63 - 1, place: text}
                  for place in "mtks" for text in texts]
        outcomes = sink.deliver([message(n, json.dumps(point))
                                 for n, point in enumerate(points)]).outcomes
        self.assertEqual(set(outcomes), set("DX"), "InfluxDB refuses no line")
        self.assertEqual(set(outcomes[-len(texts):]), {"D"}, "a string can hold any text")
        stored = [{name: value for name, value in row.items() if value is not None}
                  for row in self.server.query("SELECT * FROM /.*/")]
        self.assertEqual(sorted(stored, key=lambda row: row["time"]), [
            {"time": n, "measurement": p["m"], "t": p["t"], "z": "1", "n": p["n"],
             p["k"]: p["s"].replace("\n", "\\n")}
            for n, p in enumerate(points) if outcomes[n] == "D"])


@tier.deep_only
@unittest.skipUnless(ClickHouse.find(), "ClickHouse is not installed; Debian 13 has no package")
class ClickHouseTest(RecipeCase):
    def test_recipe(self):
        server = self.enterContext(ClickHouse())
        self.follow_recipe(server, "clickhouse:8123")
        server.query(example("sql", "readings"))
        self.publish([('a"b', '{"c": 21.5}'), ("none", "{}"), ("type", '{"c": [1]}'),
                      ("d", '{"c": 123456789.125}')])
        self.wait_for(delivered=2, filtered=1)
        self.assertEqual(server.query("SELECT sensor, celsius FROM readings FINAL ORDER BY sensor"),
                         ['a"b\t21.5', "d\t123456789.125"])
        client = self.connect("c")
        wait_until(lambda: client.publish("sensors/e/temperature", '{"c": 1}', 1)
                   and self.letter_errors(), PATIENCE_S, "a dead letter")
        self.assertIn("Cannot parse input", self.letter_errors()[0])


if __name__ == "__main__":
    unittest.main()
