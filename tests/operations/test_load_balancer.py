"""The shipped HAProxy configuration, in front of real nodes."""
import os
import pathlib
import re
import shutil
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import Cluster, wait_until
from ports import free_ports

CONFIG = pathlib.Path(__file__).resolve().parents[2] / "deploy/docker/haproxy.cfg"


def on_loopback(node, port):
    """The MQTT half of the configuration, for one node and with frequent checks."""
    text = CONFIG.read_text().split("frontend http")[0]
    for old, new in ((r"resolvers docker\n.*\n| resolvers docker .*| send-proxy-v2", ""),
                     (r"    server avocet[23] .*\n", ""),
                     (r"inter 2s", "inter 100ms"),
                     (r"port 18083", f"port {node.http}"),
                     (r"avocet1:1883", f"127.0.0.1:{node.mqtt}"),
                     (r"bind :1883", f"bind 127.0.0.1:{port}")):
        text, count = re.subn(old, new, text)
        assert count > 0, old
    return text


@tier.deep_only
@unittest.skipUnless(shutil.which("haproxy"), "haproxy is not installed")
class HaproxyTest(unittest.TestCase):
    def test_an_evacuated_node_keeps_its_connections_and_a_hung_node_loses_them(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            port, = free_ports(1)
            config, log = (pathlib.Path(cluster.dir, name) for name in ("haproxy.cfg", "lb.log"))
            config.write_text(on_loopback(node, port))
            with log.open("w") as output:
                haproxy = subprocess.Popen(["haproxy", "-db", "-f", os.fspath(config)],
                                           stdout=output, stderr=output)
            self.addCleanup(haproxy.wait)
            self.addCleanup(haproxy.kill)

            def connect():
                try:
                    return mqtt.Client(port, version=5, keepalive=0)
                except (OSError, mqtt.Closed):
                    return None

            def await_state(pattern):
                return wait_until(lambda: re.search(f"avocet1 is ({pattern})", log.read_text()),
                                  60, "HAProxy logs " + pattern)[1]

            clients = [wait_until(connect, 30, "HAProxy listens") for _ in range(3)]
            ctl(node, "evacuation", "start", "1", "rate=1", "--once",
                f"redirect_to=127.0.0.1:{port}")
            self.assertEqual(await_state("DOWN|stopping"), "stopping")
            self.assertEqual([client.expect(mqtt.DISCONNECT, 60).body[0] for client in clients],
                             [0x9C] * 3)

            ctl(node, "evacuation", "stop", "1")
            client = wait_until(connect, 30, "the node gets clients again")
            node.pause()
            try:
                await_state("DOWN")
                self.assertRaises(mqtt.Closed, client.receive, 60)
            finally:
                node.resume()


if __name__ == "__main__":
    unittest.main()
