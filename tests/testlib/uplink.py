"""What a bridge connects to in tests: a link with faults, and a broker that follows a script."""
import contextlib
import queue
import socket
import struct
import threading
import time

import mqtt

CLOSE, IGNORE = "close", "ignore"


def spawn(function, *args):
    def run():
        with contextlib.suppress(OSError, ValueError, mqtt.Closed):
            function(*args)
    threading.Thread(target=run, daemon=True).start()


def hang_up(sock):
    with contextlib.suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)
    sock.close()


class Server:
    """Listens on loopback. It closes the next `refusals` connections, as a load balancer does."""

    def __init__(self, buffer_bytes=None):
        self.listener = socket.create_server(("127.0.0.1", 0))
        if buffer_bytes:
            self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer_bytes)
        self.port = self.listener.getsockname()[1]
        self.sockets = []
        self.refusals = 0
        spawn(self.accept)

    def accept(self):
        while True:
            sock, _ = self.listener.accept()
            if self.refusals > 0:
                self.refusals -= 1
                sock.close()
            else:
                spawn(self.serve, self.track(sock))

    def track(self, sock):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sockets.append(sock)
        return sock

    def cut(self):
        self.refusals = float("inf")
        while self.sockets:
            hang_up(self.sockets.pop())

    def heal(self):
        self.refusals = 0

    def close(self):
        self.cut()
        hang_up(self.listener)


class Link(Server):
    """Forwards to a port. While `silent` is set, it drops everything without closing."""

    def __init__(self, target, round_trip_s=0, bits_per_s=None):
        self.target, self.delay_s, self.bits_per_s = target, round_trip_s / 2, bits_per_s
        self.silent = False
        self.downlink = threading.Lock()
        super().__init__(buffer_bytes=4096 if bits_per_s else None)

    def serve(self, near):
        far = self.track(socket.create_connection(("127.0.0.1", self.target)))
        for source, sink in ((near, far), (far, near)):
            line = queue.SimpleQueue()
            spawn(self.read, source, line)
            spawn(self.write, sink, line)

    def read(self, source, line):
        try:
            while data := source.recv(512 if self.bits_per_s else 1 << 20):
                if self.bits_per_s:
                    time.sleep(len(data) * 8 / self.bits_per_s)
                if not self.silent:
                    line.put((time.monotonic() + self.delay_s, data))
        finally:
            line.put(None)

    def downlink_stalled(self):
        """A context in which the target's data waits. It then arrives in one piece."""
        return self.downlink

    def write(self, sink, line):
        is_downlink = sink.getsockname()[1] == self.port
        for due, data in iter(line.get, None):
            time.sleep(max(0, due - time.monotonic()))
            if is_downlink and self.downlink.locked():
                with self.downlink:
                    data += b"".join(line.get()[1] for _ in range(line.qsize()))
            sink.sendall(data)
        hang_up(sink)


class Connection(mqtt.Client):
    def __init__(self, sock):
        self.sock, self.buffer, self.version, self.timeout, self.next_id = sock, b"", 4, 600, 0

    def reply(self, kind, head, properties=b"", tail=b""):
        if self.version == 5:
            head += mqtt.varint(len(properties)) + properties
        self.send(mqtt.packet(kind, 0, head + tail))


class ScriptedBroker(Server):
    """Records what it accepts, and routes nothing. `verdict(message)` returns a reason code, CLOSE
    or IGNORE; `admit(connect body)` and `grant(filter)` are similar."""

    def __init__(self, verdict=lambda message: 0, properties=b""):
        self.verdict, self.properties = verdict, properties
        self.admit = lambda body: 0
        self.grant = lambda topic_filter: 1
        self.accepted, self.connects, self.filters = [], [], []
        super().__init__()

    def payloads(self, prefix):
        return [m.payload for m in self.accepted if m.topic.startswith(prefix)]

    def serve(self, sock):
        handlers = {mqtt.CONNECT: self.on_connect, mqtt.PUBLISH: self.on_publish,
                    mqtt.SUBSCRIBE: self.on_subscribe,
                    mqtt.PINGREQ: lambda c, _: c.send(mqtt.packet(mqtt.PINGRESP, 0, b""))}
        connection = Connection(sock)
        while packet := connection.receive():
            if packet.kind in handlers and handlers[packet.kind](connection, packet) == CLOSE:
                break
        hang_up(sock)

    def on_connect(self, connection, packet):
        connection.version = packet.body[6] & 0x7F
        reason = self.admit(packet.body)
        if reason != CLOSE:
            connection.reply(mqtt.CONNACK, bytes([0, reason]), self.properties)
        if reason != 0:
            return CLOSE
        self.connects.append(packet.body)
        self.connection = connection

    def on_publish(self, connection, message):
        if message.topic.startswith("$SYS"):
            return None
        reason = self.verdict(message)
        if reason == 0:
            self.accepted.append(message)
        if message.qos and reason not in (CLOSE, IGNORE):
            connection.send(mqtt.packet(
                mqtt.PUBACK, 0, struct.pack(">H", message.id) + bytes([reason] if reason else [])))
        return reason

    def on_subscribe(self, connection, packet):
        at = packet.properties_at(2) if connection.version == 5 else 2
        reasons = []
        while at < len(packet.body):
            end = at + 2 + struct.unpack_from(">H", packet.body, at)[0]
            self.filters.append(packet.body[at + 2:end].decode())
            reasons.append(self.grant(self.filters[-1]))
            at = end + 1
        connection.reply(mqtt.SUBACK, packet.body[:2], tail=bytes(reasons))
