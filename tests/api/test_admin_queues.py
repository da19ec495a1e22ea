"""Listing backlogs and dead letters over HTTP, and replaying dead letters."""
import unittest
import urllib.parse

import jsonschema

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import wait_until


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
        first = self.get("/clients/away/mqueue_messages?payload=plain&limit=1&position=none")
        self.assertEqual([row["payload"] for row in first["data"]], ["0"])
        for limit in (1, 30, 100, 101):  # and by the rule of all other lists
            path = f"/clients/away/mqueue_messages?payload=plain&limit={limit}"
            pages = [self.get(path)]
            while pages[-1]["meta"]["hasnext"] and len(pages) <= 100:
                pages.append(self.get(path + "&cursor=" + pages[-1]["meta"]["cursor"]))
            self.assertFalse(pages[-1]["meta"]["hasnext"])
            self.assertEqual([row["payload"] for page in pages for row in page["data"]], payloads)

    def test_a_refused_publish_is_answered_as_described(self):
        document = self.get("/openapi.json")
        self.call(200, "PUT", group_path("$queue/full"), {"max_messages": 1})
        message = {"topic": "full", "payload": "x", "qos": 1}
        self.call(200, "POST", "/publish", message)
        for path, body in (("/publish", message), ("/publish/bulk", [message, message])):
            described = document["paths"][path]["post"]["responses"]["503"]["content"]
            jsonschema.validate(self.call(503, "POST", path, body).body, dict(
                described["application/json"]["schema"], components=document["components"]))

    def test_dead_letters_are_listed_replayed_and_deleted(self):
        path = group_path("$share/g/jobs")
        letters = path + "/dead_letters"
        self.call(200, "PUT", path, {"declared": True, "dead_letter_max_bytes": "1MiB",
                                     "dead_letter_max_age_s": "2h"})
        policy = self.get(path)["policy"]
        self.assertEqual((policy["dead_letter_max_bytes"], policy["dead_letter_max_age_s"]),
                         (1 << 20, 7200))
        self.assertEqual(self.get(letters)["data"], [])
        worker = mqtt.Client(self.node.mqtt, "worker", version=5)
        self.addCleanup(worker.close)
        worker.subscribe("$share/g/jobs", qos=1)
        self.publish("jobs", 6)
        for _ in range(6):
            rejected = worker.message(ack=False).id.to_bytes(2, "big") + b"\x80"
            worker.send(mqtt.packet(mqtt.PUBACK, 0, rejected))
        wait_until(lambda: self.get(path)["dead_letters_stored"] == 6, 10, "dead letters")
        rows = self.get(letters + "?payload=plain")["data"]
        self.check_schema("DeadLetter", rows)
        self.check_schema("DeadLetterQueue", self.get("/dead_letters")["data"])
        self.assertEqual([(r["payload"], r["reason"], r["last_consumer"]) for r in rows],
                         [(str(i), "rejected", "worker") for i in range(6)])
        self.assertIn('avocet_dead_letters_stored{subscription="$share/g/jobs"} 6',
                      self.get("/prometheus/stats"))

        self.assertEqual(self.call(200, "DELETE", f"{letters}?id={rows[1]['id']}").body["deleted"],
                         1)
        self.call(200, "POST", letters + "/replay", {"ids": [rows[3]["id"]]})
        self.assertEqual(worker.message().payload, b"3")
        self.assertEqual(self.call(200, "POST", letters + "/replay", {"ids": []}).body["replayed"],
                         0)
        first = self.get(letters + "?payload=plain&limit=2")
        for rest in ("page=2", "cursor=" + first["meta"]["cursor"]):
            second = self.get(f"{letters}?payload=plain&limit=2&{rest}")
            self.assertEqual([row["payload"] for row in first["data"] + second["data"]],
                             ["0", "2", "4", "5"])
            self.assertFalse(second["meta"]["hasnext"])
        self.assertEqual(self.call(200, "POST", letters + "/replay", {}).body["replayed"], 4)
        self.assertEqual([worker.message().payload for _ in range(4)], [b"0", b"2", b"4", b"5"])
        self.assertEqual(self.get(letters)["meta"]["count"], 0)

    def test_an_unmatched_delayed_message_can_be_replayed(self):
        path = "/mqtt/delayed/unmatched"
        self.call(200, "PUT", "/mqtt/delayed/names/n",
                  {"topic": "late", "payload": "x", "qos": 1, "delay_s": "50ms"})
        row, = wait_until(lambda: self.get(path)["data"], 10, "the message is kept")
        self.assertEqual((row["topic"], row["reason"]), ("late", "no_subscriber"))
        reader = mqtt.Client(self.node.mqtt, "late", version=5)
        self.addCleanup(reader.close)
        reader.subscribe("late", qos=1)
        self.call(200, "POST", path + "/replay", {})
        self.assertEqual(reader.message().payload, b"x")


if __name__ == "__main__":
    unittest.main()
