"""Two brokers with the same configuration, and the little language in which
test_mosquitto_twin.py says what is asked of both.

A script is a line of steps with ";" between them:

    connect NAME [v=4] [id=I] [user=U] [password=W] [keep] [keepalive=S]
                 [port=2] [expiry=S] [will=TOPIC:QOS[:retain]]
    sub NAME FILTER QOS      unsub NAME FILTER
    pub NAME TOPIC QOS [TEXT] [retain]
    got NAME                 what it has received until now
    quiet NAME               the same, for those who may not read the marker
    kill NAME                ends the connection without a word
    bye NAME                 DISCONNECT, then ends the connection
    clear TOPIC              the marker's sender clears a retained message
    wait SECONDS

The id is NAME unless given. Each step answers with a few words; the script's
answer is all of them. The marker is a message that is sent to the topic
"marker/" and the id: what has come before it has come.

order_programs.py extends the language with steps that do not await their answer.
"""
import contextlib
import os
import shlex
import socket
import struct
import subprocess
import time

from interop import free_ports, mqtt, wait_until
from harness import AVOCETD, MOSQUITTO

ACKS = {mqtt.PUBACK: "puback", mqtt.PUBREC: "pubrec", mqtt.PUBCOMP: "pubcomp"}
U16 = ">H"
# CONNACK properties that are shown: how many bytes, and under which name.
SHOWN = {0x24: (1, "max_qos"), 0x25: (1, "retain"), 0x13: (2, "keepalive"),
         0x28: (1, "wildcard"), 0x29: (1, "identifiers"), 0x2A: (1, "shared")}
PASSED = {0x11: 4, 0x21: 2, 0x22: 2, 0x27: 4}  # and those that are not


def connack_words(properties):
    words, at = [], 0
    while at < len(properties):
        kind = properties[at]
        at += 1
        if kind in SHOWN or kind in PASSED:
            size, name = SHOWN.get(kind, (PASSED.get(kind), None))
            value = int.from_bytes(properties[at:at + size], "big")
            if name:
                words.append("%s=%d" % (name, value))
            at += size
        else:  # texts: assigned client id, reason, response information ...
            at += 2 + struct.unpack_from(U16, properties, at)[0]
            if kind == 0x12:
                words.append("assigned")
    return words


def connect_packet(client_id, version, options, will_payload="will"):
    flags = 0 if "keep" in options else 2
    payload = mqtt.text(client_id)
    properties = b""
    if "expiry" in options:
        properties += b"\x11" + struct.pack(">I", int(options["expiry"]))
    if "will" in options:
        topic, qos, *retain = options["will"].split(":")
        flags |= 4 | int(qos) << 3 | (32 if retain else 0)
        if version == 5:
            payload += b"\0"
        payload += mqtt.text(topic) + mqtt.text(will_payload)
    if "user" in options:
        flags |= 128
        payload += mqtt.text(options["user"])
    if "password" in options:
        flags |= 64
        payload += mqtt.text(options["password"])
    body = mqtt.text("MQIsdp" if version == 3 else "MQTT") + bytes(
        [version, flags]) + struct.pack(
            U16, int(options.get("keepalive", 60)))
    if version == 5:
        body += mqtt.varint(len(properties)) + properties
    return mqtt.packet(mqtt.CONNECT, 0, body + payload)


class Client(mqtt.Client):
    """One connection of a script. Messages that come while something else is
    awaited are acknowledged and kept."""

    def __init__(self, port, name, options):
        super().__init__(port, connect=False, timeout=5)
        self.version = int(options["v"])
        self.id = options.get("id", name)
        self.marker = "marker/" + self.id
        self.marked = 0
        self.messages = []
        self.send(connect_packet(self.id, self.version, options))

    def hang_up(self):
        """Returns when the broker has closed its end too."""
        with contextlib.suppress(OSError):
            self.sock.settimeout(5)
            self.sock.shutdown(socket.SHUT_WR)
            while self.sock.recv(65536):
                pass
        self.close()

    def other(self, timeout=None):
        """The next packet that is no message; None when none comes."""
        while True:
            p = self.receive(timeout)
            if p is None:
                return None
            if p.kind == mqtt.PUBREL:
                self.ack(mqtt.PUBCOMP, p.id)
            elif p.kind == mqtt.PUBLISH:
                self.keep(p)
            else:
                return p

    def keep(self, p):
        if p.qos:
            self.ack(mqtt.PUBACK if p.qos == 1 else mqtt.PUBREC, p.id)
        if p.topic == self.marker:
            self.marked += 1
            return
        payload = p.payload.decode()
        if p.topic.startswith("$SYS/"):
            payload = "*"
        self.messages.append("%s=%s/%d%s" % (p.topic, payload, p.qos,
                                             "r" if p.retain else ""))

    def answer(self, *kinds):
        """Waits for one of these packets. What it says in words, also if it
        was the end of the connection."""
        try:
            p = self.other()
        except mqtt.Closed:
            return None, "closed"
        if p is None:
            return None, "silence"
        if p.kind in kinds:
            return p, ""
        if p.kind == mqtt.DISCONNECT:
            return None, "disconnect %d %s" % (p.reason, self.end())
        return None, "packet %d" % p.kind

    def end(self):
        try:
            return "closed" if self.other(2) is None else "open"
        except mqtt.Closed:
            return "closed"

    def opened(self):
        p, words = self.answer(mqtt.CONNACK)
        if p is None:
            return words
        words = ["connack", str(p.reason)]
        if p.present:
            words.append("present")
        if p.reason:
            words.append(self.end())
        elif self.version == 5:
            words += sorted(connack_words(p.properties))
        return " ".join(words)

    def sub(self, filter, qos):
        p = mqtt.struct.pack(U16, self.new_id())
        if self.version == 5:
            p += b"\0"
        self.send(mqtt.packet(mqtt.SUBSCRIBE, 2, p + mqtt.text(filter)
                              + bytes([int(qos)])))
        p, words = self.answer(mqtt.SUBACK)
        return words or "suback " + " ".join(str(r) for r in p.reasons)

    def unsub(self, filter):
        p = struct.pack(U16, self.new_id())
        if self.version == 5:
            p += b"\0"
        self.send(mqtt.packet(mqtt.UNSUBSCRIBE, 2, p + mqtt.text(filter)))
        p, words = self.answer(mqtt.UNSUBACK)
        return words or " ".join(["unsuback"] + [str(r) for r in p.reasons])

    def pub(self, topic, qos, payload="x", retain=False):
        qos = int(qos)
        id = super().publish(topic, payload, qos, retain, wait=False)
        if not qos:
            self.send(mqtt.packet(mqtt.PINGREQ, 0, b""))
            return self.answer(mqtt.PINGRESP)[1] or "sent"
        p, words = self.answer(mqtt.PUBACK, mqtt.PUBREC)
        if p is None:
            return words
        words = "%s %d" % (ACKS[p.kind], p.reason)
        if p.kind == mqtt.PUBREC and p.reason < 0x80:
            self.ack(mqtt.PUBREL, id)
            p, end = self.answer(mqtt.PUBCOMP)
            words += " " + (end or "pubcomp %d" % p.reason)
        return words

    def collected(self):
        words = "got " + (" ".join(sorted(self.messages)) or "nothing")
        self.messages = []
        return words

    def gather(self, timeout):
        """Messages until none has come for so long."""
        try:
            p = self.other(timeout)
        except mqtt.Closed:
            return self.collected() + " closed"
        if p is not None:
            return self.collected() + " packet %d" % p.kind
        return self.collected()


