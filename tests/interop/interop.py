"""The client programs of this folder as the tests see them: how each is built
and started, what each library can do, and a program that runs."""
import fcntl
import os
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "system"))

import mqtt  # noqa: E402,F401 (for the tests that import this module)
from certificates import Certificates  # noqa: E402,F401
from harness import Cluster, free_ports, wait_until  # noqa: E402,F401

JARS = ":".join("/usr/share/java/%s.jar" % name for name in (
    "mqtt-client", "hawtbuf", "hawtdispatch", "hawtdispatch-transport"))
NUMBER = {"3.1": 3, "3.1.1": 4, "5": 5}  # the version as CONNECT says it


class Library:
    """One client library and its program.

    versions: of MQTT. schemes: transport -> the URL schemes that mean it.
    silent: the versions in which it does not show whether the session was
    present (its program says "?" then). 3.1 has no such flag: "0".
    relative_sockets: whether a unix socket must be in the working directory.
    """

    def __init__(self, name, source, versions, schemes, command, build=None,
                 silent=(), environment=None,
                 relative_sockets=False):
        self.name = name
        self.source = os.path.join(HERE, source)
        self.versions = versions
        self.schemes = schemes
        self.command = command
        self.build = build
        self.silent = silent
        self.relative_sockets = relative_sockets
        self.environment = environment or {}

    def __repr__(self):
        return self.name

    def session(self, version, present):
        """What its program says at "connected"."""
        if version in self.silent:
            return "?"
        return "1" if present and version != "3.1" else "0"


def c_library(name, library, silent=()):
    return Library(
        name, name + ".c", ("3.1", "3.1.1", "5"),
        {"tcp": ("tcp", "mqtt"), "tls": ("ssl", "mqtts"), "ws": ("ws",),
         "wss": ("wss",)},
        ["{build}/" + name],
        build=["gcc", "-D_GNU_SOURCE", "-Wall", "-Wextra",
               "-Werror", "-O1", "-g", "{source}", "-o", "{build}/" + name,
               "-l" + library], silent=silent)


LIBRARIES = [
    Library("client_paho.py", "client_paho.py", ("3.1", "3.1.1", "5"),
            {"tcp": ("tcp", "mqtt"), "tls": ("ssl", "tls", "mqtts"),
             "ws": ("ws",), "wss": ("wss",)},
            [sys.executable, "{source}"]),
    c_library("client_paho", "paho-mqtt3cs", silent=("5",)),
    c_library("client_paho_async", "paho-mqtt3as"),
    Library("client_mqttjs", "client_mqttjs.js", ("3.1", "3.1.1", "5"),
            {"tcp": ("tcp", "mqtt"), "tls": ("ssl", "tls", "tcps", "mqtts"),
             "ws": ("ws",), "wss": ("wss",), "unix": ("unix",)},
            ["node", "{source}"],
            environment={"NODE_PATH": "/usr/share/nodejs"}),
    Library("ClientFusesource", "ClientFusesource.java", ("3.1", "3.1.1"),
            {"tcp": ("tcp",), "tls": ("ssl", "tls", "tlsv1.2")},
            ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
             "-Xshare:auto", "-cp", "{build}:" + JARS, "ClientFusesource"],
            build=["javac", "-Xlint:all", "-Werror", "-cp", JARS, "-d",
                   "{build}", "{source}"]),
    Library("client_paho_go", "client_paho.go", ("3.1", "3.1.1"),
            {"tcp": ("tcp",), "tls": ("ssl", "tls", "tcps"), "ws": ("ws",),
             "wss": ("wss",), "unix": ("unix",)},
            ["{build}/client_paho_go"],
            build=["go", "build", "-gcflags=all=-N -l -dwarf=false", "-o",
                   "{build}/client_paho_go", "{source}"],
            silent=("3.1", "3.1.1"), relative_sockets=True,
            environment={"GO111MODULE": "off", "GOFLAGS": "", "CGO_ENABLED": "0",
                         "GOPATH": "/usr/share/gocode"}),
]


