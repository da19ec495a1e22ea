"""clients/java: its linter, and the scenarios that the other libraries pass in tests/clients."""
import unittest

import system_modules  # noqa: F401
import tier
from clients.test_library_answers import Answers
from clients.test_library_application import Application
from clients.test_library_calls import Calls
from clients.test_library_features import Features
from clients.test_library_interruptions import Interruptions
from clients.test_library_lifecycle import Lifecycle
from clients.test_library_many import Many
from clients.test_library_replies import Replies
from clients.test_library_results import Basics, Results
from clients.test_library_workers import WAIT, Workers
from testlib import jvm
from testlib.library_case import JAVA, JAVA_FUTURES, LibraryCase


class LinterTest(unittest.TestCase):
    def test_checkstyle(self):
        self.assertIn("You have 0 Checkstyle violations",
                      jvm.maven(jvm.LIBRARY / "pom.xml", "checkstyle:check"))


class CallsTest(Calls, LibraryCase):
    library = JAVA

    def test_a_warning_that_blocks_in_the_log_does_not_stop_other_calls(self):
        client, name = self.connect(), self.topic
        client.call("schedule", name, self.topic, 1, delay="1h")
        client.call("cancel", name, self.topic)
        client.call("block_log")
        warned = client.send("schedule", name, self.topic, 1, delay="1h")
        client.expect(logging=True)
        self.assertEqual(client.call("cancel", name, self.topic), "cancelled")
        client.call("release")
        client.expect(id=warned, value="duplicate")


@tier.deep_only
class FuturesTest(Calls, LibraryCase):
    library = JAVA_FUTURES

    def test_blocking_stages_share_64_threads(self):
        self.group(declared=True)
        self.assertLessEqual(self.connect().call("blocking_stages", self.topic, 5000), 64)
        self.assertEqual(self.group()["depth"], 15000)


@tier.deep_only
class LifecycleTest(Lifecycle, LibraryCase):
    library = JAVA


@tier.deep_only
class InterruptionsTest(Interruptions, LibraryCase):
    library = JAVA


@tier.deep_only
class RepliesTest(Replies, LibraryCase):
    library = JAVA


class AnswersTest(Answers, LibraryCase):
    library = JAVA

    def test_a_missing_number_is_not_read_as_zero(self):
        self.client.call("work", self.topic)
        self.ask([["keep_result", {"amount_cents": 1999}]])
        self.assert_error(self.client.answer("read_amount", self.result), "AvocetError",
                          "lacks [amountCents]")
        self.ask([["keep_result", {"amountCents": 1999, "unknown": 1}]])
        self.assertEqual(self.client.call("read_amount", self.result), {"amountCents": 1999})

    @tier.deep_only
    def test_8000_calls_succeed_50_ms_from_the_node(self):
        client = self.connect(self.proxy(delay_s=0.025))
        topics = [f"{self.result}/{number}" for number in range(8000)]
        self.assertEqual(client.call("results", topics), [None] * 8000)


class BasicResultsTest(Basics, LibraryCase):
    library = JAVA_FUTURES

    def test_a_call_that_is_given_up_leaves_no_subscription(self):
        self.start()
        call = self.client.send("abandon_result", self.result)
        self.wait_for_readers(3)
        self.client.call("release")
        self.assertIn("interrupted", str(self.client.expect(id=call)))
        self.wait_for_readers(0)
        self.assertIsNone(self.read())


@tier.deep_only
class ResultsTest(Results, LibraryCase):
    library = JAVA


class WorkersTest(Workers, LibraryCase):
    library = JAVA

    def test_a_shutdown_hook_does_not_wait_for_the_handler_that_exits(self):
        self.group(max_deliveries=1)
        client = self.worker(concurrency=2)
        self.enqueue(client, [WAIT])
        self.enqueue(client, [["exit"]])
        self.wait_for_group(dead_letters_stored=1, unfinished=1)
        self.assertEqual(self.errors(), ["AvocetError: the handler called System.exit()"])
        self.assertIn("the handler called System.exit()", client.errors())  # during the shutdown
        client.send("release")
        self.assertEqual(client.process.wait(60), 3)
        self.wait_for_group(dead_letters_stored=1, unfinished=0)


@tier.deep_only
class ApplicationTest(Application, LibraryCase):
    library = JAVA

    def test_the_exit_counts_the_records_of_a_blocked_log(self):
        client = self.connect()
        client.call("log", "block")
        for _ in range(3):
            client.call("enqueue_many", self.topic, 1)
        client.send("exit")
        self.assertEqual(client.process.wait(60), 3)
        self.assertEqual(client.errors().count("3 log records were not written"), 1)

    def test_close_in_a_shutdown_hook_counts_the_records_of_a_blocked_log(self):
        client = self.worker(["block"], stop_timeout="1s")
        self.enqueue(client, [["wait"]])
        client.expect(began=self.topic)
        client.send("exit")
        self.assertEqual(client.process.wait(60), 3)
        self.assertEqual(client.errors().count("1 log records were not written"), 1)


@tier.deep_only
class ManyTest(Many, LibraryCase):
    library = JAVA


@tier.deep_only
class FuturesManyTest(Many, LibraryCase):
    library = JAVA_FUTURES


class FeaturesTest(Features, LibraryCase):
    library = JAVA_FUTURES
    typed = {"at": "1970-01-01T00:00:00Z", "note": "gift", "none": None}


if __name__ == "__main__":
    unittest.main()
