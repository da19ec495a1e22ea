"""Slow syncs and distant nodes on one machine, for any broker.

Both use the tools of the fault campaign, which are looked for beside mqttload."""
import contextlib
import ctypes
import os
import struct
import sys
import tempfile

import system_modules  # noqa: F401
import brokers
from testlib import links
from testlib.links import command

ROUND_TRIP_MS = 2
SYNC_MS = 2
CLONE_NEWNET = 0x40000000
UNLIMITED_BYTES_PER_S = 2**32 - 1


def tool(name):
    path = os.path.join(os.path.dirname(os.path.abspath(brokers.MQTTLOAD)), name)
    if not os.path.exists(path):
        sys.exit("%s is missing: build the preset dev" % path)
    return path


class Disk:
    """Lengthens each sync of the processes that have `env` in their environment."""

    def __init__(self, file):
        self.file = file
        self.env = {"LD_PRELOAD": tool("libfaulty_disk.so"), "FAULTY_DISK": file.name,
                    "FAULTY_DISK_DSYNC": "1"}

    def set_sync_ms(self, sync_ms):
        """In place, because the processes have the file mapped."""
        os.pwrite(self.file.fileno(), struct.pack("=iii", 0, sync_ms, 0), 0)


@contextlib.contextmanager
def slow_disk(sync_ms=0):
    with tempfile.NamedTemporaryFile(prefix="avocet-bench-") as file:
        disk = Disk(file)
        disk.set_sync_ms(sync_ms)
        yield disk


@contextlib.contextmanager
def private_network():
    """Moves this thread, and the processes that it starts, into a new network namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as previous:
        if libc.unshare(CLONE_NEWNET) != 0:
            sys.exit("cannot create a network namespace (%s): run this as root"
                     % os.strerror(ctypes.get_errno()))
        try:
            command("ip", "link", "set", "lo", "up")
            yield
        finally:
            if libc.setns(previous.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "cannot leave the network namespace")


class Zones:
    """Nodes start with `env` in their environment, and are close until `separate` is called."""

    def __init__(self, disk, line):
        self.disk, self.line, self.env = disk, line, disk.env

    def separate(self, nodes, round_trip_ms=ROUND_TRIP_MS, sync_ms=SYNC_MS):
        """Delays every packet to or from a node's `peer` port, also on open connections."""
        self.disk.set_sync_ms(sync_ms)
        self.line.shape(round_trip_ms, UNLIMITED_BYTES_PER_S)
        for node in nodes:
            for end in ("sport", "dport"):
                command("ip", "rule", "add", "priority", "1", "iif", "lo", "ipproto", "tcp",
                        end, str(node.peer), "table", "9")


@contextlib.contextmanager
def zones():
    """All servers and clients must start inside the block. They use loopback addresses."""
    with (private_network(), slow_disk() as disk,
          tempfile.NamedTemporaryFile(prefix="avocet-bench-") as file):
        line = links.Links(tool("delay_line"), file.name, 0)
        with line.process:
            try:
                command("ip", "link", "set", links.DEVICE, "up", "txqueuelen", "10000")
                command("sysctl", "-q", *("net.ipv4.conf.%s.%s" % (device, setting)
                                          for device in ("all", links.DEVICE) for setting in
                                          ("route_localnet=1", "accept_local=1", "rp_filter=0")))
                # The rules of `separate` must come before the one for local addresses.
                command("ip", "rule", "add", "priority", "2", "table", "local")
                command("ip", "rule", "del", "priority", "0")
                command("ip", "route", "add", "default", "dev", links.DEVICE, "src", "127.0.0.1",
                        "table", "9", "congctl", "cubic")
                # Linux's default, whatever the host uses. BBR keeps an old round trip for 10 s.
                command("ip", "route", "replace", "local", "127.0.0.1", "dev", "lo",
                        "table", "local", "congctl", "cubic")
                yield Zones(disk, line)
            finally:
                line.process.kill()
