#!/usr/bin/env python3
"""Instructions that a node spends on one delivered message, counted by
callgrind: the difference of two loads that differ in nothing but the number of
messages. Free of the machine's noise, unlike time.

    tests/bench/instructions.py           prints a table
    tests/bench/instructions.py --check   fails when a row is above its bound

All threads count together. Periodic work grows with the duration of a load, not
with its messages, so it is subtracted. The number of messages in one event-loop
iteration still changes the result a little, so bounds are generous."""
import collections
import subprocess
import sys
import time

import brokers
import loads

# Where instructions stand. Libraries without symbols have no file, "???".
Place = collections.namedtuple("Place", "program file function")

# The memory sampler of base/budget.c. It runs by the clock, but an idle period
# cannot cancel it: a busy node samples more often, and one sample in five
# seconds costs as much as 600 messages.
SAMPLER = "sample_locked"


def costs(path):
    """What callgrind wrote, as (place, address, instructions, callee): of the
    place itself where callee is None, else of a call into that program."""
    place, callee = Place("", "", ""), None
    with open(path) as f:
        for line in f:
            key, _, value = line.rstrip("\n").partition("=")
            if key == "ob":
                place = place._replace(program=value)
            elif key in ("fl", "fi", "fe"):
                file = value
            elif key == "fn":
                place = Place(place.program, file, value)
                called = place.program
            elif key == "cob":
                called = value
            elif key == "calls":
                callee = called
            elif line.startswith("0x"):
                address, _, count = line.split()
                yield place, int(address, 16), int(count), callee
                callee, called = None, place.program


def total(path):
    """All instructions except those of the sampler and of its callees."""
    count = 0
    for place, _, n, callee in costs(path):
        if callee is None:
            count += n
        if place.function == SAMPLER:
            count -= n
    return {"all": count}


class Counted(brokers.Broker):
    """A node under callgrind."""

    def __init__(self, **kind):
        super().__init__("counted", core="", **kind)
        self.dumps = 0
        self.dumped_at = time.monotonic()
        self.seconds = 0  # the period that the last dump covers

    def config(self):
        path = super().config()
        with open(path, "a") as f:
            # The default window adapts to round-trip times, which callgrind
            # distorts. A fixed one keeps the count independent of the machine.
            f.write("storage_map_size 1073741824\nsys_interval 0\n"
                    "max_inflight_messages 65535\n")
        return path

    def command(self):
        return ["valgrind", "--tool=callgrind", "--dump-instr=yes",
                "--compress-strings=no", "--compress-pos=no",
                "--callgrind-out-file=%s/callgrind" % self.dir
                ] + super().command()

    def __enter__(self):
        super().__enter__()
        self.dump()
        return self

    def settle(self):
        """What a load leaves behind is cleared away after its end."""
        before, now = -1, 0
        while now - before > 1:
            time.sleep(0.1)
            with open("/proc/%d/stat" % self.process.pid) as f:
                used = f.read().rpartition(")")[2].split()[11:13]
            before, now = now, sum(map(int, used))

    def dump(self):
        """The file with what was done since the last one."""
        self.settle()
        subprocess.run(["callgrind_control", "-d", str(self.process.pid)],
                       check=True, capture_output=True)
        self.dumps += 1
        now = time.monotonic()
        self.seconds, self.dumped_at = now - self.dumped_at, now
        return "%s/callgrind.%d" % (self.dir, self.dumps)

    def run(self, arguments, count, read):
        r = brokers.load(arguments + [str(count), "--warmup", "0"], [self],
                         core="", seconds=120)
        assert not r["violations"], r["violations"]
        return read(self.dump())

    def idle(self, seconds, read):
        """What the node's timers cost in `seconds`, which may be negative."""
        time.sleep(abs(seconds))
        found = read(self.dump())
        return {key: n * seconds / self.seconds for key, n in found.items()}

    def each(self, arguments, few, receivers=1, read=total):
        """{what read() tells apart: how much of it a delivery costs}. The last
        argument of the load wants to know how many messages."""
        less = self.run(arguments, few, read)
        less_seconds = self.seconds
        more = self.run(arguments, 3 * few, read)
        idle = self.idle(self.seconds - less_seconds, read)
        deliveries = 2 * few * receivers
        return {key: (n - less.get(key, 0) - idle.get(key, 0)) / deliveries
                for key, n in more.items()}


def main():
    above = 0
    print("| work | instructions per delivered message | bound |\n|---|---|---|")
    with Counted(options=loads.in_memory) as node:
        for title, few, receivers, bound in loads.INSTRUCTIONS:
            load = loads.BY_TITLE[title]
            found = node.each(load.arguments + ["-n"], few, receivers)["all"]
            above += found > bound
            print("| %s | %.0f | %d |" % (title, found, bound), flush=True)
    if sys.argv[1:] == ["--check"] and above > 0:
        sys.exit("%d of %d rows cost more than they may"
                 % (above, len(loads.INSTRUCTIONS)))


if __name__ == "__main__":
    main()
