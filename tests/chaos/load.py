#!/usr/bin/env python3
"""The clients of a fault run, in a process of their own:

    load.py DIRECTORY SEED PACE WORKLOAD,... HOST:MQTT_PORT:HTTP_PORT...

PACE 1 is some 3,000 messages a second.

Says "ready" when all are connected. At the first line on its standard input it
stops publishing, waits until all that was acknowledged has arrived, and says
what is missing; at the second it ends all sessions."""
import asyncio
import json
import os
import random
import signal
import sys

import workloads
import workloads_backlog
import workloads_http
import workloads_jobs
import workloads_late
import workloads_ordered
import workloads_steps
import workloads_streams
from history import History, now

WORKLOADS = {
    "W1": lambda load: workloads.pairs(load, "w1", 1),
    "W2": lambda load: workloads.pairs(load, "w2", 2),
    "W3": workloads.groups,
    "W4": workloads_late.delayed,
    "W5": workloads.registers,
    "W6": workloads.passers,
    "W7": workloads_late.wills,
    "W8": workloads_late.expiry,
    "W9": workloads.forbidden,
    "W10": workloads.slow_readers,
    "W11": workloads_backlog.backlogs,
    "W12": workloads_jobs.jobs,
    "W13": workloads_steps.pipeline,
    "W14": workloads_steps.payments,
    "W15": workloads_streams.readers,
    "W16": workloads_ordered.ordered,
    "W17": workloads_http.timeouts,
}
PATIENCE = 800  # looks, of 10 ms and more, at something that does not move


class Load:
    def __init__(self, directory, seed, pace, nodes):
        self.history = History(os.path.join(directory, "history"))
        self.random = random.Random(seed)
        self.pace = pace
        self.ticks = max(10, int(50 * pace))  # a second
        self.nodes = [(host, int(port)) for host, port, _ in nodes]
        self.apis = [(host, int(port)) for host, _, port in nodes]
        self.clients = []
        self.tasks = set()
        self.left_behind = []  # connections that are taken over
        self.ledger = workloads.Ledger()
        self.stopping = False

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.done)
        return task

    def done(self, task):
        self.tasks.discard(task)
        if not task.cancelled() and task.exception() is not None:
            asyncio.get_running_loop().call_exception_handler({
                "message": "a client failed", "exception": task.exception()})

    def failed(self, loop, context):
        """Also of what asyncio calls, as when a node sends what no client can
        read: the connection would end, and the next one hide it."""
        loop.default_exception_handler(context)
        self.history.write("%d ! %s: %r" % (now(), context["message"],
                                            context.get("exception")))
        self.history.flush()

    async def start(self, clients):
        """Connected, and subscribed if they do."""
        for c in clients:
            self.spawn(c.live())
        for c in clients:
            while c.wire is None:
                await asyncio.sleep(0.01)
            if hasattr(c, "subscribed"):
                await c.subscribed.wait()

    def expect(self, producer, receiver, qos, order):
        if order != "perhaps":
            self.ledger.expect(producer, receiver)
        self.history.write("%d e %s %s %d %s" % (now(), producer, receiver,
                                                 qos, order))

    def storm(self):
        """Everybody takes the own session over, at once."""
        for c in self.clients:
            if isinstance(c, workloads.Restless) and not self.stopping:
                c.move()

    async def run_clock(self):
        count = worst = 0
        last = now()
        while True:
            await asyncio.sleep(1 / self.ticks)
            count += 1
            when = now()
            worst = max(worst, when - last - 1000000 // self.ticks)
            last = when
            for c in self.clients:
                if hasattr(c, "tick"):
                    c.tick(when)
            if count % self.ticks == 0:
                self.watch(when)
                self.history.write("%d t %d" % (when, worst))
                self.history.flush()
                worst = 0

    def watch(self, when):
        for c in self.clients:
            if c.wire is not None:
                c.wire.watch(when)
        self.left_behind = [w for w in self.left_behind if not w.closed]
        for wire in self.left_behind:
            if when - wire.left > 30e6:
                self.history.write("%d ! connection %d of %s was taken over "
                                   "30 s ago and stands" % (
                                       when, wire.number, wire.client.name))
                wire.transport.abort()

    async def settle(self, condition):
        """As long as something moves, and PATIENCE more."""
        last, looks = None, 0
        while looks < PATIENCE:
            state = condition()
            if not state:
                return
            looks = looks + 1 if state == last else 0
            last = state
            await asyncio.sleep(0.01)

    async def drain(self):
        self.stopping = True
        await self.settle(lambda: sum(c.owed() for c in self.clients))
        unfinished = [c.name for c in self.clients if c.owed()]
        await self.settle(lambda: len(self.ledger.awaited))
        await asyncio.sleep(0.5)  # for what should not come
        self.history.flush()
        return {"unfinished": unfinished, "missing": len(self.ledger.awaited)}

    async def finish(self):
        for c in self.clients:
            c.finish()
        if self.tasks:
            await asyncio.wait(self.tasks, timeout=60)
        self.history.close()


async def main(directory, seed, pace, names, *nodes):
    nodes = [n.split(":") for n in nodes]
    load = Load(directory, int(seed), float(pace), nodes)
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(load.failed)
    loop.add_signal_handler(signal.SIGUSR1, load.storm)
    clock = asyncio.create_task(load.run_clock())
    clock.add_done_callback(load.done)
    for name in names.split(","):
        await WORKLOADS[name](load)
    print("ready", flush=True)
    await loop.run_in_executor(None, sys.stdin.readline)
    print(json.dumps(await load.drain()), flush=True)
    await loop.run_in_executor(None, sys.stdin.readline)
    await load.finish()
    clock.cancel()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
