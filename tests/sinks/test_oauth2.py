"""The HTTP destination gets and renews tokens from a mock token server."""
import base64
import json
import threading
import time
import unittest
import urllib.parse

from driver import PATIENCE_S, DestinationCase, message, numbered
from webserver import WebServer
import tier

SECRET = "open sesame:4711"


class OAuth2Test(DestinationCase):
    kind = "http"

    def setUp(self):
        self.valid = set()
        self.used = []  # the number of each request's token
        self.lifetime_s = 3600
        self.tokens = WebServer(self.issue)
        self.service = WebServer(self.serve)
        self.addCleanup(self.tokens.stop)
        self.addCleanup(self.service.stop)

    def issue(self, request):
        token = f"hidden-token-{len(self.tokens.seen)}"
        self.valid.add("Bearer " + token)
        return 200, {"access_token": token, "token_type": "Bearer", "expires_in": self.lifetime_s}

    def serve(self, request):
        given = request.headers["Authorization"]
        self.used.append(given[-1])
        return (200, b"") if given in self.valid else (401, {"refused": given})

    def settings(self, **oauth2):
        return {"url": self.service.url("/in"),
                "oauth2": {"token_url": self.tokens.url("/token"), "client_id": "avocet",
                           "client_secret": SECRET, **oauth2}}

    def test_many_requests_share_one_token(self):
        driver = self.open(**self.settings(scope="a b", audience="https://api"), concurrency=16)
        self.assertEqual(driver.test(), "")
        self.expect(driver.deliver(numbered(50)), "D" * 50)
        request, = self.tokens.seen
        self.assertEqual(urllib.parse.parse_qs(request.body.decode()),
                         {"grant_type": ["client_credentials"], "scope": ["a b"],
                          "audience": ["https://api"]})
        self.assertEqual(request.headers["Content-Type"], "application/x-www-form-urlencoded")
        self.assertEqual(base64.b64decode(request.headers["Authorization"].removeprefix("Basic ")),
                         b"avocet:open%20sesame%3A4711")

    def test_a_resource_and_the_token_type_of_apigee(self):
        self.tokens.answer = lambda r: (200, {**self.issue(r)[1], "token_type": "BearerToken"})
        self.assertEqual(self.open(**self.settings(resource="urn:api?a&b")).test(), "")
        request, = self.tokens.seen
        self.assertEqual(urllib.parse.parse_qs(request.body.decode())["resource"], ["urn:api?a&b"])

    def test_the_credentials_can_be_in_the_body(self):
        self.assertEqual(self.open(**self.settings(client_auth="post")).test(), "")
        request, = self.tokens.seen
        self.assertEqual(urllib.parse.parse_qs(request.body.decode())["client_secret"], [SECRET])
        self.assertNotIn("Authorization", request.headers)

    def test_a_401_renews_the_token_once_and_blames_no_message(self):
        driver = self.open(**self.settings())
        self.expect(driver.deliver(numbered(1)), "D")
        self.valid.clear()
        result = driver.deliver(numbered(20))
        self.expect(result, "R" * 20, "status 401")
        self.assertNotIn("hidden", result.retry_error)
        self.expect(driver.deliver(numbered(20)), "D" * 20)
        self.assertEqual(len(self.tokens.seen), 2)

    def test_a_message_that_always_gets_401_fails_alone(self):
        self.service.answer = lambda r: (401 if json.loads(r.body)["id"] == "bad" else 200, b"")
        driver = self.open(**self.settings())
        self.expect(driver.deliver([message("bad")]), "R")
        self.expect(driver.deliver([message("bad"), *numbered(3)]), "FDDD", "status 401")
        self.assertEqual(len(self.tokens.seen), 2)

    @tier.deep_only
    def test_a_token_is_renewed_before_it_expires_even_within_a_batch(self):
        def slowly(request):
            time.sleep(1.6 if len(self.service.seen) == 1 else 0)
            return self.serve(request)

        self.lifetime_s = 2
        self.service.answer = slowly
        self.expect(self.open(**self.settings(), concurrency=1).deliver(numbered(2)), "DD")
        self.assertEqual(self.used, ["1", "2"])

    @tier.deep_only
    def test_a_token_outlasts_a_failed_renewal_until_it_expires(self):
        self.lifetime_s = 2
        driver = self.open(**self.settings())
        self.expect(driver.deliver(numbered(1)), "D")
        self.tokens.answer = lambda request: (503, b"")
        deadline = time.monotonic() + PATIENCE_S
        while (result := driver.deliver(numbered(1))).outcomes == "D":
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
        self.expect(result, "R", "the token server responded with status 503")
        self.assertEqual(set(self.used), {"1"})
        self.assertLessEqual(len(self.tokens.seen), 3)

    def test_a_renewal_does_not_wait_for_a_slow_request(self):
        renewed = threading.Event()

        def answer(request):
            if json.loads(request.body)["id"] == "slow":
                return 200 if renewed.wait(8) else 400, b""
            if request.headers["Authorization"].endswith("-1"):
                time.sleep(1.1)
            else:
                renewed.set()
            return 200, b""

        self.lifetime_s = 1
        self.service.answer = answer
        driver = self.open(**self.settings(), concurrency=2)
        self.expect(driver.deliver([message("slow"), *numbered(2)]), "DDD")

    def test_a_refusal_is_an_outage_and_shows_no_secret(self):
        for answer, cause in (
                ((401, {"error": "invalid_client", "error_description": SECRET}), "invalid_client"),
                ((302, b""), "status 302"), ((200, SECRET.encode()), "access_token"),
                ((200, b" " * 70000), "exceeds 64 KiB")):
            self.tokens.answer = lambda request: answer
            result = self.open(**self.settings()).deliver(numbered(3))
            self.expect(result, "RRR", cause)
            self.assertNotIn("sesame", result.retry_error)
        self.assertEqual(self.service.seen, [])

    def test_a_silent_token_server_is_interrupted(self):
        silent = self.reserve_port(listen=True)
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/"
        self.expect_interruption(self.open(**self.settings(token_url=url)), silent)

    def test_a_silent_token_server_times_out(self):
        released = threading.Event()
        self.addCleanup(released.set)
        self.tokens.answer = lambda request: released.wait(PATIENCE_S) and (500, b"")
        self.expect(self.open(**self.settings(), timeout_s=1).deliver(numbered(1)), "R",
                    "no token from the token server")

    def test_bad_settings_are_refused(self):
        for cause, settings in (
                ("oauth2: token_url must", self.settings(token_url="ftp://127.0.0.1/")),
                ("without credentials", self.settings(token_url="http://a:b@127.0.0.1/")),
                ("oauth2: unknown field 'grant'", self.settings(grant="password")),
                ("oauth2: token_url is required", {**self.settings(), "oauth2": {}}),
                ("give only one", {**self.settings(), "bearer_token": "t"}),
                ("give only one", {**self.settings(), "headers": {"authorization": "t"}}),
                ("reject_statuses", {**self.settings(), "reject_statuses": [401]}),
                ("bearer_token must", {"url": self.service.url("/"), "bearer_token": "a\r\nb"})):
            self.assertIn(cause, self.try_open(settings)[1])


if __name__ == "__main__":
    unittest.main()
