"""Nodes that know each other by host name. Each node runs in a mount namespace in which
/etc/hosts is a file of the test. A test with a name server also has its own network."""
import collections
import os
import pathlib
import re
import shutil
import socket
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import unittest

import mqtt
import tier
from harness import Cluster, Node, wait_until

OLD_ADDRESSES = [(n, "127.0.0.1%d" % n) for n in (1, 2, 3)]


def is_connected(node):
    try:
        return node.api("/status?connected=true")[0] == 200
    except OSError:
        return False


def with_hosts(file, command):
    return ["unshare", "--mount", *(["-r"] if os.geteuid() else []), "sh", "-c",
            'mount --bind "$0" /etc/hosts && exec "$@"', file, *command]


def has_namespaces():
    try:
        return subprocess.run(with_hosts("/etc/hosts", ["true"]), capture_output=True,
                              timeout=30).returncode == 0
    except FileNotFoundError:
        return False


class NamedNode(Node):
    """Node N is nodeN.test to the other nodes."""

    def write_config(self, members, join=False):
        super().write_config(members, join)
        config = pathlib.Path(self.config)
        text = re.sub(r"cluster_node (\d) [\d.]+", r"cluster_node \1 node\1.test",
                      config.read_text())
        config.write_text(re.sub(r"cluster_advertise [\d.]+",
                                 "cluster_advertise node%d.test" % self.number, text))
        self.listen_for_peers_on(self.cluster.first_addresses[self.number])

    def command(self):
        return with_hosts(self.cluster.hosts, super().command())

    def listen_for_peers_on(self, address):
        config = pathlib.Path(self.config)
        config.write_text(re.sub(r"cluster_listener [\d.]+", "cluster_listener " + address,
                                 config.read_text()))

    def is_linked_to_all(self):
        status, cluster = self.api("/api/v5/cluster", timeout=30)
        return status == 200 and all(member["linked"] and member["live"]
                                     for member in cluster["members"])


class NamedCluster(Cluster):
    node = NamedNode

    def __init__(self, count, addresses):
        self.first_addresses = dict(addresses)
        super().__init__(count)
        self.hosts = pathlib.Path(self.dir, "hosts")
        self.write_hosts(addresses)

    def write_hosts(self, addresses):
        """Takes (node number, address) pairs. Writes in place: the nodes have the file mounted."""
        self.hosts.write_text("".join("%s node%d.test\n" % (address, number)
                                      for number, address in addresses))


