"""Helpers for the tests of atomic steps."""
import mqtt
from testlib.control_case import PATIENCE_S, ControlCase

FINISHED, NOT_PENDING, NOT_AUTHORIZED, MALFORMED, RETRY_LATER = 0x80, 0x83, 0x87, 0x90, 0x97


def pairs(**properties):
    """Encodes user properties; dedup_id stands for dedup-id."""
    return b"".join(b"\x26" + mqtt.text(name.replace("_", "-")) + mqtt.text(str(value))
                    for name, value in properties.items())


def user_properties(message):
    """Of a PUBLISH that has no other properties."""
    data, texts = message.properties, []
    while data:
        data = data[1:]
        for _ in range(2):
            end = 2 + int.from_bytes(data[:2], "big")
            texts.append(data[2:end].decode())
            data = data[end:]
    return dict(zip(texts[::2], texts[1::2]))


def step(client, topic, payload="x", qos=1, retain=False, **properties):
    """Returns the acknowledgement. Deliveries that precede it are kept for message()."""
    packet_id = client.publish(topic, payload, qos, retain, wait=False,
                               properties=pairs(**properties))
    answer = client.next_answer()
    if answer.kind == mqtt.PUBREC and answer.reason < 0x80:
        client.ack(mqtt.PUBREL, packet_id)
        client.expect(mqtt.PUBCOMP)
    return answer


class StepCase(ControlCase):
    def connect(self, node=None, version=5, **options):
        client = mqtt.Client((node or self.node).mqtt, version=version, timeout=PATIENCE_S,
                             **options)
        self.addCleanup(client.close)
        return client

    def assert_refused(self, answer, reason, text):
        self.assertEqual(answer.reason, reason, answer)
        self.assertIn(text.encode(), answer.body)

    def assert_disconnected(self, client):
        with self.assertRaises(mqtt.Closed):
            client.receive()
