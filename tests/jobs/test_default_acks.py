"""The default ack time-out and the default life of deduplication keys, on the test clock."""
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster, wait_until
from testlib.clock import MINUTE, PATIENCE_S, Clock
from testlib.step_case import RETRY_LATER, pairs, step, user_properties
from testlib.stored_state import call, group_path

QUEUE = "$queue/jobs"
QUIET_S = 0.5


class ClockCase(unittest.TestCase):
    def start(self, *options, nodes=1):
        self.cluster = Cluster(nodes, options=list(options))
        self.clock = Clock(self.cluster)
        self.enterContext(self.cluster)
        self.node = self.cluster.nodes[0]

    def connect(self, name="", version=5, node=0, **options):
        client = mqtt.Client(self.cluster.nodes[node].mqtt, name, version=version, keepalive=0,
                             timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client


class AckTimeoutTest(ClockCase):
    def member(self, name="", queue=QUEUE, properties=b"", **options):
        client = self.connect(name, **options)
        client.subscribe(queue, 1, properties=properties)
        return client

    def publish(self, payload):
        call(self.node, "POST", "publish", {"topic": "jobs", "payload": payload, "qos": 1})

    def wait_for(self, **expected):
        wait_until(lambda: expected.items() <= call(self.node, "GET", group_path(QUEUE)).items(),
                   PATIENCE_S, f"the queue has {expected}")

    def test_a_failed_job_returns(self):
        """As Dapr: MQTT 3.1.1, no PUBACK after a failure, and later jobs succeed."""
        self.start(f"shared_group {QUEUE} max_deliveries=2", nodes=3)
        self.wait_for(durable=True)
        dapr = self.member(version=4, node=1)
        self.publish("fails")
        self.assertEqual(dapr.message(ack=False).payload, b"fails")
        for _ in range(3):  # more often than max_deliveries allows
            self.publish("good")
            self.assertEqual(dapr.message().payload, b"good")
            self.wait_for(unfinished=1)
            self.clock.advance(29 * MINUTE)
            self.assertIsNone(dapr.message(QUIET_S))
            self.clock.advance(MINUTE)
            job = dapr.message(ack=False)
            self.assertEqual(job.payload, b"fails")
        dapr.ack(mqtt.PUBACK, job.id)
        self.wait_for(unfinished=0, dead_letters_stored=0)

    def outlast_the_time_out(self, **options):
        """One MQTT 5.0 consumer holds a job of an undeclared queue for an hour."""
        self.start()
        member = self.member("slow", **options)
        self.publish("long")
        job = member.message(ack=False)
        for _ in range(2):
            self.clock.advance(31 * MINUTE)
            self.wait_for(depth=1, inflight=0, dead_letters_stored=0)
            self.assertIsNone(member.message(QUIET_S))
        return member, job

    def test_another_consumer_gets_the_job_of_an_mqtt_5_connection(self):
        member, _ = self.outlast_the_time_out()
        self.publish("next")
        self.assertEqual(member.message().payload, b"next")
        wait_until(lambda: any("waits for another connection" in row["message"]
                               for row in call(self.node, "GET", "alarms")["data"]),
                   PATIENCE_S, "the alarm")
        job = self.member(properties=pairs(job_properties="true")).message()
        self.assertEqual((job.payload, user_properties(job)["job-attempt"]), (b"long", "1"))
        self.wait_for(unfinished=0)

    def test_a_long_job_of_a_persistent_session_is_finished_late(self):
        member, job = self.outlast_the_time_out(clean=False, expiry=86400)
        member.ack(mqtt.PUBACK, job.id)
        self.wait_for(unfinished=0)
        self.publish("next")
        self.assertEqual(member.message().payload, b"next")

    def test_a_long_job_at_a_receive_maximum_of_one_is_finished_late(self):
        self.start()
        member = self.member(receive_max=1)
        self.publish("long")
        self.publish("next")
        job = member.message(ack=False)
        for _ in range(3):
            self.clock.advance(31 * MINUTE)
        member.ack(mqtt.PUBACK, job.id)
        self.assertEqual(member.message().payload, b"next")
        self.wait_for(unfinished=0)
        self.assertIsNone(member.message(QUIET_S))

    def test_the_job_returns_after_a_reconnect(self):
        member, _ = self.outlast_the_time_out(clean=False, expiry=86400)
        member.close()
        self.assertEqual(self.connect("slow", clean=False, expiry=86400).message().payload, b"long")

    def test_a_policy_can_spare_the_jobs(self):
        policies = ["ack_timeout_s=0", "ack_timeout_s=2h", "ordered=true", "strategy=sticky",
                    "max_inflight=5", "max_deliveries=1", "prefetch=1"]
        queues = [f"$share/g{number}/jobs" for number in range(len(policies))]
        self.start(*(f"shared_group {queue} {words}" for queue, words in zip(queues, policies)))

        def timeouts():
            return [self.node.api("/api/v5/" + group_path(queue))[1].get("policy", {}).get(
                "ack_timeout_s") for queue in queues]
        wait_until(lambda: timeouts() == [0, 7200, 0, 0, 0, 0, 1800], PATIENCE_S, "the policies")
        members = [self.member(queue=queue, version=4) for queue in queues]
        self.publish("long")
        for member in members:
            member.message(ack=False)
        self.clock.advance(31 * MINUTE)
        self.assertEqual(members.pop().message().payload, b"long")
        self.assertEqual([member.message(0.1) for member in members], [None] * len(members))
        self.assertEqual({call(self.node, "GET", group_path(q))["inflight"] for q in queues[:-1]},
                         {1})


class DeduplicationTest(ClockCase):
    def is_duplicate(self, key):
        answer = step(self.connect(), "results", dedup_id=key)
        self.assertLess(answer.reason, 0x80)
        return b"duplicate" in answer.body

    def test_a_key_outlasts_the_default_retries_and_a_restart(self):
        self.start()
        self.assertFalse(self.is_duplicate("key"))
        self.clock.advance(128)
        self.assertTrue(self.is_duplicate("key"))
        self.node.kill()
        self.node.start()
        self.clock.advance(7 * MINUTE)
        self.assertTrue(self.is_duplicate("key"))
        self.clock.advance(MINUTE)
        self.assertFalse(self.is_duplicate("key"))

    def test_old_keys_give_way(self):
        self.start("max_dedup_keys 2")
        self.assertEqual([self.is_duplicate(key) for key in "ab"], [False, False])
        self.clock.advance(100)
        self.assertEqual(step(self.connect(), "results", dedup_id="c").reason, RETRY_LATER)
        self.clock.advance(25)
        self.assertEqual([self.is_duplicate(key) for key in "acd"], [True, False, False])
        self.assertEqual(step(self.connect(), "results", dedup_id="a").reason, RETRY_LATER)


if __name__ == "__main__":
    unittest.main()
