#!/usr/bin/env python3
"""Orders: each gets a time-out, 90 % are paid in random order, and a worker consumes all outcomes.

    tests/bench/orders.py                            MQTT, HTTPS, and HTTPS in bulk
    tests/bench/orders.py mqtt --released --no-fire  alternating rounds with the previous release

A time-out has a name and `once`. A payment has a deduplication key, and cancels the time-out in the
same step. Avocet checks a login and an ACL, or an API key. The load generator is written in C, so
this shows the capacity of the broker. race.py measures the libraries.

CPU time is that of all servers, and bytes are those that one server writes. Both are per operation,
and include the following checkpoint. "Leader" is the CPU time of the leader's cluster thread, which
limits the rate on larger machines. About 1,000 time-outs are due at each full second."""
import argparse
import concurrent.futures
import contextlib
import random
import time

import system_modules  # noqa: F401
import brokers
import keyload
import usage
from keyload import KEY, TIME
from testlib import page

PAYLOAD = "order".ljust(64, ".")
QUEUE = "$queue/orders/+/+"
ORDERS_PER_DUE_S = 10000
CHECKPOINT_S = 11
NEAR_S = 12  # so that no time-out has been read back into memory when it is paid
COLUMNS = {"schedule_per_s": "Scheduled/s", "schedule_cpu": "CPU µs", "schedule_leader": "Leader",
           "schedule_bytes": "Bytes", "pay_per_s": "Paid/s", "pay_cpu": "CPU µs",
           "pay_leader": "Leader", "pay_bytes": "Bytes",
           "pay_faults": "Disk reads of the cluster threads", "memory_mb": "MB",
           "fire_cpu": "Fired: CPU µs", "late_p50": "Lateness ms: median", "late_p99": "p99",
           "steal": "Steal %"}


class Mqtt:
    """16 connections with 100 requests in flight each."""
    slowest_per_s = 15000
    https = False

    def __init__(self, stack, options, program):
        self.options = options
        self.nodes = stack.enter_context(keyload.cluster(
            options.nodes, program, self.https,
            [f"shared_group {QUEUE} declared=true", *options.option]))
        self.pids = self.nodes.pids()
        self.leader = self.nodes.leader().process.pid
        self.worker = (self.nodes.followers() or self.nodes.nodes)[0].client("worker")
        stack.callback(self.worker.close)
        self.worker.subscribe(QUEUE, qos=1)
        once = "" if options.cancel else ";once"
        self.timeout_topic = f"$delayed/{TIME};id=order-{KEY}{once}/orders/{KEY}/close"
        self.cancel_topic = f"$delayed/0;id=order-{KEY}/orders/{KEY}/close"

    def schedule(self, keys, clock):
        return keyload.over_mqtt(self.nodes, keyload.publish(self.timeout_topic, PAYLOAD.encode()),
                                 keys, clock=clock)

    def pay(self, keys):
        packet = keyload.publish(f"orders/{KEY}/paid", PAYLOAD.encode(), properties={
            "dedup-id": f"payment-{KEY}", "delayed-cancel": f"order-{KEY}"})
        return keyload.over_mqtt(self.nodes, packet, keys, rate=self.options.pay_rate)

    def cancel(self, keys):
        return keyload.over_mqtt(self.nodes, keyload.publish(self.cancel_topic), keys,
                                 rate=self.options.pay_rate)

    def pending(self):
        return self.nodes.leader().call("/mqtt/delayed")["count"]

    def consume(self, count, until_s):
        """Returns (key, time) for each job. The tests' own parser would limit the rate."""
        sock, data, arrivals = self.worker.sock, b"", []
        while len(arrivals) < count:
            sock.settimeout(until_s - time.time())
            more = sock.recv(1 << 18)
            assert more, "the worker was disconnected"
            data, at, acks, now = data + more, 0, [], time.time()
            while at + 3 <= len(data):
                size, body = data[at + 1], at + 2
                if size > 127:
                    size, body = size - 128 + 128 * data[body], body + 1
                if body + size > len(data):
                    break
                topic_end = body + 2 + data[body + 1]
                arrivals.append((int(data[body + 2:topic_end].split(b"/")[1]), now))
                acks.append(b"\x40\2" + data[topic_end:topic_end + 2])
                at = body + size
            data = data[at:]
            sock.sendall(b"".join(acks))
        return arrivals


class Http(Mqtt):
    """One request in flight on each connection."""
    slowest_per_s = 4000
    path = f"/mqtt/delayed/names/order-{KEY}"
    payment = {"topic": f"orders/{KEY}/paid", "payload": PAYLOAD, "dedup_id": f"payment-{KEY}",
               "delayed_cancel": f"order-{KEY}"}

    def schedule(self, keys, clock):
        body = {"topic": f"orders/{KEY}/close", "payload": PAYLOAD, "due_at": TIME,
                "once": not self.options.cancel}
        return keyload.over_http(self.nodes, "PUT", self.path, body, keys,
                                 self.options.connections, clock=clock)

    def pay(self, keys):
        return keyload.over_http(self.nodes, "POST", "/publish", self.payment, keys,
                                 self.options.connections, rate=self.options.pay_rate)

    def cancel(self, keys):
        return keyload.over_http(self.nodes, "DELETE", self.path, None, keys,
                                 self.options.connections, rate=self.options.pay_rate)


class Https(Http):
    https = True


