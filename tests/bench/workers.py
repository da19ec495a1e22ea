"""How a node scales with its workers. Instructions and locked writes are counted
under callgrind for any number of them; time is measured for 1 and 2."""
import concurrent.futures
import functools
import os
import re
import statistics
import subprocess

import brokers
import instructions
import loads

HEAD = ["workers", "instructions/msg", "locked writes/msg to the message itself",
        "to anything else", "µs/msg"]
WORKERS = (1, 2, 8, 16)

# `lock` in front, or an exchange with memory, which is locked without it.
LOCKED = re.compile(r"^ *([0-9a-f]+):\t(?:lock |xchg .*\()", re.M)


@functools.cache
def locked_in(program):
    """Addresses of the instructions that take a cache line for themselves."""
    if not program.startswith("/") or "libcrypto" in program:
        return set()
    out = subprocess.run(["objdump", "-d", "--no-show-raw-insn", program],
                         capture_output=True, text=True)
    return {int(address, 16) for address in LOCKED.findall(out.stdout)}


def locked(path):
    """Instructions, and of the locked ones those on a message's own counter and
    those on what several threads may share."""
    found = {"all": 0, "own": 0, "shared": 0}
    for place, address, count, callee in instructions.costs(path):
        if callee is None:
            found["all"] += count
            if address in locked_in(place.program):
                own = place.function.startswith("message_")
                found["own" if own else "shared"] += count
    return found


def counted(load, messages, workers):
    with instructions.Counted(workers=workers) as node:
        return node.each(load.arguments + ["-n"], messages, read=locked)


def measured(load, workers, a):
    """Processor time of a delivery, on all cores."""
    found = []
    for _ in range(a.rounds):
        with brokers.Broker("avocet", core="", workers=workers) as b:
            found.append(brokers.load(load.arguments, [b], core="",
                                      seconds=a.seconds)[loads.CPU[0]])
    return statistics.median(found)


def rows(a):
    for title, messages in loads.WORKERS:
        if a.only not in title:
            continue
        load = loads.BY_TITLE[title]
        us = {n: "%.3g" % measured(load, n, a) for n in (1, 2)}
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            counts = dict(zip(WORKERS, pool.map(
                lambda n: counted(load, messages, n), WORKERS)))
        for n, found in counts.items():
            yield ["%s: %d" % (loads.label(load), n), "%.0f" % found["all"],
                   *("%.2f" % max(0, found[k]) for k in ("own", "shared")),
                   us.get(n, "not measured")]
