"""Only a consumer's own failure uses an attempt, a consumer can stop gracefully, and a refusal
does not outlast its cause. Three nodes at default settings."""
import threading
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from consumers import publish_all
from harness import Cluster, wait_until

RULES = "/api/v5/authorization/sources/built_in_database/rules"
UNMATCHED = "/api/v5/mqtt/delayed/unmatched"
SESSIONS = {"clean": {"version": 4}, "persistent": {"version": 4, "clean": False}}


def jobs(count):
    return [b"job %d" % n for n in range(count)]


def group_path(subscription):
    return "/api/v5/shared_groups/" + urllib.parse.quote(subscription, safe="")


def user_property(name, value):
    return b"\x26" + mqtt.text(name) + mqtt.text(value)


def user_properties(packet):
    """Of a PUBLISH that has no other properties."""
    pairs, rest = [], packet.properties
    while rest:
        assert rest[0] == 0x26, rest
        pair, rest = [], rest[1:]
        for _ in range(2):
            end = 2 + int.from_bytes(rest[:2], "big")
            pair.append(rest[2:end].decode())
            rest = rest[end:]
        pairs.append(tuple(pair))
    return pairs


class GroupCase(unittest.TestCase):
    options = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, options=cls.options))
        cls.nodes = cls.cluster.nodes

    def api(self, path, method="GET", body=None):
        status, answer = self.cluster.leader().api(path, method, body)
        self.assertIn(status, (200, 204), answer)
        return answer

    def declare(self, subscription, **policy):
        """Some policies are refused until the new cluster has reached feature level 3."""
        policy.update(declared=True, job_properties=True)
        wait_until(lambda: self.cluster.leader().api(group_path(subscription), "PUT", policy)[0]
                   == 200, 10, "the policy is accepted")

    def letters(self, subscription):
        return self.api(group_path(subscription) + "/dead_letters?limit=1000")["data"]

    def is_finished(self, subscription):
        group = self.api(group_path(subscription))
        return group["depth"] == 0 and group["inflight"] == 0

    def join(self, node, name, subscription, **options):
        client = mqtt.Client(self.nodes[node].mqtt, name, **options)
        self.addCleanup(client.close)
        self.assertEqual(client.subscribe(subscription, 1), [1])
        return client

    def receive(self, client, count, ack=True):
        messages = [client.message(10, ack) for _ in range(count)]
        self.assertNotIn(None, messages)
        return messages


class AttemptTest(GroupCase):
    def crash_on_poison(self, node, name, group, options, done, stopping):
        """A serial worker whose process dies in the poison job, and is started again."""
        while not stopping.is_set():
            client = mqtt.Client(self.nodes[node].mqtt, name, **options)
            client.subscribe(group, 1)
            while not stopping.is_set():
                job = client.message(0.1, ack=False)
                if job is not None and job.payload == b"poison":
                    done.append(job.payload)
                    break
                if job is not None:
                    done.append(job.payload)
                    client.ack(mqtt.PUBACK, job.id)
            client.close()

    def test_a_job_that_crashes_its_worker_is_the_only_dead_letter(self):
        for session, options in SESSIONS.items():
            with self.subTest(session):
                topic = "crash/" + session
                group = "$queue/" + topic
                self.declare(group, max_deliveries=3)
                publish_all(self.nodes[2].mqtt, "", topic, jobs(100)[:50] + [b"poison"]
                            + jobs(100)[50:])
                done, stopping = [], threading.Event()
                worker = threading.Thread(target=self.crash_on_poison,
                                          args=(0, topic, group, options, done, stopping))
                worker.start()
                try:
                    wait_until(lambda: self.is_finished(group), 60, "every job is finished")
                finally:
                    stopping.set()
                    worker.join()
                self.assertEqual(set(done), set(jobs(100)) | {b"poison"})
                self.assertEqual([(letter["reason"], letter["deliveries"])
                                  for letter in self.letters(group)], [("max_deliveries", 3)])
                self.assertEqual(done.count(b"poison"), 3)

    def test_a_member_of_an_ordered_group_keeps_its_key_after_unsubscribe(self):
        for session, options in SESSIONS.items():
            with self.subTest(session):
                topic = "ordered/" + session
                group = "$queue/" + topic
                self.declare(group, strategy="hash_topic", ordered=True, prefetch=1,
                             max_deliveries=1)
                leaver = self.join(0, topic + " leaver", group, **options)
                publish_all(self.nodes[2].mqtt, "", topic, jobs(5))
                first, = self.receive(leaver, 1, ack=False)
                other = self.join(1, topic + " other", group, **options)
                leaver.unsubscribe(group)
                self.assertIsNone(other.message(1), "the key is still the leaver's")
                leaver.ack(mqtt.PUBACK, first.id)
                self.assertEqual([job.payload for job in [first] + self.receive(other, 4)],
                                 jobs(5))
                self.assertIsNone(leaver.message(0.2))
                self.assertEqual(self.letters(group), [])
                self.assertEqual(self.api(group_path(group))["member_count"], 1)

    def test_job_properties_replace_those_of_the_publisher(self):
        group = "$queue/properties"
        self.declare(group, on_reject="retry")
        worker = self.join(0, "properties", group, version=5)
        publisher = mqtt.Client(self.nodes[1].mqtt, version=5)
        self.addCleanup(publisher.close)
        publisher.publish("properties", "now", 1,
                          properties=user_property("job-due", "1") + user_property("own", "kept"))
        job, = self.receive(worker, 1, ack=False)
        job_id = dict(user_properties(job))["job-id"]
        self.assertEqual(user_properties(job),
                         [("own", "kept"), ("job-id", job_id), ("job-attempt", "1")])
        worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
        self.assertEqual(user_properties(self.receive(worker, 1)[0]),
                         [("own", "kept"), ("job-id", job_id), ("job-attempt", "2")])

        due = int(time.time()) + 2
        publisher.publish("$delayed/%d/properties" % due, "later", 1)
        delayed = dict(user_properties(self.receive(worker, 1)[0]))
        self.assertEqual(delayed["job-due"], str(due * 1000))
        self.assertNotEqual(delayed["job-id"], job_id)

    def test_a_replayed_job_keeps_its_due_time(self):
        self.declare("$queue/due/rejected")
        worker = self.join(0, "due", "$queue/due/rejected", version=5)
        due = int(time.time()) + 2
        for topic in ("rejected", "unmatched"):
            worker.publish("$delayed/%d/due/%s" % (due, topic), topic, 1)
        job, = self.receive(worker, 1, ack=False)
        worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
        lists = group_path("$queue/due/rejected") + "/dead_letters", UNMATCHED
        wait_until(lambda: all(self.api(path)["data"] for path in lists), 20, "both dead letters")

        self.declare("$queue/due/unmatched")
        worker.subscribe("$queue/due/unmatched", 1)
        for path in lists:
            self.api(path + "/replay", "POST", {})
            job, = self.receive(worker, 1)
            self.assertEqual(dict(user_properties(job)).get("job-due"), str(due * 1000), path)


