#!/usr/bin/env python3
"""The bystanders of a fault run, and what can be seen of the nodes from outside:

    probes.py FILE SETUP

SETUP is JSON; see Probes. The process prints "ready", and runs until its standard input ends.
Probes are sent at a fixed rate, whether or not earlier ones were answered, so a stall cannot hide.

FILE gets one JSON array a line. Times are microseconds of CLOCK_MONOTONIC.

    ["probe", NODE, "PUBLISH"|"CONNECT", DUE, END, OUTCOME]
                                 OUTCOME is "ok", a reason code such as "0x97", "closed" (no
                                 connection, or it ended), or "none" (no answer until END)
    ["lag", BEGIN, END]          the test machine kept a node or this process waiting
    ["memory", NODE, TIME, BYTES]
                                 a new peak of the node's anonymous memory
    ["view", NODE, TIME, VIEW]   term, leader, lease, members ([id, incarnation, live]) and alarms
"""
import asyncio
import base64
import contextlib
import itertools
import json
import os
import struct
import subprocess
import sys

import system_modules  # noqa: F401
import mqtt
from harness import PASSWORD
from history import now

PUBLISH_EVERY_US = 50_000
CONNECT_EVERY_US = 250_000
SAMPLE_EVERY_US = 20_000
VIEW_EVERY_S = 0.25
CONNECT_TIMEOUT_S = 10
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
CONNECTION_ERRORS = (OSError, EOFError)


async def ticks(interval_us):
    """Yields the time at which each tick was due. A late tick is not skipped."""
    for due in itertools.count(now(), interval_us):
        await asyncio.sleep(max(0, due - now()) / 1e6)
        yield due


def connect_packet(client_id, expiry_s):
    """MQTT 5.0, with Clean Start and without keepalive."""
    header = mqtt.text("MQTT") + struct.pack(">BBHBBI", 5, 2, 0, 5, 0x11, expiry_s)
    return mqtt.packet(mqtt.CONNECT, 0, header + mqtt.text(client_id))


async def read_packet(reader):
    first = (await reader.readexactly(1))[0]
    length = 0
    for shift in range(0, 28, 7):
        byte = (await reader.readexactly(1))[0]
        length |= (byte & 127) << shift
        if byte < 128:
            break
    return mqtt.Packet(first >> 4, first & 15, await reader.readexactly(length), 5)


def outcome_of(packet):
    return "ok" if packet.reason < 0x80 else "0x%02x" % packet.reason


@contextlib.asynccontextmanager
async def connection(host, port):
    reader, writer = await asyncio.open_connection(host, port)
    try:
        yield reader, writer
    finally:
        writer.close()


class Bystander:
    """The probes of one node. Both kinds need a commit: the message is retained, and the session
    is persistent."""

    def __init__(self, node, record):
        self.number, self.address = node["number"], (node["host"], node["mqtt"])
        self.record = record
        self.names = ("bystander-%d-%d" % (self.number, i) for i in itertools.count())
        self.writer = None
        self.pending = {}  # packet id -> due time

    def note(self, packet, due, outcome):
        self.record("probe", self.number, packet, due, now(), outcome)

    async def open(self, reader, writer, expiry_s):
        writer.write(connect_packet(next(self.names), expiry_s))
        return await read_packet(reader)

    async def keep_connected(self):
        while True:
            outcome = "none"
            try:
                async with connection(*self.address) as (reader, writer):
                    if (await self.open(reader, writer, 0)).reason == 0:
                        self.writer = writer
                        await self.read_answers(reader)
            except CONNECTION_ERRORS:
                outcome = "closed"
            finally:
                self.writer = None
                for due in self.pending.values():
                    self.note("PUBLISH", due, outcome)
                self.pending.clear()
            await asyncio.sleep(0.1)

    async def read_answers(self, reader):
        while True:
            packet = await read_packet(reader)
            if packet.kind != mqtt.PUBACK:
                raise EOFError("the node sent DISCONNECT")
            self.note("PUBLISH", self.pending.pop(packet.id), outcome_of(packet))

    async def publish(self):
        topic = mqtt.text("bystander/%d" % self.number)
        ids = itertools.cycle(range(1, 65536))
        async for due in ticks(PUBLISH_EVERY_US):
            if self.writer is None:
                self.note("PUBLISH", due, "closed")
                continue
            packet_id = next(ids)
            self.pending[packet_id] = due
            body = topic + struct.pack(">HB", packet_id, 0) + b"%016d" % due
            self.writer.write(mqtt.packet(mqtt.PUBLISH, 1 << 1 | 1, body))

    async def connect_once(self, due):
        outcome = "none"
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                async with connection(*self.address) as (reader, writer):
                    outcome = outcome_of(await self.open(reader, writer, 1))
                    writer.write(mqtt.packet(mqtt.DISCONNECT, 0, b""))
        except TimeoutError:
            pass
        except CONNECTION_ERRORS:
            outcome = "closed"
        finally:
            self.note("CONNECT", due, outcome)

    async def connect(self):
        async with asyncio.TaskGroup() as group:
            async for due in ticks(CONNECT_EVERY_US):
                group.create_task(self.connect_once(due))


