"""Nodes start with empty, old or foreign volumes, or at new addresses."""
import os
import pathlib
import shutil
import subprocess
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from clock_case import user_properties
from ctl import ctl
from harness import Cluster, wait_until
from ports import free_ports
from test_storage import daemon
from tier import deep_only
from testlib.incident import (QUEUE, attach, consume, declare, get, jobs, state, submit, volume,
                              wait_alarm, wait_whole, worker)


def kill(nodes):
    for node in nodes:
        node.kill()


def pause(node):
    """A process runs on until each of its threads has taken the signal."""
    node.pause()
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


class ReadOnlyTest(unittest.TestCase):
    def check_is_named(self, node, *options):
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-ec", 'mount -o bind,ro "$0" "$0"; exec "$@"',
             volume(node), *node.command(), *options], capture_output=True, text=True, timeout=30)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("is on a read-only file system", done.stderr)
        self.assertNotIn("must own", done.stderr)

    def test_a_read_only_file_system_is_named(self):
        if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
            self.skipTest("a mount namespace needs root")
        with Cluster(1) as cluster:
            node, = cluster.nodes
            self.assertEqual(node.terminate(), 0)
            self.check_is_named(node)
            self.check_is_named(node, "--compact")
            shutil.rmtree(volume(node))
            volume(node).mkdir()
            self.check_is_named(node)


