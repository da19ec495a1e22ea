"""Groups in memory and durable groups, side by side through the same faults.
All consumers use MQTT 3.1.1 and clean sessions."""
import base64
import collections
import contextlib
import itertools
import threading
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase
from ctl import ctl
from harness import wait_until

PATIENCE_S = 60
JOB_S = 0.4
BACKLOG = 80  # for each consumer
QOS2_JOBS_MAX = 20  # that a durable group assigns to one consumer
QUEUE, DEFAULT, DURABLE, MEMORY = "$queue", "$share/default", "$share/durable", "$share/memory"
STORING = QUEUE, DEFAULT, DURABLE


def disconnect(client):
    """Closing a socket that has unread data would reset the connection."""
    client.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
    while client.receive():
        pass


class Consumer(threading.Thread):
    """Handles one job at a time, and moves to the next node when it loses its connection."""

    def __init__(self, group, nodes):
        super().__init__(daemon=True)
        self.group, self.nodes = group, itertools.cycle(nodes)
        self.subscribed = False
        self.leave = None  # what ends its connection
        self.start()

    def run(self):
        while not self.leave:
            with contextlib.suppress(OSError, mqtt.Closed), contextlib.closing(
                    mqtt.Client(next(self.nodes).mqtt, timeout=PATIENCE_S)) as client:
                client.subscribe(self.group.name, self.group.qos, wait=False)
                self.consume(client)
            self.subscribed = False
            time.sleep(0.05)

    def consume(self, client):
        jobs, began = collections.deque(), 0
        while not self.leave:
            while jobs and time.monotonic() >= began + self.group.job_s:
                job, began = jobs.popleft(), time.monotonic()
                self.group.handled.append(int(job.payload))
                client.ack(mqtt.PUBACK if job.qos == 1 else mqtt.PUBREC, job.id)
            if (packet := client.receive(0.1)) is None:
                continue
            if packet.kind == mqtt.PUBLISH:
                self.group.begun.add(int(packet.payload))
                jobs.append(packet)
            elif packet.kind == mqtt.PUBREL:
                client.ack(mqtt.PUBCOMP, packet.id)
            elif packet.kind == mqtt.SUBACK:
                self.subscribed = True
        self.leave(client)


class Group:
    def __init__(self, prefix, test, qos, size):
        self.prefix, self.qos, self.size = prefix, qos, size
        self.topic = f"{test}/{prefix[1:]}/qos{qos}/{size}"
        self.name = f"{prefix}/{self.topic}"
        self.path = "/shared_groups/" + urllib.parse.quote(self.name, safe="")
        self.durable = prefix in STORING
        self.job_s = JOB_S
        self.consumers, self.acknowledged, self.begun, self.handled = [], 0, set(), []

    def unhandled(self):
        return set(range(self.acknowledged)) - set(self.handled)


