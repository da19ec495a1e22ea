#!/usr/bin/env python3
"""Benchmarks of backlogs on disk. Nodes run with default limits, and mqttload checks every message.

  backlog.py capped [MESSAGES]     three nodes under a memory limit; the leader is killed
  backlog.py group [MESSAGES...]   one node, one group: memory, restart, fill and drain
  backlog.py sessions [SESSIONS]   one node, absent sessions with 100 messages each
  backlog.py join [BYTES]          an empty node joins three nodes with a backlog, under load
  backlog.py throughput [SECONDS]  durable throughput beside the previous release
  backlog.py fanout [RECEIVERS...] the same, with so many sessions for each message

Sizes take the suffixes k, M and G (powers of 1,000); the default is the full size. AVOCETD and
MQTTLOAD name the programs (default: presets release and dev), and RELEASED the previous release
(default: built from the Git history). Data goes to TMPDIR."""
import argparse
import contextlib
import json
import os
import signal
import statistics
import subprocess
import sys
import threading
import time

import brokers
import loads
import harness

MIB = 1 << 20
GROUP = "$share/backlogg0/backlog/0"  # as mqttload names it
# 16 members and 16 publishers.
IN_GROUP = ["--shared", "--id", "backlog", "--prefix", "backlog", "-t", "1", "-S", "16", "-P", "16"]
SESSIONS_PER_PROCESS = 10000  # each needs a file descriptor while it is connected
MESSAGES_PER_SESSION = 100
DURABLE_LOADS = {"sessions": loads.DURABLE + loads.FAST,
                 "group": ["share"] + loads.DURABLE[1:] + loads.FAST}


class Node(brokers.Node):
    @property
    def program(self):
        return self.cluster.program

    def command(self):
        limit = self.cluster.memory_bytes
        return (["prlimit", "--data=%d" % limit] if limit else []) + super().command()

    def disk_bytes(self):
        """Without the headroom beyond the ends of the files."""
        files = [os.stat(os.path.join(folder, name))
                 for folder, _, names in os.walk(self.dir + "/data") for name in names]
        return sum(min(file.st_blocks * 512, file.st_size) for file in files)

    def cpu_s(self):
        """User and system time of the running process."""
        with open("/proc/%d/stat" % self.process.pid, encoding="ascii") as stat:
            fields = stat.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def restart(self):
        """Starts the stopped node. Returns the seconds until it serves clients."""
        began = time.monotonic()
        self.start()
        self.wait_serving(600)
        return time.monotonic() - began


class Cluster(harness.Cluster):
    """Samples the anonymous memory of its nodes while it runs."""
    node = Node
    stop_seconds = 600

    def __init__(self, count, args, memory_bytes=0, program=brokers.AVOCETD):
        self.memory_bytes, self.program = memory_bytes, program
        self.peak_bytes = 0
        self.stopped = threading.Event()
        super().__init__(count, workers=args.workers, options=args.option)

    def __enter__(self):
        super().__enter__()
        self.idle_bytes = self.anonymous_bytes()
        threading.Thread(target=self.sample, daemon=True).start()
        return self

    def stop(self):
        self.stopped.set()
        super().stop()

    def anonymous_bytes(self):
        """Of the largest node."""
        largest = 0
        for node in self.nodes:
            with contextlib.suppress(OSError):  # it has just ended
                largest = max(largest, node.rss_kb("RssAnon") << 10 if node.alive() else 0)
        return largest

    def sample(self):
        while not self.stopped.wait(0.1):
            self.peak_bytes = max(self.peak_bytes, self.anonymous_bytes())

    def report_memory(self):
        report("anonymous memory: idle, peak", "%.0f MiB, %.0f MiB"
               % (self.idle_bytes / MIB, self.peak_bytes / MIB))

    def declare_group(self):
        """A declared group is bounded by the disk only."""
        program = os.path.join(os.path.dirname(brokers.AVOCETD), "avocetctl")
        subprocess.run([program, "--url", "http://127.0.0.1:%d" % self.nodes[0].http, "groups",
                        "set", GROUP, "strategy=round_robin"], check=True, timeout=60,
                       env=dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD),
                       stdout=subprocess.DEVNULL)


