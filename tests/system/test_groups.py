"""Shared groups on three nodes: fair, complete, with nobody waited for."""
import collections
import os
import subprocess
import threading
import time
import unittest
import urllib.parse

import mqtt
from audit import Publisher, Side, Subscriber
from consumers import Crowd, publish_all
from ctl import ctl
from harness import AVOCETD, PASSWORD, Cluster, wait_until

MEMBERS = 7


def numbers(n, prefix=""):
    return [("%s%d" % (prefix, i)).encode() for i in range(n)]


class GroupsTest(unittest.TestCase):
    durable = True  # is a $share group of clean sessions?

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, workers=2, options=[
            "max_inflight_messages 1000",
            "shared_group $share/conf/conf/t",
            "shared_group $share/one strategy=sticky"])
        cls.cluster.__enter__()
        cls.nodes = cls.cluster.nodes
        if not cls.durable:
            ctl(cls.nodes[0], "groups", "set", "$share", "durable=false")
        cls.ports = [n.mqtt for n in cls.nodes]

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.crowd = Crowd()
        self.addCleanup(self.crowd.close)

    def members(self, filters, count=MEMBERS, name=None, **options):
        """Spread over the nodes."""
        name = name or self.id().rsplit(".")[-1]
        return [self.crowd.join_group(self.ports[i % 3], "%s-%d" % (name, i),
                                      filters, **options)
                for i in range(count)]

    def path(self, subscription):
        return "/api/v5/shared_groups/" + urllib.parse.quote(subscription, "")

    def group(self, subscription, node=0):
        status, group = self.nodes[node].api(self.path(subscription))
        return group if status == 200 else None

    def configure(self, subscription, **policy):
        status, answer = self.nodes[0].api(self.path(subscription), "PUT",
                                           policy)
        self.assertEqual(status, 200, answer)

    def assert_fair(self, members, total):
        share = total / len(members)
        counts = [len(m.got) for m in members]
        self.assertEqual(sum(counts), total, counts)
        for n in counts:
            self.assertLessEqual(abs(n - share), max(1, share / 100), counts)

    # ---- fairness

    def test_one_publisher_is_shared_fairly(self):
        members = self.members("$share/f1/f1/t")
        publish_all(self.ports[0], "f1", "f1/t", numbers(1000))
        self.crowd.wait(1000)
        self.assert_fair(members, 1000)

    def test_ten_publishers_on_three_nodes_are_shared_fairly(self):
        members = self.members("$share/f10/f10/t")
        for i in range(10):
            publish_all(self.ports[i % 3], "f10-%d" % i, "f10/t",
                        numbers(100, "%d:" % i))
        self.crowd.wait(1000)
        self.assert_fair(members, 1000)

    def test_a_thousand_publishers_of_one_message_each_are_shared_fairly(self):
        members = self.members("$share/f1000/f1000/t")

        def publish(node):
            for i in range(node, 1000, 3):
                c = mqtt.Client(self.ports[node], "f1000-%d" % i, timeout=30)
                c.publish("f1000/t", str(i), 1)
                c.disconnect()
        threads = [threading.Thread(target=publish, args=(i,))
                   for i in range(3)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        self.crowd.wait(1000)
        self.assert_fair(members, 1000)

    def test_more_members_than_messages_get_one_each(self):
        members = self.members("$share/many/many/t", 40)
        publish_all(self.ports[1], "many", "many/t", numbers(40))
        self.crowd.wait(40)
        self.assertEqual({len(m.got) for m in members}, {1})

    # ---- members come and go

    def churn(self, qos):
        """Members join, say good-bye and die while messages flow."""
        name = "churn%d" % qos
        filters = "$share/%s/%s" % (name, name)
        stay = self.members(filters, 3, name, qos=qos)
        publisher = threading.Thread(target=publish_all, args=(
            self.ports[0], name, name, numbers(3000), qos))
        publisher.start()
        for i in range(12):
            c = self.crowd.join_group(self.ports[i % 3], "%s-x%d" % (name, i),
                                      filters, qos=qos)
            time.sleep(0.02)
            c.die() if i % 2 and qos == 1 else c.leave()
        publisher.join()
        return stay

    def test_members_that_come_and_go_lose_nothing(self):
        self.churn(1)
        self.crowd.wait(3000)

    def test_qos_2_is_never_doubled_by_members_that_go(self):
        self.churn(2)
        time.sleep(1)
        got = self.crowd.messages()
        self.assertEqual(len(got), len(set(got)))
        # What was begun with one that went is nobody else's [MQTT-4.8.2-5].
        self.assertGreater(len(got), 2000)

    def test_what_a_dead_member_had_goes_to_another(self):
        dead = self.crowd.join_group(self.ports[0], "dead", "$share/d/dead",
                                     delay=None)
        publish_all(self.ports[1], "deadp", "dead", numbers(20))
        wait_until(lambda: len(dead.got) == 20, 10, "20 unacknowledged")
        other = self.crowd.join_group(self.ports[2], "heir", "$share/d/dead")
        dead.die()
        wait_until(lambda: sorted(other.got) == sorted(numbers(20)), 10,
                   "the other member has them")

    def test_many_members_that_leave_at_once_leave_nothing_behind(self):
        members = self.members("$share/rush/rush", 60)
        last = self.crowd.join_group(self.ports[1], "rush-last",
                                     "$share/rush/rush")
        for m in members:
            m.die()
        wait_until(lambda: self.group("$share/rush/rush")["member_count"] == 1,
                   10, "one is left")
        publish_all(self.ports[0], "rushp", "rush", numbers(100))
        wait_until(lambda: len(last.got) == 100, 10, "it gets everything")
        last.leave()
        empty = {"member_count": 0, "unfinished": 0, "durable": self.durable}
        wait_until(lambda: empty.items() <= self.group("$share/rush/rush").items(),
                   10, "the group waits for its consumers")

    def test_a_slow_member_holds_nobody_back_and_drops_nothing(self):
        """It is alone on its node, and acknowledges once a second: its share
        would take minutes."""
        fast = [self.crowd.join_group(self.ports[i % 2], "fast%d" % i,
                                      "$share/slow/slow") for i in range(6)]
        slow = self.crowd.join_group(self.ports[2], "slow", "$share/slow/slow",
                                     delay=1, version=5, receive_max=2)
        for i in range(3):
            publish_all(self.ports[i], "slow%d" % i, "slow",
                        numbers(700, "%d:" % i))
        got = self.crowd.wait(2100)
        self.assertEqual(set(got.values()), {1})
        self.assertLess(len(slow.got), 50)
        self.assertGreater(min(len(m.got) for m in fast), 250)

    # ---- persistent members

    def persistent(self, node, client_id, filters, **options):
        return self.crowd.join_group(self.ports[node], client_id, filters,
                                     clean=False, **options)

    def test_persistent_members_that_are_offline_get_nothing(self):
        filters = "$share/off/off/t"
        members = [self.persistent(i, "off%d" % i, filters) for i in range(3)]
        members[1].leave()
        publish_all(self.ports[0], "offp", "off/t", numbers(300))
        self.crowd.wait(300)
        self.assertEqual(members[1].got, [])
        members[1].connect(self.ports[0])
        # One at a time: in a burst, a new connection gets less until its window is known.
        publish_all(self.ports[0], "offp", "off/t", numbers(30, "again"), window=1)
        self.crowd.wait(330)
        self.assertEqual(len(members[1].got), 10)

    def test_with_everybody_offline_messages_wait(self):
        filters = "$share/all/all/t"
        members = [self.persistent(i, "all%d" % i, filters) for i in range(2)]
        for m in members:
            m.leave()
        publish_all(self.ports[2], "allp", "all/t", numbers(500))
        wait_until(lambda: self.group(filters)["depth"] == 500, 10,
                   "the depth is what waits")
        members[0].connect(self.ports[2])
        self.crowd.wait(500)
        self.assertEqual(len(members[0].got), 500)

    def test_messages_of_an_expired_member_go_to_the_others(self):
        filters = "$share/exp/exp/t"
        gone = self.crowd.join_group(self.ports[0], "exp0", filters, version=5,
                                     clean=False, expiry=1, delay=None)
        publish_all(self.ports[1], "expp", "exp/t", numbers(50))
        wait_until(lambda: len(gone.got) == 50, 10, "50 unacknowledged")
        other = self.persistent(1, "exp1", filters)
        gone.die()
        wait_until(lambda: len(set(other.got)) == 50, 20, "the other has them")

    def test_consumers_that_scale_down_leave_no_backlog(self):
        filters = "$share/scale/scale/t"
        members = [self.persistent(i % 3, "scale%d" % i, filters)
                   for i in range(6)]
        for m in members[1:]:
            m.leave()
        publish_all(self.ports[0], "scalep", "scale/t", numbers(600))
        wait_until(lambda: len(members[0].got) == 600, 20, "one does it all")

    # ---- declared groups

    def test_a_declared_group_keeps_messages_with_nobody_connected(self):
        self.assertTrue(self.group("$share/conf/conf/t")["durable"])
        publish_all(self.ports[0], "confp", "conf/t", numbers(1000))
        self.assertEqual(self.group("$share/conf/conf/t")["depth"], 1000)
        with self.crowd.lock:  # or the first could finish all before the last has joined
            late = self.members("$share/conf/conf/t", 3)
        self.crowd.wait(1000)
        self.assertGreater(min(len(m.got) for m in late), 0)

    def test_a_backlog_does_not_wait_for_a_timer(self):
        """Thousands, to a consumer that takes one at a time."""
        self.configure("$queue/back", strategy="round_robin")
        publish_all(self.ports[0], "backp", "back", numbers(2000))
        one = self.crowd.join_group(self.ports[1], "back", "$queue/back",
                                    version=5, receive_max=1)
        self.crowd.wait(2000)
        self.assertEqual(one.got, numbers(2000))

    # ---- strategies

    def test_sticky_has_one_consumer_for_all_publishers_and_nodes(self):
        members = self.members("$share/one/one/t")
        for i in range(9):
            publish_all(self.ports[i % 3], "one%d" % i, "one/t",
                        numbers(10, "%d:" % i))
        self.crowd.wait(90)
        self.assertEqual([len(m.got) for m in members], [90] + [0] * 6)
        members[0].leave()
        # A node that has not heard of it yet would send it there once more.
        wait_until(lambda: self.group("$share/one/one/t", 2)["online"] == 6,
                   10, "the publisher's node knows")
        time.sleep(0.2)
        publish_all(self.ports[2], "onep", "one/t", numbers(50, "then"))
        self.crowd.wait(140)
        self.assertEqual(len(members[1].got), 50)

    def test_a_key_has_one_consumer_and_moves_only_with_it(self):
        filters = "$share/key/key/+"
        self.configure(filters, strategy="hash_topic", declared=False)
        members = self.members(filters)

        def owners(prefix):
            for i in range(60):
                publish_all(self.ports[i % 3], "keyp", "key/%d" % i,
                            numbers(2, "%s%d:" % (prefix, i)), qos=0)
            self.crowd.wait(120 if prefix == "a" else 240)
            who = {}
            for m in members:
                for payload in m.got:
                    if payload.startswith(prefix.encode()):
                        key = payload[1:].split(b":")[0]
                        self.assertIs(who.setdefault(key, m), m)
            return who
        before = owners("a")
        members[3].leave()
        after = owners("b")
        for key, owner in before.items():
            if owner is not members[3]:
                self.assertIs(after[key], owner)

    def test_the_strategy_may_change_while_messages_flow(self):
        filters = "$share/change/change"
        members = self.members(filters)
        publisher = threading.Thread(target=publish_all, args=(
            self.ports[1], "changep", "change", numbers(4000)))
        publisher.start()
        for strategy in ("random", "least_inflight", "hash_clientid", "local",
                         "sticky"):
            self.configure(filters, strategy=strategy, declared=False)
        publisher.join()
        got = self.crowd.wait(4000)
        self.assertEqual(set(got.values()), {1})
        before = [len(m.got) for m in members]
        publish_all(self.ports[2], "changep", "change", numbers(10, "x"))
        self.crowd.wait(4010)
        self.assertEqual([len(m.got) - n for m, n in zip(members, before)],
                         [10] + [0] * 6)

    # ---- what operators see

    def control(self, *words):
        program = os.path.join(os.path.dirname(AVOCETD), "avocetctl")
        return subprocess.run(
            [program, "-u", "http://127.0.0.1:%d" % self.nodes[1].http,
             "groups", *words], capture_output=True, text=True, timeout=30,
            env=dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD))

    def test_the_command_line_sets_shows_drains_and_unsets(self):
        name = "$share/ctl/ctl/#"
        set_it = self.control("set", name, "max_messages=300")
        self.assertEqual(set_it.returncode, 0, set_it.stderr)
        wrong = self.control("set", name, "strategy=fair")
        self.assertIn("use round_robin, random", wrong.stderr)
        self.control("set", name, "strategy=sticky")  # the other word stays
        self.assertEqual(self.group(name)["setting"], {
            "declared": True, "max_messages": 300, "strategy": "sticky"})
        member = self.crowd.join_group(self.ports[2], "ctl-member", name,
                                       version=5, receive_max=3, delay=None)
        publish_all(self.ports[0], "ctlp", "ctl/1", numbers(10))
        wait_until(lambda: len(member.got) == 3, 10, "its window is full")
        wait_until(lambda: self.group(name)["inflight"] == 4, 10, "one more is reserved")
        shown = self.control("show", name).stdout
        self.assertRegex(shown, r"depth +6\n")
        self.assertRegex(shown, r"ctl-member +avocet3@127.0.0.1 +1 +no +4 ")
        self.assertIn(name, self.control("list").stdout)
        status, text = self.nodes[2].api("/api/v5/prometheus/stats")
        self.assertIn('avocet_shared_group_depth{subscription="%s"} 6' % name,
                      text)
        self.assertEqual(self.control("purge", name, "--yes").returncode, 0)
        self.assertEqual(self.group(name)["depth"], 0)
        self.assertEqual(self.control("unset", name).returncode, 0)
        self.assertIsNone(self.group(name)["setting"])

    def test_a_viewer_sees_and_changes_nothing(self):
        _, key = self.nodes[0].api("/api/v5/api_key", "POST",
                                   {"name": "eye", "role": "viewer"})
        path = self.path("$share/eye/t")

        def status(method, body=None):
            return self.nodes[0].api(path, method, body,
                                     user=("eye", key["api_secret"]))[0]
        self.assertEqual(status("GET"), 404)
        self.assertEqual(status("PUT", {"strategy": "random"}), 403)
        self.assertEqual(status("DELETE"), 403)

    def test_an_edited_line_applies_after_a_restart(self):
        """The node that leads next has another policy in its file."""
        with Cluster(1, options=["shared_group $share/a/b grace_s=1"]) as c:
            node = c.nodes[0]
            path = self.path("$share/a/b")
            wait_until(lambda: node.api(path)[0] == 200, 10, "it is declared")
            self.assertEqual(node.terminate(), 0)
            c.options = ["shared_group $share/a/b grace_s=2"]
            node.write_config(c.nodes)
            node.start()
            node.wait_serving()
            wait_until(lambda: node.api(path)[1]["policy"]["grace_s"] == 2, 30,
                       "the line applies")

    # ---- beside other subscriptions

    def test_queue_is_a_group_of_its_own(self):
        queue = self.members("$queue/q/+", 2, "q")
        share = self.members("$share/q/q/+", 2, "sq")
        publish_all(self.ports[0], "qp", "q/1", numbers(10))
        wait_until(lambda: [len(m.got) for m in queue + share] == [5] * 4, 10,
                   "each group has every message once")

    def test_groups_on_overlapping_filters_get_a_message_each(self):
        wide = self.members("$share/o/o/#", 2, "wide")
        narrow = self.members("$share/o/o/+/x", 2, "narrow")
        other = self.members("$share/p/o/1/x", 2, "other")
        plain = self.crowd.join_group(self.ports[2], "plain", "o/1/#")
        publish_all(self.ports[1], "op", "o/1/x", numbers(100))
        wait_until(lambda: [len(m.got) for m in wide + narrow + other]
                   == [50] * 6 and len(plain.got) == 100, 10, "all have theirs")

    def test_one_client_in_two_groups_and_beside_them(self):
        both = self.crowd.join_group(self.ports[0], "both", [
            "$share/b1/b", "$share/b2/b", "b"])
        publish_all(self.ports[1], "bp", "b", numbers(10))
        wait_until(lambda: len(both.got) == 30, 10, "three of each")
        self.assertEqual(sorted(both.got), sorted(numbers(10) * 3))

    def test_retained_messages_are_not_sent_to_members(self):
        c = mqtt.Client(self.ports[0], "retp")
        c.publish("kept/t", "old", 1, retain=True)
        members = self.members("$share/kept/kept/t", 3)
        c.publish("kept/t", "new", 1)
        self.crowd.wait(1)
        time.sleep(0.3)
        self.assertEqual([p for m in members for p in m.got], [b"new"])

    def test_a_consumer_goes_on_after_ten_thousand_messages(self):
        one = self.crowd.join_group(self.ports[1], "long", "$share/long/long")
        publish_all(self.ports[0], "longp", "long", numbers(12000), window=500)
        self.crowd.wait(12000)
        self.assertEqual(one.got, numbers(12000))


