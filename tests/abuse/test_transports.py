"""Hostile clients of the transports: TLS, WebSocket, the PROXY header, and
guessers of passwords."""
import base64
import hashlib
import os
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time
import unittest

from abuse import (SLACK, V4, V5, Base, Cluster, cpu_by_thread, mqtt, raw,
                   reset, until_closed, wait_until)
import transport
from certificates import Certificates
from harness import PASSWORD, free_ports

CONNACK_OK = b"\x20\x02\x00\x00"


class Transports(Base):
    lines = ()  # of the configuration, beside the listeners

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, workers=2)
        directory = os.path.join(cls.cluster.dir, "certificates")
        os.mkdir(directory)
        cls.certificates = Certificates(directory)
        cls.tls, cls.mutual, cls.ws, cls.wss, cls.proxy = free_ports(5)
        c = cls.certificates
        cls.cluster.options += [
            *cls.lines,
            "listener %d 127.0.0.1" % cls.tls, *c.listener(),
            "listener %d 127.0.0.1" % cls.mutual,
            *c.listener("require_certificate true",
                        "use_identity_as_username true"),
            "listener %d 127.0.0.1" % cls.ws, "protocol websockets",
            "websockets_path /mqtt", "websockets_origin http://good.example",
            "listener %d 127.0.0.1" % cls.wss, "protocol websockets",
            *c.listener("require_certificate true"),
            "listener %d 127.0.0.1" % cls.proxy, "enable_proxy_protocol 2"]
        cls.node = cls.cluster.nodes[0]
        cls.node.write_config(cls.cluster.nodes)
        cls.port = cls.node.mqtt
        cls.cluster.__enter__()

    def context(self, *, cert=None, **how):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.certificates.path("ca.pem"))
        if cert is not None:
            context.load_cert_chain(self.certificates.path(cert + ".pem"),
                                    self.certificates.path(cert + ".key"))
        for name, value in how.items():
            setattr(context, name, value)
        return context

    def secure(self, port, context=None, name="localhost", session=None):
        s = raw(port)
        context = context or self.context()
        try:
            s = context.wrap_socket(s, server_hostname=name, session=session)
        except BaseException:
            s.close()
            raise
        self.addCleanup(s.close)
        return s

    def connected(self, s, connect=V4):
        s.sendall(connect)
        got = b""
        while len(got) < 4:
            data = s.recv(100)
            self.assertNotEqual(data, b"")
            got += data
        self.assertEqual(got[:4], CONNACK_OK)


