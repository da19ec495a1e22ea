"""The special cases of groups in memory, on one node. test_group_kinds.py has the common ones."""
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase


class MemoryCase(ControlCase):
    def setUp(self):
        self.topic = self._testMethodName
        self.group = f"$share/{self.topic}/{self.topic}"
        self.path = "/shared_groups/" + self.group.replace("/", "%2F")

    def busy_member(self):
        return self.member(version=5, receive_max=1)

    def alarms(self):
        return {alarm["name"]: alarm for alarm in self.get("/alarms")["data"]}

    def expect_loss(self, severity, text, subject=None):
        def is_raised():
            alarm = self.alarms().get(f"messages_dropped/{subject or self.group}")
            return alarm and alarm["severity"] == severity and text in alarm["message"]
        wait_until(is_raised, PATIENCE_S, text)

    def check_only_a_real_miss_is_reported(self):
        """All these groups end with nothing waiting. Only self.group should get an alarm."""
        returned, silenced, observed = (f"$share/{name}/{self.topic}"
                                        for name in ("returned", "silenced", "observed"))
        quiet = f"$share/quiet/quiet/{self.topic}"
        ctl(self.node, "groups", "set", "$share/silenced", "linger_s=0")
        member = self.member()
        publisher = mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)
        for name in (returned, silenced, observed, quiet, self.group):
            member.subscribe(name, 0 if name == observed else 1)
            member.unsubscribe(name)
        member.subscribe(returned, 1)
        publisher.publish("quiet/" + self.topic, "", 0)
        publisher.publish("$delayed/900/quiet/" + self.topic, "later", 1)
        publisher.publish(self.topic, "", 1)
        member.message()
        self.expect_loss("notice", "while it had no consumer")
        self.assertEqual([name for name in self.alarms() if name.endswith(self.topic)],
                         ["messages_dropped/" + self.group])


class DefaultsTest(MemoryCase):
    def restart(self):
        self.node.start()
        self.node.wait_serving()

    def test_the_only_node_logs_the_loss_when_it_stops(self):
        self.busy_member()
        self.publish(10)
        self.node.terminate()
        self.addCleanup(self.restart)
        self.assertRegex(self.node.tail(), "at the stop count=10; .* durable=true")

    def test_the_only_node_raises_the_alarm_after_a_crash(self):
        self.busy_member()
        self.node.kill()
        self.restart()
        self.expect_loss("warning", "a node that failed")

    def test_a_discard_after_unsubscribe_is_a_notice(self):
        member = self.busy_member()
        self.publish(10)
        member.message(ack=False)
        member.unsubscribe(self.group)
        member.close()
        self.expect_loss("notice", "(10)")

    def test_a_missed_message(self):
        self.check_only_a_real_miss_is_reported()

    def test_a_message_over_http_is_missed_after_a_consumer_crashed(self):
        self.member().close()
        wait_until(lambda: not self.get(self.path)["members"], PATIENCE_S, "the consumer has left")
        self.call(202, "POST", "/publish", {"topic": self.topic, "payload": "", "qos": 1})
        self.expect_loss("warning", "while it had no consumer")

    def test_a_backlog_that_was_in_memory_survives_a_crash_after_the_command(self):
        count = 50000 if tier.DEEP else 2000
        self.busy_member()
        publisher = mqtt.Client(self.node.mqtt, timeout=PATIENCE_S)
        for number in range(count):
            publisher.publish(self.topic, str(number), 1, wait=False)
        for _ in range(count):
            publisher.expect(mqtt.PUBACK)
        ctl(self.node, "groups", "set", "$share/" + self.topic, "durable=true")
        self.wait_for(unfinished=count - 1)  # the first one has been sent
        self.node.kill()
        self.restart()
        member = self.member()
        self.assertEqual({int(member.message().payload) for _ in range(1, count)},
                         set(range(1, count)))

    def test_a_policy_without_effect_gets_a_warning(self):
        for scope, policy, text in (("$share%2Fx", {"durable": True, "linger_s": 0}, "wins"),
                                    ("$queue%2Fx", {"durable": False}, "still durable")):
            warning, = self.call(200, "PUT", "/shared_groups/" + scope, policy).warnings
            self.assertIn(text, warning)


class EndedGroupsTest(MemoryCase):
    options = ("durable_queues false",)  # so a group is freed with its last member

    def test_a_missed_message(self):
        self.check_only_a_real_miss_is_reported()

    def test_many_groups_do_not_displace_other_discards(self):
        member = self.busy_member()
        member.subscribe([f"$share/g{number}/{self.topic}" for number in range(400)], 1)
        self.publish(2)
        member.message(ack=False)
        member.close()
        mqtt.Client(self.node.mqtt).publish("$delayed/5;id=x/t", "", 1)
        self.expect_loss("warning", "further groups", "$share")
        wait_until(lambda: "messages_dropped" in self.alarms(), PATIENCE_S, "the other discard")
        self.assertEqual(sum(name.endswith(self.topic) for name in self.alarms()), 32)


if __name__ == "__main__":
    unittest.main()
