"""Delayed messages as clients see them.

Early is an error always. Late is not: this may be a slow machine. That a message
does not come is seen by one that is due behind it and does."""
import base64
import calendar
import os
import signal
import struct
import subprocess
import time
import unittest

import mqtt
from harness import AVOCETD, PASSWORD, Cluster, free_ports, wait_until

VERSIONS = (3, 4, 5)
QUOTA, DENIED, NAME_INVALID, NOBODY = 0x97, 0x87, 0x90, 0x10
MESSAGES = "/api/v5/mqtt/delayed/messages"
HOUR, YEAR = 3600, 365 * 24 * 3600


def user_properties(**words):
    return b"".join(b"\x26" + mqtt.text("delayed-" + name) +
                    mqtt.text(str(value)) for name, value in words.items())


def expiry(seconds):
    return b"\x02" + struct.pack(">I", seconds)


def unix_ms(text):
    whole, ms = text.rstrip("Z").split(".")
    return calendar.timegm(time.strptime(whole, "%Y-%m-%dT%H:%M:%S")) * 1000 + \
        int(ms)


class Case(unittest.TestCase):
    serial = 0

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.clients = []
        Case.serial += 1
        self.base = "t%d" % Case.serial

    def tearDown(self):
        for c in self.clients:
            c.close()

    def client(self, node=0, name=None, port=None, **how):
        name = name or "%s-%d" % (self.base, len(self.clients))
        c = mqtt.Client(port or self.cluster.nodes[node].mqtt, name,
                        timeout=30, **how)
        self.clients.append(c)
        return c

    def reader(self, node=0, **how):
        """Hears what is below self.base, and what ends a test."""
        c = self.client(node, **how)
        self.assertEqual(c.subscribe(self.base + "/#", 1), [1])
        return c

    def until_end(self, c):
        """What comes before the message on …/end, with its time of arrival."""
        got = []
        while True:
            m = c.message(30)
            self.assertIsNotNone(m, "only %r came" % got)
            m.at = time.monotonic()
            if m.topic.endswith("/end"):
                return got
            got.append(m)

    def rows(self, node=0, query=""):
        status, page = self.cluster.nodes[node].api(
            MESSAGES + "?topic=%s/%%23%s" % (self.base, query))
        self.assertEqual(status, 200, page)
        return page["data"]

    def said(self, node, text):
        """How often the node's log has it."""
        with open(self.cluster.nodes[node].log, errors="replace") as f:
            return f.read().count(text)

    def row_path(self, row):
        return "%s/%s/%s" % (MESSAGES, row["node"], row["msgid"])


class ClusterTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3).__enter__()

    # ---- by name

    def test_an_order_that_is_paid_cancels_its_own_timeout(self):
        shop = self.reader(2)
        began = time.monotonic()
        for version in VERSIONS:
            order = "%s/%d" % (self.base, version)
            taker = self.client(0, version=version)
            payer = self.client(1, version=version)
            for number in ("paid", "open"):
                name = "%s-%s" % (order.replace("/", "-"), number)
                topic = "%s/%s/close" % (order, number)
                if version == 5:
                    answer = taker.publish(
                        "$delayed/2/" + topic, "timeout", 1,
                        properties=user_properties(id=name))
                    self.assertEqual(answer.reason, 0)
                else:
                    taker.publish("$delayed/2;id=%s/%s" % (name, topic),
                                  "timeout", 1)
            name = "%s-paid" % order.replace("/", "-")
            cancel = "$delayed/0;id=%s/%s/paid/close" % (name, order)
            self.assertEqual(payer.publish(cancel, "", 1).reason, 0)
            if version == 5:
                self.assertEqual(payer.publish(cancel, "", 1).reason, NOBODY)
        taker.publish("$delayed/2/%s/end" % self.base, "", 1)
        got = self.until_end(shop)
        self.assertEqual([m.topic for m in got],
                         ["%s/%d/open/close" % (self.base, v)
                          for v in VERSIONS])
        self.assertGreaterEqual(got[0].at - began, 2)

    def test_a_reminder_is_put_off_by_its_name(self):
        s = self.reader(1)
        self.assertEqual(self.rows(), [])  # the first call checks a password
        began = time.monotonic()
        name = self.base
        self.client(0).publish("$delayed/1;id=%s/%s/a" % (name, name), "1", 1)
        p = self.client(2, version=5)
        p.publish("$delayed/2/%s/b" % name, "2", 1,
                  properties=user_properties(id=name))
        self.assertEqual([r["delayed_id"] for r in self.rows()], [name])
        p.publish("$delayed/2/%s/end" % name, "", 1)
        got = self.until_end(s)
        self.assertEqual([m.payload for m in got], [b"2"])
        self.assertGreaterEqual(got[0].at - began, 2)

    def test_properties_are_for_the_broker_only(self):
        s = self.reader(1, version=5)
        p = self.client(0, version=5)
        other = b"\x26" + mqtt.text("k") + mqtt.text("v")
        p.publish("$delayed/0/%s/a" % self.base, "x", 1,
                  properties=user_properties(id=self.base) + other)
        self.assertEqual(s.message().properties, other)
        answer = p.publish("$delayed/9;id=a/%s/a" % self.base, "x", 1,
                           properties=user_properties(id="b"))
        self.assertEqual(answer.reason, NAME_INVALID)

    def test_wrong_forms_are_refused_and_go_nowhere(self):
        s = self.client(1)
        s.subscribe(["$delayed/#", self.base + "/#"], 1)
        new, old = self.client(0, version=5), self.client(0, version=4)
        for form in ("abc", "-5", "5;", "5;id=", "5;id=a;id=a", "5;every=0",
                     "5;times=2", "5;every=5;until=soon"):
            topic = "$delayed/%s/%s/a" % (form, self.base)
            self.assertEqual(new.publish(topic, "x", 1).reason, NAME_INVALID)
            self.assertEqual(old.publish(topic, "x", 1).reason, 0)
        new.publish(self.base + "/end", "", 1)
        self.assertEqual(self.until_end(s), [])
        self.assertEqual(self.rows(), [])

    # ---- firing

    def test_each_receiver_gets_it_exactly_once(self):
        sent = [b"%d" % i for i in range(30)]
        away = self.reader(2, clean=False, name=self.base + "-away")
        away.disconnect()
        here = self.reader(1)
        members = [self.client(node, version=version)
                   for node, version in ((0, 3), (1, 4), (2, 5))]
        for m in members:
            m.subscribe("$share/%s/%s/+" % (self.base, self.base), 1)
        p = self.client(0)
        for payload in sent:
            p.publish("$delayed/1/%s/a" % self.base, payload, 1)
        p.publish("$delayed/1/%s/b/end" % self.base, "", 1)
        self.assertEqual([m.payload for m in self.until_end(here)], sent)
        away = self.client(0, clean=False, name=self.base + "-away")
        self.assertEqual([m.payload for m in self.until_end(away)], sent)
        shares = []
        for m in members:
            shares.append([])
            while len(sum(shares, [])) < len(sent):
                message = m.message(1)
                if message is None:
                    break
                shares[-1].append(message.payload)
        self.assertEqual(sorted(sum(shares, [])), sorted(sent))
        for m in members:
            self.assertIsNone(m.message(0.1))

    def test_a_retained_one_is_retained_when_it_fires_and_not_before(self):
        topic = self.base + "/a"
        self.client(0).publish("$delayed/1/" + topic, "x", 1, retain=True)
        s = self.reader(1)
        s.subscribe("$delayed/#", 1)
        m = s.message()
        self.assertEqual((m.topic, m.payload, m.retain), (topic, b"x", False))
        late = self.client(2)
        late.subscribe(["$delayed/#", self.base + "/#"], 1)
        m = late.message()
        self.assertEqual((m.topic, m.retain), (topic, True))
        for filter in ("%24delayed%2F%23", "%23"):
            _, page = self.cluster.nodes[0].api(
                "/api/v5/mqtt/retainer/messages?topic=" + filter)
            self.assertFalse([r for r in page["data"]
                              if r["topic"].startswith("$delayed")])
        self.client(0).publish(topic, "", 1, retain=True)

    def test_those_of_one_moment_come_in_their_order(self):
        s = self.reader(1)
        p = self.client(0)
        due = int(time.time()) + 2
        sent = [b"%d" % i for i in range(200)]
        for payload in sent:
            p.publish("$delayed/%d/%s/a" % (due, self.base), payload, 1,
                      wait=False)
        for _ in sent:
            p.expect(mqtt.PUBACK)
        p.publish("$delayed/%d/%s/end" % (due, self.base), "", 1)
        self.assertEqual([m.payload for m in self.until_end(s)], sent)
        # Cluster time and this process's clock are read apart.
        self.assertGreater(time.time(), due - 0.05)

    def test_its_expiry_counts_from_firing(self):
        s = self.reader(1)
        p = self.client(0, version=5)
        p.publish("$delayed/2/%s/a" % self.base, "x", 1, properties=expiry(1))
        p.publish("$delayed/2/%s/end" % self.base, "", 1)
        self.assertEqual(len(self.until_end(s)), 1)

    # ---- nodes die

    def revive(self, node):
        node.start()
        node.wait_serving()

    def test_it_fires_though_its_node_is_gone(self):
        victim = self.cluster.followers()[0]
        node = self.cluster.nodes.index(victim)
        s = self.reader(self.cluster.nodes.index(self.cluster.leader()))
        began = time.monotonic()
        self.client(node).publish("$delayed/2/%s/a" % self.base, "x", 1)
        victim.kill()
        self.assertEqual(s.message().payload, b"x")
        self.assertGreaterEqual(time.monotonic() - began, 2)
        self.assertEqual(self.rows(self.cluster.nodes.index(
            self.cluster.leader())), [])
        self.revive(victim)

    def test_it_comes_again_as_often_as_it_says_though_a_node_dies(self):
        victim = self.cluster.leader()
        node = self.cluster.nodes.index(victim)
        other = (node + 1) % 3
        s = self.reader(other, clean=False)
        began = time.monotonic()
        self.client(node).publish(
            "$delayed/1;every=1;times=4/%s/a" % self.base, "x", 1)
        for i in range(1, 5):
            self.assertEqual(s.message().payload, b"x")
            self.assertGreaterEqual(time.monotonic() - began, i)
            if i == 1:
                victim.kill()
        self.assertEqual(self.rows(other), [])
        self.client(other).publish(self.base + "/end", "", 1)
        self.assertEqual(self.until_end(s), [])
        self.revive(victim)

    # ---- what is there

    def test_it_is_acknowledged_as_taken(self):
        p = self.client(0, version=5)
        topic = "$delayed/600/%s/a" % self.base
        self.assertEqual(p.publish(topic, "x", 1).reason, 0)
        status, _ = self.cluster.nodes[0].api(
            "/api/v5/publish", "POST", {"topic": topic, "payload": "x"})
        self.assertEqual(status, 200)
        self.assertEqual(len(self.rows()), 2)

    def test_it_may_wait_for_more_than_fifty_days(self):
        p = self.client(0, version=5)
        far = int(time.time()) + 20 * YEAR
        for delay in (42949669, far):
            answer = p.publish("$delayed/%d/%s/a" % (delay, self.base), "x", 1)
            self.assertEqual(answer.reason, 0)
        near, later = self.rows(query="&sort=due")
        self.assertEqual(near["delayed_interval"], 42949669)
        self.assertEqual(unix_ms(later["expected_at"]), far * 1000)

    def test_milliseconds_count(self):
        self.client(0).publish("$delayed/600250ms/%s/a" % self.base, "x", 1)
        row = self.rows()[0]
        waits = unix_ms(row["expected_at"]) - unix_ms(row["publish_at"])
        self.assertIn(waits, (600311, 600312))  # 100 ppm: never early

    def test_every_node_lists_shows_and_cancels_it(self):
        self.client(0).publish("$delayed/600/%s/a" % self.base, b"\0\xff", 1)
        for node in range(3):
            row = self.rows(node)[0]
            status, shown = self.cluster.nodes[node].api(self.row_path(row))
            self.assertEqual(status, 200)
            self.assertEqual(base64.b64decode(shown["payload"]), b"\0\xff")
        path = self.row_path(row)
        self.assertEqual(self.cluster.nodes[1].api(path, "DELETE")[0], 204)
        for node in self.cluster.nodes:
            self.assertEqual(node.api(path)[0], 404)

    def test_wrong_pages_are_refused(self):
        for query in ("page=0", "limit=0", "page=x", "limit=-1", "sort=size",
                      "due_to=soon", "cursor=1-2", "cursor=1-2-3-4",
                      "topic=a%2F%23%2Fb"):
            status, _ = self.cluster.nodes[0].api(MESSAGES + "?" + query)
            self.assertEqual(status, 400, query)

    def test_the_list_is_a_time_line(self):
        p = self.client(0, name=self.base + "-p", username="ann")
        for delay in (900, 300, 600):
            p.publish("$delayed/%d/%s/%d" % (delay, self.base, delay), "x", 1)
        self.client(1).publish("$delayed/450/%s/450" % self.base, "x", 1)

        def waits(query):
            return [int(r["topic"].split("/")[1]) for r in self.rows(2, query)]
        self.assertEqual(waits(""), [900, 300, 600, 450])
        self.assertEqual(waits("&sort=due"), [300, 450, 600, 900])
        self.assertEqual(waits("&sort=due&limit=2&page=2"), [600, 900])
        self.assertEqual(waits("&due_from=%2B400&due_to=%2B700"), [450, 600])
        self.assertEqual(waits("&username=ann&due_to=%2B700"), [300, 600])
        self.assertEqual(waits("&clientid=%s-p" % self.base), [900, 300, 600])
        cursor = self.cluster.nodes[0].api(
            MESSAGES + "?sort=due&limit=3&topic=%s/%%2B"
            % self.base)[1]["meta"]["cursor"]
        self.assertEqual(waits("&sort=due&cursor=" + cursor), [900])
        row = self.rows(query="&sort=due")[0]
        status, _ = self.cluster.nodes[1].api(
            self.row_path(row), "PUT", {"delayed_remaining": 1000})
        self.assertEqual(status, 204)
        self.assertEqual(waits("&sort=due"), [450, 600, 900, 300])

    def test_all_of_a_topic_filter_are_cancelled_at_once(self):
        p = self.client(0)
        for name in ("a/1", "a/2", "b/1", "b/2"):
            p.publish("$delayed/600/%s/%s" % (self.base, name), "x", 1)
        node = self.cluster.nodes[1]
        path = "%s/%s%%2Fa%%2F%%2B" % (MESSAGES, self.base)
        self.assertEqual(node.api(path, "DELETE")[0], 204)
        self.assertEqual(node.api(path, "DELETE")[0], 404)
        self.assertEqual(len(self.rows()), 2)
        self.assertEqual(node.api(MESSAGES + "?topics=a", "DELETE")[0], 400)
        self.assertEqual(node.api(MESSAGES + "?topic=%s%%2F%%23" % self.base,
                                  "DELETE"), (200, {"cancelled": 2}))

    def test_avocetctl_lists_moves_and_cancels(self):
        env = dict(os.environ, AVOCET_ADMIN_PASSWORD=PASSWORD,
                   AVOCET_URL="http://127.0.0.1:%d" % self.cluster.nodes[1].http)

        def run(*words):
            program = os.path.join(os.path.dirname(AVOCETD), "avocetctl")
            return subprocess.run([program, "delayed", *words], env=env,
                                  capture_output=True, text=True, timeout=30)
        p = self.client(0, name=self.base + "-p")
        for i in range(3):
            p.publish("$delayed/600;id=%s-%d;every=60/%s/%d"
                      % (self.base, i, self.base, i), "x", 1)
        topic = self.base + "/#"
        lines = run("list", "--topic", topic).stdout.splitlines()
        self.assertEqual(len(lines), 4)
        self.assertIn(self.base + "-0", lines[1])
        id = lines[1].split()[0]
        self.assertEqual(run("move", id, "+2h").stdout, "done\n")
        self.assertIn(id, run("list", "--from", "+1h", "--to", "+3h").stdout)
        self.assertRegex(run("show", id).stdout, r"payload +x\n")
        self.assertEqual(run("cancel", id).stdout, "done\n")
        self.assertEqual(run("cancel", id).returncode, 1)
        self.assertEqual(run("cancel", "--topic", topic).stdout,
                         "cancelled: 2\n")
        self.assertEqual(run("cancel").returncode, 2)
        self.assertEqual(run("move", id, "soon").returncode, 2)


