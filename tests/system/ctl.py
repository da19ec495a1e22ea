"""Runs avocetctl against a node of the test harness."""
import os
import subprocess

from harness import AVOCETD, PASSWORD

AVOCETCTL = os.path.join(os.path.dirname(AVOCETD), "avocetctl")


def ctl(node, *words, code=0, stdin="", env=None, stderr=subprocess.PIPE):
    """Asserts the exit status and returns the finished process. `node` may be
    None for a command that must not contact one."""
    url = "http://%s:%d" % (node.host, node.http) if node else "invalid"
    done = subprocess.run(
        [AVOCETCTL, *words], input=stdin, stdout=subprocess.PIPE, stderr=stderr,
        encoding="utf-8", timeout=120,
        env={"AVOCET_URL": url, "AVOCET_ADMIN_PASSWORD": PASSWORD, **(env or {})})
    assert done.returncode == code, done
    return done
