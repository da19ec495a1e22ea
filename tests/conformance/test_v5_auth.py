"""MQTT 5.0, chapters 3.15 and 4.12: AUTH and enhanced authentication, with
SCRAM-SHA-256."""
import unittest

import scram
import support
from support import *

setUpModule, tearDownModule = support.broker_of_module(
    "allow_anonymous false", "connect_timeout 1000",
    "password_file {dir}/users", files={
        "users": scram.line("ann", "right") + "\n" +
        scram.line("bob", "other", 8192) + "\n"})
METHOD = scram.METHOD
BAD = (0x80, 0x82, 0x83, 0x86, 0x87, 0x8C)  # ways to say no to a proof


class ScramCase(Case):
    def begin(self, user="ann", password="right", label="", props=(),
              **fields):
        """CONNECT with the first message; the client with its exchange."""
        c = self.open()
        c.scram = scram.Scram(user, password)
        c.send(connect_packet(self.name(label), props=list(props) + [
            (AUTH_METHOD, METHOD), (AUTH_DATA, c.scram.first())], **fields))
        return c

    def challenged(self, *args, **fields):
        """The exchange up to the broker's challenge, which is kept."""
        c = self.begin(*args, **fields)
        p = c.expect(AUTH)
        self.assertEqual((p.reason, p.props.get(AUTH_METHOD)), (0x18, METHOD))
        c.challenge = p.props.get(AUTH_DATA)
        return c

    def proof(self, c):
        return auth_packet(0x18, METHOD, c.scram.final(c.challenge))

    def scrammed(self, *args, **fields):
        """Connected by SCRAM, which the broker has proved too."""
        c = self.challenged(*args, **fields)
        c.send(self.proof(c))
        c.connack = c.expect(CONNACK)
        self.assertEqual(c.connack.reason, 0)
        self.assertEqual(c.connack.props.get(AUTH_METHOD), METHOD)
        self.assertTrue(c.scram.verified(c.connack.props.get(AUTH_DATA)))
        return c

    def again(self, c, user="ann", password="right"):
        """Begins to authenticate again, up to the challenge."""
        c.scram = scram.Scram(user, password)
        c.send(auth_packet(0x19, METHOD, c.scram.first()))
        p = c.expect(AUTH)
        self.assertEqual((p.reason, p.props.get(AUTH_METHOD)), (0x18, METHOD))
        c.challenge = p.props.get(AUTH_DATA)

    def assert_refused(self, c, *reasons):
        answer = c.expect(CONNACK)
        self.assertIn(answer.reason, reasons or BAD)
        self.assertFalse(answer.present)
        c.expect_closed()