class RotatingNames(socketserver.BaseRequestHandler):
    """Gives nodeN.test two A records, and swaps them after each answer, as dnsmasq does. Nothing
    listens at the one that comes first."""
    answers = collections.Counter()

    def handle(self):
        query, server = self.request
        question = query[12:query.index(0, 12) + 5]
        name = re.fullmatch(rb"\x05node(\d)\x04test\0\0\x01\0\x01", question)
        records = []
        if name:
            number = int(name[1])
            records = ["127.0.1.2%d" % number, "127.0.1.1%d" % number]
            if self.answers[number] % 2:
                records.reverse()
            self.answers[number] += 1
        server.sendto(query[:2] + struct.pack(">5H", 0x8580, 1, len(records), 0, 0) + question +
                      b"".join(struct.pack(">3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(record)
                               for record in records), self.client_address)


@unittest.skipUnless(has_namespaces(), "this user cannot create a mount namespace")
class NamesTest(unittest.TestCase):
    def run_in_own_network(self, names="dns"):
        """Runs this test again where the only name server is at 127.0.0.1."""
        with tempfile.TemporaryDirectory() as files:
            pathlib.Path(files, "resolv.conf").write_text("nameserver 127.0.0.1\n")
            pathlib.Path(files, "nsswitch.conf").write_text(f"hosts: {names}\n")
            done = subprocess.run(
                ["unshare", "--net", "--mount", *(["-r"] if os.geteuid() else []), "sh", "-ec",
                 'ip link set lo up; cd "$0"; for f in *; do mount --bind $f /etc/$f; done; '
                 'cd -; exec "$@"', files, sys.executable, __file__, self.id().partition(".")[2]],
                env=dict(os.environ, OWN_NETWORK="1"), stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, text=True, timeout=240)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_closed_address_and_a_rotating_name_server(self):
        if "OWN_NETWORK" not in os.environ:
            self.run_in_own_network()
            return
        server = self.enterContext(socketserver.UDPServer(("127.0.0.1", 53), RotatingNames))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        with NamedCluster(2, [(n, "127.0.1.1%d" % n) for n in (1, 2, 3)]) as c:
            new = c.add_blank()
            new.start()
            c.leader().api("/api/v5/cluster/members", "POST", {
                "id": new.number, "address": "node3.test:%d" % new.peer})
            new.wait_serving(30)  # by a snapshot
            self.assert_qos0_arrives(new, senders=c.nodes[:2])
            self.assertEqual([node.log_count("snapshot not sent") for node in c.nodes], [0, 0, 0])

    def test_a_listener_takes_the_first_address_of_its_name_that_is_local(self):
        if "OWN_NETWORK" not in os.environ:
            self.run_in_own_network(names="files")
            return
        # The resolver puts an IPv6 address first if it has a route.
        subprocess.run(["ip", "address", "add", "2001:db8::1/64", "dev", "lo"], check=True)
        with NamedCluster(2, OLD_ADDRESSES) as c:
            node = c.nodes[0]
            node.kill()
            node.listen_for_peers_on("node3.test")
            c.write_hosts(OLD_ADDRESSES[:2] + [(3, "2001:db8::8"), (3, "2001:db8::9")])
            node.start()
            self.assertEqual(node.wait_ended(), 1)
            self.assertTrue(node.log_count("address of this host: 2001:db8::8, 2001:db8::9"))
            c.write_hosts(OLD_ADDRESSES[:2] + [(3, "2001:db8::9"), (3, OLD_ADDRESSES[0][1])])
            node.start()
            node.wait_serving(30)

    def test_an_address_that_names_no_node_is_refused(self):
        with Cluster(2) as c:
            for address in ("[]:1", "0.0.0.0:1", "[::]:1", "avocet@node3:1", "node3 :1"):
                status, body = c.leader().api("/api/v5/cluster/members", "POST",
                                              {"id": 3, "address": address})
                self.assertEqual(status, 400)
                self.assertIn("invalid address", body["message"])
            node = c.nodes[0]
            node.kill()
            with open(node.config, "a") as config:
                config.write("\ncluster_node 3 avocet@node3:1\ncluster_node 4 0.0.0.0:1\n")
            node.start()
            node.wait_serving(30)
            self.assertTrue(node.log_count("cluster_node has an invalid host"))
            self.assertTrue(node.log_count("cluster_node has a wildcard address"))
            node.kill()
            shutil.rmtree(node.dir + "/data")
            node.start()
            self.assertEqual(node.wait_ended(), 1)
            self.assertTrue(node.log_count("cluster_node 3 has the invalid address"))

    def test_every_address_of_a_name_is_tried(self):
        # No node listens on ::1.
        with NamedCluster(2, [(n, a) for n in (1, 2, 3) for a in ("::1", "127.0.0.1")]) as c:
            new = c.add_blank()
            new.start()
            c.leader().api("/api/v5/cluster/members", "POST", {
                "id": new.number, "address": "node3.test:%d" % new.peer})
            new.wait_serving(30)  # by a snapshot
            reader = mqtt.Client(new.mqtt)
            reader.subscribe("mesh")
            mqtt.Client(c.nodes[0].mqtt).publish("mesh", "m", 1)
            self.assertEqual(reader.message().payload, b"m")
            new.kill()
            done = subprocess.run(new.command() + ["--recover", "--yes"],
                                  capture_output=True, text=True, timeout=30)
            self.assertRegex(done.stderr, r"answers at node[12]\.test")

    def test_every_address_is_tried_if_links_come_from_another(self):
        """As behind NAT: links come from 127.0.0.1, where no node listens, nor on ::1."""
        addresses = [(n, a) for n, own in OLD_ADDRESSES for a in ("::1", own)]
        with NamedCluster(3, addresses) as c:
            for node in c.nodes:
                wait_until(lambda: is_connected(node), 30, "node %d is connected" % node.number)
                self.assert_qos0_arrives(node, [other for other in c.nodes if other is not node])
            self.assertEqual([node.log_count("was declared down") for node in c.nodes], [0, 0, 0])

    def test_control_and_mesh_links_follow_a_changed_address(self):
        with NamedCluster(3, [(n, "127.0.0.1") for n in (1, 2, 3)]) as c:
            # The middle id has a peer that dials it, whether the lower or the higher id dials.
            first, moved, last = c.nodes
            self.assert_qos0_arrives(moved, senders=[first, last])

            self.assertEqual(moved.terminate(), 0)
            c.write_hosts([(1, "127.0.0.1"), (2, "127.0.0.2"), (3, "127.0.0.1")])
            moved.listen_for_peers_on("127.0.0.2")
            moved.start()
            moved.wait_serving(30)

            wait_until(lambda: all(node.is_linked_to_all() for node in c.nodes), 30,
                       "all control links are up")
            self.assert_qos0_arrives(moved, senders=[first, last])

    def move(self, node):
        """Restarts it at 127.0.0.1, from where its connections come. Its name stays the same."""
        self.assertEqual(node.terminate(), 0)
        node.listen_for_peers_on("127.0.0.1")
        node.start()
        wait_until(lambda: is_connected(node), 30, "node %d is connected" % node.number)

    def test_moved_nodes_are_reached_while_their_names_are_stale(self):
        with NamedCluster(3, OLD_ADDRESSES) as c:
            first, second, third = c.nodes
            self.move(third)
            self.move(second)  # only the first node knows where both are
            self.assert_qos0_arrives(second, senders=[first, third])
            self.assert_qos0_arrives(third, senders=[first, second])
            self.assertEqual([node.log_count("was declared down") for node in (second, third)],
                             [0, 0])

            self.assertEqual(first.terminate(), 0)
            second.wait_serving(30)
            mqtt.Client(second.mqtt).publish("stored", "m", 1, retain=True)

    def test_a_snapshot_reaches_a_moved_node_while_its_name_is_stale(self):
        with NamedCluster(3, OLD_ADDRESSES) as c:
            mqtt.Client(c.nodes[0].mqtt).publish("stored", "m", 1, retain=True)
            emptied = c.followers()[0]
            self.assertEqual(emptied.terminate(), 0)
            shutil.rmtree(pathlib.Path(emptied.dir, "data"))
            emptied.listen_for_peers_on("127.0.0.1")
            emptied.start()
            emptied.wait_serving(30)
            reader = mqtt.Client(emptied.mqtt)
            reader.subscribe("stored")
            self.assertEqual(reader.message().payload, b"m")

    def test_a_node_is_connected_once_all_live_nodes_have_reached_it(self):
        with NamedCluster(3, OLD_ADDRESSES) as c:
            first, _, hidden = c.nodes
            self.assertEqual(hidden.terminate(), 0)
            hidden.listen_for_peers_on("127.0.0.2")  # neither its name nor its links lead there
            hidden.start()
            hidden.wait_serving(30)
            self.assertFalse(is_connected(hidden))

            self.assertEqual(first.terminate(), 0)
            c.write_hosts(OLD_ADDRESSES[:2] + [(3, "127.0.0.2")])
            wait_until(lambda: is_connected(hidden), 60, "the stopped node is ignored")

    def check_without_name_service(self, make_hosts_file):
        """Node 3 restarts. It can resolve names, and so gets its control links, but the others
        cannot."""
        with NamedCluster(3, [(n, "127.0.0.1") for n in (1, 2, 3)]) as c:
            *others, restarted = c.nodes
            broken, no_dns = pathlib.Path(c.dir, "broken"), pathlib.Path(c.dir, "nsswitch.conf")
            make_hosts_file(broken)
            no_dns.write_text("hosts: files\n")
            for node in others:
                for file, target in (no_dns, "/etc/nsswitch.conf"), (broken, "/etc/hosts"):
                    subprocess.run(["nsenter", "--mount", "--target", str(node.process.pid),
                                    "mount", "--bind", file, target], check=True, timeout=30)
            self.assertEqual(restarted.terminate(), 0)
            restarted.start()
            restarted.wait_serving(30)
            self.assert_qos0_arrives(restarted, senders=others)

    @tier.deep_only
    @unittest.skipIf(os.geteuid(), "it needs root")
    def test_the_mesh_connects_while_lookups_fail(self):
        self.check_without_name_service(pathlib.Path.touch)

    @tier.deep_only
    @unittest.skipIf(os.geteuid(), "it needs root")
    def test_the_mesh_connects_while_lookups_hang(self):
        self.check_without_name_service(os.mkfifo)

    def assert_qos0_arrives(self, receiver, senders):
        """QoS 0 for a clean session travels over the mesh only. A link that is still being
        dialled may drop it, so it is repeated."""
        subscriber = mqtt.Client(receiver.mqtt)
        subscriber.subscribe("mesh")
        for sender in senders:
            publisher = mqtt.Client(sender.mqtt)
            payload = b"from node %d" % sender.number

            def arrives():
                publisher.publish("mesh", payload)
                return any(packet.payload == payload
                           for packet in iter(lambda: subscriber.receive(0.1), None))
            wait_until(arrives, 30, "QoS 0 from node %d arrives" % sender.number)
            publisher.disconnect()
        subscriber.disconnect()


if __name__ == "__main__":
    unittest.main(verbosity=2)
