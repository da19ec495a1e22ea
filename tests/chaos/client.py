"""An MQTT 5.0 client for thousands of messages a second: it resumes its session
at any node, resends as [MQTT-4.4.0-1] asks, and writes down all it does."""
import asyncio
import socket
import struct
import zlib

import system_modules  # noqa: F401
from history import now
from mqtt import (
    CONNACK, CONNECT, DISCONNECT, PINGREQ, PINGRESP, PUBACK, PUBCOMP, PUBLISH,
    PUBREC, PUBREL, SUBACK, SUBSCRIBE, UNSUBACK, UNSUBSCRIBE, packet, text,
    varint)

SILENCE_US = 5000000  # of a node that owes an answer; then another is tried
PING_US = 2000000
PINGREQ_PACKET = packet(PINGREQ, 0, b"")


def payload_of(topic, message):
    """Names its topic by a check sum, so that no other's can pass for it."""
    sum = zlib.crc32(topic, zlib.crc32(message))
    # Some queued messages are large enough to be stored once for all their queues.
    padding = sum % 1500 if topic.startswith(b"w11/") and sum % 4 == 0 else 0
    return b"%s %08x" % (message, sum) + b"." * padding


class Wire(asyncio.Protocol):
    """One connection. Its client may have gone on to the next one already."""

    def __init__(self, client, number):
        self.client, self.number = client, number
        self.transport = None
        self.buffer = b""
        self.out = []
        self.heard = self.asked = now()
        self.reason = "-"
        self.closed = False
        self.left = None  # since when its client tries to take it over
        self.over = asyncio.get_running_loop().create_future()

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        b = self.buffer + data if self.buffer else data
        at, end = 0, len(b)
        self.heard = when = now()
        handle = self.client.handle
        while end - at >= 2:
            length, body = b[at + 1], at + 2
            if length & 128:
                shift = 7
                length &= 127
                while body < end:
                    length |= (b[body] & 127) << shift
                    shift += 7
                    body += 1
                    if not b[body - 1] & 128:
                        break
                else:
                    break
            if body + length > end:
                break
            handle(self, when, b[at], b[body:body + length])
            at = body + length
        self.buffer = b[at:]
        self.flush()

    def flush(self):
        if self.out:
            self.transport.write(b"".join(self.out))
            self.out.clear()

    def connection_lost(self, _):
        self.closed = True
        self.client.gone = now()
        if self.left is not None:
            self.client.write("%d y %s %d %s %d" % (
                now(), self.client.name, self.number, self.reason, self.left))
        if not self.over.done():
            self.over.set_result(None)

    def watch(self, when):
        """Asks after the node; gives it up when nothing comes back."""
        if when - self.heard > SILENCE_US and self.asked > self.heard:
            self.transport.abort()
        elif when - max(self.heard, self.asked) > PING_US:
            self.asked = when
            self.out.append(PINGREQ_PACKET)
            self.flush()


