"""Cron schedules over MQTT 5.0 and HTTP."""
import datetime
import time
import unittest
import zoneinfo

import mqtt
from harness import Cluster

NAMES = "/api/v5/mqtt/delayed/names/"


def user_properties(**pairs):
    return b"".join(b"\x26" + mqtt.text("delayed-" + name) + mqtt.text(value)
                    for name, value in pairs.items())


def due_time(row):
    return datetime.datetime.fromisoformat(row["due_at"])


class Cron(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(3)
        for node in cluster.nodes[1:]:  # only the first has zone data
            node.env["TZDIR"] = node.dir
        cls.nodes = cluster.__enter__().nodes
        cls.addClassCleanup(cluster.__exit__, None, None, None)

    def publish(self, **pairs):
        client = mqtt.Client(self.nodes[0].mqtt, version=5, username="alice")
        return client.publish("$delayed/0/report", "x", 1,
                              properties=user_properties(**pairs))

    def test_a_schedule_fires_and_moves_on_without_zone_data(self):
        subscriber = mqtt.Client(self.nodes[1].mqtt, version=5)
        subscriber.subscribe("report", 1)
        self.assertEqual(self.publish(id="daily", cron="30 6 * * *",
                                      timezone="Asia/Kathmandu").reason, 0)
        path = NAMES + "daily?username=alice"
        row = self.nodes[2].api(path)[1]
        self.assertEqual((row["delayed_cron"], row["delayed_timezone"]),
                         ("30 6 * * *", "Asia/Kathmandu"))
        status, _ = self.nodes[2].api(
            "/api/v5/mqtt/delayed/messages/avocet1@127.0.0.1/" + row["msgid"],
            "PUT", {"expected_at": int(time.time() * 1000) + 100})
        self.assertLess(status, 300)
        self.assertEqual(subscriber.message().properties, b"")
        for due in (due_time(row), due_time(self.nodes[1].api(path)[1])):
            local = due.astimezone(zoneinfo.ZoneInfo("Asia/Kathmandu"))
            self.assertEqual(local.time(), datetime.time(6, 30))
            self.assertLess(abs(due.timestamp() - time.time() - 43200), 43260)

    def test_an_invalid_schedule_is_refused_with_its_cause(self):
        for pairs, cause in (({"cron": "61 * * * *"}, b"minute"),
                             ({"cron": "@daily", "timezone": "X"}, b"zone"),
                             ({"cron": "@daily", "every": "5"}, b"conflicts"),
                             ({"timezone": "UTC"}, b"conflicts")):
            answer = self.publish(**pairs)
            self.assertEqual(answer.reason, 0x90)
            self.assertIn(cause, answer.body)

    def test_over_http(self):
        body = {"topic": "t", "payload": "x", "cron": "0 9 * * MON",
                "timezone": "America/New_York", "times": 2}
        status, row = self.nodes[0].api(NAMES + "weekly", "PUT", body)
        self.assertEqual((status, row["delayed_times"]), (200, 2))
        local = due_time(row).astimezone(zoneinfo.ZoneInfo(body["timezone"]))
        self.assertEqual((local.weekday(), local.hour), (0, 9))
        status, error = self.nodes[1].api(NAMES + "weekly", "PUT", body)
        self.assertEqual(status, 400)
        self.assertIn("tzdata", error["message"])


if __name__ == "__main__":
    unittest.main()
