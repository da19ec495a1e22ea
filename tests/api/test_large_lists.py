"""Lists that take many slices, or that exceed the size of a response."""
import base64
import concurrent.futures
import http.client
import pathlib
import re
import select
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase, send
from harness import PASSWORD, bulk_options, wait_until

LONG = "x" * 60000


class ManyGroupsTest(ApiCase):
    options = ("shared_group $share linger_s=1",)

    def total(self, metric):
        text = self.get("/prometheus/stats")
        values = re.findall(rf"^avocet_{metric}\{{.*\}} (\d+)$", text, re.MULTILINE)
        self.assertEqual(len(values), 101)
        return sum(map(int, values))

    def test_each_group_and_list_of_dead_letters_counts_once(self):
        count = 9000
        names = [f"$queue/jobs/{i * 7919 % count}" for i in range(count)]
        worker = mqtt.Client(self.node.mqtt, "worker", timeout=60)
        for i in range(0, count, 100):
            self.assertEqual(set(worker.subscribe(names[i:i + 100], qos=1)), {1})
        for page in (1, 5, 9):
            listed = self.get(f"/shared_groups?limit=1000&page={page}")
            self.assertEqual(listed["meta"]["count"], count)
            self.assertEqual([row["subscription"] for row in listed["data"]],
                             sorted(names)[(page - 1) * 1000:page * 1000])
        self.assertEqual(self.total("shared_group_consumers"), count)

        shop = mqtt.Client(self.node.mqtt, "shop", timeout=60)
        for i in [*range(count), 77]:
            shop.publish(f"jobs/{i}", b"x", qos=1, wait=False)
        for _ in range(count + 1):
            shop.expect(mqtt.PUBACK)
        worker.close()
        wait_until(lambda: self.get("/shared_groups")["meta"]["count"] == 0, 60, "the groups end")
        self.assertEqual(self.total("dead_letters_stored"), count + 1)
        backlogs = self.get("/backlogs")
        self.assertEqual(backlogs["dead_letter_groups"], count)
        self.assertEqual(backlogs["dead_letters"][0]["subscription"], "$queue/jobs/77")
        listed = self.get("/dead_letters?limit=500&page=3")["data"]
        self.assertEqual([row["subscription"] for row in listed], sorted(names)[1000:1500])


class SlicesTest(ApiCase):
    COUNT = 10000
    LIST = f"/shared_groups?limit={COUNT}"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.names = sorted(f"$queue/jobs/{i}" for i in range(cls.COUNT))
        worker = mqtt.Client(cls.node.mqtt, "worker", timeout=60, keepalive=0)
        cls.addClassCleanup(worker.close)
        for i in range(0, cls.COUNT, 100):
            worker.subscribe(cls.names[i:i + 100], qos=1)

    def request(self, path, connection=None):
        if connection is None:
            connection = http.client.HTTPConnection(self.node.host, self.node.http, timeout=60)
            self.addCleanup(connection.close)
        connection.request("GET", path, headers={
            "Authorization": "Basic " + base64.b64encode(b"admin:" + PASSWORD.encode()).decode()})
        return connection

    def admin_ms(self):
        """The CPU time of the node's HTTP thread, which other load does not change."""
        for task in pathlib.Path(f"/proc/{self.node.process.pid}/task").iterdir():
            if (task / "comm").read_text().strip() == "admin":
                return int((task / "schedstat").read_text().split()[0]) / 1e6
        raise AssertionError("the node has no HTTP thread")

    def longest_wait(self):
        """The largest part of a list's CPU time that passes between two other calls."""
        other = self.request("/status")
        other.getresponse().read()
        used = [self.admin_ms()]
        listing = self.request(self.prefix + self.LIST)
        while len(used) < 2 or not select.select([listing.sock], [], [], 0)[0]:
            self.request("/status", other).getresponse().read()
            used.append(self.admin_ms())
        self.assertGreater(len(listing.getresponse().read()), self.COUNT)
        used.append(self.admin_ms())
        return max(after - before for before, after in zip(used, used[1:])) / (used[-1] - used[0])

    def test_other_calls_are_answered_while_a_list_is_written(self):
        # On a busy machine, this test may itself pause between two calls.
        self.assertTrue(any(self.longest_wait() < 0.2 for _ in range(20)))

    def test_lists_take_turns_and_may_be_abandoned(self):
        for _ in range(2):
            self.request(self.prefix + self.LIST).close()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            groups, own, paged = pool.map(self.get, (
                self.LIST, "/clients/worker/subscriptions",
                "/subscriptions?clientid=worker&limit=4000&page=2"))
        self.assertEqual([row["subscription"] for row in groups["data"]], self.names)
        self.assertEqual(groups["meta"], {"page": 1, "limit": self.COUNT, "count": self.COUNT,
                                          "hasnext": False})
        self.assertEqual(len(own), self.COUNT)
        self.assertEqual(paged["data"], own[4000:8000])

    def test_no_list_times_out_in_the_queue_and_a_shorter_one_passes(self):
        waiting = [self.request(self.prefix + self.LIST) for _ in range(10)]
        select.select([each.sock for each in waiting], [], [], 60)
        self.assertEqual(len(self.get("/shared_groups?limit=500")["data"]), 500)
        answered = select.select([each.sock for each in waiting], [], [], 0)[0]
        self.assertLess(len(answered), len(waiting))
        self.assertEqual([each.getresponse().status for each in waiting], [200] * len(waiting))

    def test_version_4_has_its_own_frame(self):
        body = send(self.node, "GET", f"/api/v4/subscriptions?_limit={self.COUNT}").body
        self.assertEqual(list(body), ["code", "data", "meta"])
        self.assertEqual(body["data"], self.get(f"/subscriptions?limit={self.COUNT}")["data"])
        self.assertEqual(len(body["data"]), self.COUNT)


