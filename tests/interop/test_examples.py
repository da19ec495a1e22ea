#!/usr/bin/env python3
"""Runs the examples in deploy/examples unchanged. Debian does not ship Paho for
Java or HiveMQ's client, so their examples run only when PAHO_JAVA or HIVEMQ_JAVA
holds the class path. Dapr and Octopus are not run: their settings are applied to
the library that both use, Paho for Go."""
import os
import pathlib
import queue
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.parse

import yaml

from interop import JARS, LIBRARIES, PROGRAMS, Certificates, Cluster, \
    Program, free_ports, mqtt, wait_until
from ctl import ctl
import tier

HERE = pathlib.Path(__file__).resolve().parent
EXAMPLES = HERE.parents[1] / "deploy/examples"
JAVA = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
GO = next(library for library in LIBRARIES if library.name == "client_paho_go")
JAVA_ERRORS = [("rejected", "NumberFormatException"), ("max_deliveries", "TimeoutException")]
JOBS = "/api/v5/shared_groups/%24queue%2Fjobs"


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

    def fill(self, payloads, **policy):
        self.assertEqual(self.node.api(JOBS, "PUT", policy)[0], 200)
        sender = mqtt.Client(self.node.mqtt)
        self.addCleanup(sender.close)
        for payload in payloads:
            sender.publish("jobs", payload, qos=1)

    def check_extension_and_stop(
            self, command, jobs="30000", running=1, prefetch=2, backlog=True,
            rest=("done jobs 3", "begin jobs 0", "done jobs 0")):
        """The first `running` jobs outlast ack_timeout_s, and SIGTERM arrives
        during them. `rest` is the output after that. Three jobs must remain."""
        policy = {"ack_timeout_s": 2, "max_deliveries": 1, "prefetch": prefetch}
        self.fill(jobs if backlog else "", **policy)
        consumer = self.start(command("leaver"))
        if not backlog:
            self.await_members("leaver")
            self.fill(jobs, **policy)
        for _ in range(running):
            self.assertEqual(consumer.says(), "begin jobs 3")
        wait_until(lambda: self.node.api(JOBS)[1]["unfinished"] == 3 + prefetch,
                   2, "an early acknowledgement has arrived")
        consumer.process.terminate()
        self.assertIn(consumer.process.wait(20), (0, 143))  # 143: the JVM
        consumer.reader.join()
        self.assertEqual(list(consumer.lines.queue), list(rest))
        wait_until(lambda: self.node.api(JOBS)[1]["member_count"] == 0, 10,
                   "the member has left")
        state = self.node.api(JOBS)[1]
        self.assertEqual((state["depth"], state["unfinished"],
                          state["dead_letters"]), (3, 3, 0))

    def java(self, name, jars):
        subprocess.run(["javac", "-Xlint:all,-path", "-Werror", "-cp", jars,
                        "-d", self.dir, EXAMPLES / (name + ".java")],
                       check=True, timeout=120)
        return lambda client: ["java", *JAVA, "-cp", "%s:%s" % (self.dir, jars),
                               name, "tcp://127.0.0.1:%d" % self.node.mqtt,
                               client]

    def optional_java(self, name, variable):
        if not os.environ.get(variable):
            self.skipTest("only in the deep tier, where tests/stacks sets " + variable)
        return self.java(name, ":".join(
            map(os.path.abspath, os.environ[variable].split(":"))))

    def c(self):
        program = self.dir / "consumer"
        subprocess.run(["gcc", "-D_DEFAULT_SOURCE", "-Wall",
                        "-Wextra", "-Werror", "-pthread", "-o", program,
                        EXAMPLES / "consumer.c", "-lpaho-mqtt3c"], check=True,
                       timeout=60)
        return lambda name: [program, "tcp://127.0.0.1:%d" % self.node.mqtt,
                             name]

    def python(self, name):
        return [sys.executable, EXAMPLES / "consumer.py", "127.0.0.1",
                self.node.mqtt, name]

    def javascript(self, name):
        return ["node", EXAMPLES / "consumer.js",
                "mqtt://127.0.0.1:%d" % self.node.mqtt, name]

    def test_java_with_fusesource(self):
        self.check(self.java("FusesourceConsumer", JARS))

    def test_java_extends_and_stops(self):
        self.check_extension_and_stop(self.java("FusesourceConsumer", JARS))

    def test_java_with_paho(self):
        self.check(self.optional_java("Consumer", "PAHO_JAVA"))

    def test_paho_extends_and_stops(self):
        self.check_extension_and_stop(
            self.optional_java("Consumer", "PAHO_JAVA"), jobs="33000", running=2,
            rest=["done jobs 3"] * 2)

    def check_failures(self, command, errors):
        """One job throws, one exceeds its time limit, and then the node restarts."""
        self.fill(["bad", "60"] + ["0"] * 20, prefetch=1, max_deliveries=2)
        java, *words = command("failing")
        consumer = self.start([java, "-Dlimit=1", *words])
        wait_until(lambda: self.node.api(JOBS)[1]["unfinished"] == 0, 60,
                   "every job is finished")
        letters = self.node.api(JOBS + "/dead_letters")[1]["data"]
        self.assertEqual(len(letters), 2)
        for letter, (reason, error) in zip(letters, errors):
            self.assertEqual(letter["reason"], reason)
            self.assertIn(error, letter["error"])
        self.node.kill()
        self.cluster.start()
        self.fill(["00"], prefetch=1)
        wait_until(lambda: "done jobs 00" in list(consumer.lines.queue), 60, "it has reconnected")
        lines = list(consumer.lines.queue)  # the reader thread has now seen all earlier lines
        self.assertEqual([lines.count("begin jobs " + job) for job in ("60", "0")], [2, 20])

    @tier.deep_only
    def test_java_outlives_failures(self):
        self.check_failures(self.java("FusesourceConsumer", JARS), errors=())

    def test_paho_reports_failures(self):
        self.check_failures(self.optional_java("Consumer", "PAHO_JAVA"), JAVA_ERRORS)

    def test_java_with_hivemq(self):
        self.check(self.optional_java("HivemqConsumer", "HIVEMQ_JAVA"))

    def test_hivemq_extends_and_stops(self):
        self.check_extension_and_stop(
            self.optional_java("HivemqConsumer", "HIVEMQ_JAVA"), jobs="3000", prefetch=1,
            rest=["done jobs 3"])

    def test_hivemq_reports_failures(self):
        self.check_failures(self.optional_java("HivemqConsumer", "HIVEMQ_JAVA"), JAVA_ERRORS)

    def test_python(self):
        self.check(self.python)

    def test_python_extends_and_stops(self):
        self.check_extension_and_stop(self.python)

    def test_javascript(self):
        self.check(self.javascript)

    def test_javascript_extends_and_stops(self):
        self.check_extension_and_stop(self.javascript)

    def test_javascript_subscribes_again_when_its_session_is_lost(self):
        consumer = self.start(self.javascript("worker"))
        self.await_members("worker")
        self.assertEqual(self.node.api("/api/v5/clients/worker", "DELETE")[0], 204)
        self.fill(["0"], declared=True)
        self.assertEqual(consumer.says(), "begin jobs 0")

    @tier.deep_only
    def test_python_and_javascript_outlast_a_node_without_a_quorum(self):
        self.node, *others = self.enterContext(Cluster(3, workers=1)).nodes
        for node in others:
            node.kill()
        wait_until(lambda: self.node.log_count("quorum lost; remaining"), 30, "the outage")
        self.start(self.python("python"))
        self.start(self.javascript("javascript"))
        for name in "python", "javascript":
            wait_until(lambda name=name: self.node.log_count(f'client="{name}"'), 30, "a refusal")
        for node in others:
            node.start()
        self.await_members("python", "javascript")

    def test_c(self):
        self.check(self.c(), heir="first")

    @tier.deep_only
    def test_c_extends_and_stops(self):
        """The running job is acknowledged already, so the window holds the next.
        A backlog can arrive before SUBACK, which would delay the UNSUBSCRIBE."""
        self.check_extension_and_stop(self.c(), prefetch=1, backlog=False)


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
        declare = re.search(r"#   avocetctl (.*)",
                            (EXAMPLES / "dapr-pubsub.yaml").read_text())
        ctl(self.node, *shlex.split(declare[1]))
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
        group = "/api/v5/shared_groups/%24share%2Fbilling%2Forders%2Fnew"
        wait_until(lambda: self.node.api(group)[1]["unfinished"] == 0, 10,
                   "all are acknowledged")
        for program in billing:
            program.kill()
        wait_until(lambda: self.node.api(group)[1]["online"] == 0, 10,
                   "no replica is connected")
        shop.publish("orders/new", "late", qos, retain)
        again = self.dapr("billing-1")[0]
        # Dapr would ignore a message that arrives before it has subscribed.
        state = self.node.api(group)[1]
        self.assertEqual((state["depth"], state["inflight"]), (1, 0))
        again.subscribe("$share/billing/orders/new", qos)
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
