"""What the conformance tests share: which statements a test covers, brokers to
test against, and a client that shows every packet and does nothing by itself.

A test file says

    setUpModule, tearDownModule = support.broker_of_module()

for one broker with the default options; a class of tests that needs others
names them in `options`. AVOCET_TRANSPORT (tcp, tls, ws, wss, unix) says what
the clients connect over. A test waits for what must come; for what must not
come it makes something else come after it, and wants that first."""
import atexit
import collections
import itertools
import os
import shutil
import sys
import tempfile
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "system"), HERE]

import transport  # noqa: E402
import wire  # noqa: E402
from certificates import Certificates  # noqa: E402
from harness import Cluster, wait_until  # noqa: E402,F401
from transport import Closed  # noqa: E402
from wire import *  # noqa: E402,F401,F403

TRANSPORT = os.environ.get("AVOCET_TRANSPORT", "tcp")
SECONDS = 5  # in which what must come has come
if TRANSPORT not in transport.KINDS:
    sys.exit("AVOCET_TRANSPORT is one of " + " ".join(transport.KINDS))


# ---- statements

def _covers(version, ids):
    def mark(test):
        test.statements = getattr(test, "statements", ()) + tuple(
            (version, "MQTT-" + i) for i in ids)
        return test
    return mark


def v5(*ids):
    """The test covers these statements of MQTT 5.0: @v5("3.1.0-2")."""
    return _covers("5", ids)


def v311(*ids):
    """The test covers these statements of MQTT 3.1.1."""
    return _covers("3.1.1", ids)


# ---- brokers

_certificates = None


def certificates():
    global _certificates
    if _certificates is None:
        folder = tempfile.mkdtemp(prefix="avocet-certs-")
        atexit.register(shutil.rmtree, folder, True)
        # Every file makes its own, and RSA keys take a second of CPU time.
        _certificates = Certificates(folder, client_key=Certificates.EC)
    return _certificates


class Broker:
    """One node. `options`: further lines of its configuration, in which {dir}
    is the directory that `files` (name: text) are written to. Lines about the
    listener belong to the one that the clients use."""

    def __init__(self, options=(), files=None, kind=None):
        self.kind = kind or TRANSPORT
        self.dir = tempfile.mkdtemp(prefix="avocet-conf-")
        for name, content in (files or {}).items():
            with open(os.path.join(self.dir, name), "w") as f:
                f.write(content)
        lines = []
        if self.kind in ("tls", "wss"):
            lines += certificates().listener()
        if self.kind in ("ws", "wss"):
            lines.append("protocol websockets")
        if self.kind == "unix":
            lines.append("listener 0 %s/mqtt" % self.dir)
        lines += [o.replace("{dir}", self.dir) for o in options]
        self.cluster = Cluster(1, workers=2, options=lines)
        self.node = self.cluster.nodes[0]
        self.port = self.node.mqtt
        try:
            self.cluster.start()
        except BaseException:
            self.cluster.stop()
            raise

    def stop(self):
        """Ends the broker, which must end well."""
        status = None
        if self.node.alive():
            status = self.node.terminate()
        ended = self.node.tail()
        self.cluster.__exit__(None, None, None)
        shutil.rmtree(self.dir, ignore_errors=True)
        assert status == 0, "the broker ended with %s:\n%s" % (status, ended)

    def socket(self):
        """A stream below WebSocket: TCP or TLS."""
        if self.kind == "unix":
            return transport.unix(os.path.join(self.dir, "mqtt"))
        if self.kind in ("tls", "wss"):
            return transport.tls(self.port, certificates().path("ca.pem"))
        return transport.tcp(self.port)

    def stream(self, version=5):
        if self.kind in ("ws", "wss"):
            protocols = "mqttv3.1" if version == 3 else "mqtt"
            stream = transport.WebSocketStream(self.socket(),
                                               protocols=protocols)
            assert stream.status == 101, stream.status
            return stream
        return self.socket()


current = None  # the broker of the module that runs


def broker_of_module(*options, files=None):
    def start():
        global current
        current = Broker(options, files)

    def stop():
        global current
        broker, current = current, None
        broker.stop()
    return start, stop


# ---- clients

