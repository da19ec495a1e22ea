"""The publishing calls of the client libraries: outcomes, errors and failover."""
import datetime
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
import harness
import tier
from certificates import Certificates
from testlib.libraries import urls
from testlib.library_case import ASYNCIO, BAD_ARGUMENT, NODE, PYTHON, LibraryCase, wait_until


class Calls:
    def pending(self):
        return self.node.api(f"/api/v5/mqtt/delayed/messages?topic={self.topic}")[1]["data"]

    def test_each_end_of_a_time_out_is_reported(self):
        client = self.connect()
        call, topic = client.call, self.topic
        self.group(declared=True)
        for name, delay in ("paid", "1h30m"), ("dropped", "15m"), ("late", "1ms"):
            self.assertEqual(call("schedule", name, topic, None, delay=delay), "accepted")
        self.wait_for_group(depth=1)
        self.assertEqual(call("cancel", "dropped", topic), "cancelled")
        self.assertEqual(call("settle", "paid", topic, 1, dedup_id="card"), "accepted")
        self.assertEqual(call("settle", "paid", topic, 1, dedup_id="card"), "duplicate")
        self.assertEqual(call("try_settle", "paid", topic, 1, dedup_id="card"), "duplicate")
        ends = {"paid": "settled", "dropped": "cancelled", "late": "fired", "other": "unknown"}
        for name, state in ends.items():
            self.assertEqual(call("settle", name, topic, 1, dedup_id="cash"), state)
            self.assertEqual(call("try_settle", name, topic, 1, dedup_id="cash"), state)
            self.assertEqual(call("cancel", name, topic), state)
        for name in "paid", "dropped", "late":
            self.assertEqual(call("try_schedule", name, topic, 1, delay="1h"), ends[name])
        for method, result in [("try_schedule", "pending")] * 2 + [("schedule", "duplicate")]:
            self.assertEqual(call(method, "open", "other", 1, delay="1h", dedup_id="a"), result)
        self.assertEqual(client.errors(), "")
        self.assertEqual(call("schedule", "paid", topic, 1, delay="1h"), "duplicate")
        self.assertRegex(client.errors(), r"time-out paid was not set.*\(settled\)")
        self.assertEqual((self.pending(), self.group()["depth"]), ([], 2))
        self.assertEqual(call("schedule", "paid", topic, 1, delay="1h", reuse=True), "accepted")
        self.assertEqual(call("try_settle", "paid", topic, 1, dedup_id="card"), "pending")
        self.assertNotIn("still pending", client.errors())
        self.assertEqual(call("settle", "paid", topic, 1, dedup_id="card"), "duplicate")
        self.assertIn("time-out paid is still pending", client.errors())
        call("schedule", "report", topic, 1, cron="30 6 29 2 *", timezone="Europe/Berlin")
        self.assertEqual(len(self.pending()), 2)
        self.assertIn("Europe/Berlin", str(self.pending()))
        tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
        call("schedule", "dated", topic, 1, at=tomorrow.isoformat())
        row, = (row for row in self.pending() if "dated" in row["delayed_id"])
        late = datetime.datetime.fromisoformat(row["expected_at"]) - tomorrow
        self.assertAlmostEqual(late.total_seconds(), 0.5, delta=0.6)
        self.assertEqual(call("try_settle", "paid", topic, 1, dedup_id="voucher"), "accepted")

    def test_the_time_out_of_another_login_is_not_doubled(self):
        client = self.connect()
        self.node.api("/api/v5/publish", "POST",
                      {"topic": f"$delayed/1h;id=taken/{self.topic}", "payload": "close"})
        self.assert_error(client.answer("schedule", "taken", self.topic, 1, delay="1h"),
                          "RefusedError", "another login")
        self.assertEqual(len(self.pending()), 1)

    def test_refusals_are_distinct_and_keep_the_connection(self):
        client, topic = self.connect(), self.topic
        self.assert_error(client.answer("enqueue", topic, 1, dedup_id="k"), "NoGroupError", topic)
        self.group(max_messages=1)
        self.assertEqual(client.call("enqueue", topic, 1, dedup_id="k"), "accepted")
        self.assertEqual(client.call("enqueue", topic, 1, dedup_id="k"), "duplicate")
        for code, answer in ((0x97, client.answer("enqueue", topic, 1)),
                             (0x95, client.answer("enqueue", topic, "x" * 4000000)),
                             (0x90, client.answer("cancel", "n", "a/" * 197)),
                             (0x90, client.answer("schedule", "n", topic, 1, cron="61 * * * *"))):
            self.assert_error(answer, "RefusedError")
            self.assertEqual(answer["code"], code)
        for text, words, options in (
                *(("topic", ("enqueue", bad, 1), {})
                  for bad in ("", "a/+", "$queue/a", "a\0", "a\uffff", "a" * 65001, "a/" * 198)),
                ("dedup", ("enqueue", topic, 1), {"dedup_id": "é" * 65}),
                ("delay", ("enqueue", topic, 1), {"delay": -1}),
                ("reserved", ("enqueue", topic, 1), {"properties": {"job-ack": "1"}}),
                ("property a", ("enqueue", topic, 1), {"properties": {"a": "\0"}}),
                ("property a", ("enqueue", topic, 1), {"properties": {"a": "é" * 32768}}),
                ("key", ("settle", "n", topic, 1), {}),
                ("name", ("schedule", "n;every=1", topic, 1), {"delay": "1s"}),
                ("delay", ("schedule", "n", topic, 1), {"delay": -1}),
                ("filter", ("work", []), {}),
                ("filter", ("work", "a/#/b"), {}),
                ("filter", ("work", "$queue/a"), {}),
                ("concurrency", ("work", topic), {"concurrency": 1025})):
            self.assert_error(client.answer(*words, **options), BAD_ARGUMENT, text)
        self.assertEqual(client.errors(), "")

    def test_a_payload_above_the_size_limit_is_refused_by_name(self):
        with harness.Cluster(1, options=["message_size_limit 60"]) as cluster:
            answer = self.connect(*cluster.nodes).answer("enqueue", self.topic, "x" * 61)
            self.assert_error(answer, "RefusedError", "message_size_limit")
            self.assertEqual(answer["code"], 0x97)

    def test_calls_whose_answers_are_lost_take_effect_once(self):
        """There are more of them than the node's Receive Maximum."""
        self.group(declared=True)
        client = self.connect(proxy := self.proxy())
        proxy.muted = True
        calls = [client.send("enqueue", self.topic, number) for number in range(120)]
        self.wait_for_group(depth=100)
        proxy.cut()
        self.assertEqual({client.expect(id=call).get("value") for call in calls}, {"accepted"})
        self.assertEqual(self.group()["depth"], 120)

    @tier.deep_only
    def test_the_deadline_and_the_bound_while_the_cluster_is_away(self):
        self.group(declared=True)
        client, proxy = self.connect(), self.proxy()  # a JVM needs longer for its first connection
        client.call("close")
        client.call("connect", urls(proxy), timeout="3s", max_pending_bytes=35000)
        proxy.muted = True
        unknown = client.answer("enqueue", self.topic, 1)
        self.assert_error(unknown, "UnknownOutcomeError")
        repeat = self.connect().call("enqueue", self.topic, 1, dedup_id=unknown["dedup_id"])
        self.assertEqual(repeat, "duplicate")
        proxy.stop()
        wait_until(client.errors, "the loss is reported")
        for _ in range(2):
            calls = [client.send("enqueue", self.topic, "x" * 10000) for _ in range(5)]
            answers = [client.expect(id=call) for call in calls]
            self.assertEqual({answer["error"] for answer in answers}, {"UnavailableError"})
            self.assertEqual(sum("35000" in answer["message"] for answer in answers), 2)
        client.call("close")
        self.assert_error(client.answer("connect", urls(proxy), timeout="1s"), "UnavailableError",
                          str(proxy.mqtt))
        client.process.stdin.close()
        self.assertEqual(client.process.wait(30), 0)

    def check_failover(self, fault, **options):
        cluster = self.enterContext(harness.Cluster(3, **options))
        victim, self.node, _ = cluster.nodes
        client = self.connect(proxy := self.proxy(victim))
        client.call("work", self.topic)
        proxy.node = self.node  # for the next connections, as in a load balancer
        fault(victim)
        client.call("enqueue", self.topic, [])
        client.expect(ended=self.topic)

    @tier.deep_only
    def test_a_hung_node_is_left(self):
        self.check_failover(harness.Node.pause)

    @tier.deep_only
    def test_a_node_that_refuses_without_a_quorum_is_left(self):
        self.check_failover(lambda node: node.cluster.network.isolate(node.number), relayed=True,
                            options=["refuse_without_quorum true"])

    def test_tls_is_a_path_and_a_mistake_in_it_fails_at_once(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        harness.make_certificates(folder, 1)  # with the CA of avocetctl, as in an installation
        port, = harness.free_ports(1)
        self.enterContext(harness.Cluster(1, options=[
            f"listener {port} 127.0.0.1", f"certfile {folder}/node1.crt",
            f"keyfile {folder}/node1.key"]))
        client, url, ca = self.driver(), f"mqtts://127.0.0.1:{port}", folder + "/ca.crt"
        for path in folder + "/missing.crt", __file__, folder + "/node1.key":
            self.assert_error(client.answer("connect", url, tls=path), BAD_ARGUMENT, path)
        for wrong in 5, [ca]:
            self.assert_error(client.answer("connect", url, tls=wrong), BAD_ARGUMENT, "tls")
        if self.library == NODE:
            for wrong in {"ca": ca}, {"ca": 5}:
                self.assert_error(client.answer("connect", url, tls=wrong), BAD_ARGUMENT, "tls")
        client.call("connect", url, tls=ca)
        self.assertEqual(client.call("cancel", "name", self.topic), "unknown")

    @tier.deep_only
    def test_tls_and_logins(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(["mosquitto_passwd", "-b", "-c", folder + "/passwd", "shop", "s:c@ret"],
                       check=True)
        certificates = Certificates(folder, Certificates.EC)
        port, = harness.free_ports(1)
        self.enterContext(harness.Cluster(1, options=[
            f"password_file {folder}/passwd", f"listener {port} 127.0.0.1",
            *certificates.listener("require_certificate true")]))
        client, url, tls = self.driver(), f"mqtts://127.0.0.1:{port}", certificates.of_client()
        self.assert_error(client.answer("connect", url, tls=tls, username="shop", password="no"),
                          "RefusedError", "login")
        untrusted = client.answer("connect", url, timeout="2s")
        self.assert_error(untrusted, "UnavailableError")
        self.assertRegex(untrusted["message"], "certificate|certification path")
        self.assert_error(client.answer("connect", urls(self.node), tls=tls), BAD_ARGUMENT, "mqtts")
        client.call("connect", url.replace("//", "//shop:s%3Ac%40ret@"), tls=tls)
        client.call("close")
        client.call("connect", url, tls=tls, username="shop", password="s:c@ret")
        client.call("work", self.topic, concurrency=50)
        for size in (10_000_000, *range(200)):
            client.send("enqueue", self.topic, [[], "x" * size])
        client.expect(201, ended=self.topic)
        client.call("close")
        self.assertEqual(client.seen(attempt=2), [])


class UntypedCalls(Calls):
    """Node.js and Python take options by name."""

    def test_options_by_name(self):
        client, topic = self.connect(), self.topic
        self.group(declared=True)
        for words, options in ((("enqueue", topic, 1), {}),
                               (("schedule", topic, topic, 1), {"delay": "1h"}),
                               (("settle", topic, topic, 1), {})):
            self.assertEqual(client.call(*words, **options, dedup_id=words[0]), "accepted")
            self.assertEqual(client.call(*words, **options, dedup_id=words[0]), "duplicate")
            for text, bad in (("'key'", {"key": "a"}), ("priority", {"priority": 1}),
                              ("property a", {"properties": {"a": None}})):
                self.assert_error(client.answer(*words, **options, **bad, dedup_id="b"),
                                  BAD_ARGUMENT, text)
        for bad in {}, {"delay": "900"}:
            self.assert_error(client.answer("schedule", "n", topic, 1, **bad), BAD_ARGUMENT,
                              "delay")


class NodeTest(UntypedCalls, LibraryCase):
    library = NODE


class PythonTest(UntypedCalls, LibraryCase):
    library = PYTHON


@tier.deep_only
class AsyncioTest(UntypedCalls, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
