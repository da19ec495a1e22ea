"""Bodies, methods and batched requests of the HTTP destination."""
import hashlib
import hmac
import json
import random
import time
import unittest

import system_modules  # noqa: F401
from driver import DestinationCase, message, numbered
import tier
from testlib.http_service import Service


def numbers_in(request):
    return json.loads(request.body)


class ShapingTest(DestinationCase):
    kind = "http"

    def serve(self, answer=lambda request: 200, path="", **settings):
        self.service = self.enterContext(Service(answer))
        return self.open(url=self.service.url + path, **settings)

    def bodies(self):
        return [request.body.decode() for request in self.service.requests]

    def test_fields_and_names_in_url_headers_and_body(self):
        sink = self.serve(path="/${payload.a[1].id}?u=${username}", concurrency=1,
                          headers={"X-By": "${clientid}", "X-N": "${payload.n}"},
                          body={"by": "${clientid}", "n": "${payload.n}"})
        names = dict(clientid='a"b', username="c d")
        self.expect(sink.deliver([
            message(1, '{"a": [0, {"id": "x/y"}], "n": 18446744073709551617.10}', **names),
            message(2, "{", **names)]), "DX", "the payload is not valid JSON")
        request, = self.service.requests
        self.assertEqual(request.path, "/x%2Fy?u=c%20d")
        self.assertEqual((request.headers["X-By"], request.headers["X-N"]),
                         ('a"b', "18446744073709551617.10"))
        self.assertEqual(request.body, rb'{"by":"a\"b","n":18446744073709551617.10}')

    def test_a_header_alone_needs_a_json_payload(self):
        sink = self.serve(headers={"X-N": "${payload.n}"})
        self.expect(sink.deliver([message(1, "{}"), message(2, "n")]), "DX", "not valid JSON")

    def test_methods(self):
        for method in "PUT", "PATCH", "DELETE", "GET":
            sink = self.serve(method=method)
            self.expect(sink.deliver(numbered(1)), "D")
            self.assertEqual(sink.test(), "")
            self.assertEqual(self.service.methods, [method] * 2)
            self.assertEqual(self.bodies()[0] == "", method == "GET")

    def test_a_test_call_needs_no_value_and_writes_no_point(self):
        for settings, expected in [
                (dict(body={"a": "${payload.a}", "b": "is ${payload.b}"}),
                 '{"a":null,"b":"is test"}'),
                (dict(body="m f=${payload.f}", escaping="influxdb"), ""),
                (dict(batch_format="array"), "[]"), (dict(batch_format="lines"), "")]:
            self.assertEqual(self.serve(path="/${clientid}", **settings).test(), "")
            self.assertEqual(self.bodies(), [expected])

    def test_batch_formats(self):
        batch = [message(1, '{\n"a": 1.0}'), message(2, "b\n"), message(3, "3")]
        for settings, outcomes, content_type, expected in [
                (dict(batch_format="array", format="raw"), "DXD", "application/json",
                 '[{"a":1.0},3]'),
                (dict(batch_format="lines", format="raw"), "XDD", "text/plain", "b\n3\n"),
                (dict(batch_format="lines", body={"p": "${payload}"}), "DDD",
                 "application/x-ndjson", '{"p":{"a":1.0}}\n{"p":"b\\n"}\n{"p":3}\n'),
                (dict(batch_format="lines", body="${payload}", escaping="none"), "XXD",
                 "text/plain; charset=utf-8", "3\n")]:
            self.expect(self.serve(**settings).deliver(batch), outcomes)
            self.assertEqual(self.bodies(), [expected])
            self.assertEqual(self.service.requests[0].headers["Content-Type"], content_type)

    def test_a_batch_of_envelopes_is_signed(self):
        self.expect(self.serve(batch_format="array", hmac_secret="k").deliver(numbered(3)), "DDD")
        (_, headers, body), = self.service.requests
        self.assertEqual([envelope["id"] for envelope in json.loads(body)], ["0", "1", "2"])
        signed = headers["Avocet-Timestamp"].encode() + b"\n\n\n" + body
        self.assertEqual(headers["Avocet-Signature"],
                         "sha256=" + hmac.new(b"k", signed, hashlib.sha256).hexdigest())
        self.assertNotIn("Avocet-Message-Id", headers)

    def test_limits_of_a_request(self):
        sink = self.serve(batch_format="array", format="raw", concurrency=1,
                          max_request_messages=3, max_request_bytes=100)
        sizes = [1, 1, 1, 48, 49, 48, 50, 200, 1]
        self.expect(sink.deliver([message(n, "1" * size) for n, size in enumerate(sizes)]), "D" * 9)
        self.assertEqual([len(body) for body in self.bodies()], [7, 100, 50, 52, 202, 3])

    def test_only_messages_with_one_target_share_a_request(self):
        sink = self.serve(path="/${topic.1}", headers={"X-By": "${clientid}"},
                          batch_format="array", format="raw")
        targets = [("a", "x"), ("b", "x"), ("a", "y"), ("..", "x"), ("a/2", "x"), ("b", "x")]
        self.expect(sink.deliver([message(n, str(n), topic, clientid=client)
                                  for n, (topic, client) in enumerate(targets)]), "DDDXDD")
        self.assertCountEqual(
            [(r.path, r.headers["X-By"], numbers_in(r)) for r in self.service.requests],
            [("/a", "x", [0, 4]), ("/b", "x", [1, 5]), ("/a", "y", [2])])

    def test_one_bad_message_holds_back_only_itself(self):
        for status, letter in (400, "X"), (500, "F"):
            sink = self.serve(lambda request: status if 123 in numbers_in(request) else 200,
                              batch_format="array", format="raw")
            self.expect(sink.deliver(numbered(500)), "D" * 123 + letter + "D" * 376, str(status))
            self.assertLessEqual(len(self.service.requests), 19)

    def test_an_outage_costs_few_requests(self):
        for status, most in (503, 1), (429, 1), (500, 120):
            sink = self.serve(lambda request: status, batch_format="lines")
            self.assertLessEqual(set(sink.deliver(numbered(2000)).outcomes), set("RF"))
            self.assertLessEqual(len(self.service.requests), most)

    @tier.deep_only
    def test_slow_errors_are_not_split_beyond_half_the_timeout(self):
        def answer(request):
            time.sleep(1)
            return 504

        sink = self.serve(answer, batch_format="array", format="raw", concurrency=1, timeout_s=2)
        result = sink.deliver(numbered(500))
        self.assertEqual([len(numbers_in(r)) for r in self.service.requests], [500])
        self.expect(result, "R" * 500)

    def test_order_survives_a_message_that_no_request_can_carry(self):
        sink = self.serve(lambda request: 500 if 0 in numbers_in(request) else 200,
                          batch_format="array", format="raw")
        batch = [message(n, payload) for n, payload in enumerate(["0", "{", "{", "3"])]
        self.expect(sink.deliver(batch, ordered=True), "FXXR")
        self.assertEqual(self.bodies(), ["[0,3]", "[0]"])

    def test_a_service_that_fails_for_all_gets_single_messages_until_one_succeeds(self):
        sink = self.serve(lambda request: 500, batch_format="array", format="raw", concurrency=1)
        sink.deliver(numbered(500))
        for status, outcomes, sizes in [*((status, "F" * 16 + "R" * 484, [1] * 16)
                                          for status in (500, 401, 502, 504)),
                                        (200, "D" * 500, [1, 499]), (200, "D" * 500, [500])]:
            self.service.answer = lambda request: status
            self.service.requests.clear()
            self.expect(sink.deliver(numbered(500)), outcomes)
            self.assertEqual([len(numbers_in(r)) for r in self.service.requests], sizes)

    def test_order_survives_splits_and_different_targets(self):
        def answer(request):
            status = max(statuses.get(number, 200) for number in numbers_in(request))
            stored.extend(numbers_in(request) if status == 200 else [])
            return status

        chance = random.Random(tier.SEED)
        sink = self.serve(answer, "/${clientid}", batch_format="array", format="raw",
                          max_request_messages=9)
        for _ in range(50 if tier.DEEP else 4):
            stored = []
            statuses = {chance.randrange(60): chance.choice([400, 500]) for _ in range(5)}
            topics = [chance.choice("abcd") for _ in range(60)]
            outcomes = sink.deliver([message(n, str(n), topic, clientid=chance.choice("xxxy"))
                                     for n, topic in enumerate(topics)], ordered=True).outcomes
            for topic in "abcd":
                own = [n for n in range(60) if topics[n] == topic]
                end = min([n for n in own if statuses.get(n) == 500], default=60)
                self.assertEqual([n for n in stored if topics[n] == topic],
                                 [n for n in own if n < end and n not in statuses])
                self.assertEqual([outcomes[n] for n in own], [
                    "R" if n > end else {200: "D", 400: "X", 500: "F"}[statuses.get(n, 200)]
                    for n in own])


if __name__ == "__main__":
    unittest.main()
