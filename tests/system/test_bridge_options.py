"""Bridge options and defaults, against Debian's Mosquitto."""
import os
import re
import select
import socket
import subprocess
import tempfile
import unittest

import mqtt
from harness import AVOCETD, MOSQUITTO, Cluster, free_ports, wait_until
from test_bridge import Mosquitto

HOST = socket.gethostname()
DEPLOY = os.path.join(os.path.dirname(__file__), "../../deploy")
UNIQUE_IDS = "AVOCET_UNIQUE_BRIDGE_IDS"


def text_of(path):
    with open(path, errors="replace") as f:
        return f.read()


@unittest.skipUnless(MOSQUITTO, "Mosquitto is not installed")
class BridgeCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.remote = Mosquitto()
        cls.addClassCleanup(cls.remote.close)

    def setUp(self):
        self.name = self._testMethodName[5:25]

    def bridge(self, *lines, name=None, address=None):
        return ["connection " + (name or self.name),
                "address " + (address or "127.0.0.1:%d" % self.remote.port),
                "restart_timeout 1", *lines]

    def start(self, options):
        return self.enterContext(Cluster(1, options=options)).nodes[0]

    def client(self, port, client_id, **how):
        client = mqtt.Client(port, client_id, **how)
        self.addCleanup(client.close)
        return client

    def await_state(self, node, state, topic=None):
        watcher = self.client(node.mqtt, "watcher")
        watcher.subscribe(topic or "$SYS/broker/connection/+/state")
        while True:
            message = watcher.message(20)
            self.assertIsNotNone(message, "state %s\n%s" % (state, node.tail()))
            if message.payload == state:
                watcher.close()
                return message.topic

    def await_log(self, node, text):
        wait_until(lambda: text in text_of(node.log), 15, text)


