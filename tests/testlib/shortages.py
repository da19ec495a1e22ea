"""Makes real nodes short of disk space or memory, and waits until they refuse messages."""
import contextlib
import os
import pathlib
import re
import shutil
import signal

from harness import wait_until
from test_disk_bounds import LARGE, MIB, gauge, publish_each, publisher, take_space
from test_storage import data

PATIENCE_S = 60


def await_refusals(nodes):
    for node in nodes:
        client = publisher(node)
        wait_until(lambda c=client: publish_each(c, ["probe"], b"1", True), PATIENCE_S,
                   f"node {node.number} refuses messages")


def take_all_but(node, free_bytes):
    excess = shutil.disk_usage(data(node)).free - free_bytes
    # The node may take some of it first.
    with open(data(node, "balloon"), "ab") as balloon, contextlib.suppress(OSError):
        if excess > 0:
            os.posix_fallocate(balloon.fileno(), balloon.tell(), excess)


def fill_disks(nodes):
    """Another program takes nearly all free space, and then the blocks of the ballast file."""
    def has_ballast(node):
        return os.path.exists(data(node, "ballast"))

    def is_full(node):
        return gauge(node, "disk_available_bytes") < gauge(node, "disk_reserve_bytes")

    def fill():
        is_done = all(is_full(node) and not has_ballast(node) for node in nodes)
        for node in nodes:
            take_all_but(node, 8 * MIB)
            pathlib.Path(data(node, "ballast")).unlink(missing_ok=True)
            take_all_but(node, 8 * MIB)
        return is_done

    for node in nodes:
        wait_until(lambda n=node: has_ballast(n), PATIENCE_S, "space is set aside")
    wait_until(fill, PATIENCE_S, "only the reserve is left")
    await_refusals(nodes)


def leave_of_reserve(nodes, part):
    """For nodes with less than 1 MiB of data, which have set little space aside."""
    for node in nodes:
        excess = gauge(node, "disk_available_bytes") - part * gauge(node, "disk_reserve_bytes")
        take_space(node, int(excess / MIB))
    await_refusals(nodes)


def set_memory_limit(nodes, limit):
    for node in nodes:
        config = pathlib.Path(node.config)
        rest = re.sub(r"(?m)^memory_limit .*\n", "", config.read_text(encoding="utf-8"))
        config.write_text(f"memory_limit {limit}\n" + rest, encoding="utf-8")
    for node in nodes:
        node.process.send_signal(signal.SIGHUP)


def exhaust_memory(nodes):
    """Retained messages alone reach the new limit, so the shortage lasts."""
    assert publish_each(publisher(nodes[0]), [f"filler/{n}" for n in range(500)], LARGE, True) == 0
    set_memory_limit(nodes, "48MiB")
    await_refusals(nodes)
