"""Topics with a meaning of their own, for clients of 3.1, 3.1.1 and 5.0:
$share/<group>/<filter>, $queue/<filter>, $delayed/<N>/<topic>, and those that
clients may not publish to."""
import time
import unittest

import support
from support_v3 import Case
from wire import *  # noqa: F403

# Members acknowledge only when a test collects their shares. With the adaptive
# window of two jobs, the message that ends a test would overtake the others.
setUpModule, tearDownModule = support.broker_of_module(
    "max_inflight_messages 20")

VERSIONS = (3, 4, 5)
TOPIC_NAME_INVALID, FILTER_INVALID, NOT_AUTHORIZED = 0x90, 0x8F, 0x87
NO_SUBSCRIPTION_EXISTED = 0x11


class SharedTest(Case):
    def member(self, label, filters, version=4, qos=1, **fields):
        """Subscribed to the filters and to the topic that ends a test."""
        c = self.connect(label, version=version, **fields)
        filters = [filters] if isinstance(filters, str) else filters
        self.assertEqual(
            c.subscribe([(f, qos) for f in filters] +
                        [(self.topic("end"), 2)]).reasons,
            [qos] * len(filters) + [2])
        return c

    def shares(self, publisher, members):
        """What each of them has got up to now."""
        publisher.publish(self.topic("end"), "end", 2)
        return [[m.payload for m in self.until(c, self.topic("end"))]
                for c in members]

    def publish_many(self, publisher, topic, count, qos=1):
        for i in range(count):
            publisher.publish(topic, str(i), qos)
        return [b"%d" % i for i in range(count)]

    def test_a_group_shares_evenly_whatever_version_its_members_have(self):
        for form in ("$share/g%d/" % self.number, "$queue/"):
            for clean in (True, False):
                for qos in (0, 1, 2):
                    topic = self.topic("%s%d%d" % (form[1], clean, qos))
                    members = [self.member("%d" % v, form + topic, v, qos,
                                           clean=clean) for v in VERSIONS]
                    p = self.connect("p")
                    # A group learns a member's window with its first job.
                    sent, shares = [], []
                    for each in (1, 4):
                        sent += self.publish_many(p, topic, 3 * each, qos)
                        # A durable QoS 2 job waits for a commit of its own.
                        shares += [[c.message().payload for _ in range(each)]
                                   for c in members]
                        for c in members:
                            c.ping()
                    self.assertEqual(self.shares(p, members), [[], [], []],
                                     (form, clean, qos))
                    self.assertEqual(sorted(sum(shares, [])), sorted(sent))
                    for c in members:
                        c.unsubscribe([form + topic, self.topic("end")])
                        c.disconnect()

    def test_each_member_gets_its_share_in_order(self):
        members = [self.member(str(v), "$share/g/" + self.topic(), v)
                   for v in VERSIONS]
        p = self.connect("p")
        sent = self.publish_many(p, self.topic(), 30)
        for share in self.shares(p, members):
            self.assertEqual(share, [s for s in sent if s in share])

    def test_each_group_and_each_plain_subscription_gets_its_own_copy(self):
        topic = self.topic()
        first = [self.member("a%d" % v, "$share/a/" + topic, v)
                 for v in VERSIONS]
        second = [self.member("b%d" % v, "$share/b/" + topic, v)
                  for v in VERSIONS]
        queue = [self.member("q%d" % v, "$queue/" + topic, v)
                 for v in VERSIONS]
        plain = [self.member("p%d" % v, topic, v) for v in VERSIONS]
        p = self.connect("p")
        sent = self.publish_many(p, topic, 9)
        shares = self.shares(p, first + second + queue + plain)
        for at in (0, 3, 6):
            group = shares[at:at + 3]
            self.assertEqual([len(s) for s in group], [3, 3, 3])
            self.assertEqual(sorted(sum(group, [])), sorted(sent))
        self.assertEqual(shares[9:], [sent, sent, sent])

    def test_a_client_with_shared_and_plain_subscription_gets_both(self):
        for version in VERSIONS:
            topic = self.topic(str(version))
            c = self.member("c%d" % version, ["$share/g/" + topic, topic],
                            version)
            p = self.connect("p")
            p.publish(topic, "x", 1)
            self.assertEqual(self.shares(p, [c]), [[b"x", b"x"]])
            c.disconnect()

    def test_wildcards_work_in_the_filter_of_a_group(self):
        for form in ("$share/g/", "$queue/"):
            for version in VERSIONS:
                base = self.topic("%s%d" % (form[1], version))
                c = self.member("c%d" % version, form + base + "/+/#", version)
                p = self.connect("p")
                for rest in ("", "/a", "/a/b/c"):
                    p.publish(base + rest, rest, 1)
                self.assertEqual(self.shares(p, [c]), [[b"/a", b"/a/b/c"]])
                c.disconnect()

    def test_a_leading_wildcard_of_a_group_matches_no_leading_dollar(self):
        own = "$own%d/a" % self.number
        c = self.member("c", ["$share/g/#", "$queue/+/a"], 5)
        p = self.connect("p")
        p.publish(own, "x", 1)
        p.publish("$delayed/0/" + own, "x", 1)
        shares = self.shares(p, [c])[0]
        self.assertNotIn(b"x", shares)
        c.unsubscribe(["$share/g/#", "$queue/+/a"])

    def test_no_retained_message_is_sent_for_a_group(self):
        p = self.connect("p")
        p.publish(self.topic(), "kept", 1, retain=True)
        for form in ("$share/g/", "$queue/"):
            for version in VERSIONS:
                c = self.member("c%d" % version, form + self.topic(), version)
                self.assertEqual(self.shares(p, [c]), [[]])
                c.disconnect()
        p.publish(self.topic(), "", 1, retain=True)

    def test_the_full_string_unsubscribes_and_nothing_else_does(self):
        for full in ("$share/g%d/%s" % (self.number, self.topic()),
                     "$queue/" + self.topic()):
            for version in VERSIONS:
                c = self.member("c%d" % version, full, version)
                p = self.connect("p")
                wrong = [self.topic(), "$share/other/" + self.topic(),
                         full + "/", full[:-1] + "T", "$share/$queue/" +
                         self.topic()]
                answer = c.unsubscribe(wrong)
                if version == 5:
                    self.assertEqual(answer.reasons,
                                     [NO_SUBSCRIPTION_EXISTED] * len(wrong))
                p.publish(self.topic(), "still there", 1)
                # The queue has kept the last message of the previous round.
                kept = version != VERSIONS[0]
                self.assertEqual(self.shares(p, [c]),
                                 [[b"gone"] * kept + [b"still there"]])
                answer = c.unsubscribe(full)
                if version == 5:
                    self.assertEqual(answer.reasons, [0])
                p.publish(self.topic(), "gone", 1)
                self.assertEqual(self.shares(p, [c]), [[]])
                c.disconnect()

    def test_who_leaves_the_group_leaves_its_share_to_the_others(self):
        for form in ("$share/g%d/" % self.number, "$queue/"):
            members = [self.member(str(v), form + self.topic(), v)
                       for v in VERSIONS]
            p = self.connect("p")
            members[0].unsubscribe(form + self.topic())
            sent = self.publish_many(p, self.topic(), 6)
            shares = self.shares(p, members)
            self.assertEqual([len(s) for s in shares], [0, 3, 3])
            members[1].disconnect()
            sent = self.publish_many(p, self.topic(), 6)
            self.assertEqual(self.shares(p, members[2:]), [sent])
            members[0].disconnect()
            members[2].disconnect()

    def test_unacknowledged_messages_of_who_leaves_go_to_the_others(self):
        for form in ("$share/g%d/" % self.number, "$queue/"):
            a = self.member("a", form + self.topic(), 4)
            p = self.connect("p")
            sent = self.publish_many(p, self.topic(), 5)
            for _ in sent:
                a.message(ack=False)
            b = self.member("b", form + self.topic(), 3)
            a.close()
            got = [b.message().payload for _ in sent]
            self.assertEqual(sorted(got), sent)
            b.disconnect()

    def test_a_durable_group_keeps_messages_while_all_are_away(self):
        full = "$share/g/" + self.topic()
        members = [self.member(str(v), full, v, clean=False)
                   for v in VERSIONS[:2]]
        for c in members:
            c.disconnect()
        p = self.connect("p")
        sent = self.publish_many(p, self.topic(), 10)
        a = self.connect("3", version=3, clean=False)
        got = [a.message().payload for _ in sent]
        self.assertEqual(got, sent)
        a.unsubscribe(full)
        self.connect("4", version=4, clean=False).unsubscribe(full)

    def test_the_same_group_subscribed_again_is_replaced(self):
        for version in VERSIONS:
            full = "$share/g/" + self.topic(str(version))
            c = self.member("c%d" % version, full, version, 2)
            c.subscribe(full, 0)
            p = self.connect("p")
            p.publish(self.topic(str(version)), "x", 2)
            self.assert_next(c, "x", qos=0)
            self.assertEqual(self.shares(p, [c]), [[]])
            c.disconnect()


