"""with_count gives the number of a search's matches, and leaves its rows and pages as they are."""
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import wait_until

SECONDS = 60
QUEUE = "/shared_groups/%24queue%2Fjobs%2F%2B"


class CountsTest(ApiCase):
    def publish(self, prefix, **fields):
        """Seven of ten messages go to PREFIX/a."""
        self.node.api("/api/v5/publish/bulk", "POST", [
            {"topic": f"{prefix}/{level}" + (f"/{n}" if "retain" in fields else ""),
             "payload": "x", "qos": 1, **fields} for n, level in enumerate("aabaabaaab")])

    def check(self, search, key):
        for page, rows in (1, 3), (3, 1), (4, 0), (9, 0):
            with self.subTest(search=search, page=page):
                path = f"{search}&limit=3&page={page}"
                plain, counted = self.get(path), self.get(path + "&with_count=true")
                self.assertEqual((counted["meta"]["count"], counted["meta"]["hasnext"]),
                                 (7, page == 1))
                self.assertEqual(len(counted["data"]), rows)
                self.assertEqual(*([row[key] for row in one["data"]] for one in (plain, counted)))

    def check_cursor(self, search, key):
        first = self.get(search + "&limit=3&with_count=true")
        rest = self.get(f"{search}&with_count=true&cursor={first['meta']['cursor']}")
        self.assertNotIn("count", rest["meta"])
        self.assertEqual([row[key] for row in first["data"] + rest["data"]],
                         [row[key] for row in self.get(search)["data"]])

    def test_clients_and_subscriptions(self):
        for n in range(10):
            client = mqtt.Client(self.node.mqtt, f"{'pump' if n < 7 else 'fan'}-{n}")
            self.addCleanup(client.close)
            client.subscribe("pumps/#" if n < 7 else "fans/#")
        self.check("/clients?like_clientid=pump", "clientid")
        self.check("/subscriptions?match_topic=pumps/1", "clientid")

    def test_retained_messages(self):
        self.publish("state", retain=True)
        self.check("/mqtt/retainer/messages?topic=state/a/%2B", "topic")
        self.publish("$app", retain=True)
        listed = self.get("/mqtt/retainer/messages")
        self.assertEqual((len(listed["data"]), listed["meta"]["count"]), (20, 20))

    def test_delayed_messages(self):
        self.publish("later", delay_s=900)
        for order in "", "&sort=due":
            self.check("/mqtt/delayed/messages?topic=%2B/a" + order, "msgid")
            self.check_cursor("/mqtt/delayed/messages?topic=%2B/a" + order, "msgid")

    def test_dead_letters(self):
        self.call(200, "PUT", QUEUE, {"max_age_s": 1, "on_max_age": "dead_letter"})
        self.publish("jobs")
        wait_until(lambda: self.get(QUEUE)["dead_letters_stored"] == 10, SECONDS, "the letters")
        self.check(QUEUE + "/dead_letters?topic=jobs/a", "id")
        self.check_cursor(QUEUE + "/dead_letters?topic=jobs/a", "id")
        letter = self.get(QUEUE + "/dead_letters")["data"][4]
        for msgid in letter["msgid"], letter["msgid"][16:].upper():
            self.assertEqual(self.get(f"{QUEUE}/dead_letters?msgid={msgid}")["data"], [letter])
        for msgid in "12", 16 * "x":
            self.refused("invalid msgid", "GET", f"{QUEUE}/dead_letters?msgid={msgid}")


if __name__ == "__main__":
    unittest.main()
