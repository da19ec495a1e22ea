"""A node that is short of CPU time still accepts clients and peers within its default deadlines,
and a flood of logins does not take that time from its established clients."""
import contextlib
import os
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from abuse import AVOCETD, SANITIZED, V4, Cluster, cpu_by_thread, mqtt, raw, wait_until
from certificates import Certificates
from harness import free_ports, make_certificates

CPU = max(os.sched_getaffinity(0))
BUSY_PROCESSES = 2 if SANITIZED else 8
LOGINS = 4 if SANITIZED else 8
CLIENT_TIMEOUT_S = 60  # only the node's deadlines are under test


@contextlib.contextmanager
def on_one_cpu():
    """Processes and threads that start meanwhile inherit the affinity."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {CPU})
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


@contextlib.contextmanager
def busy_host():
    spin = "import time\nend = time.monotonic() + 120\nwhile time.monotonic() < end: pass"
    with on_one_cpu():
        processes = [subprocess.Popen([sys.executable, "-S", "-c", spin])
                     for _ in range(BUSY_PROCESSES)]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


@contextlib.contextmanager
def repeating(action, threads):
    stop = threading.Event()

    def repeat():
        while not stop.is_set():
            action()
    with ThreadPoolExecutor(threads) as pool:
        results = [pool.submit(repeat) for _ in range(threads)]
        try:
            yield
        finally:
            stop.set()
    for result in results:
        result.result()


class BusyCpu(unittest.TestCase):
    """The first of two nodes runs on one CPU."""

    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="avocet-test-"))
        certificates = Certificates(directory)
        make_certificates(directory + "/cluster", 2)
        passwords = directory + "/passwords"
        subprocess.run([os.path.join(os.path.dirname(AVOCETD), "avocetctl"), "passwd", "-c",
                        passwords, "device"], input="right\n", text=True, check=True, timeout=60)
        self.context = ssl.create_default_context(cafile=certificates.path("ca.pem"))
        self.tls, = free_ports(1)

        cluster = Cluster(2, certificates=directory + "/cluster")
        self.node, self.peer = cluster.nodes
        cluster.options += ["password_file " + passwords, f"listener {self.tls} 127.0.0.1",
                            *certificates.listener()]
        self.node.write_config(cluster.nodes)
        with on_one_cpu():
            self.enterContext(cluster)

    def metrics(self):
        return self.node.api("/api/v5/metrics", timeout=CLIENT_TIMEOUT_S)[1][0]

    def login(self, password):
        """The return code of the CONNACK, or None if the node closes the connection first."""
        connect = mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\x04\xc2\x00\x3c"
                              + mqtt.text("") + mqtt.text("device") + mqtt.text(password))
        with self.context.wrap_socket(raw(self.tls, timeout=CLIENT_TIMEOUT_S),
                                      server_hostname="localhost") as client:
            client.sendall(connect)
            connack = client.recv(4)
        return connack[3] if connack else None

    def test_a_busy_host_keeps_no_client_or_peer_out(self):
        self.peer.kill()
        with busy_host(), ThreadPoolExecutor(LOGINS) as pool:
            self.peer.start()
            self.peer.wait_serving(CLIENT_TIMEOUT_S)  # its quorum needs the busy node
            wait_until(self.node.serving, CLIENT_TIMEOUT_S, "the busy node serves")
            self.assertEqual(list(pool.map(self.login, ["right"] * LOGINS)), [0] * LOGINS)
        metrics = self.metrics()
        self.assertEqual(metrics["client.connect_timeout"], 0)
        self.assertEqual(metrics["cluster.refused.timeout"], 0)

    def test_a_saturated_worker_and_a_flood_of_logins_share_the_cpu(self):
        publisher = self.enterContext(raw(self.node.mqtt, V4, timeout=CLIENT_TIMEOUT_S))
        self.assertEqual(publisher.recv(4), b"\x20\x02\x00\x00")
        burst = mqtt.packet(mqtt.PUBLISH, 0, mqtt.text("load") + b"x") * 100000
        with repeating(lambda: publisher.sendall(burst), 1), \
                repeating(lambda: self.assertNotIn(self.login("wrong"), (0, None)), 4):
            before, began = cpu_by_thread(self.node), time.monotonic()
            self.assertEqual(self.login("right"), 0)
            time.sleep(3)
            used, elapsed = cpu_by_thread(self.node) - before, time.monotonic() - began
        # Two threads check passwords. They get a quarter of the CPU, or two thirds without pauses.
        self.assertLess(used["plugins"] / os.sysconf("SC_CLK_TCK"), 0.4 * elapsed, used)
        self.assertGreater(used["worker"], 0, used)


if __name__ == "__main__":
    unittest.main(verbosity=2)
