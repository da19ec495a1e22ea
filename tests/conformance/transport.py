"""The byte streams that MQTT runs over: TCP, TLS, WebSocket (RFC 6455) in both,
and unix sockets. Each has send, receive, finish and close."""
import base64
import functools
import hashlib
import os
import socket
import ssl
import struct
import time

KINDS = ("tcp", "tls", "ws", "wss", "unix")
GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10


class Closed(Exception):
    """The other side ended the stream."""


class SocketStream:
    def __init__(self, sock):
        self.sock = sock

    def send(self, octets):
        try:
            self.sock.settimeout(10)
            self.sock.sendall(octets)
        except OSError as e:
            raise Closed(str(e)) from e

    def receive(self, seconds):
        """Some bytes; None when none come in time."""
        if seconds <= 0:
            seconds = 0.001
        try:
            self.sock.settimeout(seconds)
            octets = self.sock.recv(65536)
        except (socket.timeout, ssl.SSLWantReadError):
            return None
        except OSError as e:
            raise Closed(str(e)) from e
        if not octets:
            raise Closed("end of stream")
        return octets

    def finish(self):
        """Says that no more comes from here, and still reads (TCP only)."""
        self.sock.shutdown(socket.SHUT_WR)

    def close(self):
        self.sock.close()


class WebSocketStream:
    """The client's end; one binary frame for each send."""

    def __init__(self, stream, host="127.0.0.1", path="/mqtt",
                 protocols="mqtt", version="13", headers=()):
        self.stream = stream
        self.buffer = b""
        self.message = None  # kind of the message that is being received
        self.kinds = []      # of all data messages that came
        key = base64.b64encode(os.urandom(16)).decode()
        lines = ["GET %s HTTP/1.1" % path, "Host: %s" % host,
                 "Upgrade: websocket", "Connection: Upgrade",
                 "Sec-WebSocket-Key: " + key,
                 "Sec-WebSocket-Version: " + version]
        if protocols is not None:
            lines.append("Sec-WebSocket-Protocol: " + protocols)
        lines += headers
        stream.send(("\r\n".join(lines) + "\r\n\r\n").encode())
        self.read_answer()
        if self.status == 101:
            want = base64.b64encode(hashlib.sha1(
                (key + GUID).encode()).digest()).decode()
            assert self.headers.get("sec-websocket-accept") == want, \
                self.headers
            assert self.headers.get("upgrade", "").lower() == "websocket"

    def read_answer(self):
        end = time.monotonic() + 10
        while b"\r\n\r\n" not in self.buffer:
            octets = self.stream.receive(end - time.monotonic())
            assert octets is not None, "no answer to the upgrade"
            self.buffer += octets
        head, self.buffer = self.buffer.split(b"\r\n\r\n", 1)
        lines = head.decode().split("\r\n")
        self.status = int(lines[0].split(" ")[1])
        self.headers = {}
        for line in lines[1:]:
            name, value = line.split(":", 1)
            self.headers[name.strip().lower()] = value.strip()

    def send(self, octets):
        self.send_frame(BINARY, octets)

    def send_frame(self, kind, octets, final=True, masked=True, reserved=0):
        """A frame as is; `masked` false is a violation by a client."""
        head = bytes([(128 if final else 0) | reserved << 4 | kind])
        bit = 128 if masked else 0
        if len(octets) < 126:
            head += bytes([bit | len(octets)])
        elif len(octets) < 65536:
            head += bytes([bit | 126]) + struct.pack(">H", len(octets))
        else:
            head += bytes([bit | 127]) + struct.pack(">Q", len(octets))
        if masked:
            mask = os.urandom(4)
            long = mask * (len(octets) // 4 + 1)
            octets = (int.from_bytes(octets, "big") ^ int.from_bytes(
                long[:len(octets)], "big")).to_bytes(len(octets), "big")
            head += mask
        self.stream.send(head + octets)

    def take_frame(self):
        """(kind, final, bytes) of the first frame received; None: not whole."""
        b = self.buffer
        if len(b) < 2:
            return None
        assert not b[1] & 128, "a server's frame is masked"
        assert not b[0] & 0x70, "reserved bits of a frame are set"
        length, at = b[1] & 127, 2
        if length == 126:
            if len(b) < 4:
                return None
            length, at = struct.unpack_from(">H", b, 2)[0], 4
        elif length == 127:
            if len(b) < 10:
                return None
            length, at = struct.unpack_from(">Q", b, 2)[0], 10
        if len(b) < at + length:
            return None
        self.buffer = b[at + length:]
        return b[0] & 15, bool(b[0] & 128), b[at:at + length]

    def receive_frame(self, seconds):
        end = time.monotonic() + seconds
        while True:
            frame = self.take_frame()
            if frame is not None:
                return frame
            octets = self.stream.receive(end - time.monotonic())
            if octets is None:
                return None
            self.buffer += octets

    def receive(self, seconds):
        end = time.monotonic() + seconds
        while True:
            frame = self.receive_frame(max(0, end - time.monotonic()))
            if frame is None:
                return None
            kind, final, octets = frame
            if kind == CLOSE:
                raise Closed("close frame %s" % octets[:2].hex())
            if kind == PING:
                self.send_frame(PONG, octets)
                continue
            if kind == PONG:
                continue
            if kind != CONTINUATION:
                assert self.message is None, "a message inside a message"
                assert kind == BINARY, "a data frame that is not binary"
                self.message = kind
                self.kinds.append(kind)
            if final:
                self.message = None
            if octets:
                return octets

    def finish(self):
        self.stream.finish()

    def close(self):
        self.stream.close()


def tcp(port, seconds=10):
    sock = socket.create_connection(("127.0.0.1", port), seconds)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return SocketStream(sock)


@functools.cache
def client_context(ca):
    """Creating a context takes longer than a handshake."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ca)
    return context


def tls(port, ca, seconds=10):
    context = client_context(ca)
    sock = socket.create_connection(("127.0.0.1", port), seconds)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return SocketStream(context.wrap_socket(sock, server_hostname="127.0.0.1"))


def unix(path, seconds=10):
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    sock.settimeout(seconds)
    sock.connect(path)
    return SocketStream(sock)
