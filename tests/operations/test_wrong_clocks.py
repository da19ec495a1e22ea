"""The clocks of all nodes are wrong, or are set."""
import struct
import time
import unittest

import system_modules  # noqa: F401
from clock_case import DAY, HOUR, ClockCase, seconds_of, user_properties
import tier
from ctl import ctl


class WrongClocksTest(ClockCase):
    def assert_remaining(self, topic, seconds):
        row = self.pending()[topic]
        self.assertAlmostEqual(row["delayed_remaining"], seconds - 30, delta=33)
        self.assertAlmostEqual(seconds_of(row["expected_at"]) - self.now(), seconds - 30, delta=33)

    def assert_dates_work(self):
        reader = self.connect()
        reader.subscribe("dated/#", 1)
        due = int(self.now()) + 2
        self.publish(f"$delayed/{due + 898}/dated/later", f"$delayed/{due}/dated/soon")
        self.assertEqual(reader.message().topic, "dated/soon")
        self.assertGreater(self.now(), due - 0.1)
        self.assert_remaining("dated/later", 900)

    def fill(self, name):
        ctl(self.node, "streams", "create", name, f"{name}/stream", "retention=1d")
        self.leave_session(name, f"{name}/#")
        self.publish(f"{name}/stream", f"$delayed/900/{name}/delay",
                     f"$delayed/{int(self.now()) + 900}/{name}/date")

    def stored(self, stream):
        return self.get("/stream/", stream)["status"]["messages"]

    def test_a_start_360_days_ahead_destroys_nothing(self):
        self.found(3)
        self.fill("old")
        self.restart(360 * DAY)
        self.assertIn("outage of 360 days",
                      self.wait(lambda: self.alarms().get("clock_jump"), "the alarm"))
        self.assertNotIn("clock_off", self.alarms())
        self.step_clocks(0)
        self.wait(lambda: "clock_jump" not in self.alarms(), "the end of the alarm")
        self.assert_remaining("old/delay", 900)
        self.assert_remaining("old/date", 900)
        self.assertEqual(self.resume("old").message().topic, "old/stream")
        self.assertEqual(self.stored("old"), 1)
        self.assert_dates_work()

    def test_delays_keep_their_length_when_slow_clocks_are_corrected(self):
        self.found(3, -HOUR)
        self.publish(*(f"$delayed/900/t/{n}" for n in range(20)))
        self.step_clocks(0)
        self.restart(0)
        self.assertEqual(len(self.pending()), 20)
        self.assert_remaining("t/0", 900)

    def test_a_correction_during_a_restart_is_no_outage(self):
        self.found(1)
        for wrong_s in (-HOUR, -3000 * DAY):
            self.publish(f"$delayed/900/before{wrong_s}")
            self.restart(wrong_s)
            self.step_clocks(wrong_s)
            self.publish(f"$delayed/900/after{wrong_s}")
            self.restart(0)
            self.step_clocks(0)
            self.assert_remaining(f"before{wrong_s}", 900)
            self.assert_remaining(f"after{wrong_s}", 900)

    def test_a_start_an_hour_ahead_counts_as_an_outage(self):
        self.found(1)
        self.fill("old")
        self.assert_remaining("old/delay", 900)
        self.restart(3600)
        self.wait(lambda: not self.pending(), "the delay ends early")

    def test_an_outage_of_29_days_counts_at_once(self):
        self.found(1)
        self.fill("old")
        self.restart(29 * DAY)
        self.wait(lambda: not self.pending() and "old" not in self.sessions(), "expiry")
        self.assertIn("no outage", ctl(self.node, "cluster", "confirm-time", code=1).stderr)

    def test_a_confirmed_outage_counts_only_for_what_preceded_it(self):
        self.found(1)
        self.fill("old")
        self.restart(31 * DAY)
        self.fill("new")
        self.restart(31 * DAY)
        self.assertIn("30 days ahead", ctl(self.node, "cluster", "status").stderr)
        self.assertEqual(len(self.pending()), 4)
        ctl(self.node, "cluster", "confirm-time")
        self.wait(lambda: len(self.pending()) == 2 and "old" not in self.sessions(), "expiry")
        self.wait(lambda: self.stored("old") == 0, "retention")
        self.assert_remaining("new/delay", 900)
        self.assert_remaining("new/date", 900)
        self.assertEqual(self.resume("new").message().topic, "new/stream")
        self.assertEqual(self.stored("new"), 1)

    def test_a_confirmed_jump_moves_only_dates(self):
        self.found(1)
        self.fill("old")
        self.set_clocks(31 * DAY)
        self.wait(lambda: self.get("/cluster")["clock_jump_s"], "the jump is held")
        self.assertEqual(len(self.pending()), 2)
        ctl(self.node, "cluster", "confirm-time")
        self.wait(lambda: "old/date" not in self.pending(), "the date has come")
        self.assert_remaining("old/delay", 900)

    def test_a_step_back_repeats_no_cron_firing_and_offsets_rise(self):
        self.found(1, HOUR / 2 - time.time() % HOUR)
        ctl(self.node, "streams", "create", "ticks", "tick")
        reader = self.connect()
        reader.subscribe("$stream/ticks", 1)
        self.publish("$delayed/0;id=hourly/tick", delayed_cron="@hourly")
        self.step_clocks(self.wrong_s + HOUR)
        first = user_properties(reader.message())
        due = self.pending()["tick"]["expected_at"]
        self.step_clocks(self.wrong_s - HOUR)
        self.publish("$delayed/0;id=hourly/tick", delayed_cron="@hourly")
        self.assertEqual(self.pending()["tick"]["expected_at"], due)
        self.publish("tick")
        self.assertGreater(int(user_properties(reader.message())["ts"]), int(first["ts"]))
        self.step_clocks(self.wrong_s + HOUR)
        self.assertIsNone(reader.message(0.3))

    def test_the_api_takes_and_shows_dates_after_a_step(self):
        self.found(1, 360 * DAY)
        self.publish("$delayed/900;id=a/a")
        self.step_clocks(0)
        ctl(self.node, "delayed", "move", self.pending()["a"]["msgid"], str(int(self.now()) + 600))
        self.assert_remaining("a", 600)
        self.assertEqual(len(self.get("/mqtt/delayed/messages?due_to=%2B11m")["data"]), 1)
        self.assertEqual(self.get("/mqtt/delayed/messages?due_to=%2B5m")["data"], [])
        self.assertAlmostEqual(seconds_of(self.pending()["a"]["publish_at"]), self.now(), delta=60)
        record, = self.get("/history?delayed_id=a&to=%2B1m")["data"]
        self.assertAlmostEqual(seconds_of(record["ended_at"]), self.now(), delta=60)
        self.step_clocks(300)
        self.assert_remaining("a", 300)

    @tier.deep_only
    def test_the_last_reading_of_a_dead_node_completes_no_majority(self):
        self.found(3)
        self.node = self.cluster.leader()
        for node, wrong_s in zip(self.cluster.followers(), (0, 20 * DAY)):
            clock = self.clock.with_name(f"clock{node.number}")
            clock.write_bytes(struct.pack("=q", wrong_s * 1000))
            node.terminate()
            node.env["WRONG_CLOCK"] = str(clock)
            node.start()
            node.wait_serving()
        self.publish(f"$delayed/{int(self.now()) + DAY}/tomorrow")
        node.kill()
        self.set_clocks(20 * DAY)  # now only the leader's
        self.wait(lambda: any(name.startswith("node_down") for name in self.alarms()), "the alarm")
        self.assertIn("tomorrow", self.pending())


if __name__ == "__main__":
    unittest.main()
