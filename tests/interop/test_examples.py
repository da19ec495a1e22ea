#!/usr/bin/python3
"""Runs the examples in deploy/examples unchanged. Debian does not ship Paho for
Java, so its example runs only when PAHO_JAVA names the jar. Dapr and Octopus are
not run: their settings are applied to the library that both use, Paho for Go."""
import os
import pathlib
import queue
import shutil
import subprocess
import tempfile
import threading
import unittest
import urllib.parse

import yaml

from interop import JARS, LIBRARIES, PROGRAMS, Certificates, Cluster, \
    Program, free_ports, mqtt, wait_until

HERE = pathlib.Path(__file__).resolve().parent
EXAMPLES = HERE.parents[1] / "deploy/examples"
JAVA = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
GO = next(library for library in LIBRARIES if library.name == "client_paho_go")


class Consumer:
    """A program that runs, and what it says."""

    def __init__(self, words, cwd):
        self.process = subprocess.Popen(
            [str(w) for w in words], cwd=cwd, text=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            env=dict(os.environ, NODE_PATH="/usr/share/nodejs"))
        self.lines = queue.Queue()
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line.strip())

    def says(self, seconds=20):
        return self.lines.get(timeout=seconds)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdout.close()


class ConsumerTest(unittest.TestCase):
    """Each takes work, acknowledges it when it is done, and what it had when it
    died is not lost."""

    def setUp(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="avocet-examples-"))
        self.addCleanup(shutil.rmtree, self.dir)
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.__exit__, None, None, None)
        self.cluster.__enter__()
        self.node = self.cluster.nodes[0]

    def start(self, words):
        consumer = Consumer(words, self.dir)
        self.addCleanup(consumer.kill)
        return consumer

    def await_members(self, *names):
        def there():
            status, rows = self.node.api("/api/v5/subscriptions")
            found = {(r["clientid"], r["topic"]) for r in rows["data"]} \
                if status == 200 else set()
            return {(n, t) for n in names for t in
                    ("$queue/jobs", "$share/mail/orders/+")} <= found
        wait_until(there, 30, "%s have subscribed" % (names,))

    def check(self, command, heir="second"):
        """`heir`: who gets what the first one had."""
        sender = mqtt.Client(self.node.mqtt)
        self.addCleanup(sender.close)
        first = self.start(command("first"))
        self.await_members("first")
        for topic in ("jobs", "orders/7"):
            sender.publish(topic, "0", qos=1)
            self.assertEqual(first.says(), "begin %s 0" % topic)
            self.assertEqual(first.says(), "done %s 0" % topic)
        sender.publish("jobs", "60", qos=1)
        self.assertEqual(first.says(), "begin jobs 60")
        first.process.kill()
        second = self.start(command(heir))
        self.assertEqual(second.says(), "begin jobs 60")

    def check_java(self, name, jars):
        subprocess.run(["javac", "-Xlint:all,-path", "-Werror", "-cp", jars,
                        "-d", self.dir, EXAMPLES / (name + ".java")],
                       check=True, timeout=120)
        self.check(lambda client: ["java", *JAVA, "-cp",
                                   "%s:%s" % (self.dir, jars), name,
                                   "tcp://127.0.0.1:%d" % self.node.mqtt,
                                   client])

    def test_java_with_fusesource(self):
        self.check_java("FusesourceConsumer", JARS)

    @unittest.skipUnless(os.environ.get("PAHO_JAVA"),
                         "PAHO_JAVA does not name the jar of Paho for Java")
    def test_java_with_paho(self):
        self.check_java("Consumer", os.path.abspath(os.environ["PAHO_JAVA"]))

    def test_python(self):
        self.check(lambda name: ["/usr/bin/python3", EXAMPLES / "consumer.py",
                                 "127.0.0.1", self.node.mqtt, name])

    def test_javascript(self):
        self.check(lambda name: ["node", EXAMPLES / "consumer.js",
                                 "mqtt://127.0.0.1:%d" % self.node.mqtt, name])

    def test_c(self):
        program = self.dir / "consumer"
        subprocess.run(["gcc", "-std=c17", "-D_DEFAULT_SOURCE", "-Wall",
                        "-Wextra", "-Werror", "-o", program,
                        EXAMPLES / "consumer.c", "-lpaho-mqtt3c"], check=True,
                       timeout=60)
        self.check(lambda name: [program, "tcp://127.0.0.1:%d" % self.node.mqtt,
                                 name], heir="first")