class WrongFilterTest(Case):
    WRONG = ("$share", "$share/", "$share/g", "$share/g/", "$share//f",
             "$share//", "$share/+/f", "$share/#/f", "$share/a#b/f",
             "$share/a+/f", "$share/#", "$share/g/a#", "$share/g/#/a",
             "$share/g/a+", "$queue", "$queue/", "$queue/a#", "$queue/#/a",
             "$queue/+a", "$share/g/$share/h/f", "$share/g/$queue/f",
             "$queue/$share/g/f", "$queue/$queue/f", "$share/g/$delayed/1/f",
             "$queue/$delayed/1/f")

    def test_5_0_is_answered_0x8f(self):
        c = self.connect(version=5)
        for filter in self.WRONG:
            with self.subTest(filter=filter):
                self.assertEqual(c.subscribe(filter, 1).reasons,
                                 [FILTER_INVALID])
                self.assertEqual(c.unsubscribe(filter).reasons,
                                 [FILTER_INVALID])
                self.assert_serving(c)

    def test_3_1_1_is_answered_0x80(self):
        c = self.connect(version=4)
        for filter in self.WRONG:
            with self.subTest(filter=filter):
                self.assert_granted(c, filter, [0x80], qos=1)
                answer = c.unsubscribe(filter)
                self.assert_packet(answer, UNSUBACK, u16(c.last_id))
                self.assert_serving(c)

    def test_a_wrong_filter_does_not_spoil_the_right_ones_beside_it(self):
        for version, refusal in ((4, 0x80), (5, FILTER_INVALID)):
            c = self.connect("c%d" % version, version=version)
            p = self.connect("p")
            self.assertEqual(
                c.subscribe([(self.topic("a"), 1), ("$share//f", 1),
                             ("$queue/" + self.topic("b"), 2)]).reasons,
                [1, refusal, 2])
            for name in ("a", "b"):
                p.publish(self.topic(name), name, 1)
                self.assert_next(c, name)
            c.disconnect()

    def test_nothing_comes_for_a_wrong_filter(self):
        for version in (4, 5):
            c = self.connect("c%d" % version, version=version)
            c.subscribe(list(self.WRONG) + [self.topic("end")], 1)
            p = self.connect("p")
            for topic in ("f", "g", "g/f", "/f", "a", "ab/f"):
                p.publish(topic, "x", 1)
            self.assert_nothing_but(c, p, self.topic("end"), 1)


