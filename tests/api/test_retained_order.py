"""An update at QoS 0 does not overtake the retained value that a new subscription still awaits."""
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster
from test_clean_sessions import publish_all, publishes


class RetainedOrder(unittest.TestCase):
    def check(self, count, old=b"old", new=b"new", clean=False):
        node, = self.enterContext(Cluster(1)).nodes
        topics = [f"state/{i:04}" for i in range(count)]
        publisher = mqtt.Client(node.mqtt, "publisher")
        publish_all(publisher, ((topic, old) for topic in [*topics, "state/end"]), retain=True)
        subscriber = mqtt.Client(node.mqtt, "subscriber", clean=clean)
        subscriber.subscribe("state/#", 1)
        for _ in range(5):  # commits, between which the leader queues further slices
            publisher.publish("other", b"x", 1, retain=True)
        publisher.send(publishes(publisher, ((topic, new) for topic in topics), 0, retain=True))
        publisher.publish("other", b"x", 1, retain=True)

        awaited = {*topics, "state/end"}
        while awaited:
            message = subscriber.message()
            self.assertTrue(message.topic in awaited, f"{message.topic} came after its update")
            if message.payload == new or message.topic == "state/end":
                awaited.remove(message.topic)

    def test_a_clean_session(self):
        self.check(3000, clean=True)

    def test_a_persistent_session(self):
        self.check(100)

    def test_deleted_values(self):
        self.check(100, new=b"")

    def test_more_values_than_the_state_machine_has_in_flight(self):
        self.check(3000)

    def test_more_bytes_than_the_state_machine_has_in_flight(self):
        self.check(100, old=bytes(250000))

    def test_qos_0_does_not_wait_behind_live_messages_with_the_retain_flag(self):
        node, = self.enterContext(Cluster(1)).nodes
        publisher = mqtt.Client(node.mqtt, "publisher")
        retain_as_published = 8
        for name, expiry in (("clean", None), ("persistent", 100)):
            with self.subTest(name):
                subscriber = mqtt.Client(node.mqtt, name, clean=not expiry, version=5,
                                         expiry=expiry, receive_max=1)
                subscriber.subscribe(f"{name}/#", 1, options=retain_as_published)
                publish_all(publisher, [(f"{name}/state", b"x")] * 5, retain=True)
                self.assertEqual(subscriber.message(ack=False).payload, b"x")
                publisher.publish(f"{name}/reply", b"reply")
                self.assertEqual(subscriber.expect(mqtt.PUBLISH).payload, b"reply")


if __name__ == "__main__":
    unittest.main()
