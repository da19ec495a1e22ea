#!/usr/bin/env python3
"""Does a cost per item more than double when a node holds ten times as much?

    tests/bench/tenfold.py                      every dimension
    tests/bench/tenfold.py groups --scale 0.1   one, at a tenth of its sizes

For each dimension and both sizes, it fills a node, restarts it, calls the GET routes of the API
with a cold page cache, and runs the dimension's operations in random order. Costs are CPU time.
It exits with 1 if a cost more than doubles, or if a bystander's request waits too long."""
import argparse
import contextlib
import random
import sys
import threading
import time
import urllib.parse
import warnings

import system_modules  # noqa: F401
import brokers
import keyload
import usage
from brokers import mqtt
from commit_cost import thread_cpu_us
from keyload import KEY, over_http, over_mqtt, publish, subscribe
from testlib import page

GROWTH_MAX = 2
ROUTE_FLOOR_S = 0.002  # cheaper calls are mostly noise
FIRST = "0" * len(KEY)
GROUP = f"$queue/orders/{FIRST}"
DELAYED = "/mqtt/delayed/messages"
SEARCHES = [f"{DELAYED}?topic=none", f"{DELAYED}?delayed_id=none&sort=due", f"{DELAYED}?limit=1000",
            "/clients?like_clientid=none", "/subscriptions?topic=none",
            "/mqtt/retainer/messages?topic=%2B/none"]


def quoted(text):
    return urllib.parse.quote(text, safe="")


PARAMETERS = {"clientid": "device-0-" + FIRST, "subscription": quoted(GROUP), "kind": "users",
              "topic": quoted("devices/" + FIRST), "name": "order-" + FIRST, "username": "admin",
              "node": "avocet1@127.0.0.1", "id": "password_based:built_in_database"}


class Bystander(threading.Thread):
    """Sends a request through the log every 20 ms."""

    def __init__(self, node):
        super().__init__()
        self.client = node.client("bystander")
        self.stopping = threading.Event()
        self.longest_s = 0

    def run(self):
        while not self.stopping.is_set():
            began, before, self.longest_s = time.monotonic(), self.longest_s, float("inf")
            if self.client.publish("devices/bystander", b"x", qos=1, retain=True).reason < 0x80:
                self.longest_s = max(before, time.monotonic() - began)
            self.stopping.wait(0.02)


