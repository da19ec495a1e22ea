"""Nodes that are stopped, cut off, slowed down, killed and removed while
clients work: what was promised holds."""
import collections
import os
import random
import subprocess
import threading
import time
import unittest

import mqtt
from audit import Audit
from harness import Cluster, wait_until
from network import CONTROL, MESH

WILL = {"payload": "dead", "qos": 1}


class Stream(threading.Thread):
    """A publisher that never waits for more than `window` messages; knows what
    was acknowledged and what was sent after a given moment."""

    def __init__(self, port, client_id, topic, qos=1, window=20, gap=0,
                 **options):
        super().__init__(daemon=True)
        self.client = mqtt.Client(port, client_id, **options)
        self.topic, self.qos, self.window, self.gap = topic, qos, window, gap
        self.sent = {}  # number -> when
        self.acked = set()
        self.open = {}  # packet id -> number
        self.ending = threading.Event()
        self.broken = None

    def run(self):
        number = 0
        try:
            while not self.ending.is_set() or self.open:
                if len(self.open) < self.window and not self.ending.is_set():
                    number += 1
                    self.sent[number] = time.monotonic()
                    id = self.client.new_id()
                    self.open[id] = number
                    self.client.publish(self.topic, str(number), self.qos,
                                        wait=False, id=id)
                    self.take(self.client.receive(self.gap))
                elif not self.take(self.client.receive(10)):
                    raise AssertionError("%s: no answer in 10 s"
                                         % self.topic)
        except (mqtt.Closed, AssertionError) as e:
            self.broken = e

    def take(self, p):
        if p is None:
            return False
        if p.kind == mqtt.PUBREC:
            self.client.ack(mqtt.PUBREL, p.id)
        elif p.kind in (mqtt.PUBACK, mqtt.PUBCOMP):
            number = self.open.pop(p.id)
            if p.reason < 0x80:
                self.acked.add(number)
        return True

    def finish(self):
        self.ending.set()
        self.join(20)
        self.client.close()
        return self.acked


class Collector(threading.Thread):
    """A subscriber that counts what arrives on a topic, in order."""

    def __init__(self, port, client_id, topic, qos=2, **options):
        super().__init__(daemon=True)
        self.client = mqtt.Client(port, client_id, **options)
        assert self.client.subscribe(topic, qos)[0] == qos
        self.began = time.monotonic()
        self.got = []
        self.ending = threading.Event()
        self.broken = None
        self.start()

    def run(self):
        try:
            while not self.ending.is_set():
                m = self.client.message(0.2)
                if m is not None:
                    self.got.append((m.topic, m.payload.decode()))
        except (mqtt.Closed, AssertionError) as e:
            self.broken = e

    def numbers(self):
        return [int(p) for _, p in self.got]

    def finish(self):
        self.ending.set()
        self.join(5)
        self.client.close()
        return self.got


def eventually(condition, seconds=10):
    try:
        return wait_until(condition, seconds, "")
    except AssertionError:
        return False


def reachable(connect, seconds=10):
    """connect() until a node takes the client."""
    def attempt():
        try:
            client = connect()
        except (OSError, mqtt.Closed, AssertionError):
            return None
        if client.connack.reason == 0:
            return client
        client.close()
        return None
    return wait_until(attempt, seconds, "a connection")


class Faults(unittest.TestCase):
    def everything(self, wanted, collector, seconds=10):
        """All of `wanted` numbers arrive."""
        eventually(lambda: wanted <= set(collector.numbers()), seconds)
        missing = sorted(wanted - set(collector.numbers()))
        self.assertEqual(missing[:10], [], "%d of %d lost"
                         % (len(missing), len(wanted)))

    def once(self, collector):
        doubled = [n for n, k in
                   collections.Counter(collector.got).items() if k > 1]
        self.assertEqual(doubled[:10], [], "%d doubled" % len(doubled))

    def nothing_lost(self, account, least):
        print(account)
        self.assertGreater(account["acknowledged"], least)
        self.assertEqual((account["lost"], account["doubled_qos2"],
                          account["out_of_order"], account["unfinished"]),
                         (0, 0, 0, 0))