class Client:
    """A connection. `connack` is there after connect()."""

    def __init__(self, broker=None, version=5, stream=None):
        self.version = version
        self.stream = stream or (broker or current).stream(version)
        self.buffer = b""
        self.early = collections.deque()
        self.last_id = 0
        self.connack = None

    def send(self, *packets):
        self.stream.send(b"".join(packets))

    def close(self):
        """Goes away without a word, as a lost network does."""
        self.stream.close()

    # -- receiving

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
        else:
            raise wire.Violation("a remaining length of five bytes")
        if at > 1 and b[at] == 0:
            raise wire.Violation("a remaining length that is not minimal")
        if len(b) < at + 1 + length:
            return None
        self.buffer = b[at + 1 + length:]
        return wire.Packet(b[0], b[at + 1:at + 1 + length], self.version)

    def receive(self, seconds=None):
        """The next packet; None when none comes in time; Closed at the end."""
        if self.early:
            return self.early.popleft()
        return self.fresh(seconds)

    def fresh(self, seconds=None):
        end = time.monotonic() + (SECONDS if seconds is None else seconds)
        while True:
            p = self.take()
            if p is not None:
                return p
            left = end - time.monotonic()
            octets = self.stream.receive(left) if left > 0 else None
            if octets is None:
                return None
            self.buffer += octets

    def expect(self, kind, seconds=None):
        """The next packet, which is one of this kind."""
        try:
            p = self.receive(seconds)
        except Closed:
            raise AssertionError("%s was due, the connection was closed"
                                 % wire.NAMES[kind]) from None
        assert p is not None, "no %s came" % wire.NAMES[kind]
        assert p.kind == kind, "%r instead of %s" % (p, wire.NAMES[kind])
        return p

    def wait_for(self, kind, seconds=None):
        """The next packet of this kind. PUBLISH packets that come before it
        are kept and received later."""
        while True:
            try:
                p = self.fresh(seconds)
            except Closed:
                raise AssertionError("%s was due, the connection was closed"
                                     % wire.NAMES[kind]) from None
            assert p is not None, "no %s came" % wire.NAMES[kind]
            if p.kind == kind:
                return p
            assert p.kind == wire.PUBLISH, \
                "%r instead of %s" % (p, wire.NAMES[kind])
            self.early.append(p)

    def expect_closed(self, *reasons):
        """The broker closes; with reasons, a DISCONNECT with one of them goes
        before, and without, no packet does."""
        try:
            p = self.receive()
            if reasons:
                assert p is not None, "no DISCONNECT came"
                assert p.kind == wire.DISCONNECT, \
                    "%r instead of DISCONNECT" % p
                assert p.reason in reasons, p
                last = p
                p = self.receive()
        except Closed:
            assert not reasons or "last" in locals(), \
                "closed without the DISCONNECT"
            return last if reasons else None
        assert p is None, "%r instead of the end" % p
        raise AssertionError("the connection stays open")

    # -- saying

    def new_id(self):
        self.last_id = self.last_id % 65535 + 1
        return self.last_id

    def connect(self, client_id="", **fields):
        """CONNECT and its answer, whatever that is."""
        self.send(wire.connect_packet(client_id, self.version, **fields))
        self.connack = self.expect(wire.CONNACK)
        return self.connack

    def publish(self, topic, payload=b"", qos=0, id=None, wait=True, **fields):
        """With `wait`, to the end: returns the last acknowledgement. Without,
        or with QoS 0, the packet id."""
        if qos and id is None:
            id = self.new_id()
        self.send(wire.publish_packet(topic, payload, qos, id,
                                      version=self.version, **fields))
        if qos == 0 or not wait:
            return id
        p = self.wait_for(wire.PUBACK if qos == 1 else wire.PUBREC)
        assert p.id == id, p
        if qos == 2 and p.reason < 0x80:
            self.ack(wire.PUBREL, id)
            p = self.wait_for(wire.PUBCOMP)
            assert p.id == id, p
        return p

    def subscribe(self, filters, qos=0, wait=True, **fields):
        """The SUBACK. `filters` as for wire.subscribe_packet."""
        id = self.new_id()
        self.send(wire.subscribe_packet(filters, id, qos,
                                        version=self.version, **fields))
        if not wait:
            return id
        p = self.wait_for(wire.SUBACK)
        assert p.id == id, p
        return p

    def unsubscribe(self, filters, **fields):
        id = self.new_id()
        self.send(wire.unsubscribe_packet(filters, id, version=self.version,
                                          **fields))
        p = self.wait_for(wire.UNSUBACK)
        assert p.id == id, p
        return p

    def ack(self, kind, id, reason=None, props=None):
        self.send(wire.ack_packet(kind, id, reason, props))

    def message(self, ack=True, seconds=None):
        """The next packet, which is a PUBLISH; acknowledged to the end."""
        p = self.expect(wire.PUBLISH, seconds)
        if ack and p.qos == 1:
            self.ack(wire.PUBACK, p.id)
        elif ack and p.qos == 2:
            self.ack(wire.PUBREC, p.id)
            released = self.wait_for(wire.PUBREL)
            assert released.id == p.id, released
            self.ack(wire.PUBCOMP, p.id)
        return p

    def ping(self):
        """Everything sent before is dealt with, and nothing else comes."""
        self.send(wire.packet(wire.PINGREQ, 0, b""))
        self.expect(wire.PINGRESP)

    def disconnect(self, reason=None, props=None):
        """DISCONNECT, and waits for the broker to close or be done."""
        self.send(wire.disconnect_packet(reason, props))
        try:
            while self.fresh() is not None:
                pass
        except Closed:
            pass
        self.close()


