"""The HTTP destination against a local service."""
import base64
import email.utils
import hashlib
import hmac
import json
import shutil
import ssl
import threading
import time
import unittest

import system_modules  # noqa: F401
from driver import DestinationCase, PATIENCE_S, message, numbered
from harness import wait_until
from webserver import Http2Server, WebServer, once_per_connection
from testlib.http_service import Service


def id_of(request):
    return request.headers["Avocet-Message-Id"]


class HttpTest(DestinationCase):
    kind = "http"

    def serve(self, *arguments, **options):
        return self.enterContext(Service(*arguments, **options))

    def test_envelope_has_text_or_base64(self):
        service = self.serve()
        sink = self.open(url=service.url + "/in", concurrency=1)
        self.expect(sink.deliver([
            message("a", 'say "é"\0', "x/y", content_type="text/plain",
                    properties=[["k", "1"], ["k", "2"]]),
            message("b", b"\xff\x00")]), "DD")
        first, second = service.requests
        self.assertEqual((first.path, first.headers["Content-Type"]), ("/in", "application/json"))
        self.assertEqual(json.loads(first.body), {
            "id": "a", "topic": "x/y", "payload": 'say "é"\0', "payload_encoding": "plain",
            "qos": 1, "retain": False, "published_at": "2023-11-14T22:13:20.123Z",
            "content_type": "text/plain",
            "user_properties": [{"name": "k", "value": "1"}, {"name": "k", "value": "2"}]})
        envelope = json.loads(second.body)
        self.assertEqual((envelope["payload_encoding"], envelope["payload"]), ("base64", "/wA="))

    def test_no_message_fails_because_an_idle_connection_was_closed(self):
        bodies = []
        service = WebServer(once_per_connection(bodies))
        self.addCleanup(service.stop)
        sink = self.open(url=service.url("/in"), format="raw", concurrency=1)
        for n in range(20):
            self.expect(sink.deliver([message(n, str(n))]), "D")
        self.assertEqual(bodies, [b"%d" % n for n in range(20)])

    def test_raw_payload_is_unchanged(self):
        service = self.serve()
        sink = self.open(url=service.url, format="raw", concurrency=1)
        large = bytes(range(256)) * 8192
        self.expect(sink.deliver([message(1, large, content_type="image/png; a=b"), message(2),
                                  message(3, "x", content_type="a\r\nEvil: 1")]), "DDD")
        self.assertEqual([(r.body, r.headers["Content-Type"]) for r in service.requests], [
            (large, "image/png; a=b"), (b"", "application/octet-stream"),
            (b"x", "application/octet-stream")])

    def test_a_content_type_header_is_unchanged_or_omitted(self):
        service = self.serve()
        sink = self.open(url=service.url, headers={"content-type": "${content_type}"},
                         concurrency=1)
        self.expect(sink.deliver([message(1, content_type="application/json; charset=utf-8"),
                                  message(2), message(3, content_type="a\r\nEvil: 1")]), "DDD")
        self.assertEqual([r.headers.get_all("Content-Type") for r in service.requests],
                         [["application/json; charset=utf-8"], None, ["application/octet-stream"]])

    def test_a_text_in_a_successful_response_rejects_its_message(self):
        service = self.serve(lambda request: (200, {}, request.body))
        sink = self.open(url=service.url, format="raw", batch_format="lines",
                         reject_text='"errors":true')
        for offset in 0, 195, 100000:
            payloads = ["a", "b", " " * offset + '"errors":true', '"errors":false']
            self.expect(sink.deliver([message(n, p) for n, p in enumerate(payloads)]), "DDXD")
        self.assertIn("at most 100", self.try_open(dict(url=service.url, reject_text="x" * 101))[1])

    def test_values_are_escaped_in_url_and_headers(self):
        service = self.serve()
        sink = self.open(url=service.url + "/o/${topic.2}?t=${topic}",
                         headers={"X-Who": "is ${property.who}", "X-None": "${property.none}"})
        self.expect(sink.deliver([
            message(1, topic="o/a?b&c %\r\né", properties=[["who", "x\r\nEvil: 1"]]),
            message(2, topic="o/.."), message(3, topic="o"), message(4, topic="o/"),
            message(5, topic="o/" + "x" * 8000),
            message(6, topic="o/1", properties=[["who", " " * 30000]])]), "DXXXXX", "url")
        request, = service.requests
        level = "a%3Fb%26c%20%25%0D%0A%C3%A9"
        self.assertEqual(request.path, f"/o/{level}?t=o%2F{level}")
        self.assertEqual(request.headers["X-Who"], "is x%0D%0AEvil:%201")
        self.assertEqual(request.headers["Avocet-Topic"], "o/a?b&c%20%25%0D%0A%C3%A9")
        self.assertNotIn("X-None", request.headers)

    def test_signature_and_credentials(self):
        service = self.serve()
        sink = self.open(url=service.url.replace("//", "//me:p%40ss@"), hmac_secret="s3cret")
        before = int(time.time())
        self.expect(sink.deliver([message("id-1", "hello", "a b")]), "D")
        (_, headers, body), = service.requests
        self.assertTrue(before <= int(headers["Avocet-Timestamp"]) <= time.time())
        signed = f"{headers['Avocet-Timestamp']}\nid-1\na%20b\n".encode() + body
        self.assertEqual(headers["Avocet-Signature"],
                         "sha256=" + hmac.new(b"s3cret", signed, hashlib.sha256).hexdigest())
        self.assertEqual(headers["Authorization"], "Basic " + base64.b64encode(b"me:p@ss").decode())

    def test_statuses(self):
        service = self.serve(lambda request: int(id_of(request)))
        sink = self.open(url=service.url)
        for outcome, statuses in [("D", [200, 202, 204]), ("X", [400, 409, 413, 414, 422, 431]),
                                  ("F", [401, 403, 404, 405, 408, 410, 415, 500, 502]),
                                  ("R", [429, 503])]:
            for status in statuses:
                self.expect(sink.deliver([message(status)]), outcome,
                            "" if outcome == "D" else f"status {status}")
        sink = self.open(url=service.url, reject_statuses=[404])
        self.expect(sink.deliver([message(404), message(400), message(200)]), "XFD")

    def test_failure_holds_back_only_its_topic_and_only_if_ordered(self):
        service = self.serve(lambda request: int(id_of(request)))
        sink = self.open(url=service.url, concurrency=1)
        batch = [message(500, topic="a"), message(400, topic="b"), message(201, topic="a"),
                 message(202, topic="b")]
        self.expect(sink.deliver(batch, ordered=True), "FXRD")
        self.assertEqual([id_of(r) for r in service.requests], ["500", "400", "202"])
        self.expect(sink.deliver(batch), "FXDD")

    def test_ordered_topics_run_in_parallel(self):
        barrier = threading.Barrier(4, timeout=PATIENCE_S)

        def wait_for_all_topics(request):
            barrier.wait()
            return 200
        service = self.serve(wait_for_all_topics)
        batch = [message(n, topic=f"t/{n // 25}") for n in range(100)]
        self.expect(self.open(url=service.url).deliver(batch, ordered=True), "D" * 100)
        ids = [int(id_of(r)) for r in service.requests]
        self.assertEqual(sorted(ids, key=lambda n: n // 25), list(range(100)))

    def test_failing_service_does_not_get_the_whole_batch(self):
        for status, requests, failed in [(500, 16, 16), (503, 1, 0), (429, 1, 0)]:
            service = self.serve(lambda request: status)
            self.expect(self.open(url=service.url, concurrency=1).deliver(numbered(99)),
                        ("F" * failed).ljust(99, "R"))
            self.assertEqual(len(service.requests), requests)

    def test_scattered_failures_do_not_end_the_batch(self):
        service = self.serve(lambda request: [200, 500, None][int(id_of(request)) % 3])
        self.expect(self.open(url=service.url, concurrency=1).deliver(numbered(60)), "DFF" * 20)

    def test_a_message_that_times_out_fails_alone(self):
        done = threading.Event()
        self.addCleanup(done.set)
        service = self.serve(lambda request: 200 if id_of(request) != "1" or done.wait() else None)
        sink = self.open(url=service.url, concurrency=2, timeout_s=1)
        self.expect(sink.deliver(numbered(6)), "DFDDDD", "timed out")

    def test_errors_quote_the_start_of_the_response(self):
        service = self.serve(lambda request: (int(id_of(request)), {}, request.body))
        sink = self.open(url=service.url, format="raw")
        self.expect(sink.deliver([message(500, "no such\r\n\tsensor\0\x1b")]), "F",
                    "status 500: no such sensor??")
        self.assertEqual(sink.deliver([message(400, "x" * 100000)]).reject_error,
                         "the service responded with status 400: " + "x" * 200 + "...")

    def test_a_quote_hides_the_secrets_of_the_request(self):
        basic = base64.b64encode(b"me:p@ss").decode()
        token = "0123456789abcdefghij"
        service = self.serve(lambda request: (401, {}, request.body))
        sink = self.open(url=service.url.replace("//", "//me:p%40ss@") + "/in?key=k%2F1&b=k2",
                         format="raw", headers={"X-Key": "Bearer " + token, "X-Pin": "Pin 4711"})
        for body, quote in [(f"bad token '{token}'", "bad token '******'"),
                            (f"starts with [{token[:9]}]", "starts with [******]"),
                            ("." * 197 + token, "." * 197 + "******..."),
                            (f"[{basic}] [p@ss] [p%40ss]", "[******] [******] [******]"),
                            ("[k/1] [k%2F1] [k2] [4711]", "[******] [******] [******] [******]"),
                            ("some message", "some message")]:
            self.assertEqual(sink.deliver([message(1, body)]).retry_error,
                             "the service responded with status 401: " + quote)

    def test_retry_after(self):
        service = self.serve(lambda request: (503, {"Retry-After": request.body.decode()}))
        sink = self.open(url=service.url, format="raw")
        for value, pause_ms in [("7", 7000), ("99999999", 3600000), ("soon", 0),
                                (email.utils.formatdate(time.time() - 99, usegmt=True), 0),
                                (email.utils.formatdate(time.time() + 9999, usegmt=True), 3600000)]:
            self.assertEqual(sink.deliver([message(1, value)]).retry_after_ms, pause_ms, value)

    def test_no_redirect_and_no_proxy_from_the_environment(self):
        other = self.serve()
        service = self.serve(lambda request: (307, {"Location": other.url}))
        sink = self.open({"http_proxy": other.url, "ALL_PROXY": other.url, "no_proxy": ""},
                         url=service.url)
        self.expect(sink.deliver(numbered(1)), "F", "redirects are not followed")
        self.assertEqual(other.requests, [])
        self.expect(self.open(url=service.url + "/x", proxy=other.url).deliver(numbered(1)), "D")
        self.assertEqual(other.requests[0].path, service.url + "/x")

    def test_unreachable_service_is_reported_without_secrets(self):
        for listen, cause in [(False, "connect"), (True, "timed out")]:
            port = self.reserve_port(listen).getsockname()[1]
            result = self.open(url=f"http://u:hidden@127.0.0.1:{port}/?key=hidden",
                               **({"timeout_s": 1} if listen else {})).deliver(numbered(20))
            self.expect(result, ("F" * 8 * listen).ljust(20, "R"), cause)
            self.assertNotIn("hidden", result.retry_error)

    def test_interrupt(self):
        silent = self.reserve_port(listen=True)
        self.expect_interruption(self.open(url="http://%s:%d" % silent.getsockname()), silent)

    def test_tls(self):
        path = self.make_certificates().path
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=path("ca.pem"))
        context.load_cert_chain(path("server.pem"), path("server.key"))
        context.verify_mode = ssl.CERT_REQUIRED
        url = self.serve(tls=context).url
        client = dict(certfile=path("client.pem"), keyfile=path("client.key"))
        self.expect(self.open(url=url, cafile=path("ca.pem"), **client).deliver(numbered(2)), "DD")
        # With TLS 1.3, the request may be sent before the service refuses the handshake.
        self.assertIn(self.open(url=url, cafile=path("ca.pem")).deliver(numbered(1)).outcomes, "RF")
        self.expect(self.open(url=url, cafile=path("stranger.pem"), **client).deliver(numbered(1)),
                    "R", "certificate")
        self.assertIn("cannot read cafile", self.try_open(dict(url=url, cafile=path("none")))[1])

    def test_a_new_connection_reads_the_certificate_files_again(self):
        path = self.make_certificates().path
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=path("ca.pem"))
        context.load_verify_locations(path("stranger.pem"))
        context.load_cert_chain(path("server.pem"), path("server.key"))
        context.verify_mode = ssl.CERT_REQUIRED
        service = self.serve(lambda request: (200, {"Connection": "close"}), tls=context)

        def install(**sources):
            for name, source in sources.items():
                shutil.copy(path(source), path(name))
            return {name: path(name) for name in sources}

        sink = self.open(url=service.url, **install(cafile="stranger.pem", certfile="forged.pem",
                                                    keyfile="forged.key"))
        self.expect(sink.deliver(numbered(1)), "R", "certificate")
        install(cafile="ca.pem")
        self.expect(sink.deliver(numbered(1)), "D")
        install(certfile="client.pem", keyfile="client.key")
        self.expect(sink.deliver(numbered(1)), "D")
        self.assertEqual(service.issuers, ["Another authority", "Test authority"])

    def test_a_silent_http2_connection_is_not_reused(self):
        path = self.make_certificates().path
        server = Http2Server(path("server.pem"), path("server.key"))
        self.addCleanup(server.stop)
        sink = self.open(url=server.url("/"), cafile=path("ca.pem"), timeout_s=1, format="raw")

        def arrives(payload):
            """A busy machine can take longer than timeout_s for a handshake."""
            outcomes = sink.deliver([message(1, payload)]).outcomes
            self.assertNotIn(payload, [body for connection, body in server.requests
                                       if connection < server.silent_below])
            return outcomes == "D"

        wait_until(lambda: arrives(b"before"), PATIENCE_S, "a delivery")
        server.silence()
        # The first time-out closes the connection, and libcurl may then repeat the other two.
        result = sink.deliver(numbered(3))
        self.assertIn("F", result.outcomes)
        self.assertIn("timed out", result.retry_error)
        wait_until(lambda: arrives(b"after"), PATIENCE_S, "a delivery on a new connection")

    def test_test_call_is_marked(self):
        service = self.serve()
        sink = self.open(url=service.url + "/${topic.2}")
        self.assertEqual(sink.test(), "")
        request, = service.requests
        self.assertEqual((request.path, request.headers["Avocet-Test"]), ("/test", "true"))
        service.answer = lambda request: 401
        self.assertIn("401", sink.test())


if __name__ == "__main__":
    unittest.main()