class NodeTest(Case):
    """One node with rights, little room, and a mount point."""
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.acl = os.path.join(cls.cluster.dir, "acl")
        cls.mounted = free_ports(1)[0]
        cls.allow("readwrite")
        cls.cluster.options += [
            "acl_file " + cls.acl, "max_delayed_messages 3",
            "delayed_expiry publish", "listener %d 127.0.0.1" % cls.mounted,
            "mount_point site/1/"]
        cls.cluster.nodes[0].write_config(cls.cluster.nodes)
        cls.cluster.__enter__()

    @classmethod
    def allow(cls, ann):
        """Ann has this right to everything below t…/ann."""
        with open(cls.acl, "w") as f:
            f.write("topic readwrite #\nuser bob\ntopic readwrite #\n"
                    "user ann\ntopic %s +/ann\n" % ann)

    def reload(self, ann):
        self.allow(ann)
        before = self.said(0, "configuration reloaded")
        self.cluster.nodes[0].process.send_signal(signal.SIGHUP)
        wait_until(lambda: self.said(0, "configuration reloaded") > before, 20,
                   "a reload")

    def test_a_full_store_says_so_and_holds_what_it_may(self):
        new, old = self.client(version=5), self.client(version=4)
        topic = "$delayed/600%s/" + self.base + "/a"
        answers = [new.publish(topic % ";id=%s%d" % (self.base, i), "x", 1)
                   for i in range(4)]
        self.assertEqual([a.reason for a in answers], [0, 0, 0, QUOTA])
        with self.assertRaises(mqtt.Closed): # it has no code for it
            old.publish(topic % "", "x", 1)
        # One that takes another's place needs none.
        self.assertEqual(new.publish(topic % ";id=%s1" % self.base, "y",
                                     1).reason, 0)
        self.assertEqual(len(self.rows()), 3)
        self.cluster.nodes[0].api(MESSAGES, "DELETE")
        self.assertEqual(self.rows(), [])

    def test_the_right_is_that_of_the_topic_it_goes_to(self):
        ann = self.client(version=5, username="ann")
        answer = ann.publish("$delayed/0/%s/ann" % self.base, "x", 1)
        self.assertLess(answer.reason, 0x80)
        for form in ("0", "600", "0;id=" + self.base):
            answer = ann.publish("$delayed/%s/%s/bob" % (form, self.base), "",
                                 1)
            self.assertEqual(answer.reason, DENIED)

    def test_who_lost_the_right_meanwhile_publishes_nothing(self):
        s = self.reader(username="bob")
        self.client(username="ann").publish(
            "$delayed/1;every=1;times=2/%s/ann" % self.base, "x", 1)
        self.reload("read")
        self.client(username="bob").publish("$delayed/2/%s/end" % self.base, "",
                                            1)
        self.assertEqual(self.until_end(s), [])
        self.reload("readwrite")

    def test_a_name_is_its_user_s(self):
        topic = "$delayed/600;id=%s/%s/ann" % (self.base, self.base)
        self.client(username="ann").publish(topic, "x", 1)
        bob = self.client(version=5, username="bob")
        self.assertEqual(bob.publish(topic, "", 1).reason, NAME_INVALID)
        self.assertEqual([r["from_username"] for r in self.rows()], ["ann"])
        self.client(username="ann").publish(topic, "", 1)
        self.assertEqual(self.rows(), [])

    def test_its_expiry_counts_from_publishing_if_wanted(self):
        s = self.reader()
        p = self.client(version=5)
        p.publish("$delayed/2/%s/a" % self.base, "x", 1, properties=expiry(1))
        p.publish("$delayed/2/%s/end" % self.base, "", 1)
        self.assertEqual(self.until_end(s), [])

    def test_a_mount_point_stands_before_the_topic_it_goes_to(self):
        s = self.client()
        s.subscribe("site/1/%s/#" % self.base, 1)
        mounted = self.client(port=self.mounted)
        mounted.publish("$delayed/1;id=%s/%s/a" % (self.base, self.base), "x",
                        1)
        self.assertEqual(s.message().topic, "site/1/%s/a" % self.base)


