"""Generated loads, and programs that a release has broken, are checked by counts. See README.md."""
import functools
import unittest

import system_modules  # noqa: F401
import tier
from testlib import releases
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
        cls.verdicts = judge_all([case.load for case in CASES.values()]
                                 + [CASES["upload"].load] * UPLOADS)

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


@tier.deep_only
class FaultyReleaseTest(unittest.TestCase):
    """Release 0.8.0 shows that the generator and the checker can find these faults."""

    def assert_found(self, name, loads):
        program = releases.released_daemon("0.8.0")
        with self.subTest(name):
            verdicts = (runner.judge_batch(program, [load])[0] for load in loads)
            found = next((verdict for verdict in verdicts
                          if any(rule == CASES[name].rule for rule, _ in verdict.findings)), None)
            self.assertIsNotNone(found, f"no load breaks the rule {CASES[name].rule}")
            print(f"like {name}:", runner.report(found, program))

    def test_it_fails_each_program(self):
        for name, case in CASES.items():
            self.assert_found(name, [case.load] * UPLOADS)

    def test_it_fails_a_load_like_each_program_among_the_first_1000_seeds(self):
        loads = [load for load in map(generator.generate, range(1, 1001))
                 if load.setting.counts_commits]
        for name, case in CASES.items():
            similar = list(filter(case.resembles, loads))[:12]
            self.assert_found(name, similar * (UPLOADS if name == "upload" else 1))


if __name__ == "__main__":
    unittest.main()
