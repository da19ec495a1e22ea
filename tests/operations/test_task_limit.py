"""A running node cannot start another thread, as at TasksMax or a container's limit on pids."""
import contextlib
import os
import pwd
import resource
import shutil
import subprocess
import unittest

import system_modules  # noqa: F401
from ctl import ctl
from harness import Cluster, wait_until
from tier import deep_only
from testlib.incident import consume, declare, get, jobs, submit, volume, wait_logged, wait_whole

CAUSE = "cannot start a thread"


@contextlib.contextmanager
def no_threads(node):
    def limit(count):
        user = pwd.getpwnam("nobody")
        subprocess.run(["prlimit", f"--pid={node.process.pid}", f"--nproc={count}:"],
                       user=user.pw_uid, group=user.pw_gid, check=True)
    limit(1)
    yield
    limit(resource.getrlimit(resource.RLIMIT_NPROC)[0])


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class TaskLimitTest(unittest.TestCase):
    def found(self, count):
        cluster = Cluster(count, options=["user nobody"])  # root is exempt from the limit
        os.chmod(cluster.dir, 0o755)
        return self.enterContext(cluster)

    @deep_only
    def test_a_backup_fails_and_a_sink_waits(self):
        node = self.found(1).nodes[0]
        with no_threads(node):
            ctl(node, "sinks", "set", "s", "type=http", "filter=t",
                f"url=http://{node.host}:{node.http}/status")
            wait_until(lambda: CAUSE in ctl(node, "--json", "sinks", "list").stdout, 20,
                       "the sink shows the cause")
            self.assertIn(CAUSE, ctl(node, "sinks", "test", "s", code=1).stderr)
            ctl(node, "backup", volume(node, "backup"), code=1)
        wait_logged(node, "no longer retrying sink=s")
        ctl(node, "backup", volume(node, "backup"))

    @deep_only
    def test_a_snapshot_waits_for_its_sender_and_its_receiver(self):
        sent = jobs("job", 20)
        cluster = self.found(3)
        leader, empty = cluster.leader(), cluster.followers()[0]
        declare(leader)
        empty.kill()
        shutil.rmtree(volume(empty))
        with contextlib.ExitStack() as receiver:
            with no_threads(leader):
                empty.start()
                wait_logged(leader, CAUSE)
                submit(leader, sent)
                get(empty, "/status")  # it has started
                receiver.enter_context(no_threads(empty))
            wait_logged(empty, CAUSE)
        wait_whole(cluster)
        self.assertEqual(consume(empty), sent)


if __name__ == "__main__":
    unittest.main()
