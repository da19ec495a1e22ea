"""Searching and cancelling delayed messages that are only on the disk."""
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import wait_until

MESSAGES = "/mqtt/delayed/messages"
COUNT = 900


def delay_s(number):
    return 10000 + 100 * (number * 7 % COUNT)


class SearchTest(ApiCase):
    def restart(self):
        self.assertEqual(self.node.terminate(), 0)
        self.node.start()
        self.node.wait_serving()

    def schedule(self, topic_of):
        self.call(200, "DELETE", MESSAGES)
        client = mqtt.Client(self.node.mqtt, "shop", username="ann")
        for i in range(COUNT):
            client.publish(f"$delayed/{delay_s(i)};id={i}/{topic_of(i)}", b"x", qos=1, wait=False)
        for _ in range(COUNT):
            client.expect(mqtt.PUBACK)
        self.restart()

    def names(self, query):
        """Follows the cursors."""
        found, cursor = [], ""
        for _ in range(COUNT):
            page = self.get(f"{MESSAGES}?limit=70&{query}{cursor}")
            found += [int(row["delayed_id"]) for row in page["data"]]
            if not page["meta"]["hasnext"]:
                break
            cursor = "&cursor=" + page["meta"]["cursor"]
        return found

    def test_filters_find_few_and_many_messages_in_both_orders(self):
        self.schedule(lambda i: "t/few" if i < 100 else "t/many")
        for query, numbers in (("topic=t/few", range(100)), ("topic=t/many", range(100, COUNT)),
                               ("topic=%2B/few", range(100)), ("topic=t", []),
                               ("delayed_id=17", [17]), ("delayed_id=17&topic=t/many", []),
                               ("username=ann&clientid=shop", range(COUNT)), ("username=bob", [])):
            self.assertEqual(self.names(query), list(numbers), query)
            self.assertEqual(self.names(query + "&sort=due"), sorted(numbers, key=delay_s), query)

    def test_a_page_is_limited_in_bytes(self):
        self.schedule(lambda i: "t" * 20000)
        self.refused("use a smaller limit", "GET", f"{MESSAGES}?limit={COUNT}")
        self.assertEqual(len(self.get(f"{MESSAGES}?limit=100&page=9")["data"]), 100)

    def test_cancellations_by_topic_survive_restarts(self):
        self.schedule(lambda i: f"orders/{i}")
        for i in range(0, COUNT, 6):
            self.call(204, "DELETE", f"{MESSAGES}/orders%2F{i}")
        for _ in range(2):
            self.call(404, "DELETE", f"{MESSAGES}/orders%2F6")
            self.assertEqual(self.names("username=ann"), [i for i in range(COUNT) if i % 6])
            self.restart()


class ListedNameTest(ApiCase):
    def test_a_name_is_found_as_the_list_prints_it(self):
        key = ("shop", self.call(200, "POST", "/api_key", {"name": "shop"}).body["api_secret"])
        path, timeout = "/mqtt/delayed/names/order-42", {"topic": "close", "payload": "42"}
        self.call(200, "PUT", path, {**timeout, "delay_s": 900})
        listed = self.get(MESSAGES)["data"][0]["delayed_id"]
        self.assertEqual(listed, "user:admin/order-42")
        self.call(200, "PUT", path + "?owner=self", {**timeout, "delay_s": 900}, user=key)
        for name, owners in ((listed, ["user:admin"]), ("order-42", ["user:admin", "key:shop"]),
                             ("user:ann/order-42", []), ("user:admin/", [])):
            records = self.get(f"/history?delayed_id={name}")["data"]
            self.assertEqual([record["owner"] for record in records], owners)
        self.call(200, "PUT", path, {**timeout, "delay_s": 1})
        wait_until(lambda: self.get(f"/mqtt/delayed/unmatched?delayed_id={listed}")["data"], 30,
                   "the dead letter is found")


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
