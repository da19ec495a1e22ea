"""MQTT 5.0, chapter 4.8.2: shared subscriptions."""
import unittest

import support
from support import *

setUpModule, tearDownModule = support.broker_of_module()
HOUR = [(SESSION_EXPIRY, 3600)]


class SharedCase(Case):
    def shared(self, rest="t", group="g"):
        return "$share/%s%d/%s" % (group, self.number, self.topic(rest))

    def members(self, *qos, rest="t", **fields):
        members = []
        for i, q in enumerate(qos):
            c = self.connect("m%d" % i, **fields)
            self.assertEqual(c.subscribe(self.shared(rest), q).reasons, [q])
            members.append(c)
        return members


class Names(SharedCase):
    def assert_refused(self, filter):
        """SUBACK 0x8F, or a protocol error and the end."""
        c = self.connect()
        c.send(subscribe_packet([(filter, 1)], 7))
        p = c.receive()
        if p.kind == SUBACK:
            self.assertEqual(p.reasons, [0x8F])
            self.assert_serving(c)
        else:
            self.assertEqual(p.kind, DISCONNECT)
            self.assertIn(p.reason, (0x81, 0x82, 0x8F))
            c.expect_closed()

    @v5("4.8.2-1")
    def test_a_share_name_has_a_character(self):
        for filter in ("$share//f", "$share/", "$share", "$share//"):
            with self.subTest(filter=filter):
                self.assert_refused(filter)

    @v5("4.8.2-2")
    def test_a_share_name_has_no_wildcard_and_a_filter_behind_it(self):
        for filter in ("$share/g", "$share/g/", "$share/+/f", "$share/#",
                       "$share/g+/f", "$share/g#/f", "$share/#/f"):
            with self.subTest(filter=filter):
                self.assert_refused(filter)

    @v5("4.8.2-2")
    def test_a_filter_behind_it_obeys_the_rules_of_filters(self):
        for filter in ("$share/g/a/#/b", "$share/g/a+", "$share/g/#a"):
            with self.subTest(filter=filter):
                self.assert_refused(filter)

    @v5("4.8.2-1", "4.8.2-2")
    def test_any_other_share_name_is_good(self):
        p = self.connect("p")
        for name in ("g", "$x", " ", "a b", "\u00e4", "$share", "x" * 1000):
            c = self.connect("c")
            name += str(self.number)
            c.subscribe("$share/%s/%s" % (name, self.topic("a/+")), 1)
            p.publish(self.topic("a/b"), name, 1)
            self.assert_next(c, name)
            c.disconnect()

    def test_a_filter_that_begins_with_a_slash_is_one(self):
        c, p = self.connect("c"), self.connect("p")
        topic = "/" + self.topic()
        c.subscribe("$share/g%d/%s" % (self.number, topic), 1)
        p.publish(self.topic(), "other", 1)
        p.publish(topic, "x", 1)
        self.assert_next(c, "x", topic=topic)


class Sharing(SharedCase):
    def test_each_message_goes_to_one_member(self):
        members, p = self.members(1, 1, 1), self.connect("p")
        for i in range(15):
            p.publish(self.topic(), str(i), 1)
        found = self.collect(members, 15)
        self.assertEqual(sorted(int(m.payload) for own in found for m in own),
                         list(range(15)))
        for c in members:
            self.assert_serving(c)

    def test_two_groups_and_a_plain_subscription_each_get_a_copy(self):
        a, b, plain, p = [self.connect(x) for x in "abcp"]
        a.subscribe(self.shared(group="a"), 1)
        b.subscribe(self.shared(group="b"), 1)
        plain.subscribe(self.topic(), 1)
        for i in range(5):
            p.publish(self.topic(), str(i), 1)
            for c in (a, b, plain):
                self.assert_next(c, str(i))
        for c in (a, b, plain):
            self.assert_serving(c)

    def test_groups_of_one_name_with_different_filters_are_different(self):
        a, b, p = [self.connect(x) for x in "abp"]
        a.subscribe(self.shared("x/+"), 1)
        b.subscribe(self.shared("x/#"), 1)
        for i in range(5):
            p.publish(self.topic("x/y"), str(i), 1)
            for c in (a, b):
                self.assert_next(c, str(i))

    @v5("4.8.2-3", "3.8.4-8")
    def test_each_member_gets_at_most_its_qos(self):
        members, p = self.members(0, 1, 2), self.connect("p")
        for sent in (0, 1, 2):
            for i in range(12):
                p.publish(self.topic(), "%d" % sent, sent)
            found = self.collect(members, 12)
            for granted, own in enumerate(found):
                for m in own:
                    self.assertEqual(m.qos, min(sent, granted))
                    if m.qos:
                        kind = PUBACK if m.qos == 1 else PUBREC
                        members[granted].ack(kind, m.id)
                    if m.qos == 2:
                        self.assertEqual(members[granted].expect(PUBREL).id,
                                         m.id)
                        members[granted].ack(PUBCOMP, m.id)
        self.assertTrue(all(found))

    @v5("4.7.2-1")
    def test_a_wildcard_first_in_the_inner_filter_matches_no_dollar(self):
        c, p = self.connect("c"), self.connect("p")
        for inner in ("#", "+/x"):
            c.subscribe("$share/g%d/%s" % (self.number, inner), 1)
        p.publish("$other%d/x" % self.number, "bad", 1)
        topic = "plain%d/x" % self.number
        p.publish(topic, "good", 1)
        for _ in range(2):
            self.assert_next(c, "good", topic=topic)

    def test_a_member_that_leaves_gets_nothing_more(self):
        (a, b), p = self.members(1, 1), self.connect("p")
        a.unsubscribe(self.shared())
        for i in range(6):
            p.publish(self.topic(), str(i), 1)
            self.assert_next(b, str(i))
        self.assert_serving(a)

    def test_a_member_without_a_subscription_left_ends_the_group(self):
        (a,), p = self.members(0), self.connect("p")
        a.unsubscribe(self.shared())
        self.assertEqual(p.publish(self.topic(), "lost", 1).reason, 0x10)
        a.subscribe([self.shared(), self.topic("end")], 1)
        self.assert_nothing_but(a, p, self.topic("end"), 1)

    def test_a_queue_waits_for_a_member_that_has_unsubscribed(self):
        """Frameworks unsubscribe when they stop for a deploy."""
        (a,), p = self.members(1), self.connect("p")
        a.unsubscribe(self.shared())
        self.assertEqual(p.publish(self.topic(), "kept", 1).reason, 0)
        a.subscribe(self.shared(), 1)
        self.assert_next(a, "kept")

    def test_members_of_kept_sessions_find_what_waited(self):
        (a,), p = self.members(1, props=HOUR), self.connect("p")
        a.disconnect()
        for i in range(5):
            p.publish(self.topic(), str(i), 1)
        a = self.connect("m0", clean=False)
        got = [a.message().payload for _ in range(5)]
        self.assertEqual(got, [b"%d" % i for i in range(5)])

    def test_who_is_there_is_preferred_to_who_is_away(self):
        (a, b), p = self.members(1, 1, props=HOUR), self.connect("p")
        a.disconnect()
        for i in range(6):
            p.publish(self.topic(), str(i), 1)
            self.assert_next(b, str(i))

    def test_a_member_whose_window_is_full_is_passed_over(self):
        slow = self.connect("slow", props=[(RECEIVE_MAXIMUM, 1)])
        quick, p = self.connect("quick"), self.connect("p")
        slow.subscribe(self.shared(), 1)
        p.publish(self.topic(), "first", 1)
        held = slow.message(ack=False)
        quick.subscribe(self.shared(), 1)
        for i in range(8):
            p.publish(self.topic(), str(i), 1)
            self.assert_next(quick, str(i))
        slow.ack(PUBACK, held.id)
        self.assert_serving(slow)


