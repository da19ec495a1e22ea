"""A small blocking MQTT client for tests: it shows every packet, does nothing
by itself, and can send what no library would."""
import select
import socket
import struct
import time

CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE, SUBACK, \
    UNSUBSCRIBE, UNSUBACK, PINGREQ, PINGRESP, DISCONNECT, AUTH = range(1, 16)


def varint(n):
    out = b""
    while True:
        n, low = n >> 7, n & 127
        out += bytes([low | (128 if n else 0)])
        if not n:
            return out


def text(s):
    b = s.encode() if isinstance(s, str) else s
    return struct.pack(">H", len(b)) + b


def packet(kind, flags, body):
    return bytes([kind << 4 | flags]) + varint(len(body)) + body


class Closed(Exception):
    pass


class Packet:
    def __init__(self, kind, flags, body, version):
        self.kind, self.flags, self.body = kind, flags, body
        self.reason = None
        at = 0
        if kind == PUBLISH:
            n = struct.unpack_from(">H", body)[0]
            self.topic = body[2:2 + n].decode()
            at = 2 + n
            self.qos = flags >> 1 & 3
            self.dup = bool(flags & 8)
            self.retain = bool(flags & 1)
            self.id = 0
            if self.qos:
                self.id = struct.unpack_from(">H", body, at)[0]
                at += 2
            if version == 5:
                at = self.properties_at(at)
            self.payload = body[at:]
        elif kind in (PUBACK, PUBREC, PUBREL, PUBCOMP):
            self.id = struct.unpack_from(">H", body)[0]
            self.reason = body[2] if len(body) > 2 else 0
        elif kind == CONNACK:
            self.present = bool(body[0] & 1)
            self.reason = body[1]
            if version == 5:
                self.properties_at(2)
        elif kind in (SUBACK, UNSUBACK):
            self.id = struct.unpack_from(">H", body)[0]
            at = 2
            if version == 5:
                at = self.properties_at(2)
            self.reasons = list(body[at:])
        elif kind == DISCONNECT:
            self.reason = body[0] if body else 0

    def properties_at(self, at):
        shift = length = 0
        while True:
            b = self.body[at]
            at += 1
            length |= (b & 127) << shift
            shift += 7
            if not b & 128:
                break
        self.properties = self.body[at:at + length]
        return at + length

    def __repr__(self):
        return "Packet(%d, %r)" % (self.kind, self.body[:60])


def of_kind(p, kind):
    assert p is not None, "no packet of type %d came" % kind
    assert p.kind == kind, "%r instead of type %d" % (p, kind)
    return p


