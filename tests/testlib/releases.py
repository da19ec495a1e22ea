"""The released versions, and a rolling upgrade from one of them to this build."""
import collections
import pathlib
import subprocess

from harness import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
Release = collections.namedtuple("Release", "commit level")
RELEASES = {"0.1.0": Release("24891ca", 1), "0.2.0": Release("2c24de0", 2),
            "0.3.0": Release("8807237", 3), "0.4.0": Release("a56e704", 4),
            "0.5.0": Release("8a4e17e", 5), "0.6.0": Release("992fe88", 6),
            "0.7.0": Release("a619ac2", 7), "0.8.0": Release("a3e06bf", 8),
            "0.9.0": Release("530b9dd", 9)}
PREVIOUS_RELEASE = "0.9.0"
OLD_LEVEL, NEW_LEVEL = RELEASES[PREVIOUS_RELEASE].level, 10
PATIENCE_S = 60


def released_daemon(release=PREVIOUS_RELEASE):
    """The path of that release's avocetd, or "" if the git history lacks it."""
    return subprocess.run([ROOT / "tests/deploy/released.sh", release], check=True, text=True,
                          stdout=subprocess.PIPE).stdout.strip()


def level(node):
    status, cluster = node.api("/api/v5/cluster")
    return cluster["level"] if status == 200 else None


def wait_for_level(nodes, wanted):
    for node in nodes:
        wait_until(lambda n=node: level(n) == wanted, PATIENCE_S, f"feature level {wanted}")


def upgrade(*nodes):
    """Restarts each node with this build, and waits until it serves before it stops the next."""
    for node in nodes:
        assert node.terminate(PATIENCE_S) == 0, node.tail()
        node.program = None
        node.start()
        node.wait_serving(PATIENCE_S)
