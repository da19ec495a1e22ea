"""Links between nodes that have certificates: everything crosses them, and who
has no certificate of the cluster gets nowhere and disturbs nothing."""
import base64
import os
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import time
import unittest
import urllib.request

import mqtt
from harness import AVOCETD, PASSWORD, Cluster, make_certificates, wait_until

HELLO, REFUSE = 1, 5  # cluster/net/wire.h
BAD_FORM, OTHER_CERTIFICATE = 1, 8  # cluster/net/hello.h
NODES = 3


def frame(kind, body):
    return struct.pack(">IB", 1 + len(body), kind) + body


class LinksTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="avocet-links-")
        cls.addClassCleanup(shutil.rmtree, cls.dir, ignore_errors=True)
        cls.tls = os.path.join(cls.dir, "own")
        cls.other = os.path.join(cls.dir, "other")
        make_certificates(cls.tls, NODES)
        make_certificates(cls.other, NODES)
        cls.cluster = Cluster(NODES, certificates=cls.tls)
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.nodes = cls.cluster.nodes

    def context(self, directory, name, server=False):
        """Of somebody who shows this certificate (None: none) to a node."""
        kind = ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT
        context = ssl.SSLContext(kind)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        if name is not None:
            path = os.path.join(directory, name)
            context.load_cert_chain(path + ".crt", path + ".key")
        return context

    def make_expired(self):
        """A certificate of the cluster's authority for node 2, that expires at once."""
        def path(name):
            return os.path.join(self.tls, name)

        with open(path("old.ext"), "w") as f:
            f.write("subjectAltName=URI:avocet:node:2\n")
        for words in (
                ["req", "-newkey", "ec", "-pkeyopt",
                 "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=old",
                 "-keyout", path("old.key"), "-out", path("old.csr")],
                ["x509", "-req", "-days", "0", "-in", path("old.csr"), "-CA",
                 path("ca.crt"), "-CAkey", path("ca.key"), "-CAcreateserial",
                 "-extfile", path("old.ext"), "-out", path("old.crt")]):
            subprocess.run(["openssl", *words], check=True, timeout=30,
                           capture_output=True)

    def refused(self, node, reason):
        _, text = node.api("/api/v5/prometheus/stats")
        name = "avocet_cluster_refused_%s " % reason
        return next(int(line.split()[1]) for line in text.splitlines()
                    if line.startswith(name))

    def expect_refused(self, reason, attempt, answer=b""):
        """The attempt, on a connection to node 1, hears this, and is counted.
        """
        node = self.nodes[0]
        before = self.refused(node, reason)
        with socket.create_connection(("127.0.0.1", node.peer), 5) as s:
            s.settimeout(5)
            try:
                said = attempt(s)
            except (ssl.SSLError, ConnectionError):
                said = b""
            self.assertEqual(said, answer)
        wait_until(lambda: self.refused(node, reason) == before + 1, 5,
                   "%s is counted" % reason)

    def say(self, context, data):
        """An attempt: a handshake, then these bytes."""
        def attempt(s):
            with context.wrap_socket(s) as t:
                t.sendall(data)
                return t.recv(100)
        return attempt

    def link_downs(self):
        count = 0
        for node in self.nodes:
            with open(node.log) as f:
                count += f.read().count("link down")
        return count

    def impersonate(self, node, directory, name):
        """Listens where a node that is down did, with this certificate; returns
        what the first peer that ends the handshake says."""
        context = self.context(directory, name, server=True)
        context.load_verify_locations(os.path.join(self.tls, "ca.crt"))
        context.verify_mode = ssl.CERT_REQUIRED
        context.num_tickets = 0  # unread, they would turn a close into a reset
        end = time.monotonic() + 10
        with socket.create_server(("127.0.0.1", node.peer)) as listener:
            listener.settimeout(5)
            while time.monotonic() < end:
                s, _ = listener.accept()
                s.settimeout(5)
                try:
                    with context.wrap_socket(s, server_side=True) as t:
                        return t.recv(1000)
                except OSError:
                    continue  # it gave up before it saw the certificate
        return None

    def test_1_strangers_are_refused_and_disturb_nothing(self):
        downs = self.link_downs()
        subscriber = mqtt.Client(self.nodes[2].mqtt, "calm")
        subscriber.subscribe("calm/#", 1)
        publisher = mqtt.Client(self.nodes[1].mqtt, "calmp")
        self.make_expired()
        hello = frame(HELLO, bytes(84))
        refusal = frame(REFUSE, bytes([BAD_FORM]))
        recorded = []

        def record(s):
            incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
            t = self.context(self.tls, "node2").wrap_bio(incoming, outgoing)
            while True:
                try:
                    t.do_handshake()
                    break
                except ssl.SSLWantReadError:
                    recorded.append(outgoing.read())
                    s.sendall(recorded[-1])
                    incoming.write(s.recv(65536))
            t.write(hello)
            recorded.append(outgoing.read())
            s.sendall(recorded[-1])
            incoming.write(s.recv(65536))
            return t.read(100)

        def plain(data):
            def attempt(s):
                s.sendall(data)
                answer = s.recv(100)
                if answer[:1] not in (b"\x15", b"\x16"):  # alert, handshake
                    return answer
                while s.recv(65536):
                    pass
                return b""
            return attempt

        none = self.context(None, None)
        member = self.context(self.tls, "node2")
        huge = struct.pack(">IB", 0x7fffffff, HELLO)
        for reason, attempt, *answer in (
                ("untrusted", self.say(self.context(self.other, "node2"), hello)),
                ("expired", self.say(self.context(self.tls, "old"), hello)),
                ("other_node", self.say(self.context(self.tls, "client"),
                                        hello)),
                ("no_certificate", self.say(none, hello)),
                ("malformed", plain(hello)),
                ("malformed", plain(os.urandom(2000))),
                ("malformed", plain(b"\x16\x03\x01\xff\xff" + bytes(70000))),
                ("hello", self.say(member, huge), refusal),
                ("hello", record, refusal),
                ("malformed", lambda s: plain(b"".join(recorded))(s))):
            with self.subTest(reason=reason):
                self.expect_refused(reason, attempt, *answer)
            publisher.publish("calm/" + reason, "x", 1)
            self.assertEqual(subscriber.message().topic, "calm/" + reason)
        self.assertEqual(self.link_downs(), downs)
        with open(self.nodes[0].log) as f:
            self.assertIn('rejected a peer connection address=127.0.0.1:', f.read())

    def test_2_a_node_dies_and_comes_back(self):
        one, two, three = self.nodes
        s = mqtt.Client(three.mqtt, "durable", clean=False)
        s.subscribe("d/#", 1)
        three.kill()
        # Nodes 1 and 2 tell an impostor at its address nothing ...
        before = self.refused(one, "other_node") + self.refused(two,
                                                                "other_node")
        self.assertEqual(self.impersonate(three, self.tls, "node2"), b"")
        wait_until(lambda: self.refused(one, "other_node") +
                   self.refused(two, "other_node") > before, 5, "it is counted")
        # ... but itself, which then cannot pass for another node.
        hello = self.impersonate(three, self.tls, "node3")
        self.assertEqual(hello[4], HELLO)
        asker = hello[5 + 18:5 + 26]  # who says it, and to whom it is
        claim = hello[:5 + 18] + bytes(7) + bytes([3 - max(asker)]) + asker
        claim += hello[len(claim):]
        node = self.nodes[max(asker) - 1]
        with socket.create_connection(("127.0.0.1", node.peer), 5) as raw:
            with self.context(self.tls, "node3").wrap_socket(raw) as t:
                t.sendall(claim)
                self.assertEqual(t.recv(100), struct.pack(
                    ">IBB", 2, REFUSE, OTHER_CERTIFICATE))
        p = mqtt.Client(one.mqtt, "durablep")
        for i in range(50):
            p.publish("d/%d" % i, str(i), 1)
        three.start()
        three.wait_serving()
        s = mqtt.Client(three.mqtt, "durable", clean=False)
        self.assertTrue(s.connack.present)
        self.assertEqual([s.message().payload for _ in range(50)],
                         [b"%d" % i for i in range(50)])


    def test_3_a_reload_brings_new_certificates(self):
        one = self.nodes[0]
        for end in (".crt", ".key"):
            path = os.path.join(self.tls, "node1" + end)
            os.rename(path, path + ".old")
        make_certificates(self.tls, NODES)  # what is missing
        with open(os.path.join(self.tls, "node1.crt")) as f:
            fresh = ssl.PEM_cert_to_DER_cert(f.read())

        def shown():
            with socket.create_connection(("127.0.0.1", one.peer), 5) as s:
                with self.context(self.tls, "node2").wrap_socket(s) as t:
                    return t.getpeercert(True)

        self.assertNotEqual(shown(), fresh)
        one.process.send_signal(signal.SIGHUP)
        wait_until(lambda: shown() == fresh, 5, "the new certificate")


