"""Time-outs by name over HTTP."""
import base64
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase, send

NAMES = "/mqtt/delayed/names/"
LATER = {"topic": "orders/timeout", "payload": "42", "qos": 1, "delay_s": 3600}


class TimeoutTest(ApiCase):
    node_count = 3

    def subscriber(self, topic, **options):
        client = mqtt.Client(self.node.mqtt, self.id(), version=5, **options)
        self.addCleanup(client.close)
        client.subscribe(topic, qos=1)
        return client

    def test_put_replaces_and_delete_cancels(self):
        before = self.get("/mqtt/delayed")["count"]
        self.call(200, "PUT", NAMES + "order-1", LATER)
        self.call(200, "PUT", NAMES + "order-1", {
            "topic": "orders/timeout", "payload": {"id": 1}, "due_at": "+2h", "every_s": "1m",
            "times": 3})
        self.assertEqual(self.get("/mqtt/delayed")["count"], before + 1)
        for node in self.nodes:
            row = send(node, "GET", "/api/v5" + NAMES + "order-1").body
            self.assertEqual((row["name"], base64.b64decode(row["payload"]), row["delayed_every"],
                              row["delayed_times"]), ("order-1", b'{"id":1}', 60, 3))
            self.assertAlmostEqual(row["delayed_remaining"], 7200, delta=60)
        self.call(204, "DELETE", NAMES + "order-1")
        self.call(404, "DELETE", NAMES + "order-1")
        self.call(404, "GET", NAMES + "order-1")

    def test_only_the_last_version_fires(self):
        reader = self.subscriber("fires")
        self.call(200, "PUT", NAMES + "f", dict(LATER, topic="fires", payload="old"))
        self.call(200, "PUT", NAMES + "f", dict(LATER, topic="fires", delay_s="200ms"))
        self.assertEqual(reader.message().payload, b"42")
        self.call(404, "GET", NAMES + "f")

    def test_names_belong_to_the_caller(self):
        key = self.call(200, "POST", "/api_key", {"name": "shop", "role": "publisher"}).body
        shop = ("shop", key["api_secret"])
        self.call(200, "PUT", NAMES + "mine", LATER, user=shop)
        self.call(404, "DELETE", NAMES + "mine")
        self.call(404, "GET", NAMES + "mine?username=shop")
        self.call(403, "GET", NAMES + "mine?username=ann", user=shop)
        self.call(204, "DELETE", NAMES + "mine", user=shop)

    def test_an_administrator_can_use_the_names_of_an_mqtt_user(self):
        ann = self.subscriber("ann/#", username="ann")
        ann.publish("$delayed/3600;id=hers/ann/1", b"x", qos=1)
        self.call(404, "GET", NAMES + "hers")
        self.assertEqual(self.get(NAMES + "hers?username=ann")["topic"], "ann/1")
        self.call(200, "PUT", NAMES + "hers?username=ann",
                  dict(LATER, topic="ann/2", delay_s="100ms"))
        self.assertEqual(ann.message().topic, "ann/2")
        self.call(404, "DELETE", NAMES + "hers?username=ann")

    def test_invalid_schedules_are_refused(self):
        for fields, text in (
                ({"delay_s": None}, "either"), ({"due_at": "+1h"}, "either"),
                ({"delay_s": -5}, "delay_s"), ({"delay_s": None, "due_at": 900}, "due_at"),
                ({"delay_s": None, "delay": 5}, "did you mean delay_s"), ({"times": 2}, "every_s"),
                ({"every_s": 60, "until": "+1m"}, "until"), ({"payload": ""}, "DELETE"),
                ({"cron": "* * *"}, "five fields"), ({"topic": "$delayed/5/a"}, "destination")):
            self.refused(text, "PUT", NAMES + "bad", dict(LATER, **fields))
        self.refused("invalid name", "PUT", NAMES + "a%2Fb", LATER)
        self.call(404, "GET", NAMES + "bad")


if __name__ == "__main__":
    unittest.main()
