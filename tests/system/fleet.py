"""Many persistent sessions, and a bystander that has no part in their traffic."""
import socket
import struct
import threading
import time

import mqtt

AT_ONCE = 500  # connections


def batches(numbers):
    return (numbers[i:i + AT_ONCE] for i in range(0, len(numbers), AT_ONCE))


def connect(port, number, expiry, will=None):
    """Sends the CONNECT of device `number` (MQTT 5.0), and does not wait for the answer."""
    client = mqtt.Client(port, version=5, connect=False, timeout=120)
    # A reset leaves no TIME_WAIT state, so a million connections do not run out of ports.
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    flags, payload = 0, mqtt.text("device-%d" % number)
    if will is not None:
        flags, payload = 4 | 1 << 3, payload + b"\0" + mqtt.text(will) + mqtt.text(str(number))
    header = mqtt.text("MQTT") + struct.pack(">BBHBBI", 5, flags, 600, 5, 0x11, expiry)
    client.send(mqtt.packet(mqtt.CONNECT, 0, header + payload))
    return client


def subscribe_and_leave(port, numbers, topic, expiry=86400):
    for batch in batches(numbers):
        clients = [connect(port, number, expiry) for number in batch]
        for client in clients:
            client.expect(mqtt.CONNACK)
            client.subscribe(topic, 1, wait=False)
        for client in clients:
            client.expect(mqtt.SUBACK)
            client.close()


def collect(port, numbers, count):
    """Resumes the sessions. Yields the first `count` payloads of each."""
    for batch in batches(numbers):
        clients = [connect(port, number, 86400) for number in batch]
        got = [[] for _ in clients]
        for client in clients:
            client.expect(mqtt.CONNACK)
        while any(len(payloads) < count for payloads in got):
            for client, payloads in zip(clients, got):
                acks = []
                packet = client.expect(mqtt.PUBLISH) if len(payloads) < count else None
                while packet is not None:
                    payloads.append(packet.payload)
                    acks.append(struct.pack(">BBH", mqtt.PUBACK << 4, 2, packet.id))
                    packet = client.take()
                client.send(b"".join(acks))
        for client in clients:
            client.disconnect()
        yield from got


class Bystander(threading.Thread):
    """Publishes a durable message every 10 ms on a topic of its own. `waits` has the seconds
    until each acknowledgement; a refusal or a lost connection fails the `with` block."""

    def __init__(self, port):
        super().__init__()
        self.client = mqtt.Client(port, "bystander-%d" % port, version=5, timeout=120)
        self.waits = []
        self.error = None
        self.stopped = threading.Event()

    def run(self):
        try:
            while not self.stopped.wait(0.01):
                began = time.monotonic()
                reason = self.client.publish("bystander", b"x", 1, retain=True).reason
                assert reason < 0x80, "refused with 0x%02x" % reason
                self.waits.append(time.monotonic() - began)
        except (AssertionError, OSError, mqtt.Closed) as error:
            self.error = error

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, value, trace):
        self.stopped.set()
        self.join()
        self.client.close()
        if kind is None and self.error is not None:
            raise AssertionError("the bystander failed: %r" % self.error)