class Connecting(ScramCase):
    @v5("4.12.0-2", "4.12.0-5", "3.15.2-1", "3.2.0-1")
    def test_the_right_password_is_proved_from_both_sides(self):
        for user, password in (("ann", "right"), ("bob", "other")):
            self.assert_serving(self.scrammed(user, password, label=user))

    def test_who_proved_it_can_do_what_others_do(self):
        c = self.scrammed()
        c.subscribe(self.topic(), 2)
        for qos in (0, 1, 2):
            c.publish(self.topic(), str(qos), qos)
            self.assert_next(c, str(qos), qos=qos)

    @v5("4.12.0-4", "3.2.2-7", "3.1.4-2")
    def test_a_wrong_password_is_refused(self):
        c = self.challenged("ann", "wrong")
        c.send(self.proof(c))
        self.assert_refused(c)

    @v5("4.12.0-4")
    def test_an_unknown_user_is_refused(self):
        c = self.begin("nobody", "x")
        p = c.receive()
        if p.kind == AUTH:
            c.challenge = p.props.get(AUTH_DATA)
            c.send(self.proof(c))
            p = c.expect(CONNACK)
        self.assertIn(p.reason, BAD)
        c.expect_closed()

    @v5("4.12.0-4")
    def test_a_proof_that_is_not_one_is_refused(self):
        for change in (
                lambda d: d[:-4] + b"AAA=", lambda d: b"", lambda d: b"x",
                lambda d: d.replace(b"c=biws", b"c=eSws"),
                lambda d: d.replace(b"r=", b"r=x"),
                lambda d: d[:d.index(b",p=")], lambda d: d + b",x=y\0",
                lambda d: d[:10] + b"\xff" + d[11:]):
            c = self.challenged()
            c.send(auth_packet(0x18, METHOD,
                               change(c.scram.final(c.challenge))))
            self.assert_refused(c)

    @v5("4.12.0-4")
    def test_a_first_message_that_is_not_one_is_refused(self):
        for first in (b"", b"x", b"n,,", b"n,,n=ann", b"n,,r=abc",
                      b"y" * 70 + b",,n=ann,r=abc", b"p=tls-unique,,n=ann,r=a",
                      b"n,,n=ann,r=", b"n,,m=x,n=ann,r=abc", b"\xff\0"):
            c = self.open()
            c.send(connect_packet(self.name(), props=[
                (AUTH_METHOD, METHOD), (AUTH_DATA, first)]))
            self.assert_refused(c)

    @v5("4.12.0-4")
    def test_a_proof_is_good_for_one_exchange_only(self):
        c = self.challenged()
        proof = self.proof(c)
        c.send(proof)
        self.assertEqual(c.expect(CONNACK).reason, 0)
        first = c.scram.first()
        other = self.open()
        other.send(connect_packet(self.name("o"), props=[
            (AUTH_METHOD, METHOD), (AUTH_DATA, first)]))
        p = other.expect(AUTH)
        self.assertNotEqual(p.props.get(AUTH_DATA), c.challenge)
        other.send(proof)
        self.assert_refused(other)

    @v5("4.12.0-1")
    def test_an_unknown_method_is_refused(self):
        for method in ("no such", "SCRAM-SHA-1", "scram-sha-256", "",
                       METHOD + "-PLUS"):
            self.assert_rejects(connect_packet(self.name(), props=[
                (AUTH_METHOD, method),
                (AUTH_DATA, scram.Scram("ann", "right").first())]), 0x8C)

    @v5("4.12.0-6")
    def test_without_a_method_there_is_no_auth(self):
        c = self.refused(self.name(), username="ann", password="right")
        self.assertEqual(c.connack.reason, 0)
        self.assertNotIn(AUTH_METHOD, c.connack.props)
        self.assertNotIn(AUTH_DATA, c.connack.props)
        self.assert_serving(c)
        self.assert_rejects(connect_packet(
            self.name(), username="ann", password="wrong"), 0x86, 0x87)

    def test_who_is_silent_in_the_middle_is_closed_soon(self):
        c = self.challenged()
        p = None
        try:
            p = c.receive()
            self.assertEqual(p.kind, CONNACK)
            self.assertGreaterEqual(p.reason, 0x80)
            p = c.receive()
        except Closed:
            return
        self.fail("%r instead of the end" % p)

    @v5("3.1.4-6", "4.13.1-1")
    def test_who_fails_takes_nothing_over(self):
        old = self.scrammed(label="same")
        c = self.challenged(label="same")
        self.assert_serving(old)
        c.send(auth_packet(0x18, METHOD, b"c=biws,r=x,p=AAAA"))
        self.assert_refused(c)
        c = self.challenged(label="same")
        c.close()
        self.assert_serving(old)

    @v5("3.1.4-3")
    def test_who_succeeds_takes_over(self):
        old = self.scrammed(label="same")
        new = self.scrammed(label="same")
        old.expect_closed(0x8E)
        self.assert_serving(new)


