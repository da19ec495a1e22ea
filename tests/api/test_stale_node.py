"""All nodes give the same answers, or say that they cannot."""
import concurrent.futures
import contextlib
import itertools
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import send
from ctl import ctl
from harness import Cluster, wait_until

TIMEOUT = {"topic": "orders/close", "payload": "x", "delay_s": 900}
NAME = "/mqtt/delayed/names/"
CANCEL_ALL = "/mqtt/delayed/messages?topic=orders/%23"
RETAINED = "/mqtt/retainer/message/orders%2Fstate"


def call(node, method, path, body=None, **options):
    return send(node, method, "/api/v5" + path, body, **options)


def insist(node, *request):
    def attempt():
        response = call(node, *request)
        return response.status != 503 and response
    return wait_until(attempt, 60, "an answer other than 503")


def is_stale(node):
    with contextlib.suppress(OSError):
        return "Avocet-Stale" in call(node, "GET", "/cluster").headers


class StaleNodeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, relayed=True))

    def tearDown(self):
        self.cluster.network.heal()
        for node in self.cluster.nodes:
            insist(node, "DELETE", CANCEL_ALL)
            node.wait_serving(60)

    def assert_refused(self, *request, **options):
        response = call(*request, **options)
        self.assertEqual(response.status, 503, (request, response))
        self.assertTrue(response.body["refused"])

    def test_an_isolated_leader(self):
        node, other = self.cluster.leader(), self.cluster.followers()[0]
        insist(node, "PUT", "/tenants/shop", {"users": ["shop"], "topics": ["orders/#"]})
        key = insist(node, "POST", "/api_key",
                     {"name": "shop", "role": "administrator", "tenant": "shop"})
        team = ("shop", key.body["api_secret"])
        insist(node, "PUT", NAME + "paid", TIMEOUT)
        self.cluster.network.isolate(node.number)
        self.cluster.network.reset(node.number, other.number)
        insist(other, "DELETE", NAME + "paid")
        self.assert_refused(node, "GET", NAME + "paid")
        row = insist(other, "PUT", NAME + "pending", TIMEOUT).body
        insist(other, "POST", "/publish", {"topic": "orders/state", "payload": "x", "retain": True})

        by_id = "/mqtt/delayed/messages/1/" + row["msgid"]
        for request in [("GET", NAME + "pending"), ("GET", by_id), ("GET", RETAINED),
                        ("GET", "/clients/new"), ("DELETE", CANCEL_ALL), ("DELETE", RETAINED),
                        ("DELETE", "/mqtt/retainer/messages"), ("DELETE", "/banned")]:
            self.assert_refused(node, *request)
        self.assert_refused(node, "DELETE", by_id, user=team)
        self.assertEqual(send(node, "GET", "/api/v4/clients").headers["Avocet-Stale"], "true")

        for path in ["/mqtt/delayed/messages", "/tenants/shop", "/cluster"]:
            response = call(node, "GET", path)
            self.assertEqual((response.status, response.headers["Avocet-Stale"]), (200, "true"))
        self.assertNotIn("Avocet-Stale", call(other, "GET", "/tenants/shop").headers)
        # The shipped queries leave out its metrics by this one.
        self.assertIn("\navocet_cluster_lease 0\n", call(node, "GET", "/prometheus/stats").body)
        self.assertIn("may be stale", ctl(node, "delayed", "list").stderr)
        self.assertEqual(ctl(node, "--json", "alarms").stderr, "")

        self.assertEqual(call(node, "GET", "/whoami", user=team).status, 200)
        self.assertEqual(call(node, "GET", "/listeners/none").status, 404)
        self.assertLess(call(node, "POST", "/listeners/tcp:default/restart").status, 300)

    def assert_failed_changes_are_dropped(self, node, end_outage):
        wait_until(lambda: is_stale(node), 60, "the node has no quorum")
        changes = [("DELETE", NAME + "kept"), ("PUT", NAME + "late", TIMEOUT),
                   ("POST", "/publish", {"topic": "late", "payload": "x", "retain": True})]
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            responses = list(pool.map(lambda each: call(node, *each), changes))
        self.assertEqual({response.status for response in responses}, {503})
        self.assertEqual(responses[-1].body["message"], "failed_to_dispatch")
        self.assertRegex(responses[-1].body["reason"],
                         "this node has no quorum.*may still be published")
        end_outage()
        insist(node, "PUT", NAME + "next", TIMEOUT)
        paths = [NAME + "kept", NAME + "late", "/mqtt/retainer/message/late"]
        self.assertEqual([insist(node, "GET", path).status for path in paths], [200, 404, 404])

    def restart_cut_off(self, node):
        node.terminate()
        self.cluster.network.isolate(node.number)
        node.start()

    def test_a_starting_node_drops_the_changes_that_got_503(self):
        node = self.cluster.followers()[0]
        insist(node, "PUT", NAME + "kept", TIMEOUT)
        self.restart_cut_off(node)
        self.assert_failed_changes_are_dropped(node, self.cluster.network.heal)

    @tier.deep_only
    def test_the_last_running_node_drops_the_changes_that_got_503(self):
        node, others = self.cluster.leader(), self.cluster.followers()
        insist(node, "PUT", NAME + "kept", TIMEOUT)
        for other in others:
            other.kill()
        self.assert_failed_changes_are_dropped(node, lambda: [each.start() for each in others])
        for other in others:
            other.wait_serving(60)

    @tier.deep_only
    def test_changes_wait_in_order_for_a_quorum_that_returns_in_time(self):
        node = self.cluster.followers()[0]
        self.restart_cut_off(node)
        wait_until(lambda: is_stale(node), 60, "the node has no quorum")
        consumer = mqtt.Client(self.cluster.leader().mqtt, "consumer")
        self.addCleanup(consumer.disconnect)
        consumer.subscribe("held/#", 0)
        topics = [f"held/{number}" for number in range(20)]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            bulk = pool.submit(call, node, "POST", "/publish/bulk",
                               [{"topic": topic, "payload": "x"} for topic in topics])
            self.assertFalse(concurrent.futures.wait([bulk], 0.3).done)
            self.cluster.network.heal()
            self.assertEqual(bulk.result().status, 200)
        self.assertEqual([consumer.receive().topic for _ in topics], topics)

    def test_a_node_that_catches_up_over_a_slow_link(self):
        leader, node = self.cluster.leader(), self.cluster.followers()[0]
        self.assertEqual(insist(node, "GET", NAME + "large").status, 404)
        self.cluster.network.throttle(leader.number, node.number, 200000)
        insist(leader, "PUT", NAME + "large", {**TIMEOUT, "payload": "x" * 500000})
        self.assertEqual(insist(node, "GET", NAME + "large").status, 200)


class PagingTest(unittest.TestCase):
    def test_each_page_may_come_from_another_node(self):
        nodes = self.enterContext(Cluster(3)).nodes
        topics = [f"page/{number:02}" for number in range(30)]
        for number in range(10):
            client = mqtt.Client(nodes[number % 3].mqtt, f"pager-{number}", clean=number > 1)
            self.addCleanup(client.disconnect)
            client.subscribe(topics[number::10], 1)
        paths = ["/subscriptions?", "/subscriptions?qos=1&", "/topics?"]
        for path, limit in itertools.product(paths, [4, 10]):
            found = []
            for page in range(1, 10):
                body = insist(nodes[page % 3], "GET", f"{path}limit={limit}&page={page}").body
                found += [row["topic"] for row in body["data"]]
                if not body["meta"]["hasnext"]:
                    break
            self.assertEqual(sorted(found), topics, (path, limit))


if __name__ == "__main__":
    unittest.main()
