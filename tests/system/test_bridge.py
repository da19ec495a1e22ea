"""Bridges to Debian's Mosquitto, as its own configuration has them: also when it
is down, and when the node that runs the bridge dies."""
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest

import mqtt
from certificates import Certificates
from harness import MOSQUITTO, Cluster, free_ports, wait_until


class FewCertificates(Certificates):
    """Those of one TLS listener and its client, which are made quickly."""

    def __init__(self, directory):
        self.dir = directory
        self.authority("ca", "Test authority")
        self.issue("server", "localhost", "subjectAltName=IP:127.0.0.1\n")
        self.issue("client", self.CLIENT_NAME, "extendedKeyUsage=clientAuth\n")


class Mosquitto:
    """On a port of its own, with what it keeps in a directory."""

    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="avocet-test-")
        self.port, self.tls_port = free_ports(2)
        self.certificates = FewCertificates(self.dir)
        self.config = os.path.join(self.dir, "conf")
        self.process = None
        with open(self.config, "w") as f:
            f.write("listener %d 127.0.0.1\nallow_anonymous true\n"
                    "max_packet_size 268435455\n"  # 2.1 defaults to 2 MB
                    "persistence true\npersistence_location %s/\n"
                    "user %s\nlistener %d 127.0.0.1\n%s\n"
                    % (self.port, self.dir,
                       "root" if os.getuid() == 0 else "nobody", self.tls_port,
                       "\n".join(self.certificates.listener(
                           "require_certificate true"))))
        self.start()

    def start(self):
        with open(os.path.join(self.dir, "log"), "ab") as log:
            self.process = subprocess.Popen([MOSQUITTO, "-c", self.config],
                                            stdout=log, stderr=log)
        wait_until(self.answers, 10, "mosquitto answers")

    def answers(self):
        try:
            mqtt.Client(self.port, "probe").close()
            return True
        except (OSError, mqtt.Closed):
            return False

    def stop(self):
        self.process.terminate()
        self.process.wait(10)

    def close(self):
        self.stop()
        shutil.rmtree(self.dir)


@unittest.skipUnless(MOSQUITTO, "Mosquitto is not here")
class BridgeTest(unittest.TestCase):
    NODES = 1

    @classmethod
    def setUpClass(cls):
        cls.other = Mosquitto()
        cls.cluster = Cluster(cls.NODES, options=[
            "max_inflight_messages 200",  # more than Mosquitto takes at a time
            "shared_group $share/small/down/small max_messages=1",
            "connection north",
            "address 127.0.0.1:%d" % cls.other.port,
            "topic up/# out 1",
            "topic down/# in 1",
            "topic both/# both 2",
            'topic # both 1 here/ there/',
            "restart_timeout 1",
            "connection safe",
            "address 127.0.0.1:%d" % cls.other.tls_port,
            "topic safe/# both 1",
            "bridge_protocol_version mqttv50",
            "bridge_cafile " + cls.other.certificates.path("ca.pem"),
            "bridge_certfile " + cls.other.certificates.path("client.pem"),
            "bridge_keyfile " + cls.other.certificates.path("client.key"),
            "restart_timeout 1"])
        cls.cluster.__enter__()
        cls.nodes = cls.cluster.nodes

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)
        cls.other.close()

    def client(self, port, client_id, **how):
        c = mqtt.Client(port, client_id, **how)
        self.addCleanup(c.close)
        return c

    def await_bridge(self):
        """Something published here arrives there."""
        there = self.client(self.other.port, "probe-there")
        here = self.client(self.nodes[-1].mqtt, "probe-here")
        there.subscribe("up/probe")

        def arrives():
            here.publish("up/probe")
            return there.message(0.2)
        wait_until(arrives, 20, "the bridge is up")


    def await_topics(self, client, wanted):
        """Some may come twice: the bridge was interrupted."""
        arrived = set()
        while not wanted <= arrived:
            m = client.message(20)
            self.assertIsNotNone(m, "missing: %s" % (wanted - arrived))
            arrived.add(m.topic)


