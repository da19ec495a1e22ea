"""Hostile clients: what is no MQTT, or not quite."""
import time
import unittest

from abuse import (Base, CONNECTS, SLACK, V5, cpu_by_thread, mqtt, mutated, raw,
                   reset, until_closed, vectors, wait_until)


class BeforeConnect(Base):
    options = ("connect_timeout 1000",)

    def test_silence_and_half_packets_are_closed_in_time(self):
        silent = [raw(self.port) for _ in range(30)]
        half = [raw(self.port, V5[:n]) for n in range(1, len(V5))]
        slow = [raw(self.port) for _ in range(5)]
        long = mqtt.packet(1, 0, mqtt.text("MQTT") + b"\x04\x02\x00\x3c" +
                           mqtt.text("x" * 200))
        end = time.monotonic() + 3.5
        at = 0
        while time.monotonic() < end:
            for s in slow:
                try:
                    s.send(long[at:at + 1])
                except OSError:
                    pass
            at += 1
            time.sleep(0.1)
        for s in silent + half + slow:
            self.assertIsNotNone(until_closed(s, 2 * SLACK))
            s.close()
        self.assertRise("client.connect_timeout", 30 + len(half))

    def test_first_packet_of_any_other_type_is_refused_at_once(self):
        for kind in range(16):
            if kind == mqtt.CONNECT:
                continue
            for flags in (0, 2):
                began = time.monotonic()
                s = raw(self.port, bytes([kind << 4 | flags, 2, 0, 1]))
                self.assertEqual(until_closed(s), b"")
                self.assertLess(time.monotonic() - began, 0.5 * SLACK)
                s.close()

    def test_garbage_is_refused(self):
        for data in (b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
                     b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"x" * 99,
                     b"PROXY TCP4 1.1.1.1 2.2.2.2 1 2\r\n",
                     b"\r\n\r\n\x00\r\nQUIT\n" * 100, b"\xff" * 5000,
                     b"\x10\xff\xff\xff\xff\x01", b"\x10\x80\x80\x80\x80\x00",
                     b"\x00" * 300):
            s = raw(self.port, data)
            self.assertEqual(until_closed(s), b"", data[:20])
            s.close()

    def test_promised_lengths_cost_nothing(self):
        head = b"\x10\xff\xff\xff\x7f" + mqtt.text("MQTT")
        begun = b"\x10\x80\x80\x0c" + mqtt.text("MQTT") + b"\x05\x02\x00\x00"
        sockets = [raw(self.port, head if i % 2 else begun)
                   for i in range(1000)]
        self.assertLess(self.grown_mb(), 20)
        for s in sockets:
            s.close()

    def test_large_connects_that_do_not_end_are_bounded_together(self):
        begun = b"\x10\x80\x80\x0f" + V5[2:] + b"x" * 200000
        sockets = [raw(self.port, begun) for _ in range(800)]
        self.assertRise("client.refused.limit", 100)
        self.growth = 200  # the allocator keeps what came in pieces
        self.assertLess(self.grown_mb(), 200)
        for s in sockets:
            s.close()

    def test_names_and_levels(self):
        def connect(name, level):
            tail = b"\x02\x00\x00" + (b"\x00" if level == 5 else b"") + \
                mqtt.text("x")
            s = raw(self.port, mqtt.packet(1, 0, mqtt.text(name) +
                                           bytes([level]) + tail) +
                    b"\xe0\x00")
            got = until_closed(s)
            s.close()
            return got
        good = {("MQTT", 4), ("MQTT", 5), ("MQIsdp", 3)}
        for name in ("MQTT", "MQIsdp", "mqtt", "MQTTT", "MQT", "", "M" * 300,
                     "\0QTT"):
            for level in (0, 1, 2, 3, 4, 5, 6, 127, 128, 131, 132, 255):
                got = connect(name, level)
                accepted = len(got) >= 4 and got[0] == 0x20 and got[3] == 0
                bridge = name in ("MQTT", "MQIsdp") and level & 0x80
                if not bridge:
                    self.assertEqual(accepted, (name, level) in good,
                                     (name, level, got))

    def test_every_combination_of_connect_flags(self):
        for version in (4, 5):
            for flags in range(256):
                will, qos = flags >> 2 & 1, flags >> 3 & 3
                bad = flags & 1 or qos == 3 or \
                    (not will and flags & 0x38) or \
                    (version == 4 and flags & 0xC0 == 0x40)
                body = mqtt.text("MQTT") + bytes([version, flags, 0, 0])
                body += b"\0" if version == 5 else b""
                body += mqtt.text("flags")
                if will:
                    body += (b"\0" if version == 5 else b"") + \
                        mqtt.text("w") + mqtt.text("p")
                body += mqtt.text("user") if flags & 0x80 else b""
                body += mqtt.text("pass") if flags & 0x40 else b""
                s = raw(self.port, mqtt.packet(1, 0, body) +
                        b"\xe0\x00")
                got = until_closed(s)
                s.close()
                accepted = len(got) >= 4 and got[3] == 0
                self.assertEqual(accepted, not bad, (version, flags, got))

    def test_resets_at_every_stage(self):
        big = mqtt.packet(3, 2, mqtt.text("rst") + b"\0\1\0" + b"x" * 200000)
        subscribe = mqtt.packet(8, 2, b"\0\1\0" + mqtt.text("rst/#") + b"\2")
        for data in (b"", V5[:7], V5, V5 + subscribe, V5 + big[:100000],
                     V5 + subscribe + big, V5 + big * 5,
                     V5 + mqtt.packet(3, 4, mqtt.text("rst") + b"\0\1\0q"),
                     V5 + b"\xe0\x00", V5 + b"\xff" * 10):
            for wait in (0, 0.01):
                for _ in range(5):
                    s = raw(self.port, data)
                    if wait:
                        time.sleep(wait)
                    reset(s)
        wait_until(lambda: self.node.api("/api/v5/stats")[1][0]
                   ["connections.count"] == 2, 8, "only the witness is left")


