#!/usr/bin/env python3
"""The memory of a user: offline devices with a user each, beside the same with one user."""
import argparse
import concurrent.futures
import time

import brokers
from history_cost import started
import mqtt

# struct session_charge and durable.subscription_bytes, which both fleets have.
SESSION_FIELDS_BYTES = 24
CONNECTIONS = 64


def time_regrouping(node):
    """Returns the seconds of the fastest request that moves all users into a tenant."""
    seconds = []
    for members in ([], ["device-*"]) * 5:
        start = time.monotonic()
        status, answer = node.api("/api/v5/tenants/fleet", "PUT", {"users": members}, 60)
        seconds.append(time.monotonic() - start)
        if status != 200:
            raise SystemExit(f"the tenant was refused: {answer}")
    return min(seconds[1::2])


def measure(devices, users):
    """Returns bytes after a restart, which leaves out the buffers of connections."""
    with started(1, brokers.AVOCETD, []) as (node,):
        def leave_session(n):
            client = mqtt.Client(node.mqtt, f"device-{n:06}", clean=False, timeout=60,
                                 username=f"device-{n % users:06}")
            if client.connack.reason:
                raise SystemExit(f"device {n} was refused")
            client.disconnect()
        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(leave_session, range(devices)))
        node.terminate()
        node.start()
        node.wait_serving(120)
        size = node.rss_kb("RssAnon") * 1024
        print(f"{users} users change their tenant in {time_regrouping(node) * 1000:.0f} ms")
        return size


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--devices", type=int, default=100_000)
    devices = parser.parse_args().devices
    cost = (measure(devices, devices) - measure(devices, 1)) / devices
    print(f"{cost:.0f} bytes for each user, and {SESSION_FIELDS_BYTES} in each session")


if __name__ == "__main__":
    main()
