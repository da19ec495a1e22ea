"""The history of a time-out and its job arrives at a collector as one trace."""
import unittest

import system_modules  # noqa: F401
import tier
from harness import Cluster, wait_until
from stream_case import PATIENCE_S, StreamCase, user_property
from testlib.http_service import Service
from testlib.otlp import attributes_of, spans_of

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
STEPS = ["job acknowledged", "timer fired", "timer scheduled"]


class ExportCase(StreamCase):
    def setUp(self):
        self.available = True
        self.spans = {}  # by id
        collector = self.enterContext(Service(self.collect))
        self.call(200, "PUT", "/sinks/traces", {"type": "otlp", "url": collector.url})

    def collect(self, request):
        if not self.available:
            return 503
        self.spans.update({span["spanId"]: span for span in spans_of(request)})
        return 200

    def close_orders(self, count):
        """Schedules named time-outs under one parent, and acknowledges their jobs."""
        worker = self.reader("$share/g/close", "worker", clean=False, expiry=600)
        publisher = self.connect()
        for n in range(count):
            publisher.publish(f"$delayed/1;id=order-{n}/close", str(n), qos=1,
                              properties=user_property("traceparent", f"00-{TRACE}-{PARENT}-01"))
        for _ in range(count):
            self.assertIsNotNone(worker.message())
        wait_until(lambda: self.get("/stream/avocet.history")["status"]["messages"] == 3 * count,
                   PATIENCE_S, "the history is complete")

    def expect_traces(self, count):
        wait_until(lambda: self.get("/stream/avocet.history")["status"]["max_lag"] == 0,
                   PATIENCE_S, "the sink has caught up")
        spans = list(self.spans.values())
        self.assertEqual(
            sorted((attributes_of(span)["avocet.delayed_id"], span["name"]) for span in spans),
            sorted((f"order-{n}", step) for n in range(count) for step in STEPS))
        self.assertEqual({(span["traceId"], span["parentSpanId"]) for span in spans},
                         {(TRACE, PARENT)})


class ExportTest(ExportCase):
    def test_spans_are_children_of_the_publisher(self):
        self.close_orders(3)
        self.expect_traces(3)
        self.refused("exports the history", "PUT", "/sinks/other",
                     {"type": "otlp", "url": "http://127.0.0.1", "filter": "close"})


@tier.deep_only
class TraceIdTest(StreamCase):
    def export(self):
        """Returns the timers' spans of a new cluster, by trace id."""
        def spans():
            return [span for request in collector.requests for span in spans_of(request)
                    if span["name"].startswith("timer")]

        with Cluster(1) as cluster, Service() as collector:
            node = cluster.nodes[0]
            node.api("/api/v5/sinks/traces", "PUT", {"type": "otlp", "url": collector.url})
            client = self.connect("c", node)
            client.publish("$delayed/5ms;id=once/t", "x", 1)
            client.publish("$delayed/5ms;id=tick;every=1;times=2/t", "x", 1)
            wait_until(lambda: len(spans()) == 5, PATIENCE_S, "the spans")
        traces = {}
        for span in spans():
            traces.setdefault(span["traceId"], []).append(attributes_of(span)["avocet.delayed_id"])
        return traces

    def test_clusters_and_firings_have_their_own_traces(self):
        first, second = self.export(), self.export()
        self.assertCountEqual(first.values(), [["once", "once"], ["tick"], ["tick"], ["tick"]])
        self.assertEqual(first.keys() & second.keys(), set())


@tier.deep_only
class FailoverTest(ExportCase):
    node_count = 3
    options = ("max_queue_head_messages 16",)

    def test_no_span_is_missing_after_an_outage_and_a_failover(self):
        self.available = False
        self.close_orders(100)
        self.cluster.leader().kill()
        self.node = self.cluster.leader(PATIENCE_S)
        self.node.wait_serving(PATIENCE_S)
        self.available = True
        self.expect_traces(100)


if __name__ == "__main__":
    unittest.main()
