"""Searching dead letters, changing the matches, and ids that do not exist."""
import concurrent.futures
import json
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase
from ctl import ctl
from harness import wait_until


class LetterSearchTest(ApiCase):
    def setUp(self):
        self.topic = self._testMethodName
        self.group = f"$queue/{self.topic}/#"
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")
        self.letters = self.path + "/dead_letters"
        self.call(200, "PUT", self.path, {"declared": True})

    def bury(self, count):
        """Letter i has the payload i, and a topic that ends in i % 3."""
        worker = mqtt.Client(self.node.mqtt, "worker", version=5, timeout=60)
        worker.subscribe(self.group, qos=1)
        self.call(200, "POST", "/publish/bulk", [
            {"topic": f"{self.topic}/{i % 3}", "payload": str(i), "qos": 1}
            for i in range(count)])
        for _ in range(count):
            rejected = worker.message(ack=False).id.to_bytes(2, "big") + b"\x80"
            worker.send(mqtt.packet(mqtt.PUBACK, 0, rejected))
        wait_until(lambda: self.get(self.path)["dead_letters_stored"] == count, 60, "the letters")
        worker.disconnect()
        return self.get(self.letters + "?limit=1000")["data"]

    def search(self, **query):
        page = self.get(f"{self.letters}?payload=plain&{urllib.parse.urlencode(query)}")
        return [int(row["payload"]) for row in page["data"]], page["meta"]

    def ctl(self, *words, code=0):
        done = ctl(self.node, *words, code=code)
        return done.stdout + done.stderr

    def test_filters(self):
        rows = self.bury(12)
        self.assertEqual(self.search(topic="+/1")[0], [1, 4, 7, 10])
        self.assertEqual(self.search(topic="+/1", reason="rejected")[0], [1, 4, 7, 10])
        self.assertEqual(self.search(topic="+/1", reason="max_age")[0], [])
        self.assertEqual(self.search(delayed_id="unknown")[0], [])
        time = rows[5]["dead_at"]
        self.assertEqual(self.search(gte_dead_at=time, lte_dead_at=time)[0],
                         [i for i, row in enumerate(rows) if row["dead_at"] == time])
        self.assertEqual(self.search(gte_dead_at="+1h")[0], [])
        self.assertEqual(self.search(lte_dead_at="2020-01-01")[0], [])

        first, meta = self.search(topic="+/1", limit=2)
        self.assertEqual((first, meta["hasnext"], meta.get("count")), ([1, 4], True, None))
        for rest in ({"page": 2}, {"cursor": meta["cursor"]}, {"cursor": rows[0]["id"] + "-2"}):
            second, meta = self.search(topic="+/1", limit=2, **rest)
            self.assertEqual((second, meta["hasnext"]), ([7, 10], False))

        self.refused("max_deliveries", "GET", self.letters + "?reason=bored")
        self.refused("a/#/b", "GET", self.letters + "?topic=a/%23/b")
        self.refused("ends before", "GET", self.letters + "?gte_dead_at=%2B1h&lte_dead_at=now")
        self.refused("topic", "DELETE", self.letters + "?topic=a")

    def test_a_time_out_is_found_by_its_name(self):
        client = mqtt.Client(self.node.mqtt, "shop", version=5, timeout=60)
        self.addCleanup(client.close)
        for order in range(3):
            client.publish(f"$delayed/1;id=order-{order}/unheard", str(order), 1)
        self.letters = "/mqtt/delayed/unmatched"
        wait_until(lambda: len(self.search()[0]) == 3, 60, "the letters")
        self.assertEqual(self.search(delayed_id="order-1")[0], [1])
        self.assertEqual(self.ctl("dead-letters", "delete", "$delayed", "--name", "order-1"),
                         "deleted: 1\n")
        self.assertRegex(self.ctl("dead-letters", "list", "$delayed"), "(?s)order-0.*order-2")

    def test_an_unknown_id_fails_a_replay_and_changes_nothing(self):
        ids = [row["id"] for row in self.bury(5)]
        self.call(200, "DELETE", self.letters, {"ids": [ids[2]]})
        for unknown in (ids[2], f"{int(ids[4], 16) + 1:016x}", "00000fff00000000"):
            selection = {"ids": [ids[3], unknown, ids[0]]}
            self.refused(unknown, "POST", self.letters + "/replay", selection, status=404)
            self.call(200, "DELETE", self.letters, {"ids": [unknown]})
        self.assertIn("no dead letter", self.ctl("dead-letters", "replay", self.group, ids[2],
                                                 code=1))
        self.assertEqual(self.search()[0], [0, 1, 3, 4])
        selection = {"ids": [ids[4], "00000fff00000000"], "ignore_missing": True}
        self.call(200, "POST", self.letters + "/replay", selection)
        self.ctl("dead-letters", "replay", self.group, ids[0], ids[1], ids[3])
        wait_until(lambda: self.get(self.path)["depth"] == 4, 60, "the replay")
        self.ctl("dead-letters", "replay", self.group, ids[0], code=1)

    @tier.deep_only
    def test_matches_that_disappear_do_not_stop_the_change(self):
        """Letters expire, or make room for new ones, between the search and the change."""
        self.bury(900)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [pool.submit(self.ctl, "dead-letters", "delete", self.group, "--topic", topic)
                    for topic in ("#", "+/+", "+/1")]
        for run in runs:
            run.result()
        self.assertEqual(self.search()[0], [])

    def test_avocetctl_changes_the_matches(self):
        self.bury(330)
        found = json.loads(self.ctl("dead-letters", "list", self.group, "--topic", "+/2", "--json",
                                    "--reason", "rejected", "--to", "+1h", "--limit", "500"))
        self.assertEqual(len(found["data"]), 110)
        self.assertEqual(self.ctl("dead-letters", "list", self.group).count(" NAME "), 1)
        self.assertEqual(self.ctl("dead-letters", "replay", self.group, "--topic", "+/0"),
                         "replayed: 110\n")
        self.assertEqual(self.ctl("dead-letters", "delete", self.group, "--topic", "+/1"),
                         "deleted: 110\n")
        self.assertEqual(self.ctl("dead-letters", "delete", self.group, "--from", "+1h"),
                         "deleted: 0\n")
        self.ctl("dead-letters", "delete", self.group, "--topic", "+/2", "--all", code=2)
        self.ctl("dead-letters", "list", "--topic", "+/2", code=2)
        self.assertEqual(self.search(limit=500)[0], list(range(2, 330, 3)))
        self.assertEqual(self.get(self.path)["depth"], 110)

        header, *lines = self.ctl("groups", "list").splitlines()
        line, = [line for line in lines if line.startswith(self.group)]
        self.assertEqual(line[header.index("DEAD LETTERS"):].split()[0], "110")


if __name__ == "__main__":
    unittest.main()
