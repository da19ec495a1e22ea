#!/usr/bin/env python3
"""One node that remembers very many ended names: memory, restart, late payments, and a join.

    tests/bench/ended_names.py --names 800000 40000000

Each name is scheduled and then paid. The node has the memory_limit of a machine with 4 GiB.
Memory is the growth of the node's anonymous pages after the first 300,000 names, which fill its
buffers. After the restart, it is all that the node has beyond an empty one.

For the late payments, the state is dropped from the page cache, and each read of it takes 10 ms.
A bystander meanwhile publishes durable messages, one at a time. This needs root and fusepy.
"""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import random
import socket
import subprocess
import sys
import time

import system_modules  # noqa: F401
import backlog
import brokers
import keyload
import usage
from brokers import harness, mqtt
from keyload import KEY
from testlib import page
from testlib.step_case import pairs

CHUNK = 100_000  # time-outs that are set before they are paid
WARM_UP = 300_000
READ_MS = 10
RATE = 100  # of the late payments and of the bystander, per second
LATE_S = 20
SETTLE_S = 25  # for a checkpoint, and for the allocator to return freed pages
PATIENCE_S = 600
NOT_PENDING = 0x83
COLUMNS = {"memory": "Memory: bytes a name", "restarted": "after a restart",
           "disk": "Disk: bytes a name", "restart_s": "Restart: s", "cold_s": "with a cold cache",
           "median_ms": "Bystander: median ms", "longest_ms": "longest", "join_s": "Join: s"}


def anonymous_bytes(node):
    time.sleep(SETTLE_S)
    return node.rss_kb("RssAnon") * 1024


def remembered(node):
    return next(row["ended_names"] for row in node.call("/nodes") if "ended_names" in row)


@contextlib.contextmanager
def discarding(node, topic):
    """Without a subscriber, each payment would be kept as a dead letter."""
    def read():
        while client.sock.recv(1 << 18):
            pass

    client = node.client("worker")
    client.subscribe(topic, 0)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(read)
        try:
            yield
        finally:
            client.sock.shutdown(socket.SHUT_RDWR)


def end_names(nodes, keys):
    timeout = keyload.publish(f"$delayed/86400;id=order-{KEY};once/orders/close", b"x")
    payment = keyload.publish("orders/paid", b"x", properties={"dedup-id": f"payment-{KEY}",
                                                               "delayed-cancel": f"order-{KEY}"})
    for at in range(0, len(keys), CHUNK):
        for packet in timeout, payment:
            keyload.over_mqtt(nodes, packet, keys[at:at + CHUNK])


def seconds_to_start(node):
    began = time.monotonic()
    node.start()
    node.wait_serving(PATIENCE_S)
    return time.monotonic() - began


def state_of(node):
    return pathlib.Path(node.dir, "data", "state")


def evict(node):
    with open(state_of(node) / "data.mdb", "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def slow_disk(node):
    """Restarts the node with its state on a file system whose reads then become slow."""
    state, real, flag = state_of(node), pathlib.Path(node.dir, "real"), pathlib.Path(node.dir, "on")
    node.terminate(PATIENCE_S)
    state.rename(real)
    state.mkdir()
    server = subprocess.Popen([sys.executable, pathlib.Path(__file__).with_name("slow_reads.py"),
                               real, state, flag, str(READ_MS)])
    try:
        harness.wait_until(state.is_mount, 30, "the file system is mounted")
        seconds_to_start(node)
        node.wait_for_checkpoint()
        usage.evict_state(node.process.pid)
        flag.touch()
        yield
    finally:
        flag.unlink(missing_ok=True)
        node.terminate(PATIENCE_S)
        subprocess.run(["umount", state])
        server.wait(30)
        state.rmdir()
        real.rename(state)
    seconds_to_start(node)


def paced(count, action):
    """Returns the actions' durations in milliseconds, sorted."""
    began, times = time.monotonic(), []
    for n in range(count):
        time.sleep(max(0.0, began + n / RATE - time.monotonic()))
        before = time.monotonic()
        action(n)
        times.append((time.monotonic() - before) * 1000)
    return sorted(times)


def bystander_beside_late_payments(node, names):
    late = random.Random(1).sample(range(names), RATE * LATE_S)
    with slow_disk(node), concurrent.futures.ThreadPoolExecutor(1) as pool:
        shop, bystander = node.client("shop"), node.client("bystander")

        def pay(n):
            shop.publish("orders/paid", "x", 1, wait=False, properties=pairs(
                dedup_id=f"again-{n}", delayed_cancel=f"order-{late[n]:08}"))

        paying = pool.submit(paced, len(late), pay)
        times = paced(len(late), lambda n: bystander.publish("devices/1", "x", 1, retain=True))
        paying.result()
        for _ in late:
            answer = shop.expect(mqtt.PUBACK)
            assert answer.reason == NOT_PENDING and b"settled" in answer.body, answer
    return times


def seconds_to_join(nodes):
    old, = nodes.nodes
    old.terminate(PATIENCE_S)
    nodes.clustered = True
    old.write_config([old])
    seconds_to_start(old)
    new = nodes.add_blank()
    new.program = old.program
    seconds = backlog.add_node(nodes, new)
    assert remembered(new) == remembered(old)
    return seconds


def measure(names):
    # No other record of the orders stays, so that the names are all that grows.
    options = ["memory_limit 3GiB", "delayed_history false", "duplicate_window 1",
               f"max_ended_names {names}"]
    with keyload.cluster(1, options=options) as nodes:
        node, = nodes.nodes
        empty = anonymous_bytes(node)
        with discarding(node, "orders/paid"):
            end_names(nodes, range(WARM_UP))
            warm = anonymous_bytes(node)
            end_names(nodes, range(WARM_UP, names))
        assert remembered(node) == names
        found = {"memory": (anonymous_bytes(node) - warm) / (names - WARM_UP)}
        node.terminate(PATIENCE_S)
        found["restart_s"] = seconds_to_start(node)
        found["restarted"] = (anonymous_bytes(node) - empty) / names
        found["disk"] = (state_of(node) / "data.mdb").stat().st_size / names
        node.terminate(PATIENCE_S)
        evict(node)
        found["cold_s"] = seconds_to_start(node)
        times = bystander_beside_late_payments(node, names)
        return found | {"median_ms": times[len(times) // 2], "longest_ms": times[-1],
                        "join_s": seconds_to_join(nodes)}


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--names", type=int, nargs="+", default=[800_000])
    options = parser.parse_args()
    print(page.line(["Names", *COLUMNS.values()]), flush=True)
    for names in options.names:
        found = measure(names)
        print(page.line([str(names), *(brokers.text(found[key]) for key in COLUMNS)]), flush=True)


if __name__ == "__main__":
    main()
