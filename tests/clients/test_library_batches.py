"""Calls for many items with a slow source, or with a close() right after the call.

A program gets a URL, a topic, the call, a scenario and a count. It prints how many were accepted.
"""
import unittest

import system_modules  # noqa: F401
import tier
from testlib import libraries
from testlib.library_case import PATIENCE_S, LibraryCase

BEYOND_THE_WINDOW = 2500  # items


class Batches:
    def stored(self, scenario, count, call="enqueue"):
        self.group(declared=True)
        with libraries.start(libraries.ROOT / "tests/clients" / self.program,
                             *libraries.urls(self.node), self.topic, call, scenario, count) as run:
            try:
                accepted = int(run.communicate(timeout=PATIENCE_S)[0])
            finally:
                run.kill()
        self.assertEqual(run.returncode, 0)
        return accepted

    def assert_all_stored(self, scenario, count, call="enqueue"):
        self.assertEqual(self.stored(scenario, count, call), count)
        self.wait_for_group(depth=count)

    def test_close_finishes_a_collection_of_jobs(self):
        self.assert_all_stored("close", BEYOND_THE_WINDOW)

    @tier.deep_only
    def test_close_finishes_a_collection_of_time_outs(self):
        self.assert_all_stored("close", BEYOND_THE_WINDOW, "schedule")

    @tier.deep_only
    def test_the_deadline_of_close_ends_a_collection(self):
        self.assertIn(self.stored("deadline", 200), range(1, 150))

    @tier.deep_only
    def test_a_collection_after_close_is_refused(self):
        self.assertEqual(self.stored("late", 10), 0)

    @tier.deep_only
    def test_a_slow_source_of_jobs(self):
        self.assert_all_stored("slow", 130)

    @tier.deep_only
    def test_a_slow_source_of_time_outs(self):
        self.assert_all_stored("slow", 130, "schedule")


class NodeTest(Batches, LibraryCase):
    program = "batches.js"

    @tier.deep_only
    def test_a_generator_that_blocks_for_each_page(self):
        self.assert_all_stored("pages", 1200)


class PythonTest(Batches, LibraryCase):
    program = "batches.py"

    @tier.deep_only
    def test_close_finishes_the_collection_of_another_thread(self):
        self.assert_all_stored("thread", BEYOND_THE_WINDOW)

    @tier.deep_only
    def test_close_in_a_signal_handler_does_not_wait_for_the_interrupted_call(self):
        self.assertEqual(self.stored("signal", 200), 100)

    @tier.deep_only
    def test_close_gives_up_the_collection_of_a_stopped_event_loop(self):
        self.assertLess(self.stored("stopped", BEYOND_THE_WINDOW), BEYOND_THE_WINDOW)


if __name__ == "__main__":
    unittest.main()
