"""A message keeps its id, time and publisher on every path to a sink."""
import collections
import json
import os
import random
import shutil
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
from databases import InfluxDb
from driver import PATIENCE_S
from ctl import ctl
from harness import wait_until
from test_templates import NodeCase, example
import tier
from testlib.http_service import Service
from testlib.kafka import MockKafka
from testlib.postgres import PASSWORD, Postgres

KEPT = ("original_id", "published_at", "published_ns", "clientid", "username")


class IdentityCase(NodeCase):
    def status(self, sink):
        return self.call("GET", "/sinks/" + sink)["status"]

    def expect(self, sink, **status):
        wait_until(lambda: status.items() <= self.status(sink).items(), PATIENCE_S,
                   f"{sink} has {status}")

    def group(self, sink):
        return "/shared_groups/" + urllib.parse.quote(self.call("GET", "/sinks/" + sink)["group"],
                                                      safe="")

    def create_stream(self):
        ctl(self.node, "streams", "create", "all", "sensors/#", "max_bytes=1MiB")

    def rewind(self, sink):
        self.call("POST", self.group(sink) + "/seek", {"offset": "earliest"}, 204)

    def replay(self, sink):
        self.call("POST", self.group(sink) + "/dead_letters/replay", {})


class PathsTest(IdentityCase):
    def setUp(self):
        self.start(options=["max_queue_head_messages 8"])
        self.service = self.enterContext(Service())

    def create(self, sink, topics="sensors/#"):
        self.call("PUT", "/sinks/" + sink, {
            "type": "http", "filter": topics, "url": f"{self.service.url}/{sink}",
            "retry_min_ms": 1, "retry_max_ms": 10,
            "body": {name: "${%s}" % name for name in ("id", "payload", *KEPT)}})

    def received(self):
        return [json.loads(request.body) for request in self.service.requests]

    def restart(self):
        self.node.kill()
        self.node.start()
        self.node.wait_serving()

    def publish(self, chance, payload):
        prefix = chance.choice(["", "", "$delayed/5ms/", f"$delayed/5ms;id={payload}/", "will"])
        will = dict(topic="sensors/w", payload=payload, qos=1) if prefix == "will" else None
        client = self.connect(payload, username="u", will=will)
        if will is None:
            client.publish(prefix + "sensors/a", payload, chance.randrange(3))
        client.close()

    def test_random_retries_replays_rewinds_and_restarts(self):
        chance, statuses = random.Random(tier.SEED), random.Random(tier.SEED)
        self.service.answer = lambda request: statuses.choice([200, 400, 400, 500, 429])
        self.create_stream()
        self.create("direct")
        self.create("reader", "$stream/all")
        steps = [lambda: self.rewind("reader"), lambda: self.replay("reader"),
                 lambda: self.replay("direct")] * (10 if tier.DEEP else 2) + [self.restart]
        chance.shuffle(steps)
        payloads = set()
        for step in steps:
            for _ in range(4):
                payloads.add(payload := f"m{len(payloads)}")
                self.publish(chance, payload)
            wait_until(lambda: payloads == {item["payload"] for item in self.received()},
                       PATIENCE_S, "an attempt at each")
            step()
        self.service.answer = lambda request: 200
        for sink in "direct", "reader":
            self.expect(sink, backlog=0)
            self.replay(sink)
            self.expect(sink, backlog=0, dead_letters=0)

        identities = collections.defaultdict(set)
        for item in self.received():
            identities[item["payload"]].add(tuple(item[name] for name in KEPT))
            self.assertEqual((item["clientid"], item["username"]), (item["payload"], "u"))
        self.assertEqual([found for found in identities.values() if len(found) != 1], [])
        originals = {item["original_id"] for item in self.received()}
        self.assertEqual(len(originals), len(payloads))
        self.assertLess(originals, {item["id"] for item in self.received()}, "replays add ids")

        self.service.requests.clear()
        self.rewind("reader")
        wait_until(lambda: len(self.received()) == len(payloads), PATIENCE_S, "the rewind")
        self.assertEqual({item["id"] for item in self.received()}, originals)

    def test_a_replay_restarts_the_age_and_the_history_links_both_ids(self):
        self.call("PUT", "/sinks/s", {"type": "http", "filter": "t", "url": self.service.url})
        self.call("PUT", self.group("s"), {"declared": False, "history": True})
        self.service.answer = lambda request: 400
        self.connect("c").publish("$delayed/5ms;id=order/t", "x", 1)
        self.expect("s", dead_letters=1)
        self.call("PUT", self.group("s"), {"declared": False, "max_age_s": 2, "history": True})
        time.sleep(2)
        self.replay("s")
        self.expect("s", rejected=2)
        first, second = self.received()
        self.assertEqual(second, {**first, "id": second["id"], "original_id": first["id"]})
        self.assertEqual({r.headers["Avocet-Original-Id"] for r in self.service.requests},
                         {first["id"]})
        letter, = self.call("GET", self.letters_path())["data"]
        self.assertEqual(letter["publish_at"], first["published_at"])
        self.assertEqual(
            [(record["outcome"], record["msgid"], record.get("original_msgid"))
             for record in self.call("GET", "/history?msgid=" + first["id"])["data"]],
            [("fired", first["id"], None), ("dead_letter", first["id"], None),
             ("dead_letter", second["id"], first["id"])])

    def test_the_end_of_an_id_names_the_job_in_a_queue(self):
        self.create_stream()
        self.create("s")
        queue, reader = ("/shared_groups/" + urllib.parse.quote(group, safe="")
                         for group in ("$queue/sensors/#", "$queue/$stream/all"))
        for group in queue, reader:
            self.call("PUT", group, {"declared": True})
        client = self.connect("c")
        client.publish("sensors/a", "plain", 1)
        for number in range(20):  # the later ones wait on disk
            client.publish("$delayed/5ms/sensors/a", "x" * 50 * (number + 1), 1)
        self.expect("s", delivered=21)
        ends = {item["id"][16:].upper() for item in self.received()}
        for group in queue, reader:
            listed = [job["msgid"] for job in self.call("GET", group + "/messages")["data"]]
            self.assertLessEqual(set(listed), ends)
            for msgid in {*listed[:2], listed[-1]}:
                self.assertEqual(self.call("DELETE", f"{group}/messages/{msgid}")["deleted"], 1)
                self.call("DELETE", f"{group}/messages/{msgid}", status=404)
            whole, = {item["id"] for item in self.received()
                      if item["id"][16:].upper() == listed[2]}
            self.assertEqual(self.call("DELETE", f"{group}/messages/{whole}")["deleted"], 1)

    @tier.deep_only
    def test_a_firing_has_the_same_id_after_a_restore(self):
        def firings(count):
            wait_until(lambda: len(self.received()) == count, PATIENCE_S, "the firings")
            found = {(item["payload"], item["id"]) for item in self.received()}
            self.service.requests.clear()
            self.assertEqual(len(found), count)
            return found

        self.create("s")
        client = self.connect("c")
        client.publish("$delayed/5/sensors/a", "once", 1)
        client.publish("$delayed/5;every=1;times=2/sensors/a", "tick", 1)
        backup = os.path.join(self.cluster.dir, "backup")
        ctl(self.node, "backup", backup)
        before = firings(3)
        self.node.terminate()
        shutil.rmtree(os.path.join(self.node.dir, "data"))
        ctl(None, "restore", "--config", self.node.config, backup)
        self.cluster.start()
        self.node.unfreeze()
        # A schedule skips the times that it has missed, so its second firing is a new one.
        self.assertEqual(sorted(before & firings(3)), sorted(before)[:2])