class Load(subprocess.Popen):
    """An mqttload process. It is killed if its `with` block ends early."""

    def __init__(self, arguments, nodes):
        addresses = ",".join("127.0.0.1:%d" % node.mqtt for node in nodes)
        super().__init__([brokers.MQTTLOAD, *arguments, "-b", addresses, "--drain", "60", "--json",
                          "--quiet"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __exit__(self, *error):
        self.kill()
        super().__exit__(*error)

    def result(self):
        output = self.stdout.read()
        if self.wait() != 0:
            sys.exit("mqttload failed: " + output)
        return json.loads(output)


class Backlog(Load):
    """Subscribers that leave, publishers that fill their queues, and the return of the
    subscribers. Each stage begins when it is asked for."""
    PAUSE = "echo paused; read line"

    def __init__(self, messages, payload_bytes, arguments, nodes):
        super().__init__(["persist", "-n", str(messages), "-s", str(payload_bytes), "-q", "1",
                          "-V", "5", "-w", "256", "--recv-max", "1000", "--expiry", "604800",
                          "--before", self.PAUSE, "--between", self.PAUSE, *arguments], nodes)
        self.messages = messages
        self.wait_paused()

    def wait_paused(self):
        if self.stdout.readline() != "paused\n":
            sys.exit("mqttload ended early")

    def proceed(self):
        print(file=self.stdin, flush=True)

    def fill(self):
        self.proceed()
        self.wait_paused()

    def drain(self):
        self.proceed()
        result = self.result()
        if result["expected"] != self.messages:
            sys.exit("only %d of %d messages were accepted: %s"
                     % (result["expected"], self.messages, result))
        return result


def report(name, value):
    print("  %-44s %s" % (name, value), flush=True)


def report_rates(result):
    report("fill, drain", "{fill_per_s:,.0f}/s, {replay_per_s:,.0f}/s".format(**result))
    report("delivered, lost, repeated", "{delivered:,}, {lost}, {duplicates}".format(**result))
    return result


def report_disk(node, messages):
    used = node.disk_bytes()
    report("disk of one node", "%.0f MiB, %.0f bytes a message" % (used / MIB, used / messages))
    return used / messages


@contextlib.contextmanager
def report_cpu(stage, node, messages):
    """Unlike a rate, CPU time depends little on other work on the machine."""
    before_s = node.cpu_s()
    yield
    report("CPU time of the node, " + stage,
           "%.2f µs a message" % ((node.cpu_s() - before_s) / messages * 1e6))


def report_restarts(node):
    """Returns the seconds of the one after SIGKILL."""
    node.kill()
    restart_s = node.restart()
    report("restart after SIGKILL", "%.2f s" % restart_s)
    node.terminate(600)
    report("restart after SIGTERM", "%.2f s" % node.restart())
    return restart_s


def capped(messages, args):
    print(f"{messages:,} messages of 4 KiB, three nodes, {args.memory:,} bytes of memory each")
    with Cluster(3, args, args.memory) as cluster:
        cluster.declare_group()
        with Backlog(messages, 4096, IN_GROUP, cluster.nodes) as backlog:
            backlog.fill()
            leader = cluster.leader()
            report_disk(leader, messages)
            leader.kill()
            cluster.leader(60)
            report("restart of the killed leader", "%.2f s" % leader.restart())
            for node in cluster.nodes:
                node.wait_serving(60)
            report_rates(backlog.drain())
        cluster.report_memory()
        assert all(node.alive() for node in cluster.nodes), "a node has ended"


def group(messages, args):
    print(f"{messages:,} messages of 128 bytes in one group, one node")
    with Cluster(1, args) as cluster:
        cluster.declare_group()
        with Backlog(messages, 128, IN_GROUP, cluster.nodes) as backlog:
            with report_cpu("fill", cluster.nodes[0], messages):
                backlog.fill()
            disk_bytes = report_disk(cluster.nodes[0], messages)
            restart_s = report_restarts(cluster.nodes[0])
            with report_cpu("drain", cluster.nodes[0], messages):
                result = report_rates(backlog.drain())
        cluster.report_memory()
    return dict(result, peak_bytes=cluster.peak_bytes, disk_bytes=disk_bytes, restart_s=restart_s)


def sessions(count, args):
    print(f"{count:,} absent sessions with {MESSAGES_PER_SESSION} messages of 128 bytes, one node")
    messages = count * MESSAGES_PER_SESSION
    with Cluster(1, args) as cluster, contextlib.ExitStack() as stack:
        parts = []
        for first in range(0, count, SESSIONS_PER_PROCESS):
            size = min(SESSIONS_PER_PROCESS, count - first)
            names = ["--id", "part%d-" % first, "--prefix", "part%d" % first]
            parts.append(stack.enter_context(Backlog(
                size * MESSAGES_PER_SESSION, 128, ["-S", str(size), "-P", "4", *names],
                cluster.nodes)))
        report("anonymous memory without messages", "%.0f MiB" % (cluster.anonymous_bytes() / MIB))

        # All at once: each session gets a message in turn, the worst case for the disk.
        began = time.monotonic()
        with report_cpu("fill", cluster.nodes[0], messages):
            for part in parts:
                part.proceed()
            for part in parts:
                part.wait_paused()
        fill_s = time.monotonic() - began
        cluster.report_memory()
        disk_bytes = report_disk(cluster.nodes[0], messages)
        restart_s = report_restarts(cluster.nodes[0])

        with report_cpu("drain", cluster.nodes[0], messages):
            results = [part.drain() for part in parts]
        total = {key: sum(result[key] for result in results)
                 for key in ("delivered", "lost", "duplicates", "replay_s")}
        result = report_rates(dict(total, fill_per_s=messages / fill_s,
                                   replay_per_s=messages / total["replay_s"]))
        cluster.report_memory()
    return dict(result, peak_bytes=cluster.peak_bytes, disk_bytes=disk_bytes, restart_s=restart_s)


def add_node(cluster, node):
    """Returns the seconds until the node is a voter and serves clients."""
    def is_voter():
        assert node.alive(), node.tail()
        time.sleep(0.2)
        members = cluster.leader().api("/api/v5/cluster")[1]["members"]
        return any(member["id"] == node.number and member["voter"] for member in members)
    began = time.monotonic()
    node.start()
    status, answer = cluster.leader().api("/api/v5/cluster/members", "POST", {
        "id": node.number, "address": "127.0.0.1:%d" % node.peer})
    assert status < 300, answer
    harness.wait_until(is_voter, 3600, "the new node is a voter")
    node.wait_serving(600)
    return time.monotonic() - began


def join(backlog_bytes, args, program=brokers.AVOCETD, drain=True):
    print(f"an empty node joins three with {backlog_bytes:,} bytes in messages of 1 KiB, "
          f"under {args.rate:,} durable messages/s")
    messages = backlog_bytes // 1024
    with Cluster(3, args, program=program) as cluster:
        founders, new = list(cluster.nodes), cluster.add_blank()
        cluster.declare_group()
        with Backlog(messages, 1024, IN_GROUP, founders) as backlog:
            began = time.monotonic()
            backlog.fill()
            fill_per_s = messages / (time.monotonic() - began)
            disk_bytes = report_disk(founders[0], messages)
            with Load(loads.DURABLE + loads.PAIRS + ["-r", str(args.rate), "-d", "4000"],
                      founders) as traffic:
                time.sleep(3)
                join_s = add_node(cluster, new)
                report("join", "%.1f s" % join_s)
                traffic.send_signal(signal.SIGUSR1)
                result = traffic.result()
            report("traffic meanwhile: rate, p99, lost", "%.0f/s, %.0f ms, %d" % (
                result["delivered_per_s"], result["latency_us"]["p99"] / 1000, result["lost"]))
            found = {"disk_bytes": disk_bytes, "fill_per_s": fill_per_s, "join_s": join_s,
                     "join_p99_ms": result["latency_us"]["p99"] / 1000}
            if not drain:
                return dict(found, peak_bytes=cluster.peak_bytes)

            # The leader reads the backlog, so the drain checks the new node's copy.
            cluster.leader().api("/api/v5/cluster/transfer", "POST", {"id": new.number})
            harness.wait_until(new.is_leader, 60, "the new node is the leader")
            result = report_rates(backlog.drain())
        cluster.report_memory()
    return {**result, **found, "peak_bytes": cluster.peak_bytes}


def compare_with_release(load, count, seconds, args):
    results = {"released": [], "avocet": []}
    for _ in range(args.rounds):
        for name, runs in results.items():
            with brokers.cluster(count, name, workers=args.workers) as nodes:
                runs.append(brokers.load(load, nodes, core="", seconds=seconds))
    for key, unit in (loads.RATE, loads.CPU):
        before, now = ([result[key] for result in runs] for runs in results.values())
        report(unit + ", previous release", brokers.spread(before))
        change = statistics.median(now) / statistics.median(before) - 1
        report(unit + ", this version", "%s, %+.1f %%" % (brokers.spread(now), 100 * change))


def throughput(seconds, args):
    brokers.released_program()
    for subscribers in args.subscribers or DURABLE_LOADS:
        for count in args.nodes or (1, 3):
            print(f"durable QoS 1, 128 bytes, 16 publishers to 16 subscribers ({subscribers}), "
                  f"{count} node(s): median (range) of {args.rounds} alternating rounds of "
                  f"{seconds} s")
            compare_with_release(DURABLE_LOADS[subscribers], count, seconds, args)


def fanout_load(receivers):
    return loads.DURABLE + ["-t", "4", "-P", "4", "-S", str(4 * receivers), "-w", "64",
                            "--credit", "1000"]


def fanout(receivers, args):
    brokers.released_program()
    for count in args.nodes or (1, 3):
        print(f"durable QoS 1, 128 bytes, 4 publishers to {receivers} session(s) each, "
              f"{count} node(s): median (range) of {args.rounds} alternating rounds of 3 s")
        compare_with_release(fanout_load(receivers), count, 3, args)


BENCHMARKS = {
    "capped": (capped, ["500k"]),
    "group": (group, ["1M", "10M", "100M"]),
    "sessions": (sessions, ["100k"]),
    "join": (join, ["5G"]),
    "throughput": (throughput, ["5"]),
    "fanout": (fanout, ["1", "10", "100"]),
}


def size(text):
    factor = {"k": 10**3, "M": 10**6, "G": 10**9}.get(text[-1:])
    return int(float(text[:-1]) * factor) if factor else int(text)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("benchmark", choices=BENCHMARKS)
    parser.add_argument("sizes", nargs="*", type=size, metavar="SIZE")
    parser.add_argument("--option", action="append", default=[], metavar="LINE",
                        help="add a line to the nodes' configuration")
    parser.add_argument("--workers", type=int, default=1, help="threads of a node (default: 1)")
    parser.add_argument("--memory", type=size, default="1G",
                        help="capped: prlimit --data of each node (default: 1G)")
    parser.add_argument("--rate", type=size, default="20k", help="join: messages/s (default: 20k)")
    parser.add_argument("--rounds", type=int, default=5, help="throughput: rounds (default: 5)")
    parser.add_argument("--subscribers", action="append", choices=DURABLE_LOADS,
                        help="throughput: persistent sessions or one group (default: both)")
    parser.add_argument("--nodes", action="append", type=int, metavar="COUNT",
                        help="throughput: size of the cluster (default: 1 and 3)")
    args = parser.parse_args()
    run, full_sizes = BENCHMARKS[args.benchmark]
    for amount in args.sizes or map(size, full_sizes):
        run(amount, args)


if __name__ == "__main__":
    main()
