"""One slow, small or hung node does not stop the others, and a slow majority
drops no node. All options are at their defaults, except for the small node."""
import contextlib
import itertools
import os
import secrets
import struct
import tempfile
import threading
import time
import unittest

import mqtt
from harness import Cluster, is_sanitized, wait_until
from network import MESH
from tier import deep_only

FAULTY_DISK = os.environ.get("FAULTY_DISK_LIBRARY",
                             "build/dev/tests/libfaulty_disk.so")
HANG = -1
# The product's bound is 3 s. The rest is for a loaded test machine.
LONGEST_WAIT_S = 6


def set_disk(node, sync_ms=0, bytes_per_s=0):
    path = node.env["FAULTY_DISK"]
    with open(path, "r+b" if os.path.exists(path) else "wb") as f:
        f.write(struct.pack("iii", 0, sync_ms, bytes_per_s))


def use_faulty_disk(node, env=()):
    node.env = {"LD_PRELOAD": os.path.abspath(FAULTY_DISK),
                "FAULTY_DISK": os.path.join(node.dir, "disk"),
                "ASAN_OPTIONS": "verify_asan_link_order=0"}
    node.env.update(env)
    set_disk(node)


@contextlib.contextmanager
def faulty_cluster(env=(), count=3, **options):
    cluster = Cluster(count, **options)
    for node in cluster.nodes:
        use_faulty_disk(node, env)
    with cluster:
        try:
            yield cluster
        finally:
            for node in cluster.nodes:
                set_disk(node)


def alarms(node):
    rows = node.api("/api/v5/alarms")[1]["data"]
    return {row["name"]: row["message"] for row in rows}


def wait_alarm(observer, kind, subject=None, seconds=40):
    name = kind
    if subject is not None:
        name += "/avocet%d@%s" % (subject.number, subject.host)
    return wait_until(lambda: time.sleep(0.2) or alarms(observer).get(name),
                      seconds, "the alarm " + name)


def status(node):
    return node.api("/status?format=json")


def membership(node):
    """Changes with every election and every drop."""
    cluster = node.api("/api/v5/cluster")[1]
    return cluster["term"], [(m["incarnation"], m["live"])
                             for m in cluster["members"]]


class Load(threading.Thread):
    """Sends 50 messages a second to an offline session, and subscribes once a
    second. `longest_s` includes a request that is never answered."""

    def __init__(self, node, bytes_per_s):
        super().__init__(daemon=True)
        offline = mqtt.Client(node.mqtt, "offline", clean=False)
        offline.subscribe("load", 1)
        offline.disconnect()
        self.client = mqtt.Client(node.mqtt, "load", version=5, timeout=60)
        self.payload = bytes(bytes_per_s // 50)
        self.acknowledged = self.refused = 0
        self.longest_s = 0
        self.waiting_since = None
        self.error = None
        self.stopping = False

    def request(self):
        self.waiting_since = time.monotonic()
        if self.client.publish("load", self.payload, 1).reason >= 0x80:
            self.refused += 1
        self.acknowledged += 1
        if self.acknowledged % 50 == 0:
            self.client.subscribe("probe/%d" % self.acknowledged)
        took_s = time.monotonic() - self.waiting_since
        self.waiting_since = None
        self.longest_s = max(self.longest_s, took_s)
        return took_s

    def run(self):
        try:
            while not self.stopping:
                time.sleep(max(0, 0.02 - self.request()))
        except (OSError, AssertionError, mqtt.Closed) as error:
            self.error = error

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, value, trace):
        self.stopping = True
        self.join(LONGEST_WAIT_S)
        since = self.waiting_since
        if since is not None:
            self.longest_s = max(self.longest_s, time.monotonic() - since)

    def wait_for(self, count, seconds=60):
        goal = self.acknowledged + count
        wait_until(lambda: self.error or self.acknowledged >= goal, seconds,
                   "%d more messages are acknowledged" % count)


