"""The Kafka sink of three nodes against a real Kafka broker, which kcat reads."""
import collections
import json
import pathlib
import signal
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from ctl import ctl
from testlib import jvm
from testlib.stored_state import call

PATIENCE_S = 180
PASSWORD = "only-for-this-test"


class Kafka:
    """One process is broker and controller. Its second listener requires SASL."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.plain, self.sasl, controller = (f"127.0.0.1:{port}" for port in harness.free_ports(3))
        self.java = ["java", *jvm.SHORT_LIVED, "-Xmx512m", "-cp",
                     jvm.dependencies(jvm.ROOT / "tests/stacks/kafka_broker/pom.xml")]
        (self.folder / "kafka.properties").write_text(f"""
            node.id=1
            process.roles=broker,controller
            controller.quorum.voters=1@{controller}
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://{self.plain},LOGIN://{self.sasl},CONTROLLER://{controller}
            listener.security.protocol.map=\
                PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
            sasl.enabled.mechanisms=PLAIN
            listener.name.login.plain.sasl.jaas.config=\
                org.apache.kafka.common.security.plain.PlainLoginModule required \
                user_avocet="{PASSWORD}";
            log.dirs={folder}/data
            num.partitions=3
            message.max.bytes=100000
            """)
        jvm.run(*self.java, "kafka.tools.StorageTool", "format", "--config", "kafka.properties",
                "--cluster-id", "YXZvY2V0LXRlc3Qta2FmaQ", cwd=folder)

    def start(self):
        def has_started():
            assert self.process.poll() is None, log.read_text()[-3000:]
            return "Kafka Server started" in log.read_text()

        log = self.folder / "log"
        with open(log, "w") as file:
            self.process = subprocess.Popen(
                [*self.java, "kafka.Kafka", "kafka.properties"],
                cwd=self.folder, stdout=file, stderr=file)
        harness.wait_until(has_started, PATIENCE_S, "Kafka starts")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def records(self, topic):
        """Each has its key, payload, partition and headers in one dict."""
        lines = jvm.run("kcat", "-b", self.plain, "-C", "-t", topic, "-e", "-q", "-J").splitlines()
        return [record | dict(zip(record["headers"][::2], record["headers"][1::2]))
                for record in map(json.loads, lines)]


@tier.deep_only
class KafkaTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.kafka = Kafka(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.addClassCleanup(cls.kafka.kill)
        cls.kafka.start()

    def setUp(self):
        self.cluster = self.enterContext(harness.Cluster(3))
        self.node = self.cluster.followers()[0]

    def sink(self, name, **settings):
        settings = {"type": "kafka", "filter": name + "/#", "topic": name,
                    "bootstrap_servers": self.kafka.plain, **settings}
        ctl(self.node, "sinks", "set", name, *map("=".join, settings.items()), stdin=PASSWORD)

    def publish(self, messages):
        sender = mqtt.Client(self.node.mqtt)
        for topic, payload in messages:
            sender.publish(topic, payload, qos=1)

    def stored(self, name):
        harness.wait_until(
            lambda: call(self.node, "GET", f"sinks/{name}")["status"]["backlog"] == 0,
            PATIENCE_S, "Kafka has confirmed everything")
        return self.kafka.records(name)

    def test_a_message_keeps_its_id_and_order_when_the_leader_and_kafka_are_killed(self):
        messages = [(f"orders/{number % 7}", str(number)) for number in range(600)]
        self.sink("orders", ordered="true")
        self.publish(messages[:200])
        self.stored("orders")
        # Kafka finds a batch in its socket after the sender's death, so that batch is repeated.
        self.kafka.process.send_signal(signal.SIGSTOP)
        self.publish(messages[200:400])
        self.cluster.leader().kill()
        self.kafka.process.send_signal(signal.SIGCONT)
        self.cluster.leader()
        self.stored("orders")
        self.kafka.kill()
        self.publish(messages[400:])
        self.kafka.start()
        records = self.stored("orders")
        self.assertGreater(len(records), len(messages), "no message was repeated")
        copies = collections.defaultdict(set)
        for record in records:
            self.assertRegex(record["avocet-message-id"], "^[0-9a-f]{32}$")
            copies[record["avocet-message-id"]].add(
                (record["key"], record["payload"], record["avocet-published-at"]))
        unique = [copy[:2] for same_id in copies.values() for copy in same_id]
        self.assertEqual(sorted(unique, key=lambda message: message[0]),
                         sorted(messages, key=lambda message: message[0]))

    def test_a_replayed_dead_letter_has_its_original_id(self):
        self.sink("large")
        self.sink("packed", filter="large/#", compression="gzip")  # which makes it fit
        self.publish([("large/1", "before"), ("large/1", "x" * 200_000), ("large/1", "after")])
        self.assertCountEqual([r["payload"] for r in self.stored("large")], ["before", "after"])
        original, = (r for r in self.stored("packed") if r["payload"].startswith("x"))
        self.sink("large", compression="gzip")
        ctl(self.node, "dead-letters", "replay", "$share/$sink.large/large/#", "--all")
        replayed, = harness.wait_until(lambda: self.stored("large")[2:], PATIENCE_S, "the replay")
        self.assertEqual(replayed["avocet-original-id"], original["avocet-message-id"])
        self.assertNotEqual(replayed["avocet-message-id"], original["avocet-message-id"])

    def test_each_firing_has_its_own_id(self):
        self.sink("ticks")
        self.publish([("ticks/1", "tick"), ("$delayed/1;every=1;times=3/ticks/1", "tick")])
        harness.wait_until(lambda: len(self.stored("ticks")) == 4, PATIENCE_S, "all firings")
        self.assertEqual(len({record["avocet-message-id"] for record in self.stored("ticks")}), 4)

    def test_a_login_and_each_compression(self):
        for name in "gzip", "snappy", "lz4", "zstd":
            self.sink(name, compression=name, bootstrap_servers=self.kafka.sasl,
                      sasl_mechanism="PLAIN", username="avocet", password="@-")
            self.publish([(name + "/1", "é" * 100_000)])  # it fits only if it is compressed
            self.assertEqual([r["payload"].count("é") for r in self.stored(name)], [100_000], name)


if __name__ == "__main__":
    unittest.main()
