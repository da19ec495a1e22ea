"""A connection's messages follow its subscriptions and its stored messages, and precede its will.

No client here awaits a SUBACK or a PUBACK before it goes on.
"""
import contextlib
import itertools
import unittest

import mqtt
import tier
from harness import Cluster, wait_until
from network import CONTROL, MESH

ROUNDS = 40 if tier.DEEP else 8
NUMBERS = itertools.count()


@contextlib.contextmanager
def one_write(client):
    packets = []
    client.send = packets.append
    yield
    del client.send
    client.send(b"".join(packets))


def messages(client, count):
    """The next `count` messages, or fewer if the client's timeout passes."""
    found = []
    while len(found) < count and (packet := client.receive()) is not None:
        if packet.kind == mqtt.PUBLISH:
            found.append(packet)
            if packet.qos == 1:
                client.ack(mqtt.PUBACK, packet.id)
    return found


def payloads(client, count):
    return [packet.payload.decode() for packet in messages(client, count)]


class Case(unittest.TestCase):
    def setUp(self):
        self.base = f"t{next(NUMBERS)}"

    def client(self, node, client_id="", **options):
        nodes = self.cluster.nodes
        client = mqtt.Client(nodes[node % len(nodes)].mqtt, client_id, **options)
        self.addCleanup(client.close)
        return client

    def subscriber(self, node, topic, qos=0):
        client = self.client(node)
        client.subscribe(topic, qos)
        return client