class OneNodeTest(BridgeTest):
    def setUp(self):
        self.await_bridge()
        self.here = self.client(self.nodes[0].mqtt, "here")
        self.there = self.client(self.other.port, "there")

    def test_messages_go_where_the_lines_say(self):
        for c in (self.here, self.there):
            c.subscribe("#", qos=1)
        for sender, receiver, topic, becomes in (
                (self.here, self.there, "up/a", "up/a"),
                (self.there, self.here, "down/a", "down/a"),
                (self.here, self.there, "both/a", "both/a"),
                (self.there, self.here, "both/b", "both/b"),
                (self.here, self.there, "here/x/y", "there/x/y"),
                (self.there, self.here, "there/x", "here/x")):
            with self.subTest(topic):
                sender.publish(topic, topic, qos=1, wait=False)
                self.assertEqual(sender.message().topic, topic, "its own")
                sender.expect(mqtt.PUBACK)
                m = receiver.message()
                self.assertEqual((m.topic, m.payload),
                                 (becomes, topic.encode()))
        # Nothing else, and nothing that went round.
        for sender, topic in ((self.there, "up/no"), (self.here, "down/no"),
                              (self.there, "there"), (self.here, "here")):
            sender.publish(topic, qos=0)
            self.assertEqual(sender.message().topic, topic)
        self.assertIsNone(self.here.message(0.3))
        self.assertIsNone(self.there.message(0.3))

    def test_what_is_published_while_the_other_is_down_arrives(self):
        kept = {"clean": False, "client_id": "kept"}
        self.client(self.other.port, **kept).subscribe("up/#", qos=1)
        self.other.stop()
        for i in range(100):
            self.here.publish("up/%d" % i, qos=1)
        self.other.start()
        there = self.client(self.other.port, **kept)
        topics = [there.message().topic for _ in range(100)]
        self.assertEqual(topics, ["up/%d" % i for i in range(100)])

    def test_what_finds_no_room_here_comes_when_there_is(self):
        for i in range(4):
            self.there.publish("down/small", str(i), qos=1)
        self.here.subscribe("down/behind", qos=1)
        self.there.publish("down/behind", qos=1)
        self.assertEqual(self.here.message().topic, "down/behind")
        self.here.subscribe("$share/small/down/small", qos=1)
        got = [m.payload for m in self.here.take_early()]
        while len(got) < 4:
            m = self.here.message(10)
            self.assertIsNotNone(m, "only %s" % got)
            got.append(m.payload)
        self.assertEqual(sorted(got), [b"0", b"1", b"2", b"3"])

    def test_over_tls_and_with_properties(self):
        there = self.client(self.other.port, "there5", version=5)
        there.subscribe("safe/#", qos=1)
        here = self.client(self.nodes[0].mqtt, "here5", version=5)
        here.publish("safe/a", "x", qos=1, properties=b"\x03\0\4text")
        m = there.message()
        self.assertEqual((m.topic, m.payload), ("safe/a", b"x"))
        self.assertIn(b"\x03\0\4text", m.body)

    def test_large_messages_and_many(self):
        self.there.subscribe("up/#", qos=1)
        large = b"x" * 1000000
        self.here.publish("up/large", large, qos=1)
        self.assertEqual(self.there.message().payload, large)
        self.there.subscribe("safe/#", qos=1)
        for topic in ("up/many", "safe/many"):
            for i in range(500):
                self.here.publish(topic, str(i), qos=1, wait=False)
            self.assertEqual([int(self.there.message().payload)
                              for _ in range(500)], list(range(500)))

    def test_it_goes_on_after_a_reload_and_a_crash(self):
        node = self.nodes[0]
        node.process.send_signal(signal.SIGHUP)
        self.there.subscribe("up/#", qos=1)
        for i in range(50):
            self.here.publish("up/%d" % i, qos=1)
            time.sleep(0.01)
        self.await_topics(self.there, {"up/%d" % i for i in range(50)})
        node.kill()
        node.start()
        node.wait_serving()
        self.await_bridge()

    def test_its_state_is_told_as_mosquitto_does(self):
        self.there.subscribe(
            "$SYS/broker/connection/%s.north/state" % socket.gethostname())
        self.assertEqual(self.there.message().payload, b"1")