class Watched(Case):
    """With subscribers that would see a topic that is taken as it stands."""

    def watch(self, *filters):
        self.end = self.topic("end")
        filters = list(filters) + ["#", "+/+/+", "$delayed/#", "$delayed/+/+",
                                   "$delayed/+/+/+/+", "$delayed/+"]
        self.watchers = []
        for version in VERSIONS:
            for clean in (True, False):
                c = self.connect("watch%d%d" % (version, clean), clean=clean,
                                 version=version)
                granted = [0, 1, 2][version - 3]
                self.assertEqual(
                    c.subscribe([(f, granted) for f in filters] +
                                [(self.end, 2)]).reasons,
                    [granted] * len(filters) + [2])
                self.watchers.append(c)
        self.marker = self.connect("marker", version=5)

    def seen(self, client):
        """What this watcher has got up to now."""
        last = b"end %d" % next(support._numbers)
        self.marker.publish(self.end, last.decode(), 2)
        found = []
        while True:
            m = client.message()
            if m.payload == last:
                return found
            if m.topic != self.end:
                found.append((m.topic, m.payload))

    def assert_nothing_seen(self):
        for c in self.watchers:
            self.assertEqual(self.seen(c), [])

    def pending(self):
        """The topics of the messages that wait for their time."""
        status, page = support.current.node.api(
            "/api/v5/mqtt/delayed/messages?limit=1000")
        self.assertEqual(status, 200)
        return [row["topic"] for row in page["data"]]


