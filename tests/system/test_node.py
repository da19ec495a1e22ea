"""One node: the protocol as clients see it, and what survives kill -9."""
import os
import pathlib
import random
import subprocess
import time
import unittest

import mqtt
from harness import Cluster, wait_until


class NodeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, workers=2)
        cls.cluster.__enter__()
        cls.node = cls.cluster.nodes[0]
        cls.port = cls.node.mqtt

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def client(self, client_id="", **options):
        c = mqtt.Client(self.port, client_id, **options)
        self.addCleanup(c.close)
        return c

    def test_every_version_and_qos_reaches_every_other(self):
        for sub_version in (3, 4, 5):
            for qos in (0, 1, 2):
                s = self.client("s%d%d" % (sub_version, qos),
                                version=sub_version)
                topic = "versions/%d/%d" % (sub_version, qos)
                self.assertEqual(s.subscribe(topic, qos), [qos])
                for pub_version in (3, 4, 5):
                    p = self.client("p%d" % pub_version, version=pub_version)
                    p.publish(topic, "x%d" % pub_version, qos)
                    m = s.message()
                    self.assertEqual((m.payload, m.qos),
                                     (b"x%d" % pub_version, qos))

    def test_no_matching_subscribers_is_said_only_when_true(self):
        p = self.client("nomatch", version=5)
        for retain in (False, True):
            self.assertEqual(p.publish("nomatch/t", "x", 1, retain).reason,
                             0x10)
        s = self.client("nomatchsub")
        s.subscribe("nomatch/#", 1)
        for retain in (False, True):
            self.assertEqual(p.publish("nomatch/t", "x", 1, retain).reason, 0)

    def test_wildcards(self):
        s = self.client("wild")
        s.subscribe(["a/+/c", "d/#"], 0)
        p = self.client("wildpub")
        for topic in ("a/b/c", "a/c", "d", "d/e/f", "$d/e"):
            p.publish(topic, topic)
        got = [s.message().topic for _ in range(3)]
        self.assertEqual(got, ["a/b/c", "d", "d/e/f"])
        self.assertIsNone(s.message(0.2))

    def test_retained_is_sent_once_cleared_by_empty(self):
        p = self.client("ret")
        p.publish("retained/1", "one", 1, retain=True)
        p.publish("retained/2", "two", 0, retain=True)
        p.publish("retained/2", "", 1, retain=True)
        s = self.client("retsub")
        s.subscribe("retained/#", 1, wait=False)
        packets = [s.receive(), s.receive()]
        m = next(x for x in packets if x.kind == mqtt.PUBLISH)
        self.assertEqual((m.topic, m.payload, m.retain),
                         ("retained/1", b"one", True))
        self.assertIsNone(s.message(0.3))

    def test_offline_session_gets_what_came_meanwhile(self):
        s = self.client("offline", clean=False)
        s.subscribe("offline/#", 2)
        s.disconnect()
        p = self.client("offlinepub")
        for i in range(50):
            p.publish("offline/%d" % i, str(i), i % 3)
        s = self.client("offline", clean=False)
        self.assertTrue(s.connack.present)
        got = [s.message().payload for _ in range(33)]
        self.assertEqual(got, [b"%d" % i for i in range(50) if i % 3])

    def test_unacknowledged_is_sent_again_with_dup(self):
        s = self.client("dup", clean=False)
        s.subscribe("dup", 1)
        self.client("duppub").publish("dup", "m", 1)
        first = s.message(ack=False)
        self.assertFalse(first.dup)
        s.close()
        s = self.client("dup", clean=False)
        again = s.message()
        self.assertEqual((again.payload, again.id, again.dup),
                         (b"m", first.id, True))

    def test_qos2_is_once_over_a_reconnect(self):
        s = self.client("once")
        s.subscribe("once", 2)
        p = self.client("oncepub", clean=False)
        p.publish("once", "m", 2, wait=False, id=7)
        self.assertEqual(p.expect(mqtt.PUBREC).id, 7)
        p.close()
        p = self.client("oncepub", clean=False)
        p.publish("once", "m", 2, wait=False, id=7, dup=True)
        p.expect(mqtt.PUBREC)
        p.ack(mqtt.PUBREL, 7)
        p.expect(mqtt.PUBCOMP)
        self.assertEqual(s.message().payload, b"m")
        self.assertIsNone(s.message(0.3))

    def test_takeover_closes_the_older_connection(self):
        old = self.client("same", version=5)
        self.client("same", version=5)
        self.assertEqual(old.expect(mqtt.DISCONNECT).reason, 0x8E)
        with self.assertRaises(mqtt.Closed):
            old.receive(2)

    def test_will_is_sent_unless_disconnected(self):
        s = self.client("willsub")
        s.subscribe("will/#", 1)
        a = self.client("willa", will={"topic": "will/a", "payload": "gone",
                                       "qos": 1})
        b = self.client("willb", will={"topic": "will/b", "payload": "gone"})
        b.disconnect()
        a.close()
        self.assertEqual(s.message().topic, "will/a")
        self.assertIsNone(s.message(0.3))

    def test_delayed_fires_on_time_and_can_be_listed_and_cancelled(self):
        s = self.client("delsub")
        s.subscribe("delayed/#", 1)
        p = self.client("delpub", version=5)
        began = time.time()
        self.assertEqual(p.publish("$delayed/1/delayed/a", "a", 1).reason, 0)
        self.assertEqual(p.publish("$delayed/60/delayed/b", "b", 1).reason, 0)
        status, page = self.node.api("/api/v5/mqtt/delayed/messages")
        self.assertEqual(status, 200)
        row = next(r for r in page["data"] if r["topic"] == "delayed/b")
        status, _ = self.node.api("/api/v5/mqtt/delayed/messages/%s/%s"
                                  % (row["node"], row["msgid"]), "DELETE")
        self.assertEqual(status, 204)
        m = s.message(5)
        late = time.time() - began - 1
        self.assertEqual(m.payload, b"a")
        self.assertTrue(0 <= late < 0.5, late)
        _, page = self.node.api("/api/v5/mqtt/delayed/messages")
        self.assertEqual(page["meta"]["count"], 0)

    def test_bad_delayed_topics_are_refused(self):
        for topic in ("$delayed/x/t", "$delayed/-1/t", "$delayed/5",
                      "$delayed/5/", "$delayed/1x/t",
                      "$delayed/99999999999/t", "$delayed/5/$share/g/t",
                      "$delayed/5/$delayed/5/t"):
            p = self.client("bad", version=5)
            self.assertEqual(p.publish(topic, "m", 1).reason, 0x90, topic)

    def test_shared_group_shares(self):
        members = [self.client("m%d" % i) for i in range(4)]
        for m in members:
            m.subscribe("$share/g/shared/t", 1)
        status, _ = self.node.api("/api/v5/shared_groups/%24share%2Fg%2Fshared%2Ft",
                                  "PUT", {"declared": False, "prefetch": 20})
        self.assertEqual(status, 200)
        p = self.client("sharepub")
        for i in range(60):  # within everybody's window of 20
            p.publish("shared/t", str(i), 1)
        counts = []
        for m in members:
            n = 0
            while m.message(0.3) is not None:
                n += 1
            counts.append(n)
        self.assertEqual(sum(counts), 60)
        self.assertLessEqual(max(counts) - min(counts), 1, counts)

    def test_leaving_members_messages_go_to_others(self):
        a, b = self.client("qa"), self.client("qb")
        a.subscribe("$queue/left/t", 1)
        p = self.client("qp")
        for i in range(5):
            p.publish("left/t", str(i), 1)
        for _ in range(5):
            self.assertIsNotNone(a.message(ack=False))
        b.subscribe("$queue/left/t", 1)
        a.close()
        got = sorted(b.message().payload for _ in range(5))
        self.assertEqual(got, [b"%d" % i for i in range(5)])

    def test_api_lists_and_kicks_clients(self):
        c = self.client("kickme", version=5)
        c.subscribe("kick/t", 1)
        status, row = self.node.api("/api/v5/clients/kickme")
        self.assertEqual((status, row["connected"], row["proto_ver"]),
                         (200, True, 5))
        status, rows = self.node.api("/api/v5/clients/kickme/subscriptions")
        self.assertEqual([r["topic"] for r in rows], ["kick/t"])
        status, _ = self.node.api("/api/v5/clients/kickme", "DELETE")
        self.assertEqual(status, 204)
        self.assertEqual(c.expect(mqtt.DISCONNECT).reason, 0x98)
        wait_until(lambda: self.node.api("/api/v5/clients/kickme")[0] == 404,
                   5, "the client is gone")

    def test_api_ends_the_session_of_a_client_that_is_away(self):
        c = self.client("endme", clean=False)
        c.subscribe("end/t", 1)
        c.disconnect()
        self.node.wait_offline("endme", 15)
        status, _ = self.node.api("/api/v5/clients/endme", "DELETE")
        self.assertEqual(status, 404, "it has no connection")
        self.assertEqual(self.node.api("/api/v5/clients/endme")[0], 200)
        for expected in (204, 404):
            status, _ = self.node.api("/api/v5/clients/endme/session", "DELETE")
            self.assertEqual(status, expected)
            wait_until(lambda: self.node.api("/api/v5/clients/endme")[0] == 404,
                       5, "the session is gone")

    def test_api_publishes(self):
        s = self.client("apisub")
        s.subscribe("api/t", 1)
        status, reply = self.node.api(
            "/api/v5/publish", "POST",
            {"topic": "api/t", "payload": "hello", "qos": 1})
        self.assertEqual(status, 200)
        self.assertIn("id", reply)
        self.assertEqual(s.message().payload, b"hello")
        status, reply = self.node.api(
            "/api/v5/publish", "POST",
            {"topic": "api/nobody", "payload": "hello"})
        self.assertEqual((status, reply["reason_code"]), (202, 16))

    def test_api_wants_a_password(self):
        import urllib.error
        import urllib.request
        for path in ("/api/v5/clients", "/api/v5/nodes"):
            with self.assertRaises(urllib.error.HTTPError) as e:
                urllib.request.urlopen("http://127.0.0.1:%d%s"
                                       % (self.node.http, path))
            self.assertEqual(e.exception.code, 401)

    def test_mosquitto_clients_work(self):
        out = subprocess.Popen(
            ["mosquitto_sub", "-p", str(self.port), "-t", "mosq/#", "-C", "3",
             "-W", "10", "-q", "2", "-V", "mqttv5"], stdout=subprocess.PIPE)
        time.sleep(0.5)
        for i, version in enumerate(("mqttv31", "mqttv311", "mqttv5")):
            subprocess.run(["mosquitto_pub", "-p", str(self.port), "-t",
                            "mosq/%d" % i, "-m", version, "-q", str(i), "-V",
                            version], check=True, timeout=10)
        got, _ = out.communicate(timeout=15)
        self.assertEqual(got.split(), [b"mqttv31", b"mqttv311", b"mqttv5"])

    def test_truncations_and_mutations_hurt_nobody(self):
        witness = self.client("witness")
        witness.subscribe("witness", 1)
        folder = os.path.join(os.path.dirname(__file__), "..", "vectors")
        vectors = [pathlib.Path(folder, f).read_bytes()
                   for f in sorted(os.listdir(folder)) if f.endswith(".bin")]
        generator = random.Random(1)
        for data in generator.sample(vectors, min(60, len(vectors))):
            for _ in range(4):
                bad = bytearray(data)
                for _ in range(generator.randint(0, 3)):
                    bad[generator.randrange(len(bad))] = \
                        generator.randrange(256)
                c = mqtt.Client(self.port, connect=False)
                try:
                    if generator.random() < 0.5:
                        c.send(b"\x10\x0e\x00\x04MQTT\x04\x02\x00\x3c\x00\x02zz")
                    c.send(bytes(bad[:generator.randint(1, len(bad))]))
                except mqtt.Closed:
                    pass
                c.close()
        self.client("witnesspub").publish("witness", "alive", 1)
        self.assertEqual(witness.message().payload, b"alive")