class OthersTest(unittest.TestCase):
    """Settings of others, in a client that uses the same library."""

    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="avocet-examples-")
        cls.addClassCleanup(shutil.rmtree, cls.dir)
        passwords = os.path.join(cls.dir, "passwd")
        subprocess.run(["mosquitto_passwd", "-b", "-c", passwords, "alice",
                        "wonder"], check=True, capture_output=True, timeout=20)
        certificates = Certificates(cls.dir)
        port, = free_ports(1)
        cls.cluster = Cluster(1, options=[
            "password_file " + passwords, "listener %d 127.0.0.1" % port,
            *certificates.listener()])
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.__enter__()
        cls.node = cls.cluster.nodes[0]
        cls.server = "127.0.0.1:%d" % port
        files = certificates.of_client()
        cls.secret = {
            "url": "ssl://alice:wonder@" + cls.server, "username": "alice",
            "password": "wonder", "ca.crt": files["ca"],
            "client.crt": files["cert"], "client.key": files["key"]}

    def client(self, url, **options):
        program = Program(GO, url, **options)
        self.addCleanup(program.stop)
        program.expect("connected")
        return program

    def dapr(self, pod):
        """A program in that pod, and how it publishes."""
        file = yaml.safe_load((EXAMPLES / "dapr-pubsub.yaml").read_text())
        how = {row["name"]: row.get("value") or
               self.secret[row["secretKeyRef"]["key"]]
               for row in file["spec"]["metadata"]}
        url = urllib.parse.urlsplit(how["url"])
        program = self.client(
            "%s://%s:%d" % (url.scheme, url.hostname, url.port),
            id=how["consumerID"].replace("{podName}", pod),
            clean="no" if how["cleanSession"] == "false" else "yes",
            user=url.username, password=url.password, ca=how["caCert"],
            cert=how["clientCert"], key=how["clientKey"])
        return program, int(how["qos"]), how["retain"] == "true"

    def test_dapr(self):
        shop, qos, retain = self.dapr("shop-0")
        billing = [self.dapr("billing-%d" % i)[0] for i in range(2)]
        for program in billing:
            self.assertEqual(program.subscribe("$share/billing/orders/new",
                                               qos), qos)
        for i in range(4):
            shop.publish("orders/new", i, qos, retain)
        got = [[p.message() for _ in range(2)] for p in billing]
        self.assertEqual(sorted(sum(got, [])),
                         [("orders/new", "1", "0", str(i)) for i in range(4)])
        for program in billing:
            program.kill()
        shop.publish("orders/new", "late", qos, retain)
        again = self.dapr("billing-1")[0]
        self.assertEqual(again.message(), ("orders/new", "1", "0", "late"))

    def test_octopus(self):
        file = yaml.safe_load((EXAMPLES / "octopus-device.yaml").read_text())
        how = file["spec"]["template"]["spec"]["extension"]["mqtt"]
        client, message = how["client"], how["message"]
        auth, tls = client["basicAuth"], client["tlsConfig"]

        def read(reference):
            return self.secret[reference["item"]]
        scheme = client["server"].partition(":")[0]
        device = self.client(
            "%s://%s" % (scheme, self.server), id="octopus-" + "0" * 32,
            version={3: "3.1", 4: "3.1.1"}[client["protocolVersion"]],
            clean="yes" if client["cleanSession"] else "no",
            user=read(auth["usernameRef"]), password=read(auth["passwordRef"]),
            ca=read(tls["caFilePEMRef"]), cert=read(tls["certFilePEMRef"]),
            key=read(tls["keyFilePEMRef"]))
        topic = message["topic"].replace(":namespace", "default").replace(
            ":name", file["metadata"]["name"])
        device.publish(topic, '{"gear":"slow"}', message["qos"],
                       message["retained"])
        witness = mqtt.Client(self.node.mqtt, username="alice",
                              password="wonder")
        self.addCleanup(witness.close)
        witness.subscribe("devices/default/+/state", qos=1)
        m = witness.message()
        self.assertEqual((m.topic, m.payload, m.qos, m.retain),
                         (topic, b'{"gear":"slow"}', 1, 1))


def tearDownModule():
    PROGRAMS.remove()


if __name__ == "__main__":
    unittest.main(verbosity=2)
