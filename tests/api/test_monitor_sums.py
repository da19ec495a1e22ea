"""The charts and rates of a cluster are true while its clients move, and when a node fails."""
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase
from harness import Cluster, wait_until
from testlib.clock import DAY, HOUR, MINUTE, WEEK, Clock

SECONDS = 90
SAMPLE_S = 10
RECORDED_AFTER_S = 5.3
CLIENTS = 6
FINE, WIDE = "/monitor?latest=3600", "/monitor?latest=7200"  # points of 10 s and 20 s


class SumsTest(ApiCase):
    node_count = 3

    def connect(self, node):
        return [mqtt.Client(node.mqtt, f"device-{i}", timeout=SECONDS) for i in range(CLIENTS)]

    def await_next_point(self):
        before = self.get(FINE)[-1:]
        wait_until(lambda: self.get(FINE)[-1:] not in (before, []), SECONDS, "a point")

    def test_moved_clients_count_once_and_a_dead_node_s_share_stays(self):
        others = [node for node in self.nodes if node is not self.node]
        self.await_next_point()
        for node in *others, *others:  # so that both halves of a wide point differ
            clients = self.connect(node)
            for client in clients:
                client.publish("readings", b"x", qos=1)
            self.await_next_point()
        for client in clients:
            client.disconnect()
        self.await_next_point()
        self.assertEqual(max(point["connections"] for point in self.get(WIDE)), CLIENTS)

        before = self.get(FINE)
        self.assertEqual(sum(point["received"] for point in before), 4 * CLIENTS)
        others[0].kill()
        self.assertEqual(self.get(FINE)[:len(before) - 1], before[:-1])
        self.node.terminate()
        self.node.start()
        self.node.wait_serving(SECONDS)
        self.assertEqual(self.get(FINE)[:len(before) - 1], before[:-1])


class CrashTest(ApiCase):
    node_count = 3

    def past(self, nodes, until_ms):
        return [[(p["time_stamp"], p["received"]) for p in node.api("/api/v5" + FINE)[1]
                 if p["time_stamp"] <= until_ms] for node in nodes]

    def test_all_nodes_give_the_same_past_after_a_kill_and_a_restart(self):
        victim, other = (node for node in self.nodes if node is not self.node)
        wait_until(lambda: self.get(FINE), SECONDS, "the first point")
        victim.api("/api/v5/publish/bulk", "POST", 50 * [{"topic": "t", "payload": "x"}])
        busy = wait_until(lambda: [p for p in self.get(FINE) if p["received"]], SECONDS, "traffic")
        until_ms = busy[-1]["time_stamp"]
        wait_until(lambda: self.get(FINE)[-1]["time_stamp"] > until_ms, SECONDS, "its record")
        before, = self.past([victim], until_ms)
        victim.kill()
        victim.start()
        victim.wait_serving(SECONDS)
        wait_until(lambda: all(m["live"] for m in victim.api("/api/v5/cluster")[1]["members"]),
                   SECONDS, "it sees the others")
        self.assertEqual(self.past(self.nodes, until_ms), 3 * [before])
        other.kill()
        self.assertEqual(self.past([victim, self.node], until_ms), 2 * [before])


