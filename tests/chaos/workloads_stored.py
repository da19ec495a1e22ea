"""The workload that meets full disks and memory limits with data near its limits, and checks I23:
a shortage deletes nothing that is stored."""
import math
import re
import struct
import time

import system_modules  # noqa: F401
import mqtt
import workloads_jobs
from testlib.admin_api import AdminApi
from workloads_mass import ERRORS, FULL_SIZE_S, PATIENCE_S, Failure, Workload, label

QUEUE, QUEUE_TOPIC = "$queue/stored/jobs", "stored/jobs"
STREAM, STREAM_TOPIC = "stored", "stored/events"
MESSAGE_BYTES = 8000
# Parts of max_queue_disk. With the history of the names, they stay below every mark.
LETTERS, JOBS, EVENTS, BACKLOG = 0.15, 0.08, 0.15, 0.09
# More than a node with episodes.SMALL_MEMORY, or with a full disk, would remember by itself.
NAMES = 100_000
LIMITS = ("backlog_disk_limit_bytes", "ended_names_limit")
STANDSTILL_S = 20
# Retained messages do not count towards max_queue_disk. These use up the space that a node has set
# aside, so that it refuses messages, and they exceed episodes.SMALL_MEMORY.
FILLERS, FILLER_BYTES = 120, 500_000


def is_rejected(payload):
    return int(label(payload)) % 2 == 1