class Trial:
    """One node at one size. `found` maps a title to CPU seconds per item and the longest wait."""

    def __init__(self, nodes, size, usual):
        self.nodes, self.node, self.size = nodes, nodes.nodes[0], size
        self.keys = random.Random(1).sample(range(size), size)
        self.some = random.Random(2).sample(self.keys, usual // 2)
        self.found = {}

    def cpu_s(self):
        return usage.cpu_s(self.node.process.pid)

    @contextlib.contextmanager
    def watched(self):
        try:
            usage.evict_state(self.node.process.pid)
        except PermissionError:
            warnings.warn("without CAP_SYS_NICE, the page cache stays warm")
        bystander = Bystander(self.node)
        bystander.start()
        try:
            yield bystander
        finally:
            bystander.stopping.set()
            bystander.join()

    @contextlib.contextmanager
    def measured(self, title, items, watch=True):
        with self.watched() if watch else contextlib.nullcontext() as bystander:
            before = self.cpu_s()
            yield
            cost_s = self.cpu_s() - before
        self.found[title] = (cost_s / items, bystander.longest_s if watch else 0)

    def fill(self, title):
        """At full speed, backpressure delays every publisher, so no bystander is watched."""
        return self.measured(title, self.size, watch=False)

    def send(self, title, packet, **options):
        with self.measured(title, len(self.some)):
            over_mqtt(self.nodes, packet, self.some, window=10, **options)

    def checkpoints_cpu_s(self):
        """The CPU time that it takes to write the changes that no checkpoint has yet."""
        before_us = thread_cpu_us(self.node, "checkpoint")
        applied = self.node.call("/cluster")["applied_index"]
        self.node.client("last").publish("devices/last", b"x", qos=1, retain=True)
        brokers.wait_until(lambda: self.node.call("/cluster")["checkpoint_index"] >= applied,
                           60, "a checkpoint")
        return (thread_cpu_us(self.node, "checkpoint") - before_us) / 1e6

    def send_to_all(self, title, packet):
        """send() may end before its checkpoint or a sweep begins. This includes both."""
        title += ", for all and with checkpoints"
        keys = random.Random(3).sample(self.keys, self.size)
        with self.measured(title, self.size):
            over_mqtt(self.nodes, packet, keys, window=10)
        cost_s, wait_s = self.found[title]
        self.found[title] = (cost_s + self.checkpoints_cpu_s() / self.size, wait_s)

    def reader_is_idle(self):
        before_us = thread_cpu_us(self.node, "reader")
        time.sleep(0.3)
        return thread_cpu_us(self.node, "reader") == before_us

    def restart(self):
        assert self.node.terminate(120) == 0
        self.node.start()
        self.node.wait_serving(300)
        brokers.wait_until(self.reader_is_idle, 300, "the history's index is rebuilt")
        self.found["restart"] = (self.cpu_s() / self.size, 0)

    def call(self, path):
        before = self.cpu_s()
        status, answer = self.node.api("/api/v5" + path)
        assert status < 500, (path, status, answer)
        return self.cpu_s() - before

    def routes(self, *scanning):
        """A route that begins with one of `scanning` may visit every item. Others count per call.
        Routes about things that no dimension creates are left out, and so is the state's hash."""
        paths = [path for path, methods in self.node.call("/openapi.json")["paths"].items()
                 if "get" in methods and path != "/cluster/state"]
        for path in paths + SEARCHES:
            try:
                url = path.format(**PARAMETERS)
            except KeyError:
                continue
            with self.watched() as bystander:
                cost_s = max(min(self.call(url) for _ in range(3)), ROUTE_FLOOR_S)
            items = self.size if path.startswith(scanning) else 1
            self.found["GET " + path] = (cost_s / items, bystander.longest_s)


def timeout(delay_s, payload):
    return publish(f"$delayed/{delay_s};id=order-{KEY}/orders/{KEY}", payload)


def timeouts(t):
    with t.fill("schedule"):
        over_mqtt(t.nodes, timeout(86400, bytes(64)), t.keys)
    t.restart()
    t.routes(DELAYED + "?topic", DELAYED + "?delayed_id")
    t.some, rest = t.some[:len(t.some) // 50], t.some[len(t.some) // 50:]
    t.send("cancel by name", timeout(0, b""))
    t.some, rest = rest[:len(t.some)], rest[len(t.some):]
    t.send("postpone", timeout(90000, bytes(64)))
    with t.measured("cancel by topic", len(rest)):
        over_http(t.nodes, "DELETE", f"{DELAYED}/orders%2F{KEY}", None, rest)


def payloads(t):
    """The items are the bytes of each of 600 time-outs."""
    with t.fill("schedule"):
        over_mqtt(t.nodes, timeout(86400, bytes(t.size)), range(600), connections=2, window=1)
    t.restart()
    t.routes(DELAYED)
    with t.measured("cancel all", t.size):
        while "cursor" in t.node.call(DELAYED, "DELETE"):
            pass


def sessions(t):
    with t.fill("connect and subscribe"):
        keyload.add_sessions(t.nodes, t.keys)
    t.restart()
    t.routes("/clients?", "/subscriptions", "/topics", "/slow_subscriptions")
    t.send("queue a message", publish(f"devices/{KEY}", bytes(64)))
    t.send_to_all("queue a message", publish(f"devices/{KEY}", bytes(64)))


def subscriptions(t):
    with t.fill("subscribe"):
        over_mqtt(t.nodes, subscribe(f"devices/{KEY}/+"), t.keys, connections=t.size // 100,
                  window=10, session="device-0-")
    t.restart()
    t.routes("/clients?", "/subscriptions", "/topics", "/slow_subscriptions")
    t.send("queue a message", publish(f"devices/{KEY}/a", bytes(64)))


def retained(t):
    with t.fill("retain"):
        over_mqtt(t.nodes, publish(f"devices/{KEY}", bytes(64), retain=True), t.keys)
    t.restart()
    t.routes("/mqtt/retainer/messages?")
    t.send("replace", publish(f"devices/{KEY}", bytes(65), retain=True))
    t.send("clear", publish(f"devices/{KEY}", retain=True))
    t.send_to_all("replace", publish(f"devices/{KEY}", bytes(64), retain=True))
    t.send_to_all("clear", publish(f"devices/{KEY}", retain=True))


def declare(t, keys, **policy):
    over_http(t.nodes, "PUT", "/shared_groups/" + quoted(f"$queue/orders/{KEY}"),
              {"declared": True, **policy}, keys, connections=16)


def groups(t):
    with t.fill("declare"):
        declare(t, t.keys)
    t.restart()
    t.routes("/shared_groups", "/shared_policies", "/tenant_usage", "/backlogs", "/prometheus")
    t.send("queue a job", publish(f"orders/{KEY}", bytes(64)))
    t.send_to_all("queue a job", publish(f"orders/{KEY}", bytes(64)))
    with t.measured("change a policy", len(t.some)):
        declare(t, t.some, max_deliveries=3)


def members(t):
    declare(t, [0], strategy="least_inflight")
    with t.fill("join"):
        clients = [t.node.client(f"member-{key}", clean=False, expiry=3600) for key in t.keys]
        for client in clients:
            client.subscribe(GROUP, qos=1)
    t.routes("/shared_groups/", "/clients?", "/subscriptions", "/topics", "/slow_subscriptions")
    t.send("assign a job", publish(f"orders/{FIRST}", bytes(64)), connections=1)
    t.restart()


def dead_letters(t):
    declare(t, [0], max_deliveries=1)
    with t.fill("reject"):
        over_mqtt(t.nodes, publish(f"orders/{FIRST}", bytes(64)), t.keys)
        client = t.node.client("member")
        client.subscribe(GROUP, qos=1)
        for _ in t.keys:
            job = client.message(ack=False)
            client.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2) + b"\x80"))
        brokers.wait_until(lambda: t.node.call("/shared_groups/" + quoted(GROUP))[
            "dead_letters_stored"] == t.size, 60, "all jobs are dead letters")
    t.restart()
    t.routes()