class Programs:
    """Builds the programs, in a directory that `remove()` removes."""

    def __init__(self):
        self.dir = None
        self.built = set()

    def fill(self, library, words):
        return [word.format(source=library.source, build=self.dir)
                for word in words]

    def command(self, library):
        if self.dir is None:
            self.dir = tempfile.mkdtemp(prefix="avocet-interop-")
        if library.build and library.name not in self.built:
            environment = dict(os.environ, **library.environment)
            # Only ctest limits the time: with an empty cache, Go first compiles
            # its standard library. The lock makes one test do that for all.
            with open(library.source) as source:
                fcntl.flock(source, fcntl.LOCK_EX)
                done = subprocess.run(
                    self.fill(library, library.build), env=environment,
                    capture_output=True, text=True)
            assert done.returncode == 0, "%s does not build:\n%s%s" % (
                library.name, done.stdout, done.stderr)
            self.built.add(library.name)
        return self.fill(library, library.command)

    def remove(self):
        if self.dir is not None:
            shutil.rmtree(self.dir, ignore_errors=True)


PROGRAMS = Programs()


class Program:
    """A running client program. What it says about messages and what it says
    about itself are kept apart, each in order."""

    def __init__(self, library, urls, version="3.1.1", cwd=None, **options):
        words = PROGRAMS.command(library) + [urls, "--version", version]
        for name, value in options.items():
            words += ["--" + name.replace("_", "-"), str(value)]
        self.said = []
        self.came = None
        self.messages = queue.Queue()
        self.events = queue.Queue()
        self.process = subprocess.Popen(
            words, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, cwd=cwd,
            env=dict(os.environ, **library.environment))
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.said.append(line)
            words = line.rstrip("\n").split(" ", 4)
            if words[0] == "message":
                self.came = time.monotonic()  # the last one
                self.messages.put(tuple(words[1:]))
            else:
                self.events.put(line.rstrip("\n"))
        self.events.put("ended")

    def send(self, *words):
        self.process.stdin.write(" ".join(str(word) for word in words) + "\n")
        self.process.stdin.flush()

    def expect(self, word, seconds=15):
        """What follows the word in the next thing that is said of itself."""
        try:
            line = self.events.get(timeout=seconds)
        except queue.Empty:
            line = "(nothing)"
        first, _, rest = line.partition(" ")
        assert first == word, "%r instead of %r; it said:\n%s" % (
            line, word, "".join(self.said))
        return rest

    def expect_back(self, seconds=20):
        """Waits for a new connection; what CONNACK said about the session."""
        end = time.monotonic() + seconds
        while True:
            line = self.events.get(timeout=max(0.1, end - time.monotonic()))
            first, _, rest = line.partition(" ")
            if first == "connected":
                return rest
            assert first in ("lost", "failed"), line

    def expect_end(self, seconds=15):
        """Waits until it gives up; the first word of what it says then."""
        line = self.events.get(timeout=seconds)
        self.stop()
        return line.partition(" ")[0]

    def subscribe(self, filter, qos):
        self.send("subscribe", filter, qos)
        return int(self.expect("subscribed"))

    def publish(self, topic, payload, qos=0, retain=False):
        self.send("publish", topic, qos, int(retain), payload)
        self.expect("published")

    def message(self, seconds=10):
        """(topic, qos, retain, payload) as text; None when none comes."""
        try:
            return self.messages.get(timeout=seconds)
        except queue.Empty:
            return None

    def disconnect(self):
        self.send("disconnect")
        self.expect("disconnected")
        self.end()

    def kill(self):
        self.process.kill()
        self.end()

    def end(self):
        try:
            self.process.stdin.close()
        except OSError:
            pass
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.reader.join()
        self.process.stdout.close()

    def stop(self):
        """For cleanup: whatever state it is in."""
        if self.process.poll() is None:
            self.process.kill()
        self.end()