class GapTest(ApiCase):
    node_count = 3

    def crash(self, victim):
        """Kills it after traffic that no sample has. Returns the time_stamp of that interval."""
        wait_until(lambda: len(self.get(FINE)) > 1 and 5.5 < time.time() % SAMPLE_S < 7.5,
                   SECONDS, "a recorded point")
        lost_ms = int(time.time() // SAMPLE_S * SAMPLE_S * 1000)
        victim.api("/api/v5/publish/bulk", "POST", 50 * [{"topic": "t", "payload": "x"}])
        victim.kill()
        return lost_ms

    def assert_gap(self, nodes, lost_ms):
        for node in nodes:
            def stamps(node=node):
                return [point["time_stamp"] for point in node.api("/api/v5" + FINE)[1]]
            wait_until(lambda: max(stamps(), default=0) > lost_ms, SECONDS, "a later point")
            self.assertNotIn(lost_ms, stamps())
            self.assertIn(lost_ms - 1000 * SAMPLE_S, stamps())

    def test_the_interval_of_a_kill_is_a_gap_on_all_nodes_and_after_restarts(self):
        victim, other = (node for node in self.nodes if node is not self.node)
        lost_ms = self.crash(victim)
        self.assert_gap([self.node, other], lost_ms)
        for node in self.node, other:
            node.terminate()
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_serving(SECONDS)
        self.assert_gap(self.nodes, lost_ms)


@tier.deep_only
class DaysTest(unittest.TestCase):
    def test_charts_of_days_have_only_whole_intervals_with_their_true_counts(self):
        """A queue gets 100 jobs on each of three days. Only those ten minutes are sampled."""
        queue = "/api/v5/shared_groups/%24queue%2Fsteady"
        cluster = Cluster(1)
        clock, node = Clock(cluster), cluster.nodes[0]

        def received(latest):
            return [(p["received"], p["interval"])
                    for p in node.api(f"{queue}/monitor?latest={latest}")[1] if p["received"]]

        def work():
            total = sum(n for n, _ in received(HOUR))
            node.api("/api/v5/publish/bulk", "POST",
                     100 * [{"topic": "steady", "payload": "x", "qos": 1}])
            clock.advance(SAMPLE_S)
            wait_until(lambda: received(HOUR)[-1:] == [(100, 10)] and
                       sum(n for n, _ in received(HOUR)) > total, SECONDS, "the sample")

        def go_to_next(period_s):
            clock.advance(period_s - clock.now() % period_s + MINUTE)
            clock.advance(2 * SAMPLE_S, step=SAMPLE_S)

        with cluster:
            node.api(queue, "PUT", {"declared": True})
            wait_until(lambda: node.api(queue + "/monitor")[1], SECONDS, "the first sample")
            for _ in range(3):
                go_to_next(DAY)
                work()
            self.assertEqual(received(WEEK), 2 * [(100, 600)], "today's is unfinished")
            self.assertEqual(received(6 * HOUR), [])
            go_to_next(HOUR)
            self.assertEqual(received(WEEK), 3 * [(100, 600)])
            self.assertEqual(received(6 * HOUR), [(100, 600)])


class RestartTest(ApiCase):
    def test_a_quick_restart_does_not_record_a_sample_twice(self):
        def received():
            return sum(point["received"] for point in self.get(FINE))

        wait_until(lambda: self.get(FINE), SECONDS, "the first point")
        self.call(202, "POST", "/publish/bulk", 50 * [{"topic": "t", "payload": "x"}])
        wait_until(lambda: received() == 50, SECONDS, "the messages in the chart")
        time.sleep(max(0, RECORDED_AFTER_S - time.time() % SAMPLE_S))
        self.node.terminate()
        self.node.start()
        self.node.wait_serving(SECONDS)
        points = len(self.get(FINE))
        wait_until(lambda: len(self.get(FINE)) > points, SECONDS, "the next point")
        self.assertEqual(received(), 50)

    def test_the_interval_of_a_quick_restart_is_a_gap(self):
        wait_until(lambda: self.get(FINE) and time.time() % SAMPLE_S < 3, SECONDS, "a point")
        lost_ms = int(time.time() // SAMPLE_S * SAMPLE_S * 1000)
        self.call(202, "POST", "/publish/bulk", 50 * [{"topic": "t", "payload": "x"}])
        self.node.terminate()
        self.node.start()
        self.node.wait_serving(SECONDS)
        wait_until(lambda: self.get(FINE)[-1]["time_stamp"] > lost_ms, SECONDS, "a later point")
        self.assertNotIn(lost_ms, [point["time_stamp"] for point in self.get(FINE)])


class RatesTest(ApiCase):
    node_count = 3

    def test_rates_below_one_per_node_add_up(self):
        """Each node gets 7 messages within the 10 s over which a rate is taken."""
        time.sleep(SAMPLE_S + 1)
        for node in self.nodes:
            node.api("/api/v5/publish/bulk", "POST", 7 * [{"topic": "t", "payload": "x"}])
        wait_until(lambda: self.get("/monitor_current")["received_msg_rate"] == 2, SAMPLE_S,
                   "a rate of 2 per second")
        self.assertTrue(all(type(n) is int for n in self.get("/monitor_current").values()))

    def test_a_new_queue_s_chart_has_its_first_jobs(self):
        old, new = (f"/shared_groups/%24queue%2F{name}" for name in ("old", "new"))
        self.call(200, "PUT", old, {"declared": True})
        wait_until(lambda: self.get(old + "/monitor"), SECONDS, "a round of samples")
        self.call(200, "PUT", new, {"declared": True})
        self.call(200, "POST", "/publish/bulk", 50 * [{"topic": "new", "payload": "x", "qos": 1}])
        wait_until(lambda: any(p["unfinished"] == 50 for p in self.get(new + "/monitor")),
                   SECONDS, "the backlog in the chart")
        points = self.get(new + "/monitor")
        self.assertEqual([sum(p[key] for p in points) for key in ("received", "finished")], [50, 0])
        trend = self.get("/shared_groups?like_subscription=new&trend=true")["data"][0]["trend"]
        self.assertEqual((trend["unfinished"][0], trend["unfinished"][-1]), (0, 50))


if __name__ == "__main__":
    unittest.main()