class HttpsTest(unittest.TestCase):
    """The HTTP interface with a certificate."""

    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="avocet-https-")
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)
        make_certificates(self.dir, 1)

    def control(self, node, scheme, *words):
        program = os.path.join(os.path.dirname(AVOCETD), "avocetctl")
        return subprocess.run(
            [program, "-u", "%s://127.0.0.1:%d" % (scheme, node.http), *words],
            env=dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD), timeout=30,
            capture_output=True, text=True)

    def test_only_https_is_spoken_and_its_end_is_watched(self):
        path = os.path.join(self.dir, "node1")
        cluster = Cluster(1, options=["admin_certfile %s.crt" % path,
                                      "admin_keyfile %s.key" % path])
        self.addCleanup(cluster.__exit__, None, None, None)
        node = cluster.nodes[0]
        node.start()
        trust = ["--cafile", os.path.join(self.dir, "ca.crt")]
        wait_until(lambda: self.control(node, "https", *trust,
                                        "status").returncode == 0, 20,
                   "it serves")
        nodes = self.control(node, "https", *trust, "nodes")
        self.assertIn("running", nodes.stdout)
        unknown = self.control(node, "https", "nodes")
        self.assertEqual((unknown.returncode, unknown.stdout), (3, ""))
        self.assertIn("--cafile", unknown.stderr)
        self.assertEqual(self.control(node, "http", "status").returncode, 3)
        context = ssl.create_default_context(cafile=trust[1])
        request = urllib.request.Request(
            "https://localhost:%d/api/v5/prometheus/stats" % node.http)
        request.add_header("Authorization", "Basic " + base64.b64encode(
            b"admin:" + PASSWORD.encode()).decode())
        with urllib.request.urlopen(request, timeout=10,
                                    context=context) as reply:
            text = reply.read().decode()
        name = 'avocet_certificate_days_left{file="%s.crt"} ' % path
        days = [line[len(name):] for line in text.splitlines()
                if line.startswith(name)]
        self.assertEqual([round(float(d)) for d in days], [825])


if __name__ == "__main__":
    unittest.main()
