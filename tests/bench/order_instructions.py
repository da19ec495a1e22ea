#!/usr/bin/env python3
"""Instructions that one node spends on a paid order, beside other builds, counted by callgrind.

    tests/bench/order_instructions.py [AVOCETD]...

An order is scheduled and paid over MQTT as in orders.py, and a worker acknowledges the payment.
Each phase includes the following checkpoint, and all threads count. The node's periodic work is
measured while it is idle, and subtracted. The kernel's work is not counted."""
import argparse
import contextlib
import random
import subprocess
import time

import system_modules  # noqa: F401
import brokers
import instructions
import keyload
import orders

OPTIONS = ["storage_map_size 1073741824", "sys_interval 0", "max_inflight_messages 65535"]
IDLE_S = 20


class CountedNode(keyload.Node):
    dumps = 0

    def command(self):
        return ["valgrind", "--tool=callgrind", "--dump-instr=yes", "--compress-strings=no",
                "--compress-pos=no", f"--callgrind-out-file={self.config}.counts",
                "--instr-atstart=no", *super().command()]

    def control(self, *words):
        subprocess.run(["callgrind_control", *words, str(self.process.pid)], check=True,
                       capture_output=True)

    def count(self, work):
        """Returns the instructions and the seconds of `work`."""
        self.dump()
        began = time.monotonic()
        work()
        seconds = time.monotonic() - began
        return instructions.total(self.dump())["all"], seconds

    def dump(self):
        self.control("-d")
        self.dumps += 1
        return f"{self.config}.counts.{self.dumps}"


def measure(program, count, lines):
    """Returns the instructions for scheduling one order, and for paying it."""
    keys = list(range(count))
    options = argparse.Namespace(nodes=1, option=OPTIONS + lines, cancel=False, pay_rate=0)
    with contextlib.ExitStack() as stack:
        system = orders.Mqtt(stack, options, program)
        node, = system.nodes.nodes
        node.control("-i", "on")  # not before, or hashing a password takes too long
        time.sleep(orders.CHECKPOINT_S)
        idle, idle_s = node.count(lambda: time.sleep(IDLE_S))

        def each(work):
            used, seconds = node.count(lambda: (work(), time.sleep(orders.CHECKPOINT_S + 4)))
            return (used - idle * seconds / idle_s) / count

        tomorrow = (round(time.time()) + 86400, orders.ORDERS_PER_DUE_S)
        return (each(lambda: system.schedule(keys, tomorrow)),
                each(lambda: orders.pay(system, random.Random(1).sample(keys, count))))


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="*", metavar="AVOCETD")
    parser.add_argument("--orders", type=int, default=20000)
    parser.add_argument("--option", action="append", default=[],
                        help="a line of configuration; 'max_queue_disk 40MiB' fills the history")
    args = parser.parse_args()
    keyload.Cluster.node = CountedNode
    print("| Build | Scheduling | Paying | Whole order |\n|---|---|---|---|")
    for program in [brokers.AVOCETD, *args.programs]:
        schedule, pay = measure(program, args.orders, args.option)
        print(f"| {program} | {schedule:.0f} | {pay:.0f} | {schedule + pay:.0f} |", flush=True)


if __name__ == "__main__":
    main()
