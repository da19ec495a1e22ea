#!/usr/bin/env python3
"""Time-outs through the Java library beside RocketMQ's timer messages, with one driver for both.

In each round, one process schedules time-outs that are all due in the same second, and another one
consumes them. A burst lasts from the due time until the last one reaches the handler. The servers
and drivers keep running between the rounds, and the first round only warms them up. CPU times are
in µs for one time-out. It needs root, for a network namespace."""
import argparse
import contextlib
import math
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Sequence

import system_modules  # noqa: F401
import brokers
import keyload
import rocketmq_server
import usage
import zones
from testlib import jvm, page

SOURCES = pathlib.Path(brokers.HERE, "rocketmq")
TIMEOUTS = 200_000
FIRST_GUESS_PER_S = 20_000  # for the warm-up, which may miss its due time
MARGIN = 1.3  # on the time that scheduling is expected to take
QUIET_S = 1  # at least, between the last call and the due time
TRIES_MAX = 4
REPLICATION_TIMEOUT_S = 120

Result = dict[str, float]
Driver = subprocess.Popen[str]


def driver_command(name: str, class_path: str) -> list[str]:
    sources = SOURCES / "Driver.java", SOURCES / f"{name}.java"
    return ["-cp", jvm.compiled(name, class_path, *sources), name]


def ask(driver: Driver, *words: object) -> list[int]:
    assert driver.stdin and driver.stdout
    print(*words, file=driver.stdin, flush=True)
    answer = driver.stdout.readline()
    assert answer, f"the driver has failed in '{words[0]}'"
    return [int(word) for word in answer.split()]


def busy_s() -> float:
    """The CPU time of the whole machine, including steal."""
    ticks = [int(field) for field in pathlib.Path("/proc/stat").read_text().split()[1:9]]
    return float(usage.TICK_S * (sum(ticks) - ticks[3] - ticks[4]))