class Rules:
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(cls.node_count, workers=2))

    def answer(self, service, count=1):
        for reply_topic in payloads(service, count):
            service.publish(reply_topic, "reply")

    def assert_pairs_in_order(self, watcher, pairs):
        """Even numbers are stored. On a slow mesh, they can overtake earlier odd ones."""
        got = [int(payload) for payload in payloads(watcher, 2 * pairs)]
        self.assertEqual([n for n in got if n % 2], list(range(1, 2 * pairs, 2)))
        for stored in range(0, 2 * pairs, 2):
            self.assertLess(got.index(stored), got.index(stored + 1))
        if self.node_count == 1:
            self.assertEqual(got, sorted(got))

    def logged(self, node):
        return self.cluster.nodes[node].api("/api/v5/metrics?aggregate=true")[1][
            "messages.persisted"]

    def test_a_request_right_after_subscribe_gets_its_reply(self):
        service = self.subscriber(1, f"{self.base}/request")
        for n in range(ROUNDS):
            caller = self.client(n)
            with one_write(caller):
                caller.subscribe(f"{self.base}/reply/{n}", wait=False)
                caller.publish(f"{self.base}/request", f"{self.base}/reply/{n}")
            self.answer(service)
            self.assertEqual(payloads(caller, 1), ["reply"])

    def test_pipelined_requests_with_their_own_reply_topics_get_their_replies(self):
        service, caller = self.subscriber(1, f"{self.base}/request"), self.client(0)
        with one_write(caller):
            for n in range(600):
                caller.subscribe(f"{self.base}/reply/{n}", wait=False)
                caller.publish(f"{self.base}/request", f"{self.base}/reply/{n}")
        for _ in range(600):
            self.answer(service)
        self.assertEqual(len(payloads(caller, 600)), 600)

    def test_a_later_subscription_does_not_get_a_message_that_waits(self):
        client = self.client(0)
        with one_write(client):
            client.subscribe(f"{self.base}/first", wait=False)
            client.publish(f"{self.base}/second", "too early")
            client.subscribe(f"{self.base}/second", wait=False)
            client.publish(f"{self.base}/second", "in time")
        self.assertEqual(payloads(client, 1), ["in time"])

    def test_a_request_right_after_a_resume_gets_its_reply(self):
        service = self.subscriber(1, f"{self.base}/request")
        device = self.client(0, self.base, clean=False)
        device.subscribe(f"{self.base}/reply")
        for n in range(ROUNDS):
            device.disconnect()
            device = self.client(n, self.base, clean=False)
            device.publish(f"{self.base}/request", f"{self.base}/reply")
            self.answer(service)
            self.assertEqual(payloads(device, 1), ["reply"])

    def test_a_job_right_after_joining_a_new_group_arrives(self):
        for n, prefix in enumerate(["$queue", "$share/g"] * (ROUNDS // 2)):
            client = self.client(n)
            with one_write(client):
                client.subscribe(f"{prefix}/{self.base}/{n}", 1, wait=False)
                client.publish(f"{self.base}/{n}", "job", 1, wait=False)
            self.assertEqual(payloads(client, 1), ["job"])

    def test_a_client_that_closes_at_once_loses_nothing(self):
        watcher = self.subscriber(1, f"{self.base}/#")
        for n in range(ROUNDS):
            client = self.client(n)
            with one_write(client):
                client.subscribe(f"other/{self.base}/{n}", wait=False)
                for step in range(6):
                    client.publish(f"{self.base}/{step % 2}", str(step), n % 2, step % 2 == 0,
                                   wait=False)
            (client.disconnect if n % 4 < 2 else client.close)()
            self.assert_pairs_in_order(watcher, 3)

    def test_states_and_events_keep_their_order(self):
        for qos, pairs in itertools.product((0, 1), (1, 3, 400)):
            base = f"{self.base}/{qos}/{pairs}"
            watchers = [self.subscriber(node, base + "/#", qos) for node in (0, 1)]
            device = self.client(0)
            with one_write(device):
                for n in range(0, 2 * pairs, 2):
                    device.publish(base + "/state", str(n), qos, retain=True, wait=False)
                    device.publish(base + "/event", str(n + 1), qos, wait=False)
            for watcher in watchers:
                self.assert_pairs_in_order(watcher, pairs)

    def test_a_bystanders_session_does_not_reorder_a_shop(self):
        self.client(2, self.base, clean=False).subscribe(f"{self.base}/created", 1)
        watcher, shop = self.subscriber(1, f"{self.base}/#", 1), self.client(0)
        for _ in range(ROUNDS):
            with one_write(shop):
                shop.publish(f"{self.base}/created", "created", 1, wait=False)
                shop.publish(f"{self.base}/paid", "paid", 1, wait=False)
                shop.publish(f"{self.base}/log", "logged")
            self.assertEqual(payloads(watcher, 3), ["created", "paid", "logged"])

    def test_one_retained_message_pulls_no_others_into_the_log(self):
        watcher, sensor = self.subscriber(1, self.base), self.client(0)
        before = self.logged(0)
        with one_write(sensor):
            for n in range(5000):
                sensor.publish(self.base, str(n), retain=n == 0)
        self.assertEqual(payloads(watcher, 5000), [str(n) for n in range(5000)])
        self.assertEqual(self.logged(0) - before, 1)

    def test_disconnected_precedes_the_successors_connected(self):
        watcher = self.subscriber(0, f"$SYS/brokers/+/clients/{self.base}/+")
        for _ in range(ROUNDS + 1):
            self.client(0, self.base)
        events = [packet.topic.rsplit("/")[-1] for packet in messages(watcher, 2 * ROUNDS + 1)]
        self.assertEqual(events, ["connected"] + ["disconnected", "connected"] * ROUNDS)


class OneNodeTest(Rules, Case):
    node_count = 1


class ThreeNodesTest(Rules, Case):
    node_count = 3


class DelayedTest(Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.enterContext(Cluster(3, workers=2, relayed=True))

    def test_a_will_follows_a_message_that_is_late_on_the_mesh(self):
        watcher = self.subscriber(1, self.base)
        self.cluster.network.rule(1, 2, False, 0.1, (MESH,))
        for n in range(3):
            device = self.client(0, f"d{n}", will={"topic": self.base, "payload": "offline"})
            device.publish(self.base, "online", n % 2, wait=False)
            device.close()
            self.assertEqual(payloads(watcher, 2), ["online", "offline"])

    @tier.deep_only
    def test_messages_flow_and_pings_are_answered_when_commits_stall(self):
        watcher = self.subscriber(0, f"{self.base}/event")
        caller, device = self.client(0), self.client(0)
        for other in 2, 3:
            self.cluster.network.cut(1, other, purposes=(CONTROL,))
        with one_write(caller):
            caller.subscribe(f"{self.base}/reply", wait=False)
            caller.publish(f"{self.base}/event", "request")
        with one_write(device):
            for n in range(2):
                device.publish(f"{self.base}/state", "on", retain=True)
                device.publish(f"{self.base}/event", f"event {n}")
        caller.ping()
        device.ping()
        self.assertCountEqual(payloads(watcher, 3), ["request", "event 0", "event 1"])
        self.cluster.network.heal()
        wait_until(self.cluster.nodes[0].serving, 30, "the quorum")


if __name__ == "__main__":
    unittest.main()
