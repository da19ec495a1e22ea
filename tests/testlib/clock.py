"""A test clock that lets hours or days pass on running nodes, of this build or of a release.

    cluster = Cluster(3)
    clock = Clock(cluster)      # before the nodes start
    with cluster:
        clock.advance(2 * DAY)

Each step looks to the nodes as if all their hosts had been suspended for that long. They renew
their leases, and may elect another leader. A client stays connected if its keep-alive is 0 or
longer than the step. The machine's clock is never changed.
"""
import ctypes
import functools
import mmap
import pathlib
import re
import subprocess
import time

from harness import AVOCETD, wait_until

MINUTE = 60
HOUR = 60 * MINUTE
DAY = 24 * HOUR
WEEK = 7 * DAY

LIBRARY = pathlib.Path(AVOCETD).resolve().parents[1] / "tests/libshifted_clock.so"
PATIENCE_S = 60
# Workers and alarm checks run once a second. A worker that finds no lease both before and after a
# step takes the whole step for an outage, and disconnects its clients.
TICK_S = 1.2


@functools.cache
def preloaded(program=None):
    """A sanitizer's shared runtime has to come first."""
    assert LIBRARY.exists(), f"{LIBRARY} is missing; build the target shifted_clock"
    linked = subprocess.check_output(["ldd", program or AVOCETD], text=True)
    return ":".join([*re.findall(r"=> (\S*/lib[at]san\S*)", linked), str(LIBRARY)])


class Clock:
    """One clock for all nodes of the clusters. `env` gives it to another process, such as
    avocetctl or a node that is added later."""

    def __init__(self, *clusters):
        self.clusters = clusters
        self.settled = []
        path = pathlib.Path(clusters[0].dir, "shifted-clock")
        path.write_bytes(bytes(8))
        with path.open("r+b") as file:
            self.shift_s = ctypes.c_int64.from_buffer(mmap.mmap(file.fileno(), 0))
        self.env = {"LD_PRELOAD": preloaded(), "SHIFTED_CLOCK": str(path)}
        for node in self.nodes():
            assert not node.alive(), "create the clock before the nodes start"
            node.env.update(self.env)

    def nodes(self):
        return [node for cluster in self.clusters for node in cluster.nodes]

    def processes(self):
        return [node.process for node in self.nodes() if node.alive()]

    def now(self):
        """The nodes' UNIX time."""
        return time.time() + self.shift_s.value

    def jump(self, seconds):
        """Moves the clock and returns at once."""
        assert seconds >= 0
        self.shift_s.value += int(seconds)

    def advance(self, seconds, step=None):
        """Moves the clock, by at most `step` at a time, and waits until the running nodes serve
        again. What has become due follows shortly, so wait for it with wait_until()."""
        if self.settled != self.processes():
            self.settle()
        while seconds > 0:
            part = min(seconds, step or seconds)
            self.jump(part)
            self.settle()
            seconds -= part

    def settle(self):
        """Waits until the running nodes have served for one tick without interruption."""
        running = [node for node in self.nodes() if node.alive()]

        def is_steady():
            end = time.monotonic() + TICK_S
            while all(node.serving() for node in running):
                if time.monotonic() >= end:
                    return True
                time.sleep(TICK_S / 4)
            return False

        if running:
            wait_until(is_steady, PATIENCE_S, "the nodes serve after a step of the clock")
        self.settled = self.processes()
