"""Each destination in a running node, and the examples of the manual."""
import json
import os
import pathlib
import re
import subprocess
import sys
import unittest

import system_modules  # noqa: F401
from driver import PATIENCE_S
from harness import Cluster, wait_until
from testlib.kafka import MockKafka
from testlib.postgres import PASSWORD, Postgres

ROOT = pathlib.Path(__file__).resolve().parents[2]
MANUAL = (ROOT / "docs/guides/sink-postgresql.md").read_text()


def example(language, containing):
    block, = [text for text in re.findall(f"^```{language}\n(.*?)^```", MANUAL, re.M | re.S)
              if containing in text]
    return block


class BrokerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node, = cls.enterClassContext(Cluster()).nodes

    def put(self, name, **definition):
        status, answer = self.node.api(f"/api/v5/sinks/{name}", "PUT",
                                       {"retry_max_ms": 200, **definition}, timeout=PATIENCE_S)
        self.assertEqual(status, 200, answer)

    def publish(self, topic, payload, *options):
        subprocess.run(["mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.node.mqtt), "-V", "5",
                        "-q", "1", "-t", topic, "-m", payload, *options],
                       check=True, timeout=PATIENCE_S)

    def wait_for(self, name, error="", **expected):
        def matches():
            status = self.node.api(f"/api/v5/sinks/{name}", timeout=PATIENCE_S)[1]["status"]
            return expected.items() <= status.items() and error in (status["last_error"] or "")
        wait_until(matches, PATIENCE_S, f"{name} has {expected} {error}")

    def assert_hidden(self, secret):
        shown = json.dumps([self.node.api("/api/v5/sinks"), self.node.api("/api/v5/audit")])
        self.assertNotIn(secret, shown + pathlib.Path(self.node.log).read_text())

    def test_http_example_accepts_only_the_right_signature(self):
        service = self.enterContext(subprocess.Popen(
            [sys.executable, ROOT / "deploy/examples/order_service.py"], text=True,
            stdout=subprocess.PIPE, env=dict(os.environ, HMAC_SECRET="right-key")))
        self.addCleanup(service.kill)
        port = service.stdout.readline().split()[-1]
        sink = dict(type="http", filter="orders/#", url=f"http://127.0.0.1:{port}/")
        self.put("orders", hmac_secret="wrong-key", **sink)
        self.publish("orders/7/close", "late")
        self.publish("orders/no number", "x")
        self.wait_for("orders", "status 401", backlog=2, dead_letters=0)
        self.put("orders", hmac_secret="right-key", **sink)
        self.wait_for("orders", backlog=0, dead_letters=1)
        self.assertEqual(service.stdout.readline(), "closed order 7: 'late'\n")
        self.assert_hidden("-key")

    def test_postgresql_examples(self):
        server = self.enterContext(Postgres("fsync=off"))
        login = dict(connection=server.connection, password=PASSWORD)
        self.put("readings", **{**json.loads(example("json", "INSERT")), **login})
        server.sql(example("sql", "avocet_messages"))
        self.put("all", type="postgresql", filter="sensors/#", table="avocet_messages", **login)
        self.publish("sensors/a/temperature", '{"celsius": 21.5}')
        self.publish("sensors/b/temperature", "not JSON")
        self.wait_for("readings", "42P01", backlog=2, dead_letters=0)
        server.sql(example("sql", "readings"))
        self.wait_for("readings", backlog=0, dead_letters=1)
        self.wait_for("all", backlog=0, dead_letters=0)
        self.assertEqual(server.sql("SELECT sensor, celsius, topic FROM readings r"
                                    " JOIN avocet_messages m ON r.id = m.id::uuid"),
                         ["a|21.5|sensors/a/temperature"])
        self.assert_hidden(PASSWORD)

    @unittest.skipIf(os.environ.get("AVOCET_NO_KAFKA"), "ThreadSanitizer crashes in librdkafka")
    def test_kafka(self):
        kafka = self.enterContext(MockKafka(brokers=3))
        kafka.create_topic("events.door", partitions=3)
        self.put("events", type="kafka", filter="events/#", bootstrap_servers=kafka.servers,
                 topic="${topic.1}.${topic.2}", key="${topic.3}", ordered=True)
        for payload in "abc":
            self.publish("events/door/7", payload, "-D", "publish", "user-property", "by", "me")
        self.wait_for("events", backlog=0, dead_letters=0)
        lines = kafka.consume("events.door", "-f", "%k %s %h\n").decode().splitlines()
        records = list(dict.fromkeys(lines))  # a time-out on a busy machine repeats some
        self.assertEqual([record[:3] for record in records], ["7 a", "7 b", "7 c"])
        self.assertRegex(records[0], "avocet-message-id=[0-9a-f]{32},.*,by=me$")


if __name__ == "__main__":
    unittest.main()