class Stalls(Transports):
    lines = ("connect_timeout 1000",)

    def test_openings_that_do_not_go_on_are_closed_in_time(self):
        hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"x" * 40
        get = b"GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n"
        stalled = [raw(port, data) for port, data in (
            (self.tls, b""), (self.tls, hello[:3]), (self.tls, hello),
            (self.mutual, b""), (self.ws, b""), (self.ws, get[:1]),
            (self.ws, get), (self.wss, hello), (self.proxy, b""),
            (self.proxy, b"\r\n\r\n\0\r\nQUIT\n\x21"),
            (self.proxy, b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0c1234"))]
        for s in stalled:
            self.assertIsNotNone(until_closed(s, 4 * SLACK))
            s.close()
        self.assertRise("client.connect_timeout", len(stalled))

    def test_an_upgrade_that_trickles_is_closed_in_time(self):
        s = raw(self.ws)
        began = time.monotonic()
        text = b"GET /mqtt HTTP/1.1\r\nX: " + b"x" * 1000
        for i in range(0, 60):
            try:
                s.send(text[i:i + 1])
            except OSError:
                break
            time.sleep(0.05)
        self.assertEqual(until_closed(s, 4 * SLACK), b"")
        self.assertLess(time.monotonic() - began, 5 * SLACK)
        s.close()

    def test_garbage_instead_of_a_header_is_closed_at_once(self):
        for data in (V4, b"PROXY TCP4 1.1.1.1 2.2.2.2 1 2\r\n" + V4,
                     b"\r\n\r\n\0\r\nQUIT\n\x31\x11\x00\x00" + V4,
                     b"\r\n\r\n\0\r\nQUIT\n\x21\x11\xff\xff" + b"x" * 70000,
                     b"x" * 5000):
            s = raw(self.proxy, data)
            self.assertEqual(until_closed(s, 3 * SLACK), b"", data[:20])
            s.close()
        self.assertRise("client.refused.proxy", 5)

    def test_a_header_tells_where_a_client_comes_from(self):
        s = raw(self.proxy, b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0c" +
                socket.inet_aton("192.0.2.7") + socket.inet_aton("10.0.0.1") +
                struct.pack(">HH", 4711, 1883))
        name = "behind-a-proxy"
        s.sendall(mqtt.packet(1, 0, mqtt.text("MQTT") + b"\x04\x02\x00\x3c" +
                              mqtt.text(name)))
        self.assertEqual(s.recv(4), CONNACK_OK)
        status, client = self.node.api("/api/v5/clients/" + name)
        self.assertEqual((status, client["ip_address"], client["port"]),
                         (200, "192.0.2.7", 4711))
        s.close()

    def test_resets_at_every_stage(self):
        hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"x" * 600
        get = b"GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n"
        for port, data in ((self.tls, hello), (self.ws, get),
                           (self.proxy, b"\r\n\r\n\0\r\nQUIT\n\x21\x11")):
            for n in range(0, len(data), max(1, len(data) // 20)):
                reset(raw(port, data[:n]))
        for _ in range(20):
            s = raw(self.tls)
            t = self.context().wrap_socket(s, server_hostname="localhost")
            t.send(V4[:7])
            reset(t)


class Tls(Transports):
    def test_old_versions_are_refused(self):
        for version in (b"\x03\x00", b"\x03\x01", b"\x03\x02"):
            body = version + os.urandom(32) + b"\0" + b"\x00\x04\xc0\x13\x00\x2f" + \
                b"\x01\x00" + b"\x00\x00"
            hello = b"\x01" + struct.pack(">I", len(body))[1:] + body
            s = raw(self.tls, b"\x16\x03\x01" + struct.pack(">H", len(hello)) +
                    hello)
            got = until_closed(s, 5 * SLACK)
            self.assertIsNotNone(got)
            self.assertNotIn(got[:1], (b"\x16",), "a handshake went on")
            s.close()
        self.assertRise("client.refused.tls", 3)

    def test_renegotiation_is_refused(self):
        p = subprocess.Popen(
            ["openssl", "s_client", "-connect", "127.0.0.1:%d" % self.tls,
             "-tls1_2", "-CAfile", self.certificates.path("ca.pem")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT)
        try:
            time.sleep(0.5)
            out, _ = p.communicate(b"R\n", timeout=20)
        except subprocess.TimeoutExpired:
            p.kill()
            out, _ = p.communicate()
        self.assertIn(b"RENEGOTIATING", out)
        self.assertTrue(b"no renegotiation" in out or b"alert" in out, out)

    def test_a_client_without_a_good_certificate_does_not_come_in(self):
        for port in (self.mutual, self.wss):
            for cert in (None, "forged"):
                with self.subTest(port=port, cert=cert):
                    with self.assertRaises((ssl.SSLError, OSError)):
                        s = self.secure(port, self.context(cert=cert))
                        s.sendall(V4)
                        if not s.recv(10):
                            raise OSError("closed")
        self.connected(self.secure(self.mutual, self.context(cert="client")))

    def test_the_wrong_protocol_on_a_port(self):
        s = raw(self.tls, V5)
        got = until_closed(s, 5 * SLACK)
        self.assertIsNotNone(got)
        self.assertNotIn(CONNACK_OK, got)
        s.close()
        with self.assertRaises((ssl.SSLError, OSError)):
            self.secure(self.port)
        with self.assertRaises((ssl.SSLError, OSError)):
            self.secure(self.ws)

    def test_no_session_is_resumed_where_certificates_decide(self):
        context = self.context(cert="client")
        s = self.secure(self.mutual, context)
        self.connected(s)
        again = self.secure(self.mutual, context, session=s.session)
        self.connected(again)
        self.assertFalse(again.session_reused)

    def test_an_unknown_name_gets_the_listeners_certificate(self):
        context = self.context(check_hostname=False)
        s = self.secure(self.tls, context, "unknown.example")
        self.assertEqual(dict(x[0] for x in s.getpeercert()["subject"])
                         ["commonName"], "localhost")

    def test_a_broken_certificate_keeps_the_old_one(self):
        path = self.certificates.path("server.pem")
        old = self.secure(self.tls)
        self.connected(old)
        shutil.copy(path, path + ".kept")
        serial = old.getpeercert()["serialNumber"]
        with open(path, "r+") as f:
            f.truncate(300)
        self.node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "certfile" in self.log() or
                   "certificate" in self.log(), 10, "it is said")
        self.assertRise("config.reload.failed", 1)
        self.connected(self.secure(self.tls))
        self.certificates.issue("server", "localhost",
                                "subjectAltName=DNS:localhost\n")
        self.node.process.send_signal(signal.SIGHUP)

        def renewed():
            s = self.secure(self.tls)
            return s.getpeercert()["serialNumber"] != serial
        wait_until(renewed, 10, "the new certificate is used")
        old.sendall(b"\xc0\x00")
        self.assertEqual(old.recv(10), b"\xd0\x00")

    def log(self):
        with open(self.node.log, errors="replace") as f:
            return f.read()

    def test_a_flood_of_handshakes(self):
        end = time.monotonic() + 3

        def flood(half):
            while time.monotonic() < end:
                try:
                    s = raw(self.tls)
                    if not half:
                        s = self.context().wrap_socket(
                            s, server_hostname="localhost")
                    else:
                        s.sendall(b"\x16\x03\x01\x00\xff\x01")
                    s.close()
                except OSError:
                    pass
        threads = [threading.Thread(target=flood, args=(i % 2 == 0,))
                   for i in range(8)]
        before = cpu_by_thread(self.node)
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        # What they compute is not computed where messages wait for it.
        used = cpu_by_thread(self.node) - before
        self.assertGreater(used["opener"], 0, used)


class HalfOpen(Transports):
    growth = 15

    def test_handshakes_that_stop_midway_leave_no_memory_behind(self):
        hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"x" * 200
        stalled, clients = [], []
        for i in range(1500):
            stalled.append(raw(self.tls, hello))
            if i % 50 == 0:  # who stays, amid their memory
                clients.append(self.secure(self.tls))
                self.connected(clients[-1])
        for s in stalled:
            s.close()


class WebSocket(Transports):
    def upgrade(self, **how):
        stream = transport.tcp(self.ws)
        self.addCleanup(stream.close)
        return transport.WebSocketStream(stream, **how)

    def connected_ws(self):
        w = self.upgrade()
        self.assertEqual(w.status, 101)
        w.send(V4)
        self.assertEqual(w.receive(5), CONNACK_OK)
        return w

    def test_upgrades_that_are_refused(self):
        for status, how in (
                (404, {"path": "/other"}), (400, {"protocols": None}),
                (400, {"protocols": "chat"}), (426, {"version": "8"}),
                (403, {"headers": ("Origin: http://evil.example",)})):
            with self.subTest(how=how):
                self.assertEqual(self.upgrade(**how).status, status)
        self.assertRise("client.refused.websocket", 5)
        w = self.upgrade(headers=("Origin: http://good.example",))
        self.assertEqual(w.status, 101)

    def test_extensions_are_not_taken(self):
        w = self.upgrade(headers=(
            "Sec-WebSocket-Extensions: permessage-deflate",))
        self.assertEqual(w.status, 101)
        self.assertNotIn("sec-websocket-extensions", w.headers)

    def test_a_request_that_is_too_large(self):
        s = raw(self.ws)
        try:
            s.sendall(b"GET /mqtt HTTP/1.1\r\nX: " + b"x" * (1 << 20))
        except OSError:
            pass
        got = until_closed(s, 5 * SLACK)
        self.assertIsNotNone(got)
        self.assertNotIn(b" 101 ", got)
        s.close()

    def close_code(self, w, seconds=5):
        while True:
            frame = w.receive_frame(seconds * SLACK)
            self.assertIsNotNone(frame)
            if frame[0] == transport.CLOSE:
                return struct.unpack(">H", frame[2][:2])[0]

    def test_frames_that_break_the_rules(self):
        rows = (
            (1003, lambda w: w.send_frame(transport.TEXT, V4)),
            (1002, lambda w: w.send_frame(transport.BINARY, V4, masked=False)),
            (1002, lambda w: w.send_frame(transport.BINARY, V4, reserved=4)),
            (1002, lambda w: w.send_frame(3, V4)),
            (1002, lambda w: w.send_frame(transport.PING, b"x" * 126)),
            (1002, lambda w: w.send_frame(transport.PING, b"x", final=False)),
            (1002, lambda w: w.send_frame(transport.CONTINUATION, V4)),
            (1002, lambda w: w.stream.send(
                b"\x82\xff" + b"\xff" * 8 + b"mask")))
        for code, act in rows:
            with self.subTest(code=code):
                w = self.upgrade()
                act(w)
                self.assertEqual(self.close_code(w), code)
        self.assertRise("websocket.frames.refused", len(rows))

    def test_packets_and_frames_need_not_meet(self):
        w = self.upgrade()
        for i in range(len(V4)):
            w.send_frame(transport.BINARY if i == 0 else transport.CONTINUATION,
                         V4[i:i + 1], final=i == len(V4) - 1)
            w.send_frame(transport.PING, b"p%d" % i)
        seen = pong = b""
        # Of several pings only the last one has to be answered (5.5.3).
        while len(seen) < 4 or pong != b"p%d" % (len(V4) - 1):
            frame = w.receive_frame(5 * SLACK)
            self.assertIsNotNone(frame)
            if frame[0] == transport.PONG:
                pong = frame[2]
            else:
                self.assertEqual(frame[0], transport.BINARY)
                seen += frame[2]
        self.assertEqual(seen, CONNACK_OK)
        w.send(b"\xc0\x00" * 500)
        answer = b""
        while len(answer) < 1000:
            answer += w.receive(5)
        self.assertEqual(answer, b"\xd0\x00" * 500)

    def test_a_flood_of_pings(self):
        w = self.connected_ws()
        w.stream.sock.settimeout(1)
        ping = b"\x89\xfd" + b"\0\0\0\0" + b"x" * 125
        try:
            for _ in range(20000):
                w.stream.sock.sendall(ping * 10)
        except OSError:
            pass  # it does not read for ever what nobody takes back

    def test_a_frame_that_promises_much_costs_nothing(self):
        # The longest that is taken, and what is too long by far: that is
        # judged when the first byte of its payload is there.
        for length, size in ((100000, 50), (1 << 40, 100)):
            ends = []
            for _ in range(size):
                w = self.upgrade()
                w.stream.send(b"\x82\xff" + struct.pack(">Q", length) +
                              b"maskx")
                ends.append(w)
            self.assertLess(self.grown_mb(), 20)
        for w in ends:
            self.assertEqual(self.close_code(w), 1009)


def login(user, password):
    return mqtt.packet(1, 0, mqtt.text("MQTT") + b"\5\xc2\0\x3c\0" +
                       mqtt.text("") + mqtt.text(user) + mqtt.text(password))


class Guessing(Transports):
    @classmethod
    def setUpClass(cls):
        salt = os.urandom(12)
        key = hashlib.pbkdf2_hmac("sha512", b"right", salt, 20000)
        line = "$7$20000$%s$%s" % (base64.b64encode(salt).decode(),
                                   base64.b64encode(key).decode())
        with open("/tmp/avocet-guess-%d" % os.getpid(), "w") as f:
            os.fchmod(f.fileno(), 0o600)
            f.write("known:%s\n" % line)
            cls.file = f.name
        cls.lines = ("password_file " + cls.file,)
        super().setUpClass()

    @classmethod
    def tearDownClass(cls):
        super().tearDownClass()
        os.unlink(cls.file)

    def test_who_is_refused_leaves_no_will(self):
        watcher = self.client("watcher", version=5)
        watcher.subscribe("guess/will", 0)
        for version in (4, 5):
            c = self.client("guesser", connect=False)
            will = mqtt.text("guess/will") + mqtt.text("x")
            c.send(mqtt.packet(
                1, 0, mqtt.text("MQTT") + bytes([version, 0xC6, 0, 60]) +
                (b"\0" if version == 5 else b"") + mqtt.text("guesser") +
                (b"\0" if version == 5 else b"") + will + mqtt.text("known") +
                mqtt.text("wrong")))
            self.assertNotEqual(c.expect(mqtt.CONNACK).body[1], 0)
            reset(c.sock)
        watcher.publish("guess/will", "nobody died", 0)
        self.assertEqual(watcher.message().payload, b"nobody died")

    def test_passwords_are_seen_nowhere(self):
        self.assertEqual(self.connect("known", "right"), 0)
        self.assertEqual(self.connect("known", "my wrong one"), 0x86)
        with open(self.node.log) as f:
            seen = f.read()
        with open("/proc/%d/cmdline" % self.node.process.pid) as f:
            seen += f.read()
        for path in ("configs", "clients", "plugins", "listeners", "audit"):
            seen += str(self.node.api("/api/v5/" + path)[1])
        for secret in ("my wrong one", PASSWORD, "$7$"):
            self.assertNotIn(secret, seen)

    def connect(self, user, password):
        c = mqtt.Client(self.port, connect=False, version=5, timeout=30)
        c.send(login(user, password))
        answer = c.expect(mqtt.CONNACK)
        c.close()
        return answer.reason

    def test_guesses_do_not_hold_others_up(self):
        reasons = []

        def guess(user):
            for i in range(15):
                try:
                    reasons.append(self.connect(user, "wrong%d" % i))
                except (AssertionError, OSError, mqtt.Closed) as e:
                    reasons.append(repr(e))
        threads = [threading.Thread(target=guess, args=(u,))
                   for u in ("known", "unknown") * 10]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        self.assertLessEqual(set(reasons), {0x86, 0x89})
        self.assertEqual(len(reasons), 300)
        self.assertEqual(self.connect("known", "right"), 0)
        self.assertRise("authentication.failure", 300)

    def test_guesses_beyond_the_limit_learn_nothing(self):
        cluster = Cluster(1, options=[
            *self.lines, "max_login_failures_per_address 2",
            "max_login_failures_per_user 3"])
        node = self.enterContext(cluster).nodes[0]

        def at_once(address, password, count):
            sockets = [socket.create_connection(("127.0.0.1", node.mqtt), 30,
                                                (address, 0))
                       for _ in range(count)]
            for s in sockets:
                self.addCleanup(s.close)
                s.sendall(login("known", password))
            return sorted(s.recv(4)[3] for s in sockets)
        self.assertEqual(at_once("127.0.0.2", "wrong", 20),
                         [0x86] * 2 + [0x9F] * 18)
        self.assertEqual(at_once("127.0.0.2", "right", 1), [0x9F])
        self.assertEqual(at_once("127.0.0.3", "right", 5), [0] * 5)
        self.assertEqual(at_once("127.0.0.3", "wrong", 2), [0x86, 0x9F])
        self.assertEqual(at_once("127.0.0.4", "right", 1), [0x9F])
        metrics = node.api("/api/v5/metrics")[1][0]
        self.assertEqual(metrics["client.refused.login_failures"], 21)
        nameless = mqtt.Client(
            node.mqtt, version=5,
            properties=b"\x15" + mqtt.text("SCRAM-SHA-256") +
            b"\x16" + mqtt.text("n,,n=known,r=abcdefghijklmnop"))
        self.assertEqual(nameless.connack.reason, 0x86)

    def test_an_unknown_user_takes_as_long_as_a_known_one(self):
        # The quickest answers, for what else runs here only slows them down:
        # if both take as long, they meet in the end.
        quickest = {"known": 60, "unknown": 60}

        def differ():
            return max(quickest.values()) >= 1.5 * min(quickest.values())
        for n in range(400):
            for user in quickest:
                began = time.monotonic()
                self.assertEqual(self.connect(user, "wrong"), 0x86)
                quickest[user] = min(quickest[user], time.monotonic() - began)
            if n >= 25 and not differ():
                break
        self.assertFalse(differ(), quickest)


class LastWords(Transports):
    """A client is not read, since it sends too fast, when its connection ends.
    Whether its will is due stands behind all that."""
    lines = ("client_message_rate 500",)

    def streams(self):
        yield "tcp", transport.SocketStream(raw(self.port))
        yield "tls", transport.SocketStream(self.secure(self.tls))
        yield "ws", transport.WebSocketStream(
            transport.SocketStream(raw(self.ws)))

    def hurry(self, stream, name, last):
        stream.send(mqtt.packet(1, 0, b"".join((
            mqtt.text("MQTT"), b"\x04\x06\x00\x3c", mqtt.text(name),
            mqtt.text("wills"), mqtt.text(name)))))
        self.assertEqual(stream.receive(10), CONNACK_OK)
        stream.send(mqtt.packet(8, 2, b"\0\1" + mqtt.text("t") + b"\0"))
        self.assertEqual(stream.receive(10), b"\x90\x03\0\1\0")
        stream.send(mqtt.packet(3, 0, mqtt.text("t")) * 4000)
        self.assertTrue(stream.receive(10))
        stream.send(last)

    def wills(self, end):
        watcher = self.client("watcher")
        watcher.subscribe("wills")
        status = mqtt.packet(3, 1, mqtt.text("status"))
        for said, last in (("left", b"\xe0\0"), ("died", b"\xc0\0"),
                           ("unheard", status + b"\xe0\0")):
            for kind, stream in self.streams():
                self.addCleanup(stream.close)
                self.hurry(stream, said + kind, last)
                end(stream, said + kind)
        self.assertEqual({watcher.message().payload for _ in range(6)},
                         {said + kind for said in (b"died", b"unheard")
                          for kind in (b"tcp", b"tls", b"ws")})

    def test_disconnect_counts_though_a_write_fails(self):
        def hang_up(stream, name):
            stream.close()
            wait_until(
                lambda: self.node.api("/api/v5/clients/" + name)[0] == 404, 10,
                "its connection ends")
        self.wills(hang_up)

    def test_disconnect_counts_at_a_takeover(self):
        self.wills(lambda stream, name: self.client(name))


if __name__ == "__main__":
    unittest.main(verbosity=2)
