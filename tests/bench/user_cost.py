#!/usr/bin/env python3
"""The memory of a user: offline devices with a user each, beside the same with one user."""
import argparse

import brokers
from history_cost import started
import mqtt

# struct session_charge and durable.subscription_bytes, which both fleets have.
SESSION_FIELDS_BYTES = 24


def measure(devices, users):
    """Returns bytes after a restart, which leaves out the buffers of connections."""
    with started(1, brokers.AVOCETD, []) as (node,):
        for n in range(devices):
            client = mqtt.Client(node.mqtt, f"device-{n:06}", clean=False,
                                 username=f"device-{n % users:06}")
            if client.connack.reason:
                raise SystemExit(f"device {n} was refused")
            client.disconnect()
        node.terminate()
        node.start()
        node.wait_serving(120)
        return node.rss_kb("RssAnon") * 1024


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--devices", type=int, default=100_000)
    devices = parser.parse_args().devices
    cost = (measure(devices, devices) - measure(devices, 1)) / devices
    print(f"{cost:.0f} bytes for each user, and {SESSION_FIELDS_BYTES} in each session")


if __name__ == "__main__":
    main()
