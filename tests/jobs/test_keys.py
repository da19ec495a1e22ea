"""Blocked keys hold up no others, and keys take turns. Three nodes at default settings."""
import struct
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from consumers import Consumer, publish_all
from ctl import ctl
from harness import Cluster, wait_until
from testlib.backlog_case import BacklogCase, RejectingConsumer, numbered, publish_keyed
from testlib.job_workers import Worker, all_runs

ORDERED = {"strategy": "hash_topic", "ordered": True}


def keyed(prefix, payloads, keys):
    return [(f"{prefix}/{n % keys}", payload) for n, payload in enumerate(payloads)]


def reject(client, job):
    client.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", job.id, 0x80)))


class KeyCase(BacklogCase):
    def publish(self, prefix, payloads, keys):
        publish_keyed(self.nodes[0].mqtt, keyed(prefix, payloads, keys))

    def expect_order(self, payloads, count, keys):
        numbers = [int(payload.split()[1]) for payload in payloads]
        self.assertEqual(sorted(numbers, key=lambda n: n % keys),
                         sorted(range(count), key=lambda n: n % keys))


class KeyTest(KeyCase):
    has_large_backlogs = True

    def fail_keys(self, name, keys):
        """20 MB of jobs wait behind the first job of each key."""
        group = f"$queue/{name}/#"
        self.set_policy(group, on_reject="retry", retry_min_s=600, prefetch=1, **ORDERED)
        self.publish(name, numbered(b"bad", 1000, 20000), keys)
        self.publish(name + "/good", numbered(b"good", 100), 100)
        consumer = RejectingConsumer(self.crowd, self.nodes[1].mqtt, group)
        self.crowd.wait(100, 120)
        wait_until(lambda: self.call(group, "/keys")["blocked"] == keys, 30, "all keys fail")
        self.wait_for(group, depth=1000, inflight=0)
        consumer.leave()
        self.wait_for(group, member_count=0)
        return group

    def recover(self, group, keys):
        self.set_policy(group, **ORDERED)
        consumer = self.crowd.join_group(self.nodes[2].mqtt, "", group)
        self.assertEqual(self.call(group, "/retry", "POST")["retried"], keys)
        self.crowd.wait(1100)
        self.expect_order(consumer.got, 1000, keys)

    def test_eight_failing_keys(self):
        group = self.fail_keys("eight", 8)
        rows = self.call(group, "/keys")["data"]
        self.assertCountEqual(
            [(row["key"], row["depth"], row["blocked"]) for row in rows],
            [(f"eight/{n}", 125, "retry") for n in range(8)])
        self.assertRegex(ctl(self.nodes[0], "groups", "keys", group).stdout,
                         r"eight/3 +125 .* retry")
        self.call("$queue/absent", "/keys", status=404)
        self.recover(group, 8)

    @tier.deep_only
    def test_500_failing_keys_through_a_restart(self):
        group = self.fail_keys("many", 500)
        self.restart_all()
        self.recover(group, 500)

    @tier.deep_only
    def test_only_the_keys_of_a_hung_member_wait(self):
        group = "$queue/hung/#"
        self.set_policy(group, **ORDERED)
        members = [self.crowd.join_group(node.mqtt, f"m{n}", group)
                   for n, node in enumerate(self.nodes)]
        self.publish("hung", numbered(b"first", 300), 300)
        self.crowd.wait(300)
        keys = [len(member.got) for member in members]
        members[0].delay = None
        self.publish("hung", numbered(b"job", 3000, 30000), 300)
        wait_until(lambda: [len(m.got) for m in members[1:]] == [11 * n for n in keys[1:]], 60,
                   "the other members have all their jobs")
        wait_until(lambda: self.call(group, "/keys")["blocked"] == keys[0], 10, "its keys")
        wait_until(lambda: {(row["blocked"], row["clientid"])
                            for row in self.call(group, "/keys")["data"]} == {("member", "m0")},
                   10, "the other members' last acknowledgements")

    def test_failing_keys_back_off_by_default(self):
        for prefix, name in (("$queue", "spin"), ("$share/g", "loop")):
            with self.subTest(prefix):
                group = f"{prefix}/{name}/#"
                self.set_policy(group, ordered=True, on_reject="retry", prefetch=1)
                self.publish(name, numbered(b"bad", 20), 20)
                self.publish(name + "/good", numbered(b"good", 10), 10)
                consumer = RejectingConsumer(self.crowd, self.nodes[1].mqtt, group)
                wait_until(lambda: len(consumer.got) == 10, 10, "the healthy keys are served")
                consumer.leave()

    def test_a_declaration_warns_if_jobs_can_pass_a_failing_one(self):
        def warns(scope, words):
            done = ctl(self.nodes[0], "groups", "set", scope, *words.split())
            return "set max_inflight_per_key=1" in done.stderr

        self.assertFalse(warns("$queue/warned", "ordered=true"))
        self.assertTrue(warns("$share/warned", "ordered=true strategy=hash_topic"))
        self.assertTrue(warns("$share/warned/t", "declared=true"))
        for remedy in ("max_inflight_per_key=1", "max_inflight_per_key=50", "prefetch=1"):
            self.assertFalse(warns("$share/warned/t", remedy))

    def test_a_large_group_keeps_each_key_with_one_member(self):
        for prefix, name, size in (("$queue", "large", 40), ("$share/g", "larger", 260)):
            group = f"{prefix}/{name}/#"
            self.set_policy(group, strategy="hash_topic", durable=prefix == "$queue")
            members = [self.crowd.join_group(self.nodes[0].mqtt, f"{name}{n}", group)
                       for n in range(size)]
            self.publish(name, numbered(b"job", 1000), 500)
            wait_until(lambda: sum(len(m.got) for m in members) == 1000, 60, "all jobs")
            keys = [{int(job.split()[1]) % 500 for job in m.got} for m in members]
            self.assertEqual(sum(map(len, keys)), 500)
            self.assertGreater(sum(map(bool, keys)), size / 2)

    def test_avocetctl_lists_every_blocked_key(self):
        group = "$queue/listed/#"
        self.set_policy(group, ordered=True, on_reject="retry", retry_min_s=600)
        self.publish("listed", numbered(b"bad", 30), 30)
        RejectingConsumer(self.crowd, self.nodes[1].mqtt, group)
        self.wait_for(group, retrying=30)
        listing = ctl(self.nodes[0], "groups", "keys", group)
        self.assertEqual((listing.stdout.count(" retry "), listing.stderr), (30, ""))
        listing = ctl(self.nodes[0], "groups", "keys", group, "--limit", "5")
        self.assertIn("5 of 30 keys shown; 30 are blocked", listing.stdout)
        for limit, status in ((0, 400), (1000, 200), (1001, 400)):
            self.call(group, f"/keys?limit={limit}", status=status)

    def test_a_key_is_listed_while_a_member_holds_all_its_jobs(self):
        group = "$queue/held/#"
        self.set_policy(group, ordered=True)
        hung = mqtt.Client(self.nodes[0].mqtt, "holder")
        self.addCleanup(hung.close)
        hung.subscribe(group, 1)
        self.publish("held", numbered(b"job", 2), 2)
        self.wait_for(group, inflight=2)
        self.assertCountEqual([(row["key"], row["depth"], row["inflight"], row["clientid"])
                               for row in self.call(group, "/keys")["data"]],
                              [(f"held/{n}", 0, 1, "holder") for n in range(2)])

    def test_a_probe_does_not_single_out_the_oldest_key_of_a_fair_group(self):
        group = "$queue/probe/#"
        self.set_policy(group, ordered=True, fair=True, prefetch=1, ack_timeout_s=1)
        self.publish("probe/oldest", numbered(b"large", 10), 1)  # its hash gives it a late turn
        self.publish("probe", numbered(b"small", 50), 50)
        hung = mqtt.Client(self.nodes[0].mqtt, version=5)
        self.addCleanup(hung.close)
        hung.subscribe(group, 1)
        self.assertEqual([hung.message(ack=False).payload[:5] for _ in range(2)], [b"small"] * 2)

    def test_keys_move_to_workers_that_join(self):
        group = "$queue/join/#"
        self.set_policy(group, **ORDERED)
        self.publish("join", numbered(b"job", 800), 16)
        workers = []
        for n in range(4):
            workers.append(Worker(self.nodes[n % 3].mqtt, f"w{n}", group, 0.02))
            self.addCleanup(workers[-1].stop)
        before = len(all_runs(workers))
        wait_until(lambda: all(worker.runs for worker in workers), 10, "all have work")
        self.assertLess(len(all_runs(workers)) - before, 100)

    def test_a_fair_group_serves_a_new_customer_at_once(self):
        self.set_policy("$queue/fair", fair=True, key="customer", prefetch=1)
        publish_all(self.nodes[0].mqtt, "", "fair", numbered(b"large", 500))
        client = mqtt.Client(self.nodes[0].mqtt, version=5)
        client.publish("fair", b"small", 1,
                       properties=b"\x26" + mqtt.text("customer") + mqtt.text("small"))
        client.subscribe("$queue/fair", 1)
        self.assertIn(b"small", [client.message().payload for _ in range(2)])

    @tier.deep_only
    def test_an_extended_job_stays_when_the_next_one_times_out(self):
        group = "$queue/extended"
        self.set_policy(group, ack_timeout_s=2, job_properties=True, **ORDERED)
        holder = mqtt.Client(self.nodes[0].mqtt, version=5)
        holder.subscribe(group, 1)
        publish_all(self.nodes[0].mqtt, "", "extended", numbered(b"job", 2))
        job, _ = holder.message(ack=False), holder.message(ack=False)
        job_id = job.properties.split(b"job-id")[1]
        other = self.crowd.join_group(self.nodes[1].mqtt, "", group)
        for _ in range(15):
            holder.publish("$job/extend", job_id[2:2 + job_id[1]])
            time.sleep(0.2)
        self.wait_depth(group, 1)
        self.assertEqual((self.call(group)["inflight"], other.got), (1, []))

    @tier.deep_only
    def test_a_late_puback_completes_a_job_on_disk(self):
        for name, clean in (("late-clean", True), ("late-persistent", False)):
            group = "$queue/" + name
            self.set_policy(group, ack_timeout_s=2, on_reject="retry", retry_min_s=600)
            client = mqtt.Client(self.nodes[1].mqtt, name, clean, 5, expiry=0 if clean else 60)
            client.subscribe(group, 1)
            publish_all(self.nodes[0].mqtt, "", name, [b"late"])
            late = client.message(ack=False)
            self.wait_depth(group, 1)
            for payload in numbered(b"bad", 200, 100000):
                publish_all(self.nodes[0].mqtt, "", name, [payload])
                reject(client, client.message(ack=False))
            self.wait_depth(group, 201)
            client.ack(mqtt.PUBACK, late.id)
            self.wait_depth(group, 200)

    def test_dead_letters_follow_a_chain_until_it_closes(self):
        consumers = []
        for topic, following in (("mail", "retry"), ("retry", "failed"), ("failed", "mail")):
            self.set_policy("$queue/" + topic, dead_letter=following, keep_dead_letters=False,
                            on_reject="dead_letter")
            consumers.append(RejectingConsumer(self.crowd, self.nodes[1].mqtt, "$queue/" + topic))
        publish_all(self.nodes[0].mqtt, "", "mail", numbered(b"bad", 10))
        wait_until(lambda: self.call("$queue/failed")["dead_letters_stored"] == 10, 10,
                   "the last group keeps them")
        self.assertEqual([len(consumer.rejected) for consumer in consumers], [10] * 3)
        self.assertEqual(self.call("$queue/retry")["dead_letters_stored"], 0)