class GroupKindsTest(ApiCase):
    node_count = 3

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        ctl(cls.node, "groups", "set", DURABLE, "durable=true")
        ctl(cls.node, "groups", "set", MEMORY, "durable=false")

    def begin(self, prefixes=(*STORING, MEMORY), backlog=BACKLOG):
        """Leaves each group with a backlog. A single consumer is on the leader, nodes[0]."""
        self.nodes = [self.cluster.leader(), *self.cluster.followers()]
        self.node = self.nodes[1]
        self.groups = [Group(prefix, self._testMethodName, qos, size)
                       for prefix in prefixes for qos in (1, 2) for size in (1, 3)]
        self.addCleanup(self.stop_consumers, disconnect)
        self.start_consumers()
        self.publish(self.groups, backlog)

    def start_consumers(self):
        for group in self.groups:
            group.consumers = [Consumer(group, self.nodes[i:] + self.nodes[:i])
                               for i in range(group.size)]
        wait_until(lambda: all(c.subscribed for g in self.groups for c in g.consumers), PATIENCE_S,
                   "the consumers have subscribed")

    def stop_consumers(self, leave):
        consumers = [consumer for group in self.groups for consumer in group.consumers]
        for consumer in consumers:
            consumer.leave = leave
        for consumer in consumers:
            consumer.join()

    def publish(self, groups, per_consumer):
        client = mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)
        for group in groups:
            count = per_consumer * group.size
            for number in range(group.acknowledged, group.acknowledged + count):
                client.publish(group.topic, str(number), group.qos, wait=False)
            for _ in range(count * group.qos):
                if (answer := client.receive()).kind == mqtt.PUBREC:
                    client.ack(mqtt.PUBREL, answer.id)
            group.acknowledged += count
        client.disconnect()

    def of(self, *prefixes):
        return [group for group in self.groups if group.prefix in prefixes]

    def dead_letters(self, group):
        rows = self.get(group.path + "/dead_letters?limit=1000")["data"]
        self.assertLessEqual({row["reason"] for row in rows}, {"unconfirmed"}, group.name)
        return {int(base64.b64decode(row["payload"])) for row in rows}

    def in_flight(self, group):
        """The sent jobs, and those that a node may send at any moment."""
        sent = group.begun & group.unhandled()
        rows = self.get(group.path + "/inflight?limit=1000")["data"]
        jobs = {int(base64.b64decode(row["payload"])) for row in rows}
        self.assertLessEqual(sent, jobs, group.name)
        if group.qos == 2:
            self.assertLessEqual(len(jobs - sent), QOS2_JOBS_MAX * group.size, group.name)
        return jobs

    def finish(self, in_flight=None):
        """Each job of a durable group is handled, or at QoS 2 may be a dead letter."""
        for group in self.groups:
            group.job_s = 0
        for group in self.groups:
            if group.durable:
                wait_until(lambda g=group: self.get(g.path)["unfinished"] == 0, PATIENCE_S,
                           f"{group.name} is empty")
                letters = self.dead_letters(group) if group.qos == 2 else set()
                self.assertEqual(group.unhandled() - letters, set(), group.name)
                if in_flight:
                    self.assertEqual(letters - in_flight[group] - group.begun, set(), group.name)
                else:
                    # A default group does not limit what it sends, in order to keep pace.
                    limited = letters - group.begun if group.prefix == DEFAULT else letters
                    self.assertLessEqual(len(limited), QOS2_JOBS_MAX * group.size, group.name)
            if group.qos == 2:
                self.assertEqual(len(group.handled), len(set(group.handled)), group.name)

    def restart(self, node):
        node.start()
        node.wait_serving(PATIENCE_S)

    def test_redeploy(self):
        self.begin()
        listed = {row["subscription"]: row["durable"] for row in self.get("/shared_groups")["data"]}
        self.assertLessEqual({(g.name, g.durable) for g in self.groups}, listed.items())
        self.stop_consumers(disconnect)
        self.publish(self.of(*STORING), 5)
        self.start_consumers()
        self.finish()

    def test_idle_redeploy(self):
        """Nothing waits when the consumers leave, but messages arrive before they return."""
        self.begin(backlog=0)
        self.stop_consumers(disconnect)
        with contextlib.closing(mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)) as client:
            wait_until(lambda: not any(self.get(g.path)["members"] for g in self.groups),
                       PATIENCE_S, "the members have left")
            client.subscribe("barrier", 1)  # now all routes have changed too
        self.publish(self.groups, 5)
        self.start_consumers()
        self.finish()

    @tier.deep_only
    def test_crashed_consumers(self):
        self.begin()
        self.stop_consumers(mqtt.Client.close)
        self.start_consumers()
        self.finish()

    def test_killed_node(self):
        self.begin()
        self.nodes[0].kill()
        self.addCleanup(self.restart, self.nodes[0])
        self.cluster.leader(PATIENCE_S)
        self.publish(self.of(*STORING), 5)
        self.finish()

    @tier.deep_only
    def test_all_nodes_killed(self):
        self.begin()
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_serving(PATIENCE_S)
        self.finish()

    def test_rolling_restart(self):
        self.begin()
        for node in self.nodes:
            self.assertEqual(node.terminate(PATIENCE_S), 0)
            self.restart(node)
            self.publish(self.of(*STORING), 5)
        self.finish()

    def test_stopped_node(self):
        """The other consumers get each message, unless its delivery at QoS 2 has begun."""
        self.begin([MEMORY])
        groups = [group for group in self.groups if group.size == 3]
        stopping = self.nodes[0].process
        stopping.terminate()
        self.addCleanup(self.restart, self.nodes[0])
        wait_until(lambda: self.publish(groups, 2) or stopping.poll() == 0, PATIENCE_S, "the stop")
        self.finish()
        for group in groups:
            excused = group.begun if group.qos == 2 else set()
            wait_until(lambda g=group, e=excused: g.unhandled() <= e, PATIENCE_S,
                       f"{group.name} has all its messages")

    def test_a_switch_to_durable(self):
        """It stores the backlog that was in memory, and the jobs that had been sent."""
        self.begin([MEMORY])
        for group in self.groups:
            group.job_s = 2 * PATIENCE_S
        for group in self.groups:
            ctl(self.node, "groups", "set", group.name, "durable=true")
        for group in self.groups:
            group.durable = True
            wait_until(lambda g=group: self.get(g.path)["unfinished"] == len(g.unhandled()),
                       PATIENCE_S, "all jobs are stored")
        in_flight = {group: self.in_flight(group) for group in self.groups}
        self.nodes[0].kill()
        self.restart(self.nodes[0])
        self.finish(in_flight)


if __name__ == "__main__":
    unittest.main()
