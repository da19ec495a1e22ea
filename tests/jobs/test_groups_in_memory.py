"""The special cases of groups in memory, on one node. test_group_kinds.py has the common ones."""
import struct
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import Cluster, wait_until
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
        persistent = mqtt.Client(self.node.mqtt, self.topic, clean=False, timeout=PATIENCE_S)
        persistent.subscribe("$share/persistent/" + self.topic, 1)
        persistent.unsubscribe("$share/persistent/" + self.topic)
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

    def test_the_only_node_reports_the_loss_when_it_stops(self):
        self.busy_member().subscribe("$share/idle/idle", 1)
        self.publish(10)
        self.node.terminate()
        log = self.node.tail()
        self.restart()
        self.assertRegex(log, "at the stop count=10; .* durable=true")
        self.expect_loss("warning", "(10) when a consumer's node stopped")
        self.assertNotIn("messages_dropped/$share/idle/idle", self.alarms())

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

    def test_messages_that_wait_in_the_client_raise_the_notice(self):
        self.member()
        self.publish(2)
        wait_until(lambda: "group_in_memory/" + self.group in self.alarms(), PATIENCE_S, "notice")

    def test_the_list_shows_no_count_that_it_does_not_know(self):
        self.busy_member()
        self.publish(5)
        self.assertRegex(ctl(self.node, "groups", "list").stdout,
                         r"\$share/test_the_list\S+ +round_robin +no +1 +1 +- +- +- ")

    def test_a_miss_after_the_policy_was_removed(self):
        ctl(self.node, "groups", "set", "$share/" + self.topic, "durable=true")
        member = self.member()
        ctl(self.node, "groups", "unset", "$share/" + self.topic)
        member.unsubscribe(self.group)
        member.subscribe("barrier", 1)
        member.publish(self.topic, "", 1)
        self.expect_loss("notice", "while it had no consumer")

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
        mqtt.Client(self.node.mqtt, version=5).publish("$delayed/5;id=x/t", "", 1)
        self.expect_loss("warning", "further groups", "$share")
        wait_until(lambda: "messages_dropped" in self.alarms(), PATIENCE_S, "the other discard")
        self.assertEqual(sum(name.endswith(self.topic) for name in self.alarms()), 32)


class StopTest(unittest.TestCase):
    def test_a_node_that_stops_in_good_order_reports_only_its_discards(self):
        """The first node has a quorum when it stops, and the last one has none."""
        def losses():
            rows = cluster.leader().api("/api/v5/alarms")[1]["data"]
            return {row["name"]: row["message"] for row in rows if "dropped" in row["name"]}

        with Cluster(3) as cluster:
            clients = []
            for node in cluster.nodes[::2]:
                clients.append(mqtt.Client(node.mqtt, keepalive=0, timeout=PATIENCE_S))
                clients[-1].subscribe([f"$share/{name}/{name}/{node.number}"
                                       for name in ("idle", "busy")], 1)
                publisher = mqtt.Client(node.mqtt, timeout=PATIENCE_S)
                for _ in range(node.number):
                    publisher.publish(f"busy/{node.number}", "", 1)
            for node in cluster.nodes[:2]:
                self.assertEqual(node.terminate(PATIENCE_S), 0)
                if node.number == 1:
                    wait_until(losses, PATIENCE_S, "the alarm")
                    time.sleep(12 if tier.DEEP else 0)  # a missing report is assumed a loss
                    self.assertEqual(list(losses()), ["messages_dropped/$share/busy/busy/1"])
            self.assertEqual(cluster.nodes[2].terminate(PATIENCE_S), 0)
            cluster.start()
            expected = {f"messages_dropped/$share/busy/busy/{n}": f"discarded messages ({n})"
                        for n in (1, 3)}
            wait_until(lambda: (found := losses()).keys() == expected.keys() and
                       all(expected[name] in found[name] for name in found), PATIENCE_S, expected)

    def test_the_report_of_one_node_does_not_hide_the_crash_of_another(self):
        """Both are in their first incarnation."""
        def await_loss(node, text):
            def is_raised():
                rows = leader.api("/api/v5/alarms?activated=true")[1]["data"]
                return any(row["name"] == f"messages_dropped/$share/g/{node.number}" and
                           text in row["message"] for row in rows)
            wait_until(is_raised, PATIENCE_S, text)

        with Cluster(3) as cluster:
            leader, (stopped, crashed) = cluster.leader(), cluster.followers()
            clients = []
            for node in stopped, crashed:
                clients.append(mqtt.Client(node.mqtt, keepalive=0, timeout=PATIENCE_S))
                clients[-1].subscribe(f"$share/g/{node.number}", 1)
                mqtt.Client(node.mqtt, timeout=PATIENCE_S).publish(str(node.number), "", 1)
            self.assertEqual(stopped.terminate(PATIENCE_S), 0)
            await_loss(stopped, "discarded messages (1)")
            stopped.start()
            stopped.wait_serving(PATIENCE_S)
            crashed.kill()
            await_loss(crashed, "a node that failed")


if __name__ == "__main__":
    unittest.main()
