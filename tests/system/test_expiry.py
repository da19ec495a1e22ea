"""No message arrives with a longer expiry interval than it was published with."""
import struct
import unittest

import mqtt
from test_clean_sessions import Base

EXPIRY = b"\x02" + struct.pack(">I", 100)


class ExpiryTest(Base):
    nodes = 3

    def test_on_each_path(self):
        paths = {"mesh": (False, "x"), "large": (False, "x" * 40_000), "log": (True, "x")}
        for topic, (retain, payload) in paths.items():
            subscribers = [self.subscriber(topic, 0, node, version=5) for node in (0, 1, 2) * 2]
            publishers = [self.client(node, version=5) for node in range(3)]
            seen = set()
            for publisher in publishers * 150:
                publisher.publish(topic, payload, retain=retain, properties=EXPIRY)
                seen |= {struct.unpack(">xI", subscriber.expect(mqtt.PUBLISH).properties)[0]
                         for subscriber in subscribers}
            with self.subTest(topic):
                self.assertEqual(max(seen), 100)


if __name__ == "__main__":
    unittest.main()