class DelayedTest(Watched):
    WRONG = (
        # no number
        "$delayed/x/t", "$delayed/t", "$delayed//t", "$delayed/ /t",
        "$delayed/five/t", "$delayed/0x10/t", "$delayed/1e3/t",
        "$delayed/1.5/t", "$delayed/1,5/t", "$delayed/1x/t", "$delayed/1M/t",
        "$delayed/1MS/t", "$delayed/ms/t", "$delayed/1 ms/t",
        "$delayed/1msx/t", "$delayed/ 1/t", "$delayed/1 /t",
        "$delayed/\u0661/t", "$delayed/\uff11/t",
        # a sign
        "$delayed/-1/t", "$delayed/-0/t", "$delayed/-5ms/t",
        # too large
        "$delayed/99999999999/t", "$delayed/00000000001/t",
        "$delayed/316224000001ms/t", "$delayed/4294967296000/t",
        "$delayed/18446744073709551616/t", "$delayed/18446744073709551617/t",
        "$delayed/9999999999999999999999999999999999999999/t",
        # no topic
        "$delayed", "$delayed/", "$delayed/5", "$delayed/5/", "$delayed/0",
        "$delayed//",
        # no target for a client
        "$delayed/0/$delayed/0/t", "$delayed/1/$delayed/1/t",
        "$delayed/0/$delayed", "$delayed/0/$delayed/x",
        "$delayed/0/$share/g/t", "$delayed/0/$share", "$delayed/0/$queue/t",
        "$delayed/0/$queue", "$delayed/0/$SYS/t", "$delayed/0/$SYS",
        "$delayed/0ms/$SYS/t")
    WITH_WILDCARD = ("$delayed/0/a/+", "$delayed/0/#", "$delayed/0/a#",
                     "$delayed/+/t", "$delayed/+1/t", "$delayed/#")
    TARGETS = ("t", "$SYS/t", "$share/g/t")

    def test_5_0_is_refused_each_wrong_form_and_stays_connected(self):
        self.watch(*self.TARGETS)
        p = self.connect("p", version=5)
        for topic in self.WRONG:
            with self.subTest(topic=topic):
                self.assertEqual(p.publish(topic, "x", 1).reason,
                                 TOPIC_NAME_INVALID)
                self.assertEqual(p.publish(topic, "x", 2).reason,
                                 TOPIC_NAME_INVALID)
                p.publish(topic, "x", 0)
                self.assertEqual(p.publish(topic, "x", 1, retain=True).reason,
                                 TOPIC_NAME_INVALID)
                p.publish(topic, "x", 0, retain=True)
                self.assert_serving(p)
        self.assert_nothing_seen()
        self.assertEqual(self.pending(), [])
        self.assert_nothing_retained()

    def assert_nothing_retained(self):
        for filter in ("$delayed/#",) + self.TARGETS[:2]:
            self.assertEqual(self.retained(filter), {})

    def test_an_id_that_was_refused_is_free_again(self):
        s = self.connect("s")
        s.subscribe(self.topic(), 2)
        p = self.connect("p", version=5)
        for qos in (1, 2):
            self.assertEqual(p.publish("$delayed/x/t", "x", qos, id=9).reason,
                             TOPIC_NAME_INVALID)
            self.assertEqual(p.publish(self.topic(), str(qos), qos,
                                       id=9).reason, 0)
            self.assert_next(s, str(qos))

    def test_3_x_is_acknowledged_and_each_wrong_form_is_dropped(self):
        self.watch(*self.TARGETS)
        for version in (3, 4):
            for clean in (True, False):
                p = self.connect("p%d%d" % (version, clean), clean=clean,
                                 version=version)
                for topic in self.WRONG:
                    p.publish(topic, "x", 0, retain=True)
                    p.publish(topic, "x", 1, id=5, wait=False)
                    self.assert_packet(p.expect(PUBACK), PUBACK, u16(5))
                    p.publish(topic, "x", 2, id=6, wait=False)
                    self.assert_packet(p.expect(PUBREC), PUBREC, u16(6))
                    p.ack(PUBREL, 6)
                    self.assert_packet(p.expect(PUBCOMP), PUBCOMP, u16(6))
                self.assert_serving(p)
        self.assert_nothing_seen()
        self.assertEqual(self.pending(), [])
        self.assert_nothing_retained()

    def test_a_wildcard_is_a_violation_as_in_every_topic_name(self):
        self.watch("t")
        for topic in self.WITH_WILDCARD:
            for version in VERSIONS:
                with self.subTest(topic=topic, version=version):
                    p = self.connect("p", version=version)
                    p.publish(topic, "x", 1, wait=False)
                    p.expect_closed(*((TOPIC_NAME_INVALID, 0x81, 0x82)
                                      if version == 5 else ()))
        self.assert_nothing_seen()

    def test_a_will_cannot_be_delayed_or_go_where_no_client_publishes(self):
        self.watch(*self.TARGETS)
        for topic in ("$delayed/0/t", "$delayed/x/t", "$SYS/t", "$share/g/t",
                      "$queue/t"):
            will = {"topic": topic, "payload": "x"}
            for version in (3, 4):
                c = self.open(version)
                c.send(connect_packet(self.name("w"), version, will=will))
                c.expect_closed()
            c = self.open(5)
            c.connect(self.name("w"), will=will)
            self.assertIn(c.connack.reason,
                          (TOPIC_NAME_INVALID, NOT_AUTHORIZED))
            c.expect_closed()
        self.assert_nothing_seen()

    def test_every_version_can_delay_at_every_qos(self):
        s = self.connect("s", version=5)
        s.subscribe(self.topic("#"), 2)
        for delay in ("0", "00", "0000000000", "0ms", "1ms", "0000000020ms",
                      "1"):
            sent = {}
            began = time.time()
            for version in VERSIONS:
                p = self.connect("p", version=version)
                for qos in (0, 1, 2):
                    name = self.topic("%d/%d" % (version, qos))
                    answer = p.publish("$delayed/%s/%s" % (delay, name),
                                       name, qos)
                    if qos:
                        self.assertLess(answer.reason, 0x80, delay)
                    sent[name] = (name.encode(), qos, False)
                p.ping()
                p.disconnect()
            got = {}
            for _ in sent:
                m = s.message(seconds=5)
                got[m.topic] = (m.payload, m.qos, m.retain)
                if delay == "1":
                    self.assertGreaterEqual(time.time() - began, 1)
            self.assertEqual(got, sent)

    def test_a_large_number_is_a_time_of_day(self):
        s = self.connect("s")
        s.subscribe(self.topic(), 1)
        p = self.connect("p", version=5)
        p.publish("$delayed/%d/%s" % (time.time() - 100, self.topic()),
                  "past", 1)
        self.assert_next(s, "past")
        due = int(time.time()) + 2
        p.publish("$delayed/%d/%s" % (due, self.topic()), "due", 1)
        self.assert_next(s, "due")
        self.assertLess(abs(time.time() - due), 0.5)

    def test_the_largest_delays_are_taken(self):
        p = self.connect("p", version=5)
        for delay in ("42949669", "9999999999ms", "316224000000ms",
                      "9999999999"):
            topic = self.topic(delay)
            self.assertLess(p.publish("$delayed/%s/%s" % (delay, topic), "x",
                                      1).reason, 0x80)
            self.assertIn(topic, self.pending())
        node = support.current.node
        for row in node.api("/api/v5/mqtt/delayed/messages?limit=1000")[1][
                "data"]:
            self.assertEqual(node.api(
                "/api/v5/mqtt/delayed/messages/%s/%s"
                % (row["node"], row["msgid"]), "DELETE")[0], 204)
        self.assertEqual(self.pending(), [])

    def test_the_topic_behind_the_number_may_be_any_other(self):
        s = self.connect("s")
        names = ["/", "//", "/x", "x/", "\u00e4 b", "$own/x", "5/t",
                 "$delayedx/t", "$SYSx/t", "$sharex/t"]
        s.subscribe([n for n in names], 1)
        p = self.connect("p", version=5)
        for name in names:
            self.assertEqual(p.publish("$delayed/0/" + name, name, 1).reason,
                             0)
            self.assert_next(s, name, topic=name)

    def test_only_the_real_topic_is_routed_and_retained(self):
        name = self.topic("a")
        self.watch()
        late = self.connect("late")
        late.subscribe(name, 1)
        p = self.connect("p", version=5)
        for payload in ("kept", ""):
            p.publish("$delayed/0/" + name, payload, 1, retain=True)
            self.assert_next(late, payload, retain=False, topic=name)
            for c in self.watchers:
                self.assertEqual(set(self.seen(c)),
                                 {(name, payload.encode())})
            self.assertEqual(self.retained("$delayed/#"), {})
            found = self.retained(name, 1)
            self.assertEqual([m.payload for m in found.values()],
                             [b"kept"] if payload else [])

    def test_a_delayed_message_reaches_groups_and_who_is_away(self):
        name = self.topic("a")
        away = self.connect("away", clean=False)
        away.subscribe(name, 1)
        away.disconnect()
        member = self.connect("member")
        member.subscribe("$share/g/" + name, 1)
        p = self.connect("p")
        p.publish("$delayed/0/" + name, "x", 2)
        self.assert_next(member, "x", qos=1, topic=name)
        self.assert_next(self.connect("away", clean=False), "x", qos=1,
                         topic=name)

    def test_a_filter_that_begins_with_delayed_gets_nothing(self):
        name = self.topic("a")
        c = self.connect("c")
        self.assert_granted(c, ["$delayed/0/" + name, "$delayed/#",
                                "e/" + name], [1, 1, 1], qos=1)
        s = self.connect("s")
        s.subscribe(name, 1)
        p = self.connect("p")
        p.publish("$delayed/0/" + name, "x", 1)
        self.assert_next(s, "x")
        self.assert_nothing_but(c, p, "e/" + name, 1)


