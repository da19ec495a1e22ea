"""Work queues whose consumers misbehave. Every accepted job must end as acknowledged by a
consumer or as a dead letter (judge_jobs.py)."""
import asyncio
import base64
import os
import urllib.parse

from client import text
from workloads import Producer, Restless

POLICY = "ack_timeout_s=1 max_deliveries=3 history=true"
# Name in the history -> subscription.
DECLARED = {"w12g1": "$share/w12g1/w12/1", "w12g2": "$queue/w12/2"}
GROUPS = {**DECLARED, "w12g3": "$share/w12g3/w12/3"}  # the last one has no policy
CONFIGURATION = ["shared_group %s %s" % (group, POLICY) for group in DECLARED.values()]
POISON_EVERY = 25
UNSPECIFIED_ERROR = 0x80


def is_poison(message, every=POISON_EVERY):
    """No consumer ever acknowledges such a job."""
    return every > 0 and int(message.partition(":")[2]) % every == 0


class Worker(Restless):
    """A member of a group. Like Dapr, it stays connected and never answers a poison job."""
    poison_every = POISON_EVERY

    def __init__(self, load, name, subscription, qos, expiry=3600):
        super().__init__(load, name, expiry)
        self.subscription, self.qos = subscription, qos
        self.subscribed = asyncio.Event()

    async def connected(self, wire):
        if not wire.present:
            self.subscribed.clear()
        if self.subscribed.is_set():
            return
        if await self.subscribe(self.subscription, qos=self.qos) == [self.qos]:
            self.subscribed.set()
        elif wire.left is None:
            wire.transport.abort()

    def answer(self, when, message):
        """The reason code of the acknowledgement, or None to send none."""
        return None if is_poison(message, self.poison_every) else 0

    def received(self, wire, when, first, topic, id, payload):
        super().received(wire, when, first, topic, id, payload)
        message = payload.partition(b" ")[0].decode()
        reason = self.answer(when, message)
        if reason == 0:
            self.write("%d j %s %s" % (when, self.name, message))
            return
        acknowledgement = wire.out.pop()
        if reason is not None:
            wire.out.append(acknowledgement[:1] + b"\x03" + acknowledgement[2:] + bytes([reason]))
            self.held.discard(id)


class UnreliableWorker(Worker):
    """Rejects some jobs, and now and then hangs for longer than the acknowledgement time-out."""
    hangs_until = 0

    def answer(self, when, message):
        random = self.load.random
        if when > self.hangs_until and random.random() < 0.02:
            self.hangs_until = when + int(random.uniform(1, 6) * 1e6)
        if when < self.hangs_until:
            return None
        return UNSPECIFIED_ERROR if random.random() < 0.1 else super().answer(when, message)


class CleanSession:
    """For a Worker: every connection has a clean session and a new client id."""
    every_s = 8

    def __init__(self, *args):
        super().__init__(*args, expiry=0)

    def client_id(self):
        return "%s-%d" % (self.name, self.connections)

    def move(self):
        self.drop()  # a new id takes no session over


class CleanWorker(CleanSession, Worker):
    pass


class HealthyCleanWorker(CleanWorker):
    poison_every = 0


class UnreliableCleanWorker(CleanSession, UnreliableWorker):
    pass


class TracedProducer(Producer):
    """A record has no payload, so `traceparent` names the job, and the round by its process."""

    def produce(self):
        message = self.next_message()
        label = text(b"%d %s" % (os.getpid(), message.encode()))
        self.publish(self.topic, message, self.qos,
                     properties=b"\x26" + text(b"traceparent") + label)


async def jobs(load, rate=50):
    """W12: a group of persistent and clean members at QoS 1, and one of clean members at QoS 2.
    A third group has the defaults, and one clean member, so it is often without any."""
    members = {1: (Worker, UnreliableWorker, CleanWorker),
               2: (CleanWorker, CleanWorker, UnreliableCleanWorker)}
    for qos, (group, subscription) in enumerate(DECLARED.items(), 1):
        await load.start([kind(load, "%s/%d" % (group, i), subscription, qos)
                          for i, kind in enumerate(members[qos])])
        producer = TracedProducer(load, "w12-p%d" % qos, "w12/%d" % qos, qos, rate)
        load.expect(producer.name, group, qos, "perhaps")
        await load.start([producer])
    await load.start([HealthyCleanWorker(load, "w12g3/0", GROUPS["w12g3"], 1)])
    producer = Producer(load, "w12-p3", "w12/3", 1, rate)
    load.expect(producer.name, "w12g3", 1, "perhaps")
    await load.start([producer])


# ---- the operator's view, over HTTP

def group_api(node, subscription, path="", method="GET"):
    status, body = node.api("/api/v5/shared_groups/%s%s"
                            % (urllib.parse.quote(subscription, safe=""), path), method)
    if status >= 300:
        raise OSError("%s %s%s: %d %s" % (method, subscription, path, status, body))
    return body


def is_idle(node, subscription):
    """No job waits, and none is with a consumer."""
    group = group_api(node, subscription)
    return group["depth"] == 0 and group["inflight"] == 0


def dead_letters(node, subscription):
    """The jobs among the group's dead letters."""
    messages, query = [], ""
    while True:
        page = group_api(node, subscription, "/dead_letters?limit=1000" + query)
        messages += [base64.b64decode(row["payload"]).partition(b" ")[0].decode()
                     for row in page["data"]]
        if not page["meta"]["hasnext"]:
            return messages
        query = "&cursor=%s" % page["meta"]["cursor"]


def history(node, process):
    """The final records of the jobs that this load process published, as lists of job, msgid,
    outcome and the consumers that may have ended it; and the first job of each producer that
    retention cannot have touched."""
    records, query = [], ""
    while query is not None:
        status, page = node.api("/api/v5/history?limit=10000" + query)
        if status != 200:
            raise OSError("GET /history: %d %s" % (status, page))
        records += page["data"]
        query = "&cursor=" + page["meta"]["cursor"] if page["meta"]["hasnext"] else None
    ends, complete_from, holders = [], {}, {}
    for record in records:
        label, _, job = record.get("traceparent", "").partition(" ")
        if label != str(process):
            continue
        consumers = [record["consumer"]] if "consumer" in record else []
        earlier = holders.setdefault(record["msgid"], [])
        if record["outcome"] not in ("acknowledged", "dead_letter", "dropped"):
            earlier.extend(consumers)
        else:
            if not consumers and record.get("reason") == "late":  # its session has ended
                consumers = earlier
            ends.append([job, record["msgid"], record["outcome"], consumers])
        if record["published_at"] > records[0]["ended_at"]:
            producer, _, sequence = job.partition(":")
            complete_from[producer] = min(int(sequence), complete_from.get(producer, 1 << 60))
    return {"ends": ends, "complete_from": complete_from}
