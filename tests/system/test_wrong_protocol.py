"""The log names the option when a peer speaks another protocol than its listener."""
import contextlib
import pathlib
import re
import socket
import ssl
import tempfile
import time
import unittest

import mqtt
from harness import Cluster, free_ports, make_certificates, wait_until

CONNECT = b"\x10\x0c\0\4MQTT\4\2\0\x3c\0\0"
UPGRADE = b"GET /mqtt HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n\r\n"
PROXY_V1 = b"PROXY TCP4 192.0.2.1 192.0.2.2 40000 1883\r\n"
PROXY_V2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes(12)


def client_hello():
    output = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), output,
                                                   server_hostname="localhost")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    return output.read()


def send_until_closed(port, data):
    with socket.create_connection(("127.0.0.1", port), 30) as connection:
        connection.sendall(data)
        with contextlib.suppress(ConnectionResetError):
            while connection.recv(4096):
                pass


class WrongProtocolTest(unittest.TestCase):
    def setUp(self):
        files = self.enterContext(tempfile.TemporaryDirectory())
        make_certificates(files, 1)
        self.tls, self.ws, self.v1, self.v2 = free_ports(4)
        self.node, = self.enterContext(Cluster(1, workers=1, options=[
            f"listener {self.tls} 127.0.0.1", f"certfile {files}/node1.crt",
            f"keyfile {files}/node1.key", f"listener {self.ws} 127.0.0.1",
            "protocol websockets", f"listener {self.v1} 127.0.0.1", "enable_proxy_protocol 1",
            f"listener {self.v2} 127.0.0.1", "enable_proxy_protocol 2"])).nodes

    def refusals(self):
        return re.findall(r"connection refused .*", pathlib.Path(self.node.log).read_text())

    def expect(self, port, kind, data, advice):
        pattern = re.compile(f'host=127.0.0.1 listener={kind}:\\S+ reason="[^"]*{advice}"')

        def is_logged():  # the line for an earlier case may suppress this one for a second
            send_until_closed(port, data)
            return any(map(pattern.search, self.refusals()))
        wait_until(is_logged, 20, f"the log of the {kind} listener has '{advice}'")

    def test_each_mismatch_names_its_option(self):
        plain, tls, ws = (self.node.mqtt, "tcp"), (self.tls, "ssl"), (self.ws, "ws")
        for data, advice, listeners in (
            (PROXY_V1 + CONNECT, "enable_proxy_protocol 1", (plain, tls, ws)),
            (PROXY_V2 + CONNECT, "enable_proxy_protocol 2", (plain, tls, ws)),
            (client_hello(), "with certfile and keyfile", (plain, ws)),
            (UPGRADE, "protocol websockets", (plain,)),
            (UPGRADE, "without certfile", (tls,)),
            (CONNECT, "protocol mqtt", (ws,)),
        ):
            for port, kind in listeners:
                self.expect(port, kind, data, advice)

    def test_the_other_version_of_the_proxy_header_is_named(self):
        self.expect(self.v2, "tcp", PROXY_V1 + CONNECT, "enable_proxy_protocol 1")
        self.expect(self.v1, "tcp", PROXY_V2 + CONNECT, "enable_proxy_protocol 2")
        self.expect(self.v2, "tcp", CONNECT + CONNECT, "without enable_proxy_protocol")

    def test_the_line_is_rate_limited(self):
        began = time.monotonic()
        for _ in range(100):
            send_until_closed(self.node.mqtt, PROXY_V2)
        lines = wait_until(self.refusals, 20, "a line")
        self.assertLessEqual(len(lines), time.monotonic() - began + 2)

    def test_other_errors_get_no_such_advice(self):
        send_until_closed(self.node.mqtt, b"\x50\x02\0\1")  # PUBREC begins like "PROXY"
        send_until_closed(self.node.mqtt, CONNECT + PROXY_V2)
        mqtt.Client(self.node.mqtt).disconnect()
        self.assertEqual(self.refusals(), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