class Handover(SharedCase):
    """What becomes of a message whose member goes away."""

    def one_with(self, qos, expiry=3600):
        """Two members; the first message is with one of them, unanswered."""
        self.p = self.connect("p")
        a = self.connect("a", props=[(SESSION_EXPIRY, expiry)])
        a.subscribe(self.shared(), 2)
        self.p.publish(self.topic(), "first", qos)
        m = a.message(ack=False)
        b = self.connect("b")
        b.subscribe([self.shared(), self.topic("marker")], 2)
        return a, b, m

    @v5("4.8.2-4")
    def test_qos_2_that_has_begun_is_finished_with_its_member(self):
        a, b, m = self.one_with(2)
        a.close()
        self.assert_nothing_but(b, self.p, self.topic("marker"), 2)
        a = self.connect("a", clean=False, props=HOUR)
        self.assert_next(a, "first", id=m.id, dup=True, qos=2)
        a.ping()
        self.assert_serving(b)

    @v5("4.8.2-4")
    def test_qos_2_past_pubrec_is_finished_with_its_member(self):
        a, b, m = self.one_with(2)
        a.ack(PUBREC, m.id)
        self.assertEqual(a.expect(PUBREL).id, m.id)
        a.close()
        a = self.connect("a", clean=False, props=HOUR)
        self.assertEqual(a.expect(PUBREL).id, m.id)
        a.ack(PUBCOMP, m.id)
        self.assert_serving(a)
        self.assert_nothing_but(b, self.p, self.topic("marker"), 2)

    @v5("4.8.2-5")
    def test_qos_2_of_a_session_that_ended_goes_to_nobody_else(self):
        for past_pubrec in (False, True):
            a, b, m = self.one_with(2)
            if past_pubrec:
                a.ack(PUBREC, m.id)
                a.expect(PUBREL)
            a.disconnect(0, [(SESSION_EXPIRY, 0)])
            self.assert_nothing_but(b, self.p, self.topic("marker"), 2)
            b.disconnect()

    def test_qos_1_of_a_session_that_ended_goes_to_another(self):
        a, b, m = self.one_with(1, expiry=0)
        a.close()
        self.assert_next(b, "first", qos=1)
        self.assert_serving(b)

    @v5("4.8.2-6")
    def test_what_a_member_refuses_goes_to_nobody_else(self):
        for qos, kind in ((1, PUBACK), (2, PUBREC)):
            for reason in (0x80, 0x83, 0x87, 0x97, 0x99):
                a, b, m = self.one_with(qos)
                a.ack(kind, m.id, reason)
                self.assert_serving(a)
                self.assert_nothing_but(b, self.p, self.topic("marker"), 2)
                a.disconnect(0, [(SESSION_EXPIRY, 0)])
                b.disconnect()

    @v5("4.8.2-6", "4.8.2-5")
    def test_what_a_member_refused_does_not_come_back_when_it_ends(self):
        a, b, m = self.one_with(1)
        a.ack(PUBACK, m.id, 0x80)
        a.ping()
        a.disconnect(0, [(SESSION_EXPIRY, 0)])
        self.assert_nothing_but(b, self.p, self.topic("marker"), 2)


if __name__ == "__main__":
    unittest.main()