class QuorumProbeTest(GroupCase):
    options = ("refuse_without_quorum true",)

    def test_a_probe_counts_neither_as_traffic_nor_as_a_loss(self):
        node, *others = self.nodes
        idle = mqtt.Client(node.mqtt, version=5, timeout=30)
        self.addCleanup(idle.close)
        self.assertEqual(idle.publish("$job/extend", "", 1).reason, 0x10)
        for other in others:
            other.kill()
        wait_until(lambda: idle.publish("$job/extend", "", 1).reason == 0x97, 30, "a refusal")
        self.assertEqual(idle.publish("jobs", "refused", 1).reason, 0x97)
        names = "messages.received", "messages.dropped", "messages.dropped.no_quorum"

        def counts():
            rows = node.api("/api/v5/metrics")[1]
            return [sum(row.get(name, 0) for row in rows) for name in names]
        wait_until(lambda: counts() == [1, 1, 1], 30, "only the message is counted")

        def is_refused():
            try:
                return late.publish("$job/extend", "", 1).reason == 0x97
            except (mqtt.Closed, AssertionError):  # a DISCONNECT
                return False
        late = mqtt.Client(node.mqtt, version=5, timeout=30)
        self.addCleanup(late.close)
        self.assertTrue(is_refused())
        others[0].start()
        wait_until(lambda: not is_refused(), 30, "the refusals end with the outage")


class RestartTest(GroupCase):
    def test_restarts_and_failures_of_nodes_use_no_attempt(self):
        """The worker is so slow that it finishes no job before its node goes away."""
        group = "$queue/rolling"
        self.declare(group, max_deliveries=2)
        publish_all(self.nodes[0].mqtt, "", "rolling", jobs(30))
        for round_number, index in enumerate((0, 1, 2, 0)):
            node = self.nodes[index]
            worker = self.join(index, "slow", group, version=5)
            job, = self.receive(worker, 1, ack=False)
            self.assertEqual((job.payload, dict(user_properties(job))["job-attempt"]),
                             (b"job 0", "1"))
            if round_number < 3:
                self.assertEqual(node.terminate(), 0)
            else:
                node.kill()
            node.start()
            node.wait_serving()
        done = self.receive(self.join(1, "slow", group, version=5), 30)
        self.assertCountEqual([job.payload for job in done], jobs(30))
        self.assertEqual({dict(user_properties(job))["job-attempt"] for job in done}, {"1"})
        self.assertEqual(self.letters(group), [])


class RefusalTest(GroupCase):
    options = ("user_database true",)

    def test_jobs_arrive_once_a_wrong_rule_is_removed(self):
        group = "$queue/guarded/#"
        self.declare(group, max_deliveries=1)
        self.api(RULES + "/all", "POST",
                 {"rules": [{"permission": "allow", "action": "all", "topic": "#"}]})
        wrong = [{"permission": "deny", "action": "subscribe", "topic": "guarded/x"}]
        port = self.cluster.leader().mqtt
        index = self.nodes.index(self.cluster.leader())
        for session, options in SESSIONS.items():
            with self.subTest(session):
                worker = self.join(index, session, group, **options)
                self.api(RULES + "/clients", "POST", [{"clientid": session, "rules": wrong}])
                publish_all(port, "", "guarded/x", jobs(50))
                wait_until(lambda: self.api(group_path(group))["depth"] == 50, 10,
                           "the worker's node has refused all jobs")
                self.assertIsNone(worker.message(0.2))
                self.api(RULES + "/clients/" + session, "DELETE")
                self.assertEqual([job.payload for job in self.receive(worker, 50)], jobs(50))
                worker.unsubscribe(group)
                self.assertEqual(self.letters(group), [])


if __name__ == "__main__":
    unittest.main()
