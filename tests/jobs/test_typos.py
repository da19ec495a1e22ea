"""A typo in a time-out or a payment must not give an order two outcomes, or none."""
import re
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from test_undelivered import MISADDRESSED, UndeliveredCase
from testlib.step_case import MALFORMED, step


class OrderCase(UndeliveredCase):
    def setUp(self):
        super().setUp()
        self.shop = self.connect(version=4)

    def schedule(self, *levels, payload="close"):
        for level in levels:
            self.shop.publish(f"$delayed/{level}/{self.topic}", payload, 1)

    def pay(self, name):
        answer = step(self.connect(), "paid", dedup_id=name, delayed_cancel=name)
        if answer.reason < 0x80:
            return "paid"
        return re.search(rb"(?s)timeout-state..([a-z]+)", answer.body)[1].decode()

    def pending(self):
        return [m for m in self.get("/mqtt/delayed/messages")["data"]
                if m["topic"].endswith(self.topic)]


class ReplayTest(OrderCase):
    node_count = 3

    def assert_replay_leaves(self, count):
        """The list and the pending time-outs stay as they are, and nothing is delivered."""
        closer = self.connect()
        closer.subscribe(self.topic, 1)
        kept, pending = self.kept(MISADDRESSED, count), [m["msgid"] for m in self.pending()]
        answer = self.replay(MISADDRESSED)
        self.assertEqual((answer["replayed"], answer["ambiguous"], answer["remaining"]),
                         (0, count, count))
        self.assertEqual([m["id"] for m in self.kept(MISADDRESSED, count)], [m["id"] for m in kept])
        self.assertEqual([m["msgid"] for m in self.pending()], pending)
        self.schedule("50ms", payload="marker")
        self.assertEqual(closer.message().payload, b"marker")

    def test_a_replay_does_not_close_a_paid_order(self):
        self.schedule("1ms;name=n;once", "1ms;id=n;once/$queue", "0;onec;id=n", "15m;id=n;once")
        self.assertEqual(self.pay("n"), "paid")
        self.assert_replay_leaves(3)

    def test_a_replay_fires_nothing_early(self):
        due = time.time() + 900
        self.schedule("15min", "900seconds", "0hours15mins")
        self.assertEqual([m["delayed_interval"] for m in self.pending()], [900] * 3)
        malformed = ("86400000", "86400000;id=ms;once", "15 min", "900.0", f"{due:.3f}",
                     f"{due * 1000:.0f}", "-5", "NaN", "99y", "0;cron=daily", "15m/$queue")
        self.schedule(*malformed)
        # The list has only the first 256 bytes of a topic.
        prefixes = "$queue", "$share", *("$share/" + "g" * n for n in (1, 244, 248, 300))
        for prefix in prefixes:
            self.shop.publish(f"{prefix}/$delayed/15m/{self.topic}", "close", 1)
        self.assert_replay_leaves(len(malformed) + len(prefixes))

    def test_a_postponement_stays(self):
        self.schedule("15m;id=moved", "PT1H;id=moved", "1.5h;id=moved")
        self.assert_replay_leaves(2)

    def test_a_time_out_that_reuses_an_ended_name_stays(self):
        self.schedule("15m;id=reused")
        self.schedule("0;id=reused", payload="")
        self.schedule("15m;id=reused/$queue")
        self.assert_replay_leaves(1)

    def test_a_cancelled_time_out_is_not_revived(self):
        self.schedule("1ms;id=gone/$queue")
        self.schedule("0;id=gone", payload="")
        self.assert_replay_leaves(1)

    def test_a_cancellation_stays(self):
        self.schedule("15m;id=open")
        self.schedule("0;id=open/$queue", "0;name=open", payload="")
        self.assert_replay_leaves(2)
        self.assertEqual(self.pay("open"), "paid")

    def test_a_job_with_a_key_does_not_run_twice(self):
        wrong = "$dedup/k/$queue/" + self.topic
        for topic in wrong, "$dedup/k/" + self.topic:
            self.shop.publish(topic, "job", 1)
        self.assert_replay_leaves(1)
        self.assertEqual(self.kept(MISADDRESSED, 1)[0]["published_to"], wrong)


class RemedyTest(OrderCase):
    options = ("max_ended_names 100",)

    def test_cancelling_unknown_names_evicts_no_end(self):
        self.schedule("15m;id=p;once", "soon")
        self.assertEqual(self.pay("p"), "paid")
        self.schedule(*(f"0;id=unknown{i}" for i in range(200)), payload="")
        self.schedule("15m;id=p;once")
        self.assertEqual(self.pending(), [])

    def test_the_alarm_and_the_answer_name_the_remedy(self):
        worker = self.member()
        self.schedule(*["soon"] * 120)  # more than one batch of avocetctl
        self.expect_alarm("dead_letters/$misaddressed", "publish those again")
        for selection in ("--all",), ("--topic", self.topic):
            self.shop.publish("$queue/" + self.topic, "job", 1)
            output = ctl(self.node, "dead-letters", "replay", "$misaddressed", *selection).stdout
            self.assertRegex(output, r"^replayed: 1\nambiguous: 120 .*publish them again.*$")
            self.assertEqual(worker.message().payload, b"job")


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

    def test_a_misspelt_condition_is_refused_over_http(self):
        def payment(*names):
            return {"topic": self.topic, "payload": "x",
                    "properties": {"user_properties": dict.fromkeys(names, "1")}}

        misspelt = payment("dedup_id", "delayed_cancel")
        for path, body in ("/publish", misspelt), ("/publish/bulk", [misspelt]):
            self.assertIn("named exactly", str(self.call(400, "POST", path, body).body))
        for name in "dedup_id", "delayed_cancel":
            self.call(202, "POST", "/publish", payment(name))

    def test_a_misspelt_prefix_raises_an_alarm(self):
        shop = self.connect(version=4)
        typos = "$delay/900/close", "$Delayed/900/close", "/15m;id=1;once/close"
        for topic in *typos, "$aws/things/1", "delayed/flights/7", "cars/red;id=1/speed":
            shop.publish(topic, "x", 1)
        self.assertEqual(self.get("/metrics?aggregate=true")["messages.misaddressed"], len(typos))
        self.expect_alarm("messages_dropped", typos[0])

    def test_a_refusal_names_the_correct_form(self):
        shop = self.connect()
        self.assertIn("only for subscribing", str(step(shop, "$queue/jobs").body))
        self.assertIn("900 or 15m", str(step(shop, "$delayed/soon/jobs").body))

    def test_a_refusal_names_the_wrong_part_of_a_delayed_topic(self):
        shop = self.connect()
        for topic, cause in (("$delayed/-5ms/jobs", "invalid delay"),
                             ("$delayed/99999999999/jobs", "10 digits"),
                             ("$delayed/3661d/jobs", "ten years"),
                             ("$delayed/5;id=/jobs", "invalid id"),
                             (f"$delayed/5;id={'x' * 65}/jobs", "1 to 64 bytes"),
                             ("$delayed/5;id=a;evry=5/jobs", "invalid parameter"),
                             ("$delayed/5", "is missing"),
                             ("$delayed/5/$queue/jobs", "must not begin with")):
            self.assertIn(cause, str(step(shop, topic).body))
            answer = self.call(400, "POST", "/publish", {"topic": topic, "payload": "x"})
            self.assertIn(cause, str(answer))


if __name__ == "__main__":
    unittest.main()