@unittest.skipUnless(MOSQUITTO, "Mosquitto is not here")
class IncomingTest(unittest.TestCase):
    def test_a_bridge_of_mosquitto_comes_in(self):
        other = Mosquitto()
        self.addCleanup(other.close)
        with Cluster(1) as cluster:
            other.stop()
            with open(other.config, "a") as f:
                f.write("connection south\naddress 127.0.0.1:%d\n"
                        "topic x/# both 1\nrestart_timeout 1\n"
                        % cluster.nodes[0].mqtt)
            other.start()
            here = mqtt.Client(cluster.nodes[0].mqtt, "here")
            there = mqtt.Client(other.port, "there")
            here.subscribe("x/there", 1)
            there.subscribe("x/here", 1)

            def passes(sender, receiver, topic):
                sender.publish(topic, "x", 1)
                return receiver.message(0.3)
            wait_until(lambda: passes(there, here, "x/there"), 20, "it comes")
            here.close()  # further copies of x/there may still arrive
            here = mqtt.Client(cluster.nodes[0].mqtt, "sender")
            wait_until(lambda: passes(here, there, "x/here"), 20, "it goes")
            here.close()
            there.close()


class ThreeNodesTest(BridgeTest):
    NODES = 3

    def lead(self, node):
        status, _ = self.cluster.leader().api("/api/v5/cluster/transfer",
                                              "POST", {"id": node.number})
        self.assertLess(status, 300)
        wait_until(node.is_leader, 10, "the lead moves")

    def state_there(self):
        there = self.client(self.other.port, "there%d" % time.monotonic_ns())
        there.subscribe("up/state", 1)
        m = there.message(0.5)
        there.close()
        return m and m.payload

    def test_a_node_that_leads_again_sends_nothing_old(self):
        self.await_bridge()
        first = self.cluster.leader()
        second = self.cluster.followers()[0]
        here = self.client(second.mqtt, "state", timeout=30)
        self.other.stop()
        time.sleep(1)
        here.publish("up/state", "old", 1, retain=True)
        time.sleep(1)  # it waits at the first node
        self.lead(second)
        time.sleep(1)
        self.other.start()
        wait_until(lambda: self.state_there() == b"old", 20, "it is there")
        here.publish("up/state", "new", 1, retain=True)
        wait_until(lambda: self.state_there() == b"new", 20, "it is there")
        self.lead(first)
        self.await_bridge()
        self.assertEqual(self.state_there(), b"new")

    def test_it_goes_on_when_the_node_that_runs_it_dies(self):
        self.await_bridge()
        there = self.client(self.other.port, "there")
        there.subscribe("up/n/#", qos=1)
        leader = self.cluster.leader()
        runs = [e["node"] for e in leader.api("/api/v5/clients")[1]["data"]
                if e["clientid"] == "local.%s.north" % socket.gethostname()]
        self.assertEqual(runs, ["avocet%d@127.0.0.1" % leader.number])
        other = self.cluster.followers()[0]
        sender = self.client(other.mqtt, "sender", timeout=20)
        for i in range(200):
            if i == 100:
                leader.kill()
            sender.publish("up/n/%d" % i, qos=1)
        self.await_topics(there, {"up/n/%d" % i for i in range(200)})
        sender.subscribe("$SYS/broker/connection/+/state")
        states = {"$SYS/broker/connection/%s.%s/state" % (socket.gethostname(), name)
                  for name in ("north", "safe")}
        # A state that changes during the SUBSCRIBE arrives before the SUBACK.
        self.await_topics(sender, states - {m.topic for m in sender.take_early()})
        leader.start()
        leader.wait_serving()


if __name__ == "__main__":
    unittest.main()