def connections(t):
    body = {"topic": "orders/close", "payload": "x", "delay_s": 86400}
    with t.measured("PUT", 20 * t.size, watch=False):
        over_http(t.nodes, "PUT", f"/mqtt/delayed/names/{KEY}", body, range(20 * t.size), t.size)


USUAL_SIZES = {timeouts: 100000, payloads: 100000, sessions: 10000, subscriptions: 50000,
               retained: 50000, groups: 3000, members: 500, dead_letters: 10000, connections: 500}


def measure(dimension, usual):
    """Maps each title to the cost at both sizes, their ratio, and the wait at the larger."""
    trials = []
    for size in (usual, 10 * usual):
        # Hashing passwords would hide the cost of a session.
        with keyload.cluster(1, logins=dimension is not sessions) as nodes:
            trials.append(Trial(nodes, size, usual))
            dimension(trials[-1])
    small, large = (trial.found for trial in trials)
    return {title: (1e6 * small[title][0], 1e6 * cost_s, cost_s / small[title][0], 1000 * wait_s)
            for title, (cost_s, wait_s) in large.items()}


def compare(dimension, options):
    """Returns the number of flagged rows. A flag must appear in two runs."""
    def flags(row):
        return ["GROWS"] * (row[2] > GROWTH_MAX) + ["STALLS"] * (row[3] > options.wait_ms)

    usual = max(100, round(USUAL_SIZES[dimension] * options.scale))
    rows = measure(dimension, usual)
    if any(map(flags, rows.values())):
        again = measure(dimension, usual)
        rows = {title: again[title] if flags(row) else row for title, row in rows.items()}
    for title, row in rows.items():
        if flags(row) or options.verbose or not title.startswith("GET"):
            print(page.line([f"{dimension.__name__}, {usual:,}", title, *map(brokers.text, row),
                             " ".join(flags(row))]), flush=True)
    return sum(bool(flags(row)) for row in rows.values())


def main():
    known = {dimension.__name__: dimension for dimension in USUAL_SIZES}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dimensions", nargs="*", default=list(known), help=", ".join(known))
    parser.add_argument("--scale", type=float, default=1, help="factor for all sizes")
    parser.add_argument("--wait-ms", type=float, default=100, help="the bystander's limit")
    parser.add_argument("--verbose", action="store_true", help="also print unflagged routes")
    options = parser.parse_args()
    if not set(options.dimensions) <= set(known):
        parser.error("the dimensions are " + ", ".join(known))
    print(page.line(["Dimension", "Operation", "CPU µs", "At ten times", "Ratio", "Wait ms", ""]))
    before = usage.totals([])
    flagged = sum(compare(known[name], options) for name in options.dimensions)
    print(f"{flagged} flagged; steal time {usage.steal_percent(usage.totals([]) - before):.1f} %")
    sys.exit(flagged > 0)


if __name__ == "__main__":
    main()