# ---- tests

_numbers = itertools.count(1)


class Case(unittest.TestCase):
    """A class of tests. With `options` it has a broker of its own."""
    options = None
    files = None
    version = 5
    broker = None

    @classmethod
    def setUpClass(cls):
        if cls.options is not None:
            cls.broker = Broker(cls.options, cls.files)

    @classmethod
    def tearDownClass(cls):
        if cls.broker is not None:
            broker, cls.broker = cls.broker, None
            broker.stop()

    def setUp(self):
        self.number = next(_numbers)

    def name(self, label=""):
        """A client id that no other test uses: letters and digits."""
        return "c%d%s" % (self.number, label)

    def topic(self, rest="t"):
        """A topic that no other test uses."""
        return "t%d/%s" % (self.number, rest)

    def open(self, version=None):
        """A client that has said nothing yet."""
        client = Client(self.broker, version or self.version)
        self.addCleanup(client.close)
        return client

    def refused(self, client_id="", version=None, **fields):
        """A client whose CONNACK may say anything."""
        client = self.open(version)
        client.connect(client_id, **fields)
        return client

    def connect(self, label="", version=None, **fields):
        """A client that is connected; its id is name(label)."""
        client = self.refused(self.name(label), version, **fields)
        self.assertEqual(client.connack.reason, 0)
        return client

    def assert_serving(self, client):
        """The connection is open, and nothing is on its way on it."""
        client.ping()

    def assert_next(self, client, payload, **members):
        """The next thing the client gets is the message with this payload."""
        m = client.message()
        if isinstance(payload, str):
            payload = payload.encode()
        self.assertEqual(m.payload, payload)
        for name, value in members.items():
            self.assertEqual(getattr(m, name), value, name)
        return m

    def assert_nothing_but(self, client, publisher, topic, qos=0):
        """What `publisher` sent before has not come to `client`: a message to
        `topic`, which the client has subscribed to, is the first to come."""
        marker = "marker %d" % next(_numbers)
        publisher.publish(topic, marker, qos)
        return self.assert_next(client, marker)

    def collect(self, clients, count):
        """`count` messages that come to any of the clients: a list for each."""
        found = [[] for _ in clients]
        end = time.monotonic() + SECONDS
        while sum(map(len, found)) < count:
            self.assertLess(time.monotonic(), end, found)
            for client, own in zip(clients, found):
                p = client.receive(0.01)
                while p is not None:
                    self.assertEqual(p.kind, wire.PUBLISH, p)
                    own.append(p)
                    p = client.receive(0.001)
        return found

    def assert_disconnects(self, packet, *reasons):
        """On a fresh connection this packet brings DISCONNECT with one of the
        reasons (for 3.x without), and the end."""
        client = self.connect("bad")
        client.send(packet)
        client.expect_closed(*(reasons if self.version == 5 else ()))

    def assert_rejects(self, packet, *reasons, silent=False):
        """This first packet brings CONNACK with one of the reasons, or
        nothing if there are none, and the end. `silent`: or just the end,
        which is allowed when the packet's header is wrong already."""
        client = self.open()
        client.send(packet)
        if reasons:
            try:
                answer = client.receive()
            except Closed:
                self.assertTrue(silent, "closed without CONNACK")
                return
            self.assertIsNotNone(answer, "neither CONNACK nor the end")
            self.assertEqual(answer.kind, wire.CONNACK)
            self.assertIn(answer.reason, reasons)
        client.expect_closed()
