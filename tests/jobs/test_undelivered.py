"""Acknowledged messages that reach no subscriber are kept, reported and can be replayed."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import RULES, USERS
from ctl import ctl
from harness import wait_until
from testlib.control_case import PATIENCE_S
from testlib.step_case import MALFORMED, StepCase, step, user_properties

UNMATCHED, MISADDRESSED = "/mqtt/delayed/unmatched", "/mqtt/misaddressed"


class UndeliveredCase(StepCase):
    def setUp(self):
        super().setUp()
        for path in UNMATCHED, MISADDRESSED:
            self.call(200, "DELETE", path)

    def kept(self, path, count):
        wait_until(lambda: len(self.get(path)["data"]) == count, PATIENCE_S, f"{count} are kept")
        return self.get(path + "?payload=plain")["data"]

    def replay(self, path):
        return self.call(200, "POST", path + "/replay", {}).body

    def alarms(self):
        return {alarm["name"]: alarm["message"] for alarm in self.get("/alarms")["data"]}

    def expect_alarm(self, name, text):
        """An active alarm gets its new text only at the next check."""
        wait_until(lambda: text in self.alarms().get(name, ""), PATIENCE_S, f"{name}: {text}")


class SingleNodeTest(UndeliveredCase):
    def test_misaddressed_messages_survive_a_crash_and_are_replayed(self):
        prefixes = ("$queue/", "$share/g/", "$delayed/-1/", "$delayed/5ms/$queue/",
                    "$delayed/63072000/", "$delayed/5ms;name=a/")
        old = self.connect(version=4, client_id="old", clean=False)
        for i, prefix in enumerate(prefixes):
            old.publish(prefix + self.topic, str(i), i % 3)
        self.assertEqual(step(self.connect(), self.group).reason, MALFORMED)
        self.node.kill()
        self.node.start()
        self.node.wait_serving()
        self.assertEqual(
            [(m["published_to"], m["topic"], m["reason"], m["clientid"])
             for m in self.kept(MISADDRESSED, 6)],
            [(prefix + self.topic, self.topic, "misaddressed", "old") for prefix in prefixes])
        self.assertEqual(self.replay(MISADDRESSED)["remaining"], 6)
        worker = self.member()
        answer = self.replay(MISADDRESSED)
        self.assertEqual((answer["replayed"], answer["ambiguous"], answer["remaining"]), (2, 4, 4))
        self.assertCountEqual([worker.message().payload for _ in range(2)], [b"0", b"1"])

    def test_results_and_overdue_time_outs_are_kept_unless_a_subscriber_gets_them(self):
        self.declare(job_properties=True)
        worker, shop, reader = self.member(version=5), self.connect(), self.connect()
        reader.subscribe("right", 1)
        for topic in "right", "misspelt":
            self.publish(1)
            job = user_properties(worker.message(ack=False))["job-id"]
            step(worker, topic, "result", job_ack=job)
            step(shop, f"$delayed/15m;id={topic}/close")
            step(shop, topic, "paid", delayed_cancel=topic, dedup_id=topic)
            step(shop, f"$delayed/{int(time.time()) - 60}/{topic}", "overdue")
            self.node.api("/api/v5/publish", "POST",
                          {"topic": "$delayed/0/" + topic, "payload": "http", "qos": 1})
            step(shop, topic, "plain")
            step(shop, topic, "plain", dedup_id="key")
        self.assertEqual([(m["topic"], m["payload"]) for m in self.kept(UNMATCHED, 4)],
                         [("misspelt", text) for text in ("result", "paid", "overdue", "http")])

    def test_a_stream_neither_hides_a_time_out_nor_gets_it_twice(self):
        self.node.api("/api/v5/streams", "POST", {"name": "audit", "topic_filter": self.topic})
        shop = self.connect()
        for qos in 0, 1:
            shop.publish(f"$delayed/20ms;id=o{qos}/{self.topic}", "close", qos)
        self.kept(UNMATCHED, 2)
        self.assertEqual(self.replay(UNMATCHED)["replayed"], 0)
        worker = self.member()
        self.assertEqual(self.replay(UNMATCHED)["replayed"], 2)
        self.assertEqual([worker.message().qos for _ in range(2)], [1, 1])
        self.assertEqual(len(self.get("/stream/audit/messages")["data"]), 2)


class ClusterTest(SingleNodeTest):
    node_count = 3


class AlarmTest(UndeliveredCase):
    options = ("max_queue_disk 4000000",)

    def test_a_list_is_named_before_its_own_limit_deletes_a_letter(self):
        def reject(count):
            for _ in range(count):
                writer.publish(self.topic, bytes(10000), 1)
                job = worker.message(ack=False)
                worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))

        def is_at_risk():
            return name in [row["name"] for row in self.get("/alarms?activated=true")["data"]]

        name = "dead_letters_at_risk/" + self.group
        self.declare(dead_letter_max_bytes=1000000)
        writer, worker = self.connect(), self.member(version=5)
        reject(10)
        self.expect_alarm("dead_letters/" + self.group, "has dead letters")
        self.assertFalse(is_at_risk())
        reject(75)
        self.expect_alarm(name, "the oldest are deleted")
        self.wait_for(dead_letters_stored=85)
        self.call(200, "DELETE", self.path + "/dead_letters")
        wait_until(lambda: not is_at_risk(), PATIENCE_S, "the alarm ends")

    def test_each_kind_raises_an_alarm_with_its_remedy(self):
        self.declare(max_age_s=1, on_max_age="dead_letter")
        old = self.connect(version=4)
        for topic in [self.topic] * 100 + ["$delayed/1ms/close"] * 35:  # about 70 % of the bound
            old.publish(topic, bytes(20000), 1)
        for topic in "$queue/jobs", "$delayed/1ms/close", "$delayed/900":
            old.publish(topic, "x", 1)
        self.connect().publish("$delayed/900;id=order/empty", "", 1)
        for name in self.group, "$delayed", "$misaddressed":
            self.expect_alarm("dead_letters/" + name, f"dead-letters replay '{name}' --all")
        self.expect_alarm("dead_letters_at_risk", "raise max_queue_disk")
        self.assertEqual(self.get("/metrics?aggregate=true")["shared.dead_letters.dropped"], 0)
        self.assertEqual([m["published_to"] for m in self.get(MISADDRESSED)["data"]][:2],
                         ["$queue/jobs", "$delayed/900"])
        self.expect_alarm("messages_dropped", "give it a payload")
        for path in UNMATCHED, MISADDRESSED, self.path + "/dead_letters":
            self.call(200, "DELETE", path)
        wait_until(lambda: not any(name.startswith("dead_letters") for name in self.alarms()),
                   PATIENCE_S, "the alarms end")

    def test_misaddressed_messages_displace_only_each_other(self):
        old = self.connect(version=4)
        old.publish("$delayed/0/close", "x", 1)
        for _ in range(300):
            old.publish("$queue/jobs", bytes(19000), 1)
        self.kept(MISADDRESSED, 10)
        self.kept(UNMATCHED, 1)


class FullDiskTest(UndeliveredCase):
    options = ("max_queue_disk 2000000", "max_queue_head_messages 16")

    def fill(self, client):
        """The node measures its real pages afterwards, which can make room again."""
        for _ in range(400):
            if client.publish(self.topic, bytes(10000), 1).reason:
                time.sleep(1)
                if client.publish(self.topic, bytes(10000), 1).reason:
                    return
        self.fail("the backlog never became full")

    def test_observers_do_not_tie_other_time_outs_to_a_full_group(self):
        self.declare()
        shop, worker = self.connect(), self.connect()
        worker.subscribe("$queue/close", 1)
        self.node.api("/api/v5/streams", "POST", {"name": "audit", "topic_filter": "+"})
        self.fill(shop)
        observers = [self.connect(version=4, client_id="audit", clean=False), self.connect()]
        for observer, topics in zip(observers, ("#", "$share/audit/#")):
            observer.subscribe(topics, 1)
        for payload in "first", "second":
            shop.publish("$delayed/1ms/" + self.topic, payload, 1)
        shop.publish("$delayed/20ms/close", "other", 1)
        for client in worker, *observers:
            self.assertEqual(client.message().payload, b"other")
        self.call(200, "PUT", "/configs", {"max_queue_disk": 100_000_000})
        for client in observers:
            self.assertEqual([client.message().payload for _ in range(2)], [b"first", b"second"])


class MountTest(UndeliveredCase):
    options = ("mount_point shop/",)

    def test_a_misaddressed_message_stays_below_its_mount_point(self):
        self.connect(version=4).publish("$queue/jobs", "x", 1)
        self.assertEqual(self.kept(MISADDRESSED, 1)[0]["topic"], "shop/jobs")


class LetterTopicTest(UndeliveredCase):
    def test_the_only_copy_of_a_dead_letter_does_not_vanish_unseen(self):
        self.declare(max_age_s=1, on_max_age="dead_letter", dead_letter="unread",
                     keep_dead_letters=False)
        self.publish(1)
        self.expect_alarm("messages_dropped", '1 for "unread"')


class PermissionTest(UndeliveredCase):
    options = ("user_database true",)

    def allow(self, user, topic):
        self.node.api(f"/api/v5{RULES}/users/{user}", "DELETE")
        self.call(204, "POST", RULES + "/users", [{"username": user, "rules": [
            {"topic": topic, "permission": "allow", "action": "all"},
            {"topic": "#", "permission": "deny", "action": "all"}]}])

    def login(self, user, topic):
        self.call(201, "POST", USERS, {"user_id": user, "password": "secret"})
        self.allow(user, topic)
        return self.connect(version=4, username=user, password="secret")

    def test_a_replay_authorizes_the_publisher_for_the_real_topic(self):
        worker, shop = self.login("worker", "jobs"), self.login("shop", "jobs")
        worker.subscribe("jobs", 1)
        shop.publish("$queue/admin", "forbidden", 1)
        for _ in range(300):  # more than the leader authorizes in one round
            shop.publish("$queue/jobs", "job", 1)
        shop.publish("$delayed/1h/jobs", "time-out", 1)
        self.allow("shop", "$queue/jobs")
        pending, = self.get("/mqtt/delayed/messages")["data"]
        ctl(self.node, "delayed", "move", pending["msgid"], "+1s")
        self.assertEqual(self.kept(UNMATCHED, 1)[0]["reason"], "denied")
        for path, count in (MISADDRESSED, 301), (UNMATCHED, 1):
            answer = self.replay(path)
            self.assertEqual((answer["denied"], answer["remaining"]), (count, count))
        self.allow("shop", "jobs")
        self.assertEqual([self.replay(path)["remaining"] for path in (MISADDRESSED, UNMATCHED)],
                         [1, 0])
        self.assertEqual(self.kept(MISADDRESSED, 1)[0]["payload"], "forbidden")
        self.assertEqual([worker.message().payload for _ in range(301)],
                         [b"job"] * 300 + [b"time-out"])


if __name__ == "__main__":
    unittest.main()
