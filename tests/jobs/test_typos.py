"""A typo in a time-out or a payment must not give an order two outcomes, or none."""
import re
import time
import unittest

from step_case import MALFORMED, step
import mqtt
from test_undelivered import MISADDRESSED, UndeliveredCase


class ReplayTest(UndeliveredCase):
    node_count = 3

    def pay(self, name):
        answer = step(self.connect(), "paid", dedup_id=name, delayed_cancel=name)
        if answer.reason < 0x80:
            return "paid"
        return re.search(rb"(?s)timeout-state..([a-z]+)", answer.body)[1].decode()

    def pending(self):
        return [m for m in self.get("/mqtt/delayed/messages")["data"]
                if m["topic"].endswith(self.topic)]

    def closer(self):
        client = self.connect()
        client.subscribe(self.topic, 1)
        return client

    def test_a_replay_does_not_close_an_order_that_was_scheduled_again(self):
        closer, shop = self.closer(), self.connect(version=4)
        for name in "settled", "pending":
            for prefix in "15m;id={};once/$queue", "soon;id={}", "0;onec;id={}", "15m;id={}":
                shop.publish(f"$delayed/{prefix.format(name)}/{self.topic}", name, 1)
        self.assertEqual(self.pay("settled"), "paid")
        self.assertEqual(self.replay(MISADDRESSED)["remaining"], 0)
        shop.publish("$delayed/50ms/" + self.topic, "marker", 1)
        self.assertEqual(closer.message().payload, b"marker")
        self.assertEqual(self.pay("pending"), "paid")

    def test_a_replayed_time_out_has_its_name_and_due_time(self):
        closer, shop = self.closer(), self.connect(version=4)
        for level in ("15m;id=early", f"{int(time.time()) + 900};id=dated", "15m",
                      "1ms;id=late", "1ms;id=late", "-5;id=overdue"):
            shop.publish(f"$delayed/{level}/$queue/{self.topic}", level, 1)
        self.assertEqual(self.pay("early"), "unknown")
        self.assertEqual(self.replay(MISADDRESSED)["replayed"], 6)
        shop.publish("$delayed/50ms/" + self.topic, "marker", 1)
        self.assertEqual([closer.message().payload for _ in range(3)],
                         [b"1ms;id=late", b"-5;id=overdue", b"marker"])
        self.assertEqual([self.pay(name) for name in ("early", "dated", "late", "overdue")],
                         ["paid", "paid", "fired", "fired"])
        (unnamed,) = self.pending()
        self.assertAlmostEqual(unnamed["delayed_remaining"], 900, delta=60)

    def test_a_replay_fires_nothing_early(self):
        self.closer()
        shop, due = self.connect(version=4), time.time() + 900
        valid = "15min", "900seconds", "0hours15mins"
        readable = "15 min", "900.0", "0.25H", f"{due:.3f}", f"{due * 1000:.0f}"
        unreadable = "NaN", "soon;id=unreadable", "99y", "0;cron=daily"
        for level in valid + readable + unreadable + ("1.5m;id=moved", "15.0m;id=moved"):
            shop.publish(f"$delayed/{level}/{self.topic}", level, 1)
        for prefix in "$queue", "$share/g":
            shop.publish(f"{prefix}/$delayed/15m/{self.topic}", "x", 1)
        self.replay(MISADDRESSED)
        self.assertEqual([round(m["delayed_remaining"] / 100) for m in self.pending()], [9] * 11)
        self.assertCountEqual([m["payload"] for m in self.kept(MISADDRESSED, 4)], unreadable)

    def test_a_replay_does_not_revive_a_cancelled_time_out(self):
        shop = self.connect(version=4)
        right, wrong = "$delayed/15m;id={};once/t", "$delayed/15m;id={};once/$queue/t"
        for name, topics in {"a": (wrong, wrong), "b": (wrong, right), "c": (right, wrong),
                             "d": (wrong, wrong, wrong), "e": (wrong, wrong, right)}.items():
            for topic, payload in zip(topics, ("close", "", "close")):
                shop.publish(topic.format(name), payload, 1)
        self.assertEqual(self.replay(MISADDRESSED)["remaining"], 0)
        self.assertEqual([self.pay(name) for name in "abcde"],
                         ["unknown", "unknown", "cancelled", "paid", "paid"])


class LimitTest(UndeliveredCase):
    options = ("max_delayed_messages 2",)

    def test_time_outs_that_do_not_fit_stay(self):
        shop = self.connect(version=4)
        for name in "abc":
            shop.publish(f"$delayed/15m;id={name}/$queue/t", name, 1)
        self.assertEqual(self.replay(MISADDRESSED)["replayed"], 2)
        self.assertEqual(self.kept(MISADDRESSED, 1)[0]["payload"], "c")
        shop.publish("$delayed/0;id=a/t", "", 1)
        self.assertEqual(self.replay(MISADDRESSED)["replayed"], 1)


class MountedReplayTest(ReplayTest):
    node_count = 1
    options = ("mount_point shop/",)


class TypoTest(UndeliveredCase):
    def test_a_misspelt_condition_is_refused(self):
        shop = self.connect()

        def pay(*names):
            listed = b"".join(b"\x26" + mqtt.text(name) + mqtt.text("1") for name in names)
            return shop.publish("paid", "x", 1, properties=listed).reason

        step(shop, "$delayed/15m;id=1/close")
        for names in (("dedup-id", "delayed_cancel"), ("dedup_id", "delayed_cancel"),
                      ("delayedCancel", "dedupId"), ("dedup-id", "Delayed-Cancel")):
            self.assertEqual(pay(*names), MALFORMED, names)
        for names in (("dedup_id",), ("delayed_cancel",), ("dedup_id", "delayed_cancelled"),
                      ("dedup-id", "delayed_cancel", "delayed-cancel")):
            self.assertLess(pay(*names), 0x80, names)

    def test_a_misspelt_prefix_raises_an_alarm(self):
        shop = self.connect(version=4)
        typos = "$delay/900/close", "$Delayed/900/close", "/15m;id=1;once/close"
        for topic in *typos, "$aws/things/1", "delayed/flights/7", "cars/red;id=1/speed":
            shop.publish(topic, "x", 1)
        self.assertEqual(self.get("/metrics?aggregate=true")["messages.misaddressed"], len(typos))
        self.assertIn(typos[0], self.alarm("messages_dropped"))

    def test_a_refusal_names_the_correct_form(self):
        shop = self.connect()
        self.assertIn("only for subscribing", str(step(shop, "$queue/jobs").body))
        self.assertIn("900 or 15m", str(step(shop, "$delayed/soon/jobs").body))


if __name__ == "__main__":
    unittest.main()