class Stored(Workload):
    """Dead letters, a stream, ended names and an offline backlog wait on a small disk. Meanwhile a
    worker rejects every other job of a queue, and all of them get a few more messages."""
    disk_bytes = 256 << 20
    every_s = 0.5

    def __init__(self, nodes, seconds):
        super().__init__(nodes, seconds)
        self.api = AdminApi(nodes)
        self.seconds = seconds
        self.names = NAMES if seconds >= FULL_SIZE_S else NAMES // 20
        self.jobs, self.events, self.acknowledged = [], [], set()
        self.worker = None
        self.limits, self.lowest = {}, {}
        self.unfinished, self.advanced = math.inf, time.monotonic()
        self.fillers = 0
        self.faults = []

    def gauges(self):
        text = self.api.get("/prometheus/stats")
        return {name: int(value) for name, value in re.findall(r"^avocet_(\w+) (\d+)$", text, re.M)}

    def batch(self, part):
        count = int(self.limits["backlog_disk_limit_bytes"] * part / MESSAGE_BYTES)
        return self.payloads(count, MESSAGE_BYTES)

    def prepare(self):
        super().prepare()
        self.api.wait_until_none(lambda: not self.gauges()[LIMITS[0]], "run: the limits are set")
        self.limits = {name: self.gauges()[name] for name in LIMITS}
        self.lowest = dict(self.limits)
        self.api.call("PUT /shared_groups/{group}", QUEUE, body={"declared": True})
        self.api.call("POST /streams", body={
            "name": STREAM, "topic_filter": STREAM_TOPIC,
            "limits": {"max_shard_message_bytes": int(self.limits[LIMITS[0]] * EVENTS * 1.1)}})
        self.events += self.publish(self.batch(EVENTS), STREAM_TOPIC)
        self.promised += self.publish(self.batch(BACKLOG))
        self.jobs += self.publish(self.batch(2 * LETTERS), QUEUE_TOPIC)
        self.work_on(len(self.jobs))
        self.jobs += self.publish(self.batch(JOBS), QUEUE_TOPIC)
        self.end_names()
        self.advanced = time.monotonic()

    def end_names(self):
        def attempt(node):
            client = mqtt.Client(node.mqtt, keepalive=0, timeout=PATIENCE_S, host=node.host)
            for first in range(0, self.names, 100):
                for name in range(first, first + 100):
                    client.publish("$delayed/900;id=%d/stored/due" % name, "due", 1, wait=False)
                    client.publish("$delayed/0;id=%d/stored/due" % name, "", 1, wait=False)
                for _ in range(200):
                    client.expect(mqtt.PUBACK)
        self.retry(attempt)

    def work_on(self, count):
        """Answers up to so many jobs, as long as they arrive."""
        try:
            if self.worker is None:
                node = self.nodes[0]
                self.worker = mqtt.Client(node.mqtt, "stored-worker", version=5, keepalive=0,
                                          receive_max=20, host=node.host)
                self.worker.subscribe(QUEUE, 1)
            while count > 0 and (job := self.worker.message(2, ack=False)):
                reason = 0x80 if is_rejected(job.payload) else 0
                self.worker.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, reason)))
                self.acknowledged.add(label(job.payload))
                count -= 1
        except ERRORS:
            self.worker = None
            self.nodes.rotate()

    def count_unfinished(self):
        return self.api.get("/shared_groups/{group}", QUEUE)["unfinished"]

    def burst(self):
        self.work_on(math.ceil(len(self.jobs) / 4 * self.every_s / self.seconds))
        self.events += self.publish(self.payloads(1, 1000), STREAM_TOPIC)
        self.promised += self.publish(self.payloads(1, MESSAGE_BYTES))
        for _ in range(min(3, FILLERS - self.fillers)):
            self.fillers += len(self.publish(self.payloads(1, FILLER_BYTES),
                                             "stored/filler/%d" % self.fillers, True))
        gauges = self.gauges()
        self.lowest = {name: min(value, gauges[name]) for name, value in self.lowest.items()}
        unfinished = self.count_unfinished()
        if unfinished < self.unfinished or unfinished == 0:
            self.unfinished, self.advanced = unfinished, time.monotonic()
        elif time.monotonic() - self.advanced > STANDSTILL_S:
            raise Failure("I23: the worker finished no job for %d s" % STANDSTILL_S)

    def make_room_for_snapshot(self):
        if not any(alarm["name"].startswith("snapshot_no_space")
                   for alarm in self.api.get("/alarms")["data"]):
            return False
        while self.fillers > 0:
            self.fillers -= 1
            self.api.call("DELETE /mqtt/retainer/message/{topic}",
                          "stored/filler/%d" % self.fillers, allow=(404,))
        return True

    # ---- the checks

    def expect_all(self, what, promised, found):
        if missing := set(promised) - set(found):
            self.faults.append("%d of %d %s are gone" % (len(missing), len(promised), what))

    def stream_content(self):
        labels, query = [], {}
        while True:
            page = self.api.get("/stream/{name}/messages", STREAM, payload="plain", limit=200,
                                **query)
            labels += [label(row["payload"].encode()) for row in page["data"]]
            if not page["meta"]["hasnext"]:
                return labels
            query = {"cursor": page["meta"]["cursor"]}

    def verify(self):
        self.api.wait_until_none(lambda: not self.publish(self.payloads(1), "stored/none", True),
                                 "I13: publishing resumes")
        self.api.wait_until_none(lambda: self.work_on(len(self.jobs)) or self.count_unfinished(),
                                 "I16: the worker finishes its jobs")
        letters = self.retry(lambda node: workloads_jobs.dead_letters(node, QUEUE))
        self.expect_all("jobs", self.jobs, self.acknowledged)
        self.expect_all("dead letters", [job for job in self.jobs if is_rejected(job)],
                        [label(letter.encode()) for letter in letters])
        self.expect_all("messages of the stream", self.events, self.stream_content())
        self.expect_all("ended names", range(self.names), range(self.gauges()["ended_names"]))
        self.faults += ["%s fell from %d to %d" % (name, self.limits[name], value)
                        for name, value in self.lowest.items() if value < self.limits[name]]
        try:
            super().verify()
        except Failure as failure:
            if not self.faults:
                raise
            self.faults.append(str(failure))
        if self.faults:
            raise Failure("I23: " + "; ".join(self.faults))

    def shrink(self):
        if self.worker is not None:
            self.worker.close()
        for number in range(self.fillers):
            self.publish([b""], "stored/filler/%d" % number, True)
        self.api.call("DELETE /stream/{name}", STREAM)
