"""The special cases of groups in memory, on one node. test_group_kinds.py has the common ones."""
import struct
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase

ALARM_S = 3  # an alarm follows its cause within this time


class MemoryTest(ControlCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        ctl(cls.node, "groups", "set", "$share", "durable=false")

    def setUp(self):
        self.topic = self._testMethodName
        self.group = f"$share/{self.topic}/{self.topic}"
        self.path = "/shared_groups/" + self.group.replace("/", "%2F")

    def busy_member(self):
        return self.member(version=5, receive_max=1)

    def restart(self):
        self.node.start()
        self.node.wait_serving()

    def test_a_loss_is_counted_and_raises_no_alarm(self):
        def dropped():
            return self.get("/metrics?aggregate=true")["delivery.dropped"]
        before = dropped()
        member = self.busy_member()
        self.publish(10)
        member.message(ack=False)
        member.unsubscribe(self.group)
        member.close()
        wait_until(lambda: dropped() == before + 10, PATIENCE_S, "all ten are counted")
        time.sleep(ALARM_S)
        self.assertNotIn(self.topic, str(self.get("/alarms")))

    def test_a_backlog_that_was_in_memory_survives_a_crash_after_the_command(self):
        count = 50000 if tier.DEEP else 2000
        self.busy_member()
        publisher = mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)
        for number in range(count):
            publisher.publish(self.topic, str(number), 1, wait=False)
        for _ in range(count):
            publisher.expect(mqtt.PUBACK)
        ctl(self.node, "groups", "set", "$share/" + self.topic, "durable=true")
        self.wait_for(unfinished=count)
        self.node.kill()
        self.restart()
        member = self.member()
        self.assertEqual({int(member.message().payload) for _ in range(count)}, set(range(count)))

    def switch_with_sent(self, qos, *policy):
        """Returns a consumer, and the two messages that it got before its group became durable."""
        member = self.member()
        member.subscribe(self.group, qos)
        publisher = mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)
        for payload in "ab":
            publisher.publish(self.topic, payload, qos)
        sent = [member.message(ack=False) for _ in "ab"]
        ctl(self.node, "groups", "set", "$share/" + self.topic, "durable=true", *policy)
        self.wait_for(inflight=2)
        return member, sent

    def test_a_sent_message_is_finished_or_survives_a_crash(self):
        member, sent = self.switch_with_sent(1, "ordered=true")
        member.ack(mqtt.PUBACK, sent[0].id)
        self.wait_for(unfinished=1)
        self.node.kill()
        self.restart()
        self.assertEqual(self.member().message().payload, b"b")

    def test_a_rejection_while_the_message_is_stored_leaves_a_dead_letter(self):
        member = self.member(version=5)
        self.publish(2)
        sent = [member.message(ack=False) for _ in range(2)]
        self.call(200, "PUT", "/shared_groups/$share%2F" + self.topic, {"durable": True})
        member.send(mqtt.packet(mqtt.PUBACK, 0, struct.pack(">HB", sent[0].id, 0x80)))
        self.wait_for(unfinished=1, dead_letters_stored=1)

    def test_sent_qos_2_messages_become_dead_letters(self):
        self.switch_with_sent(2)[0].close()
        self.wait_for(unfinished=0, dead_letters_stored=2)

    def test_sent_qos_2_messages_are_redelivered_by_policy(self):
        self.switch_with_sent(2, "redeliver_qos2=true")[0].close()
        member = self.member()
        self.assertEqual({member.message().payload for _ in "ab"}, {b"a", b"b"})

    def test_sent_messages_time_out(self):
        member, _ = self.switch_with_sent(1, "ack_timeout_s=2")
        self.assertEqual({member.message().payload for _ in "ab"}, {b"a", b"b"})
        self.wait_for(unfinished=0)

    def test_a_job_request_does_not_strand_a_sent_message(self):
        member, sent = self.switch_with_sent(1)
        for row in self.get(self.path + "/inflight")["data"]:
            member.publish("$job/retry/" + row["job_id"], "failed", 1)
        for message in sent:
            member.ack(mqtt.PUBACK, message.id)
        self.wait_for(inflight=0)

    def test_skipped_messages_do_not_stall_the_durable_group(self):
        member, _ = self.switch_with_sent(1)
        self.publish(30)
        self.assertEqual([int(member.message().payload) for _ in range(30)], list(range(30)))
        self.wait_for(unfinished=2)

    def test_a_fast_consumer_gets_each_message_once_across_the_command(self):
        member = self.member()
        command = threading.Thread(
            target=ctl, args=(self.node, "groups", "set", self.group, "durable=true"))
        self.publish(500)
        command.start()
        received = []
        for _ in range(500):
            received.append(int(member.message().payload))
            time.sleep(0.002)
        command.join()
        self.assertEqual(sorted(received), list(range(500)))
        self.wait_for(durable=True, unfinished=0)

    def test_the_list_shows_no_count_that_it_does_not_know(self):
        self.busy_member()
        self.publish(5)
        self.assertRegex(ctl(self.node, "groups", "list").stdout,
                         r"\$share/test_the_list\S+ +round_robin +no +1 +1 +- +- +- ")

    def test_a_policy_without_effect_gets_a_warning(self):
        self.member(self.topic, clean=False)
        for scope, policy, text in (
                ("$share%2Fx", {"durable": True, "linger_s": 0}, "wins"),
                ("$queue%2Fx", {"durable": False}, "no effect on a $queue"),
                ("$share%2Fy%2Fy", {"durable": False, "declared": True}, "set declared=false"),
                (self.path.rpartition("/")[2], {"durable": False}, "persistent session")):
            warning, = self.call(200, "PUT", "/shared_groups/" + scope, policy).warnings
            self.assertIn(text, warning)


if __name__ == "__main__":
    unittest.main()
