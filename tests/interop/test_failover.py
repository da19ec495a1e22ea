#!/usr/bin/env python3
"""A node dies, and every client library goes on at another one by itself,
with its session; nothing that was published meanwhile is missing or double."""
import subprocess
import unittest

from interop import LIBRARIES, PROGRAMS, Cluster, Program, mqtt


def tearDownModule():
    PROGRAMS.remove()


class FailoverTest(unittest.TestCase):
    def test_sessions_go_on_at_another_node_when_theirs_dies(self):
        with Cluster(3) as cluster:
            self.check(cluster)

    def start(self, library, version, nodes):
        urls = ",".join("tcp://127.0.0.1:%d" % node.mqtt for node in nodes)
        program = Program(library, urls, version, clean="no",
                          id="failover/%s/%s" % (library, version))
        self.addCleanup(program.stop)
        return program

    def check(self, cluster):
        dying, other, third = cluster.nodes
        running = {(library, version): self.start(library, version,
                                                  cluster.nodes)
                   for library in LIBRARIES for version in library.versions}
        for (library, version), program in running.items():
            program.expect("connected")
            program.subscribe("failover/%s/%s/#" % (library, version), 2)
        self.mosquitto(dying, "-E", "-t", "failover/mosquitto")
        publisher = mqtt.Client(other.mqtt, "publisher", version=5)
        self.addCleanup(publisher.close)
        dying.kill()
        self.publish(publisher, running, 1)
        for (library, version), program in running.items():
            with self.subTest(library=library, version=version):
                program.expect("lost")
                self.assertEqual(program.expect_back(),
                                 library.session(version, True))
        publisher.publish("failover/mosquitto", "meanwhile", 1)
        self.publish(publisher, running, 2)
        for (library, version), program in running.items():
            with self.subTest(library=library, version=version):
                got = sorted(program.message() for _ in range(4))
                topic = "failover/%s/%s/" % (library, version)
                self.assertEqual(got, [
                    (topic + str(turn), str(qos), "0", "%d" % qos)
                    for turn in (1, 2) for qos in (1, 2)])
                self.assertIsNone(program.message(0.01))
        self.assertEqual(self.mosquitto(third, "-C", "1", "-t", "none"),
                         "meanwhile\n")

    def publish(self, publisher, running, turn):
        for library, version in running:
            for qos in (1, 2):
                reply = publisher.publish(
                    "failover/%s/%s/%d" % (library, version, turn),
                    str(qos), qos)
                self.assertEqual(reply.reason, 0)

    def mosquitto(self, node, *words):
        """mosquitto_sub has no second address: it is started again."""
        return subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(node.mqtt), "-i",
             "failover-mosquitto", "-c", "-q", "1", "-W", "15", *words],
            stdout=subprocess.PIPE, text=True, check=True, timeout=20).stdout


if __name__ == "__main__":
    unittest.main(verbosity=2)
