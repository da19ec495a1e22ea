"""Three nodes: routing, sharing, takeover, loss of nodes."""
import shutil
import subprocess
import tempfile
import threading
import time
import unittest

import mqtt
from audit import Audit
from harness import Cluster, make_certificates, wait_until


class ClusterTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.cluster.__enter__()
        cls.ports = [n.mqtt for n in cls.cluster.nodes]

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def client(self, node, client_id="", **options):
        c = mqtt.Client(self.ports[node], client_id, **options)
        self.addCleanup(c.close)
        return c

    def test_suback_means_routed_from_every_node(self):
        for qos in (0, 1, 2):
            for i in range(3):
                s = self.client(i, "r%d%d" % (qos, i))
                topic = "routed/%d/%d" % (qos, i)
                s.subscribe(topic, qos)
                for j in range(3):
                    self.client(j, "rp%d" % j).publish(topic, str(j), qos)
                got = sorted(s.message().payload for _ in range(3))
                self.assertEqual(got, [b"0", b"1", b"2"])

    def test_retained_is_read_on_every_node(self):
        self.client(0, "retp").publish("ret/x", "v", 1, retain=True)
        for i in range(3):
            s = self.client(i, "rets%d" % i)
            s.subscribe("ret/#", 1, wait=False)
            kinds = [s.receive() for _ in range(2)]
            m = next(p for p in kinds if p.kind == mqtt.PUBLISH)
            self.assertEqual(m.payload, b"v")

    def test_equal_replicas_say_so(self):
        self.client(0, "equal").publish("equal", "v", 1, retain=True)

        def states():
            got = [n.api("/api/v5/cluster/state")[1]
                   for n in self.cluster.nodes]
            same = len({s["applied_index"] for s in got}) == 1
            return got if same else None
        before = {s["hash"] for s in wait_until(states, 10, "equal indexes")}
        self.assertEqual(len(before), 1)
        self.client(0, "equal").publish("equal", "w", 1, retain=True)
        after = {s["hash"] for s in wait_until(states, 10, "equal indexes")}
        self.assertEqual(len(after), 1)
        self.assertNotEqual(before, after)

    def test_session_moves_to_another_node(self):
        s = self.client(0, "mover", clean=False)
        s.subscribe("move/#", 1)
        s.close()
        p = self.client(1, "movep")
        for i in range(20):
            p.publish("move/t", str(i), 1)
        s = self.client(2, "mover", clean=False)
        self.assertTrue(s.connack.present)
        got = [s.message().payload for _ in range(20)]
        self.assertEqual(got, [b"%d" % i for i in range(20)])

    def test_takeover_across_nodes(self):
        old = self.client(0, "taken", version=5)
        self.client(1, "taken", version=5)
        self.assertEqual(old.expect(mqtt.DISCONNECT).reason, 0x8E)

    def test_qos2_over_a_takeover_is_once(self):
        s = self.client(2, "tk2s")
        s.subscribe("tk2", 2)
        p = self.client(0, "tk2p", clean=False)
        p.publish("tk2", "m", 2, wait=False, id=9)
        p.expect(mqtt.PUBREC)
        p = self.client(1, "tk2p", clean=False)
        p.publish("tk2", "m", 2, wait=False, id=9, dup=True)
        p.expect(mqtt.PUBREC)
        p.ack(mqtt.PUBREL, 9)
        p.expect(mqtt.PUBCOMP)
        self.assertEqual(s.message().payload, b"m")
        self.assertIsNone(s.message(0.5))

    def test_disconnect_then_connect_elsewhere_sends_no_will(self):
        w = self.client(2, "nowills")
        w.subscribe("nowill/#", 1)
        for i in range(10):
            a = self.client(0, "nowill", clean=False, will={
                "topic": "nowill/t", "payload": "cancelled", "qos": 1})
            a.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
            self.client(1, "nowill", clean=False).disconnect()
        self.assertIsNone(w.message(1))

    def test_one_survivor_of_simultaneous_connects(self):
        clients = []
        lock = threading.Lock()

        def connect(i):
            try:
                c = mqtt.Client(self.ports[i % 3], "twin", version=5)
                with lock:
                    clients.append(c)
            except (mqtt.Closed, AssertionError):
                pass
        threads = [threading.Thread(target=connect, args=(i,))
                   for i in range(9)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        time.sleep(1)
        alive = 0
        for c in clients:
            try:
                c.ping()
                alive += 1
            except (mqtt.Closed, AssertionError):
                pass
            c.close()
        self.assertEqual(alive, 1)

    def test_round_robin_is_fair_over_the_cluster(self):
        status, _ = self.cluster.leader().api(
            "/api/v5/shared_groups/%24share%2Ffair", "PUT", {"prefetch": 20})
        self.assertEqual(status, 200)
        members = [self.client(i % 3, "fair%d" % i) for i in range(6)]
        for m in members:
            m.subscribe("$share/fair/fair/t", 1)
        for i in range(3):
            p = self.client(i, "fairp%d" % i)
            for k in range(30):  # within everybody's window of 20
                p.publish("fair/t", "%d:%d" % (i, k), 1)
        counts, seen = [], []
        for m in members:
            n = 0
            while True:
                x = m.message(0.5)
                if x is None:
                    break
                seen.append(x.payload)
                n += 1
            counts.append(n)
        self.assertEqual((len(seen), len(set(seen))), (90, 90))
        self.assertLessEqual(max(counts) - min(counts), 3, counts)

    def test_delayed_set_on_one_node_fires_for_another(self):
        s = self.client(2, "dls")
        s.subscribe("dl/#", 1)
        p = self.client(0, "dlp")
        began = time.monotonic()  # the delay includes the wait for PUBACK
        p.publish("$delayed/1/dl/x", "x", 1)
        self.assertEqual(s.message(5).payload, b"x")
        self.assertGreater(time.monotonic() - began, 0.99)

    def test_stop_and_wait_through_a_follower_is_quick(self):
        s = self.client(0, "saws", clean=False)
        s.subscribe("saw", 1)
        follower = self.cluster.followers()[0]
        p = mqtt.Client(follower.mqtt, "sawp")
        waits = []
        for i in range(100):
            began = time.monotonic()
            p.publish("saw", str(i), 1)
            waits.append(time.monotonic() - began)
        # Waiting for a heartbeat would cost every message 50 ms (F8). A busy
        # disk delays only some of them, so check the lower quartile.
        self.assertLess(sorted(waits)[25], 0.025)

    def test_api_sees_the_cluster(self):
        for node in self.cluster.nodes:
            status, rows = node.api("/api/v5/nodes")
            self.assertEqual(status, 200)
            self.assertEqual({r["node_status"] for r in rows}, {"running"})
            self.assertEqual(len(rows), 3)
        self.client(1, "seen")
        status, row = self.cluster.nodes[0].api("/api/v5/clients/seen")
        self.assertEqual((status, row["node"]), (200, "avocet2@127.0.0.1"))
        self.assertEqual(
            self.cluster.nodes[2].api("/api/v5/clients/seen", "DELETE")[0],
            204)


class FaultTest(unittest.TestCase):
    def test_wills_of_a_dead_node_are_sent_once(self):
        with Cluster(3) as c:
            victim = c.followers()[0]
            other = c.leader()
            s = mqtt.Client(other.mqtt, "wd")
            s.subscribe("wd/#", 1)
            clients = [mqtt.Client(victim.mqtt, "wd%d" % i, will={
                "topic": "wd/%d" % i, "payload": "dead", "qos": 1})
                for i in range(20)]
            victim.kill()
            got = sorted(s.message(10).topic for _ in range(20))
            self.assertEqual(got, sorted("wd/%d" % i for i in range(20)))
            self.assertIsNone(s.message(1))
            for x in clients:
                x.close()

    def test_delayed_messages_survive_their_node(self):
        with Cluster(3) as c:
            victim = c.leader()
            p = mqtt.Client(victim.mqtt, "dp")
            s = mqtt.Client(c.followers()[0].mqtt, "ds", clean=False)
            s.subscribe("d/#", 1)
            for i in range(50):
                p.publish("$delayed/%d/d/%d" % (2 + i % 3, i), str(i), 1)
            victim.kill()
            got = [int(s.message(15).payload) for _ in range(50)]
            self.assertEqual(sorted(got), list(range(50)))
            self.assertIsNone(s.message(1))
            for due in range(3):
                mine = [i for i in got if i % 3 == due]
                self.assertEqual(mine, sorted(mine))

    def test_nothing_acknowledged_is_lost_while_nodes_die(self):
        with Cluster(3) as c:
            audit = Audit([n.mqtt for n in c.nodes], 4, 4, 4, rate=200)
            audit.start()
            time.sleep(2)
            for victim in (c.leader(), c.followers()[0]):
                victim.kill()
                time.sleep(3)
                victim.start()
                victim.wait_serving(30)
                time.sleep(1)
            for n in c.nodes:
                n.kill()
            for n in c.nodes:
                n.start()
            for n in c.nodes:
                n.wait_serving(30)
            time.sleep(2)
            account = audit.finish()
            print(account)
            self.assertGreater(account["acknowledged"], 300)
            self.assertEqual((account["lost"], account["doubled_qos2"],
                              account["unfinished"]), (0, 0, 0))

    def test_a_paused_node_does_not_acknowledge_blindly(self):
        """F1: bytes wait in the socket of a node that is stopped; it is
        declared down and a durable session subscribes elsewhere."""
        with Cluster(3) as c:
            paused = c.followers()[0]
            other = c.leader()
            p = mqtt.Client(paused.mqtt, "pp", timeout=10)
            p.ping()
            paused.pause()
            s = mqtt.Client(other.mqtt, "ps", clean=False, timeout=15)
            s.subscribe("paused/t", 1)
            p.publish("paused/t", "m", 1, wait=False)
            paused.resume()
            try:
                acked = p.receive(8) is not None
            except mqtt.Closed:
                acked = False
            m = s.message(3)
            if acked:
                self.assertIsNotNone(m, "acknowledged and lost")
            p.close()

    def join(self, cluster):
        node = cluster.add_blank()
        node.start()
        wait_until(lambda: node.alive(), 5, "the blank node runs")
        status, reply = cluster.leader().api(
            "/api/v5/cluster/members", "POST",
            {"id": node.number, "address": "127.0.0.1:%d" % node.peer})
        self.assertIn(status, (200, 201, 202, 204), reply)
        node.wait_serving(30)
        return node

    def test_a_blank_node_joins_and_catches_up(self):
        with Cluster(3) as c:
            p = mqtt.Client(c.nodes[0].mqtt, "jp")
            s = mqtt.Client(c.nodes[0].mqtt, "js", clean=False)
            s.subscribe("j/#", 1)
            s.close()
            for i in range(300):
                p.publish("j/%d" % i, str(i), 1, retain=True)
            node = self.join(c)
            s = mqtt.Client(node.mqtt, "js", clean=False)
            self.assertTrue(s.connack.present)
            got = [s.message().payload for _ in range(300)]
            self.assertEqual(got, [b"%d" % i for i in range(300)])

    def test_a_blank_node_far_behind_gets_a_snapshot(self):
        """Over links with certificates, as everything else in test_links.py."""
        tls = tempfile.mkdtemp(prefix="avocet-snapshot-")
        self.addCleanup(shutil.rmtree, tls)
        make_certificates(tls, 4)
        with Cluster(3, certificates=tls) as c:
            p = mqtt.Client(c.nodes[0].mqtt, "sp")
            big = b"x" * 1000000
            for i in range(90):  # more log than the leader keeps
                p.publish("snap/%d" % i, big, 1, retain=True)
            p.publish("$delayed/3600/late/on", "late", 1)
            time.sleep(12)  # a checkpoint, then nothing changes
            node = self.join(c)
            s = mqtt.Client(node.mqtt, "ss")
            s.subscribe("snap/#", 1)
            got = 0
            while got < 90:
                m = s.message(10)
                self.assertIsNotNone(m)
                self.assertEqual(len(m.payload), len(big))
                got += 1
            _, metrics = node.api("/api/v5/metrics?aggregate=false")
            mine = next(m for m in metrics if m["node"].startswith(
                "avocet%d@" % node.number))
            self.assertEqual(mine["cluster.snapshots.installed"], 1)
            messages = "/api/v5/mqtt/delayed/messages"
            _, page = node.api(messages)
            self.assertEqual([m["topic"] for m in page["data"]], ["late/on"])
            status, _ = node.api(messages + "/late%2Fon", "DELETE")
            self.assertEqual(status, 204)

    def test_leadership_is_handed_over_on_a_graceful_stop(self):
        with Cluster(3) as c:
            leader = c.leader()
            rest = [n for n in c.nodes if n is not leader]
            s = mqtt.Client(rest[0].mqtt, "hs", clean=False)
            s.subscribe("h/#", 1)
            self.assertEqual(leader.terminate(), 0)
            began = time.monotonic()
            mqtt.Client(rest[1].mqtt, "hp").publish("h/1", "x", 1)
            self.assertLess(time.monotonic() - began, 1.5)
            self.assertEqual(s.message().payload, b"x")

    def test_a_leader_that_waits_for_a_busy_consumer_disconnects_no_other_node(self):
        """The consumer keeps one of the leader's two workers for the whole grace period."""
        with Cluster(3) as c:
            leader, rest = c.leader(), c.followers()
            bystanders = [mqtt.Client(n.mqtt, f"by{n.number}", clean=False) for n in rest]
            busy = mqtt.Client(leader.mqtt, "busy", version=5)
            busy.subscribe("$queue/slow", 1)
            bystanders[0].publish("slow", "x", 1)
            busy.message(ack=False)
            self.assertEqual(leader.terminate(), 0)
            with open(leader.log) as log:
                self.assertNotIn("cannot reach each other", log.read())
            for client in bystanders:
                client.ping()


if __name__ == "__main__":
    unittest.main(verbosity=2)