class PauseTest(Faults):
    def test_a_stopped_node_acknowledges_nothing_that_it_cannot_route(self):
        """F1 A and B: a publisher's bytes wait in the socket of a stopped node
        while a durable session subscribes elsewhere. What was sent behind the
        SUBACK and is acknowledged must arrive."""
        with Cluster(3) as c:
            for round in range(5):
                leader = c.leader()
                paused = c.followers()[0] if round % 2 == 0 else leader
                other = next(n for n in c.nodes if n is not paused)
                topic = "paused/%d" % round
                streams = [Stream(paused.mqtt, "p%d.%d" % (round, q), topic,
                                  q, window=200, gap=0.002) for q in (1, 2)]
                for s in streams:
                    s.start()
                time.sleep(0.3)
                paused.pause()
                got = Collector(other.mqtt, "s%d" % round, topic, clean=False,
                                timeout=15)
                time.sleep(random.uniform(0, 0.3))
                paused.resume()
                time.sleep(0.3)
                wanted = set()
                for s in streams:
                    acked = s.finish()
                    wanted |= {n for n in acked if s.sent[n] > got.began}
                self.everything(wanted, got)
                got.finish()
                for n in c.nodes:
                    n.wait_serving()


class CutTest(Faults):
    def setUp(self):
        # Longer than what delay() holds back.
        self.cluster = Cluster(3, relayed=True, options=["cluster_lease 1500"])
        self.cluster.__enter__()
        self.network = self.cluster.network

    def tearDown(self):
        failed = self._outcome.result.failures + self._outcome.result.errors
        bad = any(test is self for test, _ in failed)
        for node in self.cluster.nodes:  # others look at a graceful end
            if node.alive():
                node.kill()
        self.cluster.__exit__(AssertionError if bad else None, None, None)

    def all_serve(self, seconds=20):
        for n in self.cluster.nodes:
            n.wait_serving(seconds)

    def sides(self):
        """The leader, and the two others."""
        leader = self.cluster.leader()
        return [leader] + [n for n in self.cluster.nodes if n is not leader]

    def cut_off_leader(self, cut):
        """F1 C and F2: one publisher stays with the old leader; a durable
        session subscribes at the majority."""
        old, other, third = self.sides()
        stream = Stream(old.mqtt, "old", "cut/t", window=200, gap=0.002)
        stream.start()
        time.sleep(0.2)
        cut(old.number)
        got = Collector(other.mqtt, "new", "cut/t", clean=False, timeout=15)
        at_majority = Stream(third.mqtt, "here", "cut/t", gap=0.005)
        at_majority.start()
        time.sleep(0.5)
        self.network.heal()
        # Payloads of the two publishers are told apart by their side.
        here = at_majority.finish()
        time.sleep(0.5)
        late = {n for n in stream.finish() if stream.sent[n] > got.began}
        self.everything(here, got)
        self.everything(late, got)
        self.assertGreater(len(here), 10)
        got.finish()
        self.all_serve()

    def test_a_leader_that_is_cut_off_acknowledges_nothing_blindly(self):
        self.cut_off_leader(self.network.isolate)

    def test_a_leader_that_hears_nobody(self):
        def deaf(leader):
            for n in self.network.nodes:
                if n != leader:
                    self.network.cut(n, leader, both=False)
        self.cut_off_leader(deaf)

    def test_a_leader_that_nobody_hears(self):
        def mute(leader):
            for n in self.network.nodes:
                if n != leader:
                    self.network.cut(leader, n, both=False)
        self.cut_off_leader(mute)

    def test_what_a_node_had_pending_when_it_was_cut_off_comes_once(self):
        """F3: the same QoS 2 message is finished through another node before
        the first one comes back with its own proposals."""
        old = self.cluster.followers()[0]
        other = self.cluster.leader()
        got = Collector(other.mqtt, "f3s", "f3/#")
        pending = [mqtt.Client(old.mqtt, "f3p%d" % i, clean=False)
                   for i in range(20)]
        self.network.isolate(old.number)
        for i, p in enumerate(pending):
            p.publish("f3/%d" % i, str(i), 2, wait=False, id=7)
        time.sleep(0.2)
        for i in range(20):
            p = mqtt.Client(other.mqtt, "f3p%d" % i, clean=False, timeout=15)
            p.publish("f3/%d" % i, str(i), 2, id=7, dup=True)
            p.close()
        time.sleep(max(0, 3 - (time.monotonic() - got.began)))
        self.network.heal()
        self.all_serve()
        self.everything(set(range(20)), got)
        time.sleep(0.5)
        self.once(got)
        got.finish()

    def test_resets_between_two_nodes_lose_and_double_nothing(self):
        """F5: only the pair's connections break, again and again, with mesh
        frames in flight both ways."""
        leader, a, b = self.sides()
        pairs = []
        for qos in (1, 2):
            for x, y in ((a, b), (b, a)):
                topic = "reset/%d/%d" % (qos, x.number)
                got = Collector(y.mqtt, "s" + topic, topic, qos)
                pairs.append((Stream(x.mqtt, "p" + topic, topic, qos), got))
        for stream, _ in pairs:
            stream.start()
        broken = 0
        for _ in range(20):
            time.sleep(0.1)
            broken += self.network.reset(a.number, b.number, [MESH])
        self.assertGreater(broken, 10)
        for stream, got in pairs:
            acked = stream.finish()
            self.assertIsNone(stream.broken)
            self.assertGreater(len(acked), 100)
            self.everything(acked, got)
            first = list(dict.fromkeys(got.numbers()))
            self.assertEqual(first, sorted(first))
            if stream.qos == 2:
                self.once(got)
            got.finish()

    def part(self, a, b, purposes):
        """Two nodes cannot meet: what waits for both goes on, since one of
        them is declared down; it comes back."""
        stay = Collector(b.mqtt, "stay", "apart/#", 1)
        stream = Stream(a.mqtt, "stream", "apart/t", 1, window=5, gap=0.01)
        stream.start()
        self.network.cut(a.number, b.number, purposes=purposes)
        began = time.monotonic()
        s = mqtt.Client(a.mqtt, "new", timeout=12)
        try:
            self.assertEqual(s.subscribe("apart/new", 1), [1])
        except mqtt.Closed:  # its node was the one to go
            pass

        def parted():
            return stream.broken or stay.broken or \
                [n for n in (a, b) if n.api("/status")[0] != 200]
        self.assertTrue(eventually(parted, 12), "nobody was declared down")
        before = len(stream.acked)
        self.assertTrue(eventually(lambda: stream.broken or
                                   len(stream.acked) > before + 20, 5),
                        "a publisher stands still")
        self.assertLess(time.monotonic() - began, 17)
        self.network.heal()
        self.all_serve()
        got = Collector(b.mqtt, "again", "apart/again", 1)
        p = reachable(lambda: mqtt.Client(a.mqtt, "sender"))
        p.publish("apart/again", "1", 1)
        self.everything({1}, got)

    def test_two_nodes_that_reach_only_the_leader(self):
        leader, a, b = self.sides()
        self.part(a, b, (1, 2, 3))

    def test_two_nodes_whose_mesh_alone_is_cut(self):
        leader, a, b = self.sides()
        self.part(a, b, (3,))

    def test_a_node_and_the_leader_whose_mesh_alone_is_cut(self):
        leader, a, b = self.sides()
        self.part(a, leader, (3,))

    def test_takeover_from_a_slow_node_is_once(self):
        """F10: the old node's traffic is late by a second through a takeover.
        """
        slow = self.cluster.followers()[0]
        other = self.cluster.leader()
        got = Collector(other.mqtt, "f10s", "f10/#")
        for seconds in (0.4, 1.2):
            tag = "%g" % seconds
            clients = [mqtt.Client(slow.mqtt, "f10-%s-%d" % (tag, i),
                                   clean=False, timeout=15)
                       for i in range(4)]
            self.network.delay(slow.number, seconds)
            for i, p in enumerate(clients):
                p.publish("f10/%s" % tag, str(i), 2, wait=False, id=7)
            for i in range(len(clients)):
                p = mqtt.Client(other.mqtt, "f10-%s-%d" % (tag, i),
                                clean=False, timeout=15)
                p.publish("f10/%s" % tag, str(i), 2, id=7, dup=True)
                p.close()
            self.network.heal()
            self.all_serve()
        eventually(lambda: len(got.got) >= 8)
        time.sleep(0.5)
        self.assertEqual(len(set(got.got)), 8)
        self.once(got)
        got.finish()

    def test_wills_over_a_slow_takeover(self):
        """A will that DISCONNECT cancelled is never sent, though the slow node
        tells so late; one of a connection taken over is sent once."""
        slow = self.cluster.followers()[0]
        other = self.cluster.leader()
        got = Collector(other.mqtt, "ws", "wills/#")
        for seconds in (0.4, 1.2):
            self.network.heal()
            self.all_serve()
            olds = []
            for kind in ("left", "taken"):
                for i in range(3):
                    name = "%s%d-%g" % (kind, i, seconds)
                    olds.append((kind, name, mqtt.Client(
                        slow.mqtt, name, clean=False,
                        will=dict(WILL, topic="wills/" + name))))
            self.network.delay(slow.number, seconds)
            for kind, name, old in olds:
                if kind == "left":
                    old.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
            for kind, name, old in olds:
                mqtt.Client(other.mqtt, name, clean=False,
                            timeout=15).disconnect()
        self.network.heal()
        self.all_serve()
        eventually(lambda: len(got.got) >= 6, 5)
        time.sleep(0.5)
        topics = sorted(t for t, _ in got.got)
        left = [t for t in topics if "left" in t]
        taken = [t for t in topics if "taken" in t]
        self.assertEqual((left, len(taken), len(set(taken))), ([], 6, 6))
        got.finish()

    def test_who_returns_is_not_overtaken_by_its_will(self):
        """A status that says "offline" by will and "online" by whoever comes
        back: the last word counts, also on a node that applies late."""
        near, _, lagging = self.sides()
        s = mqtt.Client(lagging.mqtt, "watch")
        s.subscribe("status/x", 1)
        for link in ((near.number, lagging.number),
                     (lagging.number, near.number)):
            self.network.rule(*link, False, 0.1, (CONTROL,))
        will = {"topic": "status/x", "payload": b"offline", "delay": 60}
        c = mqtt.Client(near.mqtt, "x", version=5, clean=False, expiry=600,
                        will=will)
        for _ in range(3):
            c = mqtt.Client(near.mqtt, "x", version=5, expiry=600, will=will)
            c.publish("status/x", "online", 1, wait=False)
            got = [s.message().payload for _ in range(2)]
            self.assertEqual(got, [b"offline", b"online"])

    def test_one_client_id_everywhere_at_once(self):
        """F12: kinds mixed, one node lagging: one survives, and what the next
        CONNECT hears of the session is what the last one left."""
        ports = [n.mqtt for n in self.cluster.nodes]
        lagging = self.cluster.followers()[0]
        self.network.delay(lagging.number, 0.15)
        clients, lock = [], threading.Lock()

        def connect(i):
            try:
                c = mqtt.Client(ports[i % 3], "twin", version=5,
                                clean=i % 2 == 0,
                                expiry=None if i % 4 == 0 else 100)
                with lock:
                    clients.append(c)
            except (mqtt.Closed, AssertionError):
                pass
        threads = [threading.Thread(target=connect, args=(i,))
                   for i in range(12)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        time.sleep(1)
        alive = []
        for c in clients:
            try:
                c.ping()
                alive.append(c)
            except (mqtt.Closed, AssertionError):
                c.close()
        self.assertEqual(len(alive), 1)
        alive[0].close()
        for i in range(4):
            a = mqtt.Client(ports[i % 3], "cross%d" % i, clean=False)
            a.subscribe("cross/#", 1)
            a.disconnect()
            mqtt.Client(lagging.mqtt, "cross%d" % i).disconnect()
            a = mqtt.Client(ports[(i + 1) % 3], "cross%d" % i, clean=False)
            self.assertFalse(a.connack.present, "a session came back")
            a.close()

    def test_a_minority_goes_on_alone_and_holds_what_it_cannot_promise(self):
        alone = self.cluster.followers()[0]
        other = self.cluster.leader()
        local = mqtt.Client(alone.mqtt, "local")
        local.subscribe("alone/#", 0)
        zero = mqtt.Client(alone.mqtt, "zero")
        one = mqtt.Client(alone.mqtt, "one", clean=False)
        got = Collector(other.mqtt, "far", "held/#", clean=False)
        self.network.isolate(alone.number)
        wait_until(lambda: not alone.serving(), 5, "/status tells")
        self.assertEqual(alone.api("/status")[0], 503)
        zero.publish("alone/0", "x", 0)
        m = local.message(2)
        self.assertIsNotNone(m, "QoS 0 stands still")
        one.publish("held/1", "1", 1, wait=False)
        self.assertIsNone(one.receive(0.5), "acknowledged by a minority")
        self.assertTrue(other.serving())
        self.network.heal()
        self.all_serve()
        try:
            one.expect(mqtt.PUBACK, 5)
        except (mqtt.Closed, AssertionError):
            one = mqtt.Client(alone.mqtt, "one", clean=False)
            one.publish("held/1", "1", 1)
        self.everything({1}, got)
        got.finish()

    def test_a_client_of_a_minority_is_sent_away(self):
        alone = self.cluster.followers()[0]
        a = mqtt.Client(alone.mqtt, "away", version=5, clean=False, expiry=60)
        self.network.isolate(alone.number)
        p = a.receive(8)
        self.assertIsNotNone(p)
        self.assertEqual((p.kind, p.reason), (mqtt.DISCONNECT, 0x9C))

    def test_a_minority_refuses_by_policy(self):
        alone = self.cluster.followers()[0]
        self.assertEqual(alone.api("/api/v5/configs", "PUT",
                                   {"refuse_without_quorum": True})[0], 200)
        a = mqtt.Client(alone.mqtt, "away", version=5, clean=False, expiry=60)
        c = mqtt.Client(alone.mqtt, "stays", version=5)
        c.subscribe("here", 0)
        self.network.isolate(alone.number)
        self.assertEqual(a.expect(mqtt.DISCONNECT, 8).reason, 0x89)
        self.assertEqual(c.publish("here", "refused", 1).reason, 0x97)
        c.publish("here", "goes on", 0)
        self.assertEqual(c.message().payload, b"goes on")
        for clean in (False, True):
            again = mqtt.Client(alone.mqtt, "away", version=5, clean=clean)
            self.assertEqual(again.connack.reason, 0x88)
        metrics = alone.api("/api/v5/metrics?aggregate=false")[1]
        self.assertIn(1, [m["messages.dropped.no_quorum"] for m in metrics])

    def fill(self, port, count, size, first=0):
        """Retained messages, many on the way; those acknowledged."""
        acked = set()
        p = mqtt.Client(port, "fill%d" % random.getrandbits(30), timeout=20)
        ids, n = {}, first
        body = b"x" * size
        try:
            while n < first + count or ids:
                if n < first + count and len(ids) < 50:
                    id = p.new_id()
                    ids[id] = n
                    p.publish("fill/%d" % n, b"%d:" % n + body, 1, retain=True,
                              wait=False, id=id)
                    n += 1
                else:
                    answer = p.receive(20)
                    if answer is None:
                        break
                    acked.add(ids.pop(answer.id))
        except mqtt.Closed:
            pass
        p.close()
        return acked

    def retained(self, node):
        s = mqtt.Client(node.mqtt, "r%d" % random.getrandbits(30), timeout=20)
        s.subscribe("fill/#", 1, wait=False)
        got = set()
        while True:
            m = s.receive(2)
            if m is None:
                break
            if m.kind == mqtt.PUBLISH:
                s.ack(mqtt.PUBACK, m.id)
                got.add(int(m.topic.split("/")[1]))
        s.close()
        return got

    def test_a_snapshot_is_installed_by_a_serving_node(self):
        """F14, and a node killed in the middle of it: the log that a node
        misses is gone, its clients were connected all the time."""
        late = self.cluster.followers()[0]
        leader = self.cluster.leader()
        s = mqtt.Client(late.mqtt, "snap", clean=False)
        s.subscribe("fill/#", 0)
        s.subscribe("snap/#", 1)
        t = mqtt.Client(late.mqtt, "transient")
        t.subscribe("snap/#", 1)
        acked = set()
        for round in range(3):
            self.network.isolate(late.number)
            acked |= self.fill(leader.mqtt, 1500, 100, first=round * 1500)
            for _ in range(3):  # a log that is longer than the state
                self.fill(leader.mqtt, 500, 60000, first=9000)
            p = mqtt.Client(leader.mqtt, "snapp")
            p.publish("snap/%d" % round, "s", 1)
            self.network.heal()
            if round > 0:
                time.sleep(random.uniform(0.05, 0.6))
                late.kill()
                late.start()
            late.wait_serving(40)
        with open(late.log, errors="replace") as f:
            log = f.read()
        self.assertIn("the snapshot is in use", log)
        s = reachable(lambda: mqtt.Client(late.mqtt, "snap", clean=False))
        self.assertTrue(s.connack.present)
        got = set()
        while len(got) < 3:
            m = s.message(5)
            self.assertIsNotNone(m, "the queue did not come: %r" % got)
            if m.topic.startswith("snap/"):
                got.add(m.topic)
        self.assertEqual(len(acked), 4500)
        self.assertEqual(len(acked - self.retained(late)), 0)
        self.assertEqual(len(acked - self.retained(leader)), 0)

    def test_a_node_killed_while_it_writes_a_checkpoint(self):
        acked = set()
        for round in range(4):
            victim = self.cluster.followers()[round % 2]
            port = self.cluster.leader().mqtt
            box = []
            writer = threading.Thread(target=lambda: box.append(
                self.fill(port, 500, 40000, first=500 * round)))
            writer.start()
            time.sleep(random.uniform(0.2, 0.9))
            victim.kill()
            victim.start()
            writer.join()
            acked |= box[0]
            victim.wait_serving(30)
        self.assertEqual(len(acked), 2000)
        for n in self.cluster.nodes:
            n.kill()
        for n in self.cluster.nodes:
            n.start()
        self.all_serve(40)
        for n in self.cluster.nodes:
            self.assertEqual(len(acked - self.retained(n)), 0)


class MembersTest(Faults):
    def test_every_node_is_restarted_in_turn(self):
        with Cluster(3) as c:
            audit = Audit([n.mqtt for n in c.nodes], 4, 4, 4, rate=300)
            audit.start()
            for n in c.nodes:
                time.sleep(1)
                self.assertEqual(n.terminate(), 0)
                n.start()
                n.wait_serving(30)
            time.sleep(1)
            self.nothing_lost(audit.finish(), 300)

    def test_members_leave_and_leadership_moves(self):
        with Cluster(3) as c:
            audit = Audit([n.mqtt for n in c.nodes], 2, 2, 2, rate=200)
            audit.start()
            time.sleep(1)
            leader, target = c.leader(), c.followers()[0]
            status, reply = leader.api("/api/v5/cluster/transfer", "POST",
                                       {"id": target.number})
            self.assertEqual(status, 202, reply)
            wait_until(lambda: target.is_leader(), 5, "leadership moves")
            time.sleep(0.5)
            gone = c.followers()[0]
            self.remove(c, gone, audit.ports)
            time.sleep(0.5)
            # the leader itself, from a cluster of two
            leader = c.leader()
            self.remove(c, leader, audit.ports)
            last = next(n for n in c.nodes if n not in (gone, leader))
            last.wait_serving()
            status, state = last.api("/api/v5/cluster")
            self.assertEqual([m["id"] for m in state["members"]],
                             [last.number])
            time.sleep(1)
            self.nothing_lost(audit.finish(), 100)

    def remove(self, c, node, ports):
        ports.remove(node.mqtt)
        via = next(n for n in c.nodes if n.mqtt in ports)

        def removed():
            status, reply = via.api("/api/v5/cluster/members/%d" % node.number,
                                    "DELETE")
            return status in (202, 404)
        wait_until(removed, 10, "node %d leaves" % node.number)

        def gone():
            status, state = via.api("/api/v5/cluster")
            return status == 200 and node.number not in [
                m["id"] for m in state.get("members", [])]
        wait_until(gone, 10, "node %d left" % node.number)


class DiskTest(Faults):
    """A node whose disk is full: its data is on a file system of its own."""

    def test_a_full_disk_stops_one_node_and_not_the_cluster(self):
        with Cluster(3) as c:
            victim = c.followers()[0]
            self.assertEqual(victim.terminate(), 0)
            data = os.path.join(victim.dir, "data")
            os.rename(data, data + ".old")
            os.mkdir(data)
            mounted = subprocess.run(
                ["mount", "-t", "tmpfs", "-o", "size=48m", "none", data],
                capture_output=True, text=True)
            self.assertEqual(mounted.returncode, 0,
                             "this test mounts a tmpfs: " + mounted.stderr)
            try:
                subprocess.run(["cp", "-a", "--sparse=always",
                                data + ".old/.", data], check=True)
                self.full_disk(c, victim, data)
            finally:
                if victim.alive():
                    victim.kill()
                subprocess.run(["umount", "-l", data], check=True)

    def full_disk(self, c, victim, data):
        victim.start()
        victim.wait_serving()
        audit = Audit([n.mqtt for n in c.nodes], 2, 2, 2, rate=200)
        audit.start()
        time.sleep(0.5)
        balloon = os.path.join(data, "balloon")
        with open(balloon, "wb", buffering=0) as f:
            try:
                while True:
                    f.write(b"\0" * 65536)
            except OSError:
                pass
        p = mqtt.Client(c.leader().mqtt, "full")
        for i in range(100):  # so that the log has to grow
            p.publish("full/%d" % i, b"x" * 20000, 1, retain=True)
        p.close()
        time.sleep(1)
        before = len([m for x in audit.publishers for m in x.acked])
        time.sleep(2)
        after = len([m for x in audit.publishers for m in x.acked])
        self.assertGreater(after - before, 50, "the cluster stands still")
        os.unlink(balloon)
        with open(victim.log, errors="replace") as f:
            self.assertIn("the disk of %s is full" % data, f.read())
        self.assertTrue(victim.alive(), victim.tail())
        victim.wait_serving(30)
        self.nothing_lost(audit.finish(), 200)


def load_tests(loader, suites, pattern):
    """TEST_PART=2/3 selects every third test, starting with the second, so that
    ctest can run the parts side by side."""
    part, parts = map(int, os.environ.get("TEST_PART", "1/1").split("/"))
    tests = [test for suite in suites for test in suite]
    return unittest.TestSuite(tests[part - 1::parts])


if __name__ == "__main__":
    unittest.main(verbosity=2)
