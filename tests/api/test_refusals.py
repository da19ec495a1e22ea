"""An answer with status 503 tells a refusal from an unknown outcome."""
import unittest

import system_modules  # noqa: F401
from api_case import ApiCase, send
from harness import wait_until

TIMEOUT = {"topic": "close", "payload": "x", "qos": 1, "delay_s": 900}
JOB = {"topic": "jobs", "payload": "x", "qos": 1}
QUOTA_EXCEEDED, SERVER_UNAVAILABLE = 0x97, 0x88


def refusal(answer):
    return answer.get("refused"), answer.get("reason_code")


class LimitTest(ApiCase):
    options = ["max_delayed_messages 1", "max_retained_messages 1"]

    def test_a_message_that_cannot_be_retained_is_still_routed(self):
        self.call(202, "POST", "/publish", {**JOB, "topic": "a", "retain": True})
        answer = self.call(503, "POST", "/publish", {**JOB, "topic": "b", "retain": True}).body
        self.assertEqual((*refusal(answer), answer["routed"]), (True, QUOTA_EXCEEDED, True))
        due = {**TIMEOUT, "delay_s": 0, "retain": True}
        self.assertTrue(self.call(503, "PUT", "/mqtt/delayed/names/due", due).body["routed"])

    def test_a_timeout_at_the_limit(self):
        self.call(200, "PUT", "/mqtt/delayed/names/first", TIMEOUT)
        answer = self.call(503, "PUT", "/mqtt/delayed/names/second", TIMEOUT).body
        self.assertEqual(refusal(answer), (True, QUOTA_EXCEEDED))
        self.call(404, "GET", "/mqtt/delayed/names/second")

    def test_a_job_for_a_full_queue(self):
        self.call(200, "PUT", "/shared_groups/%24queue%2Fjobs", {"max_messages": 1})
        answers = self.call(503, "POST", "/publish/bulk", [JOB, JOB]).body
        self.assertEqual([refusal(a) for a in answers], [(None, None), (True, QUOTA_EXCEEDED)])
        for message in (JOB, {**JOB, "dedup_id": "k"}):
            answer = self.call(503, "POST", "/publish", message).body
            self.assertEqual(refusal(answer), (True, QUOTA_EXCEEDED))
        self.assertTrue(send(self.node, "POST", "/api/v4/mqtt/publish", JOB).body["refused"])


class QuorumTest(ApiCase):
    node_count = 3

    def test_an_unknown_outcome_is_no_refusal(self):
        for node in self.nodes:
            if node is not self.node:
                node.kill()
        payment = {**JOB, "dedup_id": "k", "delayed_cancel": "order"}
        self.assertNotIn("refused", self.call(503, "POST", "/publish", payment).body)
        wait_until(lambda: not self.get("/cluster").get("leader"), 20, "there is no leader")
        answer = self.call(503, "POST", "/cluster/transfer", {}).body
        self.assertEqual(refusal(answer), (True, SERVER_UNAVAILABLE))


if __name__ == "__main__":
    unittest.main()
