"""The cluster of deploy/docker/compose.yaml, with the manual's commands."""
import concurrent.futures
import contextlib
import json
import threading
import time
import unittest

from engine import (CHECKOUT, PATIENCE_S, VERSION, EngineCase, address, inspect, is_healthy, manual,
                    no_message_lost, podman, shell, wait_until)
import mqtt

DIRECTORY = CHECKOUT / "deploy/docker"
NODES = [f"avocet_avocet{number}_1" for number in (1, 2, 3)]
# HAProxy gives up on the servers after its name server has been silent for 30 s.
RESOLVER_PATIENCE_S = 40
AWAIT_HAPROXY = "until mosquitto_pub -q 1 -t hello -m world; do sleep 1; done\n"


def api(path):
    return json.loads(shell('curl -fsS --retry 30 --retry-all-errors --retry-delay 1 2>/dev/null '
                            f'-u "admin:$(cat secrets/admin)" 127.0.0.1:18083/api/v5{path}',
                            DIRECTORY))


def wait_until_all_are_healthy():
    wait_until(lambda: all(map(is_healthy, NODES)), PATIENCE_S, "all nodes are healthy")


def nodes_behind_haproxy():
    """Connects six clients, and returns the names of the nodes that they have reached."""
    with contextlib.ExitStack() as stack:
        for number in range(6):
            stack.enter_context(contextlib.closing(mqtt.Client(1883, f"spread-{number}")))
        return {client["node"] for client in api("/clients?like_clientid=spread-")["data"]}


def wait_until_haproxy_uses_all_nodes():
    def uses_all():
        with contextlib.suppress(OSError, AssertionError, mqtt.Closed):
            return len(nodes_behind_haproxy()) == 3
    wait_until(uses_all, PATIENCE_S, "HAProxy uses all nodes")


@contextlib.contextmanager
def always_available():
    """Fails if a new client cannot publish at its second attempt, at any time during the block.
    The first attempt can reach a node just as it stops."""
    done = threading.Event()

    def attempt():
        try:
            with contextlib.closing(mqtt.Client(1883, timeout=30)) as client:
                client.publish("available", "yes", 1, retain=True)
            return True
        except (OSError, AssertionError, mqtt.Closed):
            return False

    def failures():
        times = []
        while not done.wait(0.1):
            if not attempt() and not attempt():
                times.append(time.strftime("%T"))
        return times

    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(failures)
        try:
            yield
        finally:
            done.set()
        assert not result.result(), f"no service at {result.result()}"


def keep_gateway_address():
    """With Podman 4.3, the bridge's MAC address can change with any container, which interrupts
    lookups for ten seconds. Nodes of 0.6.0 are then declared down."""
    network, = inspect(NODES[0])["NetworkSettings"]["Networks"]
    bridge = json.loads(podman("network", "inspect", network).stdout)[0]["network_interface"]
    link, = json.loads(shell(f"ip -json link show {bridge}"))
    shell(f"ip link set {bridge} address {link['address']}")


class ComposeTest(EngineCase):
    def admit_anonymous_clients(self):
        options = DIRECTORY / "cluster.conf"
        shipped = options.read_text()
        self.addCleanup(options.write_text, shipped)
        options.write_text(shipped.replace("user_database true", "allow_anonymous true"))

    def test_clients_need_a_login(self):
        shell("".join(manual("Docker Compose")))
        with contextlib.closing(mqtt.Client(1883, version=5)) as client:
            self.assertEqual(client.connack.reason, 0x87)

    def test_it_serves_through_a_kill_and_new_addresses(self):
        self.admit_anonymous_clients()
        start = manual("Docker Compose")[0] + AWAIT_HAPROXY
        shell(start)
        started = time.monotonic()
        with no_message_lost("compose") as progress:
            wait_until_haproxy_uses_all_nodes()
            leader = NODES[api("/cluster")["leader"] - 1]
            podman("kill", leader)
            progress()
            podman("start", leader)
            wait_until_all_are_healthy()

            before = {node: address(node) for node in NODES}
            shell("docker compose up -d --no-deps --force-recreate avocet1 avocet2 avocet3",
                  DIRECTORY)
            self.assertEqual([node for node in NODES if address(node) == before[node]], [])
            progress()
            time.sleep(max(0, started + RESOLVER_PATIENCE_S - time.monotonic()))
            wait_until_haproxy_uses_all_nodes()

            shell("docker compose -f deploy/docker/compose.yaml down\n" + start)
        self.assertEqual(sorted(node["node"] for node in api("/nodes")),
                         [f"avocet@avocet{number}" for number in (1, 2, 3)])

    def test_the_manual_upgrades_the_previous_release_without_an_outage(self):
        podman("tag", "avocet:previous", "avocet")
        self.admit_anonymous_clients()
        start = manual("Docker Compose")[0] + AWAIT_HAPROXY
        shell(start.replace("--build", "--no-build") + """
            mosquitto_sub -q 1 -t '$queue/mail' -E
            mosquitto_pub -q 1 -t mail -m waiting
            mosquitto_pub -q 1 -t '$delayed/1d;id=reminder/mail' -m later""")
        keep_gateway_address()
        wait_until_haproxy_uses_all_nodes()
        self.assertNotIn(VERSION, {node["version"] for node in api("/nodes")})
        level = api("/cluster")["level"]
        haproxy = inspect("avocet_haproxy_1")["State"]["StartedAt"]

        options = DIRECTORY / "cluster.conf"
        valid = options.read_text()
        self.addCleanup(options.write_text, valid)
        options.write_text(valid + "max_keepaliv 3\n")
        self.assertIn("max_keepaliv", shell(*manual("Upgrade the containers"), DIRECTORY, status=3))
        self.assertNotIn(VERSION, {node["version"] for node in api("/nodes")})
        options.write_text(valid)

        with no_message_lost("upgrade"), always_available():
            shell(*manual("Upgrade the containers"), DIRECTORY)

        self.assertEqual({node["version"] for node in api("/nodes")}, {VERSION})
        wait_until(lambda: api("/cluster")["level"] > level, PATIENCE_S, "the level rises")
        self.assertEqual(inspect("avocet_haproxy_1")["State"]["StartedAt"], haproxy)
        self.assertEqual(shell("mosquitto_sub -q 1 -t '$queue/mail' -C 1 -W 30"), "waiting\n")
        pending, = api("/mqtt/delayed/messages")["data"]
        self.assertEqual(pending["delayed_id"], "reminder")


if __name__ == "__main__":
    unittest.main(verbosity=2)