class ReservedTest(Watched):
    TOPICS = ("$SYS", "$SYS/", "$SYS/conformance/x", "$share", "$share/",
              "$share/g", "$share/g/r", "$share//r", "$queue", "$queue/",
              "$queue/r")
    TARGETS = ("$SYS/conformance/x", "r", "g/r", "$share/g/r", "$queue/r",
               "g")

    def test_5_0_is_refused_and_stays_connected(self):
        self.watch(*self.TARGETS)
        p = self.connect("p", version=5)
        for topic in self.TOPICS:
            with self.subTest(topic=topic):
                for retain in (False, True):
                    p.publish(topic, "x", 0, retain=retain)
                    for qos in (1, 2):
                        self.assertIn(p.publish(topic, "x", qos,
                                                retain=retain).reason,
                                      (TOPIC_NAME_INVALID, NOT_AUTHORIZED))
                self.assert_serving(p)
        self.assert_nothing_seen()
        self.assertEqual(self.retained("$SYS/conformance/#"), {})

    def test_3_x_is_acknowledged_and_the_message_is_dropped(self):
        self.watch(*self.TARGETS)
        for version in (3, 4):
            p = self.connect("p", version=version)
            for topic in self.TOPICS:
                for retain in (False, True):
                    p.publish(topic, "x", 0, retain=retain)
                    p.publish(topic, "x", 1, id=5, retain=retain, wait=False)
                    self.assert_packet(p.expect(PUBACK), PUBACK, u16(5))
                    p.publish(topic, "x", 2, id=6, retain=retain, wait=False)
                    self.assert_packet(p.expect(PUBREC), PUBREC, u16(6))
                    p.ack(PUBREL, 6)
                    self.assert_packet(p.expect(PUBCOMP), PUBCOMP, u16(6))
            self.assert_serving(p)
        self.assert_nothing_seen()
        self.assertEqual(self.retained("$SYS/conformance/#"), {})

    def test_names_that_only_begin_alike_are_topics_like_others(self):
        for name in ("$SYSx/t", "$SYSTEM", "$shared/t", "$queues/t",
                     "$delayeds/t", "$sys/t", "$Share/g/t", "$exclusives/t"):
            s = self.connect("s")
            s.subscribe(name, 1)
            p = self.connect("p", version=5)
            self.assertEqual(p.publish(name, "x", 1).reason, 0)
            self.assert_next(s, "x", topic=name)


if __name__ == "__main__":
    unittest.main()
