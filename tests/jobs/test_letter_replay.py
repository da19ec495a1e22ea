"""A replay of dead letters destroys nothing, and aged jobs can become dead letters."""
import unittest

import system_modules  # noqa: F401
from consumers import publish_all
from harness import wait_until
from testlib.backlog_case import BacklogCase, RejectingConsumer, numbered


class ReplayTest(BacklogCase):
    def letters(self, group):
        return self.call(group, "/dead_letters?limit=1000&payload=none")["data"]

    def replay(self, group):
        answer = self.call(group, "/dead_letters/replay", "POST", {})
        return answer["replayed"], answer["remaining"], answer["group_full"]

    def replay_500_letters(self, topic, **policy):
        """The group has 50 jobs, and room for 50 more."""
        group, port = "$queue/" + topic, self.nodes[0].mqtt
        bad, good = numbered(b"bad", 500, 1000), numbered(b"good", 50, 1000)
        self.set_policy(group, declared=True)
        rejecting = RejectingConsumer(self.crowd, port, group)
        publish_all(port, "p", topic, bad)
        wait_until(lambda: len(self.letters(group)) == 500, 30, "500 dead letters")
        rejecting.leave()
        wait_until(lambda: not self.call(group)["member_count"], 10, "the consumer has left")
        before = self.letters(group)
        self.set_policy(group, **policy)
        publish_all(port, "p", topic, good)

        replayed, remaining, full = self.replay(group)
        self.assertEqual((replayed + remaining, full), (500, True))
        self.assertEqual(self.depth(group), 50 + replayed)
        self.assertEqual(self.letters(group), before[replayed:])

        self.crowd.join_group(port, "", group)
        for _ in range(10):
            self.wait_for(group, unfinished=0)
            self.replay(group)
        self.assertEqual(self.replay(group), (0, 0, False))
        self.assertCountEqual(self.crowd.wait(550).elements(), bad + good)
        return replayed

    def test_drop_newest_destroys_no_letter(self):
        self.assertEqual(self.replay_500_letters("new", max_messages=100, overflow="drop_newest"),
                         50)

    def test_drop_oldest_displaces_no_job(self):
        self.assertEqual(self.replay_500_letters("old", max_messages=100, overflow="drop_oldest"),
                         50)

    def test_reject_keeps_the_byte_limit(self):
        self.assertIn(self.replay_500_letters("bytes", max_bytes=100000), range(35, 50))

    def test_aged_jobs_become_dead_letters(self):
        group = "$queue/aged"
        self.set_policy(group, max_age_s=1, on_max_age="dead_letter")
        publish_all(self.nodes[1].mqtt, "p", "aged", numbered(b"job", 20))
        wait_until(lambda: len(self.letters(group)) == 20, 10, "20 dead letters")
        self.assertEqual({letter["reason"] for letter in self.letters(group)}, {"max_age"})
        self.crowd.join_group(self.nodes[2].mqtt, "", group)
        self.assertEqual(self.replay(group), (20, 0, False))
        self.crowd.wait(20)


if __name__ == "__main__":
    unittest.main()
