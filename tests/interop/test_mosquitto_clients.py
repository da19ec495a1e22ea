#!/usr/bin/env python3
"""mosquitto_pub, mosquitto_sub and mosquitto_rr, with the options that scripts
use."""
import json
import re
import subprocess
import time
import unittest

from interop import Certificates, Cluster, mqtt, wait_until
from transports import PSK, PSK_IDENTITY, USER, WORD, Transports

VERSIONS = ("mqttv31", "mqttv311", "mqttv5")
TIMED_OUT = 27  # what mosquitto_sub returns after -W


class Tools(unittest.TestCase):
    """Runs the tools against `node`; `to` are the options that lead there."""
    node = None
    count = 0

    def to(self):
        return ("-h", "127.0.0.1", "-p", str(self.node.mqtt))

    def run_tool(self, tool, *words, to=None, input=None):
        return subprocess.run([tool, *(to or self.to()), *words], input=input,
                              capture_output=True, text=True, timeout=20)

    def pub(self, *words, **options):
        done = self.run_tool("mosquitto_pub", *words, **options)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def sub(self, *words, to=None, name=None, filters=1):
        """Starts mosquitto_sub; returns when its subscriptions are made."""
        Tools.count += 1
        name = name or "sub-%d" % Tools.count
        process = subprocess.Popen(
            ["mosquitto_sub", *(to or self.to()), "-i", name, "-W", "10",
             *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            text=True)
        self.addCleanup(self.end, process)
        wait_until(lambda: process.poll() is not None
                   or len(self.subscriptions(name)) >= filters, 10,
                   "%s subscribed" % name)
        return process

    def subscriptions(self, name):
        status, rows = self.node.api("/api/v5/clients/%s/subscriptions" % name)
        return rows if status == 200 else []

    @staticmethod
    def end(process):
        if process.poll() is None:
            process.kill()
        process.communicate()

    def output(self, process, code=0):
        out, errors = process.communicate(timeout=20)
        self.assertEqual((process.returncode, errors),
                         (code, "Timed out\n" if code == TIMED_OUT else ""))
        return out

    def witness(self, *filters, version=4):
        client = mqtt.Client(self.node.mqtt, version=version)
        self.addCleanup(client.close)
        if filters:
            client.subscribe(list(filters), 2)
        return client


class PlainTest(Tools):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, workers=2)
        cls.cluster.__enter__()
        Tools.node = cls.cluster.nodes[0]

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def test_every_version_publishes_at_every_qos_to_every_other(self):
        readers = [self.sub("-V", version, "-q", "2", "-t", "all/#", "-v",
                            "-C", "9") for version in VERSIONS]
        expected = []
        for version in VERSIONS:
            for qos in "012":
                topic, payload = "all/%s/%s" % (version, qos), "to all " + qos
                self.pub("-V", version, "-q", qos, "-t", topic, "-m", payload)
                expected.append("%s %s\n" % (topic, payload))
        for reader in readers:
            self.assertEqual(sorted(self.output(reader)
                                    .splitlines(keepends=True)), expected)

    def test_lines_stdin_file_and_null_are_sent_as_asked(self):
        reader = self.sub("-q", "1", "-t", "ways/#", "-F", "%t|%p|%l", "-C",
                          "6")
        self.pub("-t", "ways/l", "-q", "1", "-l", input="one\ntwo\nthree\n")
        self.pub("-t", "ways/s", "-s", "-q", "1", input="all of it")
        self.pub("-t", "ways/f", "-q", "1", "-f", __file__)
        self.pub("-t", "ways/n", "-q", "1", "-n")
        out = self.output(reader)
        self.assertTrue(out.startswith(
            "ways/l|one|3\nways/l|two|3\nways/l|three|5\nways/s|all of it|9\n"
            "ways/f|#!/usr/bin/env python3"), out[:100])
        self.assertTrue(out.endswith("ways/n||0\n"), out[-20:])

    def test_repeat_publishes_again(self):
        reader = self.sub("-t", "again", "-C", "3")
        self.pub("-t", "again", "-m", "tick", "--repeat", "3",
                 "--repeat-delay", "0.01")
        self.assertEqual(self.output(reader), "tick\n" * 3)

    def test_no_end_of_line_and_formats(self):
        reader = self.sub("-t", "plain", "-N", "-C", "2")
        self.pub("-t", "plain", "-m", "a")
        self.pub("-t", "plain", "-m", "b")
        self.assertEqual(self.output(reader), "ab")
        reader = self.sub("-V", "mqttv5", "-q", "2", "-t", "json/t", "-F",
                          "%j", "-C", "1")
        self.pub("-V", "mqttv5", "-q", "2", "-t", "json/t", "-m", "12")
        row = json.loads(self.output(reader))
        self.assertEqual((row["topic"], row["qos"], row["retain"],
                          row["payload"]), ("json/t", 2, 0, "12"))
        reader = self.sub("-t", "hex/t", "-F", "%q %r %x %X", "-C", "1")
        self.pub("-t", "hex/t", "-m", "JK")
        self.assertEqual(self.output(reader), "0 0 4a4b 4A4B\n")

    def test_filtered_out_topics_and_unsubscribed_ones_do_not_show(self):
        reader = self.sub("-q", "1", "-t", "out/#", "-T", "out/b", "-v", "-C",
                          "2")
        for topic in ("out/a", "out/b", "out/c"):
            self.pub("-q", "1", "-t", topic, "-m", "x")
        self.assertEqual(self.output(reader), "out/a x\nout/c x\n")
        for version in VERSIONS:
            name = "unsubscribes-" + version
            self.assertEqual(self.output(self.sub(
                "-V", version, "-c", "-E", "-t", "un/a", "-t", "un/b",
                name=name, filters=2)), "")
            reader = self.sub("-V", version, "-c", "-U", "un/a", "-t", "un/c",
                              "-v", "-C", "2", name=name, filters=0)
            wait_until(lambda: sorted(
                row["topic"] for row in self.subscriptions(name))
                == ["un/b", "un/c"], 10, "un/a is unsubscribed")
            for topic in ("un/a", "un/b", "un/c"):
                self.pub("-t", topic, "-m", "x")
            self.assertEqual(self.output(reader), "un/b x\nun/c x\n")

    def test_retained_messages_are_shown_hidden_and_removed_as_asked(self):
        for name in "abc":
            self.pub("-r", "-q", "1", "-t", "kept/" + name, "-m", name)
        reader = self.sub("-t", "kept/#", "-C", "3", "-F", "%r %t %p")
        self.assertEqual(sorted(self.output(reader).splitlines()),
                         ["1 kept/%s %s" % (c, c) for c in "abc"])
        fresh = self.sub("-R", "-t", "kept/#", "-C", "1", "-v")
        only = self.sub("--retained-only", "-t", "kept/#", "-v")
        self.pub("-t", "kept/new", "-m", "new")
        self.assertEqual(self.output(fresh), "kept/new new\n")
        self.assertEqual(len(self.output(only).splitlines()), 3)
        remover = self.sub("--remove-retained", "--retained-only", "-t",
                           "kept/#", "-T", "kept/b", "-W", "1")
        self.output(remover, TIMED_OUT)
        reader = self.sub("-t", "kept/#", "-W", "1", "-v")
        self.assertEqual(self.output(reader, TIMED_OUT), "kept/b b\n")
        self.pub("-r", "-n", "-q", "1", "-t", "kept/b")  # 0: may be under way
        self.assertIsNone(self.witness("kept/#").message(0.3))

    def test_a_persistent_session_keeps_and_a_clean_start_forgets(self):
        for version in VERSIONS:
            name, topic = "keeps-" + version, "keeps/" + version
            words = ("-V", version, "-c", "-q", "1", "-t", topic)
            self.output(self.sub("-E", *words, name=name))
            self.pub("-q", "1", "-t", topic, "-m", "meanwhile")
            self.assertEqual(self.output(self.sub(
                "-C", "1", *words, name=name)), "meanwhile\n")
            self.pub("-q", "1", "-t", topic, "-m", "later")
            self.output(self.sub("-V", version, "-E", "-t", topic, name=name))
            wait_until(lambda: self.node.api("/api/v5/clients/" + name)[0]
                       == 404, 5, "the session is gone")

    def test_a_session_expires_when_its_client_said(self):
        words = ("-V", "mqttv5", "-q", "1", "-t", "expires", "-E")
        self.output(self.sub("-x", "1", *words, name="expires"))
        self.output(self.sub("-x", "3600", *words, name="expires-not"))
        self.assertEqual(self.node.api("/api/v5/clients/expires")[0], 200)
        wait_until(lambda: self.node.api("/api/v5/clients/expires")[0] == 404,
                   6, "the session has expired")
        self.assertEqual(self.node.api("/api/v5/clients/expires-not")[0], 200)

    def test_the_will_goes_out_when_the_client_is_killed(self):
        for version in VERSIONS:
            topic = "will/" + version
            witness = self.witness(topic)
            dying = self.sub("-V", version, "-t", "none", "--will-topic",
                             topic, "--will-payload", "gone", "--will-qos",
                             "2", "--will-retain")
            dying.kill()
            m = witness.message()
            self.assertEqual((m.qos, m.payload), (2, b"gone"))
            later = self.sub("-t", topic, "-C", "1", "-F", "%r %p")
            self.assertEqual(self.output(later), "1 gone\n")

    def test_a_delayed_will_waits(self):
        witness = self.witness("late/will")
        dying = self.sub("-V", "mqttv5", "-t", "none", "-x", "60",
                         "--will-topic", "late/will", "--will-payload", "x",
                         "-D", "will", "will-delay-interval", "1")
        dying.kill()
        began = time.monotonic()
        self.assertIsNotNone(witness.message())
        self.assertGreater(time.monotonic() - began, 0.9)

    def test_properties_travel(self):
        reader = self.sub("-V", "mqttv5", "-q", "1", "-t", "props", "-C", "1",
                          "-F", "%C|%D|%E|%F|%P|%R|%A|%S|%p", "-D",
                          "subscribe", "subscription-identifier", "7")
        self.pub("-V", "mqttv5", "-q", "1", "-t", "props", "-m", "body",
                 "-D", "publish", "content-type", "text/plain",
                 "-D", "publish", "correlation-data", "c-1",
                 "-D", "publish", "message-expiry-interval", "60",
                 "-D", "publish", "payload-format-indicator", "1",
                 "-D", "publish", "response-topic", "answers",
                 "-D", "publish", "user-property", "first", "1",
                 "-D", "publish", "user-property", "second", "2")
        out = self.output(reader).rstrip("\n").split("|")
        self.assertIn(out[2], ("60", "59"))
        self.assertEqual(out[:2] + out[3:],
                         ["text/plain", "c-1", "1", "first:1 second:2",
                          "answers", "", "7", "body"])

    def test_a_topic_alias_is_understood(self):
        reader = self.sub("-t", "alias/t", "-C", "3", "-v")
        self.pub("-V", "mqttv5", "-t", "alias/t", "-D", "publish",
                 "topic-alias", "1", "-l", input="a\nb\nc\n")
        self.assertEqual(self.output(reader),
                         "alias/t a\nalias/t b\nalias/t c\n")

    def test_an_expired_message_is_not_delivered(self):
        words = ("-V", "mqttv5", "-c", "-q", "1", "-t", "stale")
        self.output(self.sub("-E", *words, name="stale"))
        self.pub("-V", "mqttv5", "-q", "1", "-t", "stale", "-m", "old", "-D",
                 "publish", "message-expiry-interval", "1")
        self.pub("-V", "mqttv5", "-q", "1", "-t", "stale", "-m", "good")
        time.sleep(1.2)
        self.assertEqual(self.output(self.sub("-C", "1", *words,
                                              name="stale")), "good\n")

    def test_a_request_is_answered(self):
        for version in ("mqttv5", "mqttv311"):
            server = self.witness("ask/" + version, version=5)
            asking = subprocess.Popen(
                ["mosquitto_rr", *self.to(), "-V", version, "-q", "1", "-W",
                 "10", "-t", "ask/" + version, "-e", "answer/" + version,
                 "-m", "how many?"], stdout=subprocess.PIPE,
                stderr=subprocess.PIPE, text=True)
            self.addCleanup(self.end, asking)
            question = server.message()
            self.assertEqual(question.payload, b"how many?")
            if version == "mqttv5":
                self.assertIn(b"\x08\x00\x0danswer/mqttv5",
                              question.properties)
            server.publish("answer/" + version, "three", 1)
            self.assertEqual(self.output(asking), "three\n")

    def test_urls_limits_and_given_ids(self):
        port = self.node.mqtt
        reader = self.sub("-L", "mqtt://127.0.0.1:%d/by/url" % port, "-C",
                          "1", to=("-k", "5"))
        self.pub("-L", "mqtt://127.0.0.1:%d/by/url" % port, "-m", "x",
                 to=("--quiet",))
        self.assertEqual(self.output(reader), "x\n")
        done = self.run_tool("mosquitto_sub", "-t", "silence", "-W", "1")
        self.assertEqual((done.returncode, done.stdout), (TIMED_OUT, ""))
        reader = subprocess.Popen(
            ["mosquitto_sub", *self.to(), "-I", "prefix-", "-t", "t"])
        self.addCleanup(self.end, reader)
        wait_until(lambda: self.node.api(
            "/api/v5/clients/prefix-%d" % reader.pid)[0] == 200, 10,
            "its id is the prefix and its process")

    def test_two_readers_share_a_group_and_a_queue(self):
        for prefix in ("$share/g/", "$queue/"):
            topic = "work/" + prefix[1]
            readers = [self.sub("-q", "1", "-t", prefix + topic, "-C", "10")
                       for _ in range(2)]
            self.pub("-q", "1", "-t", topic, "-l",
                     input="".join("%d\n" % i for i in range(20)))
            got = [self.output(reader).split() for reader in readers]
            self.assertEqual(sorted(int(n) for part in got for n in part),
                             list(range(20)))

    def test_a_delayed_message_is_late_by_what_was_asked(self):
        reader = self.sub("-q", "1", "-t", "late/t", "-C", "1")
        began = time.monotonic()
        self.pub("-q", "1", "-t", "$delayed/1/late/t", "-m", "x")
        self.assertEqual(self.output(reader), "x\n")
        self.assertTrue(1 <= time.monotonic() - began < 3)

    def test_a_malformed_delay_is_refused_to_mqtt_5(self):
        done = self.run_tool("mosquitto_pub", "-V", "mqttv5", "-q", "1", "-t",
                             "$delayed/soon/t", "-m", "x")
        self.assertIn("Topic Name invalid", done.stderr)