async def http_get(reader, writer, path):
    token = base64.b64encode(b"admin:" + PASSWORD.encode())
    writer.write(b"GET %s HTTP/1.1\r\nHost: node\r\nAuthorization: Basic %s\r\n\r\n"
                 % (path, token))
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    if head.split()[1] != b"200":
        raise OSError(head.splitlines()[0])
    length = int(head.partition(b"content-length:")[2].split()[0])
    return json.loads(await reader.readexactly(length))


async def watch(node, record):
    """Records the node's view of the cluster, and its alarms."""
    while True:
        with contextlib.suppress(*CONNECTION_ERRORS):
            async with connection(node["host"], node["http"]) as stream:
                while True:
                    cluster = await http_get(*stream, b"/api/v5/cluster")
                    alarms = await http_get(*stream, b"/api/v5/alarms")
                    record("view", node["number"], now(), {
                        **{key: cluster[key] for key in ("term", "leader", "lease")},
                        "members": [[m["id"], m["incarnation"], m["live"]]
                                    for m in cluster["members"]],
                        "alarms": [row["name"] for row in alarms["data"]]})
                    await asyncio.sleep(VIEW_EVERY_S)
        await asyncio.sleep(VIEW_EVERY_S)


class Sampler:
    """Measures memory, and the lag that the test machine adds. The lag of a sample is the longest
    of: how late this process woke up, how long any one thread of a node or of the links waited
    for a CPU (the kernel's run delay), and how long the real disk took for any one node's log."""

    def __init__(self, setup, record):
        self.nodes, self.record = setup["nodes"], record
        self.helpers = [os.getpid(), setup["links_pid"]]
        self.pids = {}  # node -> its current process
        self.files = {}  # path -> descriptor
        self.totals_ns = {}  # path -> the counter's last value
        self.peaks = {}  # node -> bytes

    def find_threads(self):
        for node in self.nodes:
            with open(node["pid_file"]) as f:
                self.pids[node["number"]] = f.read()
        paths = {node["log_time_file"] for node in self.nodes}
        for pid in [*self.helpers, *self.pids.values()]:
            with contextlib.suppress(OSError):
                paths.update("/proc/%s/task/%s/schedstat" % (pid, thread)
                             for thread in os.listdir("/proc/%s/task" % pid))
        for path in self.files.keys() - paths:
            os.close(self.files.pop(path))
        for path in paths - self.files.keys():
            with contextlib.suppress(OSError):
                self.files[path] = os.open(path, os.O_RDONLY)

    def longest_wait_us(self):
        longest_ns = 0
        for path, fd in self.files.items():
            try:
                data = os.pread(fd, 80, 0)
            except OSError:
                continue  # the thread has ended
            total_ns = (int(data.split()[1]) if path.startswith("/proc/")
                        else struct.unpack("q", data)[0])
            longest_ns = max(longest_ns, total_ns - self.totals_ns.get(path, total_ns))
            self.totals_ns[path] = total_ns
        return longest_ns // 1000

    def sample_memory(self):
        for number, pid in self.pids.items():
            with contextlib.suppress(OSError), open("/proc/%s/statm" % pid) as f:
                resident, shared = map(int, f.read().split()[1:3])
                used = (resident - shared) * PAGE_BYTES
                if used > self.peaks.get(number, 0):
                    self.peaks[number] = used
                    self.record("memory", number, now(), used)

    async def run(self):
        for count in itertools.count():
            if count % 10 == 0:
                self.find_threads()
            if count % 2 == 0:
                self.sample_memory()
            due = now() + SAMPLE_EVERY_US
            try:
                await asyncio.sleep(SAMPLE_EVERY_US / 1e6)
            finally:  # the probes that are open at the end need their lag too
                waited_us = self.longest_wait_us()
                end = now()
                self.record("lag", min(due, end - waited_us), end)


async def main(path, setup):
    with open(path, "w") as file:
        def record(*fields):
            file.write(json.dumps(fields) + "\n")

        async with asyncio.TaskGroup() as group:
            bystanders = [Bystander(node, record) for node in setup["nodes"]]
            tasks = [group.create_task(job) for job in (
                Sampler(setup, record).run(),
                *(watch(node, record) for node in setup["nodes"]),
                *(b.keep_connected() for b in bystanders))]
            async with asyncio.timeout(30):
                while any(b.writer is None for b in bystanders):
                    await asyncio.sleep(0.01)
            tasks += [group.create_task(job) for b in bystanders
                      for job in (b.publish(), b.connect())]
            print("ready", flush=True)
            stop = asyncio.Event()
            asyncio.get_running_loop().add_reader(sys.stdin, stop.set)
            await stop.wait()
            for task in tasks:
                task.cancel()


class Probes:
    """Starts this program for a cluster. It writes the file `probes` in the directory."""

    def __init__(self, cluster, directory):
        setup = {"links_pid": cluster.wires.links.process.pid, "nodes": [
            {"number": n.number, "host": n.host, "mqtt": n.mqtt, "http": n.http,
             "pid_file": n.pid_file, "log_time_file": n.env["FAULTY_DISK_LOG_TIME"]}
            for n in cluster.nodes]}
        self.process = subprocess.Popen(
            [sys.executable, __file__, os.path.join(directory, "probes"), json.dumps(setup)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def wait_ready(self):
        assert self.process.stdout.readline() == "ready\n", "load: the probes did not start"

    def stop(self):
        """Returns whether the probes ran until now. It may be called again."""
        self.process.stdin.close()
        return self.process.wait() == 0


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], json.loads(sys.argv[2])))
