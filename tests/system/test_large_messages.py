"""Large messages between distant nodes, at default settings. Each one is acknowledged and crosses
each link once. No election starts, no lease is lost, and no idle client is disconnected."""
import itertools
import os
import re
import threading
import unittest

import mqtt
from harness import Cluster, is_sanitized, wait_until
from tier import deep_only

RATE = 12_500_000  # bytes a second: 100 Mbit/s
DELAY = 0.02  # seconds in each direction
# ThreadSanitizer needs longer than a lease to copy 15 MB. It sees the same code with a tenth.
PAYLOAD = os.urandom(1000) * (1_500 if is_sanitized("t") else 15_000)
PATIENCE = 60
TROUBLE = re.compile(r"lease lost|link down|node down|cannot reach each other")


class LargeMessageTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, relayed=True))
        self.network = self.cluster.network
        self.leader = self.cluster.leader()
        self.near, self.far = self.cluster.followers()
        self.idle = [self.connect(node, "idle%d" % node.number) for node in self.cluster.nodes]
        self.subscribe(self.far, "stored", "durable/#", clean=False).disconnect()
        for node in self.cluster.nodes:
            self.network.delay(node.number, DELAY)
        for a, b in itertools.permutations(self.cluster.nodes, 2):
            self.network.throttle(a.number, b.number, RATE)
        self.before = self.history()

    def connect(self, node, name, clean=True):
        return mqtt.Client(node.mqtt, name, clean=clean, timeout=PATIENCE)

    def subscribe(self, node, name, topic, clean=True):
        client = self.connect(node, name, clean)
        self.assertEqual(list(client.subscribe(topic, qos=1)), [1])
        return client

    def history(self):
        """Per running node: its term, and what it has logged about lost contact."""
        result = {}
        for node in filter(lambda n: n.alive(), self.cluster.nodes):
            with open(node.log) as log:
                trouble = [line for line in log if TROUBLE.search(line)]
            result[node.number] = (node.api("/api/v5/cluster")[1]["term"], trouble)
        return result

    def assert_undisturbed(self):
        self.assertEqual(self.history(), self.before)
        for client in self.idle:
            client.ping()

    def assert_copies(self, source, target, copies):
        """The link has carried the payload this often."""
        def carried():
            return self.network.carried(source.number, target.number) / len(PAYLOAD)
        wait_until(lambda: carried() >= copies, PATIENCE, "the payload crosses the link")
        self.assertLess(carried(), copies + 0.1)

    def assert_stored(self, count):
        reader = self.connect(self.far, "stored", clean=False)
        for _ in range(count):
            self.assertTrue(reader.message().payload == PAYLOAD)

    def test_at_the_leader_and_at_a_follower(self):
        self.connect(self.leader, "first").publish("durable/1", PAYLOAD, qos=1)
        self.assert_undisturbed()
        self.connect(self.near, "second").publish("durable/2", PAYLOAD, qos=1)
        self.assert_stored(2)
        self.assert_copies(self.near, self.leader, 1)
        self.assert_copies(self.leader, self.near, 2)
        self.assert_copies(self.leader, self.far, 2)
        self.assert_undisturbed()

    @deep_only
    def test_a_client_that_reconnects_and_resends(self):
        impatient = self.connect(self.near, "sender", clean=False)
        packet_id = impatient.publish("durable/1", PAYLOAD, qos=1, wait=False)
        wait_until(lambda: self.network.carried(self.near.number, self.leader.number)
                   > len(PAYLOAD) / 15,
                   PATIENCE, "the transfer begins")
        impatient.close()
        again = self.connect(self.near, "sender", clean=False)
        again.publish("durable/1", PAYLOAD, qos=1, id=packet_id, dup=True)
        self.assert_stored(2)
        self.assert_copies(self.near, self.leader, 2)
        self.assert_undisturbed()

    @deep_only
    def test_a_long_wait_raises_an_alarm_with_the_remedy(self):
        # The rate does not shrink with the payload: heartbeats wait in the relay's buffer.
        total = 15_000_000
        for node in (self.near, self.far):
            self.network.throttle(self.leader.number, node.number, total // 9)
        sender = self.connect(self.leader, "sender")
        for _ in range(total // len(PAYLOAD)):
            sender.publish("durable/1", PAYLOAD, qos=1, wait=False)
        wait_until(lambda: "lower max_packet_size" in self.leader.tail(), PATIENCE, "the alarm")

    def test_transient_messages_share_the_path_with_the_log(self):
        reader = self.subscribe(self.near, "reader", "transient")
        durable = self.connect(self.leader, "durable")
        transient = self.connect(self.leader, "transient")
        durable.publish("durable/1", PAYLOAD, qos=1, wait=False)
        transient.publish("transient", PAYLOAD, qos=1)
        durable.expect(mqtt.PUBACK)
        self.assertTrue(reader.message().payload == PAYLOAD)
        self.assert_copies(self.leader, self.near, 2)
        self.assert_undisturbed()

    @deep_only
    def test_several_at_once(self):
        clients = [self.connect(node, "sender%d" % i)
                   for i, node in enumerate([self.leader, self.near, self.near, self.far])]
        senders = [threading.Thread(target=client.publish, args=("durable/1", PAYLOAD, 1),
                                    kwargs={"wait": False}) for client in clients]
        for sender in senders:
            sender.start()
        for sender, client in zip(senders, clients):
            sender.join()
            client.expect(mqtt.PUBACK)
        self.assert_copies(self.near, self.leader, 2)
        self.assert_copies(self.leader, self.far, 4)
        self.assert_undisturbed()

    def test_a_follower_with_a_slower_link_keeps_its_lease(self):
        """The others commit the entry long before this follower has it."""
        self.network.throttle(self.leader.number, self.far.number, RATE // 3)
        self.connect(self.leader, "sender").publish("durable/1", PAYLOAD, qos=1)
        self.assert_stored(1)
        self.assert_copies(self.leader, self.far, 1)
        self.assert_undisturbed()


if __name__ == "__main__":
    unittest.main()