class SlowNodesTest(unittest.TestCase):
    def assert_served(self, load):
        self.assertIsNone(load.error)
        self.assertEqual(load.refused, 0)
        self.assertLess(load.longest_s, LONGEST_WAIT_S)

    def assert_drops_out(self, node, cause):
        wait_until(lambda: status(node)[1]["broker_status"] == "dropped", 60,
                   "node %d drops out" % node.number)
        code, body = status(node)
        self.assertEqual((code, body["health"]), (503, cause))

    def restart_leader_on_slow_disks(self, sync_ms):
        """Returns the no_quorum alarms that a follower has shown."""
        with faulty_cluster(env={"FAULTY_DISK_DSYNC": "1"}) as cluster:
            leader, follower = cluster.leader(), cluster.followers()[0]
            term, seen = membership(follower)[0], set()
            for node in cluster.nodes:
                set_disk(node, sync_ms)
            leader.kill()
            leader.start()

            def has_recovered():
                time.sleep(0.2)
                seen.add(alarms(follower).get("no_quorum", ""))
                return all(node.serving() for node in cluster.nodes)
            wait_until(has_recovered, 90, "all nodes serve")
            self.assertLessEqual(membership(follower)[0], term + 5)
            mqtt.Client(follower.mqtt, "after", timeout=30).publish("t", b"x", 1, retain=True)
            return " ".join(seen)

    def test_slow_disks_elect_a_leader(self):
        self.restart_leader_on_slow_disks(300)

    @deep_only
    def test_a_slow_election_is_blamed_on_the_disks(self):
        self.assertIn("its disk has needed", self.restart_leader_on_slow_disks(1000))

    def test_a_leader_whose_disk_hangs_is_replaced(self):
        with faulty_cluster() as c:
            hung, other = c.leader(), c.followers()[0]
            with Load(other, 3000000) as load:
                set_disk(hung, HANG)
                self.assertIn("its disk is slow or hangs",
                              wait_alarm(other, "node_degraded", hung))
                self.assertEqual(status(hung)[1]["health"], "disk_slow")
                load.wait_for(50)
            self.assert_served(load)
            self.assertNotEqual(other.api("/api/v5/cluster")[1]["leader"],
                                hung.number)
            self.assertEqual(status(other)[0], 200)

    def test_a_replica_with_a_slow_disk_falls_behind_alone(self):
        with faulty_cluster(replicas=1) as c:
            replica, leader = c.nodes[3], c.leader()
            term = membership(leader)[0]
            set_disk(replica, bytes_per_s=2000000)
            with Load(leader, 12000000) as load:
                self.assertIn("its disk is slow or hangs",
                              wait_alarm(leader, "node_degraded", replica, 90))
                load.wait_for(50)
            self.assert_served(load)
            self.assertEqual(membership(leader)[0], term)

    def test_a_distant_leader_hands_over(self):
        with Cluster(3, relayed=True) as c:
            distant, other = c.leader(), c.followers()[0]
            c.network.delay(distant.number, 0.2)
            with Load(other, 1000) as load:
                self.assertIn("its links to the other voters are slow",
                              wait_alarm(other, "node_degraded", distant))
            self.assert_served(load)
            self.assertIsNot(c.leader(), distant)
            self.assertEqual(status(distant)[0], 200)

    @deep_only
    def test_a_distant_voter_does_not_keep_a_restarted_one_out(self):
        """With a secret, a handshake takes longer than a lease."""
        secret = self.enterContext(tempfile.NamedTemporaryFile("w"))
        print(secrets.token_hex(), file=secret, flush=True)
        with Cluster(3, relayed=True, options=["cluster_secret_file " + secret.name]) as c:
            leader, (distant, restarted) = c.leader(), c.followers()
            c.network.delay(distant.number, 0.2)
            # The relay does not delay TCP's own handshake, so the other steps take longer.
            for a, b in itertools.permutations((distant.number, restarted.number)):
                c.network.rule(a, b, False, 0.3, (MESH,))
            restarted.kill()
            restarted.start()
            restarted.wait_serving()
            before = membership(leader)
            with Load(restarted, 1000) as load:
                time.sleep(8)
            self.assert_served(load)
            self.assertEqual(membership(leader), before)

    @deep_only
    def test_a_cut_between_followers_raises_an_alarm(self):
        with Cluster(3, relayed=True) as c:
            leader, (kept, out) = c.leader(), c.followers()
            c.network.cut(kept.number, out.number)
            self.assertIn("node avocet%d@" % kept.number,
                          wait_alarm(leader, "link_down", out))
            self.assert_drops_out(out, "link_down")
            c.network.heal()
            out.wait_serving()

    @deep_only
    def test_a_transfer_works_while_the_leaders_disk_hangs(self):
        with faulty_cluster() as c:
            hung, (other, target) = c.leader(), c.followers()
            with Load(other, 3000000) as load:
                set_disk(hung, HANG)
                load.wait_for(5)
                code, body = other.api("/api/v5/cluster/transfer", "POST",
                                       {"id": target.number})
                self.assertLess(code, 300, body)
                wait_until(target.is_leader, 10, "the target leads")
                self.assert_drops_out(hung, "disk_slow")
                load.wait_for(500)
            self.assert_served(load)

    @deep_only
    def test_a_voter_whose_disk_hangs_returns_once(self):
        with faulty_cluster() as c:
            leader, hung = c.leader(), c.followers()[0]
            term = membership(leader)[0]
            with Load(leader, 3000000) as load:
                set_disk(hung, HANG)
                self.assert_drops_out(hung, "disk_slow")
                load.wait_for(250)
                set_disk(hung)
                hung.wait_serving(90)
                returned = membership(hung)
                load.wait_for(500)
            self.assert_served(load)
            self.assertEqual(membership(leader), returned)
            self.assertEqual(returned[0], term)

    @deep_only
    def test_a_slow_majority_causes_backpressure_only(self):
        with faulty_cluster() as c:
            leader, (slow, fast) = c.leader(), c.followers()
            before = membership(fast)
            for node in (leader, slow):
                set_disk(node, bytes_per_s=2000000)
            with Load(fast, 6000000) as load:
                load.wait_for(400, 180)
            self.assertIsNone(load.error)
            self.assertEqual(load.refused, 0)
            self.assertEqual(membership(fast), before)

    @deep_only
    def test_slow_commits_raise_an_alarm(self):
        """No node is behind, and the log never stands still for 5 s."""
        with faulty_cluster() as c:
            node = c.followers()[0]
            with Load(node, 1000):
                for each in c.nodes:
                    set_disk(each, sync_ms=3500)
                wait_alarm(node, "cluster_slow")
                self.assertEqual(status(node)[0], 200)
                for each in c.nodes:
                    set_disk(each)

    @deep_only
    def test_a_pause_and_a_commit_add_up_to_an_alarm(self):
        """Each message fills the worker's share of the log, so the other publisher is paused for
        one commit and then waits for its own. Neither wait reaches the alarm's 2 s."""
        with faulty_cluster(count=1, workers=1) as c:
            node, = c.nodes
            clients = [mqtt.Client(node.mqtt, f"p{n}", version=5, timeout=60) for n in range(2)]
            stopping = threading.Event()

            def publish(client):
                while not stopping.is_set():
                    client.publish("large", bytes(4 << 20), 1, retain=True)
            threads = [threading.Thread(target=publish, args=(client,)) for client in clients]
            set_disk(node, sync_ms=1600)
            for thread in threads:
                thread.start()
            try:
                wait_alarm(node, "cluster_slow", seconds=8)
            finally:
                stopping.set()
                set_disk(node)
                for thread in threads:
                    thread.join()

    @deep_only
    def test_status_fails_while_all_disks_hang(self):
        with faulty_cluster() as c:
            node = c.followers()[0]
            before = membership(node)
            with Load(node, 1000) as load:
                for each in c.nodes:
                    set_disk(each, HANG)
                wait_alarm(node, "cluster_slow")
                wait_until(lambda: status(node)[0] != 200, 10, "the status fails")
                code, body = status(node)
                self.assertEqual((code, body["broker_status"]),
                                 (503, "stalled"))
                for each in c.nodes:
                    set_disk(each)
                load.wait_for(100)
            self.assertEqual(status(node)[0], 200)
            self.assertEqual(membership(node), before)

    @deep_only
    def test_a_stop_disconnects_the_clients_while_the_disk_hangs(self):
        with faulty_cluster() as c:
            node = c.followers()[0]
            client = mqtt.Client(node.mqtt, "idle", version=5, timeout=30)
            set_disk(node, HANG)
            node.api("/api/v5/alarms", "DELETE")  # the audit log must be saved
            node.process.terminate()
            self.assertEqual(client.expect(mqtt.DISCONNECT).reason, 0x8B)

    def check_small_node(self, replicas):
        if is_sanitized():
            self.skipTest("the sanitizer uses most of the memory")
        c = Cluster(3, replicas=replicas)
        small = c.nodes[-1]
        with open(small.config, "a") as f:
            f.write("memory_limit 48MiB\n")
        with c:
            client = mqtt.Client(c.nodes[0].mqtt, "retainer", version=5)
            for i in range(1500):
                wait_until(
                    lambda: client.publish("kept/%d" % i, bytes(65536), 1,
                                           retain=True).reason < 0x80,
                    LONGEST_WAIT_S, "the message is accepted")
            self.assertIn("memory_limit",
                          wait_alarm(c.nodes[0], "node_degraded", small))
            self.assert_drops_out(small, "memory")

    @deep_only
    def test_a_small_replica_drops_out_and_stays_alive(self):
        self.check_small_node(replicas=1)

    @deep_only
    def test_a_small_voter_drops_out_and_stays_alive(self):
        self.check_small_node(replicas=0)


if __name__ == "__main__":
    unittest.main()
