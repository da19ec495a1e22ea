"""The libraries wait for the end of a rolling upgrade. To 0.3.0, $job/retry is a plain message."""
import unittest

import system_modules  # noqa: F401
import tier
from testlib import libraries, releases
from testlib.library_case import NODE, PYTHON, LibraryCase, harness, wait_until
from testlib.releases import upgrade

OLD = releases.released_daemon("0.3.0")


@tier.deep_only
@unittest.skipUnless(OLD, "the previous release is not in the git history")
class UpgradeTest(LibraryCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.Cluster(3)
        cls.node = cls.cluster.nodes[0]
        cls.node.program = OLD
        cls.enterClassContext(cls.cluster)

    def test_no_node_is_used_before_the_last_one_is_upgraded(self):
        wait_until(lambda: releases.level(self.node) == 3, "the old level")
        waiting = []
        for self.library in (NODE, PYTHON):
            for node in self.cluster.nodes[:2]:
                client = self.driver()
                call = client.send("connect", libraries.urls(node), timeout="60s")
                waiting.append((client, call))
        for client, call in waiting:
            wait_until(lambda c=client: c.events or "feature level 4" in c.errors(), "the reason")
            self.assertFalse(client.seen(id=call))

        upgrade(self.node)
        for client, call in waiting:
            self.assertNotIn("error", client.expect(id=call))
            client.call("work", self.topic)


if __name__ == "__main__":
    unittest.main()
