"""Pages and counts that come from an index equal those of a walk, and cost less."""
import itertools
import pathlib
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase
from harness import bulk_options, wait_until

DELAYED, RETAINED = "/mqtt/delayed/messages", "/mqtt/retainer/messages"


class SeekCase(ApiCase):
    def client(self, name, node=None, **options):
        client = mqtt.Client((node or self.node).mqtt, name, timeout=60, keepalive=0, **options)
        self.addCleanup(client.close)
        return client


class PagesTest(SeekCase):
    node_count = 2

    def check(self, path, key, expected):
        """Reads pages of three rows, also out of order and beyond the end."""
        whole = [row[key] for row in self.get(path + "&limit=1000")["data"]]
        self.assertCountEqual(whole, expected, path)
        pages = range(1, len(whole) // 3 + 3)
        for page in *pages, *reversed(pages):
            answer = self.get(f"{path}&limit=3&page={page}&with_count=true")
            self.assertEqual([row[key] for row in answer["data"]], whole[3 * page - 3:3 * page],
                             (path, page))
            self.assertEqual((answer["meta"]["count"], answer["meta"]["hasnext"]),
                             (len(whole), 3 * page < len(whole)), (path, page))

    def test_subscriptions(self):
        rows, clients = {}, {}
        for number, (node, clean, shares) in enumerate(
                itertools.product(self.nodes, (True, False), (True, False))):
            name = f"device-{number}"
            client = clients[name] = self.client(name, node, clean=clean)
            for index in range(9):
                topic = ("$share/g/" if shares and index % 2 else "") + f"{name}/{index}"
                for qos in 2, index % 3:  # the second replaces the first
                    client.subscribe(topic, qos)
                rows[topic] = (name, index % 3, not clean)
        for qos, durable in itertools.product((None, 0, 1, 2), (None, True, False)):
            query = f"&qos={qos}" * (qos is not None)
            query += f"&durable={str(durable).lower()}" * (durable is not None)
            self.check("/subscriptions?" + query, "topic",
                       [topic for topic, row in rows.items()
                        if qos in (None, row[1]) and durable in (None, row[2])])
        for name, client in clients.items():
            path = "/subscriptions?clientid=" + name
            own = [topic for topic, row in rows.items() if row[0] == name]
            self.check(path + "&qos=1", "topic", [topic for topic in own if rows[topic][1] == 1])
            for gone in own[0], own[4], own[3]:  # before and at the place where a page began
                self.get(path + "&limit=4&page=2")
                client.unsubscribe(gone)
                own.remove(gone)
                self.assertEqual(self.get(path + "&limit=5&page=2")["data"],
                                 self.get(f"/clients/{name}/subscriptions")[5:])
            self.check(path, "topic", own)
        self.assertEqual(self.get("/subscriptions?limit=1")["meta"]["count"], 6 * len(clients))

    def test_subscriptions_change_before_a_page(self):
        clients = [self.client(f"meter-{number}", clean=number == 3) for number in range(8)]
        for number, client in enumerate(clients):
            self.addCleanup(self.node.api, f"/api/v5/clients/meter-{number}/session", "DELETE")
            client.subscribe(["$share/meters/a", "$share/meters/b"], 0)
        for change in (lambda: clients[0].subscribe("plain", 1),
                       lambda: clients[0].unsubscribe("plain"),
                       lambda: clients[1].subscribe("$share/meters/c", 0),
                       lambda: clients[1].unsubscribe("$share/meters/a"),
                       lambda: self.call(204, "DELETE", "/clients/meter-2/session"),
                       lambda: self.call(204, "DELETE", "/clients/meter-3")):
            before = self.get("/subscriptions?limit=1000")["data"]
            self.get("/subscriptions?limit=10&page=2")
            change()
            wait_until(lambda: self.get("/subscriptions?limit=1000")["data"] != before, 60,
                       "the change")
            self.assertEqual(self.get("/subscriptions?limit=10&page=2")["data"],
                             self.get("/subscriptions?limit=1000")["data"][10:20])

    def test_clients_of_a_user(self):
        names = [f"pump-{number}" for number in range(12)]
        for number, name in enumerate(names):
            client = self.client(name, self.nodes[number % 2], clean=False, username="ann")
            self.addCleanup(self.node.api, f"/api/v5/clients/{name}/session", "DELETE")
            if number >= 8:
                client.disconnect()
        self.client(names[1], clean=False, username="bob")
        self.call(204, "DELETE", f"/clients/{names[2]}/session")
        wait_until(lambda: self.node.api(f"/api/v5/clients/{names[2]}")[0] == 404, 60, "its end")
        self.check("/clients?username=ann", "clientid", names[:1] + names[3:])
        self.check("/clients?username=bob", "clientid", names[1:2])
        self.check("/clients?username=ann&username=bob", "clientid", names[:2] + names[3:])
        self.check("/clients?", "clientid", names[:2] + names[3:])
        self.check("/clients?username=nobody", "clientid", [])
        offline = "/clients?username=ann&conn_state=disconnected"
        wait_until(lambda: self.get(offline)["meta"]["count"] == 4, 60, "four have left")
        self.check(offline, "clientid", names[8:])
        first = self.get("/clients_v2?username=ann&limit=6")
        rest = self.get("/clients_v2?username=ann&cursor=" + first["meta"]["cursor"])
        self.assertEqual(len({row["clientid"] for row in first["data"] + rest["data"]}), 10)

    def test_queues_beside_streams_and_their_policies(self):
        names = [f"$share/{group}/jobs/{n}" for group in ("!first", "last") for n in range(4)]
        for name in names:
            self.call(200, "PUT", "/shared_groups/" + name.replace("/", "%2F"), {"declared": True})
        for stream in "ab":
            self.call(200, "POST", "/streams", {"name": stream, "topic_filter": stream})
        walked = [row["subscription"] for row in self.get("/shared_groups?sort=depth")["data"]]
        self.assertLessEqual(set(names), set(walked))
        self.check("/shared_groups?", "subscription", walked)
        self.check("/shared_policies?", "subscription", names)

    def test_retained_messages(self):
        topics = ["$app/state", *(f"state/{number}" for number in range(10))]
        self.node.api("/api/v5/publish/bulk", "POST", [
            {"topic": topic, "payload": "x", "qos": 1, "retain": True} for topic in topics])
        self.check(RETAINED + "?", "topic", topics)

    def test_time_outs(self):
        names = [f"order-{number}" for number in range(14)]
        self.call(200, "POST", "/publish/bulk", [
            {"topic": "later", "payload": "x", "name": name, "delay_s": 9000 - 100 * number}
            for number, name in enumerate(names)])
        for name in names[2:4]:
            self.call(204, "DELETE", "/mqtt/delayed/names/" + name)
        del names[2:4]
        for order in "?", "?sort=due":
            self.check(DELAYED + order, "delayed_id", names)
        due = [row["expected_at"].replace("+", "%2B") for row in self.get(DELAYED)["data"]]
        self.check(f"{DELAYED}?due_from={due[9]}&due_to={due[2]}", "delayed_id", names[2:10])


@tier.deep_only
class CostTest(SeekCase):
    """A walk would make one short page cost several times as much in a long list."""
    options = bulk_options()

    def cost(self, path):
        def cpu_ns():
            return sum(int((task / "schedstat").read_text().split()[0])
                       for task in pathlib.Path(f"/proc/{self.node.process.pid}/task").iterdir())

        costs = []
        for _ in range(20):
            before = cpu_ns()
            self.assertEqual(len(self.get(path + "&limit=10")["data"]), 10, path)
            costs.append(cpu_ns() - before)
        return min(costs)

    def check(self, add, size, *paths):
        """`add` creates the rows of a range. In a path, {last} is the number of the last page."""
        add(range(100))
        short = [self.cost(path.format(last=10)) for path in paths]
        for first in range(100, size, 100):
            add(range(first, first + 100))
        for path, cost in zip(paths, short):
            with self.subTest(path=path):
                self.assertLess(self.cost(path.format(last=size // 10)), 3 * cost)

    def test_subscriptions(self):
        clients = [self.client("clean"), self.client("stored", clean=False)]
        self.check(lambda rows: [each.subscribe([f"t/{n}" for n in rows], 1) for each in clients],
                   30_000, "/subscriptions?qos=1", "/subscriptions?clientid=clean&page={last}",
                   "/subscriptions?clientid=stored&page={last}")

    def test_clients_of_a_user(self):
        def add(rows):
            for n in rows:
                client = mqtt.Client(self.node.mqtt, f"device-{n}", clean=False, username="fleet")
                client.subscribe(f"devices/{n}", 1)
                client.disconnect()

        self.check(add, 8000, "/clients?username=fleet&page={last}", "/clients?page={last}",
                   "/subscriptions?page={last}")

    def test_queues(self):
        workers = [self.client(f"worker-{n}") for n in range(2)]
        self.check(lambda rows: workers[rows[0] // 25_000].subscribe(
            [f"$queue/jobs/{n}" for n in rows], 0), 50_000, "/shared_groups?page={last}")
        for n, worker in enumerate(workers):
            worker.close()  # with a sanitizer, this keeps the node busy well into the next test
            path = f"/api/v5/subscriptions?clientid=worker-{n}"
            wait_until(lambda path=path: self.node.api(path)[1].get("data") == [], 120,
                       "the subscriptions end")

    def test_retained_messages(self):
        self.check(lambda rows: self.node.api("/api/v5/publish/bulk", "POST", [
            {"topic": f"state/{n}", "payload": "x", "retain": True} for n in rows]), 10_000,
            RETAINED + "?page={last}&with_count=true")

    def test_time_outs(self):
        self.check(lambda rows: self.call(200, "POST", "/publish/bulk", [
            {"topic": "later", "payload": "x", "delay_s": 9000}] * len(rows)), 10_000,
            DELAYED + "?page={last}", DELAYED + "?sort=due&page={last}")


if __name__ == "__main__":
    unittest.main()