class InTheMiddle(ScramCase):
    """Before CONNACK, when a challenge is out."""

    def assert_ends(self, c):
        """With CONNACK that refuses, or at once, and never with more."""
        try:
            p = c.receive()
            self.assertIsNotNone(p, "the connection stays open")
            self.assertEqual(p.kind, CONNACK)
            self.assertGreaterEqual(p.reason, 0x80)
            self.assertIsNone(c.receive())
        except Closed:
            return
        self.fail("the connection stays open")

    @v5("3.1.2-30")
    def test_any_other_packet_ends_it(self):
        for octets in (packet(PINGREQ, 0, b""), subscribe_packet("f"),
                       unsubscribe_packet("f"), publish_packet("t", "x"),
                       publish_packet("t", "x", 1, 1), ack_packet(PUBACK, 1),
                       ack_packet(PUBREL, 1), connect_packet("x")):
            c = self.challenged()
            c.send(octets)
            self.assert_ends(c)

    @v5("3.1.2-30", "3.1.4-6")
    def test_what_is_sent_behind_connect_is_not_done(self):
        s = self.scrammed(label="s")
        s.subscribe(self.topic("#"), 1)
        c = self.open()
        exchange = scram.Scram("ann", "right")
        c.send(connect_packet(self.name(), props=[
            (AUTH_METHOD, METHOD), (AUTH_DATA, exchange.first())]),
            publish_packet(self.topic(), "bad", 1, 1))
        try:
            while True:
                p = c.receive()
                self.assertIsNotNone(p)
                self.assertIn(p.kind, (AUTH, CONNACK))
                self.assertNotEqual((p.kind, p.reason), (CONNACK, 0))
        except Closed:
            pass
        self.assert_nothing_but(s, self.scrammed(label="p"), self.topic(), 1)

    @v5("3.1.2-30")
    def test_a_disconnect_is_in_order(self):
        c = self.challenged()
        c.send(disconnect_packet())
        c.expect_closed()

    @v5("4.12.0-3", "3.15.2-1")
    def test_an_auth_with_another_code_ends_it(self):
        for reason in (0x00, 0x19, 0x01, 0x80, 0xFF):
            c = self.challenged()
            c.send(auth_packet(reason, METHOD, c.scram.final(c.challenge)))
            self.assert_ends(c)

    @v5("4.12.0-5")
    def test_an_auth_with_another_method_ends_it(self):
        for method in ("SCRAM-SHA-1", "", "x", None):
            c = self.challenged()
            c.send(auth_packet(0x18, method, c.scram.final(c.challenge)))
            self.assert_ends(c)

    @v5("3.15.1-1")
    def test_an_auth_with_header_flags_ends_it(self):
        for flags in (1, 2, 4, 8):
            c = self.challenged()
            c.send(auth_packet(0x18, METHOD, c.scram.final(c.challenge),
                               flags))
            self.assert_ends(c)

    def test_an_auth_that_is_malformed_ends_it(self):
        for body in (b"", b"\x18", b"\x18\x05", b"\x18\x00",
                     b"\x18\x02\x11\x00"):
            c = self.challenged()
            c.send(packet(AUTH, 0, body))
            self.assert_ends(c)


