"""Presence events in PostgreSQL, as the manual has it, and in Kafka."""
import json
import os
import pathlib
import re
import tempfile
import unittest

import system_modules  # noqa: F401
from driver import PATIENCE_S
from harness import Cluster, wait_until
import mqtt
import tier
from testlib.kafka import MockKafka
from testlib.postgres import PASSWORD, Postgres

MANUAL = (pathlib.Path(__file__).resolve().parents[2] / "docs/guides/presence.md").read_text()


def last_example(language):
    return re.findall(f"^```{language}\n(.*?)^```", MANUAL, re.M | re.S)[-1]


@tier.deep_only
class PresenceEventsTest(unittest.TestCase):
    def setUp(self):
        self.secrets = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node, = self.enterContext(Cluster(options=[f"sink_secrets_dir {self.secrets}"])).nodes

    def deliver_three_events(self, **definition):
        status, answer = self.node.api("/api/v5/sinks/s", "PUT", definition, timeout=PATIENCE_S)
        self.assertEqual(status, 200, answer)
        mqtt.Client(self.node.mqtt, "gone").disconnect()
        self.addCleanup(mqtt.Client(self.node.mqtt, "here").close)
        wait_until(lambda: self.node.api("/api/v5/sinks/s")[1]["status"]["delivered"] == 3,
                   PATIENCE_S, "the events")

    def test_the_table_has_each_clients_state_with_a_password_from_a_file(self):
        server = self.enterContext(Postgres("fsync=off"))
        server.sql(last_example("sql"))
        (self.secrets / "db").write_text(PASSWORD + "\n")
        self.deliver_three_events(**{**json.loads(last_example("json")),
                                     "connection": server.connection,
                                     "secret_files": {"password": "db"}})
        self.assertEqual(server.sql("SELECT clientid, online FROM presence ORDER BY 1"),
                         ["gone|f", "here|t"])

    @unittest.skipIf(os.environ.get("AVOCET_NO_KAFKA"), "ThreadSanitizer crashes in librdkafka")
    def test_the_default_key_is_the_client_id(self):
        kafka = self.enterContext(MockKafka(brokers=3))
        kafka.create_topic("presence", partitions=3)
        self.deliver_three_events(type="kafka", filter="$events/#", topic="presence",
                                  bootstrap_servers=kafka.servers)
        lines = dict.fromkeys(kafka.consume("presence", "-f", "%k %s\n").decode().splitlines())
        self.assertEqual([json.loads(line[5:])["event"] for line in lines if line[:5] == "gone "],
                         ["client.connected", "client.disconnected"])


if __name__ == "__main__":
    unittest.main()
