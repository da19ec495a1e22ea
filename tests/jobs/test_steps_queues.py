"""Steps beside other clients' full queues and retries."""
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import send
from testlib.step_case import RETRY_LATER, StepCase, step


@tier.deep_only
class FullSessionTest(StepCase):
    options = ("max_queued_messages 1",)

    def subscribe(self, name, node=None, **options):
        client = self.connect(node, **options)
        client.subscribe(name, 1)
        return client

    def fill(self):
        """A connected session takes a window of messages first."""
        for _ in range(30):
            send(self.node, "POST", self.prefix + "/publish/bulk",
                 [{"topic": self.topic, "payload": "x", "qos": 1}] * 100)
            if self.get("/clients/" + self.topic)["mqueue_dropped"] > 0:
                return
        self.fail("the session is not full")

    def check_abandoned_session(self, subscription):
        self.subscribe(self.topic, client_id=self.topic, clean=False, expiry=900).close()
        writer = self.connect()
        self.fill()
        step(writer, f"$delayed/900;id={self.topic}/closed")
        self.assertEqual(step(writer, self.topic, dedup_id="k").reason, RETRY_LATER)

        reader = self.subscribe(subscription, self.nodes[-1])
        for payload in ("first", "again"):
            self.assertEqual(step(writer, self.topic, payload, dedup_id="k").reason, 0)
        answer = step(writer, self.topic, "paid", dedup_id="p", delayed_cancel=self.topic)
        self.assertEqual(answer.reason, RETRY_LATER, "no queue would keep the payment")
        self.call(200, "POST", "/publish", {"topic": self.topic, "payload": "api", "dedup_id": "k"})
        self.assertEqual([reader.message().payload for _ in range(2)], [b"first", b"api"])

    def test_an_abandoned_session_blocks_no_keyed_message(self):
        self.check_abandoned_session(self.topic)

    def test_nor_one_for_a_transient_group(self):
        self.call(200, "PUT", self.path, {"declared": False, "linger_s": 0})
        self.check_abandoned_session(self.group)

    def test_a_full_session_is_not_its_own_other_subscriber(self):
        self.subscribe(self.topic, client_id=self.topic, clean=False, expiry=900)
        writer = self.connect()
        self.fill()
        self.assertEqual(step(writer, self.topic, dedup_id="k").reason, RETRY_LATER)


class ClusterFullSessionTest(FullSessionTest):
    node_count = 3


@tier.deep_only
class FullStoreTest(StepCase):
    options = ("storage_map_size 20000000", "max_retained_bytes 1GB")

    def test_duplicates_are_acknowledged_without_using_the_reserve(self):
        client = self.connect(client_id="shop", clean=False, expiry=900)
        message = {"topic": "t", "payload": "x", "dedup_id": "known"}
        self.call(202, "POST", "/publish", message)
        self.assertEqual(step(client, "t", dedup_id="known").reason, 0x10)
        self.assertTrue(any(
            step(client, f"kept/{i}", bytes(200000), retain=True).reason == RETRY_LATER
            for i in range(1000)))
        before = self.get("/cluster/state")["applied_index"]
        for _ in range(100):
            self.assertEqual(step(client, "t", bytes(200000), dedup_id="known").reason, 0)
            self.assertTrue(self.call(200, "POST", "/publish", message).body["duplicate"])
        self.assertLess(self.get("/cluster/state")["applied_index"], before + 50)
        self.assertEqual(step(client, "t", dedup_id="new").reason, RETRY_LATER)

        client.publish("$dedup/known/t", "x", 2, wait=False, id=7)
        self.assertEqual(client.expect(mqtt.PUBREC).reason, 0)
        client.ack(mqtt.PUBREL, 7)
        self.assertEqual(client.expect(mqtt.PUBCOMP).reason, 0)


if __name__ == "__main__":
    unittest.main()
