"""Every job that a durable group accepts is acknowledged or becomes a dead
letter, with consumers that misbehave and nodes that die."""
import time
import unittest
import urllib.parse

import mqtt
from consumers import Consumer, Crowd, publish_all
from harness import Cluster, wait_until


class PickyConsumer(Consumer):
    """Stays connected and never acknowledges a bad job, as Dapr does."""

    def take(self, c, p):
        if p.kind != mqtt.PUBLISH or not p.payload.startswith(b"bad"):
            super().take(c, p)


def jobs(count, prefix=b"job"):
    return [b"%s %d" % (prefix, n) for n in range(count)]


def group_path(subscription):
    return "/api/v5/shared_groups/" + urllib.parse.quote(subscription, safe="")


class WorkQueueTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3))
        cls.nodes = cls.cluster.nodes

    def setUp(self):
        self.crowd = Crowd()
        self.addCleanup(self.crowd.close)

    def set_policy(self, subscription, **policy):
        status, answer = self.nodes[0].api(group_path(subscription), "PUT", policy)
        self.assertEqual(status, 200, answer)

    def letters(self, subscription):
        path = group_path(subscription) + "/dead_letters?limit=1000"
        status, answer = self.cluster.leader().api(path)
        self.assertEqual(status, 200, answer)
        return answer["data"]

    def kill(self, node):
        node.kill()
        self.addCleanup(node.wait_serving)
        self.addCleanup(node.start)

    def join_on_each_node(self, subscription, qos):
        for node in self.nodes:
            self.crowd.join_group(node.mqtt, "", subscription, qos=qos)

    def test_bad_jobs_use_up_no_window_and_become_dead_letters(self):
        group = "$share/dapr/poison"
        self.set_policy(group, ack_timeout_s=1, max_deliveries=2, dead_letter="nobody/listens")
        for n, node in enumerate(self.nodes[:2]):
            PickyConsumer(self.crowd, node.mqtt, "picky%d" % n, group)
        port = self.nodes[2].mqtt
        publish_all(port, "p", "poison", jobs(1, b"bad"))
        wait_until(lambda: self.letters(group), 20, "the first dead letter")
        for round_number in range(3):  # together more than both windows of 20
            good = jobs(10, b"good %d" % round_number)
            publish_all(port, "p", "poison", good + jobs(15, b"bad") + good[:1])
            self.crowd.wait(10 * (round_number + 1))
        wait_until(lambda: len(self.letters(group)) == 46, 60, "all dead letters")
        self.assertEqual({letter["reason"] for letter in self.letters(group)}, {"max_deliveries"})
        self.assertEqual(len(self.crowd.consumers), 2, "no consumer was disconnected")

    def test_qos_2_jobs_for_a_dead_node_go_to_other_members(self):
        group = "$queue/dead/#"
        self.set_policy(group, strategy="round_robin")
        self.join_on_each_node(group, 2)
        self.kill(self.cluster.followers()[0])
        publish_all(self.cluster.leader().mqtt, "p", "dead/x", jobs(30), qos=2)
        self.assertEqual(set(self.crowd.wait(30).values()), {1})
        self.assertEqual(self.letters(group), [])

    def test_time_outs_survive_the_node_of_a_transient_member(self):
        self.set_policy("$share/memory", durable=False)
        self.join_on_each_node("$share/memory/close", 1)
        leader, follower = self.cluster.leader(), self.cluster.followers()[0]
        due = int(time.time()) + 3
        publish_all(leader.mqtt, "p", "$delayed/%d/close" % due, jobs(30))
        time.sleep(max(0, due - 0.3 - time.time()))
        self.kill(follower)
        self.assertCountEqual(self.crowd.wait(30), jobs(30))

    def test_a_lingering_group_keeps_time_outs_while_consumers_restart(self):
        self.set_policy("$share/restart", linger_s=60)
        group = "$share/restart/due"
        self.crowd.join_group(self.nodes[0].mqtt, "", group, qos=2).leave()
        publish_all(self.nodes[1].mqtt, "p", "$delayed/100ms/due", jobs(10), qos=2)
        delayed = "/api/v5/mqtt/delayed/messages"
        wait_until(lambda: not self.nodes[1].api(delayed)[1]["data"], 10, "all have fired")
        self.crowd.join_group(self.nodes[2].mqtt, "", group, qos=2)
        self.assertEqual(set(self.crowd.wait(10).values()), {1})

    def test_a_rolling_restart_loses_no_qos_2_job(self):
        group = "$queue/rolling"
        self.set_policy(group, strategy="round_robin")
        self.join_on_each_node(group, 2)
        sent = []
        for index, node in enumerate(self.nodes):
            batch = jobs(200, b"node %d" % index)
            sent += batch
            other = self.nodes[(index + 1) % 3].mqtt
            publish_all(other, "p", "rolling", batch[:150], qos=2)
            self.assertEqual(node.terminate(), 0)
            publish_all(other, "p", "rolling", batch[150:], qos=2)
            node.start()
            node.wait_serving()
            self.crowd.join_group(node.mqtt, "", group, qos=2)
        wait_until(lambda: len(self.crowd.messages()) + len(self.letters(group)) >= len(sent),
                   30, "every job is done or a dead letter")
        done = self.crowd.messages()
        self.assertEqual(len(done), len(set(done)))
        self.assertLessEqual(len(set(sent) - set(done)), len(self.letters(group)))


if __name__ == "__main__":
    unittest.main()
