#!/usr/bin/env python3
"""The longest waits of unrelated clients during heavy operations and node faults.

    tests/bench/bystanders.py                    this build
    tests/bench/bystanders.py --released         beside the previous release
    tests/bench/bystanders.py --save             this build, into the manual
    tests/bench/bystanders.py --base AVOCETD --only leader

Each row has three new nodes with one worker each. AVOCETD names this build."""
import argparse
import collections
import concurrent.futures
import contextlib
import functools
import itertools
import resource
import selectors
import socket
import struct
import sys
import time

import system_modules  # noqa: F401
import brokers
import bystander_probes
import harness
import mqtt
from testlib import page

HEADING = "Bystanders"
MB = 1_000_000
PATIENCE_S = 120
SLOW_BYTES_PER_S = 12_500_000
SLOW_ROUND_TRIP_S = 0.02
FAULT_S = 2.5  # longer than an election and a lease
SCHEDULED_PER_S = 25_000  # at least
AT_ONCE = 1000  # unanswered messages or filters

# The load and the bystanders use `near`, and their receivers `far`. Faults hit `third`.
Scene = collections.namedtuple("Scene", "near far third scale preparation_s")
# `steps` is a generator. It prepares until its first yield, and is measured until its second.
# The first may give the Unix time at which the act begins.
Act = collections.namedtuple("Act", "title steps slow_link third_leads", defaults=(False, True))


class SlowPreparationError(Exception):
    """An act has missed its starting time. The argument is the seconds that it needed."""


def connect(node, name="", clean=True):
    return mqtt.Client(node.mqtt, name, clean=clean, timeout=PATIENCE_S, keepalive=0)


def scaled(scene, count):
    return range(max(1, round(count * scene.scale)))


def batches(numbers):
    return (numbers[i:i + AT_ONCE] for i in range(0, len(numbers), AT_ONCE))


