#!/usr/bin/env python3
"""Order time-outs: schedule them, cancel 90 % in random order, and consume the rest when they fire.

    tests/bench/orders.py                            MQTT, HTTPS and BullMQ
    tests/bench/orders.py mqtt --released --no-fire  alternating rounds with the previous release

Avocet checks a login and an ACL, or an API key. BullMQ uses one Redis server with `appendfsync
always`; install it with `npm install --prefix build/bullmq bullmq@5`. REDIS_SERVER can name Valkey.

CPU time is that of all servers, and bytes are those that one server writes. Both are per operation,
and include the following checkpoint. About 1,000 time-outs are due at each full second."""
import argparse
import contextlib
import json
import os
import random
import socket
import statistics
import subprocess
import tempfile
import time

import brokers
import keyload
import page
import usage
from brokers import mqtt
from keyload import KEY, TIME

PAYLOAD = "not paid".ljust(64, ".")
ORDERS_PER_DUE_S = 10000
CHECKPOINT_S = 11
NEAR_S = 12  # so that no time-out has been read back into memory when it is cancelled
COLUMNS = {"schedule_per_s": "Scheduled/s", "schedule_cpu": "CPU µs", "schedule_bytes": "Bytes",
           "cancel_per_s": "Cancelled/s", "cancel_cpu": "CPU µs", "cancel_bytes": "Bytes",
           "cancel_faults": "Disk reads of the cluster threads", "memory_mb": "MB",
           "late_p50": "Lateness ms: median", "late_p99": "p99", "steal": "Steal %"}


class Mqtt:
    """16 connections with 100 requests in flight each."""
    slowest_per_s = 20000
    https = False

    def __init__(self, stack, options, program):
        self.options = options
        self.nodes = stack.enter_context(
            keyload.cluster(options.nodes, program, self.https, options.option))
        self.pids = self.nodes.pids()

    def schedule(self, keys, clock):
        topic = f"$delayed/{TIME};id=order-{KEY}/orders/{KEY}/close"
        return keyload.over_mqtt(self.nodes, keyload.publish(topic, PAYLOAD.encode()), keys,
                                 clock=clock)

    def cancel(self, keys):
        packet = keyload.publish(f"$delayed/0;id=order-{KEY}/orders/{KEY}/close")
        return keyload.over_mqtt(self.nodes, packet, keys, rate=self.options.cancel_rate)

    def pending(self):
        return self.nodes.leader().call("/mqtt/delayed")["count"]

    def consume(self, count, until_s):
        client = self.nodes.nodes[-1].client("closer")
        client.subscribe("$queue/orders/+/close", qos=1)
        arrivals = []
        while len(arrivals) < count and (first := client.receive(until_s - time.time())):
            now = time.time()
            jobs = [first, *iter(client.take, None)]
            client.send(b"".join(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2)) for job in jobs))
            arrivals += [(int(job.topic.split("/")[1]), now) for job in jobs]
        client.disconnect()
        return arrivals


class Http(Mqtt):
    """One request in flight on each connection."""
    slowest_per_s = 4000
    path = f"/mqtt/delayed/names/order-{KEY}"

    def schedule(self, keys, clock):
        body = {"topic": f"orders/{KEY}/close", "payload": PAYLOAD, "due_at": TIME}
        return keyload.over_http(self.nodes, "PUT", self.path, body, keys,
                                 self.options.connections, clock=clock)

    def cancel(self, keys):
        return keyload.over_http(self.nodes, "DELETE", self.path, None, keys,
                                 self.options.connections, rate=self.options.cancel_rate)


class Https(Http):
    https = True


class BullMq:
    """One Node.js process, with as many requests in flight as over MQTT."""
    slowest_per_s = 4000

    def __init__(self, stack, *_):
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="avocet-bench-"))
        self.port = brokers.free_ports(1)[0]
        server = stack.enter_context(subprocess.Popen(
            [os.environ.get("REDIS_SERVER", "redis-server"), "--bind", "127.0.0.1",
             "--port", str(self.port), "--dir", folder, "--save", "", "--appendonly", "yes",
             "--appendfsync", "always", "--requirepass", keyload.PASSWORD],
            stdout=subprocess.DEVNULL))
        stack.callback(server.terminate)
        self.pids = [server.pid]
        brokers.wait_until(lambda: self.pending() == 0, 30, "Redis serves")

    def run(self, step, **task):
        task.update(step=step, port=self.port, password=keyload.PASSWORD, in_flight=1600)
        return json.loads(subprocess.run(
            ["node", brokers.HERE + "/orders_bullmq.js"], input=json.dumps(task).encode(),
            env={**os.environ, "NODE_PATH": brokers.ROOT + "/build/bullmq/node_modules"},
            check=True, stdout=subprocess.PIPE).stdout)

    def schedule(self, keys, clock):
        return self.run("schedule", keys=keys, clock=clock, payload=PAYLOAD)

    def cancel(self, keys):
        return self.run("cancel", keys=keys)

    def pending(self):
        with (contextlib.suppress(ConnectionRefusedError),
              socket.create_connection(("127.0.0.1", self.port), 10) as redis):
            redis.sendall(f"AUTH {keyload.PASSWORD}\nZCARD bull:orders:delayed\nQUIT\n".encode())
            return int(redis.makefile().readlines()[1][1:])

    def consume(self, count, until_s):
        return self.run("consume", count=count, until_s=until_s)


