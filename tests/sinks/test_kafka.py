"""The Kafka destination against librdkafka's mock cluster, which kcat reads."""
import ssl
import unittest

import system_modules  # noqa: F401
from driver import DestinationCase, PATIENCE_S, message, numbered
from harness import wait_until
import tier
from testlib.kafka import MockKafka, SecureProxy, call

UNKNOWN_TOPIC, NOT_LEADER, TOO_LARGE, NOT_ENOUGH_REPLICAS = 3, 6, 10, 19
TOPIC_FORBIDDEN, OUT_OF_ORDER, INVALID_RECORD = 29, 45, 87


class KafkaTest(DestinationCase):
    kind = "kafka"

    def setUp(self):
        self.kafka = self.enterContext(MockKafka())
        self.kafka.create_topic("out")

    def connect(self, **settings):
        return self.open(**{"bootstrap_servers": self.kafka.servers, "topic": "out", **settings})

    def test_record(self):
        sink = self.connect(compression="lz4")
        self.expect(sink.deliver([
            message("a", "é", "x/y", content_type="text/plain",
                    properties=[["k", "1"], ["k", ""], ["avocet-message-id", "forged"]]),
            message("b"), message("c", b"\0\xff")]), "DDD")
        first = self.kafka.consume("out", "-c1", "-f", "%k|%s|%h").decode()
        self.assertEqual(first, "x/y|é|avocet-message-id=a,avocet-topic=x/y,"
                                "avocet-published-at=2023-11-14T22:13:20.123Z,"
                                "content-type=text/plain,k=1,k=,user-avocet-message-id=forged")
        # An empty payload is not a tombstone, whose size would be -1.
        self.assertEqual(self.kafka.consume("out", "-f", "%S:%s,"), b"2:\xc3\xa9,0:,2:\0\xff,")

    def test_templates_and_invalid_messages(self):
        self.kafka.create_topic("mqtt.a.b")
        sink = self.connect(topic="mqtt.${topic}", key="${property.k}", max_message_bytes=1000)
        self.expect(sink.deliver([
            message(1, "1", "a/b", properties=[["k", "key"]]), message(2, "2", "a b"),
            message(3, "3", "x" * 250), message(4, bytes(2000), "a/b"), message(5, "5", "a/b"),
        ], ordered=True), "DXXXD", "placeholder in topic")
        self.assertEqual([(r["key"], r["payload"]) for r in self.kafka.records("mqtt.a.b")],
                         [("key", "1"), (None, "5")])
        self.expect(sink.deliver([message(4, bytes(2000))]), "X", "max_message_bytes (1000)")

    def test_body_and_payload_fields(self):
        sink = self.connect(topic="${payload.to}", key="${clientid}", body={"n": "${payload.n}"})
        self.expect(sink.deliver([
            message(1, "out"), message(2, "{}"),
            message(3, '{"to": "out", "n": 9007199254740993}', clientid="c", content_type="x/y"),
        ]), "XXD", "not valid JSON")
        self.assertRegex(self.kafka.consume("out", "-f", "%k|%s|%h").decode(),
                         r'^c\|{"n":9007199254740993}\|.*,content-type=application/json$')
        self.expect(self.connect(key="${payload.k}").deliver([message(4)]), "X", "not valid JSON")

    def test_temporary_errors_keep_the_order(self):
        self.kafka.fail_produce_requests(NOT_ENOUGH_REPLICAS, NOT_LEADER)
        self.expect(self.connect().deliver(numbered(1000), ordered=True), "D" * 1000)
        self.assertEqual(self.kafka.payloads("out"), [str(n) for n in range(1000)])

    def test_message_is_rejected_only_if_it_fails_alone(self):
        for ordered, code in [(False, TOO_LARGE), (True, INVALID_RECORD)]:
            with self.subTest(ordered=ordered):
                topic = f"topic-{code}"
                self.kafka.create_topic(topic)
                sink = self.connect(topic=topic)
                self.kafka.fail_produce_requests(code)
                self.expect(sink.deliver(numbered(4), ordered), "DDDD")
                self.kafka.fail_produce_requests(code)
                self.expect(sink.deliver([message(4, "4")], ordered), "X", topic)
                self.expect(sink.deliver([message(5, "5")], ordered), "D")
                payloads = self.kafka.payloads(topic)
                self.assertEqual(payloads if ordered else sorted(payloads), list("01235"))

    def test_forbidden_topic_and_fatal_error_are_outages(self):
        sink = self.connect()
        for code, cause in [(TOPIC_FORBIDDEN, "authorization failed"), (OUT_OF_ORDER, "order")]:
            self.kafka.fail_produce_requests(code)
            self.expect(sink.deliver(numbered(1)), "R", cause)
        self.expect(sink.deliver(numbered(1)), "D")
        self.assertEqual(self.kafka.payloads("out"), ["0"])

    def test_unknown_topic_is_an_outage(self):
        self.kafka.set_topic_error("out", UNKNOWN_TOPIC)
        sink = self.connect(timeout_s=4)

        def names_the_cause():
            result = sink.deliver(numbered(2))
            self.expect(result, "RR")
            return "Kafka topic out: Broker: Unknown topic" in result.retry_error
        wait_until(names_the_cause, PATIENCE_S, "an error that names the topic")

    @tier.deep_only
    def test_a_topic_that_a_message_chooses_fails_alone_until_it_exists(self):
        self.kafka.create_topic("late")
        self.kafka.set_topic_error("late", UNKNOWN_TOPIC)
        # A real broker lists no partitions for a forbidden topic.
        self.kafka.create_topic("forbidden", partitions=0)
        self.kafka.set_topic_error("forbidden", TOPIC_FORBIDDEN)
        sink = self.connect(topic="${topic}")
        batch = [message(n, str(n), topic)
                 for n, topic in enumerate(["late", "out", "forbidden"] * 2)]
        self.expect(sink.deliver(batch), "FDFFDF", "Kafka topic ")
        self.expect(sink.deliver(batch, ordered=True), "FDFRDR", "Kafka topic ")
        self.kafka.set_topic_error("late", 0)
        wait_until(lambda: sink.deliver(batch[::3], ordered=True).outcomes == "DD",
                   PATIENCE_S, "a delivery")

    @tier.deep_only
    def test_a_partition_without_a_leader_fails_alone(self):
        self.kafka.create_topic("orphan")
        self.kafka.remove_leader("orphan", 0)
        sink = self.connect(topic="${topic}", timeout_s=2)
        batch = [message(1, topic="orphan"), message(2, topic="out")]
        wait_until(lambda: sink.deliver(batch).outcomes == "FD", PATIENCE_S, "a partial success")

    def test_cluster_goes_down_and_returns(self):
        sink = self.connect(timeout_s=2)

        def deliver(name):
            wait_until(lambda: sink.deliver([message(name, name)]).outcomes == "D",
                       PATIENCE_S, "a delivery")
        deliver("a")
        self.kafka.set_running(False)
        self.expect(sink.deliver([message("b", "b")]), "R")
        self.expect(self.connect().deliver(numbered(1)), "R", self.kafka.servers)
        self.kafka.set_running(True)
        deliver("c")
        self.assertEqual(set(self.kafka.payloads("out")), {"a", "c"})

    def test_interrupt(self):
        silent = self.reserve_port(listen=True)
        self.expect_interruption(self.connect(bootstrap_servers="%s:%d" % silent.getsockname()),
                                 silent)

    def test_test_call_creates_nothing(self):
        self.assertEqual(self.connect().test(), "")
        sink = self.connect(topic="missing")
        for _ in range(2):
            self.assertIn("missing does not exist", sink.test())
        self.assertEqual(self.kafka.payloads("out"), [])

    def test_tls_and_sasl(self):
        path = self.make_certificates().path
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=path("ca.pem"))
        context.load_cert_chain(path("server.pem"), path("server.key"))
        context.verify_mode = ssl.CERT_REQUIRED
        proxy = SecureProxy(self.kafka, context, "me", "s3cret")
        self.addCleanup(proxy.close)
        good = dict(bootstrap_servers=f"127.0.0.1:{proxy.port}", tls=True, cafile=path("ca.pem"),
                    certfile=path("client.pem"), keyfile=path("client.key"),
                    sasl_mechanism="PLAIN", username="me", password="s3cret")
        self.expect(self.connect(**good).deliver(numbered(2)), "DD")
        self.assertEqual(proxy.acks, {-1})
        for change, cause in [({"password": "hidden"}, "Invalid username or password"),
                              ({"cafile": path("stranger.pem")}, "certificate verify failed")]:
            sink = self.connect(**{**good, **change})
            result = sink.deliver(numbered(2))
            self.expect(result, "RR", cause)
            self.assertNotIn("hidden", result.retry_error)
        self.assertEqual(self.kafka.payloads("out"), ["0", "1"])

    def test_scram_names_the_version_that_it_needs(self):
        path = self.make_certificates().path
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(path("server.pem"), path("server.key"))
        proxy = SecureProxy(self.kafka, context, "me", "s3cret", "SCRAM-SHA-256")
        self.addCleanup(proxy.close)
        sink = self.connect(bootstrap_servers=f"127.0.0.1:{proxy.port}", tls=True,
                            cafile=path("ca.pem"), sasl_mechanism="SCRAM-SHA-256", username="me",
                            password="s3cret")
        is_old = call("version") < 0x02060100
        for error in (sink.deliver(numbered(1)).retry_error, sink.test()):
            self.assertEqual("needs librdkafka 2.6.1" in error, is_old, error)
        self.assertEqual(proxy.nonces_match, {not is_old})


if __name__ == "__main__":
    unittest.main()
