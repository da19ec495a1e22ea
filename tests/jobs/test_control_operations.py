"""Operators pause groups, and retry, delete and replay jobs, over HTTP and with avocetctl."""
import re
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from testlib.control_case import ControlCase


def reject(client):
    job = client.message(ack=False)
    client.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
    return job


def job_id(job):
    return re.search(rb"job-id\0.(\d+)", job.properties, re.S)[1].decode()


class OperationTest(ControlCase):
    node_count = 3
    options = ("max_queue_head_messages 16",)  # longer backlogs are on disk

    def queued(self):
        return self.get(self.path + "/messages?payload=plain&limit=1000")["data"]

    def groups(self, verb, *words, **options):
        return ctl(self.node, "groups", verb, self.group, *words, **options)

    def test_a_paused_group_stores_jobs_and_accepts_acknowledgements(self):
        self.declare(prefetch=1)
        worker = self.member()
        self.publish(3)
        held = worker.message(ack=False)
        self.groups("pause")
        self.wait_for(depth=2, inflight=1)
        worker.ack(mqtt.PUBACK, held.id)
        self.wait_for(depth=2, unfinished=2)
        self.assertIsNone(worker.message(timeout=0.3))
        self.groups("resume")
        self.assertEqual([worker.message().payload for _ in range(2)], [b"1", b"2"])

    def test_back_offs_are_ended_for_one_job_and_for_all(self):
        self.declare(on_reject="retry", retry_min_s=600, job_properties=True)
        worker = self.member(version=5)
        self.publish(4)
        jobs = [reject(worker) for _ in range(4)]
        self.wait_for(retrying=4)
        rows = {row["payload"]: row for row in self.queued()}
        self.assertTrue(all(row["retry_at"] > row["publish_at"] for row in rows.values()))
        answer = self.call(200, "POST", f"{self.path}/messages/{rows['2']['msgid']}/retry")
        self.assertEqual(answer.body, {"retried": 1, "pending": False})
        self.assertEqual(worker.message().payload, b"2")
        self.assertEqual(self.groups("retry", job_id(jobs[0])).stdout, "retried: 1\n")
        self.assertEqual(worker.message().payload, b"0")
        self.assertEqual(self.groups("retry", "--all").stdout, "retried: 2\n")
        self.assertCountEqual([worker.message().payload for _ in range(2)], [b"1", b"3"])

    def test_retries_on_disk_are_listed_retried_and_deleted(self):
        self.declare(on_reject="retry", retry_min_s=600)
        worker = self.member(version=5)
        self.publish(60)
        for _ in range(60):
            reject(worker)
        self.wait_for(retrying=60)
        rows = {row["payload"]: row for row in self.queued()}
        self.assertTrue(all(row["retry_at"] for row in rows.values()))
        self.call(200, "DELETE", f"{self.path}/messages/{rows['20']['msgid']}")
        self.call(200, "POST", f"{self.path}/messages/{rows['21']['msgid']}/retry")
        self.assertEqual(worker.message().payload, b"21")
        self.assertEqual(self.call(200, "POST", self.path + "/retry").body["retried"], 58)
        self.assertCountEqual([int(worker.message().payload) for _ in range(58)],
                              set(range(60)) - {20, 21})

    def test_one_job_is_deleted_from_memory_or_disk(self):
        self.declare()
        self.publish(60)
        rows = self.queued()
        self.assertIsNone(rows[0]["retry_at"])
        self.assertEqual(self.groups("delete-message", rows[1]["msgid"]).stdout, "deleted: 1\n")
        on_disk = f"{self.path}/messages/{rows[50]['msgid']}"
        self.assertEqual(self.call(200, "DELETE", on_disk).body, {"deleted": 1, "pending": False})
        self.refused("does not wait", "DELETE", on_disk, status=404)
        worker = self.member()
        self.assertEqual([int(worker.message().payload) for _ in range(58)],
                         [i for i in range(60) if i not in (1, 50)])

    def test_a_refusal_names_its_cause(self):
        self.refused("not found", "POST", self.path + "/retry", status=404)
        self.refused("invalid group", "POST", "/shared_groups/%24share/retry")
        self.declare(job_properties=True)
        self.publish(1)
        job = f"{self.path}/messages/{self.queued()[0]['msgid']}"
        self.refused("not in a back-off", "POST", job + "/retry", status=409)
        for text in ("2A0000", "0x2A", "02A0000", "-1", "9" * 30):
            self.refused("invalid id", "DELETE", f"{self.path}/messages/{text}")
        self.refused("does not wait", "DELETE", f"{self.path}/messages/{2 ** 50}", status=404)
        self.refused("topic", "POST", self.path + "/retry?topic=a")
        self.assertIn("--all", self.groups("retry", code=2).stderr)
        worker = self.member(version=5)
        held = job_id(worker.message(ack=False))
        self.refused("consumer holds", "DELETE", f"{self.path}/messages/{held}", status=409)

    def test_avocetctl_says_what_a_replay_has_left(self):
        self.declare()
        worker = self.member(version=5)
        self.publish(5)
        for _ in range(5):
            reject(worker)
        self.wait_for(dead_letters_stored=5)
        self.declare(paused=True, max_messages=2)
        output = ctl(self.node, "dead-letters", "replay", self.group, "--all").stdout
        self.assertRegex(output, "^replayed: 2\nremaining: 3 .the group is full")


if __name__ == "__main__":
    unittest.main()
