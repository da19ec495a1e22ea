"""Clients that leave messages unacknowledged, as Dapr does when a handler fails."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase


class SkippedTest(ControlCase):
    options = ("consumer_silence_alarm 1",)

    def fail_every_third(self, client):
        """The 999 failures exceed what the state machine hands over unasked."""
        for _ in range(3):
            self.publish(999)
        for number in range(3 * 999):
            message = client.message(ack=number % 3 != 0)
            self.assertEqual(message and int(message.payload), number % 999)

    def test_a_clean_subscriber_gets_all_and_is_named(self):
        self.group = self.topic
        self.fail_every_third(self.member("skipper"))
        alarm, = wait_until(lambda: [row for row in self.get("/alarms")["data"]
                                     if row["name"] == "subscriber_stalled/skipper"],
                            PATIENCE_S, "the alarm")
        self.assertRegex(alarm["remedy"], r"\$share/.*ack_timeout_s.*resend_interval.*reconnect")
        self.assertNotIn("$queue", alarm["remedy"])

    def test_a_persistent_subscriber_gets_all(self):
        self.group = self.topic
        self.fail_every_third(self.member("subscriber", clean=False))

    def test_a_member_of_a_group_in_memory_gets_all(self):
        self.group = "$share/g/" + self.topic
        self.call(200, "PUT", "/shared_groups/$share%2Fg", {"durable": False})
        self.fail_every_third(self.member())

    def test_a_persistent_member_of_a_group_with_a_limit_gets_all(self):
        self.declare(max_inflight=2000)
        self.fail_every_third(self.member("member", clean=False))

    def test_a_queue_keeps_the_skipped_jobs_for_the_next_member(self):
        member = self.member()
        self.fail_every_third(member)
        self.wait_for(unfinished=999)
        member.disconnect()
        member = self.member()
        self.assertEqual(sorted(int(member.message().payload) for _ in range(999)),
                         sorted([*range(0, 999, 3)] * 3))

    def test_a_new_qos_2_consumer_that_is_stopped_takes_two_jobs_with_it(self):
        self.declare()
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": self.topic, "payload": "job", "qos": 2}] * 30)
        worker = mqtt.Client(self.node.mqtt, "stopped")
        worker.subscribe(self.group, 2)
        worker.message()
        time.sleep(1.2)  # without the pause, its PUBREC would let the window double
        worker.close()
        self.wait_for(dead_letters_stored=2, unfinished=28)

    def test_the_pause_shortens_only_the_first_batch_of_a_qos_2_consumer_with_a_timer(self):
        self.declare()
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": self.topic, "payload": "job", "qos": 2}] * 300)
        writer = mqtt.Client(self.node.mqtt, "writer")
        self.addCleanup(writer.close)
        writer.subscribe(self.group, 2, wait=False)

        def flush_after(seconds):
            batch = []
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                packet = writer.receive(0.05)
                if packet and packet.kind == mqtt.PUBLISH:
                    writer.ack(mqtt.PUBREC, packet.id)
                elif packet and packet.kind == mqtt.PUBREL:
                    batch.append(mqtt.packet(mqtt.PUBCOMP, 0, packet.id.to_bytes(2, "big")))
            writer.send(b"".join(batch))
            return len(batch)

        flush_after(2.5)
        wait_until(lambda: flush_after(0.5) > 2, PATIENCE_S, "a larger batch")


class ResendTest(ControlCase):
    options = ("resend_interval 1",)

    def test_a_resumed_session_gets_the_messages_that_it_has_ignored(self):
        self.group = self.topic
        self.member("late", clean=False).disconnect()
        self.publish(25)
        client = self.member("late", clean=False)
        ignored = [client.message(ack=False) for _ in range(20)]
        again = [client.message() for _ in range(20)]
        self.assertEqual([(m.id, m.payload, m.dup) for m in again],
                         [(m.id, m.payload, True) for m in ignored])
        wait_until(lambda: client.message().payload == b"24", PATIENCE_S, "the last message")

    def test_messages_that_always_fail_do_not_stop_a_resumed_session(self):
        self.group = self.topic
        client = self.member("failing", clean=False)
        self.publish(150)

        def receive_up_to(payload):
            deadline = time.monotonic() + PATIENCE_S
            while (message := client.message(ack=False)).payload != payload:
                self.assertLess(time.monotonic(), deadline, "only failed messages arrive")
                if int(message.payload) % 5 != 0:
                    client.ack(mqtt.PUBACK, message.id)

        receive_up_to(b"149")
        client.disconnect()
        client = self.member("failing", clean=False)
        self.call(200, "POST", "/publish", {"topic": self.topic, "payload": "new", "qos": 1})
        receive_up_to(b"new")


if __name__ == "__main__":
    unittest.main()
