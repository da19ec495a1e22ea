"""Keeping messages in order must not stop, lose or slow them. Release 0.7.0 passes these tests."""
import os
import shutil
import time
import unittest

import mqtt
from ctl import ctl
from harness import Cluster, wait_until
from test_disk_bounds import cluster_on_disks
from test_slow_nodes import HANG, faulty_cluster, set_disk
from test_storage import data, fill_disk
from tier import deep_only

PATIENCE_S = 30
PINGREQ = mqtt.packet(mqtt.PINGREQ, 0, b"")


class Client(mqtt.Client):
    """Sends what it has collected in one piece, when it begins to wait."""

    def __init__(self, node, client_id="", **options):
        self.output = []
        super().__init__(node.mqtt, client_id, timeout=PATIENCE_S, **options)

    def send(self, data):
        self.output.append(data)

    def flush(self):
        if self.output:
            super().send(b"".join(self.output))
            self.output.clear()

    def receive(self, timeout=None):
        self.flush()
        return super().receive(timeout)

    def skip_to(self, kind):
        while packet := self.receive():
            if packet.kind == kind:
                return packet
        raise AssertionError(f"no packet of type {kind} came")

    def close(self):
        self.flush()
        super().close()


def subscriber(node, topic_filter, qos=0):
    client = mqtt.Client(node.mqtt, timeout=PATIENCE_S)
    client.subscribe(topic_filter, qos)
    return client


def payloads(client, count):
    """Fewer if the rest does not come."""
    return [m.payload.decode() for _, m in zip(range(count), iter(client.message, None))]


class FlowTest(unittest.TestCase):
    """Transient messages flow when the log does not."""

    def assert_flows(self, senders, watcher, qos=0):
        """The first sender begins with a SUBSCRIBE, and any other with a retained message."""
        senders[0].subscribe(f"new/{senders[0].new_id()}", wait=False)
        for sender in senders[1:]:
            sender.publish("state", "x", qos, retain=True, wait=False)
        unanswered = {}
        for name, sender in zip("ab", senders):
            unanswered[sender] = [sender.publish(f"live/{i}", f"{name}{i}", qos, wait=False)
                                  for i in range(3)]
            sender.flush()
        expected = ["a0", "a1", "a2", "b0", "b1", "b2"][:3 * len(senders)]
        self.assertEqual(sorted(payloads(watcher, len(expected)), key=lambda p: p[0]), expected)
        for sender, ids in unanswered.items():
            while qos and ids:
                answer = sender.skip_to(mqtt.PUBACK)
                if answer.id in ids:
                    ids.remove(answer.id)
                    self.assertEqual(answer.reason, 0)
            sender.send(PINGREQ)
            sender.skip_to(mqtt.PINGRESP)

    def assert_flows_beside_refusals(self, node):
        probe = Client(node, version=5)
        wait_until(lambda: probe.publish("state", "x", 1, retain=True).reason >= 0x80,
                   PATIENCE_S, "the node refuses to store")
        watcher = subscriber(node, "live/#", 1)
        for qos in 0, 1:
            self.assert_flows([Client(node, version=5) for _ in range(2)], watcher, qos)

    def assert_no_repeat(self, sender, watcher):
        sender.publish("live/end", "end", retain=True)
        sender.flush()
        self.assertEqual(payloads(watcher, 1), ["end"])

    @deep_only
    def test_while_the_quorum_is_being_lost_and_afterwards(self):
        with Cluster(3, options=["cluster_lease 4000"]) as cluster:
            node, others = cluster.leader(), cluster.followers()
            watcher = subscriber(node, "live/#")
            senders = [Client(node) for _ in range(2)]
            for other in others:
                other.pause()
            self.assert_flows(senders, watcher)
            wait_until(lambda: not node.serving(), PATIENCE_S, "the quorum is lost")
            wait_until(lambda: Client(node).connack.reason == 0, PATIENCE_S,
                       "the node accepts local clients")
            for sender in senders[0], Client(node):
                self.assert_flows([sender], watcher)

    def test_while_the_disk_hangs(self):
        with faulty_cluster(count=1) as cluster:
            node, = cluster.nodes
            watcher = subscriber(node, "live/#")
            senders = [Client(node) for _ in range(2)]
            set_disk(node, HANG)
            senders[0].subscribe("$share/new/jobs", wait=False)
            self.assert_flows(senders, watcher)
            set_disk(node)
            node.wait_serving()
            self.assert_no_repeat(senders[1], watcher)

    @deep_only
    @unittest.skipUnless(os.geteuid() == 0, "mounting a small disk needs root")
    def test_on_full_disks(self):
        with cluster_on_disks(3, 256) as cluster:
            for node in cluster.nodes:
                fill_disk(node)
            self.assert_flows_beside_refusals(cluster.followers()[0])

    def test_in_a_frozen_restore(self):
        with Cluster(1) as cluster:
            node, = cluster.nodes
            backup = os.path.join(cluster.dir, "backup")
            ctl(node, "backup", backup)
            node.kill()
            shutil.rmtree(data(node))
            ctl(None, "restore", "--config", node.config, backup, "--frozen")
            cluster.start()
            self.assert_flows_beside_refusals(node)


