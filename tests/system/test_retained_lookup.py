"""SUBSCRIBE with retained-lookup: the SUBACK follows a topic's value, or proves there is none."""
import pathlib
import tempfile
import time
import unittest

import harness
import mqtt

LOOKUP = b"\x26" + mqtt.text("retained-lookup") + mqtt.text("true")
SENT = b"\x26" + mqtt.text("retained-sent")


def answer(client):
    """Reads up to the next SUBACK. Returns its retained-sent, and the payloads at QoS 0."""
    payloads = []
    while (packet := client.receive(60)).kind != mqtt.SUBACK:
        if packet.kind == mqtt.PUBLISH and packet.qos == 0:
            assert packet.retain, packet
            payloads.append(packet.payload)
    return packet.properties.partition(SENT)[2][2:].decode(), payloads


def look_up(client, topic):
    client.subscribe(topic, qos=1, wait=False, properties=LOOKUP)
    return answer(client)


class LookupTest(unittest.TestCase):
    def start(self, count=1, *options):
        self.cluster = self.enterContext(harness.Cluster(count, options=options))
        self.writer = self.client(self.cluster.leader())

    def client(self, node=None, **options):
        client = mqtt.Client((node or self.cluster.nodes[0]).mqtt, version=5, **options)
        self.addCleanup(client.close)
        return client

    def retain(self, topic, payload, **options):
        self.writer.publish(topic, payload, qos=1, retain=True, **options)

    def test_the_value_comes_once_and_the_subscription_stays(self):
        self.start()
        self.retain("kept", "1")
        for reader in self.client(), self.client(client_id="stored", clean=False, expiry=60):
            self.assertEqual(look_up(reader, "none"), ("false", []))
            for _ in range(2):
                self.assertEqual(look_up(reader, "kept"), ("true", [b"1"]))
            self.writer.publish("none", "live", qos=1)
            self.assertEqual(reader.message(60).payload, b"live")
            reader.disconnect()

    def test_an_expired_or_deleted_value_is_none(self):
        self.start()
        self.retain("expired", "1", properties=b"\x02\0\0\0\1")
        for payload in "1", "":
            self.retain("deleted", payload)
        time.sleep(1.1)
        for topic in "expired", "deleted":
            self.assertEqual(look_up(self.client(), topic), ("false", []))

    def test_only_one_plain_topic_is_accepted(self):
        self.start()
        reader = self.client()
        for filters in ["a/+"], ["#"], ["$queue/a"], ["$SYS/brokers"], ["a", "b"]:
            self.assertEqual(reader.subscribe(filters, qos=1, properties=LOOKUP),
                             [0x83] * len(filters))
        other = LOOKUP.replace(b"true", b"TRUE")
        reader.subscribe("a/+", wait=False, properties=other)
        self.assertEqual(reader.expect(mqtt.SUBACK).properties, b"")

    def test_a_full_window_does_not_delay_the_value(self):
        self.start(1, "max_inflight_messages 1")
        reader = self.client()
        reader.subscribe("busy", qos=1)
        for topic in "busy", "busy", "kept":
            self.retain(topic, "1")
        self.assertEqual(look_up(reader, "kept"), ("true", [b"1"]))

    def test_a_client_that_does_not_read_is_told_to_retry(self):
        """The value fits into half of the bound. Above the bound, the node would stop reading."""
        self.start(1, "max_output_bytes 1MiB")
        self.retain("large", large := b"x" * 400_000)
        reader = self.client()
        for _ in range(100):
            reader.subscribe("large", qos=1, wait=False, properties=LOOKUP)
        harness.wait_until(
            lambda: self.cluster.nodes[0].api("/api/v5/metrics?aggregate=true")[1][
                "packets.suback.sent"] == 100, 60, "all answers")
        answers = [answer(reader) for _ in range(100)]
        self.assertEqual({(sent, len(payloads)) for sent, payloads in answers},
                         {("true", 1), ("retry", 0)})
        self.assertEqual(look_up(reader, "large"), ("true", [large]))

    def test_a_denied_topic_is_refused(self):
        rules = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "acl")
        rules.write_text("topic write secret\ntopic readwrite open\n")
        self.start(1, f"acl_file {rules}")
        for topic in "secret", "open":
            self.retain(topic, "1")
        self.assertEqual(self.client().subscribe("secret", 1, properties=LOOKUP), [0x87])
        self.assertEqual(look_up(self.client(), "open"), ("true", [b"1"]))

    def test_every_node_has_a_value_that_was_just_acknowledged(self):
        """Also a node that was frozen meanwhile, and reads the SUBSCRIBE before the log."""
        self.start(3)
        followers = self.cluster.followers()
        readers = [self.client(node) for node in followers]
        for number in range(100):
            for reader in readers:
                topic = "same" if number % 2 else f"new/{number}/{id(reader)}"
                self.retain(topic, value := b"%d %d" % (number, id(reader)))
                self.assertEqual(look_up(reader, topic), ("true", [value]))
                if topic != "same":
                    reader.unsubscribe(topic)
        followers[0].pause()
        self.retain("frozen", "1")
        readers[0].subscribe("frozen", qos=1, wait=False, properties=LOOKUP)
        followers[0].resume()
        try:
            found = answer(readers[0])
        except mqtt.Closed:  # the node has lost its lease
            followers[0].wait_serving(60)
            found = look_up(self.client(followers[0]), "frozen")
        self.assertEqual(found, ("true", [b"1"]))


if __name__ == "__main__":
    unittest.main()