class PermissionTest(KeyCase):
    @classmethod
    def setUpClass(cls):
        acl = cls.enterClassContext(tempfile.NamedTemporaryFile("w"))
        acl.write("topic write #\npattern read %c/#\npattern read reader/%c\n")
        acl.flush()
        cls.cluster = cls.enterClassContext(Cluster(1, options=["acl_file " + acl.name]))
        cls.nodes = cls.cluster.nodes

    def test_jobs_go_to_the_member_that_may_read_them(self):
        group = "$queue/reader/#"
        self.set_policy(group, **ORDERED)
        reader, stranger = (Consumer(self.crowd, self.nodes[0].mqtt, name, group)
                            for name in ("reader", "stranger"))
        self.publish("reader", numbered(b"job", 200), 20)
        self.crowd.wait(200)
        self.expect_order(reader.got, 200, 20)
        self.assertEqual((stranger.got, self.call(group)["dead_letters"]), ([], 0))


@tier.deep_only
class SmallMemoryTest(KeyCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, options=["max_queue_memory 1MiB"]))
        cls.nodes = cls.cluster.nodes

    def has_alarm(self):
        alarms = self.nodes[0].api("/api/v5/alarms")[1]["data"]
        return "blocked_keys_high" in [alarm["name"] for alarm in alarms]

    def test_more_keys_than_lanes_raise_an_alarm(self):
        group = "$queue/small/#"
        self.set_policy(group, on_reject="retry", retry_min_s=600, **ORDERED)
        RejectingConsumer(self.crowd, self.nodes[0].mqtt, group)
        self.publish("small", numbered(b"bad", 3000, 1000), 3000)
        self.publish("small/good", numbered(b"good", 100), 100)
        self.crowd.wait(85)  # one bucket in 25 has a lane
        wait_until(self.has_alarm, 30, "the alarm")
        self.call(group, "/drain", "POST", {}, status=204)
        wait_until(lambda: not self.has_alarm(), 30, "the end of the alarm")


if __name__ == "__main__":
    unittest.main()
