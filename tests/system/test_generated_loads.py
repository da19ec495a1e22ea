"""Generated loads, and programs that a release has broken, are checked by counts. See README.md."""
import functools
import unittest

import system_modules  # noqa: F401
import tier
from testlib.loads import generator, runner
from testlib.loads.cases import CASES

PROCESSES = 3
UPLOADS = 10  # a fault cuts only some of them short
SEEDS = 600 if tier.DEEP else 40


def judge_all(loads, program=None):
    return list(runner.side_by_side(functools.partial(runner.judge_batch, program), loads,
                                    PROCESSES))


def reports(verdicts):
    return "\n".join(runner.report(verdict) for verdict in verdicts if verdict.findings)


class ProgramTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.verdicts = judge_all([*CASES.values()] + [CASES["upload"]] * UPLOADS)

    def assert_passes(self, name):
        verdicts = [verdict for verdict in self.verdicts if verdict.load.name == name]
        self.assertTrue(verdicts)
        if text := reports(verdicts):
            self.fail(text)

    def test_a_slow_subscriber_paces_an_import_with_retained_progress(self):
        self.assert_passes("import")

    def test_a_slow_subscriber_on_another_node_does_the_same(self):
        self.assert_passes("remote-import")

    def test_an_upload_is_complete_although_its_socket_closes_at_once(self):
        self.assert_passes("upload")

    def test_a_request_does_not_wait_for_later_subscriptions(self):
        self.assert_passes("requests")

    def test_readings_for_a_group_keep_up_with_retained_states(self):
        self.assert_passes("gateway")

    def test_a_consumer_with_a_result_and_an_event_needs_no_commit_for_each_job(self):
        self.assert_passes("consumer")

    def test_subscriptions_between_messages_with_an_alias_share_commits(self):
        self.assert_passes("alias-pairs")

    def test_subscriptions_between_messages_to_dollar_topics_share_commits(self):
        self.assert_passes("aws-pairs")

    def test_subscriptions_between_time_outs_share_commits(self):
        self.assert_passes("time-outs")

    def test_readings_on_many_topics_do_not_stop_for_stored_orders(self):
        self.assert_passes("many-topics")


class GeneratedTest(unittest.TestCase):
    def test_generated_loads(self):
        if text := reports(judge_all([generator.generate(tier.SEED + n) for n in range(SEEDS)])):
            self.fail(text)


if __name__ == "__main__":
    unittest.main()
