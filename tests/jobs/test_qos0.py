"""What a queue does if a publisher or a consumer leaves the QoS at its default."""
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import wait_until
from testlib.control_case import PATIENCE_S, ControlCase


class Qos0Case(ControlCase):
    def subscriber(self, subscription, qos, name="", **options):
        client = mqtt.Client(self.node.mqtt, name, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        self.assertEqual(client.subscribe(subscription, qos), [qos])
        return client

    def assert_consumes(self, count):
        member = self.member()
        self.assertEqual(sorted(int(member.message().payload) for _ in range(count)),
                         list(range(count)))
        self.wait_for(unfinished=0)


class BrokerJobsTest(Qos0Case):
    def check_jobs(self, publish):
        """The queue's consumer crashes. A device gets each message at QoS 0."""
        self.declare()
        device = self.subscriber(self.topic, 1, self.topic, clean=False)
        crashing = self.member()
        publish([str(number) for number in range(20)])
        self.assertEqual([device.message().qos for _ in range(20)], [0] * 20)
        self.assertEqual(crashing.message(ack=False).qos, 1)
        crashing.close()
        self.assert_consumes(20)

    def post_each(self, payloads, prefix="", **fields):
        for payload in payloads:
            self.call(200, "POST", "/publish",
                      {"topic": prefix + self.topic, "payload": payload, **fields})

    def test_publish(self):
        self.check_jobs(self.post_each)

    def test_retained(self):
        self.check_jobs(lambda payloads: self.post_each(payloads, retain=True))
        self.assertEqual(self.subscriber(self.topic, 1).message().qos, 0)

    def test_delayed(self):
        self.check_jobs(lambda payloads: self.post_each(payloads, "$delayed/1/"))

    def test_bulk(self):
        self.check_jobs(lambda payloads: self.call(
            200, "POST", "/publish/bulk", [{"topic": self.topic, "payload": p} for p in payloads]))

    def test_version_4(self):
        def publish(payloads):
            for payload in payloads:
                status, body = self.node.api("/api/v4/mqtt/publish", "POST",
                                             {"topic": self.topic, "payload": payload})
                self.assertEqual((status, body["code"]), (200, 0))
        self.check_jobs(publish)

    def test_avocetctl(self):
        self.check_jobs(lambda payloads: [ctl(self.node, "publish", self.topic, payload)
                                          for payload in payloads])

    def test_named_time_outs(self):
        shop = self.subscriber("unused", 0)
        self.check_jobs(lambda payloads: [
            shop.publish(f"$delayed/1;id=order-{p}/{self.topic}", p) for p in payloads])

    def test_no_command_waits_for_an_offline_device(self):
        self.declare()
        self.subscriber(self.topic, 1, "offline", clean=False).disconnect()
        self.post_each(["0"])
        self.post_each(["command"], qos=1)
        device = mqtt.Client(self.node.mqtt, "offline", clean=False, timeout=PATIENCE_S)
        self.addCleanup(device.close)
        self.assertEqual(device.message().payload, b"command")

    def test_an_explicit_qos_0_is_not_stored(self):
        self.declare()
        self.call(202, "POST", "/publish", {"topic": self.topic, "payload": "0", "qos": 0})
        self.wait_for(unfinished=0)

    def test_a_full_queue_refuses(self):
        self.declare(max_messages=1)
        self.post_each(["0"])
        self.call(503, "POST", "/publish", {"topic": self.topic, "payload": "1"})


class Qos0MemberTest(Qos0Case):
    def test_its_crash_loses_no_job(self):
        self.declare()
        self.publish(1000)
        member = self.subscriber(self.group, 0)
        self.wait_for(wait_reason="qos0_consumers", depth=1000)
        alarm, = wait_until(lambda: [row for row in self.get("/alarms")["data"]
                                     if row["name"] == "group_qos0/" + self.group],
                            PATIENCE_S, "the alarm")
        self.assertIn("none of its stored jobs", alarm["message"])
        self.assertIn("allow_qos0=true", alarm["remedy"])
        self.subscriber("unused", 0).publish(self.topic, "live")
        self.assertEqual(member.message().payload, b"live")
        member.close()
        self.assert_consumes(1000)

    def test_it_gets_the_jobs_when_it_subscribes_again_at_qos_1(self):
        self.declare()
        self.publish(1)
        member = self.subscriber(self.group, 0)
        member.subscribe(self.group, 1)
        self.assertEqual(member.message().qos, 1)

    def test_the_policy_can_allow_it(self):
        self.declare()
        self.publish(10)
        member = self.subscriber(self.group, 0)
        self.call(200, "PATCH", self.path, {"allow_qos0": True})
        self.assertEqual([int(member.message().payload) for _ in range(10)], list(range(10)))

    def test_an_undeclared_queue_serves_it(self):
        member = self.subscriber(self.group, 0)
        self.publish(10)
        self.assertEqual([int(member.message().payload) for _ in range(10)], list(range(10)))


if __name__ == "__main__":
    unittest.main()