class GroupsInMemoryTest(GroupsTest):
    durable = False


class FaultTest(unittest.TestCase):
    def check(self, publishers, members):
        """Everything arrived somewhere, at QoS 2 once."""
        got = collections.Counter()
        for m in members:
            got.update(m.got)
        lost = [x for p in publishers for x in p.acked if x not in got]
        doubled = [x for p in publishers if p.qos == 2 for x in p.acked
                   if got[x] > 1]
        for t in publishers + members:
            if t.error is not None:
                raise t.error
        self.assertEqual((lost, doubled), ([], []))

    def test_a_node_that_dies_under_load_loses_and_doubles_nothing(self):
        with Cluster(3, workers=2, options=["shared_group $share/g/work"]) as c:
            ports = [n.mqtt for n in c.nodes]
            out = Side(ports, "out", "work")
            into = Side(ports, "in", "$share/g/work")
            members = [Subscriber(into, i, 2) for i in range(6)]
            publishers = [Publisher(out, i, 1 + i % 2, 40) for i in range(6)]
            for t in members + publishers:
                t.start()
            for victim in (c.followers()[0], c.leader()):
                time.sleep(1)
                victim.kill()
                time.sleep(2)
                victim.start()
                victim.wait_serving(30)
            out.stopping.set()
            for p in publishers:
                p.join(30)
                self.assertEqual(p.unfinished, {})
            path = "/api/v5/shared_groups/%24share%2Fg%2Fwork"

            def finished():
                group = c.nodes[0].api(path)[1]
                return group["depth"] + group["inflight"] == 0
            wait_until(finished, 30, "all is acknowledged")
            into.drained.set()
            for m in members:
                m.join(10)
            self.assertGreater(sum(len(p.acked) for p in publishers), 100)
            self.check(publishers, members)

    def test_members_of_a_crashed_node_are_forgotten_until_they_return(self):
        """Of a group that keeps nothing, too."""
        with Cluster(3, options=["shared_group $share durable=false"]) as c:
            crowd = Crowd()
            self.addCleanup(crowd.close)
            victim = c.followers()[0]
            other = c.leader()
            gone = [crowd.join_group(victim.mqtt, "gone%d" % i, "$share/g/t")
                    for i in range(3)]
            stays = crowd.join_group(other.mqtt, "stays", "$share/g/t")
            victim.kill()
            publish_all(other.mqtt, "p", "t", numbers(300))
            wait_until(lambda: len(stays.got) == 300, 20, "it gets everything")
            victim.start()
            victim.wait_serving(30)
            gone[0].connect(victim.mqtt)
            sent = 300

            def both_share():
                nonlocal sent
                publish_all(victim.mqtt, "p", "t", numbers(10, "%d:" % sent))
                sent += 10
                crowd.wait(sent)
                return gone[0].got and len(stays.got) > 300
            wait_until(both_share, 20, "both share again")


if __name__ == "__main__":
    unittest.main(verbosity=2)
