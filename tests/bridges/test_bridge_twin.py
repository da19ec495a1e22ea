"""The same bridge files on Mosquitto and on Avocet, each with a Mosquitto as its hub. Avocet must
deliver everything that Mosquitto does. The deep tier lasts beyond two default keepalives."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import MOSQUITTO
from testlib.bridge_case import V5, BridgeCase, bridge, retained
from testlib.twins import Avocet, mosquitto
from testlib.uplink import Link, spawn

BOTH_WAYS = ["topic up/# out 1", "topic down/# in 1", "topic both/# both 1",
             "topic # both 1 here/ there/"]
FILES = {
    "defaults": ["topic up/# out"],
    "MQTT 3.1.1": [*BOTH_WAYS, "topic $share/g/orders/# in 1"],
    "MQTT 5.0": [*BOTH_WAYS, V5],
    "clean session": [*BOTH_WAYS, "cleansession true"],
}
TOPICS = {"site": ("up", "both", "here"), "hub": ("down", "both", "there", "orders")}
STATE = "$SYS/broker/connection/site/state"


class Pair:
    """A site and its hub, with a publisher and a subscriber on each."""

    def __init__(self, case, start_site, lines):
        hub = case.own(mosquitto())
        self.link = case.own(Link(hub.port, round_trip_s=0.02))
        site = case.own(start_site(*bridge(self.link.port, *lines)))
        self.ports = {"site": site.port, "hub": hub.port}
        self.publishers, self.delivered, self.states = {}, set(), [b"0"]
        for side, port in self.ports.items():
            self.publishers[side] = case.client(port, keepalive=0)
            subscriber = case.own(mqtt.Client(port, keepalive=0, timeout=600))
            subscriber.subscribe(["+/event", STATE], 1)
            spawn(self.record, side, subscriber)

    def record(self, side, subscriber):
        for message in iter(subscriber.message, None):
            if message.topic != STATE:
                self.delivered.add((side, message.topic, message.payload))
            elif side == "hub":
                self.states.append(message.payload)

    def publish(self, label):
        for side, publisher in self.publishers.items():
            for topic in TOPICS[side]:
                for qos in (0, 1):
                    payload = f"{label} from {side} at QoS {qos}"
                    publisher.publish(topic + "/event", payload, qos)
                    publisher.publish(f"{topic}/{side}{qos}", payload, qos, retain=True)

    def current_values(self, label):
        return {(side, topic) for side, port in self.ports.items()
                for topic, payload in retained(port).items() if payload.startswith(label.encode())}


@unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
class TwinTest(BridgeCase):
    def setUp(self):
        names = list(FILES) if tier.DEEP else ["MQTT 3.1.1"]
        self.twins = {name: [Pair(self, start, FILES[name]) for start in (mosquitto, Avocet)]
                      for name in names}
        self.pairs = [pair for twins in self.twins.values() for pair in twins]

    def await_state(self, state):
        self.await_equal(lambda: {pair.states[-1] for pair in self.pairs}, {state})
        time.sleep(1)  # Mosquitto announces itself before it subscribes

    def publish(self, label):
        for pair in self.pairs:
            pair.publish(label)

    def compare(self, label):
        for name, (theirs, ours) in self.twins.items():
            with self.subTest(file=name, phase=label):
                expected = theirs.current_values(label)
                self.await_equal(lambda: expected - ours.current_values(label), set(), 20)
                self.await_equal(lambda: set(theirs.delivered) - ours.delivered, set(), 20)
                self.assertIn(("hub", "up/event", b"first from site at QoS 0"), theirs.delivered)

    def test_avocet_loses_nothing_that_mosquitto_delivers(self):
        self.await_state(b"1")
        self.publish("first")
        changes = [len(pair.states) for pair in self.pairs]
        end = time.monotonic() + (130 if tier.DEEP else 0)
        while (now := time.monotonic()) < end:
            self.publish(f"steady {now}")
            time.sleep(1)
        self.publish("last")
        self.compare("last")
        self.assertEqual([len(pair.states) for pair in self.pairs], changes, "none reconnects")
        for outage in range(2 if tier.DEEP else 1):
            for pair in self.pairs:
                pair.link.cut()
            self.await_state(b"0")
            self.publish(f"outage {outage}")
            for pair in self.pairs:
                pair.link.heal()
            self.await_state(b"1")
            self.compare(f"outage {outage}")
            self.publish(f"after {outage}")
            self.compare(f"after {outage}")


if __name__ == "__main__":
    unittest.main()
