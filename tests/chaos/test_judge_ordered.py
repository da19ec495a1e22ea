"""The checker of ordered groups, with made-up histories. Jobs 5 and 10 have the same key."""
import collections
import types
import unittest

from judge_delivery import Delivery
from judge_ordered import Ordered


def violations(events, accepted=(5, 10)):
    """An event is r (received) or j (acknowledged), and the job's number."""
    found = []
    run = types.SimpleNamespace(seen=collections.Counter(), counts=collections.Counter(),
                                drained=True, wrong=lambda name, _: found.append(name))
    run.delivery = Delivery(run)
    run.delivery.of("w16-p1")[0].acked.extend(1 if n in accepted else -1 for n in range(1, 11))
    checker = Ordered(run)
    for event in events.split():
        job = "w16-p1:" + event[1:]
        if event[0] == "r":
            checker.on_r(0, ["w16g1/0", "1", job])
        else:
            checker.on_j(0, ["w16g1/0", job])
    checker.end()
    return found


class OrderedTest(unittest.TestCase):
    def test_retries_and_stale_copies_are_in_order(self):
        self.assertEqual(violations("r5 r5 j5 r10 j10 r5 j5"), [])

    def test_other_keys_and_refused_jobs_hold_up_nothing(self):
        self.assertEqual(violations("r1 r10 j10 j1", accepted=(1, 10)), [])

    def test_a_job_overtakes_another(self):
        self.assertEqual(violations("r10 j10 r5 j5"), ["I21"])

    def test_a_job_passes_a_retry(self):
        self.assertEqual(violations("r5 r10 r5 j5 j10"), ["I21"])

    def test_a_job_is_lost(self):
        self.assertEqual(violations("r5 j5"), ["I16"])


if __name__ == "__main__":
    unittest.main()
