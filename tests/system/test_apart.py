"""A node out of touch with the quorum: who stays there, and what they have."""
import contextlib
import time
import unittest

import mqtt
from harness import Cluster, wait_until

STAYING = 8  # so that they are on both workers
MARK_MARGIN_S = 6  # workers look once a second, and the machine may be busy


def tell_all(publisher, receivers, topic, payload):
    """Each gets it, at QoS 0."""
    publisher.publish(topic, payload)
    for r in receivers:
        m = r.message(5)
        assert m is not None, "%s did not come" % payload
        assert (m.topic, m.payload) == (topic, payload.encode()), m


class ApartTest(unittest.TestCase):
    def staying(self, node):
        clients = [mqtt.Client(node.mqtt, "stay%d" % i, version=5)
                   for i in range(STAYING)]
        for c in clients:
            c.subscribe("zero/#", 0)
        return clients

    def sent_away(self, client):
        p = client.receive(8)
        self.assertIsNotNone(p, "it stays")
        self.assertEqual((p.kind, p.reason), (mqtt.DISCONNECT, 0x9C))

    def refused(self, node, client_id, **options):
        with self.assertRaises(mqtt.Closed):
            c = mqtt.Client(node.mqtt, client_id, version=5, **options)
            self.assertEqual(c.connack.reason, 0x9C)
            c.receive()

    def coming(self, node, stay):
        """Who comes to a node that is alone, and is there when it is back."""
        self.refused(node, "session", clean=False)
        self.refused(node, "expiry", expiry=60)
        self.refused(node, "will", will={"topic": "zero/w", "payload": "w"})
        first = mqtt.Client(node.mqtt, "guest", version=5)
        guest = mqtt.Client(node.mqtt, "guest", version=5)
        self.assertEqual(first.expect(mqtt.DISCONNECT).reason, 0x8E)
        again = mqtt.Client(node.mqtt, "stay0", version=5)
        guest.subscribe("zero/#", 1, wait=False)
        time.sleep(0.2)
        tell_all(again, stay[1:] + [guest], "zero/guest", "g")
        stay[0] = again
        return guest

    def back(self, cluster, node, stay):
        """Who stayed is served as before, and heard everywhere."""
        for n in cluster.nodes:
            n.wait_serving(30)
        other = next(n for n in cluster.nodes if n is not node)
        far = mqtt.Client(other.mqtt, "far", version=5)
        far.subscribe("far/#", 1)
        stay[0].publish("far/1", "x")
        self.assertEqual(far.message(5).payload, b"x")
        stay[1].subscribe("one/#", 1)
        far.publish("one/1", "y", 1)
        self.assertEqual(stay[1].message(5).payload, b"y")
        tell_all(far, stay, "zero/far", "z")

        def listed():
            rows = node.api("/api/v5/clients?limit=100")[1]["data"]
            there = {r["clientid"] for r in rows if r["connected"]}
            return {"stay%d" % i for i in range(STAYING)} <= there
        wait_until(listed, 5, "the API's list")

    def test_the_last_of_three_nodes_keeps_qos_0(self):
        with Cluster(3, workers=2) as c:
            node = c.nodes[0]
            stay = self.staying(node)
            keeps = mqtt.Client(node.mqtt, "keeps", version=5, expiry=60)
            one = mqtt.Client(node.mqtt, "one", version=5)
            for n in c.nodes[1:]:
                n.kill()
            self.sent_away(keeps)
            one.publish("zero/1", "1", 1, wait=False)
            for i in range(3):
                tell_all(stay[i], stay, "zero/0", str(i))
                time.sleep(1)
            self.sent_away(one)
            self.assertEqual(node.api("/status")[0], 503)
            guest = self.coming(node, stay)
            for n in c.nodes[1:]:
                n.start()
            self.assertEqual(guest.expect(mqtt.SUBACK, 20).reasons, [1])
            stay[0].subscribe("zero/#", 0)
            self.back(c, node, stay + [guest])

    def schedules_a_time_out(self, client):
        self.assertEqual(client.publish("$delayed/900/unpaid", "order", 1).reason, 0)

    def test_an_idle_publisher_is_served_after_its_node_has_hung(self):
        with Cluster(3) as c:
            node = c.followers()[0]
            idle = mqtt.Client(node.mqtt, "idle", version=5, keepalive=0)
            began = time.monotonic()
            node.pause()
            time.sleep(4)
            node.resume()
            wait_until(lambda: node.log_count("was declared down"), 30, "it was declared down")
            node.wait_serving(30)
            time.sleep(5 + (time.monotonic() - began) + MARK_MARGIN_S)
            self.schedules_a_time_out(idle)

    def test_a_publisher_that_connected_before_the_quorum_is_served(self):
        with Cluster(3) as c:
            for node in c.nodes:
                node.kill()
            first = c.nodes[0]
            first.start()

            def connect():
                with contextlib.suppress(OSError, mqtt.Closed):
                    return mqtt.Client(first.mqtt, "early", version=5, keepalive=0)
            early = wait_until(connect, 30, "the first node accepts a client")
            self.assertEqual(early.connack.reason, 0)
            for node in c.nodes[1:]:
                node.start()
            first.wait_serving(30)
            time.sleep(5 + MARK_MARGIN_S)
            self.schedules_a_time_out(early)

    def test_who_stays_on_a_node_that_was_declared_down(self):
        with Cluster(3, workers=2, relayed=True) as c:
            node = c.followers()[0]
            other = c.leader()
            stay = self.staying(node)
            moves = mqtt.Client(node.mqtt, "moves", version=5)
            settles = mqtt.Client(node.mqtt, "settles", version=5)
            c.network.isolate(node.number)
            moved = mqtt.Client(other.mqtt, "moves", version=5, timeout=20)
            settled = mqtt.Client(other.mqtt, "settles", version=5, expiry=60)
            settled.subscribe("kept", 1)
            settled.disconnect()
            moved.publish("kept", "k", 1)
            waits = stay[2].subscribe("new/#", 1, wait=False)
            time.sleep(4)
            self.assertIsNone(stay[2].receive(0), "SUBACK of a minority")
            tell_all(stay[0], stay, "zero/0", "x")
            stay[0].publish("new/0", "here")
            self.assertEqual(stay[2].message(5).payload, b"here")
            c.network.heal()
            self.assertEqual(stay[2].expect(mqtt.SUBACK, 20).id, waits)
            moved.publish("new/1", "there", 1)
            self.assertEqual(stay[2].message(5).payload, b"there")
            self.back(c, node, stay)
            for gone in (moves, settles):
                p = gone.receive(5)
                self.assertEqual((p.kind, p.reason), (mqtt.DISCONNECT, 0x8E))
            moved.ping()
            settled = mqtt.Client(node.mqtt, "settles", version=5, expiry=60,
                                  clean=False)
            self.assertTrue(settled.connack.present)
            self.assertEqual(settled.message(5).payload, b"k")


if __name__ == "__main__":
    unittest.main(verbosity=2)