class Again(ScramCase):
    """Authentication once more, on a connection that stands."""

    @v5("4.12.1-1", "4.12.0-5", "3.15.2-1", "4.12.0-2")
    def test_it_succeeds_with_the_right_password(self):
        c = self.scrammed()
        for _ in range(2):
            self.again(c)
            c.send(self.proof(c))
            p = c.expect(AUTH)
            self.assertEqual((p.reason, p.props.get(AUTH_METHOD)),
                             (0x00, METHOD))
            self.assertTrue(c.scram.verified(p.props.get(AUTH_DATA)))
            self.assert_serving(c)

    @v5("4.12.1-2")
    def test_it_ends_the_connection_with_a_wrong_one(self):
        c = self.scrammed()
        self.again(c, "ann", "wrong")
        c.send(self.proof(c))
        c.expect_closed(0x87)

    @v5("4.12.1-2", "3.1.2-8")
    def test_a_failure_brings_the_will(self):
        s = self.scrammed(label="s")
        s.subscribe(self.topic())
        c = self.scrammed(will={"topic": self.topic(), "payload": "gone"})
        self.again(c, "ann", "wrong")
        c.send(self.proof(c))
        c.expect_closed(0x87)
        self.assert_next(s, "gone")

    @v5("4.12.1-2")
    def test_everything_goes_on_in_the_meantime(self):
        c, p = self.scrammed(), self.scrammed(label="p")
        c.subscribe(self.topic(), 2)
        self.again(c)
        for qos in (0, 1, 2):
            p.publish(self.topic(), str(qos), qos)
            self.assert_next(c, str(qos), qos=qos)
            c.publish(self.topic(), "own", qos)
            self.assert_next(c, "own", qos=qos)
        self.assertEqual(c.subscribe(self.topic("x")).reasons, [0])
        c.ping()
        c.send(self.proof(c))
        self.assertEqual(c.expect(AUTH).reason, 0)
        self.assert_serving(c)

    @v5("4.12.1-1")
    def test_another_method_ends_the_connection(self):
        for method in ("SCRAM-SHA-1", "x", ""):
            c = self.scrammed()
            c.send(auth_packet(0x19, method,
                               scram.Scram("ann", "right").first()))
            c.expect_closed(0x82, 0x8C)

    @v5("4.12.1-1", "4.12.0-3")
    def test_a_code_out_of_turn_ends_the_connection(self):
        for reason in (0x18, 0x00):
            c = self.scrammed()
            c.send(auth_packet(reason, METHOD,
                               scram.Scram("ann", "right").first()))
            c.expect_closed(0x82)
        for reason in (0x19, 0x00):
            c = self.scrammed()
            self.again(c)
            c.send(auth_packet(reason, METHOD,
                               c.scram.final(c.challenge)))
            c.expect_closed(0x82)

    @v5("4.12.0-5")
    def test_another_method_in_the_second_step_ends_the_connection(self):
        c = self.scrammed()
        self.again(c)
        c.send(auth_packet(0x18, "SCRAM-SHA-1", c.scram.final(c.challenge)))
        c.expect_closed(0x82, 0x8C)

    @v5("4.12.0-7")
    def test_who_has_no_method_sends_no_auth(self):
        for octets in (auth_packet(0x19, METHOD, b"x"),
                       auth_packet(0x18, METHOD, b"x"),
                       auth_packet(0x19, "x"), packet(AUTH, 0, b"")):
            c = self.refused(self.name(), username="ann", password="right")
            self.assertEqual(c.connack.reason, 0)
            c.send(octets)
            c.expect_closed(0x82)

    @v5("3.15.2-1")
    def test_a_code_that_auth_has_not_ends_the_connection(self):
        for reason in (0x01, 0x17, 0x1A, 0x80, 0x82, 0xFF):
            c = self.scrammed()
            c.send(auth_packet(reason, METHOD, b"x"))
            c.expect_closed(0x81, 0x82)

    @v5("3.15.1-1")
    def test_header_flags_end_the_connection(self):
        for flags in (1, 2, 4, 8, 15):
            c = self.scrammed()
            c.send(auth_packet(0x19, METHOD, c.scram.first(), flags))
            c.expect_closed(0x81)


class Sizes(ScramCase):
    @v5("3.15.2-2", "3.15.2-3", "3.1.2-24")
    def test_an_auth_is_within_the_clients_limit(self):
        c = self.begin()
        whole = c.expect(AUTH)
        bare = len(auth_packet(0x18, METHOD, whole.props.get(AUTH_DATA)))
        for limit in {whole.size + 60, bare + 60}:
            c = self.begin(props=[(MAXIMUM_PACKET_SIZE, limit)])
            p = c.expect(AUTH)
            self.assertLessEqual(p.size, limit)
            self.assertIn(AUTH_DATA, p.props)

    @v5("4.13.2-1", "3.1.2-24", "4.12.0-4")
    def test_a_challenge_that_is_too_large_ends_it(self):
        c = self.begin(props=[(MAXIMUM_PACKET_SIZE, 30)])
        try:
            p = c.receive()
            self.assertEqual(p.kind, CONNACK)
            self.assertGreaterEqual(p.reason, 0x80)
            self.assertLessEqual(p.size, 30)
            p = c.receive()
        except Closed:
            return
        self.fail("%r instead of the end" % p)

    @v5("3.15.2-2", "3.15.2-3", "3.1.2-29")
    def test_texts_are_not_in_an_auth_of_who_does_not_want_them(self):
        c = self.scrammed(props=[(REQUEST_PROBLEM_INFO, 0)])
        self.again(c)
        c.send(self.proof(c))
        p = c.expect(AUTH)
        self.assertEqual({n for n, _ in p.props.pairs} -
                         {AUTH_METHOD, AUTH_DATA}, set())


if __name__ == "__main__":
    unittest.main()
