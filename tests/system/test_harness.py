"""The harness fails a test whose node has ended unexpectedly, or does not stop."""
import os
import resource
import signal
import unittest

from harness import Cluster, wait_until


def end_from_outside(node, number):
    resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))
    os.kill(node.process.pid, number)
    wait_until(lambda: not node.alive(), 60, "the node ends")


class ExitTest(unittest.TestCase):
    def test_a_follower_that_aborts_fails_the_test(self):
        with self.assertRaisesRegex(AssertionError, "ended unexpectedly"), Cluster(3) as cluster:
            end_from_outside(cluster.followers()[0], signal.SIGABRT)

    def test_a_restart_hides_no_exit(self):
        with self.assertRaisesRegex(AssertionError, "(?s)status -9:.*status 0:"), \
                Cluster() as cluster:
            node, = cluster.nodes
            for number in signal.SIGKILL, signal.SIGTERM:
                end_from_outside(node, number)
                node.kill()
                cluster.start()

    def test_a_hung_stop_fails_the_test(self):
        with self.assertRaisesRegex(AssertionError, "node 1 did not stop"), Cluster() as cluster:
            node, = cluster.nodes
            cluster.stop_seconds = 0.2
            node.pause()
            node.resume = lambda: None


if __name__ == "__main__":
    unittest.main()