class SingleNodeTest(unittest.TestCase):
    def setUp(self):
        self.node, = self.enterContext(faulty_cluster(count=1)).nodes

    def test_a_clean_connect_needs_no_sync(self):
        set_disk(self.node, HANG)
        clients = [Client(self.node, "same") for _ in range(3)]
        self.assertEqual([client.connack.reason for client in clients], [0, 0, 0])

    def test_a_message_after_a_stored_one_is_stored_for_no_further_receiver(self):
        absent = Client(self.node, "absent", clean=False)
        absent.subscribe(["sent/0", "end"], 1)
        absent.subscribe("sent/1", 0)
        absent.disconnect()
        self.node.wait_offline("absent", PATIENCE_S)
        watcher = subscriber(self.node, "sent/+")
        sender = Client(self.node)
        pairs = 20  # enough for the transient messages to follow through the log
        for qos in [0] * pairs + [1] * pairs:
            sender.publish("state", "x", qos, retain=True, wait=False)
            sender.publish(f"sent/{qos}", "transient", qos, wait=False)
        sender.publish("end", "end", 1, wait=False)
        for _ in range(2 * pairs + 1):
            sender.expect(mqtt.PUBACK)
        self.assertEqual(payloads(Client(self.node, "absent", clean=False), 1), ["end"])
        self.assertEqual(payloads(watcher, 2 * pairs), ["transient"] * 2 * pairs)


class ClusterTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        options = ("cluster_election_timeout 1500", "cluster_lease 60000")
        cls.cluster = cls.enterClassContext(faulty_cluster(options=options))

    def setUp(self):
        self.leader = self.cluster.leader()
        self.node, self.other = self.cluster.followers()

    def slow_disks(self, sync_ms):
        for node in self.cluster.nodes:
            set_disk(node, sync_ms)
            self.addCleanup(set_disk, node)

    def assert_can_be_quick(self, action):
        """A wait for a time-out slows every attempt. A busy machine slows only some."""
        def is_quick():
            client = Client(self.node)
            began = time.monotonic()
            action(client)
            return time.monotonic() - began < 0.08
        wait_until(is_quick, PATIENCE_S, f"{action.__name__} takes only milliseconds")

    def test_a_frozen_follower_delays_neither_a_resume_nor_messages_after_a_subscribe(self):
        watcher = subscriber(self.leader, "frozen/live")
        Client(self.node, "device", clean=False).subscribe("frozen/commands")
        self.other.pause()
        self.addCleanup(self.other.resume)

        def deliver(client):
            client.publish("frozen/live", "x")
            client.flush()
            self.assertEqual(payloads(watcher, 1), ["x"])

        def resume(_):
            deliver(Client(self.node, "device", clean=False))

        def publish_after_subscribe(client):
            client.subscribe(f"frozen/{time.monotonic()}", wait=False)
            deliver(client)
            client.publish("frozen/state", "x", 1, retain=True, wait=False)
            client.skip_to(mqtt.PUBACK)

        self.assert_can_be_quick(resume)
        self.assert_can_be_quick(publish_after_subscribe)

    def test_a_ping_does_not_wait_for_a_commit(self):
        def ping(client):
            client.subscribe(f"ping/{time.monotonic()}", wait=False)
            client.publish("ping/state", "x", retain=True)
            client.publish("ping/event", "x")
            client.send(PINGREQ)
            client.skip_to(mqtt.PINGRESP)

        self.slow_disks(150)
        self.assert_can_be_quick(ping)

    @deep_only
    def test_pipelined_subscribes_share_their_commits(self):
        count, sync_ms = 5000, 20
        watcher = subscriber(self.other, "between")
        self.slow_disks(sync_ms)
        for alternates in False, True:
            client = Client(self.node)
            deadline = time.monotonic() + count * sync_ms / 1000 / 4
            for i in range(count):
                client.subscribe(f"many/{alternates}/{i}", wait=False)
                if alternates:
                    client.publish("between", str(i))
            for _ in range(count):
                self.assertEqual(client.expect(mqtt.SUBACK).reasons, [0])
                self.assertLess(time.monotonic(), deadline)
        self.assertEqual(payloads(watcher, count), [str(i) for i in range(count)])

    def test_a_client_that_closes_at_once_loses_nothing(self):
        watcher = subscriber(self.other, "visit/event", 1)
        clients = [Client(self.node, f"visitor{i}", clean=bool(i & 1)) for i in range(16)]
        self.slow_disks(20)
        for i, client in enumerate(clients):
            qos, stores, says_goodbye = i >> 1 & 1, i & 4, i & 8
            client.subscribe(f"visit/{i}", wait=False)
            if stores:
                client.publish("visit/state", "x", qos, retain=True, wait=False)
            client.publish("visit/event", str(i), qos, wait=False)
            (client.disconnect if says_goodbye else client.close)()
        self.assertCountEqual(payloads(watcher, 16), map(str, range(16)))


if __name__ == "__main__":
    unittest.main()
