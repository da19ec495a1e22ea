"""The state of one run, which all actions share."""
import contextlib
import itertools
import json
import queue
import random
import select
import time

import system_modules  # noqa: F401
from model import Model
from webserver import WebServer
from testlib.admin_api import AdminApi

AREAS = ("a", "b", "c", "d")
UNSERVED = "unserved"  # an area without receivers
KEYS = ("k1", "k1", "k1", "k2", "k3", "k4")
VERSIONS = (3, 4, 5, 5, 5)


class SinkService:
    """The destination of all sinks. It runs on threads of its own."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.statuses = {}  # by sink: the statuses to draw from
        self.requests = queue.SimpleQueue()
        self.server = WebServer(self.answer)

    def answer(self, request):
        if "Avocet-Test" in request.headers:
            return 200, b""
        name = request.path[1:]
        status = self.random.choice(self.statuses.get(name, (200,)))
        self.requests.put((name, json.loads(request.body), status))
        return status, b""


class World:
    def __init__(self, cluster, seed, trace):
        self.cluster, self.trace = cluster, trace
        self.random = random.Random(seed)
        self.jitter = random.Random(seed)  # for the draws whose number depends on timing
        self.model = Model()
        self.api = AdminApi(cluster.nodes, self.sleep, self.log)
        self.service = SinkService(seed)
        self.resources = contextlib.ExitStack()
        self.resources.callback(self.service.server.stop)
        self.base_options = list(cluster.options)
        self.serials = itertools.count(1)
        self.connections = {}  # clients by socket
        self.consumers = []
        self.publishers = {}  # by version and user
        self.sinks = {}  # by name
        self.timeouts = []
        self.finished_jobs = set()
        self.tight_options = []  # those that this run may change
        self.disk_limit_is_too_low = False  # it was last set below what was stored
        self.hot_area = None  # it gets more messages, because a backlog there is full or paused
        self.stopped = set()  # nodes
        self.paths = self.api.get("/openapi.json")["paths"]

    def close(self):
        for client in list(self.connections.values()):
            client.close()
        self.resources.close()

    def log(self, line):
        now = time.time()
        print(f"{time.strftime('%T', time.gmtime(now))}.{int(now % 1 * 1000):03} {line}",
              file=self.trace)

    def new_name(self, prefix):
        return f"{prefix}{next(self.serials)}"

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, items):
        """A random item, or None."""
        items = list(items)
        return self.random.choice(items) if items else None

    def receivers(self, *kinds):
        return [receiver for receiver in self.model.receivers if type(receiver) in kinds]

    def draw_topic(self, source=None):
        source = source or self.random
        if self.hot_area in AREAS and source.random() < 0.3:
            return f"{self.hot_area}/{source.choice(KEYS)}"
        return f"{source.choice((*AREAS, *AREAS, UNSERVED))}/{source.choice(KEYS)}"

    def poll(self, timeout_s):
        for ready in select.select(list(self.connections), [], [], timeout_s)[0]:
            if ready in self.connections:
                self.connections[ready].read()
        while not self.service.requests.empty():
            name, envelope, status = self.service.requests.get()
            if envelope["payload"]:
                sink = self.sinks[name]
                message = sink.receive(envelope["topic"], envelope["payload"].encode())
                self.log(f"{sink.name} gets {message}: {status}")
                if status == 200:
                    sink.completed.add(message)

    def sleep(self, seconds):
        """Serves the clients meanwhile."""
        end = time.monotonic() + seconds
        self.poll(0)
        while (left := end - time.monotonic()) > 0:
            self.poll(left)
        for node in self.cluster.nodes:
            assert node.alive() or node in self.stopped, \
                f"M9: node {node.number} has ended by itself:\n{node.tail()}"
