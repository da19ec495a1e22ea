"""Hostile clients: too much of everything, and a hostile user of the API."""
import base64
import functools
import os
import random
import resource
import select
import signal
import socket
import struct
import tempfile
import threading
import time
import unittest

from abuse import (Base, Cluster, SLACK, V4, V5, Witness, cpu_seconds,
                   mqtt, raw, reset, until_closed, wait_until)
from scram import line


class ManyReaders(Base):
    stall = 5  # for what publishers have under way: 4 MiB each worker

    def test_a_publisher_waits_for_workers_that_fall_behind(self):
        readers = [self.client("many%d" % i) for i in range(200)]
        for s in readers:
            s.subscribe("many", 0)
        poll = select.poll()
        for s in readers:
            s.sock.setblocking(False)
            poll.register(s.sock, select.POLLIN)
        by_number = {s.sock.fileno(): s.sock for s in readers}
        retained = mqtt.packet(3, 1, mqtt.text("many") + b"x" * 100) * 1000
        p = raw(self.port, V4)
        p.setblocking(False)
        poll.register(p, select.POLLOUT)
        peak = at = 0
        end = time.monotonic() + 4
        while time.monotonic() < end:
            for number, _ in poll.poll(100):
                if number != p.fileno():
                    by_number[number].recv(1 << 20)
                    continue
                at = (at + p.send(retained[at:])) % len(retained)
                peak = max(peak, self.grown_mb())
        p.close()
        for s in readers:  # which do not read any more
            s.close()
        self.assertLess(peak, 120)

    def test_one_large_message_for_many_is_no_backlog(self):
        self.assertEqual(self.node.api("/api/v5/shared_groups/%24share", "PUT",
                                       {"durable": False})[0], 200)
        self.addCleanup(self.node.api, "/api/v5/shared_groups/%24share", "DELETE")
        member = self.client("member")
        member.subscribe(["$share/g%d/large" % i for i in range(600)], 1)
        # Some of them are on the member's worker.
        readers = [self.client("reader%d" % i) for i in range(12)]
        for s in readers:
            s.subscribe("large", 1)
        self.client().publish("large", bytes(600000), 1, retain=True)
        for s in readers:
            self.assertEqual(len(s.message().payload), 600000)


