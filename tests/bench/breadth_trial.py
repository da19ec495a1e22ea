"""One measurement of breadth.py, and the interfaces through which it works."""
import contextlib
import dataclasses
import json
import pathlib
import resource
import subprocess
import time
import urllib.parse
from collections.abc import Callable, Sequence
from typing import Any

import brokers
import keyload
import usage
from testlib import libraries

DRIVERS = {"Python": "breadth_driver.py", "Node.js": "breadth_driver.js",
           "Java": "BreadthDriver.java"}
PATIENCE_S = 600
PAGE_ROWS, CTL_PAGE_ROWS = 100, 1000

Step = Callable[["Trial"], object]


def nothing(trial: "Trial") -> None:
    pass


@dataclasses.dataclass
class Work:
    feature: str
    name: str
    usual: int  # size
    ways: dict[str, Step]  # by interface
    fill: Step = nothing  # once, for all interfaces
    prepare: Step = nothing  # for each
    is_done: Step | None = None  # the measurement lasts until this is true
    calls: int = 0  # repeats a way so often, and counts these calls as the items
    options: Sequence[str] = ()  # of the nodes

    def selected(self, prefixes: Sequence[str]) -> list[str]:
        return [way for way in self.ways if way.startswith(tuple(prefixes) or "")]


@dataclasses.dataclass
class Cost:
    items: int
    nodes_s: float
    client_s: float
    commits: int


@dataclasses.dataclass
class Library:
    """A way that lets a library run a command of breadth_driver.py."""
    language: str
    command: str

    def start(self, t: "Trial") -> subprocess.Popen[str]:
        driver: subprocess.Popen[str] = t.stack.enter_context(libraries.start(
            pathlib.Path(brokers.HERE, DRIVERS[self.language]), *libraries.urls(t.node),
            self.command, t.name, t.size))
        t.stack.callback(driver.kill)
        self.expect(driver, "ready")
        return driver

    def run(self, driver: subprocess.Popen[str]) -> None:
        print(file=driver.stdin, flush=True)
        self.expect(driver, "done")

    def expect(self, driver: subprocess.Popen[str], word: str) -> None:
        assert driver.stdout is not None
        assert driver.stdout.readline() == word + "\n", f"{self} has failed"

    def __call__(self, t: "Trial") -> None:
        assert t.driver is not None
        before_s = usage.cpu_s(t.driver.pid)
        self.run(t.driver)
        t.client_s += usage.cpu_s(t.driver.pid) - before_s


def in_libraries(command: str, title: str = "") -> dict[str, Step]:
    return {language + title: Library(language, command) for language in DRIVERS}


def quoted(text: str) -> str:
    return urllib.parse.quote(text, safe="")


def children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def nodes_cpu_s(nodes: keyload.Cluster) -> float:
    return sum(map(usage.cpu_s, nodes.pids()))


def idle_load_of(nodes: keyload.Cluster) -> float:
    """In CPU seconds for each second."""
    def sample() -> float:
        before_s, began = nodes_cpu_s(nodes), time.monotonic()
        time.sleep(0.5)
        return (nodes_cpu_s(nodes) - before_s) / (time.monotonic() - began)

    return min(sample(), sample())


class Trial:
    """`name` makes its topics and names differ from those of the cluster's other trials."""

    def __init__(self, nodes: keyload.Cluster, size: int, name: str, interface: str,
                 idle_load: float = 0):
        self.nodes, self.size, self.name, self.interface = nodes, size, name, interface
        self.node = (nodes.followers() or nodes.nodes)[0]
        self.keys, self.idle_load = range(size), idle_load
        self.topic = "orders/" + name
        self.queue = "$queue/" + self.topic
        self.path = "/shared_groups/" + quoted(self.queue)
        self.stack = contextlib.ExitStack()
        self.link = self.stack.enter_context(contextlib.closing(self.node.http_connection(60)))
        self.driver: subprocess.Popen[str] | None = None
        self.client_s = 0.0
        self.file = ""  # for a way that imports one

    def close(self) -> None:
        self.stack.close()

    def measure(self, work: Work) -> Cost:
        """Subtracts what idle nodes use in that time, which would count against slow clients."""
        def nodes_s() -> float:
            return nodes_cpu_s(self.nodes) - self.idle_load * time.monotonic()

        way = work.ways[self.interface]
        if isinstance(way, Library):
            self.driver = way.start(self)
        self.link.close()  # it may have been idle for too long
        index, self.client_s = self.call("/cluster")["applied_index"], 0
        before_s = nodes_s()
        for _ in range(work.calls or 1):
            way(self)
        if work.is_done is not None:
            self.wait(work.is_done)
        return Cost(work.calls or self.size, max(0, nodes_s() - before_s), self.client_s,
                    self.call("/cluster")["applied_index"] - index)

    def wait(self, condition: Step) -> None:
        brokers.wait_until(lambda: condition(self), PATIENCE_S, f"{self.interface} is done")

    def call(self, path: str, method: str = "GET", body: object = None) -> Any:
        self.link.request(method, "/api/v5" + path, None if body is None else json.dumps(body),
                          {"Authorization": keyload.basic(self.nodes.key),
                           "Content-Type": "application/json"})
        reply = self.link.getresponse()
        text = reply.read()
        assert reply.status < 300, (method, path, reply.status, text[:300])
        return json.loads(text or "null")

    def ctl(self, *words: str, stdin: str = "") -> Any:
        before_s, (key, secret) = children_cpu_s(), self.nodes.key
        done = subprocess.run(
            [pathlib.Path(brokers.AVOCETD).with_name("avocetctl"), "--json", "--user", key, *words],
            input=stdin, capture_output=True, text=True, timeout=PATIENCE_S,
            env={"AVOCET_URL": f"http://{self.node.host}:{self.node.http}",
                 "AVOCET_ADMIN_PASSWORD": secret})
        self.client_s += children_cpu_s() - before_s
        assert done.returncode == 0, (words, done.stderr[:300])
        return json.loads(done.stdout or "null")

    def read_pages(self, read: Callable[[int, str | None], Any]) -> list[Any]:
        """`read` gets a page's number, and the cursor of the one before."""
        rows: list[Any] = []
        number, meta = 0, {"hasnext": True}
        while meta.get("hasnext", "cursor" in meta):
            number += 1
            answer = read(number, meta.get("cursor"))
            rows += answer["data"]
            meta = answer["meta"]
        assert len(rows) >= self.size, f"{self.interface} has listed {len(rows)} of {self.size}"
        return rows

    def by_page(self, path: str, query: str = "") -> list[Any]:
        return self.read_pages(
            lambda number, _: self.call(f"{path}?limit={PAGE_ROWS}&page={number}{query}"))

    def by_cursor(self, path: str, query: str = "", limit: int = PAGE_ROWS) -> list[Any]:
        return self.read_pages(lambda _, cursor: self.call(
            f"{path}?limit={limit}{query}" + (f"&cursor={quoted(cursor)}" if cursor else "")))

    def by_ctl(self, *words: str) -> list[Any]:
        return self.read_pages(lambda number, _: self.ctl(
            *words, "--limit", str(CTL_PAGE_ROWS), "--page", str(number)))
