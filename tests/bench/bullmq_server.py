"""Redis for BullMQ, which syncs each write as Avocet does. REDIS_SERVER can name Valkey."""
import contextlib
import json
import os
import pathlib
import re
import socket
import subprocess
import tempfile

import brokers
import keyload

NODE_PATH = brokers.ROOT + "/build/bullmq/node_modules"
PYTHON = brokers.ROOT + "/build/bullmq/bin/python"
REDIS_SERVER = os.environ.get("REDIS_SERVER", "redis-server")


def versions():
    """The names and versions of the server, and of BullMQ for Node.js and Python."""
    banner = subprocess.check_output([REDIS_SERVER, "--version"], text=True)
    package = json.loads(pathlib.Path(NODE_PATH, "bullmq/package.json").read_text())
    in_python = subprocess.check_output(
        [PYTHON, "-c", "from importlib.metadata import version; print(version('bullmq'))"],
        text=True).strip()
    return [banner.split()[0] + " " + re.search(r" v=(\S+)", banner)[1],
            f"BullMQ {package['version']} (Python: {in_python})"]


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def redis():
    """Yields its port and process id."""
    port, = brokers.free_ports(1)
    with tempfile.TemporaryDirectory(prefix="avocet-bench-") as folder, subprocess.Popen(
            [REDIS_SERVER, "--bind", "127.0.0.1",
             "--port", str(port), "--dir", folder, "--save", "", "--appendonly", "yes",
             "--appendfsync", "always", "--requirepass", keyload.PASSWORD],
            stdout=subprocess.DEVNULL) as server:
        try:
            brokers.wait_until(lambda: listens(port), 30, "Redis serves")
            yield port, server.pid
        finally:
            server.terminate()
