"""A base class for tests that call a destination through driver.c."""
import json
import os
import pathlib
import select
import signal
import socket
import subprocess
import tempfile
import types
import unittest

import system_modules  # noqa: F401
from certificates import Certificates
from harness import AVOCETD

BUILD = pathlib.Path(AVOCETD).resolve().parents[1]
PATIENCE_S = 120  # for anything that must happen
NEVER_S = 300     # a time-out that must not be what ends a call


def message(name, payload=b"", topic="t", **more):
    payload = payload.encode() if isinstance(payload, str) else payload
    return dict(id=str(name), topic=topic, payload=payload.hex(), **more)


def numbered(count, **more):
    return [message(n, str(n), **more) for n in range(count)]


class Driver:
    def __init__(self, kind, environment):
        self.process = subprocess.Popen(
            [BUILD / "tests/sink_driver", BUILD / f"lib/avocet/sink_{kind}.so"], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            env=dict(os.environ, **environment))

    def send(self, **request):
        print(json.dumps(request), file=self.process.stdin, flush=True)

    def receive(self):
        assert select.select([self.process.stdout], [], [], PATIENCE_S)[0], "the call hangs"
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        response = types.SimpleNamespace(**json.loads(line))
        if hasattr(response, "outcomes"):
            waiting = bool({"R", "F"} & set(response.outcomes))
            assert waiting == bool(response.retry_error), response
            assert ("X" in response.outcomes) == bool(response.reject_error), response
        return response

    def deliver(self, messages, ordered=False):
        self.send(deliver=messages, ordered=ordered)
        return self.receive()

    def test(self):
        """Returns the error, which is empty after a success."""
        self.send(test=True)
        return self.receive().error

    def interrupt(self):
        self.process.send_signal(signal.SIGUSR1)

    def close(self):
        """A destination must end cleanly, and must not write to the broker's log."""
        try:
            _, errors = self.process.communicate(timeout=PATIENCE_S)
        finally:
            self.process.kill()
        assert (self.process.returncode, errors) == (0, ""), (self.process.returncode, errors)


class DestinationCase(unittest.TestCase):
    kind = None

    def try_open(self, settings, environment=None):
        driver = Driver(self.kind, environment or {})
        self.addCleanup(driver.close)
        driver.send(open={"timeout_s": NEVER_S, **settings})
        return driver, driver.receive().error

    def open(self, environment=None, **settings):
        driver, error = self.try_open(settings, environment)
        self.assertEqual(error, "")
        return driver

    def expect(self, result, outcomes, error=""):
        self.assertEqual(result.outcomes, outcomes, result)
        self.assertIn(error, result.retry_error + result.reject_error)

    def reserve_port(self, listen):
        """Returns a socket that refuses connections, or with `listen` never responds."""
        server = self.enterContext(socket.socket())
        server.bind(("127.0.0.1", 0))
        server.settimeout(PATIENCE_S)
        if listen:
            server.listen(64)
        return server

    def expect_interruption(self, driver, silent):
        driver.send(deliver=numbered(2))
        with silent.accept()[0]:
            driver.interrupt()
            self.expect(driver.receive(), "RR", "the sink is stopping")
            self.expect(driver.deliver(numbered(1)), "R", "the sink is stopping")
            self.assertEqual(driver.test(), "the sink is stopping")

    def make_certificates(self):
        return Certificates(self.enterContext(tempfile.TemporaryDirectory()))
