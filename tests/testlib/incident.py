"""What the tests of wrong and damaged disks share: jobs, volumes and alarms."""
import pathlib
import re
import shutil

import mqtt
from harness import wait_until

QUEUE = "$queue/jobs"


def jobs(name, count, size=0):
    return [(b"%s-%05d;" % (name.encode(), i)).ljust(size, b".") for i in range(count)]


def worker(node):
    return mqtt.Client(node.mqtt, "worker", version=5, clean=False, expiry=3600, timeout=20)


def declare(node):
    client = worker(node)
    client.subscribe(QUEUE, 1)
    client.disconnect()
    node.wait_offline("worker", 20)


def submit(node, payloads, batch_size=20):
    client = mqtt.Client(node.mqtt, "producer", version=5, timeout=20)
    for at in range(0, len(payloads), batch_size):
        batch = payloads[at:at + batch_size]
        for payload in batch:
            client.publish("jobs", payload, 1, wait=False)
        for _ in batch:
            assert client.expect(mqtt.PUBACK).reason == 0
    client.disconnect()


def consume(node):
    """Every job that waits."""
    submit(node, [b"end"])
    client = worker(node)
    payloads = list(iter(lambda: client.message().payload, b"end"))
    client.disconnect()
    return payloads


def volume(node, name="data"):
    return pathlib.Path(node.dir, name)


def attach(node, name):
    """Gives a stopped node another volume in place of its own."""
    shutil.rmtree(volume(node))
    volume(node, name).rename(volume(node))


def get(node, path):
    """The body of an answer, once the node listens."""
    def answer():
        assert node.alive(), node.tail()
        try:
            return node.api(path)[1]
        except OSError:
            return None
    return wait_until(answer, 20, "the API answers")


def state(node):
    return get(node, "/api/v5/cluster")


def verified_at(node):
    metrics = get(node, "/api/v5/prometheus/stats")
    return int(re.search(r"^\w+_disk_verified_timestamp_seconds\S* (\d+)", metrics, re.M)[1])


def wait_alarm(node, kind):
    """Returns the message."""
    def find():
        # A node that is starting answers with an error.
        rows = get(node, "/api/v5/alarms").get("data", [])
        return next((a["message"] for a in rows if a["name"].split("/")[0] == kind
                     and a["node"] == state(node).get("self")), None)
    return wait_until(find, 20, f"node {node.number} raises {kind}")


def wait_logged(node, words, seconds=30):
    wait_until(lambda: words in pathlib.Path(node.log).read_text(errors="replace"), seconds,
               f"node {node.number} logs '{words}'")


def wait_whole(cluster):
    """Every node votes, serves and has intact data."""
    def whole():
        members = state(cluster.leader())["members"]
        return len(members) == len(cluster.nodes) and all(
            m["voter"] and m["live"] and m["data"] == "ok" for m in members)
    wait_until(whole, 40, "the cluster is whole")
    for node in cluster.nodes:
        node.wait_serving()