def connect_devices(scene, count):
    devices = [mqtt.Client(scene.near.mqtt, connect=False) for _ in scaled(scene, count)]
    for device in devices:
        device.send(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\4\2\0\0" + mqtt.text("")))
    for device in devices:
        device.expect(mqtt.CONNACK, PATIENCE_S)
    return devices


def download(clients, size):
    """Discards at least `size` bytes of each client's input, without copying them."""
    unused = bytearray(4 * MB)
    left = {client.sock: size for client in clients}
    with selectors.DefaultSelector() as selector:
        for sock in left:
            selector.register(sock, selectors.EVENT_READ)
        while selector.get_map():
            for key, _ in selector.select(PATIENCE_S) or sys.exit("a download has stopped"):
                got = key.fileobj.recv_into(unused, 0, socket.MSG_TRUNC)
                if not got:
                    raise mqtt.Closed("end of stream")
                left[key.fileobj] -= got
                if left[key.fileobj] <= 0:
                    selector.unregister(key.fileobj)


def nothing(scene):
    yield
    time.sleep(1)
    yield


def broadcast(scene):
    devices, publisher = connect_devices(scene, 2000), connect(scene.near)
    for device in devices:
        device.subscribe("firmware", 1, wait=False)
    for device in devices:
        device.expect(mqtt.SUBACK)
    yield
    publisher.publish("firmware", bytes(MB), 1, wait=False)
    download(devices, MB)
    yield


def retained_firmware(scene):
    devices = connect_devices(scene, 200)
    connect(scene.near).publish("firmware", bytes(8 * MB), 1, retain=True)
    yield
    for device in devices:
        device.subscribe("firmware", 1, wait=False)
    download(devices, 8 * MB)
    yield


def pictures(scene, count):
    publisher, subscriber = connect(scene.near), connect(scene.far)
    subscriber.subscribe("pictures", 0)
    total, in_flight = len(scaled(scene, count)), 20
    payload = bytes(MB)
    yield
    with concurrent.futures.ThreadPoolExecutor() as pool:
        received = pool.submit(download, [subscriber], total * MB)
        for number in range(total + in_flight):
            if number >= in_flight:
                publisher.expect(mqtt.PUBACK)
            if number < total:
                publisher.publish("pictures", payload, 1, wait=False)
        received.result()
    yield


def stored_message(scene):
    publisher, subscriber = connect(scene.near), connect(scene.far, "archive", clean=False)
    subscriber.subscribe("archive", 1)
    size = len(scaled(scene, 16 * MB - 100))  # the whole packet must fit max_packet_size
    yield
    publisher.publish("archive", bytes(size), 1)
    download([subscriber], size)
    yield


def due_together(scene):
    orders = scaled(scene, 300_000)
    consumer, shop = connect(scene.far, "closer", clean=False), connect(scene.third)
    consumer.subscribe("$queue/orders", 1)
    consumer.disconnect()
    began = time.time()
    due_s = int(began + max(len(orders) / SCHEDULED_PER_S, scene.preparation_s)) + 4
    for batch in batches(orders):
        shop.send(b"".join(
            mqtt.packet(mqtt.PUBLISH, 2, mqtt.text(f"$delayed/{due_s};id=order-{n}/orders")
                        + struct.pack(">H", shop.new_id()) + b"close") for n in batch))
        download([shop], 4 * len(batch))  # the PUBACKs
    spare_s = due_s - time.time() - bystander_probes.DELAY_S - 0.5
    if spare_s < 0:
        raise SlowPreparationError(time.time() - began)
    time.sleep(spare_s)
    yield due_s
    path = "/api/v5/shared_groups/%24queue%2Forders"
    harness.wait_until(lambda: scene.far.api(path)[1].get("depth", 0) >= len(orders),
                       PATIENCE_S, "all time-outs fire")
    yield


def subscribe_all(client, pattern, numbers):
    for batch in batches(numbers):
        if max(client.subscribe([pattern % n for n in batch], 1)) >= 0x80:
            sys.exit("a subscription was refused")


def many_subscriptions(scene):
    gateway = connect(scene.near, "gateway", clean=False)
    yield
    subscribe_all(gateway, "sensors/%d/set", scaled(scene, 100_000))
    for clean in (False, True):
        gateway.disconnect()
        gateway = connect(scene.near, "gateway", clean)
        gateway.subscribe("sensors/0/set", 1)
    yield


def many_queues(scene):
    consumer = connect(scene.far, "consumer", clean=False)
    queues = scaled(scene, 10_000)
    subscribe_all(consumer, "$queue/team/%d", queues)
    yield
    _, answer = scene.near.api("/api/v5/shared_groups?limit=10000", timeout=PATIENCE_S)
    if len(answer["data"]) < len(queues):
        sys.exit("the list of queues is incomplete")
    yield


def fault(cause):
    def steps(scene):
        yield
        cause(scene.third)
        time.sleep(FAULT_S)
        yield
    return steps


def restart(scene):
    yield
    scene.third.terminate()
    scene.third.start()
    scene.third.wait_serving()
    yield


ACTS = [
    Act("No load", nothing),
    Act("A message of 1 MB goes to 2,000 devices", broadcast),
    Act("200 clean sessions fetch a retained message of 8 MB", retained_firmware),
    Act("1,000 transient messages of 1 MB, 20 in flight", functools.partial(pictures, count=1000)),
    Act("Slow link: 40 transient messages of 1 MB, 20 in flight",
        functools.partial(pictures, count=40), slow_link=True),
    Act("Slow link: a stored message of 16 MB", stored_message, slow_link=True),
    Act("300,000 time-outs are due in one second", due_together),
    Act("A session makes 100,000 subscriptions, resumes and ends", many_subscriptions),
    Act("The HTTP API lists 10,000 queues", many_queues),
    Act("The leader stops gracefully and starts again", restart),
    Act("The leader is killed", fault(harness.Node.kill)),
    Act("The leader freezes", fault(harness.Node.pause)),
    Act("A follower freezes", fault(harness.Node.pause), third_leads=False),
]


def slow_down(cluster):
    for a, b in itertools.permutations(cluster.nodes, 2):
        cluster.network.delay(a.number, SLOW_ROUND_TRIP_S / 2)
        cluster.network.throttle(a.number, b.number, SLOW_BYTES_PER_S)


def attempt(act, program, scale, preparation_s):
    """The seconds of each bystander's longest wait, and then those of the act."""
    cluster = harness.Cluster(3, workers=1, relayed=act.slow_link)
    for node in cluster.nodes:
        node.program = program
    with cluster:
        nodes = [*cluster.followers(), cluster.leader()]
        scene = Scene(*(nodes if act.third_leads else reversed(nodes)), scale, preparation_s)
        if act.slow_link:
            slow_down(cluster)
        with contextlib.closing(act.steps(scene)) as steps:
            begins_s = next(steps) or 0
            with bystander_probes.probing(scene.near, scene.far) as waits:
                time.sleep(max(0, begins_s - time.time()))
                began, seconds = time.monotonic(), None
                with contextlib.suppress(mqtt.Closed, ConnectionError):
                    next(steps)
                    seconds = time.monotonic() - began
        for node in cluster.nodes:
            node.kill()  # faster than a stop
    return [*waits, seconds]


def measure(act, program, scale):
    try:
        return attempt(act, program, scale, 0)
    except SlowPreparationError as error:
        return attempt(act, program, scale, 1.5 * error.args[0])


def cell(figures):
    first, *others = ("failed" if s is None else f"{float(f'{1000 * s:.2g}'):,.0f}"
                      for s in figures)
    return first + "".join(f" ({other})" for other in others)


def table(base, scale=1, only=""):
    """Yields the head, and then the rows. `base` is another avocetd, or None."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    yield ["Longest wait in ms", *bystander_probes.TITLES, "Duration"]
    for act in ACTS:
        if only in act.title:
            found = [measure(act, program, scale) for program in (brokers.AVOCETD, base) if program]
            yield [act.title, *map(cell, zip(*found, strict=True))]


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base", metavar="AVOCETD", help="its figures follow in parentheses")
    parser.add_argument("--released", action="store_true", help="the previous release as --base")
    parser.add_argument("--only", default="", metavar="TEXT", help="rows whose title has this")
    parser.add_argument("--scale", type=float, default=1, help="factor for the size of the loads")
    parser.add_argument("--save", action="store_true", help="write the table into the manual")
    args = parser.parse_args()
    if args.save and (args.only or args.scale != 1 or args.released or args.base):
        parser.error("--save needs all rows at full scale, and no other build")
    rows = []
    for row in table(brokers.released_program(args.base) if args.released else args.base,
                     args.scale, args.only):
        rows.append(row)
        print(page.line(row), flush=True)
    if args.save:
        page.write(page.PAGE, HEADING, rows)


if __name__ == "__main__":
    main()