class LongNamesTest(ApiCase):
    node_count = 2
    options = bulk_options()

    def test_a_client_id_is_not_copied_without_bound(self):
        client_id = LONG[:15000]  # it must fit into a URL
        other = self.cluster.leader()
        for node, clean in ((self.node, True), (other, True), (self.node, False)):
            with self.subTest(here=node is self.node, clean=clean):
                client = mqtt.Client(node.mqtt, client_id, clean=clean)
                for i in range(12):
                    client.subscribe([f"t/{i}/{k}" for k in range(100)])
                self.refused("without clientid", "GET", f"/clients/{client_id}/subscriptions")
                self.refused("use a smaller limit", "GET", "/subscriptions?limit=2000")
                rows = self.get("/subscriptions?limit=200&page=6")["data"]
                self.assertEqual(len({row["topic"] for row in rows}), 200)
                self.assertEqual(self.get("/topics")["meta"]["count"], 1200)

    def test_a_group_says_how_many_members_it_omits(self):
        members = [mqtt.Client(self.node.mqtt, f"{i}{LONG}") for i in range(290)]
        for member in members:
            member.subscribe("$share/g/t", wait=False)
        for member in members:
            member.suback()
        response = self.call(200, "GET", "/shared_groups/%24share%2Fg%2Ft")
        self.assertLess(len(response.body["members"]), 290)
        self.assertEqual(len(response.body["members"]) + response.body["members_omitted"], 290)
        self.assertIn("members are omitted", response.warnings[0])


class OtherNodeTest(ApiCase):
    node_count = 2

    def test_a_client_id_is_not_transferred_with_each_row(self):
        other = self.cluster.leader()
        clients = {name: mqtt.Client(other.mqtt, name + LONG) for name in "abc"}
        for name, client in clients.items():
            for i in range(20):
                client.subscribe([f"{name}/{i}/{k}" for k in range(100)])
        # With a client id in each row, the other node would send 360 MB.
        self.assertEqual(self.get("/topics")["meta"]["count"], 6000)
        # This page spans two clients, and two responses of the other node.
        rows = self.get("/subscriptions?limit=45&page=45")["data"]
        self.assertEqual(len({row["topic"] for row in rows}), 45)
        self.assertEqual(len({row["clientid"] for row in rows}), 2)
        for row in rows:
            self.assertEqual(row["clientid"], row["topic"][0] + LONG)


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