class Client:
    def __init__(self, port, client_id="", clean=True, version=4, expiry=None,
                 keepalive=60, will=None, receive_max=None, connect=True,
                 timeout=10, properties=b"", username=None, password=None,
                 host="127.0.0.1", tls=None):
        self.version = version
        self.timeout = timeout
        self.buffer = b""
        self.next_id = 0
        self.early = []  # packets that came before a SUBACK or the answer to a PUBLISH
        self.sock = socket.create_connection((host, port), timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:  # an ssl.SSLContext
            self.sock = tls.wrap_socket(self.sock, server_hostname=host)
        if not connect:
            return
        flags = 2 if clean else 0
        props = properties
        if expiry is not None:
            props += b"\x11" + struct.pack(">I", expiry)
        if receive_max is not None:
            props += b"\x21" + struct.pack(">H", receive_max)
        payload = text(client_id)
        if will is not None:
            flags |= 4 | will.get("qos", 0) << 3 | \
                (32 if will.get("retain") else 0)
            if version == 5:
                p = b""
                if "delay" in will:
                    p = b"\x18" + struct.pack(">I", will["delay"])
                payload += varint(len(p)) + p
            payload += text(will["topic"]) + text(will["payload"])
        if username is not None:
            flags |= 128
            payload += text(username)
        if password is not None:
            flags |= 64
            payload += text(password)
        name = "MQIsdp" if version == 3 else "MQTT"
        body = text(name) + bytes([version, flags]) + \
            struct.pack(">H", keepalive)
        if version == 5:
            body += varint(len(props)) + props
        self.send(packet(CONNECT, 0, body + payload))
        self.connack = self.expect(CONNACK)

    def __del__(self):
        sock = getattr(self, "sock", None)
        if sock is not None:
            sock.close()

    def send(self, data):
        try:
            self.sock.sendall(data)
        except OSError as e:
            raise Closed(str(e)) from e

    def receive(self, timeout=None):
        """The next packet, or None when none comes in time."""
        end = time.monotonic() + (self.timeout if timeout is None else timeout)
        while True:
            p = self.take()
            if p is not None:
                return p
            left = end - time.monotonic()
            readable = select.poll()  # select() fails from descriptor 1024 on
            readable.register(self.sock, select.POLLIN)
            if left <= 0 or not readable.poll(left * 1000):
                return None
            try:
                data = self.sock.recv(65536)
            except OSError as e:
                raise Closed(str(e)) from e
            if not data:
                raise Closed("end of stream")
            self.buffer += data

    def take(self):
        b = self.buffer
        length = shift = 0
        for at in range(1, 5):
            if at >= len(b):
                return None
            length |= (b[at] & 127) << shift
            shift += 7
            if not b[at] & 128:
                break
        if len(b) < at + 1 + length:
            return None
        self.buffer = b[at + 1 + length:]
        return Packet(b[0] >> 4, b[0] & 15, b[at + 1:at + 1 + length],
                      self.version)

    def expect(self, kind, timeout=None):
        return of_kind(self.receive(timeout), kind)

    def next_answer(self):
        """The next packet that is no message. Messages that precede it are kept for message()."""
        while (p := self.receive()) is not None and p.kind == PUBLISH:
            self.early.append(p)
        return p

    def acknowledgement(self, kind):
        """As expect(), but messages that precede the packet are kept for message()."""
        return of_kind(self.next_answer(), kind)

    def new_id(self):
        self.next_id = self.next_id % 65535 + 1
        return self.next_id

    def publish(self, topic, payload=b"", qos=0, retain=False, wait=True,
                id=None, dup=False, properties=b""):
        body = text(topic)
        if qos:
            id = id or self.new_id()
            body += struct.pack(">H", id)
        if self.version == 5:
            body += varint(len(properties)) + properties
        if isinstance(payload, str):
            payload = payload.encode()
        self.send(packet(PUBLISH, dup << 3 | qos << 1 | retain, body + payload))
        if not wait or not qos:
            return id
        if qos == 1:
            p = self.acknowledgement(PUBACK)
        else:
            p = self.acknowledgement(PUBREC)
            if p.reason < 0x80:
                self.ack(PUBREL, id)
                p = self.acknowledgement(PUBCOMP)
        assert p.id == id
        return p

    def subscribe(self, filters, qos=0, wait=True, options=0, properties=b""):
        if isinstance(filters, str):
            filters = [filters]
        id = self.new_id()
        body = struct.pack(">H", id)
        if self.version == 5:
            body += varint(len(properties)) + properties
        for f in filters:
            body += text(f) + bytes([qos | options])
        self.send(packet(SUBSCRIBE, 2, body))
        if not wait:
            return id
        return self.suback()

    def suback(self):
        """The next SUBACK's reason codes. MQTT lets messages precede it."""
        while True:
            p = self.receive()
            assert p is not None, "no SUBACK"
            if p.kind == SUBACK:
                break
            self.early.append(p)
        return p.reasons

    def take_early(self):
        """For callers of receive(); message() returns these by itself."""
        early, self.early = self.early, []
        return early

    def unsubscribe(self, topic):
        id = self.new_id()
        body = struct.pack(">H", id) + (b"\0" if self.version == 5 else b"")
        self.send(packet(UNSUBSCRIBE, 2, body + text(topic)))
        return self.expect(UNSUBACK)

    def ack(self, kind, id):
        self.send(packet(kind, 2 if kind == PUBREL else 0,
                         struct.pack(">H", id)))

    def message(self, timeout=None, ack=True):
        """The next PUBLISH, acknowledged; None when none comes."""
        while True:
            p = self.early.pop(0) if self.early else self.receive(timeout)
            if p is None or p.kind != PUBREL:
                break
            self.ack(PUBCOMP, p.id)
        if p is None:
            return None
        assert p.kind == PUBLISH, p
        if ack and p.qos:
            self.ack(PUBACK if p.qos == 1 else PUBREC, p.id)
        return p

    def ping(self):
        self.send(packet(PINGREQ, 0, b""))
        self.expect(PINGRESP)

    def disconnect(self):
        self.send(packet(DISCONNECT, 0, b""))
        self.close()

    def close(self):
        self.sock.close()
