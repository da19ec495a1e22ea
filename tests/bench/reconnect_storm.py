#!/usr/bin/env python3
"""TLS devices with persistent sessions on three nodes, one of which is killed.

    tests/bench/reconnect_storm.py                   36,000 devices; the leader is killed
    tests/bench/reconnect_storm.py --devices 600     a quick trial

All devices of the killed node connect to the other nodes at once, with a full handshake. A device
that fails tries again after a second. A node needs a file descriptor for half of the devices.
Run it as root, so that it can raise the devices' priority."""
import argparse
import contextlib
import os
import resource
import signal
import time
import types

import system_modules  # noqa: F401
import backlog
import brokers
import loads
import usage
from harness import free_ports, wait_until
from testlib.tls_fleet import Fleet

TIME_LIMIT_S = 600
SPARE_DESCRIPTORS = 500
# Of the other nodes' devices, this share exchanges messages, one each second for each pair.
TALKING_SHARE = 1 / 18
AT_ONCE_WHEN_CALM = 64
HIGHEST_PRIORITY = -20


class Cluster(backlog.Cluster):
    """Each node has a TLS listener with an ECDSA P-256 certificate, at `node.tls.mqtt`."""

    def __init__(self, count):
        super().__init__(count, types.SimpleNamespace(workers=0, option=[]))
        certificate = brokers.make_certificate(self.dir)
        for node, port in zip(self.nodes, free_ports(count)):
            node.tls = types.SimpleNamespace(mqtt=port)
            with open(node.config, "a") as config:
                print(f"listener {port} 127.0.0.1", *certificate, sep="\n", file=config)


def cpu_s(nodes):
    """Of the nodes, and of this process."""
    return sum(usage.cpu_s(node.process.pid) for node in nodes), time.process_time()


@contextlib.contextmanager
def ahead_of_the_nodes():
    """Real devices have processors of their own. If these competed with the nodes as one thread,
    they would read the nodes' answers only after `connect_timeout`. Needs root."""
    before = os.getpriority(os.PRIO_PROCESS, 0)
    try:
        os.setpriority(os.PRIO_PROCESS, 0, HIGHEST_PRIORITY)
    except PermissionError:
        raise SystemExit("cannot raise the devices' priority; run this benchmark as root") from None
    try:
        yield
    finally:
        os.setpriority(os.PRIO_PROCESS, 0, before)


def connections(node):
    _, found = node.api(f"/api/v5/nodes/avocet{node.number}@127.0.0.1", timeout=60)
    return found["live_connections"]


def handshakes_alone(count):
    """The CPU time of an otherwise idle node, and of the devices, for clean sessions."""
    with Cluster(1) as cluster, contextlib.closing(Fleet(count)) as devices:
        devices.prepare()
        before = cpu_s(cluster.nodes)
        devices.connect([cluster.nodes[0].tls.mqtt], AT_ONCE_WHEN_CALM, TIME_LIMIT_S)
        return [now - then for now, then in zip(cpu_s(cluster.nodes), before)]


def measure(count, kills_leader=True):
    each = count // 3
    pairs = max(2, round(each * TALKING_SHARE / 2) * 2)
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if count // 2 + SPARE_DESCRIPTORS > limit:
        raise SystemExit(f"{count:,} devices need more open files than the limit of {limit:,}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with ahead_of_the_nodes():  # fails now rather than after minutes of set-up
        pass
    found = dict(zip(("handshakes_cpu_s", "devices_cpu_s"), handshakes_alone(each)))

    with Cluster(3) as cluster, contextlib.ExitStack() as stack:
        victim = cluster.leader() if kills_leader else cluster.followers()[0]
        others = [node for node in cluster.nodes if node is not victim]
        devices = stack.enter_context(contextlib.closing(Fleet(each)))
        devices.connect([victim.tls.mqtt], AT_ONCE_WHEN_CALM, TIME_LIMIT_S, persistent=True)
        devices.prepare()
        for node in others:
            stack.enter_context(backlog.Load(
                ["conn", *loads.TLS, "--persistent", "--subscribe", "-N", str(each - pairs),
                 "--conn-par", str(AT_ONCE_WHEN_CALM), "--hold", "4000"], [node.tls]))
            wait_until(lambda: connections(node) == each - pairs, TIME_LIMIT_S, "devices connect")
        traffic = stack.enter_context(backlog.Load(
            [*loads.DURABLE, *loads.TLS, "-P", str(pairs), "-S", str(pairs), "-r", str(pairs),
             "--warmup", "1", "-d", "4000"], [node.tls for node in others]))
        wait_until(lambda: all(connections(node) == each for node in others), TIME_LIMIT_S,
                   "the talking devices connect")
        time.sleep(1)  # the warm-up, so that the latency counts from the kill on
        assert victim.is_leader() == kills_leader, "the leader has changed"

        began, before = time.monotonic(), cpu_s(others)[0]
        victim.kill()
        with ahead_of_the_nodes():
            devices.close()
            found["failed_attempts"] = devices.connect([node.tls.mqtt for node in others], each,
                                                       TIME_LIMIT_S, persistent=True, resumes=True)
        found["back_s"] = time.monotonic() - began
        found["nodes_cpu_s"] = cpu_s(others)[0] - before
        assert sum(map(connections, others)) == 3 * each, "devices have lost their connections"
        traffic.send_signal(signal.SIGUSR1)
        return found | {"latency_us": traffic.result()["latency_us"],
                        "peak_bytes": cluster.peak_bytes}


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--devices", type=int, default=36000)
    parser.add_argument("--follower", action="store_true", help="kill a follower instead")
    args = parser.parse_args()
    if args.devices < 30:
        parser.error("--devices must be at least 30")
    for name, value in measure(args.devices, not args.follower).items():
        print(name, value)


if __name__ == "__main__":
    main()
