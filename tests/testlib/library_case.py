"""What the tests of all libraries share. Each test runs against each library, through a driver."""
import collections
import contextlib
import itertools
import json
import select
import socket
import tempfile
import threading
import time
import unittest
import urllib.parse

import harness
from testlib import libraries

PATIENCE_S = 60
BAD_ARGUMENT = "TypeError|RangeError|ValueError|IllegalArgumentError"
NODE, PYTHON, ASYNCIO = ["driver.js"], ["driver.py"], ["driver.py", "async"]
JAVA, JAVA_FUTURES = ["Driver.java"], ["Driver.java", "futures"]


def wait_until(condition, what):
    return harness.wait_until(condition, PATIENCE_S, what)


class Driver:
    def __init__(self, program, *arguments):
        self.log = tempfile.TemporaryFile("a+")
        self.process = libraries.start(libraries.ROOT / "tests/clients" / program, *arguments,
                                       stderr=self.log)
        self.ids = itertools.count()
        self.events = []
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.events.append(json.loads(line))

    def kill(self):
        with self.process, self.log:
            self.process.kill()
            self.reader.join()

    def errors(self):
        self.log.seek(0)
        return self.log.read()

    def send(self, method, *arguments, **options):
        number = next(self.ids)
        print(json.dumps([number, method, arguments, options]), file=self.process.stdin)
        return number

    def seen(self, **wanted):
        return [event for event in self.events if wanted.items() <= event.items()]

    def expect(self, count=1, **wanted):
        with contextlib.suppress(AssertionError):
            wait_until(lambda: len(self.seen(**wanted)) >= count or not self.reader.is_alive(), "")
        assert len(self.seen(**wanted)) >= count, (wanted, self.events[-5:], self.errors())
        return self.seen(**wanted)[count - 1]

    def answer(self, *words, **options):
        return self.expect(id=self.send(*words, **options))

    def call(self, *words, **options):
        answer = self.answer(*words, **options)
        assert "error" not in answer, answer
        return answer.get("value")


class Proxy:
    """In front of a node. It discards the node's data while `muted`, and the client's if `deaf`.

    It holds all data for `delay_s`, and passes at most `bytes_per_s` in each direction."""

    def __init__(self, node, delay_s=0, bytes_per_s=float("inf"), address=("127.0.0.1", 0)):
        self.node, self.delay_s, self.bytes_per_s = node, delay_s, bytes_per_s
        self.held = collections.defaultdict(collections.deque)  # by source: (due time, data)
        self.listener = socket.create_server(address)
        self.mqtt = self.listener.getsockname()[1]
        self.muted = self.deaf = self.cutting = self.stopping = False
        self.refusing, self.refused = False, 0  # closes new connections, and counts them
        self.peers = {}
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def serve(self):
        while not self.stopping:
            unended = [peer for peer in self.peers if not self.held[peer] or self.held[peer][-1][1]]
            for source in select.select([self.listener, *unended], [], [], 0.02)[0]:
                if source is self.listener and self.refusing:
                    source.accept()[0].close()
                    self.refused += 1
                elif source is self.listener:
                    near = source.accept()[0]
                    far = socket.create_connection(("127.0.0.1", self.node.mqtt))
                    self.peers |= {near: far, far: near}
                else:
                    self.hold(source)
            for source, held in self.held.items():
                while source in self.peers and held and held[0][0] <= time.monotonic():
                    self.forward(source, held.popleft()[1])
            if self.cutting:
                self.close_all()
                self.muted = self.deaf = self.cutting = False
        self.listener.close()
        self.close_all()

    def hold(self, source):
        held, data = self.held[source], b""
        with contextlib.suppress(OSError):
            data = source.recv(65536)
        begins = max(time.monotonic() + self.delay_s, held[-1][0] if held else 0)
        held.append((begins + len(data) / self.bytes_per_s, data))

    def forward(self, source, data):
        if not data:
            self.peers.pop(far := self.peers.pop(source)).close()
            far.close()
        elif not (self.deaf if source.getsockname()[1] == self.mqtt else self.muted):
            with contextlib.suppress(OSError):
                self.peers[source].sendall(data)

    def close_all(self):
        while self.peers:
            self.peers.popitem()[0].close()

    def cut(self):
        """Ends all connections, and serves new ones normally."""
        self.cutting = True
        wait_until(lambda: not self.cutting, "the cut")

    def stop(self):
        self.stopping = True
        self.thread.join()


class LibraryCase(unittest.TestCase):
    """One node for the class, and a topic for each test."""
    library = None
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        options = ["max_packet_size 4000000", "enforce_receive_maximum true"]
        cls.node = cls.enterClassContext(harness.Cluster(1, options=options)).nodes[0]

    def setUp(self):
        self.topic = f"jobs{next(self.numbers)}"

    def driver(self):
        driver = Driver(*self.library)
        self.addCleanup(driver.kill)
        return driver

    def connect(self, *nodes, **options):
        driver = self.driver()
        driver.call("connect", libraries.urls(*nodes or [self.node]), **options)
        return driver

    def proxy(self, node=None, **link):
        proxy = Proxy(node or self.node, **link)
        self.addCleanup(proxy.stop)
        return proxy

    def group(self, suffix="", topic=None, **policy):
        """Reads the group of the test's topic, or sets its policy."""
        name = urllib.parse.quote(f"$queue/{topic or self.topic}", safe="")
        status, body = self.node.api(f"/api/v5/shared_groups/{name}{suffix}",
                                     "PUT" if policy else "GET", policy or None)
        self.assertEqual(status, 200, body)
        return body

    def wait_for_group(self, topic=None, **wanted):
        wait_until(lambda: wanted.items() <= self.group(topic=topic).items(), str(wanted))

    def assert_error(self, answer, name, text=""):
        self.assertRegex(answer.get("error", ""), f"^({name})$", answer)
        self.assertIn(text, answer["message"])