@tier.deep_only
class DatabaseTest(IdentityCase):
    def disturb(self, definitions):
        """The messages of the sink "repaired" become dead letters, are replayed, and come again."""
        self.start()
        self.create_stream()
        repaired = {**definitions["repaired"], "filter": "$stream/all"}
        self.call("PUT", "/sinks/undisturbed", {**definitions["undisturbed"],
                                                "filter": "$stream/all"})
        refusing = self.enterContext(Service(lambda request: 400))
        self.call("PUT", "/sinks/repaired",
                  {"type": "http", "filter": "$stream/all", "url": refusing.url})
        client = self.connect("c")
        for number in range(50):
            client.publish("sensors/a/temperature", json.dumps({"c": number}), number % 2)
        self.expect("repaired", dead_letters=50)
        self.call("PUT", "/sinks/repaired", repaired)
        self.replay("repaired")
        self.expect("repaired", delivered=50)
        self.rewind("repaired")
        self.expect("repaired", delivered=100)
        self.expect("undisturbed", delivered=50)

    def test_influxdb(self):
        server = self.enterContext(InfluxDb())
        server.query("CREATE USER sink WITH PASSWORD 'secret' WITH ALL PRIVILEGES")
        server.query("CREATE DATABASE iot")
        recipe = json.loads(example("json", "influxdb:8086").replace(
            "influxdb:8086", f"{server.LOGIN}@{server.address}"))
        names = "undisturbed", "repaired"
        self.disturb({name: {**recipe, "body": recipe["body"].replace("temperature", name)}
                      for name in names})
        expected, found = ([(row["time"], row["celsius"])
                            for row in server.query("SELECT * FROM " + name)] for name in names)
        self.assertEqual((found, len(found)), (expected, 50))

    @unittest.skipIf(os.environ.get("AVOCET_NO_KAFKA"), "ThreadSanitizer crashes in librdkafka")
    def test_kafka(self):
        kafka = self.enterContext(MockKafka())
        names = "undisturbed", "repaired"
        for name in names:
            kafka.create_topic(name)
        self.disturb({name: {"type": "kafka", "bootstrap_servers": kafka.servers, "topic": name}
                      for name in names})

        def identities(topic, id_header):
            records = [dict(header.split("=") for header in line.split(","))
                       for line in kafka.consume(topic, "-f", "%h\n").decode().splitlines()]
            return {(record[id_header], record["avocet-published-at"])
                    for record in records if id_header in record}

        expected = identities("undisturbed", "avocet-message-id")
        self.assertEqual(len(expected), 50)
        self.assertEqual(identities("undisturbed", "avocet-original-id"), set())
        self.assertEqual(identities("repaired", "avocet-original-id"), expected)
        self.assertLess(expected, identities("repaired", "avocet-message-id"))

    def test_postgresql(self):
        server = self.enterContext(Postgres("fsync=off"))
        names = "undisturbed", "repaired"
        for name in names:
            server.sql(f"""CREATE TABLE {name} (id text PRIMARY KEY, topic text, payload bytea,
                qos smallint, retain boolean, published_at timestamptz, content_type text,
                user_properties jsonb)""")
        self.disturb({name: {"type": "postgresql", "connection": server.connection,
                             "password": PASSWORD, "table": name} for name in names})
        expected, found = (server.sql(f"SELECT * FROM {name} ORDER BY id") for name in names)
        self.assertEqual((found, len(found)), (expected, 50))


if __name__ == "__main__":
    unittest.main()
