#!/usr/bin/env python3
"""Benchmarks of sinks at default settings, with QoS 1 messages of 128 bytes.

  sinks.py faults [TYPE...]      an outage, a slow destination, a restart and a killed node
  sinks.py throughput [TYPE...]  the time to empty a backlog, beside the destination's own loader
  sinks.py batching http         the same with one message in each request, and with many
  sinks.py failing [TYPE...]     the same on three nodes whose leader is killed, with 1 % of the
                                 messages failing for ever and without
  sinks.py slots http            the busy slots, with requests of 10 ms of which 1 % take 5 s

The types are http, postgresql and kafka. AVOCETD names the daemon (default: preset release).
The exit status is 1 if a message is missing."""
import argparse
import concurrent.futures
import contextlib
import random
import socket
import statistics
import struct
import sys
import time

import brokers
import harness
import sink_destinations as destinations
from webserver import WebServer

PATH = "/api/v5/sinks/bench"
CONNECT = b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
BURST = 100  # messages that the publisher sends before it waits for their acknowledgements
PHASE_S = 12


class Cluster(harness.Cluster):
    node = brokers.Node
    workers = 1


def open_destination(kind, count, unique):
    if kind == "postgresql":
        return destinations.Postgresql(unique)
    return destinations.Http() if kind == "http" else destinations.Kafka(count)


def encode_publish(number, topic_of):
    topic = topic_of(number).encode()
    body = (struct.pack(">H", len(topic)) + topic + struct.pack(">H", number % 65535 + 1)
            + destinations.payload_of(number).encode())
    return bytes([0x32, len(body) & 0x7F | 0x80, len(body) >> 7]) + body


def publish(nodes, count, duration_s=0, burst=BURST, topic_of=destinations.topic_of):
    """Publishes until every message is acknowledged, and changes the node after a failure."""
    began = time.monotonic()
    done = 0
    for attempt in range(600):
        port = nodes[attempt % len(nodes)].mqtt
        with (contextlib.suppress(OSError),
              socket.create_connection(("127.0.0.1", port), 30) as connection,
              connection.makefile("rb") as replies):
            connection.sendall(CONNECT)
            connected = replies.read(4) == b"\x20\x02\x00\x00"
            while connected and done < count:
                time.sleep(max(0, began + duration_s * done / count - time.monotonic()))
                numbers = range(done, min(count, done + burst))
                connection.sendall(b"".join(encode_publish(n, topic_of) for n in numbers))
                connected = replies.read(4 * len(numbers)) == b"".join(
                    struct.pack(">BBH", 0x40, 2, n % 65535 + 1) for n in numbers)
                done += len(numbers) if connected else 0
        if done == count:
            return
        time.sleep(0.1)
    raise AssertionError("the cluster does not accept messages")


def call(cluster, method, path="", body=None):
    node = next(node for node in cluster.nodes if node.alive())
    for _ in range(100):
        status, answer = node.api(PATH + path, method, body, timeout=60)
        if status not in (409, 503, 504):  # these occur during a change of leader
            break
        time.sleep(0.1)
    assert status == 200, answer
    return answer["status"]


def wait_until_empty(cluster):
    harness.wait_until(lambda: call(cluster, "GET")["backlog"] == 0, 600, "an empty backlog")


def check(destination, count, failed=frozenset()):
    """Returns the copies with a repeated id, and those that the publisher has repeated."""
    received = destination.received()
    numbers = {number for _, number in received}
    missing = len(set(range(count)) - failed - numbers)
    if missing:
        sys.exit(f"{missing} of {count} messages are missing")
    distinct = set(received)
    assert len({name for name, _ in distinct}) == len(distinct), "two messages have the same id"
    return len(received) - len(distinct), len(distinct) - len(numbers)


class Observer:
    """Prints the backlog and the largest node's memory for each phase of a run."""

    def __init__(self, cluster):
        self.cluster = cluster

    def memory_mib(self):
        return max(node.rss_kb("RssAnon") for node in self.cluster.nodes if node.alive()) / 1024

    def phase(self, name, seconds):
        peak_mib = 0
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            peak_mib = max(peak_mib, self.memory_mib())
            time.sleep(0.1)
        status = call(self.cluster, "GET")
        print(f"  {name:<28} {status['state']:<9} backlog {status['backlog']:>7,}"
              f"   peak memory {peak_mib:4.0f} MiB", flush=True)