class System:
    """Running servers, with one driver that schedules and one that consumes."""

    def __init__(self, stack: contextlib.ExitStack, title: str, pids: list[int],
                 arguments: Sequence[object], options: argparse.Namespace) -> None:
        self.title, self.pids, self.calls = title, pids, options.calls
        self.next_order, self.per_s = 0, float(FIRST_GUESS_PER_S)
        self.shop, self.worker = (stack.enter_context(subprocess.Popen(
            ["java", *map(str, arguments)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            text=True)) for _ in range(2))
        stack.callback(self.shop.kill)
        stack.callback(self.worker.kill)
        ask(self.worker, "work", options.concurrency)

    def cpu_s(self, driver: Driver) -> list[float]:
        return [usage.cpu_s(driver.pid), sum(map(usage.cpu_s, self.pids))]

    def cpu_since(self, before: list[float], driver: Driver, phase: str, count: int) -> Result:
        return {f"{phase}_{part}": 1e6 * (now - then) / count
                for part, now, then in zip(("library", "servers"), self.cpu_s(driver), before)}

    def play(self, count: int) -> Result | None:
        """Returns None if scheduling has ended too close to the due time."""
        os.sync()
        ask(self.worker, "expect", count)
        before, began = self.cpu_s(self.shop), time.time()
        due_s = math.ceil(began + MARGIN * count / self.per_s + QUIET_S)
        ask(self.shop, "schedule", self.next_order, count, due_s, self.calls)
        self.next_order += count
        self.per_s = count / (time.time() - began)
        result = {"schedule_per_s": self.per_s,
                  **self.cpu_since(before, self.shop, "schedule", count)}
        in_time = time.time() + QUIET_S <= due_s
        time.sleep(max(0, due_s - time.time()))
        before, busy_before = self.cpu_s(self.worker), busy_s()
        first_ms, last_ms = ask(self.worker, "await")
        result |= {"first_s": first_ms / 1000 - due_s, "burst_s": last_ms / 1000 - due_s,
                   **self.cpu_since(before, self.worker, "burst", count)}
        own_s = (result["burst_library"] + result["burst_servers"]) * count / 1e6
        result["others_percent"] = (100 * max(0, busy_s() - busy_before - own_s)
                                    / (result["burst_s"] * (os.cpu_count() or 1)))
        return result if in_time else None

    def accepts_without(self, *pids: int) -> bool:
        """Is a time-out acknowledged while these servers are frozen?"""
        with contextlib.ExitStack() as stack:
            for pid in pids:
                stack.callback(os.kill, pid, signal.SIGCONT)
                os.kill(pid, signal.SIGSTOP)
                os.waitid(os.P_PID, pid, os.WSTOPPED)
            return ask(self.shop, "probe") == [1]

    def measure(self, count: int) -> Result:
        for _ in range(TRIES_MAX):
            if result := self.play(count):
                return result
        raise SystemExit(f"{self.title}: scheduling took until the due time in {TRIES_MAX} tries")


def start_avocet(stack: contextlib.ExitStack, command: list[str], nodes: int,
                 options: argparse.Namespace) -> System:
    cluster = stack.enter_context(keyload.cluster(nodes))
    port = (cluster.followers() or cluster.nodes)[0].mqtt
    title = {1: "Avocet, one node", 3: "Avocet, three nodes"}[nodes]
    return System(stack, title, cluster.pids(),
                  [*command, port, keyload.USER, keyload.PASSWORD], options)


def check_replication(system: System, slaves: list[int]) -> None:
    """Either slave is enough for an acknowledgement, and the master alone is not."""
    for slave in slaves:
        brokers.wait_until(lambda: system.accepts_without(slave), REPLICATION_TIMEOUT_S,
                           "the other slave replicates")
    assert not system.accepts_without(*slaves), "RocketMQ's master waits for no slave"


def start_rocketmq(stack: contextlib.ExitStack, command: list[str], count: int,
                   options: argparse.Namespace) -> System:
    server = stack.enter_context(rocketmq_server.rocketmq(count, {
        "maxTransferCountOnMessageInMemory": options.pull,
        **dict(setting.split("=", 1) for setting in options.setting)}))
    title = {1: "one broker", 3: "three brokers"}[count]
    system = System(stack, f"RocketMQ {rocketmq_server.version()}, {title}", server.pids,
                    [*server.client_flags, *command, server.port, options.pull], options)
    if count > 1:
        check_replication(system, server.pids[2:])
    return system


def compare(count: int, options: argparse.Namespace) -> dict[str, list[Result]]:
    """Returns the results of alternating rounds with so many servers, by the system's title."""
    ours = driver_command("AvocetDriver", jvm.library())
    theirs = driver_command("RocketDriver", rocketmq_server.class_path())
    with zones.private_network(), contextlib.ExitStack() as stack:
        systems = [start_avocet(stack, ours, count, options),
                   start_rocketmq(stack, theirs, count, options)]
        for system in systems:
            system.play(options.timeouts)
        rounds = [[system.measure(options.timeouts) for system in systems]
                  for _ in range(options.rounds)]
    return {system.title: list(results) for system, results in zip(systems, zip(*rounds))}


def measure(options: argparse.Namespace) -> dict[str, list[Result]]:
    """One size runs at a time, so that few idle servers share the cores."""
    return {title: results for count in options.nodes
            for title, results in compare(count, options).items()}


def parse_options(words: Sequence[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--timeouts", type=int, default=TIMEOUTS, help="in a round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--calls", type=int, default=1024, help="in flight, while scheduling")
    parser.add_argument("--concurrency", type=int, default=100, help="handlers at once")
    parser.add_argument("--nodes", type=int, nargs="+", choices=(1, 3), default=(1, 3),
                        help="the numbers of Avocet's nodes and of RocketMQ's brokers")
    parser.add_argument("--pull", type=int, default=1024,
                        help="messages in one pull from RocketMQ, whose own default is 32")
    parser.add_argument("--setting", action="append", default=[], metavar="KEY=VALUE",
                        help="for RocketMQ's brokers; repeatable")
    return parser.parse_args(words)


def main() -> None:
    found = measure(parse_options())
    print(page.line(["Median (lowest-highest)", *found]))
    for key in next(iter(found.values()))[0]:
        print(page.line([key, *(brokers.spread([result[key] for result in results])
                                for results in found.values())]))


if __name__ == "__main__":
    main()
