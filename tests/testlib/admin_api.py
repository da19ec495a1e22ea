"""Calls the HTTP API of a cluster by route, through whichever node answers."""
import collections
import dataclasses
import http.client
import itertools
import os
import re
import time
import urllib.parse

from harness import PASSWORD

PATIENCE_S = int(os.environ.get("AVOCET_TEST_PATIENCE_S", "45"))
NO_ANSWER = 0


@dataclasses.dataclass
class Answer:
    status: int
    body: object
    repeated: bool = False  # an earlier try may have taken effect

    @property
    def ok(self):
        return 200 <= self.status < 300

    @property
    def undecided(self):
        return self.status in (NO_ANSWER, 503) or (
            self.status == 409 and "; retry" in str(self.body))


class AdminApi:
    """`route` is as in the manual: call("PUT /sinks/{name}", "orders", body={...}). Other keyword
    arguments become the query. `sleep` lets the caller serve its clients during a wait."""

    def __init__(self, nodes, sleep=time.sleep, log=lambda line: None):
        self.nodes, self.sleep, self.log = nodes, sleep, log
        self.succeeded = collections.Counter()  # by route
        self.turns = itertools.count()

    def running(self):
        return [node for node in self.nodes if node.alive()]

    def try_once(self, route, *names, body=None, node=None, user=("admin", PASSWORD), **query):
        method, pattern = route.split()
        path = re.sub(r"{\w+}", "{}", pattern).format(
            *(urllib.parse.quote(str(name), safe="") for name in names))
        if query:
            path += "?" + urllib.parse.urlencode(query)
        running = self.running()
        assert running, "no node is running"
        node = node or running[next(self.turns) % len(running)]
        try:
            answer = Answer(*node.api("/api/v5" + path, method, body, PATIENCE_S, user))
        except (OSError, http.client.HTTPException) as error:
            answer = Answer(NO_ANSWER, repr(error))
        self.succeeded[route] += answer.ok
        if method != "GET":
            self.log(f"node {node.number}: {method} {urllib.parse.unquote(path)} {body!s:.500}"
                     f" -> {answer.status} {answer.body!s:.160}")
        return answer

    def call(self, route, *names, allow=(), **options):
        """Repeats the request until it is decided. An error must be in `allow`."""
        deadline = time.monotonic() + PATIENCE_S
        answer = self.try_once(route, *names, **options)
        while answer.undecided and time.monotonic() < deadline:
            self.sleep(0.2)
            answer = self.try_once(route, *names, **options)
            answer.repeated = True
        done_before = answer.repeated and answer.status in (400, 404, 409)
        assert not answer.undecided and (answer.ok or done_before or answer.status in allow), \
            f"{route} {names} {options}: {answer}"
        return answer

    def get(self, pattern, *names, **options):
        return self.call("GET " + pattern, *names, **options).body

    def rows(self, pattern, *names, limit=1000, **options):
        """The first page of a list. A list that does not exist is empty."""
        return self.get(pattern, *names, allow=(404,), limit=limit, **options).get("data", [])

    def wait_until_none(self, remaining, what, interval_s=0.2):
        """Waits until remaining() is empty. It may take any time while that keeps changing, so a
        busy machine does not fail a test. A value that repeats an earlier one is no progress."""
        seen = set()
        deadline = latest = time.monotonic() + 10 * PATIENCE_S
        while value := remaining():
            if repr(value) not in seen:
                seen.add(repr(value))
                deadline = min(latest, time.monotonic() + PATIENCE_S)
            assert time.monotonic() < deadline, f"{what}: {value!s:.1500}"
            self.sleep(interval_s)
