"""Both sides of the default durations of queues, time-outs and stored messages."""
import unittest

import system_modules  # noqa: F401
from duration_case import BATCH_S, MARGIN_S, QUEUE, SHARED, DurationCase
from producers import verdict
from testlib.clock import DAY, HOUR, MINUTE, WEEK
from testlib.step_case import RETRY_LATER
from testlib.stored_state import reject_next


class QueueTest(DurationCase):
    def setUp(self):
        self.start()

    def abandon_jobs(self, count=1, subscription=QUEUE, qos=1):
        self.leave(self.join(subscription, qos), subscription)
        for _ in range(count):
            self.assertEqual(self.publish("jobs").reason, 0)
        return self.clock.now()

    def is_leftover(self):
        return "is a leftover" in str(self.cluster.alarms())

    def test_abandoned_queue(self):
        left = self.abandon_jobs(100)
        self.clock.settle()
        self.assert_lasts(5 * MINUTE, lambda: not self.severity("queue_abandoned"), left)
        self.assert_lasts(WEEK, lambda: not self.is_leftover(), left)
        self.advance_to(left + 23 * DAY)
        self.assertEqual(self.publish("jobs").reason, 0)
        self.assertEqual(self.severity("queue_abandoned"), "notice")
        worker = self.join()
        self.assertTrue(all(worker.message() for _ in range(101)))
        self.assertEqual(self.letters(), [])

    def test_queue_that_gets_a_short_wait(self):
        """Its jobs were meant to wait, so they still get a week."""
        self.abandon_jobs()
        self.ctl(f"queues set '{QUEUE}' declared=false linger_s=60")
        changed = self.clock.now()
        self.clock.advance(HOUR)
        self.assert_lasts(6 * DAY, lambda: self.severity("queue_abandoned") == "notice", changed)
        self.assertEqual(self.severity("queue_abandoned"), "warning")
        self.assert_lasts(WEEK, self.unfinished, changed)
        self.assertEqual([row["reason"] for row in self.letters()], ["no_consumer"])

    def test_queue_of_qos0_members(self):
        self.abandon_jobs(qos=0)
        self.assert_lasts(HOUR, lambda: not self.is_leftover())
        self.assertEqual(self.unfinished(), 1)

    def test_abandoned_share_group(self):
        self.abandon_jobs(subscription=SHARED)
        self.assert_lasts(HOUR, lambda: self.unfinished(SHARED))
        self.assertEqual([row["reason"] for row in self.letters(SHARED)], ["no_consumer"])
        self.assert_lasts(14 * DAY - MARGIN_S, lambda: self.rows("dead_letters"), late_s=BATCH_S)

    def test_refusal_after_the_last_member(self):
        self.ctl(f"queues set '{QUEUE}' declared=false max_messages=2")
        self.ctl("queues set '$share/bystander/jobs' declared=true")
        member = self.join()
        self.eventually(lambda: self.publish("jobs").reason == RETRY_LATER, "the queue is full")
        self.leave(member)
        self.assert_lasts(10 * MINUTE, lambda: self.publish("jobs").reason == RETRY_LATER)

    def test_silent_consumer(self):
        member = self.join()
        self.publish("jobs")
        self.assertTrue(member.message(ack=False))
        self.assert_lasts(5 * MINUTE, lambda: not self.severity("consumer_silent"))

    def test_jobs_after_unsubscribe(self):
        member = self.join()
        self.publish("jobs")
        self.assertTrue(member.message(ack=False))
        other = self.join()
        member.unsubscribe(QUEUE)
        self.assert_lasts(5 * MINUTE, lambda: not other.message(0.1))

    def fail_repeatedly(self, policy, attempts, back_off_s):
        """Returns the member, after that many attempts of one job."""
        self.ctl(f"queues set '{QUEUE}' on_reject=retry {policy}")
        member = self.join()
        self.publish("jobs")
        for attempt in range(attempts):
            if attempt > 0:
                self.clock.advance(back_off_s(attempt))
            reject_next(member)
            # A poll of "retrying" can miss the first back-off, which lasts one second.
            self.eventually(lambda: self.cluster.group(QUEUE)["retried"] == attempt + 1,
                            "the job waits")
        return member

    def test_ten_attempts(self):
        member = self.fail_repeatedly("", 9, lambda attempt: 2 ** (attempt - 1))
        self.assert_lasts(256, lambda: self.cluster.group(QUEUE)["retrying"])
        reject_next(member)
        self.eventually(self.letters, "the job is given up")

    def test_attempts_with_a_short_back_off(self):
        """Eighteen back-offs of 30 s fill nine minutes."""
        member = self.fail_repeatedly("retry_min_s=30 retry_max_s=30", 18, lambda _: 30)
        self.clock.advance(30)
        reject_next(member)
        self.eventually(self.letters, "the job is given up")

    def test_alarm_after_an_event(self):
        self.ctl(f"queues set '{QUEUE}' max_messages=1 overflow=drop_newest")
        for _ in range(2):
            self.publish("jobs")
        self.assert_lasts(MINUTE, lambda: self.severity("messages_dropped"))

    def test_longest_back_off(self):
        member = self.fail_repeatedly("retry_min_s=40m", 2, lambda _: 40 * MINUTE)
        self.assert_lasts(HOUR, lambda: not member.message(0.1))

    def test_longest_back_off_of_an_ordered_queue(self):
        member = self.fail_repeatedly("ordered=true", 8, lambda _: MINUTE)
        self.assert_lasts(MINUTE, lambda: not member.message(0.1))

    def test_dead_letters_never_expire(self):
        members = self.join(), self.join(SHARED)
        self.publish("jobs")
        for member in members:
            reject_next(member)
        self.assert_stays(lambda: self.letters() and self.letters(SHARED))