class RestartTest(unittest.TestCase):
    def test_everything_acknowledged_survives_kill(self):
        with Cluster(1) as c:
            node = c.nodes[0]
            s = mqtt.Client(node.mqtt, "keeper", clean=False)
            s.subscribe("keep/#", 2)
            s.close()
            p = mqtt.Client(node.mqtt, "p")
            for i in range(300):
                p.publish("keep/%d" % i, str(i), 1 + i % 2)
            p.publish("stay", "retained", 1, retain=True)
            p.publish("$delayed/3/keep/late", "late", 1)
            node.kill()
            node.start()
            node.wait_serving()
            s = mqtt.Client(node.mqtt, "keeper", clean=False)
            self.assertTrue(s.connack.present)
            got = [s.message().payload for _ in range(300)]
            self.assertEqual(got, [b"%d" % i for i in range(300)])
            self.assertEqual(s.message(10).payload, b"late")
            r = mqtt.Client(node.mqtt, "r")
            r.subscribe("stay", 1, wait=False)
            kinds = {r.receive().kind, r.receive().kind}
            self.assertEqual(kinds, {mqtt.SUBACK, mqtt.PUBLISH})

    def test_stops_gracefully_and_tells_clients(self):
        with Cluster(1) as c:
            node = c.nodes[0]
            client = mqtt.Client(node.mqtt, "c", version=5)
            self.assertEqual(node.terminate(), 0)
            self.assertEqual(client.expect(mqtt.DISCONNECT).reason, 0x8B)


class CommandLineTest(unittest.TestCase):
    def run_daemon(self, *arguments):
        from harness import AVOCETD
        return subprocess.run([AVOCETD, *arguments], capture_output=True,
                              text=True, timeout=20)

    def test_version_and_configuration_check(self):
        self.assertIn("avocetd", self.run_daemon("--version").stdout)
        import tempfile
        with tempfile.NamedTemporaryFile("w", suffix=".conf") as f:
            f.write("listener 1883\nallow_anonymus true\n")
            f.flush()
            out = self.run_daemon("--config", f.name, "--test-config")
            self.assertEqual(out.returncode, 3)
            self.assertIn("%s:2: unknown option 'allow_anonymus': did you mean"
                          " allow_anonymous?" % f.name, out.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