class IdentityTest(unittest.TestCase):
    def test_an_old_volume_does_not_merge_with_a_cluster_founded_without_it(self):
        old, new = jobs("old", 300), jobs("new", 100)
        with Cluster(3) as cluster:
            first, _, third = cluster.nodes
            declare(first)
            submit(first, old)
            identity = state(first)["identity"]
            kill(cluster.nodes)
            for node in cluster.nodes:
                volume(node).rename(volume(node, "detached"))
            cluster.start()
            self.assertNotEqual(state(first)["identity"], identity)
            declare(first)
            submit(first, new)

            third.kill()
            attach(third, "detached")
            third.start()
            for node in cluster.nodes:
                self.assertIn("different cluster", wait_alarm(node, "cluster_conflict"))
            self.assertFalse(third.serving())
            self.assertEqual([m["data"] for m in state(first)["members"]], ["ok", "ok", "foreign"])
            first.wait_serving()
            self.assertEqual(consume(first), new)

            first.kill()
            attach(first, "detached")
            first.start()
            third.wait_serving()
            self.assertEqual(state(third)["identity"], identity)
            self.assertEqual(consume(third), old)

    @deep_only
    def test_the_last_node_with_data_names_the_remedy(self):
        with Cluster(3) as cluster:
            *emptied, survivor = cluster.nodes
            kill(cluster.nodes)
            for node in emptied:
                shutil.rmtree(volume(node))
            for node in cluster.nodes:
                node.start()
            wait_until(lambda: "cluster recover" in wait_alarm(survivor, "no_quorum"), 20,
                       "the alarm names the remedy")
            wait_until(lambda: [m["data"] for m in state(survivor)["members"]] ==
                       ["empty", "empty", "ok"], 20, "the empty voters are shown")

    @deep_only
    def test_voters_with_empty_disks_are_not_live(self):
        self.empty_all_but(lambda cluster: cluster.followers()[0])

    @deep_only
    def test_empty_disks_are_shown_if_the_leader_has_begun_to_repair_one(self):
        self.empty_all_but(Cluster.leader)

    def empty_all_but(self, choose):
        with Cluster(3) as cluster:
            survivor = choose(cluster)
            emptied = [node for node in cluster.nodes if node is not survivor]
            kill(emptied)
            for node in emptied:
                shutil.rmtree(volume(node))
                node.start()
            wait_until(lambda: [(m["linked"], m["live"]) for m in state(survivor)["members"]] ==
                       [(True, node is survivor) for node in cluster.nodes], 20, "only one is live")
            wait_alarm(survivor, "no_quorum")
            warnings = ctl(survivor, "cluster", "status").stderr
            for node in emptied:
                self.assertIn(f"node {node.number} is empty", warnings)

    @deep_only
    def test_a_replica_that_was_recovered_by_mistake_stops_no_voter(self):
        before, after = jobs("before", 20), jobs("after", 20)
        with Cluster(3, replicas=1) as cluster:
            *voters, replica = cluster.nodes
            declare(replica)
            submit(replica, before)
            self.assertEqual(replica.terminate(), 0)  # a PUBACK does not wait for its disk
            replica.start()
            replica.wait_serving()
            kill(cluster.nodes)  # to the replica, this looks like a cut link
            self.assertEqual(daemon(replica, "--recover", "--yes").returncode, 0)
            for node in voters:
                node.start()
            voters[0].wait_serving()
            submit(voters[0], after)
            replica.start()
            for node in cluster.nodes:
                wait_alarm(node, "cluster_conflict")
                node.wait_serving()
            self.assertNotEqual(state(replica)["identity"], state(voters[0])["identity"])
            self.assertEqual(consume(voters[0]), before + after)
            self.assertEqual(consume(replica), before)

    def test_a_recovery_reuses_no_job_id(self):
        def run_jobs(node):
            client = worker(node)
            client.subscribe(QUEUE, 1)
            ids = set()
            for job in jobs("job", 20):
                submit(node, [job])
                ids.add(user_properties(client.message())["job-id"])
            client.disconnect()
            return ids

        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            ctl(node, "groups", "set", QUEUE, "declared=true", "job_properties=true")
            ids = set()
            for _ in range(2):
                node.terminate()
                shutil.copytree(volume(node), volume(node, "lagging"))
                cluster.start()
                ids |= run_jobs(node)
                node.kill()
                attach(node, "lagging")
                self.assertEqual(daemon(node, "--recover", "--yes").returncode, 0)
                cluster.start()
                ids |= run_jobs(node)
            self.assertEqual(len(ids), 80)

    def test_each_restore_has_a_new_identity(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            ctl(node, "backup", volume(node, "backup"))
            identities = {state(node)["identity"]}
            for _ in range(2):
                node.kill()
                shutil.rmtree(volume(node))
                self.assertEqual(daemon(node, "--restore", volume(node, "backup")).returncode, 0)
                cluster.start()
                identities.add(state(node)["identity"])
            self.assertEqual(len(identities - {None}), 3)


class OldCopyTest(unittest.TestCase):
    sent = jobs("job", 100)

    def roll_back(self, cluster):
        """Afterwards only the leader has the jobs, and only it runs."""
        leader = cluster.leader()
        absent, copied = cluster.followers()
        declare(leader)
        absent.kill()
        pause(copied)
        shutil.copytree(volume(copied), volume(copied, "snapshot"))
        copied.resume()
        wait_until(lambda: not state(leader)["members"][absent.number - 1]["live"], 20, "down")
        leader.wait_serving()  # it had no quorum during the copy
        submit(leader, self.sent)
        return leader, absent, copied

    def test_a_restart_does_not_give_an_old_copy_its_vote_back(self):
        with Cluster(3) as cluster:
            leader, absent, copied = self.roll_back(cluster)
            copied.kill()
            copied.start()
            copied.wait_serving()
            copied.kill()
            attach(copied, "snapshot")
            copied.start()
            wait_until(volume(copied, "data/state/stale").exists, 20, "it knows")
            pause(leader)
            copied.kill()
            copied.start()
            absent.start()
            self.assertIn("old copy", wait_alarm(absent, "data_fault"))
            time.sleep(1)
            self.assertEqual(state(absent)["leader"], 0)
            self.assertIn("old copy", get(copied, "/status"))
            nodes = ctl(absent, "nodes").stdout
            self.assertIn("not_serving", nodes)
            self.assertNotIn("running", nodes)
            self.assertIn("acknowledges no messages", ctl(absent, "cluster", "status").stderr)
            leader.resume()
            wait_whole(cluster)
            self.assertEqual(consume(copied), self.sent)

    @deep_only
    def test_a_majority_that_lacks_jobs_stops_when_their_holder_returns(self):
        with Cluster(3) as cluster:
            leader, absent, copied = self.roll_back(cluster)
            ctl(leader, "backup", volume(leader, "backup"))  # takes a checkpoint
            kill([leader, copied])
            attach(copied, "snapshot")
            copied.start()
            absent.start()
            absent.wait_serving()  # no running node has any evidence
            leader.start()
            for node in cluster.nodes:
                self.assertIn("different histories", wait_alarm(node, "cluster_conflict"))
                self.assertIn("different history", get(node, "/status"))
            leader.kill()
            absent.wait_serving()
            kill([absent, copied])
            self.assertEqual(daemon(leader, "--recover", "--yes").returncode, 0)
            for node in (absent, copied):
                self.assertIn("only-copy", daemon(node, "--rejoin", "--yes").stdout)
            cluster.start()
            self.assertEqual(consume(absent), self.sent)


class AddressTest(unittest.TestCase):
    def move(self, new_ports):
        sent = jobs("job", 20)
        with Cluster(3) as cluster:
            declare(cluster.nodes[0])
            submit(cluster.nodes[0], sent)
            kill(cluster.nodes)
            ports = new_ports([node.peer for node in cluster.nodes])
            for node, port in zip(cluster.nodes, ports):
                node.peer = node.front = port
            for node in cluster.nodes:
                node.write_config(cluster.nodes)
            cluster.start()
            addresses = [f"127.0.0.1:{port}" for port in ports]
            wait_until(lambda: addresses == [m["address"] for m in state(node)["members"]], 20,
                       "the members have moved")
            self.assertIn("moving node",
                          "".join(pathlib.Path(n.log).read_text() for n in cluster.nodes))
            self.assertEqual(consume(cluster.nodes[2]), sent)
            self.assert_transient_messages_pass(cluster)

    def assert_transient_messages_pass(self, cluster):
        clients = [mqtt.Client(n.mqtt, f"c{n.number}", timeout=20) for n in cluster.nodes]
        for client in clients:
            client.subscribe("news", 0)
        for client in clients:
            client.publish("news", "x", 0)
        for client in clients:
            self.assertEqual([client.message().payload for _ in clients], [b"x"] * 3)
            client.disconnect()

    def test_all_nodes_return_at_new_addresses(self):
        self.move(lambda ports: free_ports(3))

    @deep_only
    def test_the_nodes_have_swapped_their_addresses(self):
        self.move(lambda ports: ports[1:] + ports[:1])


if __name__ == "__main__":
    unittest.main()
