"""Redis for BullMQ, which syncs each write as Avocet does. REDIS_SERVER can name Valkey."""
import contextlib
import os
import socket
import subprocess
import tempfile

import brokers
import keyload

NODE_PATH = brokers.ROOT + "/build/bullmq/node_modules"


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def redis():
    """Yields its port and process id."""
    port, = brokers.free_ports(1)
    with tempfile.TemporaryDirectory(prefix="avocet-bench-") as folder, subprocess.Popen(
            [os.environ.get("REDIS_SERVER", "redis-server"), "--bind", "127.0.0.1",
             "--port", str(port), "--dir", folder, "--save", "", "--appendonly", "yes",
             "--appendfsync", "always", "--requirepass", keyload.PASSWORD],
            stdout=subprocess.DEVNULL) as server:
        try:
            brokers.wait_until(lambda: listens(port), 30, "Redis serves")
            yield port, server.pid
        finally:
            server.terminate()
