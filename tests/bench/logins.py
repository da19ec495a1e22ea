#!/usr/bin/env python3
"""Simultaneous logins against PostgreSQL, and the latency of clients that are already connected.

  logins.py                 10,000 clients, one node with default settings
  logins.py --clients 300

Each client has its own user and rules. It logs in, subscribes, and tries again after a refusal.
The phases are: no logins; a storm; a storm while the database is stopped and then restarted.
The node and the probe client share one core; the database and the other clients share another.
AVOCETD names the daemon (default: preset release). The exit status is 1 if a client got an
unexpected answer, or if a connected client was disconnected."""
import argparse
import asyncio
import collections
import contextlib
import multiprocessing
import os
import random
import resource
import sys
import time

import system_modules  # noqa: F401
import brokers
import harness
import mqtt
from testlib.postgres import PASSWORD, Postgres

UNAVAILABLE, BUSY = 0x88, 0x89
PROBE_INTERVAL_S = 0.002
PHASE_LIMIT_S = 300
SCHEMA = """
CREATE TABLE mqtt_user (username text PRIMARY KEY, password_hash text, salt text);
CREATE TABLE mqtt_acl (username text, permission text, action text, topic text);
CREATE INDEX ON mqtt_acl (username);
INSERT INTO mqtt_user SELECT 'user' || n, encode(sha256((n || 'secret')::bytea), 'hex'), n
  FROM generate_series(0, %d) AS n;
INSERT INTO mqtt_acl SELECT username, 'allow', 'all', 'devices/${username}/#' FROM mqtt_user;
ANALYZE;
"""
PLUGIN = [
    "plugin postgresql",
    "plugin_opt_password " + PASSWORD,
    "plugin_opt_auth_query SELECT password_hash, salt FROM mqtt_user WHERE username = $${username}",
    "plugin_opt_acl_query SELECT permission, action, topic FROM mqtt_acl"
    " WHERE username = $${username}",
]


class Node(brokers.Node):
    def command(self):
        return ["taskset", "-c", brokers.BROKER_CORE] + super().command()


class Cluster(harness.Cluster):
    node = Node


def probe(port, pipe):
    """Sends itself a QoS 1 message every 2 ms, in a process of its own, whether or not earlier
    ones have arrived. Latency counts from when a message was due, so a stall cannot hide. Answers
    each request with the latencies so far."""
    os.sched_setaffinity(0, {int(brokers.BROKER_CORE)})
    client = mqtt.Client(port, "probe", version=5, username="user0", password="secret", timeout=60)
    client.subscribe("devices/user0/probe", 1)
    latencies = []
    due = time.monotonic()
    while True:
        packet = client.receive(max(0, due - time.monotonic()))
        if packet is not None and packet.kind == mqtt.PUBLISH:
            latencies.append(time.monotonic() - float(packet.payload))
            client.ack(mqtt.PUBACK, packet.id)
        elif packet is not None:
            assert packet.reason == 0, packet
        if time.monotonic() >= due:
            client.publish("devices/user0/probe", repr(due), 1, wait=False)
            due += PROBE_INTERVAL_S
        if pipe.poll():
            pipe.recv()
            pipe.send(latencies)
            latencies = []


async def read_packet(reader):
    header = await reader.readexactly(2)
    assert header[1] < 0x80, "a packet is longer than expected"
    return mqtt.Packet(header[0] >> 4, header[0] & 15, await reader.readexactly(header[1]), 5)


