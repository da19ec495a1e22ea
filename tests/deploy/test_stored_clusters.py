"""Three nodes of each release were killed in the middle of their work. This build finishes it.

Later commands name the results of earlier ones: ids, sequence numbers and positions. So a log tail
gives the right jobs only under the rules of its own level. Each node has another checkpoint, so a
changed rule also makes their states differ. make_fixtures.py calls write_cluster()."""
import shutil
import time
import unittest

import system_modules  # noqa: F401
import harness
import mqtt
from ports import fixed_ports

import fixture_files
from testlib import incident, releases, stored_checks
from testlib.step_case import pairs, user_properties
from testlib.stored_state import call, control, payloads, persistent, publish_all

SUFFIX = "cluster.tar.xz"
LATER_S = 1800
COUNT, FINISHED = 60, 50
BATCH = 10
ATTEMPTS = 5
ORDERS = payloads(b"order", COUNT)
UNSHIPPED, UNDELIVERED = ORDERS[3::10], ORDERS[4::6]


class StoredNode(harness.Node):
    """The data has the address at which the other nodes reach this one."""

    def __init__(self, cluster, number, ports):
        super().__init__(cluster, number, (*ports[:2], fixed_ports()[number - 1]))


class StoredCluster(harness.Cluster):
    node = StoredNode


def unpacked_cluster(file, release=None):
    cluster = StoredCluster(3)
    fixture_files.unpack(file, cluster.dir)
    return fixture_files.prepare(cluster, LATER_S, release)


def publish_in_batches(client, messages):
    """Takes (topic, payload, user properties). Those of one write usually share a log entry."""
    for start in range(0, len(messages), BATCH):
        batch = messages[start:start + BATCH]
        packets = b""
        for topic, payload, properties in batch:
            encoded = pairs(**properties)
            packets += mqtt.packet(
                mqtt.PUBLISH, 1 << 1, mqtt.text(topic) + client.new_id().to_bytes(2, "big") +
                mqtt.varint(len(encoded)) + encoded + payload)
        client.send(packets)
        for _ in batch:
            answer = client.acknowledgement(mqtt.PUBACK)
            assert answer.reason in (0, 0x10), answer


def take(client, count, ack=True):
    messages = [client.message(ack=ack) for _ in range(count)]
    assert all(messages), messages
    return messages


def subscriber(node, subscription, qos=1):
    client = mqtt.Client(node.mqtt, version=5)
    assert client.subscribe(subscription, qos) == [qos]
    return client


# ---- The work. Each function runs in four parts, which write_tails() separates with a checkpoint
# on node 2, one on node 3, and the end of node 3. It keeps its clients until all nodes are killed.

def work_with_sessions(node):
    """Acknowledgements name sequence numbers, of a subscription and of a group's member."""
    clients = [persistent(node, "reader"), persistent(node, "member")]
    clients[0].subscribe("tasks", 1)
    clients[1].subscribe("$share/workers/tasks", 1)
    publisher = mqtt.Client(node.mqtt, version=5)
    publish_in_batches(publisher, [("tasks", task, {}) for task in payloads(b"task", COUNT)])
    yield
    for count in (15, 15, FINISHED - 30):
        for client in clients:
            take(client, count)
        yield


def work_with_time_outs(node):
    """Time-outs fire together. Every second one is at QoS 0, and needs no acknowledgement."""
    consumer = subscriber(node, "$share/closers/due")
    publisher = mqtt.Client(node.mqtt, version=5)
    for number, payload in enumerate(payloads(b"due", 20)):
        publisher.publish(f"$delayed/1;id=due-{number}/due", payload, number % 2, wait=False)
    for _ in range(10):
        assert publisher.expect(mqtt.PUBACK).reason == 0
    yield
    yield
    jobs = {job.payload: job for job in take(consumer, 20, ack=False)}
    yield
    for payload in payloads(b"due", 20)[1::4]:
        consumer.ack(mqtt.PUBACK, jobs[payload].id)
    yield


def work_at_qos_0(node):
    """A member at QoS 0 finishes stored jobs by receiving them."""
    publish_all(node, "notes", payloads(b"note", 3))
    yield
    consumer = subscriber(node, "$share/readers/notes", 0)
    yield
    take(consumer, 3)
    consumer.unsubscribe("$share/readers/notes")
    yield
    publish_all(node, "notes", [b"unread"])
    yield


def work_with_steps(node):
    """Payments settle time-outs, steps complete their jobs, and the results are jobs again.

    All objects of one log entry take their ids from one counter. So a rule that creates one more,
    such as a record of the history, makes the acknowledgements finish other jobs."""
    def schedule(numbers):
        publish_in_batches(shop, [(f"$delayed/86400;id=order-{n}/close", b"%d" % n, {})
                                  for n in numbers])

    def ship(jobs):
        publish_in_batches(worker, [
            ("shipped", job.payload, {"job_ack": user_properties(job)["job-id"]}) for job in jobs])
        for job in jobs:
            worker.ack(mqtt.PUBACK, job.id)
        for result in take(courier, len(jobs), ack=False):
            if result.payload not in UNDELIVERED:
                courier.ack(mqtt.PUBACK, result.id)

    shop = mqtt.Client(node.mqtt, version=5)
    worker, courier = subscriber(node, "$queue/paid"), subscriber(node, "$queue/shipped")
    schedule(range(COUNT + 2))
    publish_in_batches(shop, [
        ("paid", order, {"dedup_id": f"pay-{n}", "delayed_cancel": f"order-{n}"})
        for n, order in enumerate(ORDERS)])
    paid = [job for job in take(worker, COUNT, ack=False) if job.payload not in UNSHIPPED]
    ship(paid[:20])
    schedule([0])  # the name of a paid order is used again
    yield
    for start, end in ((20, 30), (30, 45), (45, None)):
        ship(paid[start:end])
        yield


