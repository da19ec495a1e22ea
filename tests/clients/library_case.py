"""What the tests of both libraries share. Each test runs against each library, through a driver."""
import contextlib
import itertools
import json
import select
import socket
import tempfile
import threading
import unittest
import urllib.parse

import system_modules  # noqa: F401
import harness
import libraries

PATIENCE_S = 60
NODE, PYTHON, ASYNCIO = ["driver.js"], ["driver.py"], ["driver.py", "async"]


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
    """In front of a node. While `muted`, it discards what the node sends."""

    def __init__(self, node):
        self.node = node
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.mqtt = self.listener.getsockname()[1]
        self.muted = self.cutting = self.stopping = False
        self.peers = {}
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def serve(self):
        while not self.stopping:
            for source in select.select([self.listener, *self.peers], [], [], 0.02)[0]:
                if source is self.listener:
                    near = source.accept()[0]
                    far = socket.create_connection(("127.0.0.1", self.node.mqtt))
                    self.peers |= {near: far, far: near}
                elif source in self.peers and not self.forward(source):
                    self.peers.pop(far := self.peers.pop(source)).close()
                    far.close()
            if self.cutting:
                self.close_all()
                self.muted = self.cutting = False
        self.listener.close()
        self.close_all()

    def forward(self, source):
        with contextlib.suppress(OSError):
            data = source.recv(65536)
            if not self.muted or source.getsockname()[1] == self.mqtt:
                self.peers[source].sendall(data)
            return data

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

    def proxy(self, node=None):
        proxy = Proxy(node or self.node)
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
