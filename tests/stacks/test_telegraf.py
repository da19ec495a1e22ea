"""Telegraf with QoS 1 and a persistent session, which acknowledges after each flush."""
import contextlib
import itertools
import os
import pathlib
import socket
import subprocess
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from foreign_programs import telegraf
from harness import MOSQUITTO, Cluster, free_ports, wait_until

PATIENCE_S = 60
CONFIG = """
[agent]
interval = "{interval_s}s"
flush_interval = "{interval_s}s"
omit_hostname = true
[[inputs.mqtt_consumer]]
servers = ["tcp://127.0.0.1:{port}"]
topics = ["{subscription}"]
qos = 1
persistent_session = true
client_id = "{name}"
data_format = "influx"
[[outputs.file]]
files = ["{name}.out"]
"""


class Telegraf:
    """One process. Each has a topic of its own, which is its name."""

    def __init__(self, test, name, port, prefix="", interval_s=10):
        self.name, self.folder = name, pathlib.Path(test.cluster.dir)
        self.sent = 0
        config = self.folder / f"{name}.toml"
        config.write_text(CONFIG.format(name=name, port=port, subscription=prefix + name,
                                        interval_s=interval_s))
        (self.folder / f"{name}.out").touch()
        test.spawn([*telegraf(), "--debug", "--config", config], f"{name}.log")

    def log(self):
        return (self.folder / f"{self.name}.log").read_text()

    def flushes(self):
        return self.log().count("Buffer fullness")

    def written(self):
        lines = (self.folder / f"{self.name}.out").read_text().splitlines()
        return len({line.split()[1] for line in lines if line.count(" ") == 2})

    def send_reading(self, client, **options):
        self.sent += 1
        client.publish(self.name, f"sensor number={self.sent}i", 1, **options)


class TelegrafCase(unittest.TestCase):
    def spawn(self, command, log):
        with open(pathlib.Path(self.cluster.dir, log), "w") as out:
            process = self.enterContext(
                subprocess.Popen(command, cwd=self.cluster.dir, stdout=out, stderr=out))
        self.addCleanup(process.kill)

    def declare(self, subscription, **policy):
        path = "/api/v5/shared_groups/" + urllib.parse.quote(subscription, safe="")
        status, answer = self.cluster.nodes[0].api(path, "PUT", policy)
        self.assertEqual(status, 200, answer)


@tier.deep_only
class KeepsUpTest(TelegrafCase):
    RATE, PHASES_S, FLUSHES = 30, (1, 4, 7, 9.5), 7

    def setUp(self):
        telegraf()
        self.cluster = self.enterContext(Cluster(1))
        self.ports = {"avocet": self.cluster.nodes[0].mqtt, "mosquitto": self.start_mosquitto()}

    def start_mosquitto(self):
        port, = free_ports(1)
        config = pathlib.Path(self.cluster.dir, "mosquitto.conf")
        config.write_text(f"listener {port} 127.0.0.1\nallow_anonymous true\n"
                          + ("user root\n" if os.geteuid() == 0 else ""))
        self.spawn([MOSQUITTO, "-c", config], "mosquitto.log")

        def listens():
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                return True

        wait_until(listens, PATIENCE_S, "Mosquitto listens")
        return port

    def feed(self, runs):
        """Each gets readings from its phase before its second flush, for FLUSHES flushes."""
        starts, written = {}, {}
        publishers = {name: mqtt.Client(port) for name, port in self.ports.items()}
        deadline = time.monotonic() + 10 * (self.FLUSHES + 2) + PATIENCE_S
        while len(written) < len(runs):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
            for (broker, _, phase_s), agent in runs.items():
                if agent not in starts and agent.flushes() > 0:
                    starts[agent] = time.monotonic() + 10 - phase_s
                if agent not in starts or agent in written:
                    continue
                elapsed_s = time.monotonic() - starts[agent]
                # The readings stop a second before the last flush, so that all get as many.
                end_s = phase_s + 10 * (self.FLUSHES - 1) - 1
                while agent.sent < int(min(elapsed_s, end_s) * self.RATE):
                    agent.send_reading(publishers[broker], wait=False)
                if elapsed_s > end_s + 5:
                    written[agent] = agent.written()
        return {key: written[agent] for key, agent in runs.items()}

    def test_it_writes_as_much_as_behind_mosquitto_at_any_phase_of_its_flush(self):
        kinds = ("mosquitto", ""), ("avocet", ""), ("avocet", "$share/metrics/")
        runs = {}
        for number, ((broker, prefix), phase_s) in enumerate(
                itertools.product(kinds, self.PHASES_S)):
            if prefix:
                self.declare(f"{prefix}t{number}", durable=True)
            runs[broker, prefix, phase_s] = Telegraf(self, f"t{number}", self.ports[broker], prefix)
        written = self.feed(runs)
        for key, count in written.items():
            print(*key, f"s: {count} of {runs[key].sent}")
        for (broker, prefix, phase_s), count in written.items():
            if broker == "avocet":
                self.assertGreaterEqual(count, written["mosquitto", "", phase_s])
                self.assertEqual(count, runs[broker, prefix, phase_s].sent)


@tier.deep_only
class ManualTest(TelegrafCase):
    def start(self, name, prefix=""):
        agent = Telegraf(self, name, self.cluster.nodes[0].mqtt, prefix, interval_s=1)
        wait_until(agent.flushes, PATIENCE_S, "its first flush")
        return agent

    def test_it_finds_no_handler_for_a_queue_and_needs_a_durable_share(self):
        self.cluster = self.enterContext(Cluster(1))
        self.declare("$share/metrics/shared", durable=True)
        queued, shared = self.start("queued", "$queue/"), self.start("shared", "$share/metrics/")
        publisher = mqtt.Client(self.cluster.nodes[0].mqtt)
        for agent in queued, shared:
            agent.send_reading(publisher)
        wait_until(shared.written, PATIENCE_S, "the reading")
        flushes = queued.flushes()
        wait_until(lambda: queued.flushes() > flushes + 1, PATIENCE_S, "two more flushes")
        self.assertEqual(queued.written(), 0)

    def written_after_an_outage(self, *options):
        """Of 100 readings that are published after its node was without a quorum."""
        self.cluster = self.enterContext(Cluster(3, options=options))
        agent = self.start("outage")
        first, *others = self.cluster.nodes
        for node in others:
            node.kill()
        wait_until(lambda: agent.log().count("Error in plugin") >= 3, PATIENCE_S, "reconnects")
        for node in others:
            node.start()
        for node in self.cluster.nodes:
            node.wait_serving(PATIENCE_S)
        publisher = mqtt.Client(first.mqtt, timeout=PATIENCE_S)
        for _ in range(100):
            agent.send_reading(publisher)
        flushes = agent.flushes()
        wait_until(lambda: agent.written() == 100 or agent.flushes() > flushes + 20, PATIENCE_S,
                   "20 flushes")
        return agent.written()

    def test_it_stalls_after_a_connection_was_closed_without_a_connack(self):
        self.assertLess(self.written_after_an_outage(), 100)

    def test_refuse_without_quorum_lets_it_go_on(self):
        self.assertEqual(self.written_after_an_outage("refuse_without_quorum true"), 100)


if __name__ == "__main__":
    unittest.main()