class Resources(Base):
    options = ("max_queued_messages 100", "max_output_bytes 1000000",
               "max_subscriptions 5000")

    def test_qos2_that_is_never_released(self):
        c = self.client("never", version=5)
        with self.assertRaises(AssertionError):
            for i in range(1, 200):
                c.publish("never", "x", 2, wait=False, id=i)
                p = c.receive()
                assert p.kind == mqtt.PUBREC
        self.assertEqual((p.kind, p.reason), (mqtt.DISCONNECT, 0x93))
        self.assertRise("messages.dropped.receive_maximum", 1)
        old = self.client("never3", timeout=60)
        for i in range(1, 65536):
            old.publish("never", "x", 2, wait=False, id=i)
        old.publish("never", "x", 2, wait=False, id=7, dup=True)
        for i in range(1, 65536):
            self.assertEqual(old.expect(mqtt.PUBREC).id, i)
        self.assertEqual(old.expect(mqtt.PUBREC).id, 7)
        row = self.node.api("/api/v5/clients/never3")[1]
        self.assertEqual(row["awaiting_rel_cnt"], 65535)
        self.assertLess(self.grown_mb(), 30)

    def test_the_same_id_again_and_again(self):
        s = self.client("againsub")
        s.subscribe("again", 2)
        c = self.client("again")
        for _ in range(20000):
            c.publish("again", "x" * 100, 2, wait=False, id=5)
        for _ in range(20000):
            c.expect(mqtt.PUBREC)
        self.assertEqual(s.message().payload, b"x" * 100)
        self.assertIsNone(s.message(0.3))
        self.assertLess(self.grown_mb(), 20)

    def test_a_subscriber_that_never_acknowledges(self):
        s = self.client("mute")
        s.subscribe("mute", 1)
        p = self.client("mutepub", timeout=30)
        for i in range(300):
            p.publish("mute", "x" * 1000, 1, wait=False)
        for i in range(300):
            p.expect(mqtt.PUBACK)
        row = self.node.api("/api/v5/clients/mute")[1]
        self.assertEqual(row["inflight_cnt"], 20)
        self.assertLessEqual(row["mqueue_len"], 100 + 300)
        got = 0
        while s.message(0.3, ack=False) is not None:
            got += 1
        self.assertEqual(got, 20)

    def test_acknowledgements_of_nothing(self):
        for kind in (mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP):
            for clean in (True, False):
                c = self.client("acks%d%d" % (kind, clean), clean=clean)
                flags = 2 if kind == mqtt.PUBREL else 0
                data = b"".join(mqtt.packet(kind, flags, struct.pack(">H", i))
                                for i in range(1, 20000))
                c.send(data)
                c.ping_count = 0
                c.send(b"\xc0\x00")
                while c.receive(30).kind != mqtt.PINGRESP:
                    c.ping_count += 1
                c.disconnect()
        self.assertRise("packets.ack.missed", 6 * 19999)
        self.assertLess(self.grown_mb(), 40)

    def flood(self, qos, publishers, seconds):
        """Publishers, as fast as they can, for a reader that has stopped."""
        s = self.client("frozen%d" % qos)
        s.subscribe("frozen", qos)
        data = b"".join(
            mqtt.packet(3, qos << 1, mqtt.text("frozen") +
                        (struct.pack(">H", i + 1) if qos else b"") +
                        os.urandom(20000)) for i in range(20))
        sockets = [raw(self.port, V4, 1) for _ in range(publishers)]
        end = time.monotonic() + seconds
        peak = 0
        at = [0] * publishers
        for p in sockets:
            p.setblocking(False)
        while time.monotonic() < end:
            ready = select.select(sockets, sockets, [], 0.2)
            for p in ready[0]:
                p.recv(65536)
            for p in ready[1]:
                i = sockets.index(p)
                at[i] += p.send(data[at[i]:])
                at[i] %= len(data)
            peak = max(peak, self.grown_mb())
        row = self.node.api("/api/v5/clients/frozen%d" % qos)[1]
        for p in sockets:
            p.close()
        return row, peak

    def test_a_reader_that_stopped_costs_little(self):
        row, peak = self.flood(0, 4, 6)
        self.assertLess(peak, 60)
        self.assertGreater(row["send_msg.dropped"], 0, row)
        self.assertRise("delivery.dropped.qos0_msg", 1)
        row, peak = self.flood(1, 4, 6)
        self.assertLess(peak, 90)
        self.assertGreater(row["send_msg.dropped"], 0, row)
        self.assertRise("delivery.dropped.queue_full", 1)

    def test_pings_of_a_client_that_does_not_read(self):
        s = raw(self.port, V4, 1)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        s.setblocking(False)
        end = time.monotonic() + 2
        sent = 0
        while time.monotonic() < end:
            if select.select([], [s], [], 0.2)[1]:
                sent += s.send(b"\xc0\x00" * 30000)
        self.assertLess(self.grown_mb(), 20)
        s.close()

    def test_subscriptions_have_a_limit(self):
        c = self.client("greedy", version=5, timeout=30)
        granted = []
        for at in range(0, 12000, 4000):
            granted += c.subscribe(["greedy/%d" % i
                                    for i in range(at, at + 4000)], 1)
        self.assertEqual(granted.count(1), 5000)
        self.assertEqual(set(granted[5000:]), {0x97})
        self.assertEqual(self.node.api("/api/v5/clients/greedy")[1]
                         ["subscriptions_cnt"], 5000)

    def churn(self, client_id, clean):
        """SUBSCRIBEs and UNSUBSCRIBEs of thousands of filters, without a
        pause; how much memory that took at most."""
        c = self.client(client_id, clean=clean)
        texts = [mqtt.text("churn/%d/%d" % (i, i * i)) for i in range(4000)]
        data = mqtt.packet(8, 2, b"\0\1" + b"".join(t + b"\1" for t in texts))
        data += mqtt.packet(10, 2, b"\0\2" + b"".join(texts))
        c.sock.setblocking(False)
        at = got = 0
        peak = 0
        end = time.monotonic() + 2
        while time.monotonic() < end:
            r, w, _ = select.select([c.sock], [c.sock], [], 0.2)
            if r:
                got += len(c.sock.recv(1 << 20))
            if w:
                at = (at + c.sock.send(data[at:])) % len(data)
            peak = max(peak, self.grown_mb())
        self.assertGreater(got, 0)
        return peak

    def test_subscription_churn_is_bounded(self):
        self.assertLess(self.churn("churn", True), 40)
        self.growth = 110  # the log keeps what it wrote last
        self.assertLess(self.churn("churndurable", False), 110)
        self.forget(["churndurable"])

    def test_a_flood_of_properties(self):
        one = b"\x26" + mqtt.text("") + mqtt.text("")
        many = one * 20000
        s = self.client("props", version=5)
        s.subscribe("props", 1)
        p = self.client("propspub", version=5)
        for _ in range(20):
            p.publish("props", "x", 1, properties=many)
            m = s.message()
            self.assertEqual(m.properties, many)
        for twice in (b"\x01\0", b"\x02\0\0\0\1", b"\x03\0\1a", b"\x08\0\1a",
                      b"\x09\0\1a", b"\x23\0\1"):
            self.ends(mqtt.packet(3, 2, mqtt.text("t") + b"\0\1" +
                                  bytes([2 * len(twice)]) + twice * 2), 0x82)
        for lie in (b"\x7f", b"\xff\xff\xff\x7f", b"\x80\x80\x80\x80\x01",
                    b"\x05\x26\0\xff\xff\0", b"\x01\x02"):
            self.ends(mqtt.packet(3, 2, mqtt.text("t") + b"\0\1" + lie), 0x81)

    def test_a_small_maximum_packet_size(self):
        s = [self.client("small%d" % i, version=5,
                         properties=b"\x27" + struct.pack(">I", 20))
             for i in range(20)]
        for c in s:
            c.subscribe("small", 1)
        p = self.client("smallpub")
        for i in range(30):
            p.publish("small", "x" * 100, 1)
        p.publish("small", "ok", 1)
        for c in s:
            self.assertEqual(c.message().payload, b"ok")
        self.assertRise("delivery.dropped.too_large", 600)

    def test_a_storm_of_takeovers(self):
        def storm(seed):
            generator = random.Random(seed)
            for _ in range(40):
                try:
                    c = mqtt.Client(
                        self.port, "hunted", version=5,
                        clean=generator.random() < 0.5,
                        expiry=generator.choice((0, 100)),
                        will={"topic": "hunted/will", "payload": "x",
                              "qos": 1})
                    held.append(c)
                    for _ in range(generator.randint(0, 3)):
                        c.subscribe("hunted/%d" % generator.randrange(3), 1,
                                    wait=False)
                        c.publish("hunted/%d" % generator.randrange(3), "x",
                                  generator.randrange(3), wait=False)
                    if generator.random() < 0.3:
                        reset(c.sock)
                except (mqtt.Closed, AssertionError):
                    pass
        held = []
        threads = [threading.Thread(target=storm, args=(i,)) for i in range(6)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        last = self.client("hunted", version=5)
        last.ping()
        wait_until(lambda: self.node.api("/api/v5/stats")[1][0]
                   ["connections.count"] == 3, 10 * SLACK, "one is left")
        open_ones = 0
        for c in held:
            try:
                while c.receive(0.05) is not None:
                    pass
                open_ones += 1
            except (mqtt.Closed, OSError, ValueError):
                pass
            c.close()
        self.assertEqual(open_ones, 0)
        self.assertRise("session.takenover", 1)
        last.ping()

    def test_connects_as_fast_as_can_be(self):
        """Each a client of its own that goes at once."""
        end = time.monotonic() + 1.5
        count = 0
        while time.monotonic() < end:
            sockets = [raw(self.port, V5 + b"\xe0\x00") for _ in range(50)]
            for s in sockets:
                self.assertEqual(until_closed(s)[3], 0)
                s.close()
            count += 50
        self.assertRise("client.connected", count)

    def test_wills_that_make_others_die(self):
        """Each client resets its connection when it hears of another's end; half
        of their wills wait for a second."""
        watcher = self.client("watcher", version=5)
        watcher.subscribe("died/#", 0)
        alive = []
        for i in range(80):
            will = {"topic": "died/%d" % i, "payload": "x"}
            if i % 2:
                will["delay"] = 1
            c = self.client("mortal%d" % i, version=5, expiry=2, will=will)
            c.subscribe("died/#", 0)
            alive.append(c.sock)
        reset(alive.pop(0))
        while alive:
            heard = select.select(alive, [], [], 5)[0]
            self.assertTrue(heard, "%d are left" % len(alive))
            for s in heard:
                alive.remove(s)
                reset(s)
        heard = [watcher.message().topic for _ in range(80)]
        self.assertEqual(len(set(heard)), 80)
        self.assertIsNone(watcher.message(0.2))

    def test_aliases_for_ever_longer_topics(self):
        c = self.client("alias", version=5)
        for i in range(1000):
            c.publish(b"x" * 60000 + b"%d" % i, "", wait=False,
                      properties=b"\x23" + struct.pack(">H", i % 10 + 1))
        c.ping()
        self.assertLess(self.grown_mb(), 20)
        self.ends(mqtt.packet(3, 0, mqtt.text("t") + b"\3\x23\0\x0b"), 0x94)

    def test_messages_for_many_offline_sessions(self):
        for i in range(50):
            c = mqtt.Client(self.port, "away%d" % i, clean=False)
            c.subscribe("away", 1)
            c.disconnect()
            self.node.wait_offline("away%d" % i, 10)
        p = self.client("awaypub", timeout=60)
        for _ in range(1000):
            p.publish("away", "x" * 1000, 1, wait=False)
        for _ in range(1000):
            p.expect(mqtt.PUBACK)
        self.assertLess(self.grown_mb(), 40)
        self.assertRise("delivery.dropped.queue_full", 50 * 900 - 1)
        c = self.client("away7", clean=False)
        got = 0
        while c.message(0.5) is not None:
            got += 1
        self.assertEqual(got, 100)
        self.forget("away%d" % i for i in range(50))


def connect_when_free(node, *args, **options):
    """A node without a free descriptor closes new connections. That can recur
    until every worker has drained its queue of closed connections."""
    def attempt():
        try:
            return mqtt.Client(node.mqtt, *args, **options)
        except mqtt.Closed:
            return None
    return wait_until(attempt, 10, "a descriptor is free")


class Descriptors(unittest.TestCase):
    """A node that has none left."""

    def start(self, limit, options=()):
        cluster = Cluster(1, workers=2, options=options)
        self.addCleanup(cluster.__exit__, None, None, None)
        node = cluster.nodes[0]
        command = node.command()
        node.command = lambda: ["prlimit", "--nofile=%d" % limit] + command
        node.start()
        node.wait_serving()
        return node

    def test_accepting_pauses_and_goes_on(self):
        node = self.start(100)
        witness = Witness(node.mqtt)
        sockets = [raw(node.mqtt, V5) for _ in range(200)]
        sockets += [raw(node.http) for _ in range(5)]
        time.sleep(0.5)
        before = cpu_seconds(node)
        time.sleep(1.5)
        self.assertLess(cpu_seconds(node) - before, 0.3 * SLACK)
        self.assertTrue(node.alive(), node.tail())
        with open(node.log, "rb") as f:
            self.assertLess(len(f.read()), 20000)
        for s in sockets:
            s.close()
        wait_until(node.serving, 10, "the API answers again")
        metrics = node.api("/api/v5/metrics")[1][0]
        self.assertGreater(metrics["listener.paused"], 0)
        for i in range(20):
            c = connect_when_free(node, "after%d" % i)
            c.publish("after", "x", 1)
            c.close()
        witness.stop()
        self.assertIsNone(witness.failure)
        self.assertEqual(node.terminate(), 0)

    def test_a_reload_changes_nothing(self):
        with tempfile.NamedTemporaryFile("w") as users, \
                tempfile.NamedTemporaryFile("w") as rights:
            users.write(line("ann", "right") + "\n")
            users.flush()
            rights.write("user ann\ntopic readwrite own/#\n")
            rights.flush()
            node = self.start(100, [
                "allow_anonymous false", "password_file " + users.name,
                "acl_file " + rights.name])
            sockets = [raw(node.mqtt) for _ in range(200)]
            time.sleep(0.2)
            # Clients leave it some: these are taken away.
            limit = functools.partial(resource.prlimit, node.process.pid,
                                      resource.RLIMIT_NOFILE)
            limit((10, 100))
            node.process.send_signal(signal.SIGHUP)

            def said():
                with open(node.log) as f:
                    return "reload failed" in f.read()
            wait_until(said, 5, "the reload fails")
            limit((100, 100))
            for s in sockets:
                s.close()
            stranger = connect_when_free(node, version=5)
            self.assertEqual(stranger.connack.reason, 0x87)
            ann = connect_when_free(node, version=5, username="ann",
                                    password="right")
            self.assertEqual(ann.publish("others", "x", 1).reason, 0x87)
            self.assertEqual(ann.publish("own/1", "x", 1).reason, 0x10)


class Storm(unittest.TestCase):
    """One client id on all nodes of a cluster at once."""

    def test_takeovers_between_nodes(self):
        with Cluster(3) as cluster:
            nodes = cluster.nodes
            watcher = mqtt.Client(nodes[0].mqtt, "watcher", timeout=30)
            watcher.subscribe("storm/will", 1)
            witnesses = [Witness(n.mqtt, "w%d" % n.number) for n in nodes]
            made = []

            def storm(seed):
                generator = random.Random(seed)
                for i in range(25):
                    will = "%d-%d" % (seed, i)
                    try:
                        c = mqtt.Client(
                            generator.choice(nodes).mqtt, "storm", version=5,
                            clean=generator.random() < 0.5, timeout=20,
                            expiry=generator.choice((0, 100)),
                            will={"topic": "storm/will", "payload": will,
                                  "qos": 1})
                        made.append(c)
                        c.subscribe("storm/%d" % i, 1, wait=False)
                        c.publish("storm/%d" % i, "x", 2, wait=False)
                        if generator.random() < 0.3:
                            reset(c.sock)
                    except (mqtt.Closed, AssertionError):
                        pass
            threads = [threading.Thread(target=storm, args=(i,))
                       for i in range(6)]
            for t in threads:
                t.start()
            for t in threads:
                t.join()
            last = mqtt.Client(nodes[1].mqtt, "storm", version=5, timeout=20)
            wills = []
            while True:
                m = watcher.message(1.0)
                if m is None:
                    break
                wills.append(m.payload)
            self.assertEqual(len(wills), len(set(wills)), "a will came twice")
            self.assertGreater(len(wills), 0)
            last.ping()
            for n in nodes:
                status, row = n.api("/api/v5/clients/storm")
                self.assertEqual((status, row["connected"], row["node"]),
                                 (200, True, "avocet2@127.0.0.1"))
            for c in made:
                c.close()
            for w in witnesses:
                w.stop()
                self.assertIsNone(w.failure)
            last.close()
            watcher.close()


class Http(Base):
    def request(self, data, seconds=8):
        s = raw(self.node.http, data)
        got = until_closed(s, seconds)
        s.close()
        return got

    def ask(self, method, path, body=b"", headers=()):
        token = base64.b64encode(b"admin:test-password-1").decode()
        head = "%s %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n" \
            "Content-Length: %d\r\nAuthorization: Basic %s\r\n" \
            "Content-Type: application/json\r\n" % (method, path, len(body),
                                                    token)
        head += "".join(h + "\r\n" for h in headers)
        got = self.request(head.encode("latin-1") + b"\r\n" + body)
        self.assertIsNotNone(got, (method, path))
        return int(got.split(b" ", 2)[1]) if got else 0

    def test_bad_json(self):
        for body in (b"{", b"[]", b"null", b"1", b'"x"', b"{}", b"\xff\xfe",
                     b'{"topic":1}', b'{"topic":"t"}', b'{"topic":"t\\u0000"}',
                     b'{"topic":"t","payload":null}',
                     b'{"topic":"t","payload":"x","qos":3}',
                     b'{"topic":"t","payload":"x","qos":-1}',
                     b'{"topic":"t","payload":"x","qos":1e99}',
                     b'{"topic":"t","payload":"x","qos":99999999999999999999}',
                     b'{"topic":"t","payload":"x","retain":"yes"}',
                     b'{"topic":"","payload":"x"}',
                     b'{"topic":"t","payload":"!!","payload_encoding":"base64"}',
                     b'{"topic":"t","payload":"x","payload_encoding":"rot13"}',
                     b'{"topic":"t","payload":"x","properties":[]}',
                     b'{"topic":"t","payload":"x","properties":'
                     b'{"user_properties":[1]}}',
                     b'{"topic":"' + b"x" * 70000 + b'","payload":"x"}',
                     b'{"topic":"$SYS/x","payload":"x"}',
                     b'{"topic":"$share/g/t","payload":"x"}',
                     b'{"topic":"t","payload":"x","more":[' + b"{}," * 70000 +
                     b"0]}",
                     b"[" * 100000, b'{"a":' * 50000):
            self.assertEqual(self.ask("POST", "/api/v5/publish", body), 400,
                             body[:60])
        self.assertEqual(self.ask("POST", "/api/v5/publish/bulk", b"{}"), 400)
        self.assertEqual(self.ask("POST", "/api/v5/publish", b""), 400)
        self.assertRise("admin.refused.bad_request", 29)

    def test_bodies_too_large(self):
        for path in ("/api/v5/login", "/api/v5/publish", "/api/v5/api_key"):
            self.assertIn(self.ask("POST", path, b"x" * 30000000),
                          (0, 400, 413), path)
        head = b"POST /api/v5/publish HTTP/1.1\r\nHost: localhost\r\n" \
            b"Content-Length: %s\r\n\r\n"
        for length in (b"99999999999999999999", b"-1", b"0x10", b"1e9",
                       b"9223372036854775807"):
            got = self.request(head % length, 3)
            self.assertTrue(got is None or got == b"" or
                            got.split(b" ", 2)[1] in (b"400", b"401", b"413"),
                            (length, got))
        self.assertLess(self.grown_mb(), 60)

    def test_paths_and_queries(self):
        for path in ("/../../etc/passwd", "/api/v5/../../etc/passwd",
                     "/api/v5/clients/..%2f..%2fetc", "/api/v5/clients/%00",
                     "/api/v5/clients/%zz", "/api/v5/clients/%", "//",
                     "/api/v5/clients/" + "x" * 8000, "/api/v5/nodes/%ff",
                     "/api/v5/mqtt/retainer/message/%23",
                     "/api/v5/mqtt/delayed/messages/x/y",
                     "/api/v5/clients/x/subscriptions"):
            self.assertIn(self.ask("GET", path), (0, 400, 404), path)
        for query in ("limit=-1", "limit=99999999999", "page=0", "limit=x",
                      "limit=1&limit=%00", "page=%zz", "page=4294967295",
                      "page=18446744073709551615&limit=10000"):
            self.assertIn(self.ask("GET", "/api/v5/clients?" + query),
                          (200, 400), query)
        self.assertIn(self.ask("GET", "/api/v5/clients?" + "a=b&" * 2000),
                      (200, 400))

    def test_verbs_and_versions(self):
        for verb in ("PATCH", "TRACE", "OPTIONS", "BREW", "get"):
            self.assertIn(self.ask(verb, "/api/v5/clients"),
                          (0, 400, 405, 501), verb)
        self.assertEqual(self.ask("DELETE", "/api/v5/clients"), 405)
        self.assertEqual(self.ask("PUT", "/api/v5/publish"), 405)
        for data in (b"\x16\x03\x01\x00\xff" * 50, b"GET\r\n\r\n",
                     b"GET / HTTP/9.9\r\n\r\n", V5, b"\0" * 1000,
                     b"GET / HTTP/1.1\r\n" + b"A: b\r\n" * 20000 + b"\r\n",
                     b"GET /" + b"x" * 200000 + b" HTTP/1.1\r\n\r\n"):
            got = self.request(data, 3)
            self.assertTrue(not got or b" 200 " not in got[:20], got)

    def test_many_connections_and_slow_bodies(self):
        slow = [raw(self.node.http, b"POST /api/v5/publish HTTP/1.1\r\n"
                    b"Host: localhost\r\nContent-Length: 1000\r\n\r\n{")
                for _ in range(150)]
        before = cpu_seconds(self.node)
        idle = []
        for _ in range(850):
            s = socket.socket()
            s.setblocking(False)
            s.connect_ex(("127.0.0.1", self.node.http))
            idle.append(s)
        time.sleep(1)
        self.assertLess(cpu_seconds(self.node) - before, 0.7 * SLACK)
        # Strangers take neither the descriptors nor the administrator's place.
        files = "/proc/%d/fd" % self.node.process.pid
        wait_until(lambda: len(os.listdir(files)) < 400, 5, "most are closed")
        self.assertEqual(self.ask("GET", "/api/v5/nodes"), 200)
        self.assertRise("admin.refused.connections", 100)
        for s in slow + idle:
            s.close()
        wait_until(self.node.serving, 10, "the API answers again")

    def test_who_has_no_password_learns_nothing(self):
        """But whether the node serves: load balancers ask for that."""
        calls = self.node.api("/api/v5/openapi.json")[1]["paths"]
        told = []
        for path, methods in calls.items():
            if "get" in methods:
                got = self.request(
                    b"GET /api/v5%s HTTP/1.1\r\nHost: localhost\r\n"
                    b"Connection: close\r\n\r\n" % path.encode())
                told += [] if b" 401 " in got[:20] else [path]
        self.assertEqual(told, ["/status",
                                "/load_rebalance/availability_check"])

    def test_guessing_passwords_is_slowed(self):
        codes = []
        guesses = [base64.b64encode(b"guesser:%d" % i) for i in range(8)]
        for guess in guesses + [b"", b"!!", b"YWRtaW4=", b"A" * 3000]:
            got = self.request(b"GET /api/v5/nodes HTTP/1.1\r\nHost: localhost\r\n"
                               b"Connection: close\r\n"
                               b"Authorization: Basic %s\r\n\r\n" % guess)
            codes.append(got.split(b" ", 2)[1] if got else b"")
        self.assertEqual(codes[:8], [b"401"] * 5 + [b"403"] * 3)
        self.assertNotIn(b"200", codes)
        self.assertRise("admin.login.locked", 3)


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