class Malformed(Base):
    options = ("max_packet_size 100000",)

    def test_headers(self):
        publish = mqtt.text("t") + b"\0"
        for data, reason in (
                (b"\x30\xff\xff\xff\xff\x01", 0x81),
                (b"\xc0\x80\x00", 0x81), (b"\xc0\x80\x80\x00", 0x81),
                (b"\xc0\x01\x00", 0x81), (b"\xc1\x00", 0x81),
                (b"\x00\x00", 0x81), (b"\x36\x06" + publish, 0x81),
                (b"\x38\x04" + publish, 0x81),
                (b"\x60\x02\x00\x01", 0x81), (b"\x82\x00", 0x81),
                (b"\x80\x07\0\1\0" + mqtt.text("t") + b"\0", 0x81),
                (b"\xa0\x06\0\1\0" + mqtt.text("t"), 0x81),
                (b"\x20\x03\0\0\0", 0x82), (b"\x90\x04\0\1\0\0", 0x82),
                (b"\xb0\x04\0\1\0\0", 0x82), (b"\xd0\x00", 0x82),
                (V5, 0x82), (b"\xf0\x00", 0x82),
                (b"\x30\xff\xff\xff\x7f", 0x95),
                (b"\x30\xa0\x8d\x06" + publish, 0x95),
                (b"\x40\x02\x00\x00", 0x82), (b"\x40\x01\x00", 0x81),
                (b"\x32\x06" + mqtt.text("t") + b"\0\0\0", 0x82)):
            self.ends(data, reason)
        self.assertRise("packets.malformed", 10)
        self.assertRise("packets.too_large", 2)

    def test_strings(self):
        bad = [b"\0", b"a\0b", b"\xed\xa0\x80", b"\xed\xbf\xbf", b"\xc0\x80",
               b"\xe0\x80\x80", b"\xf4\x90\x80\x80", b"\xff", b"\xc3",
               b"\xf0\x9f\x98", b"\x80"]
        for s in bad:
            t = mqtt.text(s)
            self.ends(mqtt.packet(3, 0, t + b"\0x"), 0x81)
            self.ends(mqtt.packet(8, 2, b"\0\1\0" + t + b"\0"), 0x81)
            self.ends(mqtt.packet(10, 2, b"\0\1\0" + t), 0x81)
            user = b"\x26" + t + mqtt.text("v")
            self.ends(mqtt.packet(3, 0, mqtt.text("t") +
                                  mqtt.varint(len(user)) + user), 0x81)
            response = b"\x08" + t
            self.ends(mqtt.packet(3, 0, mqtt.text("t") +
                                  mqtt.varint(len(response)) + response), 0x81)
            for flags, tail in ((2, t), (0x82, mqtt.text("i") + t),
                                (6, mqtt.text("i") + b"\0" + t +
                                 mqtt.text("p"))):
                c = raw(self.port, mqtt.packet(
                    1, 0, mqtt.text("MQTT") + bytes([5, flags, 0, 0, 0]) + tail))
                got = until_closed(c)
                c.close()
                self.assertIn(got, (b"", b"\x20\x03\x00\x81\x00"), (flags, s))

    def test_a_byte_order_mark_is_a_part_of_the_name(self):
        c = self.client("bom", version=5)
        c.subscribe("\ufeffbom", 0)
        c.publish("bom", "without")
        c.publish("\ufeffbom", "with")
        self.assertEqual(c.message().payload, b"with")

    def test_control_characters_reach_the_log_and_the_api_escaped(self):
        name = "evil\r\n\x1b[31m\"<b>\u2028'"
        c = self.client(name, version=5)
        c.subscribe("evil\n\x1b\"<i>/#", 0)
        status, page = self.node.api("/api/v5/clients?limit=100")
        self.assertEqual(status, 200)
        self.assertIn(name, [r["clientid"] for r in page["data"]])
        self.assertEqual(self.node.api("/api/v5/subscriptions")[0], 200)
        with open(self.node.log, "rb") as f:
            self.assertNotIn(b"\x1b", f.read())

    def test_names_of_groups_are_escaped_among_the_metrics(self):
        c = self.client("labels", version=5, expiry=60)
        c.subscribe("$share/g\"} 1\nevil 2\\/t", 1)
        _, text = self.node.api("/api/v5/prometheus/stats")
        self.assertIn(r'{subscription="$share/g\"} 1\nevil 2\\/t"}', text)
        for line in text.splitlines():
            self.assertRegex(line, r"^(# |avocet_|emqx_|process_)")
        self.forget(["labels"])

    def test_the_longest_names(self):
        name, user = "i" * 65535, "u" * 65535
        c = self.client(name, version=5, username=user, will={
            "topic": "w" * 65535, "payload": "x"})
        c.ping()
        status, page = self.node.api("/api/v5/clients?limit=100")
        self.assertIn((name, user), [(r["clientid"], r["username"])
                                     for r in page["data"]])
        with open(self.node.log) as f:
            self.assertLess(max(map(len, f)), 3000)

    def test_topics_deeper_than_the_limit(self):
        c = self.client("depth", version=5)
        for levels, reason, granted in ((128, 0x10, 1), (129, 0x90, 0x8F)):
            topic = "/" * (levels - 1)
            self.assertEqual(c.publish(topic, "", 1).reason, reason)
            self.assertEqual(c.subscribe("+" + topic, 1), [granted])
            shared = "$share/g/+" + topic
            self.assertEqual(c.subscribe(shared, 1), [granted])
            c.unsubscribe("+" + topic)
            c.unsubscribe(shared)
        c.ping()

    def test_lengths_one_off(self):
        for version, data in vectors():
            length = data[1]
            if length >= 126 or len(data) != 2 + length:
                continue
            for wrong in (length - 1, length + 1):
                if wrong >= 0:
                    s = raw(self.port, CONNECTS[version] + data[:1] +
                            bytes([wrong]) + data[2:])
                    s.close()

    def test_truncations(self):
        for version, data in vectors():
            for n in range(1, len(data)):
                s = raw(self.port, CONNECTS[version] + data[:n])
                if n % 3 == 0:
                    reset(s)
                else:
                    s.close()
        wait_until(lambda: self.node.api("/api/v5/stats")[1][0]
                   ["connections.count"] == 2, 10 * SLACK, "all are gone")

    def test_byte_by_byte(self):
        c = raw(self.port)
        script = V5 + mqtt.packet(8, 2, b"\0\1\0" + mqtt.text("bytes") + b"\1")
        script += mqtt.packet(3, 2, mqtt.text("bytes") + b"\0\2\0hello")
        script += b"\xc0\x00"
        for i in range(len(script)):
            c.send(script[i:i + 1])
            time.sleep(0.001)
        got = b""
        while b"\x90\x04" not in got:  # a DISCONNECT would cancel the SUBACK
            received = c.recv(4096)
            self.assertTrue(received, got)
            got += received
        for byte in (b"\xe0", b"\x00"):
            c.send(byte)
            time.sleep(0.001)
        got += until_closed(c)
        for part in (b"\x90\x04\0\1\0\1", b"hello", b"\x40\x02\0\2",
                     b"\xd0\x00"):
            self.assertIn(part, got)
        c.close()

    def test_random_mutations(self):
        self.assertGreater(mutated(self.port), 50)