class TimeoutTest(DurationCase):
    def setUp(self):
        self.start()

    def pay(self, username=None):
        return verdict(self.publish("paid", username, dedup_id="payment", delayed_cancel="order"))

    def test_deduplication_key(self):
        self.publish("jobs", dedup_id="key")
        self.assert_lasts(10 * MINUTE,
                          lambda: verdict(self.publish("jobs", dedup_id="key")) == "duplicate")

    def test_ended_name(self):
        self.publish("$delayed/15m;id=order;once/close")
        self.assertEqual(self.pay(), "accepted")
        self.assert_lasts(WEEK, lambda: self.pay() == "duplicate", late_s=MINUTE + MARGIN_S)
        self.assertEqual(self.pay(), "unknown")

    def test_repeat_that_leaves_a_time_out_pending(self):
        for expected in ("accepted", "duplicate"):
            self.clock.advance(HOUR)
            self.publish("$delayed/30d;id=order;once=false/close")
            self.assertEqual(self.pay(), expected)
        self.assert_lasts(DAY, lambda: self.severity("timeout_left_pending") == "notice")

    def test_payment_of_another_owner(self):
        self.publish("$delayed/1d;id=order;once/close", "shop")
        self.assertEqual(self.pay("payments"), "unknown")
        self.assert_lasts(HOUR, lambda: self.severity("timeout_owner_mismatch"))

    def test_message_without_a_subscriber_never_expires(self):
        self.publish("$delayed/1/close")
        self.assert_stays(lambda: self.rows("mqtt/delayed/unmatched"))

    def test_misaddressed_message(self):
        self.publish(QUEUE, version=4)
        self.assert_lasts(WEEK, lambda: self.rows("mqtt/misaddressed"), late_s=BATCH_S)

    def test_history(self):
        self.publish("$delayed/30d;id=order/close")
        self.assert_lasts(WEEK, lambda: self.rows("history?delayed_id=order"), late_s=BATCH_S)

    def test_outage_that_needs_confirmation(self):
        for outage_s, is_held in ((30 * DAY - HOUR, False), (30 * DAY + HOUR, True)):
            self.publish("$delayed/1d;id=order/close")
            self.cluster.stop()
            self.clock.jump(outage_s)
            self.cluster.start()
            self.eventually(lambda held=is_held: held == bool(self.severity("clock_jump"))
                            == bool(self.rows("mqtt/delayed/messages")), f"held: {is_held}")


class StorageTest(DurationCase):
    def setUp(self):
        self.start()

    def test_stream(self):
        self.ctl("streams create events events")
        self.publish("events")
        self.assert_lasts(WEEK, lambda: self.rows("stream/events/messages"), late_s=BATCH_S)

    def test_session_and_retained_message_never_expire(self):
        with self.cluster.connection("device", version=4, clean=False) as device:
            device.subscribe("state", 1)
        self.publish("state", retain=True)
        self.clock.advance(400 * DAY)
        self.assertTrue(self.connect("device", version=4, clean=False).message())
        self.assertTrue(self.join("state").message().retain)


if __name__ == "__main__":
    unittest.main()
