"""Presence events reach a sink once, in order for each client, also when a node dies."""
import collections
import json
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase
from harness import Cluster, wait_until
from webserver import WebServer

PATIENCE_S = 60
TOPIC_NAME_INVALID = 0x90


class PresenceCase(ApiCase):
    def setUp(self):
        self.events = {}  # by message id, in order of first arrival
        self.accepts = lambda event: True
        self.service = WebServer(self.answer)
        self.addCleanup(self.service.stop)

    def answer(self, request):
        event = json.loads(request.body)
        if not self.accepts(event):
            return 500, b""
        self.events.setdefault(request.headers["Avocet-Message-Id"], {**event, "at": request.path})
        return 200, b""

    def definition(self, **fields):
        return {"type": "http", "filter": "$events/#", "format": "raw", "retry_max_ms": 200,
                "url": self.service.url("/${clientid}"), **fields}

    def create(self, name="presence", **fields):
        self.addCleanup(lambda: self.node.api(f"{self.prefix}/sinks/{name}", "DELETE"))
        return self.call(200, "PUT", "/sinks/" + name, self.definition(**fields)).body

    def connect(self, node, client_id, **options):
        client = mqtt.Client(node.mqtt, client_id, **options)
        self.addCleanup(client.close)
        return client

    def histories(self):
        """For each client: "up" or the reason, and the node's number."""
        result = collections.defaultdict(list)
        for event in list(self.events.values()):
            result[event["clientid"]].append(f"{event.get('reason', 'up')}@{event['node'][6]}")
        return result

    def expect(self, expected):
        def complete():
            histories = self.histories()
            return all(len(histories[client]) >= len(expected[client]) for client in expected)

        wait_until(complete, PATIENCE_S, "all events")
        histories = self.histories()
        self.assertEqual({client: histories[client] for client in expected}, expected)


class OneNodeTest(PresenceCase):
    def test_each_kind_of_end_has_its_reason(self):
        self.assertTrue(self.create()["ordered"])
        self.connect(self.node, "polite", version=5, username="ann", keepalive=30).disconnect()
        self.connect(self.node, "lost", clean=False).close()
        self.connect(self.node, "kicked")
        self.call(204, "DELETE", "/clients/kicked")
        self.connect(self.node, "twice")
        self.connect(self.node, "twice").disconnect()
        self.connect(self.node, "silent", keepalive=1)
        self.expect({"polite": ["up@1", "normal@1"], "lost": ["up@1", "tcp_closed@1"],
                     "kicked": ["up@1", "kicked@1"], "silent": ["up@1", "keepalive_timeout@1"],
                     "twice": ["up@1", "discarded@1", "up@1", "normal@1"]})
        up, down = (e for e in self.events.values() if e["clientid"] == "polite")
        self.assertLessEqual({"event": "client.connected", "username": "ann", "proto_ver": 5,
                              "keepalive": 30, "clean_start": True, "expiry_interval": 0,
                              "node": "avocet1@127.0.0.1", "at": "/polite"}.items(), up.items())
        self.assertRegex(up["peername"], r"^127\.0\.0\.1:\d+$")
        self.assertEqual((down["peername"], down["connected_at"]),
                         (up["peername"], up["connected_at"]))

    def test_a_failing_event_holds_back_only_its_client(self):
        self.accepts = lambda event: (event["clientid"], "reason" in event) != ("stuck", False)
        self.create()
        for client_id in ("stuck", "free"):
            self.connect(self.node, client_id).disconnect()
        self.expect({"free": ["up@1", "normal@1"], "stuck": []})
        self.accepts = lambda event: True
        self.expect({"stuck": ["up@1", "normal@1"]})

    def test_events_and_clean_sessions_survive_kill_9(self):
        self.create(paused=True)
        self.connect(self.node, "clean")
        self.connect(self.node, "persistent", clean=False)
        self.node.kill()
        self.node.start()
        self.node.wait_serving()
        self.connect(self.node, "clean").disconnect()
        self.call(200, "POST", "/sinks/presence/resume")
        self.expect({"clean": ["up@1", "node_down@1", "up@1", "normal@1"],
                     "persistent": ["up@1", "node_down@1"]})

    def test_a_client_from_before_the_sink_can_be_taken_over(self):
        self.connect(self.node, "early")
        self.create()
        self.connect(self.node, "early").disconnect()
        self.expect({"early": ["up@1", "normal@1"]})

    def test_nobody_can_publish_an_event(self):
        self.create()
        topic = "$events/client_connected"
        forger = self.connect(self.node, "forger", version=5)
        forger.subscribe("$events/#")  # a delivery would come in place of PINGRESP
        for name in (topic, "$delayed/1/" + topic, "$events/other"):
            self.assertEqual(forger.publish(name, "{}", 1).reason, TOPIC_NAME_INVALID)
            self.refused("reserved", "POST", "/publish", {"topic": name, "payload": "{}"})
        self.connect(self.node, "other").disconnect()
        self.expect({"other": ["up@1", "normal@1"]})
        forger.ping()
        self.assertEqual(forger.take_early(), [])
        will = {"topic": topic, "payload": "{}"}
        self.assertEqual(self.connect(self.node, "heir", version=5, will=will).connack.reason,
                         TOPIC_NAME_INVALID)
        forger.disconnect()
        self.expect({"forger": ["up@1", "normal@1"], "heir": []})

    def test_a_filter_without_events_and_a_ninth_sink_are_refused(self):
        for name in ("$events/message_dropped", "$events/client_connected/+", "$events"):
            self.refused(f'"{name}" matches no event', "PUT", "/sinks/x",
                         self.definition(filter=name))
        for n in range(8):
            self.create(f"s{n}", filter="$events/client/connected", paused=True)
        self.refused("at most 8 sinks", "PUT", "/sinks/x", self.definition(), status=409)


