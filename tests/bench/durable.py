"""Messages to persistent subscribers, on clusters of one and of three."""
import os
import statistics
import tempfile
import time

import brokers
import loads

HEAD = ["durable QoS 1, 128 B", "msg/s", "p50 ms", "p99 ms"]


def disk(seconds):
    """What the disk itself takes to keep 16 KiB: a commit does so twice."""
    took = []
    with tempfile.NamedTemporaryFile(prefix="avocet-bench-") as f:
        block = b"x" * 16384
        for i in range(256):
            os.pwrite(f.fileno(), block, i * len(block))
        os.fsync(f.fileno())
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            os.pwrite(f.fileno(), block, len(took) % 256 * len(block))
            began = time.monotonic()
            os.fdatasync(f.fileno())
            took.append(1000 * (time.monotonic() - began))
    q = statistics.quantiles(took, n=100)
    return len(took) / seconds, q[49], q[98]


def pairs(nodes, row, seconds):
    publishers = nodes if row.publishers is None else [
        nodes[row.publishers - 1]]
    r = brokers.load(
        loads.DURABLE + row.arguments +
        ["--pub-brokers", brokers.addresses(publishers), "--sub-brokers",
         brokers.addresses(nodes)], nodes, core="", seconds=seconds)
    latency = r["latency_us"]
    return r["delivered_per_s"], latency["p50"] / 1000, latency["p99"] / 1000


def cells(title, rounds):
    rate, p50, p99 = zip(*rounds)
    return [title, "%.0f" % statistics.median(rate), brokers.spread(p50),
            brokers.spread(p99)]


def rows(a):
    title = "the disk alone: fdatasync of 16 KiB"
    if a.only in title:
        yield cells(title, [disk(a.seconds) for _ in range(a.rounds)])
    for count in (1, 3):
        chosen = {"%d node%s: %s" % (count, "s" * (count > 1), row.title): row
                  for row in loads.DURABLES if row.nodes == count}
        chosen = {t: row for t, row in chosen.items() if a.only in t}
        if not chosen:
            continue
        with brokers.cluster(count) as nodes:
            for title, row in chosen.items():
                yield cells(title, [pairs(nodes, row, a.seconds)
                                    for _ in range(a.rounds)])
