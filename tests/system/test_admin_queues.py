"""Listing backlogs and dead letters over HTTP, and replaying dead letters."""
import unittest
import urllib.parse

import jsonschema

import mqtt
from api_case import ApiCase


def group_path(subscription):
    return "/shared_groups/" + urllib.parse.quote(subscription, safe="")


class QueueTest(ApiCase):
    node_count = 3
    options = ("max_queue_head_messages 16",)

    def publish(self, topic, count):
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": topic, "payload": str(i), "qos": 1} for i in range(count)])

    def check_schema(self, name, rows):
        document = self.get("/openapi.json")
        schema = dict(document["components"]["schemas"][name], additionalProperties=False,
                      components=document["components"])
        self.assertTrue(rows)
        for row in rows:
            jsonschema.Draft202012Validator(schema).validate(row)

    def test_a_group_backlog_is_listed_from_memory_and_disk(self):
        path = group_path("$share/g/peek")
        self.call(200, "PUT", path, {"declared": True})
        self.publish("peek", 100)
        pages = [self.get(f"{path}/messages?payload=plain&limit=30&page={n}") for n in (1, 2, 3, 4)]
        self.assertEqual([row["payload"] for page in pages for row in page["data"]],
                         [str(i) for i in range(100)])
        self.assertEqual([page["meta"]["hasnext"] for page in pages], [True, True, True, False])
        self.check_schema("WaitingMessage", pages[0]["data"])
        group = self.get(path)
        self.assertEqual((group["depth"], group["inflight"]), (100, 0))
        self.assertGreater(self.get("/nodes")[0]["backlog_disk_messages"], 0)
        self.call(404, "GET", group_path("$share/g/none") + "/messages")

    def test_a_session_backlog_is_listed_from_memory_and_disk(self):
        away = mqtt.Client(self.node.mqtt, "away", version=5, clean=False, expiry=600)
        away.subscribe("session", qos=1)
        away.disconnect()
        self.publish("session", 100)
        payloads, position = [], "0"
        for _ in range(5):
            page = self.get("/clients/away/mqueue_messages?payload=plain&limit=30&position="
                            + position)
            payloads += [row["payload"] for row in page["data"]]
            position = page["meta"]["position"]
        self.assertEqual(payloads, [str(i) for i in range(100)])


if __name__ == "__main__":
    unittest.main()
