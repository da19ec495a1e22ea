"""Nodes with logins and an ACL, and one request for each of many keys, sent by keyload.c."""
import array
import base64
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import resource
import ssl
import subprocess
import tempfile
import time

import brokers
import zones
from brokers import harness, mqtt

KEY, TIME, PACKET_ID = "KKKKKKKK", "TTTTTTTTTT", b"~~"
USER, PASSWORD = "shop", "shop-password"
ADMIN = ("admin", harness.PASSWORD)
ACL = "user shop\ntopic readwrite orders/#\ntopic readwrite devices/#\n"


def basic(user):
    return "Basic " + base64.b64encode(":".join(user).encode()).decode()


class Node(brokers.Node):
    def http_connection(self, timeout=30):
        if self.cluster.tls:
            return http.client.HTTPSConnection("localhost", self.http, timeout=timeout,
                                               context=self.cluster.tls)
        return http.client.HTTPConnection(self.host, self.http, timeout=timeout)

    def api(self, path, method="GET", body=None, timeout=30, user=ADMIN):
        with contextlib.closing(self.http_connection(timeout)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Authorization": basic(user), "Content-Type": "application/json"})
            reply = connection.getresponse()
            is_json = reply.headers["Content-Type"] == "application/json"
            return reply.status, json.load(reply) if is_json else reply.read()

    def call(self, path, method="GET", body=None):
        status, answer = self.api("/api/v5" + path, method, body)
        assert status < 300, (method, path, status, answer)
        return answer

    def client(self, client_id, **options):
        return mqtt.Client(self.mqtt, client_id, version=5, keepalive=0, username=USER,
                           password=PASSWORD, timeout=60, **options)


class Cluster(harness.Cluster):
    node = Node
    workers = 1
    tls = None

    def pids(self):
        return [node.process.pid for node in self.nodes]


@contextlib.contextmanager
def cluster(count, program=brokers.AVOCETD, https=False, options=(), logins=True):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory(prefix="avocet-bench-") as folder:
        subprocess.run(["mosquitto_passwd", "-b", "-c", folder + "/passwd", USER, PASSWORD],
                       check=True)
        pathlib.Path(folder, "acl").write_text(ACL)
        lines = [f"password_file {folder}/passwd", f"acl_file {folder}/acl"] if logins else []
        lines += ["connection_messages false", *options]
        if https:
            lines += ["admin_" + line for line in brokers.make_certificate(folder)]
        nodes = Cluster(count, options=lines)
        if https:
            nodes.tls = ssl.create_default_context(cafile=folder + "/certificate")
        for node in nodes.nodes:
            node.program = program
        with nodes:
            key = nodes.nodes[0].call("/api_key", "POST", {"name": USER, "role": "administrator"})
            nodes.key = (USER, key["api_secret"])
            yield nodes


def publish(topic, payload=b"", retain=False, properties=None):
    """`properties` are user properties, of less than 128 bytes in all."""
    pairs = b"".join(b"\x26" + mqtt.text(name) + mqtt.text(value)
                     for name, value in (properties or {}).items())
    return mqtt.packet(mqtt.PUBLISH, 2 | retain,
                       mqtt.text(topic) + PACKET_ID + bytes([len(pairs)]) + pairs + payload)


def subscribe(topic):
    return mqtt.packet(mqtt.SUBSCRIBE, 2, PACKET_ID + b"\0" + mqtt.text(topic) + b"\1")


def run(ports, hello, request, keys, connections, window, rate=0, clock=(0, 1), tls=False):
    """`rate` is per second; 0 is full speed. TIME becomes clock[0] + key // clock[1]."""
    with tempfile.TemporaryDirectory(prefix="avocet-bench-") as folder:
        files = {"hello": hello, "request": request, "keys": array.array("I", keys).tobytes()}
        for name, content in files.items():
            pathlib.Path(folder, name).write_bytes(content)
        numbers = [connections, window, rate, *clock, int(tls), *ports]
        result = json.loads(subprocess.run(
            [zones.tool("keyload"), *files, *map(str, numbers)],
            cwd=folder, check=True, stdout=subprocess.PIPE).stdout)
    assert result["refused"] == 0, "%(refused)d requests were refused with %(refusal)d" % result
    return result


def over_mqtt(nodes, packet, keys, connections=16, window=100, session=None, **options):
    """With `session`, the prefix of the client ids, the clients' sessions are persistent."""
    properties = b"\5\x11\0\1\0\0" if session else b"\0"
    hello = mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\5\xc2\0\0" + properties + b"".join(
        map(mqtt.text, ((session or "load-") + KEY, USER, PASSWORD))))
    return run([n.mqtt for n in nodes.nodes], hello, packet, keys, connections, window, **options)


def add_sessions(nodes, keys, first=0):
    """Leaves a persistent session with one subscription for each key from keys[first] on."""
    for at in range(first, len(keys), 1000):
        some = keys[at:at + 1000]
        over_mqtt(nodes, subscribe(f"devices/{KEY}"), some, connections=len(some), window=1,
                  session=f"device-{at}-")


def over_http(nodes, method, path, body, keys, connections=64, **options):
    content = "" if body is None else json.dumps(body)
    request = (f"{method} /api/v5{path} HTTP/1.1\r\nHost: localhost\r\n"
               f"Authorization: {basic(nodes.key)}\r\nContent-Type: application/json\r\n"
               f"Content-Length: {len(content)}\r\n\r\n{content}")
    return run([n.http for n in nodes.nodes], b"", request.encode(), keys, connections, 1,
               tls=nodes.tls is not None, **options)


def in_bulk(nodes, message, keys, clock=(0, 1), connections=16, batch=100):
    """Sends the message for each key through /publish/bulk."""
    template = json.dumps(message)
    messages = [template.replace(KEY, f"{key:08}").replace(TIME, str(clock[0] + key // clock[1]))
                for key in keys]
    bodies = iter([("[%s]" % ",".join(messages[at:at + batch])).encode()
                   for at in range(0, len(keys), batch)])
    headers = {"Authorization": basic(nodes.key), "Content-Type": "application/json"}

    def send(number):
        with contextlib.closing(nodes.nodes[number % len(nodes.nodes)].http_connection()) as link:
            for body in bodies:
                link.request("POST", "/api/v5/publish/bulk", body, headers)
                reply = link.getresponse()
                answer = reply.read()
                assert reply.status < 300, (reply.status, answer[:200])

    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(connections) as pool:
        list(pool.map(send, range(connections)))
    return {"per_s": len(keys) / (time.monotonic() - began)}