class SecureTest(Tools):
    @classmethod
    def setUpClass(cls):
        cls.transports = Transports()
        Tools.node = cls.transports.node

    @classmethod
    def tearDownClass(cls):
        cls.transports.stop()

    def there(self, transport, *words):
        return ("-h", "127.0.0.1", "-p",
                str(self.transports.ports[transport]), *words)

    def path(self, name):
        return self.transports.certificates.path(name)

    def round_trip(self, to):
        for version in VERSIONS:
            topic = "secure/" + version
            name = "secure-%d" % Tools.count
            reader = self.sub("-V", version, "-q", "2", "-t", topic, "-C",
                              "2", to=to, name=name)
            user = self.transports.user_of(name)
            self.pub("-V", version, "-q", "1", "-t", topic, "-m", "small",
                     to=to)
            self.pub("-V", version, "-q", "1", "-t", topic, "-s", to=to,
                     input="0123456789" * 5000)
            self.assertEqual(self.output(reader),
                             "small\n%s\n" % ("0123456789" * 5000))
        return user

    def refused(self, *to):
        done = self.run_tool("mosquitto_pub", "-t", "t", "-m", "x", "-q", "1",
                             to=to)
        self.assertNotEqual(done.returncode, 0)
        self.assertNotEqual(done.stderr, "")
        return done.stderr

    def test_a_unix_socket_is_as_good_as_tcp(self):
        self.round_trip(("--unix", self.transports.socket))

    def test_tls_with_the_authority_s_certificate(self):
        for minimum in ("tlsv1.2", "tlsv1.3"):
            self.round_trip(self.there("tls", "--cafile", self.path("ca.pem"),
                                       "--tls-version", minimum))

    def test_tls_with_another_authority_is_refused_by_the_client(self):
        self.refused(*self.there("tls", "--cafile",
                                 self.path("stranger.pem")))

    def test_plain_text_does_not_pass_a_tls_listener(self):
        self.refused(*self.there("tls", "-k", "5"))

    def test_the_client_s_certificate_names_the_user(self):
        user = self.round_trip(self.there(
            "mutual", "--cafile", self.path("ca.pem"), "--cert",
            self.path("client.pem"), "--key", self.path("client.key")))
        self.assertEqual(user, Certificates.CLIENT_NAME)

    def test_without_its_certificate_a_client_is_refused(self):
        self.refused(*self.there("mutual", "--cafile", self.path("ca.pem")))
        self.refused(*self.there(
            "mutual", "--cafile", self.path("ca.pem"), "--cert",
            self.path("forged.pem"), "--key", self.path("forged.key")))

    def test_a_pre_shared_key_names_the_user(self):
        user = self.round_trip(self.there(
            "psk", "--psk", PSK, "--psk-identity", PSK_IDENTITY))
        self.assertEqual(user, PSK_IDENTITY)

    def test_a_wrong_key_and_an_unknown_identity_are_refused(self):
        self.refused(*self.there("psk", "--psk", "00" * 16, "--psk-identity",
                                 PSK_IDENTITY))
        self.refused(*self.there("psk", "--psk", PSK, "--psk-identity",
                                 "nobody"))

    def test_user_and_password_on_the_command_line(self):
        user = self.round_trip(self.there("tcp", "-u", USER, "-P", WORD))
        self.assertEqual(user, USER)
        for version, text in (("mqttv31", "bad user name or password"),
                              ("mqttv311", "bad user name or password"),
                              ("mqttv5", "Bad User Name or Password")):
            error = self.refused(*self.there("tcp", "-u", USER, "-P", "wrong",
                                             "-V", version))
            self.assertTrue(re.search(text, error, re.I), error)

    def test_a_request_is_answered_over_tls(self):
        server = self.witness("ask", version=5)
        asking = subprocess.Popen(
            ["mosquitto_rr", *self.there("tls", "--cafile",
                                         self.path("ca.pem")),
             "-V", "mqttv5", "-W", "10", "-t", "ask", "-e", "answer", "-m",
             "?"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(self.end, asking)
        self.assertEqual(server.message().payload, b"?")
        server.publish("answer", "!", 1)
        self.assertEqual(self.output(asking), "!\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
