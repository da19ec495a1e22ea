"""W17: time-outs are read and cancelled over HTTP, on every node."""
import asyncio
import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import time

import system_modules  # noqa: F401
from harness import PASSWORD
from history import now

CALLERS = 6
REQUEST_MAX_S = 8
DELAY_S = 9 * 365 * 86400  # so that none fires, also with wrong clocks
HEADERS = {"Authorization": "Basic " + base64.b64encode(b"admin:" + PASSWORD.encode()).decode(),
           "Content-Type": "application/json"}


def request(address, patience_s, method, path, body=None):
    """Returns the status and the body. No answer counts as 503."""
    try:
        with contextlib.closing(http.client.HTTPConnection(*address, timeout=patience_s)) as link:
            link.request(method, "/api/v5/mqtt/delayed" + path, body and json.dumps(body), HEADERS)
            reply = link.getresponse()
            return reply.status, json.loads(reply.read() or "{}")
    except (OSError, http.client.HTTPException):
        return 503, {}


def finding(status, body):
    """What an answer says about the time-out before the request."""
    if status == 503 or "cursor" in body:
        return "refused" if body.get("refused") and "deleted" not in body else "unknown"
    if status == 404 or body.get("cancelled") == 0:
        return "absent"
    return "pending" if status in (200, 204) else str(status)


class Caller:
    """Sends one request at a time."""

    def __init__(self, load, name, patience_s):
        self.load, self.name, self.patience_s = load, name, patience_s
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.settled_at = 0

    def any_node(self):
        return self.load.random.randrange(len(self.load.apis))

    async def call(self, node, *what):
        await asyncio.sleep(self.load.random.uniform(0, 0.1 / self.load.pace))
        return finding(*await asyncio.wrap_future(
            self.thread.submit(request, self.load.apis[node], self.patience_s, *what)))

    async def record(self, name, node, method, path):
        found = await self.call(node, method, path)
        self.load.history.write(f"{now()} H {name} {node + 1} {method} {found}")

    async def read_everywhere(self, name):
        nodes = range(len(self.load.apis))
        for node in self.load.random.sample(nodes, len(nodes)):
            await self.record(name, node, "GET", f"/names/{name}")

    async def order(self, name):
        topic = f"w17/{self.name}/{name}"
        body = {"topic": topic, "payload": name, "delay_s": DELAY_S}
        if await self.call(self.any_node(), "PUT", f"/names/{name}", body) != "pending":
            self.settled_at = time.monotonic() + REQUEST_MAX_S  # it may still be scheduled
            return
        if self.load.random.random() < 0.5:
            await self.read_everywhere(name)
        path = self.load.random.choice([f"/names/{name}", f"/messages?topic={topic}"])
        await self.record(name, self.any_node(), "DELETE", path)
        await self.read_everywhere(name)

    async def live(self):
        for number in itertools.takewhile(lambda _: not self.load.stopping, itertools.count()):
            await self.order(f"{self.name}-{number}")
        await asyncio.sleep(self.settled_at - time.monotonic())
        rest = f"/messages?topic=w17/{self.name}/%23"
        while await self.call(self.any_node(), "DELETE", rest) != "absent":
            pass


async def timeouts(load):
    """Half of the callers give up early, so that a hung node does not stop them all."""
    for number in range(CALLERS):
        patience_s = REQUEST_MAX_S if number % 2 else 0.5
        load.spawn(Caller(load, f"w17-{now()}-{number}", patience_s).live())