class ClockTest(Case):
    """Each node's wall clock can be set; the time of the cluster stays."""
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        shim = os.environ.get("WRONG_CLOCK", os.path.join(
            os.path.dirname(AVOCETD), "../tests/libwrong_clock.so"))
        for i, node in enumerate(cls.cluster.nodes):
            clock = os.path.join(node.dir, "clock")
            node.env = {"LD_PRELOAD": os.path.abspath(shim),
                        "WRONG_CLOCK": clock}
            cls.set_clock(i, -10 * YEAR if i == 0 else 0)
        cls.cluster.__enter__()

    @classmethod
    def set_clock(cls, node, seconds):
        path = cls.cluster.nodes[node].env["WRONG_CLOCK"]
        mode = "r+b" if os.path.exists(path) else "wb"
        with open(path, mode) as f:
            f.write(struct.pack("=q", seconds * 1000))

    def lead(self, node):
        leader = self.cluster.leader()
        if leader is not self.cluster.nodes[node]:
            leader.api("/api/v5/cluster/transfer", "POST", {"id": node + 1})
            wait_until(self.cluster.nodes[node].is_leader, 20, "a new leader")

    def check(self, node, change=None):
        """One relative and one absolute delay of 1.5 s and more."""
        s = self.reader((node + 1) % 3)
        p = self.client(node)
        began, due = time.monotonic(), int(time.time()) + 2
        p.publish("$delayed/1500ms/%s/a" % self.base, "x", 1)
        p.publish("$delayed/%d/%s/b" % (due, self.base), "x", 1)
        if change is not None:
            change()
        got = {}
        for _ in range(2):
            m = s.message(30)
            self.assertIsNotNone(m, got)
            got[m.topic[-1]] = time.monotonic()
        self.assertGreaterEqual(got["a"] - began, 1.5)
        self.assertGreater(time.time(), due - 0.1)

    def complaints(self, node):
        return self.said(node, "the clocks disagree")

    def set_right(self, node):
        """And waits until the node has seen it."""
        self.set_clock(node, 0)
        wait_until(lambda: self.said(node, "clock agrees") ==
                   self.complaints(node), 20, "a clock that agrees again")

    def test_a_clock_that_is_ten_years_behind_at_the_start(self):
        wait_until(lambda: self.complaints(0) == 1, 10, "a word in the log")
        self.check(0)
        self.assertEqual(self.complaints(1) + self.complaints(2), 0)
        self.set_right(0)

    def test_a_clock_that_jumps_while_the_node_leads(self):
        self.set_right(0)
        self.lead(0)
        for jump in (HOUR, -HOUR, 10 * YEAR, -10 * YEAR):
            before = self.complaints(0)
            with self.subTest(jump):
                self.check(0, lambda: self.set_clock(0, jump))
                self.assertEqual(self.complaints(0), before + 1)
            self.set_right(0)

    def test_a_clock_that_is_wrong_when_all_start_again(self):
        self.set_right(0)
        s = self.reader(1, clean=False, name="again")
        s.disconnect()
        began = time.monotonic()
        self.client(1).publish("$delayed/6/%s/a" % self.base, "x", 1)
        for node in self.cluster.nodes:
            node.kill()
        self.set_clock(0, 10 * YEAR)
        self.cluster.start()
        s = self.client(1, clean=False, name="again")
        self.assertEqual(s.message().payload, b"x")
        self.assertGreaterEqual(time.monotonic() - began, 6)
        self.set_right(0)

    def test_a_clock_that_is_wrong_when_its_node_starts_again(self):
        node = self.cluster.nodes[0]
        self.set_right(0)
        for off in (HOUR, -HOUR):
            before = self.complaints(0)

            def start_again():
                node.kill()
                self.set_clock(0, off)
                node.start()
            with self.subTest(off):
                self.check(1, start_again)
                wait_until(lambda: self.complaints(0) == before + 1, 20,
                           "a word in the log")
            node.wait_serving()
            self.set_right(0)

    def test_clocks_five_seconds_apart(self):
        self.set_clock(1, 5)
        self.set_clock(2, -5)
        for node in range(3):
            topic = "%s/%d" % (self.base, node)
            self.client(node).publish("$delayed/600/" + topic, "x", 1)
        for row in self.rows(1):
            waits = unix_ms(row["expected_at"]) - unix_ms(row["publish_at"])
            self.assertIn(waits, (600060, 600061))  # 100 ppm: never early
        self.check(1)
        self.set_right(1)
        self.set_right(2)


if __name__ == "__main__":
    unittest.main()