class Topics(Base):
    options = ("max_topic_levels 200",)

    def test_lengths_and_levels_of_topics(self):
        c = self.client("levels", version=5)
        for topic, reason in (("x" * 65535, 0x10), ("/" * 199, 0x10),
                              ("a/" * 199 + "a", 0x10)):
            self.assertEqual(c.publish(topic, "", 1).reason, reason, topic[:9])
            self.assertEqual(c.subscribe(topic, 1), [1])
            self.assertEqual(c.unsubscribe(topic).reasons, [0])
        for topic in ("/" * 200, "/" * 65534, "a/" * 32767):
            self.ends(mqtt.packet(3, 2, mqtt.text(topic) + b"\0\1\0"), 0x90)
            self.assertEqual(c.subscribe(topic, 1), [0x8F])
        for f in ("+/" * 32767 + "+", "/" * 65535, "+/" * 300 + "#",
                  "$share/" + "g" * 60000 + "/" + "+/" * 2000 + "#"):
            self.assertEqual(c.subscribe(f, 1), [0x8F], f[:20])

    def test_malformed_filters(self):
        c = self.client("filters", version=5)
        for f in ("#/a", "a#", "a/#/b", "a/+b", "+a", "a+/b", "##", "++",
                  "$share", "$share/", "$share//", "$share//t", "$share/g",
                  "$share/g/", "$share/+/t", "$share/g#/t", "$share/#/t",
                  "$share/g/$share/g/t", "$share/g/$queue/t",
                  "$share/g/$delayed/1/t", "$share/g/a#", "$queue", "$queue/",
                  "$queue/$queue/t", "$queue/#/a"):
            self.assertEqual(c.subscribe(f, 0), [0x8F], f)
            reasons = c.unsubscribe(f).reasons
            self.assertIn(reasons, ([0x8F], [0x11]), f)
        c.ping()

    def test_empty_filters_and_names(self):
        self.ends(mqtt.packet(3, 0, mqtt.text("") + b"\0"), 0x82)
        for data in (mqtt.packet(8, 2, b"\0\1\0" + mqtt.text("") + b"\0"),
                     mqtt.packet(10, 2, b"\0\1\0" + mqtt.text(""))):
            s = raw(self.port, V5 + data + b"\xe0\x00")
            self.assertIsNotNone(until_closed(s))
            s.close()

    def test_wildcards_where_names_belong(self):
        for topic in ("#", "+", "a/+/b", "a/#", "a#"):
            self.ends(mqtt.packet(3, 2, mqtt.text(topic) + b"\0\1\0"), 0x90)
            p = b"\x08" + mqtt.text(topic)
            self.ends(mqtt.packet(3, 2, mqtt.text("t") + b"\0\1" +
                                  mqtt.varint(len(p)) + p), None)
            s = raw(self.port, mqtt.packet(
                1, 0, mqtt.text("MQTT") + b"\5\6\0\0\0" + mqtt.text("i") +
                b"\0" + mqtt.text(topic) + mqtt.text("p")))
            got = until_closed(s)
            self.assertIn(got[3], (0x81, 0x82, 0x90))
            s.close()
            status, _ = self.node.api("/api/v5/publish", "POST",
                                      {"topic": topic, "payload": "x"})
            self.assertEqual(status, 400)

    def test_reserved_names_cannot_be_published(self):
        c = self.client("reserved", version=5)
        for topic in ("$SYS/x", "$share/g/t", "$queue/t", "$SYS"):
            self.assertEqual(c.publish(topic, "x", 1).reason, 0x90, topic)

    def test_delayed_forms(self):
        c = self.client("delays", version=5)
        for form in ("", "0x1", "-1", "1.5", " 1", "1 ", "99999999999",
                     "18446744073709551616", "1s1h", "ms", "1msms", "1e3",
                     "\u0661"):
            topic = "$delayed/%s/t" % form
            self.assertEqual(c.publish(topic, "x", 1).reason, 0x90, topic)
        for topic in ("$delayed/", "$delayed/1", "$delayed/1/",
                      "$delayed//t", "$delayed/1/$delayed/1/t",
                      "$delayed/1/$share/g/t", "$delayed/1/$queue/t",
                      "$delayed/1/$SYS/t", "$delayed/4294967295/$SYS"):
            self.assertEqual(c.publish(topic, "x", 1).reason, 0x90, topic)
        for topic in ("$delayed/1/a/+", "$delayed/1/#"):
            self.ends(mqtt.packet(3, 2, mqtt.text(topic) + b"\0\1\0"), 0x90)
        s = self.client("delaysub")
        s.subscribe("due/#", 1)
        c.publish("$delayed/0/due/zero", "zero", 1)
        self.assertEqual(s.message().payload, b"zero")
        far = c.publish("$delayed/4294967295/due/far", "far", 1)
        self.assertIn(far.reason, (0, 0x10))
        self.node.api("/api/v5/mqtt/delayed/messages/due%2Ffar", "DELETE")

    def test_plain_and_shared_subscriptions_are_not_mixed_up(self):
        c = self.client("mix", version=5)
        for n, prefixes in enumerate((("", "$share/g/"), ("$share/g/", ""),
                                      ("$queue/", "$share/g/"), ("$share/g/", "$queue/"))):
            topic = "mix/%d" % n  # a queue of an earlier round keeps its messages
            subscribed, other = (prefix + topic for prefix in prefixes)
            self.assertEqual(c.subscribe(subscribed, 1), [1])
            self.assertEqual(c.unsubscribe(other).reasons, [0x11])
            c.publish(topic, "still", 1, wait=False)
            got = {c.receive().kind, c.receive().kind}
            self.assertEqual(got, {mqtt.PUBLISH, mqtt.PUBACK})
            self.assertEqual(c.unsubscribe(subscribed).reasons, [0])
            self.assertEqual(c.unsubscribe(subscribed).reasons, [0x11])

    def test_groups_by_the_ten_thousand(self):
        """What every node does for them is done between its heartbeats."""
        c = self.client("joiner", version=5, timeout=60)
        filters = ["$share/g/%d" % i for i in range(10000)]
        filters += ["$share/%d/t" % i for i in range(20000)]
        self.assertEqual(set(c.subscribe(filters[:10001])), {0x97})
        for at in range(0, 30000, 10000):
            self.assertEqual(set(c.subscribe(filters[at:at + 10000])), {0})
        before = cpu_by_thread(self.node)
        for f in filters[:2000]:
            c.subscribe(f, wait=False)
        for _ in range(2000):
            c.expect(mqtt.SUBACK)
        c.send(mqtt.packet(10, 2, b"\0\1\0" + b"".join(
            mqtt.text(f) for f in reversed(filters))))
        self.assertEqual(set(c.expect(mqtt.UNSUBACK).reasons), {0})
        used = cpu_by_thread(self.node) - before
        self.assertLess(max(used["cluster"], used["worker"]), 100 * SLACK, used)

    def test_a_bomb_of_overlapping_wildcards(self):
        c = self.client("bomb", version=5, receive_max=65535, timeout=60)
        filters = ["#", "+/#", "+/+/#"]
        for i in range(1 << 12):
            levels = ["+" if i >> k & 1 else "b%d" % k for k in range(12)]
            filters.append("/".join(levels))
        for at in range(0, len(filters), 500):
            c.subscribe(filters[at:at + 500], 0)
        p = self.client("bomber")
        topic = "/".join("b%d" % k for k in range(12))
        for _ in range(50):
            p.publish(topic, "x", 1)
        got = 0
        while got < 50:
            m = c.message(20)
            self.assertIsNotNone(m)
            got += m.topic == topic

    def test_a_client_may_hear_itself_but_only_once(self):
        c = self.client("self", version=5)
        c.subscribe("self/#", 2)
        for qos in range(3):
            c.publish("self/%d" % qos, "x", qos, wait=False, id=9 + qos)
        published = []
        while True:
            p = c.receive(0.5)
            if p is None:
                break
            if p.kind == mqtt.PUBLISH:
                published.append(p.qos)
                if p.qos:
                    c.ack(mqtt.PUBACK if p.qos == 1 else mqtt.PUBREC, p.id)
            elif p.kind == mqtt.PUBREC:
                c.ack(mqtt.PUBREL, p.id)
            elif p.kind == mqtt.PUBREL:
                c.ack(mqtt.PUBCOMP, p.id)
        self.assertEqual(sorted(published), [0, 1, 2])


class Groups(Base):
    options = ("shared_group $share linger_s=1",)  # or 10,000 queues would wait for their consumer

    def test_the_groups_of_a_client_have_a_limit(self):
        """They all end in one log entry, during which no node sends heartbeats."""
        limit = 32768
        c = self.client("collector", version=5, timeout=60, clean=False, expiry=60)
        filters = ["$queue/many/%d" % i for i in range(limit + 1)]
        for at in range(0, limit, 4096):
            self.assertEqual(set(c.subscribe(filters[at:at + 4096])), {0})
        c.subscribe([filters[limit], "$share/g/many", filters[0], "plain"], wait=False)
        answer = c.expect(mqtt.SUBACK)
        self.assertEqual(list(answer.reasons), [0x97, 0x97, 0, 0])
        self.assertIn(b"32,768 shared subscriptions", answer.properties)
        c.disconnect()
        c = self.client("collector", version=5, timeout=60, clean=False)
        self.assertEqual(list(c.subscribe(filters[limit])), [0x97])
        self.assertEqual(c.unsubscribe(filters[0]).reasons, [0])
        self.assertEqual(list(c.subscribe([filters[limit], filters[0]])), [0, 0x97])
        c.disconnect()


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
