"""The OTLP destination against a local collector."""
import json
import unittest

import system_modules  # noqa: F401
from driver import DestinationCase, message
from testlib.http_service import Service
from testlib.otlp import attributes_of, spans_of

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
JOB = {"kind": "job", "outcome": "acknowledged", "msgid": "ab" * 16, "topic": "orders/close",
       "ended_at": "2026-01-31T12:00:01.500Z"}


def record(ts, **fields):
    return message(ts, json.dumps({**JOB, **fields}), properties=[["ts", str(ts)]])


class OtlpTest(DestinationCase):
    kind = "otlp"

    def export(self, *records):
        service = self.enterContext(Service())
        self.expect(self.open(url=service.url).deliver(list(records)), "D" * len(records))
        request, = service.requests
        return spans_of(request)

    def test_attempt_is_a_span_under_the_publishers_parent(self):
        span, = self.export(record(
            1, outcome="dead_letter", reason="max_deliveries", attempt=2, consumer='w "1"\n',
            group="$queue/orders/close", delayed_id="订单-42",
            traceparent=f"00-{TRACE}-{PARENT}-01", started_at="2026-01-31T12:00:00.123Z"))
        self.assertEqual(attributes_of(span), {
            "messaging.system": "avocet", "messaging.message.id": JOB["msgid"],
            "messaging.destination.name": "orders/close", "messaging.client.id": 'w "1"\n',
            "messaging.consumer.group.name": "$queue/orders/close", "avocet.kind": "job",
            "avocet.outcome": "dead_letter", "avocet.reason": "max_deliveries",
            "avocet.attempt": 2, "avocet.delayed_id": "订单-42"})
        del span["attributes"], span["spanId"]
        self.assertEqual(span, {
            "traceId": TRACE, "parentSpanId": PARENT, "flags": 0x301, "name": "job dead_letter",
            "kind": 5, "status": {"code": 2, "message": "max_deliveries"},
            "startTimeUnixNano": "1769860800123000000", "endTimeUnixNano": "1769860801500000000"})

    def test_only_a_valid_traceparent_is_a_parent(self):
        valid = [f"00-{TRACE}-{PARENT}-00", f"01-{TRACE}-{PARENT}-01-more"]
        invalid = ["", f"ff-{TRACE}-{PARENT}-01", f"00-{TRACE}-{PARENT}-01-more",
                   f"00-{'0' * 32}-{PARENT}-01", f"00-{TRACE}-{'0' * 16}-01",
                   f"00-{TRACE.upper()}-{PARENT}-01", f"00-{TRACE}_{PARENT}-01",
                   f"00-{TRACE}-{PARENT}-0\"", f"01-{TRACE}-{PARENT}-012"]
        spans = self.export(*(record(1, traceparent=text) for text in valid + invalid))
        self.assertEqual([(span["traceId"] == TRACE, span.get("parentSpanId")) for span in spans],
                         [(True, PARENT)] * len(valid) + [(False, None)] * len(invalid))

    def test_ids_are_the_same_for_every_delivery(self):
        records = [record(1, kind="timer", outcome="fired", timer_id="7"), record(2, timer_id="7"),
                   record(3), record(4)]
        spans = self.export(*records)
        self.assertEqual(self.export(*records), spans)
        self.assertEqual(len({span["spanId"] for span in spans}), 4)
        traces = [span["traceId"] for span in spans]
        self.assertEqual([traces.index(trace) for trace in traces], [0, 0, 2, 2])
        self.assertNotIn("status", spans[0])

    def test_other_messages_are_rejected_alone(self):
        service = self.enterContext(Service())
        result = self.open(url=service.url).deliver(
            [message(1), record(2), message(3, "[]"), record(4, ended_at="soon"), record(5)])
        self.expect(result, "XDXXD", "not a history record")
        self.assertEqual(len(spans_of(service.requests[0])), 2)

    def test_default_path_and_test_call(self):
        service = self.enterContext(Service())
        for path in "", "/", "?a=1", "/otlp/v1/traces":
            self.assertEqual(self.open(url=service.url + path, service_name="eu").test(), "")
        self.assertEqual([request.path for request in service.requests],
                         ["/v1/traces", "/v1/traces", "/v1/traces?a=1", "/otlp/v1/traces"])
        self.assertEqual(spans_of(service.requests[0], "eu"), [])
        self.assertIn("unknown field 'body'", self.try_open({"url": service.url, "body": {}})[1])

    def test_responses(self):
        service = self.enterContext(Service())
        sink = self.open(url=service.url)
        for status, body, outcomes, error in [
                (200, b'{"partialSuccess":{}}', "DD", ""),
                (200, b'{"partialSuccess":{"rejectedSpans":"0","errorMessage":"1"}}', "DD", ""),
                (200, b'{"partialSuccess":{"rejectedSpans":"1","errorMessage":"E7"}}', "XX", "E7"),
                (200, b'{"partialSuccess": {"rejectedSpans": 2}}', "XX", "rejectedSpans"),
                (400, b"{}", "XX", "400"), (429, b"{}", "RR", "429"), (503, b"{}", "RR", "503"),
                (502, b"{}", "RR", "502"), (504, b"{}", "RR", "504"),
                (500, b"", "FF", "500")]:
            service.answer = lambda request: (status, {}, body)
            self.expect(sink.deliver([record(1), record(2)]), outcomes, error)


if __name__ == "__main__":
    unittest.main()