class AddressTest(BridgeCase):
    def start_with_addresses(self, servers, *lines):
        addresses = " ".join("127.0.0.1:%d" % server.getsockname()[1] for server in servers)
        return self.start(self.bridge("topic a out", "bridge_protocol_version mqttv311", *lines,
                                      address=addresses))

    def accept(self, server):
        connection = server.accept()[0]
        connection.recv(1024)
        connection.sendall(mqtt.packet(mqtt.CONNACK, 0, bytes(2)))
        return connection

    def address_after_the_second(self, *lines, first_returns=True):
        """Of three addresses, the first is down until the bridge has connected to the second."""
        servers = [self.enterContext(socket.socket()) for _ in range(3)]
        for server in servers:
            server.bind(("127.0.0.1", 0))
            server.settimeout(20)
        first, second, third = servers
        second.listen()
        third.listen()
        node = self.start_with_addresses(servers, *lines)
        with self.accept(second):
            self.await_state(node, b"1")
            if first_returns:
                first.listen()
        ready, _, _ = select.select(servers if first_returns else [second, third], [], [], 20)
        return [servers.index(server) for server in ready]

    def test_the_first_address_is_preferred(self):
        self.assertEqual(self.address_after_the_second(), [0])

    def test_the_search_continues_if_the_first_address_is_still_down(self):
        self.assertEqual(self.address_after_the_second(first_returns=False), [2])

    def test_addresses_that_drop_each_connection_do_not_hide_a_later_one(self):
        servers = [self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        node = self.start_with_addresses(servers)
        tried = []
        for _ in range(4):
            server, = select.select(servers, [], [], 20)[0]
            tried.append(servers.index(server))
            with self.accept(server):
                self.await_state(node, b"1")
        self.assertEqual(tried, [0, 1, 0, 2])

    def test_with_round_robin_the_next_address_follows(self):
        self.assertEqual(self.address_after_the_second("round_robin true"), [2])


class DeliveryTest(BridgeCase):
    def test_the_first_message_after_the_first_start_is_forwarded(self):
        there = self.client(self.remote.port, "there")
        there.subscribe("first/#", qos=1)
        cluster = Cluster(1, options=self.bridge("topic first/1 out 1", "topic first/0 out 0"))
        self.addCleanup(cluster.__exit__, None, None, None)
        node = cluster.nodes[0]
        node.start()

        def connect():
            try:
                return self.client(node.mqtt, "here", timeout=20)
            except ConnectionRefusedError:
                return None
        here = wait_until(connect, 20, "the node listens")
        here.publish("first/1", qos=1)
        here.publish("first/0")
        self.assertEqual({there.message().topic for _ in range(2)}, {"first/0", "first/1"})

    def test_a_large_message_arrives_or_is_logged(self):
        node = self.start(["max_packet_size 4000000", *self.bridge("topic big/# in 1")])
        self.await_state(node, b"1")
        here = self.client(node.mqtt, "here")
        here.subscribe("big/#", qos=1)
        there = self.client(self.remote.port, "there")
        there.publish("big/too", b"x" * 5000000, qos=1)
        there.publish("big/fits", b"x" * 3000000, qos=1)
        message = here.message(20)
        self.assertEqual((message.topic, len(message.payload)), ("big/fits", 3000000))
        self.assertRegex(text_of(node.log), r"WARN.*maximum packet size; topic=big/too bytes=50000")

    def test_many_topics_with_comments(self):
        node = self.start(self.bridge(
            *("topic many/%d both 1 # reading %d" % (i, i) for i in range(300)),
            "bridge_bind_address 127.0.0.2 # loopback", name="many # the cloud"))
        self.assertEqual(self.await_state(node, b"1"),
                         "$SYS/broker/connection/%s.many/state" % HOST)
        self.assertIn("from 127.0.0.2:", text_of(os.path.join(self.remote.dir, "log")))
        here, there = self.client(node.mqtt, "here"), self.client(self.remote.port, "there")
        here.subscribe("many/299")
        there.subscribe("many/298")
        there.publish("many/299", qos=1)
        here.publish("many/298")
        self.assertEqual((here.message().topic, there.message().topic), ("many/299", "many/298"))

    def test_state_and_backlog_during_an_outage(self):
        node = self.start([
            *self.bridge("topic out/clean out 1", "cleansession true", name="clean"),
            *self.bridge("topic out/kept out 1", "cleansession true", "local_cleansession false",
                         "notifications_local_only true", "notification_topic health/bridge")])
        topics = ("$SYS/broker/connection/%s.clean/state" % HOST, "health/bridge")
        session = {"client_id": "outage", "clean": False}
        self.client(self.remote.port, **session).subscribe(["out/#", "health/#"], qos=1)
        here = self.client(node.mqtt, "here")
        for state, change in ((b"1", self.remote.stop), (b"0", None)):
            for topic in topics:
                self.await_state(node, state, topic)
            if change:
                change()
        here.publish("out/clean", "during", qos=1)
        here.publish("out/kept", "during", qos=1)
        self.remote.start()
        there = self.client(self.remote.port, **session)
        message = there.message(20)
        self.assertEqual((message.topic, message.payload), ("out/kept", b"during"))
        self.await_state(node, b"1", topics[0])
        here.publish("out/clean", "after", qos=1)
        self.assertEqual(there.message().payload, b"after")


class ClientIdTest(BridgeCase):
    def test_two_brokers_on_one_host_get_different_ids_and_keep_them(self):
        nodes, topics = [], []
        for site in ("site1", "site2"):
            nodes.append(self.start(self.bridge("topic %s/# in 1" % site, name="cloud")))
            topics.append(self.await_state(nodes[-1], b"1"))
        self.assertEqual(topics[0], "$SYS/broker/connection/%s.cloud/state" % HOST)
        self.assertNotEqual(topics[0], topics[1])
        there = self.client(self.remote.port, "there")
        for site, node in zip(("site1", "site2"), nodes):
            here = self.client(node.mqtt, "here")
            here.subscribe("#", qos=1)
            there.publish(site + "/a", qos=1)
            self.assertEqual(here.message().topic, site + "/a")
            node.terminate()
        nodes[1].start()
        wait_until(lambda: nodes[1].log_count(
            "connected as client=" + topics[1].split("/")[3]) == 2, 20, "the same ID")

    def test_in_containers_a_new_id_is_unique_and_a_stored_one_stays(self):
        """Both sites have the same host name. They run in turn, as if on different hosts."""
        def start_site(node):
            node.env = {UNIQUE_IDS: "true"}
            node.start()
            node.wait_serving()
            client_id = self.await_state(node, b"1").split("/")[3]
            node.terminate()
            return client_id

        for file in ("docker/Dockerfile", "kubernetes/chart/files/identity.sh"):
            self.assertIn(UNIQUE_IDS + "=true", text_of(os.path.join(DEPLOY, file)))
        lines = self.bridge("topic commands/# in 1", name="hub")
        sites = [self.start([]) for _ in range(2)]
        for node in sites:
            node.terminate()
            node.cluster.options = lines
            node.write_config([node])
        first, second = map(start_site, sites)
        self.assertRegex(first, re.escape(HOST) + r"\.hub\.[0-9a-f]{12}$")
        self.assertNotEqual(first, second)
        self.assertEqual(start_site(sites[0]), first)

        older = self.start(lines)
        self.await_state(older, b"1")
        older.terminate()
        self.assertEqual(start_site(older), HOST + ".hub")

    def test_an_existing_session_keeps_its_id(self):
        """The session is the one that version 0.1.0 creates by default."""
        lines = self.bridge("topic old/# out 1", name="old")
        node = self.start([*lines, "remote_clientid bridge.old"])
        topic = self.await_state(node, b"1")
        node.terminate()
        node.cluster.options = [*lines, "local_clientid unused"]
        node.write_config([node])
        node.start()
        node.wait_serving()
        wait_until(lambda: node.log_count("connected as client=bridge.old") == 2, 20,
                   "the same ID")
        self.assertEqual(self.await_state(node, b"1"), topic)
        self.assertEqual(node.api("/api/v5/clients/local.bridge.old")[0], 200)
        self.assertEqual(node.api("/api/v5/clients/unused")[0], 404)


class TlsTest(BridgeCase):
    def tls(self, name, cafile, *lines, port=None):
        files = self.remote.certificates
        return self.bridge("topic tls/# out 1", "bridge_cafile " + files.path(cafile),
                           "bridge_certfile " + files.path("client.pem"),
                           "bridge_keyfile " + files.path("client.key"), *lines,
                           name=name, address="127.0.0.1:%d" % (port or self.remote.tls_port))

    def await_outcomes(self, node, outcomes):
        for name, text in outcomes.items():
            wait_until(lambda: any("connection=%s " % name in line and text in line
                                   for line in text_of(node.log).splitlines()),
                       15, "%s: %s" % (name, text))

    def serve(self, name, *options):
        """A TLS server that is no broker. It prints what it receives."""
        files = self.remote.certificates
        port, = free_ports(1)
        output = files.path("server-%d.log" % port)
        with open(output, "wb") as log:
            server = subprocess.Popen(
                ["openssl", "s_server", "-accept", "127.0.0.1:%d" % port, "-cert",
                 files.path(name + ".pem"), "-key", files.path(name + ".key"), *options],
                stdin=subprocess.PIPE, stdout=log, stderr=log)
        self.addCleanup(server.communicate)
        self.addCleanup(server.terminate)
        wait_until(lambda: "ACCEPT" in text_of(output), 10, "the server listens")
        return port, output

    def test_insecure_skips_only_the_host_name_check(self):
        files = self.remote.certificates
        files.authority("stranger", "Another authority")
        files.issue("misnamed", "elsewhere.test", "subjectAltName=DNS:elsewhere.test\n")
        (strict, _), (lenient, received) = self.serve("misnamed"), self.serve("misnamed")
        node = self.start([*self.tls("strict", "ca.pem", port=strict),
                           *self.tls("lenient", "ca.pem", "bridge_insecure true", port=lenient),
                           *self.tls("untrusted", "stranger.pem", "bridge_insecure true")])
        self.await_outcomes(node, {"strict": "cannot connect: IP address mismatch",
                                   "untrusted": "cannot connect: self-signed certificate"})
        wait_until(lambda: "MQTT" in text_of(received), 10, "CONNECT is sent")

    def test_a_certificate_or_a_key_turns_tls_on(self):
        files = self.remote.certificates
        own = ["bridge_certfile " + files.path("client.pem"),
               "bridge_keyfile " + files.path("client.key")]
        for lines in (own, own[1:]):
            with self.subTest(lines), socket.create_server(("127.0.0.1", 0)) as plain:
                plain.settimeout(20)
                self.start(self.bridge("topic a out", "remote_username u", "remote_password secret",
                                       *lines, address="127.0.0.1:%d" % plain.getsockname()[1]))
                with plain.accept()[0] as connection:
                    self.assertEqual(connection.recv(2), b"\x16\x03")  # a TLS handshake

        node = self.start(self.bridge("topic a out", *own, name="own",
                                      address="127.0.0.1:%d" % self.remote.tls_port))
        self.await_outcomes(node, {"own": "cannot connect: self-signed certificate"})
        node.terminate()
        node.env = {"SSL_CERT_FILE": files.path("ca.pem")}  # the system's CA certificates
        node.start()
        self.await_outcomes(node, {"own": "connected as"})

    def staple(self, revoked):
        files = self.remote.certificates
        serial = subprocess.check_output(
            ["openssl", "x509", "-in", files.path("server.pem"), "-noout", "-serial"], text=True)
        response = files.path("ocsp-%s.der" % revoked)
        with open(files.path("index"), "w") as f:
            f.write("%s\t490101000000Z\t%s\t%s\tunknown\t/CN=localhost\n" % (
                "R" if revoked else "V", "200101000000Z" if revoked else "",
                serial.strip().split("=")[1]))
        files.openssl("ocsp", "-index", files.path("index"), "-CA", files.path("ca.pem"),
                      "-rsigner", files.path("ca.pem"), "-rkey", files.path("ca.key"),
                      "-issuer", files.path("ca.pem"), "-cert", files.path("server.pem"),
                      "-no_nonce", "-ndays", "1", "-respout", response)
        return self.serve("server", "-status_file", response)

    def test_require_ocsp(self):
        (good, received), (revoked, not_received) = self.staple(False), self.staple(True)
        require = "bridge_require_ocsp true"
        node = self.start([*self.tls("good", "ca.pem", require, port=good),
                           *self.tls("revoked", "ca.pem", require, port=revoked),
                           *self.tls("silent", "ca.pem", require)])
        self.await_outcomes(node, {"revoked": "certificate is revoked",
                                   "silent": "sent no OCSP response"})
        wait_until(lambda: "MQTT" in text_of(received), 10, "CONNECT is sent")
        self.assertNotIn("MQTT", text_of(not_received))


class ConfigurationTest(unittest.TestCase):
    BRIDGE = ["connection a", "address 127.0.0.1:1", "topic d/# out 1"]

    def check(self, *lines):
        with tempfile.TemporaryDirectory(prefix="avocet-test-") as directory:
            path = os.path.join(directory, "avocet.conf")
            with open(path, "w") as f:
                f.write("\n".join(["persistence_location " + directory, *lines]) + "\n")
            result = subprocess.run([AVOCETD, "--config", path, "--test-config"],
                                    capture_output=True, text=True, timeout=30)
        return result.returncode == 0, result.stderr

    def test_options_without_effect_warn(self):
        lines = ["start_type lazy", "threshold 100", "idle_timeout 5", "local_username u",
                 "bridge_max_topic_alias 10", "bridge_tcp_keepalive 1 2 3"]
        valid, messages = self.check(*self.BRIDGE, *lines,
                                     "keepalive_interval 1", "remote_password secret # old")
        self.assertTrue(valid, messages)
        for number, line in enumerate(lines, 5):
            self.assertIn(":%d: warning: %s has no effect" % (number, line.split()[0]), messages)
        for text in ("using 5 seconds", "includes the text from"):
            self.assertIn(text, messages)
        self.assertNotIn("secret", messages)
        valid, messages = self.check(*self.BRIDGE, "start_type automatic # the default")
        self.assertTrue(valid, messages)
        self.assertNotIn("no effect", messages)

    def test_tls_options_without_tls_send_no_password(self):
        for line in ("bridge_tls_version tlsv1.2", "bridge_insecure true", "bridge_alpn mqtt",
                     "bridge_ciphers HIGH", "bridge_ciphers_tls1.3 TLS_AES_256_GCM_SHA384",
                     "bridge_require_ocsp true"):
            valid, messages = self.check(*self.BRIDGE, line)
            self.assertTrue(valid, messages)
            self.assertIn("connection is not encrypted", messages)
            lines = *self.BRIDGE, line, "remote_username u", "remote_password secret"
            valid, messages = self.check(*lines)
            self.assertFalse(valid)
            self.assertIn(line.split()[0] + " does not turn TLS on", messages)
        self.assertTrue(self.check(*lines, "bridge_tls_use_os_certs true")[0])

    def test_there_is_no_limit_on_connections_or_addresses(self):
        lines = [line for i in range(40) for line in (
            "connection c%d" % i, "address" + " 127.0.0.1:1" * 20, "topic # out # all")]
        valid, messages = self.check(*lines)
        self.assertTrue(valid, messages)

    def test_errors_name_the_bridge_and_the_cause(self):
        for lines, text in (
                (["topic d/# out local/ remote/"], "bridge a: invalid topic"),
                (["address 127.0.0.1:70000"], "bridge a: address"),
                (["restart_timeout 5m 10s"], "bridge a: restart_timeout"),
                (["bridge_cafile /nonexistent"], "bridge_capath: No such file"),
                (["cleansession maybe"], "bridge a: cleansession must be true or false"),
                (self.BRIDGE, "have the same local client ID")):
            valid, messages = self.check(*self.BRIDGE, *lines)
            self.assertFalse(valid, lines)
            self.assertIn(text, messages)


if __name__ == "__main__":
    unittest.main()