class Bulk(Https):
    """16 connections with one request of 100 messages in flight each, at full speed."""
    slowest_per_s = 12000

    def schedule(self, keys, clock):
        return keyload.in_bulk(self.nodes, {"topic": self.timeout_topic, "payload": PAYLOAD}, keys,
                               clock)

    def pay(self, keys):
        return keyload.in_bulk(self.nodes, self.payment, keys)

    def cancel(self, keys):
        return keyload.in_bulk(self.nodes, {"topic": self.cancel_topic, "payload": ""}, keys)


SYSTEMS = {"mqtt": Mqtt, "http": Http, "https": Https, "bulk": Bulk}


def phase(system, name, count, work):
    """`work` returns the rate."""
    before, leader_before = usage.totals(system.pids), usage.totals([system.leader])
    per_s = work()
    memory = usage.memory(system.pids)
    time.sleep(CHECKPOINT_S)
    used = usage.totals(system.pids) - before
    leader_s = (usage.totals([system.leader]) - leader_before)["cluster_cpu_s"]
    return {name + "_per_s": per_s, name + "_cpu": 1e6 * used["cpu_s"] / count,
            name + "_leader": 1e6 * leader_s / count,
            name + "_bytes": used["written"] / len(system.pids) / count,
            name + "_faults": used["cluster_faults"], name + "_mb": memory / 1e6}


def pay(system, paid):
    """The time runs until the worker has the last payment."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        consumed = pool.submit(system.consume, len(paid), time.time() + 120 + len(paid) / 100)
        seconds = len(paid) / system.pay(paid)["per_s"]
        answered = time.time()
    arrivals = consumed.result()
    assert sorted(key for key, _ in arrivals) == sorted(paid), "the wrong payments arrived"
    return len(paid) / (seconds + max(0, arrivals[-1][1] - answered))


def fire(system, unpaid, first_due_s):
    if time.time() > first_due_s - 2:
        raise SystemExit("the first time-outs are due already; raise --patience")
    time.sleep(first_due_s - 2 - time.time())
    before = usage.totals(system.pids)
    arrivals = system.consume(len(unpaid), first_due_s + max(unpaid) // ORDERS_PER_DUE_S + 120)
    used = usage.totals(system.pids) - before
    assert sorted(key for key, _ in arrivals) == sorted(unpaid), "the wrong time-outs fired"
    late_ms = sorted(1000 * (at - first_due_s - key // ORDERS_PER_DUE_S) for key, at in arrivals)
    return {"late_p50": late_ms[len(late_ms) // 2], "late_p99": late_ms[len(late_ms) * 99 // 100],
            "fire_cpu": 1e6 * used["cpu_s"] / len(unpaid), "steal": usage.steal_percent(used)}


def measure(name, options, program=brokers.AVOCETD):
    keys = list(range(options.orders))
    shuffled = random.Random(1).sample(keys, len(keys))
    unpaid, paid = shuffled[:len(keys) // 10], shuffled[len(keys) // 10:]
    with contextlib.ExitStack() as stack:
        system = SYSTEMS[name](stack, options, program)
        work_s = len(keys) / system.slowest_per_s + len(paid) / (
            options.pay_rate or system.slowest_per_s)
        lead_s = 86400 if options.no_fire else options.patience * work_s + CHECKPOINT_S + NEAR_S + 5
        first_due_s = round(time.time() + lead_s)
        result = phase(system, "schedule", len(keys),
                       lambda: system.schedule(keys, (first_due_s, ORDERS_PER_DUE_S))["per_s"])
        assert system.pending() == len(keys)
        if options.cold:
            for pid in system.pids:
                usage.evict_state(pid)
        result |= phase(system, "pay", len(paid), lambda: (
            system.cancel(paid)["per_s"] if options.cancel else pay(system, paid)))
        result["memory_mb"] = max(result["schedule_mb"], result["pay_mb"])
        if not options.no_fire:
            result |= fire(system, unpaid, first_due_s)
        assert system.pending() == len(unpaid) * options.no_fire
    return result


def compare(name, options):
    programs = {name: brokers.AVOCETD}
    if options.released:
        programs[name + ", released"] = brokers.released_program()
    rounds = [[measure(name, options, program) for program in programs.values()]
              for _ in range(options.rounds)]
    rows = dict(zip(programs, map(brokers.medians, zip(*rounds))))
    if len(rows) == 2:
        new, old = rows.values()
        rows[name + ", ratio"] = {key: new[key] / old[key] for key in new if old[key]}
    for title, row in rows.items():
        print(page.line([title, *(brokers.text(row[key]) if key in row else "-"
                                  for key in COLUMNS)]), flush=True)


def parse_options(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("systems", nargs="*", default=["mqtt", "https", "bulk"],
                        help=", ".join(SYSTEMS))
    parser.add_argument("--orders", type=int, default=200000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--connections", type=int, default=64, help="for HTTP")
    parser.add_argument("--pay-rate", type=int, default=0, help="Avocet's; default: full speed")
    parser.add_argument("--cancel", action="store_true",
                        help="schedule without `once`, and cancel instead of paying")
    parser.add_argument("--patience", type=float, default=1,
                        help="factor for the time before the first time-out is due")
    parser.add_argument("--option", action="append", default=[], help="a line of avocet.conf")
    parser.add_argument("--cold", action="store_true", help="pay with a cold page cache")
    parser.add_argument("--no-fire", action="store_true", help="end after the payments")
    parser.add_argument("--released", action="store_true", help="also run the previous release")
    options = parser.parse_args(arguments)
    if not set(options.systems) <= set(SYSTEMS):
        parser.error("the systems are " + ", ".join(SYSTEMS))
    return options


def main():
    options = parse_options()
    print(page.line(["System", *COLUMNS.values()]), flush=True)
    for name in options.systems:
        compare(name, options)


if __name__ == "__main__":
    main()