class Client:
    """`load` has: history, random, nodes ([(host, port)]), and `ended`."""
    receive_max = 100

    def __init__(self, load, name, expiry=3600, nodes=None):
        self.load, self.name, self.expiry = load, name, expiry
        self.nodes = nodes or load.nodes
        self.write = load.history.write
        self.wire = None      # while connected: CONNACK came
        self.latest = None    # the last one that was
        self.gone = now()     # since when the last connection is over
        self.connections = 0
        self.session = "new"  # "new", "there", "?" (after a CONNECT unanswered)
        self.next_id = 0
        self.inflight = {}    # id -> [packet, message, phase], in order
        self.held = set()     # QoS 2 ids received, not released
        self.answers = {}     # id of SUBSCRIBE or UNSUBSCRIBE -> future;
                              # 0: something else that must come
        self.will = b""       # properties, topic and payload, as in CONNECT
        self.will_flags = 0
        self.finished = False  # to be set: ends its session, and then
        self.ended = False
        load.clients.append(self)

    # ---- connecting
    async def live(self):
        """Until `finished`; reconnects at once, to any node."""
        while not self.ended:
            wire = await self.connect()
            if wire is None:
                await asyncio.sleep(self.load.random.uniform(0.02, 0.2))
                continue
            if self.finished:
                self.leave(end_session=True)
            await wire.over
            self.lost(wire)

    async def connect(self, node=None):
        """A Wire with a good CONNACK, or None."""
        node = node or self.load.random.choice(self.nodes)
        self.connections += 1
        wire = Wire(self, self.connections)
        self.write("%d c %s %d %s" % (now(), self.name, wire.number, node[0]))
        wire.connack = asyncio.get_running_loop().create_future()
        try:
            async with asyncio.timeout(5):
                await asyncio.get_running_loop().create_connection(
                    lambda: wire, *node)
                wire.foreknown = {"new": "0", "there": "1"}.get(
                    self.session, "?")
                if self.session == "new":
                    self.session = "?"
                wire.transport.write(self.connect_packet())
                await asyncio.wait((wire.connack, wire.over),
                                   return_when=asyncio.FIRST_COMPLETED)
        except (OSError, TimeoutError):
            pass
        if self.wire is not wire:
            if wire.transport is not None:
                wire.transport.abort()
            return None
        await self.connected(wire)
        return wire

    def accepted(self, wire, when, body):
        """CONNACK; what follows may be in the same read."""
        if body[1] == 0 and not wire.over.done():
            wire.present = body[0] & 1
            if wire.foreknown == "1" and when - self.gone > self.expiry * 1e6:
                wire.foreknown = "?"  # the node came to it too late
            self.write("%d k %s %d 0 %d %s" % (
                when, self.name, wire.number, wire.present, wire.foreknown))
            self.session = "there" if self.expiry else "new"
            self.wire = self.latest = wire
            self.resume(wire, wire.present)
        wire.connack.set_result(None)

    def connect_packet(self):
        properties = b"\x11" + struct.pack(">I", self.expiry) + \
            b"\x21" + struct.pack(">H", self.receive_max)
        return packet(CONNECT, 0, text("MQTT") +
                      bytes([5, self.will_flags | (0 if self.expiry else 2)]) +
                      b"\0\x3c" + varint(len(properties)) + properties +
                      text(self.client_id()) + self.will)

    def client_id(self):
        return self.name

    async def connected(self, wire):
        pass

    def lost(self, wire):
        self.write("%d x %s %d %s" % (now(), self.name, wire.number,
                                      wire.reason))
        if self.wire is wire:
            self.wire = None
            self.answers.clear()

    def move(self):
        """Connects anew though the connection stands: the next one takes the
        session over."""
        if self.wire is not None and not self.wire.over.done() and \
                not self.wire.transport.is_closing():
            self.wire.left = now()
            # A fault can lose the node's reset. A probe ends only a connection that it has closed.
            link = self.wire.transport.get_extra_info("socket")
            link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 10)
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 3)
            self.load.left_behind.append(self.wire)
            self.wire.over.set_result(None)

    def drop(self):
        """As if the network were gone."""
        if self.wire is not None:
            self.wire.transport.abort()

    def finish(self):
        self.finished = True
        self.leave(end_session=True)

    def leave(self, end_session=False):
        if self.wire is not None and not self.wire.transport.is_closing():
            self.ended = end_session
            properties = b"\x11\0\0\0\0" if end_session else b""
            self.wire.out.append(packet(
                DISCONNECT, 0, b"\0" + varint(len(properties)) + properties))
            self.wire.flush()
            self.wire.transport.close()

    def owed(self):
        """Answers, and a connection."""
        return len(self.inflight) + len(self.answers) + \
            (self.wire is None and not self.ended)

    # ---- sending
    def take_id(self):
        while True:
            self.next_id = self.next_id % 65535 + 1
            if self.next_id not in self.inflight and \
                    self.next_id not in self.answers:
                return self.next_id

    def publish(self, topic, message, qos, retain=0, properties=b"",
                payload=None):
        """Written at the next flush of the connection, if there is one."""
        id = self.take_id()
        topic = topic.encode()
        if payload is None:
            payload = payload_of(topic, message.encode())
        p = packet(PUBLISH, qos << 1 | retain, text(topic) +
                   struct.pack(">H", id) + varint(len(properties)) +
                   properties + payload)
        self.inflight[id] = [p, message, 0]
        self.write("%d s %s %s" % (now(), self.name, message))
        if self.wire is not None:
            self.wire.out.append(p)

    def resume(self, wire, present):
        """A session that is gone without our doing is judged by `k`."""
        if not present:
            self.held.clear()
        for id, entry in list(self.inflight.items()):
            p, message, phase = entry
            if phase == 1 and present:
                wire.out.append(packet(PUBREL, 2, struct.pack(">H", id)))
            elif phase == 1:
                del self.inflight[id]
            else:
                self.write("%d z %s" % (now(), message))
                self.resent(message)
                wire.out.append(bytes([p[0] | 8]) + p[1:] if present else p)
        wire.flush()

    async def ask(self, kind, body):
        """SUBSCRIBE, UNSUBSCRIBE: reason codes, or None when the connection
        ended before."""
        wire = self.wire
        if wire is None:
            return None
        id = self.take_id()
        self.answers[id] = answer = asyncio.get_running_loop().create_future()
        wire.out.append(self.request(kind, id, body))
        wire.flush()
        await asyncio.wait((answer, wire.over),
                           return_when=asyncio.FIRST_COMPLETED)
        return answer.result() if answer.done() else None

    def request(self, kind, id, body):
        return packet(kind, 2, struct.pack(">H", id) + b"\0" + body)

    async def subscribe(self, *filters, qos=2):
        return await self.ask(SUBSCRIBE, b"".join(
            text(f) + bytes([qos]) for f in filters))

    async def unsubscribe(self, *topics):
        return await self.ask(UNSUBSCRIBE, b"".join(map(text, topics)))

    # ---- receiving
    def handle(self, wire, when, first, body):
        kind = first >> 4
        if kind == PUBLISH:
            self.take(wire, when, first, body)
        elif kind == CONNACK:
            self.accepted(wire, when, body)
        elif kind == DISCONNECT:
            wire.reason = "%02x" % (body[0] if body else 0)
        elif wire is not self.wire or kind == PINGRESP:
            pass
        elif kind in (PUBACK, PUBREC):
            self.answered(wire, when, kind, body)
        elif kind == PUBCOMP:
            self.inflight.pop(body[0] << 8 | body[1], None)
        elif kind == PUBREL:
            self.held.discard(body[0] << 8 | body[1])
            wire.out.append(b"\x70\x02" + body[:2])
        elif kind in (SUBACK, UNSUBACK):
            answer = self.answers.pop(body[0] << 8 | body[1], None)
            if answer is not None:
                answer.set_result(list(body[3:]))

    def answered(self, wire, when, kind, body):
        id = body[0] << 8 | body[1]
        entry = self.inflight.get(id)
        if entry is None:
            return
        reason = body[2] if len(body) > 2 else 0
        if entry[2] == 0:
            self.write("%d a %s %02x" % (when, entry[1], reason))
            self.acknowledged(entry[1], reason)
        if kind == PUBACK or reason >= 0x80:
            del self.inflight[id]
        else:
            entry[2] = 1
            wire.out.append(b"\x62\x02" + body[:2])

    def acknowledged(self, message, reason):
        pass

    def resent(self, message):
        pass

    def take(self, wire, when, first, body):
        n = body[0] << 8 | body[1]
        topic = body[2:2 + n]
        at = 2 + n
        qos = first >> 1 & 3
        id = 0
        if qos:
            id = body[at] << 8 | body[at + 1]
            at += 2
        length = body[at]  # of the properties; ours are short
        payload = body[at + 1 + length:]
        if wire is not self.latest:
            self.write("%d o %s %d %s" % (
                when, self.name, wire.number,
                payload.partition(b" ")[0].decode()))
            return
        if qos == 1:
            wire.out.append(b"\x40\x02" + id.to_bytes(2))
        elif qos == 2:
            wire.out.append(b"\x50\x02" + id.to_bytes(2))
            if id in self.held:
                return
            self.held.add(id)
        self.received(wire, when, first, topic, id, payload)

    def received(self, wire, when, first, topic, id, payload):
        message = payload.partition(b" ")[0]
        if payload != payload_of(topic, message):
            self.write("%d ! %s got %r on %r" % (when, self.name, payload,
                                                 topic))
            return
        message = message.decode()
        self.write("%d r %s %d %s %d %d" % (when, self.name, wire.number,
                                            message, first >> 3 & 1, id))
        self.load.ledger.arrived(self.name, message)

    async def stay(self, wire, seconds):
        """Waits; False when the connection ended meanwhile."""
        await asyncio.wait((wire.over,), timeout=seconds)
        return wire is self.wire and not wire.over.done()