class FileTest(unittest.TestCase):
    def test_a_filter_that_an_earlier_version_accepted_only_causes_a_warning(self):
        options = [line for name, topic in (("old", "$events/mine"), ("new", "$events/+"))
                   for line in ("sink " + name, "sink_opt_type http", "sink_opt_filter " + topic,
                                "sink_opt_url http://127.0.0.1:1/")]
        with Cluster(options=options) as cluster:
            node, = cluster.nodes
            wait_until(lambda: node.api("/api/v5/sinks/new")[0] == 200, PATIENCE_S, "the sink")
            self.assertEqual(node.api("/api/v5/sinks/old")[0], 404)
            with open(node.log) as log:
                self.assertIn("sink=old is not created: its filter matches no event", log.read())


@tier.deep_only
class ClusterTest(PresenceCase):
    node_count = 3

    def test_a_client_moves_between_nodes(self):
        self.create()
        for node in self.nodes * 5:
            last = self.connect(node, "nomad", clean=False)
        last.disconnect()
        expected = [f"{what}@{n.number}" for n in self.nodes * 5 for what in ("up", "takenover")]
        self.expect({"nomad": expected[:-1] + ["normal@3"]})

    def test_the_clients_of_a_killed_leader_are_reported_once(self):
        self.create()
        victim = self.cluster.leader()
        self.node = self.cluster.followers()[0]
        names = [f"device{n}" for n in range(600)]
        for n, name in enumerate(names):
            self.connect(victim, name, clean=n % 2 == 0)
        victim.kill()
        self.addCleanup(victim.wait_serving)
        self.addCleanup(victim.start)
        expected = {name: [f"up@{victim.number}", f"node_down@{victim.number}"] for name in names}
        wait_until(lambda: any("reason" in e for e in list(self.events.values())), PATIENCE_S,
                   "the node is down")
        for name in names[-20:]:
            self.connect(self.node, name).disconnect()
            expected[name] += [f"up@{self.node.number}", f"normal@{self.node.number}"]
        self.expect(expected)


if __name__ == "__main__":
    unittest.main()