SYSTEMS = {"mqtt": Mqtt, "http": Http, "https": Https, "bullmq": BullMq}


def phase(system, name, keys, *arguments):
    before = usage.totals(system.pids)
    per_s = getattr(system, name)(keys, *arguments)["per_s"]
    memory = usage.memory(system.pids)
    time.sleep(CHECKPOINT_S)
    used = usage.totals(system.pids) - before
    return {name + "_per_s": per_s, name + "_cpu": 1e6 * used["cpu_s"] / len(keys),
            name + "_bytes": used["written"] / len(system.pids) / len(keys),
            name + "_faults": used["cluster_faults"], name + "_mb": memory / 1e6}


def fire(system, unpaid, first_due_s):
    if time.time() > first_due_s - 2:
        raise SystemExit("the first time-outs are due already; raise --patience")
    before = usage.totals([])
    arrivals = system.consume(len(unpaid), first_due_s + max(unpaid) // ORDERS_PER_DUE_S + 120)
    assert sorted(key for key, _ in arrivals) == sorted(unpaid), "the wrong time-outs fired"
    late_ms = sorted(1000 * (at - first_due_s - key // ORDERS_PER_DUE_S) for key, at in arrivals)
    return {"late_p50": late_ms[len(late_ms) // 2], "late_p99": late_ms[len(late_ms) * 99 // 100],
            "steal": usage.steal_percent(usage.totals([]) - before)}


def measure(name, options, program=brokers.AVOCETD):
    keys = list(range(options.orders))
    shuffled = random.Random(1).sample(keys, len(keys))
    unpaid, paid = shuffled[:len(keys) // 10], shuffled[len(keys) // 10:]
    with contextlib.ExitStack() as stack:
        system = SYSTEMS[name](stack, options, program)
        work_s = len(keys) / system.slowest_per_s + len(paid) / (
            options.cancel_rate or system.slowest_per_s)
        lead_s = 86400 if options.no_fire else options.patience * work_s + CHECKPOINT_S + NEAR_S + 5
        first_due_s = round(time.time() + lead_s)
        result = phase(system, "schedule", keys, (first_due_s, ORDERS_PER_DUE_S))
        assert system.pending() == len(keys)
        if options.cold:
            for pid in system.pids:
                usage.evict_state(pid)
        result |= phase(system, "cancel", paid)
        result["memory_mb"] = max(result["schedule_mb"], result["cancel_mb"])
        if not options.no_fire:
            result |= fire(system, unpaid, first_due_s)
        assert system.pending() == len(unpaid) * options.no_fire
    return result


def compare(name, options):
    programs = {name: brokers.AVOCETD}
    if options.released and name != "bullmq":
        programs[name + ", released"] = brokers.released_program()
    rounds = [[measure(name, options, program) for program in programs.values()]
              for _ in range(options.rounds)]
    rows = {title: {key: statistics.median(result[key] for result in results) for key in results[0]}
            for title, results in zip(programs, zip(*rounds))}
    if len(rows) == 2:
        new, old = rows.values()
        rows[name + ", ratio"] = {key: new[key] / old[key] for key in new if old[key]}
    for title, row in rows.items():
        print(page.line([title, *(brokers.text(row[key]) if key in row else "-"
                                  for key in COLUMNS)]), flush=True)


def parse_options(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("systems", nargs="*", default=["mqtt", "https", "bullmq"],
                        help=", ".join(SYSTEMS))
    parser.add_argument("--orders", type=int, default=200000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--connections", type=int, default=64, help="for HTTP")
    parser.add_argument("--cancel-rate", type=int, default=0, help="Avocet's; default: full speed")
    parser.add_argument("--patience", type=float, default=1,
                        help="factor for the time before the first time-out is due")
    parser.add_argument("--option", action="append", default=[], help="a line of avocet.conf")
    parser.add_argument("--cold", action="store_true", help="cancel with a cold page cache")
    parser.add_argument("--no-fire", action="store_true", help="end after the cancellations")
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