def declare_groups(node, level):
    for group in ("$share/closers/due", "$share/readers/notes"):
        control(node, "groups", "set", group, "strategy=round_robin")
    if level >= 3:
        for group in ("$share/closers/due", "$queue/paid", "$queue/shipped"):
            control(node, "groups", "set", group, "job_properties=true", f"prefetch={COUNT}")
        control(node, "groups", "set", "$share/readers/notes", "declared=true")


def make_leader(cluster, node):
    def leads():
        cluster.leader().api("/api/v5/cluster/transfer", "POST", {"id": node.number})
        return node.is_leader()
    harness.wait_until(leads, 30, f"node {node.number} leads")


def checkpoint(node):
    """A clean stop writes one."""
    assert node.terminate() == 0
    node.start()
    node.wait_serving()


def write_tails(cluster, level):
    """Returns whether the checkpoints are where they should be. A node also writes one when its
    state has been changed for ten seconds, which a busy machine can need for this."""
    first, second, third = cluster.nodes
    releases.wait_for_level(cluster.nodes, level)
    declare_groups(first, level)
    checkpoint(first)
    releases.wait_for_level([first], level)
    make_leader(cluster, first)
    begin = call(first, "GET", "cluster")["last_index"]
    checkpoints = []

    def kill(node):
        checkpoints.append(call(node, "GET", "cluster")["checkpoint_index"])
        node.kill()

    functions = [work_with_sessions, work_with_time_outs, work_at_qos_0]
    work = [function(first) for function in functions + [work_with_steps] * (level >= 3)]
    for event, node in ((checkpoint, second), (checkpoint, third), (kill, third), (kill, second)):
        for part in work:
            next(part)
        time.sleep(0.2)  # nothing confirms an acknowledgement; write_cluster() checks the result
        event(node)
    kill(first)
    return checkpoints[2] <= begin < checkpoints[1] < checkpoints[0]


def write_cluster(file, release):
    level = releases.RELEASES[release].level
    for _ in range(ATTEMPTS):
        with fixture_files.prepare(StoredCluster(3), 0, release) as cluster:
            if write_tails(cluster, level):
                fixture_files.pack(file, cluster.dir, [f"node{n}/data" for n in (1, 2, 3)])
                break
    else:
        raise AssertionError("the nodes wrote further checkpoints; use an idle machine")
    with unpacked_cluster(file, release) as cluster:  # the release itself finds the same
        ClusterChecks().assert_work_is_left(cluster.nodes, level)


class ClusterChecks(stored_checks.Checks):
    def assert_jobs(self, client, expected):
        """Jobs that were in flight return in any order."""
        jobs = []
        while job := client.message(20 if len(jobs) < len(expected) else 0.2):
            jobs.append(job.payload)
        self.assertCountEqual(jobs, expected)
        client.disconnect()

    def assert_work_is_left(self, nodes, level):
        """The first node has applied the longest tail, and the last had the shortest log."""
        first, _, third = nodes
        for client_id in ("reader", "member"):
            self.assert_jobs(self.resume(first, client_id), payloads(b"task", COUNT)[FINISHED:])
        self.assert_jobs(subscriber(first, "$share/closers/due"), payloads(b"due", 20)[3::4])
        self.assert_jobs(subscriber(third, "$share/readers/notes"), [b"unread"])
        if level < 3:
            return
        self.assert_jobs(subscriber(first, "$queue/shipped"), UNDELIVERED)
        self.assert_jobs(subscriber(first, "$queue/paid"), UNSHIPPED)
        pending = self.get(third, "mqtt/delayed/messages")["data"]
        self.assertCountEqual([row["delayed_id"] for row in pending],
                              [f"order-{n}" for n in (0, COUNT, COUNT + 1)])


class StoredClustersTest(ClusterChecks):
    def test_the_unfinished_jobs_are_left_and_no_others(self):
        for release, (_, level) in releases.RELEASES.items():
            with self.subTest(release):
                with unpacked_cluster(fixture_files.path_of(release, SUFFIX)) as cluster:
                    releases.wait_for_level(cluster.nodes, releases.NEW_LEVEL)
                    with self.subTest(release + ", the state hashes"):
                        self.assert_replicas_are_equal(cluster)
                    self.assert_work_is_left(cluster.nodes, level)


class VolumeWithoutIdentityTest(ClusterChecks):
    """Version 0.3.0 stored no identity of the cluster."""

    def return_old_volume(self, is_founded_anew):
        cluster = unpacked_cluster(fixture_files.path_of("0.3.0", SUFFIX))
        node = cluster.nodes[0]
        shutil.copytree(incident.volume(node), incident.volume(node, "old"))
        for each in cluster.nodes if is_founded_anew else ():
            shutil.rmtree(incident.volume(each))
        self.enterContext(cluster)
        harness.wait_until(lambda: incident.state(node).get("identity"), 20,
                           "the cluster's identity")
        node.kill()
        incident.attach(node, "old")
        node.start()
        return cluster

    def test_the_upgraded_cluster_knows_it(self):
        cluster = self.return_old_volume(is_founded_anew=False)
        incident.wait_whole(cluster)
        self.assert_work_is_left(cluster.nodes, 3)

    def test_a_newly_founded_cluster_does_not(self):
        old, other, _ = self.return_old_volume(is_founded_anew=True).nodes
        self.assertIn("different cluster", incident.wait_alarm(old, "cluster_conflict"))
        other.wait_serving()


if __name__ == "__main__":
    unittest.main(verbosity=2)
