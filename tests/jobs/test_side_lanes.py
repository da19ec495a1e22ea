"""Jobs that wait for a retry, or behind a hot key, hold up no other job."""
import unittest

import system_modules  # noqa: F401
import mqtt
from consumers import Consumer, publish_all
from harness import wait_until
from testlib.backlog_case import BacklogCase, RejectingConsumer, numbered


class StuckConsumer(Consumer):
    """Acknowledges no job of the hot key until release() is called."""

    def __init__(self, *arguments):
        self.stuck = []
        super().__init__(*arguments)

    def take(self, c, p):
        if self.stuck is not None and p.kind == mqtt.PUBLISH and p.topic.endswith("/hot"):
            self.stuck.append(p)
        else:
            super().take(c, p)

    def release(self):
        with self.crowd.lock:
            stuck, self.stuck = self.stuck, None
            for p in stuck:
                self.take(self.client, p)


class SideLaneTest(BacklogCase):
    has_large_backlogs = True

    def test_168_large_jobs_that_wait_for_a_retry_hold_up_no_healthy_job(self):
        group, port = "$queue/retries", self.nodes[0].mqtt
        bad, good = numbered(b"bad", 168, 100000), numbered(b"good", 100)
        self.set_policy(group, on_reject="retry", retry_min_s=600)
        consumer = RejectingConsumer(self.crowd, self.nodes[1].mqtt, group)
        publish_all(port, "p", "retries", bad, window=8)
        wait_until(lambda: len(consumer.rejected) == 168, 30, "168 rejections")
        publish_all(port, "p", "retries", good)
        self.crowd.wait(100, 10)
        self.assertEqual(len(consumer.rejected), 168, "no job was retried early")
        self.wait_for(group, depth=168, inflight=0)
        ids = {row["msgid"] for row in self.listed(group)}
        self.assertEqual(len(ids), 168)

        self.restart_all()
        self.assertEqual({row["msgid"] for row in self.listed(group)}, ids)

        rows = self.listed(group)  # those on disk come last
        path = "/messages/" + rows[-2]["msgid"]
        self.search(group, path, "DELETE", deleted=1)
        self.wait_depth(group, 167)
        self.search(group, path, "DELETE", status=404)
        self.crowd.join_group(port, "", group)
        path = "/messages/%s/retry" % rows[-4]["msgid"]
        self.search(group, path, "POST", retried=1)
        self.crowd.wait(101)
        self.assertEqual(self.call(group, "/retry", "POST")["retried"], 166)
        self.assertEqual(set(self.crowd.wait(267).values()), {1})
        self.wait_depth(group, 0)

    def test_a_hot_key_holds_up_no_other_member_and_stays_in_order(self):
        group, port = "$queue/keys/#", self.nodes[0].mqtt
        hot = numbered(b"hot", 260, 100000)
        self.set_policy(group, strategy="hash_topic", ordered=True)
        members = [StuckConsumer(self.crowd, node.mqtt, "member%d" % n, group)
                   for n, node in enumerate(self.nodes)]
        publish_all(port, "p", "keys/hot", hot[:250], window=8)
        publisher = mqtt.Client(port, "other")
        for n in range(60):
            publisher.publish("keys/%d" % n, b"other %d" % n, 1)
        self.crowd.wait(20, 10)  # a third of the keys belong to the stuck member
        publish_all(port, "p", "keys/hot", hot[250:], window=8)
        self.assertGreaterEqual(len(self.listed(group)), 240)

        for member in members:
            member.release()
        self.crowd.wait(320)
        self.assertEqual([job[:8] for job in self.crowd.messages() if job.startswith(b"hot")],
                         [job[:8] for job in hot])
        self.wait_depth(group, 0)


if __name__ == "__main__":
    unittest.main()