def inject_faults(cluster, destination, outage_s):
    observer = Observer(cluster)
    observer.phase("normal", PHASE_S)
    destination.stop()
    for third in (1, 2, 3):
        observer.phase(f"down for {outage_s * third // 3} s", outage_s / 3)
    destination.start()
    observer.phase("up again", 3 * PHASE_S)  # longer than the longest back-off
    destination.set_slow(True)
    observer.phase("slow", PHASE_S)

    name = call(cluster, "GET")["node"]
    runner = next(node for node in cluster.nodes if name.startswith(f"avocet{node.number}@"))
    runner.kill()
    observer.phase("slow, sink's node killed", PHASE_S)
    runner.start()
    runner.wait_serving(120)

    destination.stop()
    destination.start()
    destination.set_slow(False)
    observer.phase("destination restarted", PHASE_S)


def faults(kind, args):
    duration_s = args.outage + 7 * PHASE_S
    print(f"{kind}: {args.messages:,} messages in {duration_s} s, three nodes")
    with (open_destination(kind, args.messages, unique=False) as destination,
          Cluster(3) as cluster, concurrent.futures.ThreadPoolExecutor() as pool):
        call(cluster, "PUT", body={"filter": "bench/#", **destination.settings})
        publisher = pool.submit(publish, cluster.nodes, args.messages, duration_s)
        inject_faults(cluster, destination, args.outage)
        publisher.result()
        wait_until_empty(cluster)
        repeated, republished = check(destination, args.messages)
        print(f"  missing 0, dead letters {call(cluster, 'GET')['dead_letters']}, duplicates with "
              f"the same id {repeated}, repeated by the publisher {republished}", flush=True)


def drain(cluster, destination, count, **more):
    """Returns the seconds from resuming a sink until its backlog is empty."""
    call(cluster, "PUT", body={"filter": "bench/#", "paused": True,
                               **destination.settings, **more})
    publish(cluster.nodes, count, burst=1000)
    assert call(cluster, "GET")["backlog"] == count
    began = time.monotonic()
    call(cluster, "POST", "/resume")
    wait_until_empty(cluster)
    return time.monotonic() - began


def throughput(kind, args):
    print(f"{kind}: {args.messages:,} messages, {args.nodes} node(s), "
          f"median (range) of {args.rounds} alternating rounds")
    with (open_destination(kind, args.messages, unique=True) as destination,
          Cluster(args.nodes) as cluster):
        rates = {name: [] for name in ("sink", *destination.loaders)}
        for _ in range(args.rounds):
            rates["sink"].append(args.messages / drain(cluster, destination, args.messages))
            check(destination, args.messages)
            destination.clear()
            for name, load in destination.loaders.items():
                rates[name].append(args.messages / load(args.messages))
                assert len(destination.received()) == args.messages
                destination.clear()
    for name, rounds in rates.items():
        ratio = statistics.median(rates["sink"]) / statistics.median(rounds)
        print(f"  {name:<8} {statistics.median(rounds):>9,.0f}/s ({min(rounds):,.0f} to "
              f"{max(rounds):,.0f})" + ("" if name == "sink" else f"   ratio {ratio:.2f}"),
              flush=True)


def batching(kind, args):
    assert kind == "http", "only HTTP has batch_format"
    variants = {"one message a request": {}, "batch_format lines": {"batch_format": "lines"}}
    rates = {name: [] for name in variants}
    with destinations.Http() as destination, Cluster(args.nodes) as cluster:
        for name, settings in [*variants.items()] * args.rounds:
            rates[name].append(args.messages / drain(cluster, destination, args.messages,
                                                     **settings))
            check(destination, args.messages)
            destination.clear()
    single = statistics.median(rates["one message a request"])
    for name, rounds in rates.items():
        print(f"  {name:<22} {statistics.median(rounds):>9,.0f}/s ({min(rounds):,.0f} to "
              f"{max(rounds):,.0f})   ratio {statistics.median(rounds) / single:.2f}", flush=True)


