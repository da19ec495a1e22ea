"""At the upgrade, a policy that differs from its line counts as changed over the API."""
import pathlib
import unittest

import system_modules  # noqa: F401
import harness
from testlib import releases, stored_state

OLD, _ = releases.release_below(4)


@unittest.skipUnless(OLD, "no older release is available")
class PoliciesUpgradeTest(unittest.TestCase):
    def test_only_an_equal_policy_follows_its_line(self):
        def lines(**graces):
            return [f"shared_group $queue/{name} grace_s={s}" for name, s in graces.items()]

        def grace_s(name):
            group = node.api("/api/v5/shared_groups/$queue%2F" + name)[1]
            return group.get("policy", {}).get("grace_s")

        def restart(**graces):
            self.assertEqual(node.terminate(60), 0)
            cluster.options = lines(**graces)
            node.write_config(cluster.nodes)
            node.start()
            node.wait_serving(60)

        cluster = harness.Cluster(1, options=lines(equal=1, differs=1))
        node, = cluster.nodes
        node.program = OLD
        self.enterContext(cluster)
        harness.wait_until(lambda: grace_s("differs") == 1, 30, "the policies exist")
        node.program = None
        restart(equal=1, differs=2)
        log = pathlib.Path(node.log)
        harness.wait_until(lambda: "changed through the HTTP" in log.read_text(), 30, "the warning")
        stored_state.control(node, "groups", "pause", "$queue/equal")  # a later commit
        restart(equal=3, differs=3)
        harness.wait_until(lambda: grace_s("equal") == 3, 30, "the line applies")
        self.assertEqual(grace_s("differs"), 1)


if __name__ == "__main__":
    unittest.main()
