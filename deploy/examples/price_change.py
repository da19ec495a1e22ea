#!/usr/bin/env python3
"""Two price changes for shelf labels, without a database. See guides/job-sets.md.

    avocetctl queues set '$queue/labels/+' declared=true latest_only=true history=true
    avocetctl queues set '$queue/changes/done' declared=true
    price_change.py mqtt://127.0.0.1:1883"""
import queue
import sys

from avocet_client import Client, Job, JobSet


def change_prices(avocet: Client, name: str, prices: dict[str, int]) -> str:
    return avocet.enqueue_set(
        name, [{"topic": f"labels/{label}", "data": cents, "dedup_id": f"{name}:{label}"}
               for label, cents in sorted(prices.items())],
        then={"topic": "changes/done"}, deadline="1h")


def update_label(job: Job) -> None:
    print(f"{job.topic} shows {job.data}")


with Client(sys.argv[1:]) as avocet:
    states = [change_prices(avocet, "change-41", {"milk": 119, "rice": 199, "tea": 249}),
              change_prices(avocet, "change-42", {"milk": 109})]
    follow_ups: queue.SimpleQueue[JobSet] = queue.SimpleQueue()
    avocet.work("labels/+", update_label)
    avocet.work("changes/done", lambda job: follow_ups.put(JobSet.of(job)))
    # A change that has already ended is not repeated, and has no second follow-up.
    ends = [follow_ups.get() for state in states if state == "pending"]

for end in sorted(ends, key=lambda end: end.name):
    print(f"{end.name}: {end.done} done, {end.failed} failed, {end.cancelled} replaced")