def slots(kind, args):
    assert kind == "http", "only HTTP has concurrency"
    concurrency, duration_s, chance, spans = 8, 30, random.Random(1), []

    def answer(request):
        seconds = 5 if chance.random() < 0.01 else 0.01
        spans.append((time.monotonic(), seconds))
        time.sleep(seconds)
        return 204, b""

    service = WebServer(answer)
    with Cluster(args.nodes) as cluster:
        call(cluster, "PUT", body={"type": "http", "filter": "bench/#", "url": service.url("/"),
                                   "concurrency": concurrency, "paused": True})
        publish(cluster.nodes, 10000, burst=1000)
        call(cluster, "POST", "/resume")
        time.sleep(duration_s + 1)
    service.stop()
    end = spans[0][0] + duration_s
    busy_s = sum(min(seconds, end - start) for start, seconds in spans if start < end)
    print(f"  {busy_s / (concurrency * duration_s):.0%} of {concurrency} slots were busy")


def drain_past_failures(kind, args, failed):
    """Returns the seconds until the acceptable messages are delivered."""
    def topic_of(number):
        return destinations.topic_of(number) + ("/no" if number in failed else "/ok")

    def backlog():
        # A request that was forwarded to the killed leader would wait for seconds.
        try:
            status, answer = survivor.api(PATH, timeout=0.25)
        except OSError:
            return args.messages
        return answer["status"]["backlog"] if status == 200 else args.messages

    with open_destination(kind, args.messages, unique=False) as destination, Cluster(3) as cluster:
        destination.select_topics()
        call(cluster, "PUT", body={"filter": "bench/#", "paused": True, **destination.settings})
        publish(cluster.nodes, args.messages, burst=1000, topic_of=topic_of)
        assert call(cluster, "GET")["backlog"] == args.messages
        leader, survivor = cluster.leader(), cluster.followers()[0]
        began = time.monotonic()
        call(cluster, "POST", "/resume")
        if not args.no_kill:
            harness.wait_until(lambda: backlog() < args.messages * 0.75, 600, "a quarter")
            leader.kill()
        harness.wait_until(lambda: backlog() == len(failed), 600, "all acceptable messages")
        seconds = time.monotonic() - began
        check(destination, args.messages, failed)
        assert survivor.api(PATH, timeout=60)[1]["status"]["dead_letters"] == 0
        return seconds


def failing(kind, args):
    print(f"{kind}: {args.messages:,} messages, three nodes"
          f"{'' if args.no_kill else ', leader killed'}, "
          f"median (range) of {args.rounds} alternating rounds")
    scattered = set(random.Random(1).sample(range(args.messages), args.messages // 100))
    cases = {"no failures": set(), "1 % failing": scattered}
    rates = {name: [] for name in cases}
    for _ in range(args.rounds):
        for name, failed in cases.items():
            seconds = drain_past_failures(kind, args, failed)
            rates[name].append((args.messages - len(failed)) / seconds)
    for name, rounds in rates.items():
        ratio = statistics.median(rounds) / statistics.median(rates["no failures"])
        print(f"  {name:<12} {statistics.median(rounds):>9,.0f}/s ({min(rounds):,.0f} to "
              f"{max(rounds):,.0f})   missing 0   ratio {ratio:.2f}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    benchmarks = {"faults": faults, "failing": failing, "throughput": throughput,
                  "batching": batching, "slots": slots}
    kinds = ["http", "postgresql", "kafka"]
    parser.add_argument("benchmark", choices=benchmarks)
    parser.add_argument("types", nargs="*", metavar="TYPE")
    parser.add_argument("--messages", type=int, default=100000, help="default: 100000")
    parser.add_argument("--outage", type=int, default=60, help="faults: seconds (default: 60)")
    parser.add_argument("--rounds", type=int, default=3, help="default: 3")
    parser.add_argument("--no-kill", action="store_true", help="failing: keep the leader")
    parser.add_argument("--nodes", type=int, default=1, help="throughput: default: 1")
    args = parser.parse_args()
    if set(args.types) - set(kinds):
        parser.error("the types are " + ", ".join(kinds))
    if args.messages <= 0 or args.messages % destinations.BATCH_SIZE != 0:
        parser.error(f"--messages must be a positive multiple of {destinations.BATCH_SIZE}")
    for kind in args.types or kinds:
        benchmarks[args.benchmark](kind, args)


if __name__ == "__main__":
    main()