class Broker:
    """A running broker; its text has {port}, {port2} and {files} in it."""

    def __init__(self, kind, directory, files, text):
        self.kind = kind
        self.dir = os.path.join(directory, kind)
        os.mkdir(self.dir)
        self.ports = free_ports(2)
        self.config = os.path.join(self.dir, "conf")
        with open(self.config, "w") as f:
            f.write(text.format(port=self.ports[0], port2=self.ports[1],
                                files=files))
            f.write("persistence_location %s/data/\n" % self.dir)
            if os.geteuid() == 0:
                f.write("user root\n")
        os.mkdir(os.path.join(self.dir, "data"))
        command = [MOSQUITTO, "-c"] if kind == "mosquitto" \
            else [AVOCETD, "--config"]
        self.log = open(os.path.join(self.dir, "log"), "w+")
        self.process = subprocess.Popen(
            command + [self.config], stdin=subprocess.DEVNULL,
            stdout=self.log, stderr=self.log)

    def wait(self):
        def ready():
            if self.process.poll() is not None:
                raise AssertionError("%s ended:\n%s" % (self.kind, self.said()))
            try:
                socket.create_connection(("127.0.0.1", self.ports[0]),
                                         1).close()
                return True
            except OSError:
                return False
        wait_until(ready, 15, self.kind + " listens")

    def said(self):
        self.log.seek(0)
        return "".join(self.log.readlines()[-15:])

    def stop(self):
        if self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(15)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        self.log.close()


class Script:
    """One script against one broker."""

    def __init__(self, broker, version, root):
        self.broker = broker
        self.version = version
        self.root = dict(root, v=4)  # how the marker's sender logs in
        self.clients = {}
        self.marker = None

    def run(self, text):
        try:
            return ", ".join(filter(None, (self.step(shlex.split(step))
                                           for step in text.split(";"))))
        finally:
            for client in self.clients.values():
                client.hang_up()
            if self.marker is not None:
                self.marker.hang_up()

    def step(self, words):
        verb, name, *rest = words
        if verb == "wait":
            time.sleep(float(name))
            return None
        if verb == "clear":
            return "cleared " + self.sender().pub(name, 1, "", True)
        if verb == "connect":
            return self.connect(name, rest)
        client = self.clients[name]
        try:
            return getattr(self, verb)(client, *rest)
        except mqtt.Closed:
            return "closed"

    def connect(self, name, words):
        options = {"v": self.version}
        for word in words:
            key, _, value = word.partition("=")
            options[key] = value
        if name in self.clients:
            self.clients[name].close()
        port = self.broker.ports[1 if options.pop("port", "") == "2" else 0]
        client = self.clients[name] = Client(port, name, options)
        return client.opened()

    def sub(self, client, filter, qos):
        return client.sub(filter, qos)

    def unsub(self, client, filter):
        return client.unsub(filter)

    def pub(self, client, topic, qos, payload="x", retain=""):
        return client.pub(topic, qos, payload, retain == "retain")

    def kill(self, client):
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                               struct.pack("ii", 1, 0))
        client.close()

    def bye(self, client):
        client.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
        client.hang_up()

    def quiet(self, client):
        return client.gather(0.3)

    def sender(self):
        if self.marker is None:
            self.marker = Client(self.broker.ports[0], "marker", self.root)
            assert self.marker.opened() == "connack 0"
        return self.marker

    def got(self, client):
        """What came before a marker that is sent now."""
        answer = client.sub(client.marker, 1)
        if answer not in ("suback 0", "suback 1"):
            return client.collected() + " " + answer
        client.marked = 0
        assert self.sender().pub(client.marker, 1) == "puback 0"
        end = time.monotonic() + 5
        while not client.marked:
            if time.monotonic() > end:
                return client.collected() + " no marker"
            p = client.other(0.02)
            if p is not None:
                return client.collected() + " packet %d" % p.kind
        return client.gather(0.02)