class Storm:
    def __init__(self, port, clients):
        self.port, self.clients = port, clients
        self.refusals = collections.Counter()
        self.accepted_at = []
        self.writers = []

    async def attempt(self, number):
        """Returns None, or why the client must try again."""
        user = f"user{number}"
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        with contextlib.ExitStack() as on_refusal:
            on_refusal.callback(writer.close)
            writer.write(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + bytes([5, 0xC2, 0, 0, 0])
                                     + mqtt.text(user) * 2 + mqtt.text("secret")))
            reply = await read_packet(reader)
            if reply.reason == 0:
                self.accepted_at.append(time.monotonic())
                writer.write(mqtt.packet(mqtt.SUBSCRIBE, 2, b"\0\1\0" + b"".join(
                    mqtt.text(topic) + b"\0" for topic in (f"devices/{user}/#", "devices/#"))))
                reply = await read_packet(reader)
            if reply.kind != mqtt.SUBACK:
                assert reply.reason in (UNAVAILABLE, BUSY), reply
                return f"0x{reply.reason:02X}"
            assert reply.reasons == [0, 0x87], reply
            on_refusal.pop_all()
        self.writers.append(writer)
        return None

    async def join(self, number):
        while True:
            try:
                refusal = await self.attempt(number)
            except (ConnectionError, asyncio.IncompleteReadError):
                refusal = "closed"
            if refusal is None:
                return
            self.refusals[refusal] += 1
            await asyncio.sleep(random.uniform(0.5, 1.5))

    async def run(self):
        """Returns when all clients have subscribed."""
        await asyncio.wait_for(asyncio.gather(*map(self.join, range(1, self.clients + 1))),
                               PHASE_LIMIT_S)

    async def close(self):
        for writer in self.writers:
            writer.close()
        await asyncio.sleep(2)


class Report:
    def __init__(self, pipe):
        self.pipe = pipe
        print("| phase | seconds | logins accepted | refusals | probe ms p50 | p99 | max |")
        print("|---" * 7 + "|")
        self.begin()

    def begin(self):
        self.pipe.send(None)
        self.began = time.monotonic()
        return sorted(1000 * latency for latency in self.pipe.recv())

    def row(self, phase, storm=None):
        seconds = time.monotonic() - self.began
        latencies = self.begin()
        accepted, refusals = 0, ""
        if storm is not None:
            accepted = len(storm.accepted_at)
            refusals = ", ".join(f"{n} × {why}" for why, n in sorted(storm.refusals.items()))
            storm.accepted_at.clear()
            storm.refusals.clear()
        print(f"| {phase} | {seconds:.1f} | {accepted} | {refusals or 'none'} |",
              *(f"{latencies[int(share * (len(latencies) - 1))]:.2f} |"
                for share in (0.5, 0.99, 1)), flush=True)


async def run_phases(args, server, port, pipe):
    report = Report(pipe)
    await asyncio.sleep(args.seconds)
    report.row("no logins")

    storm = Storm(port, args.clients)
    await storm.run()
    report.row(f"{args.clients} logins", storm)
    await storm.close()

    await asyncio.to_thread(server.crash)
    report.begin()
    storm = Storm(port, args.clients)
    running = asyncio.create_task(storm.run())
    await asyncio.sleep(args.seconds)
    assert not storm.accepted_at, "a login was accepted during the outage"
    report.row("the same, database stopped", storm)
    await asyncio.to_thread(server.start)
    await running
    report.row("database restarted", storm)
    await storm.close()


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=10000)
    parser.add_argument("--seconds", type=float, default=5, help="without logins; of the outage")
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--option", action="append", default=[],
                        help="a further line, such as 'plugin_opt_max_waiting 8192'")
    args = parser.parse_args()
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if limit < args.clients + 1000:
        sys.exit(f"the limit of open files is {limit}; raise it with ulimit -n")
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    os.sched_setaffinity(0, {int(brokers.LOAD_CORE)})
    with Postgres() as server:
        server.sql(SCHEMA % args.clients)
        options = [*PLUGIN, "plugin_opt_connection " + server.connection, *args.option]
        with Cluster(workers=args.workers, options=options) as cluster:
            port = cluster.nodes[0].mqtt
            pipe, other_end = multiprocessing.Pipe()
            process = multiprocessing.Process(target=probe, args=(port, other_end))
            process.start()
            other_end.close()
            try:
                asyncio.run(run_phases(args, server, port, pipe))
            finally:
                process.kill()
                process.join()
            print(f"\nThe node's peak memory: {cluster.nodes[0].rss_kb('VmHWM') // 1024} MiB")


if __name__ == "__main__":
    main()
