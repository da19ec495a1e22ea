"""Searches for jobs on disk that take long, or of which there are too many."""
import collections
import concurrent.futures
import unittest
import urllib.parse

import system_modules  # noqa: F401
from consumers import publish_all
from harness import Cluster
from tier import deep_only
from testlib.backlog_case import BacklogCase, numbered

GROUP = "$queue/search"


@deep_only
class SearchTest(BacklogCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            Cluster(3, relayed=True, options=["max_queue_head_messages 8"]))

    def test_a_slow_search_continues_and_a_refused_one_changes_nothing(self):
        leader = self.cluster.leader()
        self.set_policy(GROUP, declared=True)
        publish_all(leader.mqtt, "p", "search", numbered(b"job", 100))
        ids = [row["msgid"] for row in self.listed(GROUP)]
        route = "/api/v5/shared_groups/%s/messages/" % urllib.parse.quote(GROUP, safe="")

        # The searches run in turn, and each needs a commit of at least 200 ms.
        self.cluster.network.delay(leader.number, 0.1)
        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            answers = list(pool.map(lambda id: leader.api(route + id, "DELETE"), ids[60:]))
        self.cluster.network.heal()

        by_status = collections.defaultdict(list)
        for id, (status, body) in zip(ids[60:], answers):
            by_status[status].append(id)
            if status == 503:
                self.assertIn("too many searches", body["message"])
            else:
                self.assertEqual(body, {"deleted": int(status == 200), "pending": status == 202})
        self.assertEqual(set(by_status) | {200}, {200, 202, 503})
        self.assertGreaterEqual(len(by_status[200] + by_status[202]), 16)
        self.wait_depth(GROUP, 60 + len(by_status[503]))
        self.assertEqual([row["msgid"] for row in self.listed(GROUP)], ids[:60] + by_status[503])


if __name__ == "__main__":
    unittest.main()
