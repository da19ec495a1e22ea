"""An HTTP sink as a pool of workers: slow requests, throttled topics and gathered batches."""
import json
import pathlib
import re
import threading
import time
import unittest

import system_modules  # noqa: F401
from driver import PATIENCE_S  # which also makes tests/system importable
import tier
from harness import wait_until
from test_sinks import SinkCase, numbers
from testlib.http_service import Service


class PoolTest(SinkCase):
    options = ["max_queue_head_messages 64"]

    def serve(self, answer, **fields):
        service = self.enterContext(Service(lambda request: answer(json.loads(request.body))))
        self.create(url=service.url, **fields)
        return service

    def expect_free_slots_to_be_used(self, **fields):
        released = threading.Event()
        self.addCleanup(released.set)

        def answer(body):
            if '"slow"' in json.dumps(body):
                released.wait()
            return 200
        service = self.serve(answer, timeout_s=300, **fields)
        self.publish(["slow"], "a")
        wait_until(lambda: service.requests, PATIENCE_S, "the slow request")
        self.publish(numbers(0, 100), "b")
        self.wait_for(delivered=100, backlog=1, state="running")
        released.set()
        self.wait_for(delivered=101, backlog=0, retries=0)

    def test_a_slow_request_delays_no_other(self):
        self.expect_free_slots_to_be_used()

    def test_a_slow_ordered_batch_delays_no_other_topic(self):
        self.expect_free_slots_to_be_used(ordered=True, batch_format="array")

    def expect_one_topic_to_wait(self, **fields):
        service = self.serve(lambda body: (429, {"Retry-After": "3600"})
                             if body["topic"].endswith("/noisy") else 200, **fields)
        self.publish(numbers(0, 200), "noisy")
        self.publish(numbers(0, 50), "quiet")
        self.wait_for(delivered=50, backlog=200, state="retrying")
        self.assertLessEqual(len(service.requests), 50 + 8)

    def test_429_pauses_only_its_topic(self):
        self.expect_one_topic_to_wait()

    def test_429_pauses_only_its_ordered_topic(self):
        self.expect_one_topic_to_wait(ordered=True)

    def expect_to_pass_throttled_topics(self, **fields):
        self.serve(lambda body: (429, {"Retry-After": "3600"}) if "/noisy" in json.dumps(body)
                   else 200, paused=True, **fields)
        self.call(200, "POST", "/publish/bulk", [
            {"topic": f"{self.topic}/noisy{n}", "payload": "x", "qos": 1} for n in range(40)])
        self.publish(numbers(0, 10), "quiet")
        self.call(200, "POST", self.path + "/resume")
        self.wait_for(delivered=10, backlog=40)

    def test_many_throttled_topics_pause_no_other(self):
        self.expect_to_pass_throttled_topics()
        advice = f"several topics of sink={self.name}; .* set rate_messages"
        log = pathlib.Path(self.node.log)
        wait_until(lambda: re.search(advice, log.read_text()), PATIENCE_S, "the advice")

    def test_429_for_a_request_with_several_topics_pauses_no_other(self):
        self.expect_to_pass_throttled_topics(batch_format="array")

    @tier.deep_only
    def test_a_hanging_renewal_delays_no_request(self):
        released = threading.Event()

        def issue(request):
            number = len(tokens.requests)
            if number > 1:
                released.wait(PATIENCE_S)
            return 200, {}, json.dumps({"access_token": f"t{number}", "token_type": "Bearer",
                                        "expires_in": 20}).encode()
        tokens = self.enterContext(Service(issue))
        self.addCleanup(released.set)
        service = self.serve(lambda body: 200, timeout_s=300, oauth2={
            "token_url": tokens.url, "client_id": "avocet", "client_secret": "open sesame"})
        self.publish(["first"])
        self.wait_for(delivered=1)
        time.sleep(15)
        self.publish(["during the renewal"])
        self.wait_for(delivered=2)
        released.set()
        time.sleep(1)  # the idle sink completes the renewal
        self.publish(["after it"])
        self.wait_for(delivered=3)
        self.assertEqual([r.headers["Authorization"] for r in service.requests],
                         ["Bearer t1", "Bearer t1", "Bearer t2"])

    def test_a_throttled_topic_returns_from_disk(self):
        service = self.serve(lambda body: 429 if body["topic"].endswith("/noisy") else 200)
        self.publish(numbers(0, 200), "noisy")
        self.publish(["x"], "quiet")
        self.wait_for(delivered=1)
        service.answer = lambda request: 200
        self.wait_for(delivered=201, backlog=0, state="running")

    def expect_dead_letters_at_once(self, **fields):
        self.expect_one_topic_to_wait(retry_max_ms=600000, **fields)
        self.call(204, "DELETE", self.path)
        wait_until(lambda: self.get(self.group)["dead_letters_stored"] == 200, 15, "dead letters")

    def test_deleting_ends_every_back_off(self):
        self.expect_dead_letters_at_once()

    def test_deleting_ends_every_ordered_back_off(self):
        self.expect_dead_letters_at_once(ordered=True)

    def test_a_header_counts_the_attempts(self):
        statuses = [500, 503, 429, 200]
        service = self.serve(lambda body: statuses.pop(0), retry_min_ms=1)
        self.publish(["x"])
        self.wait_for(delivered=1)
        self.assertEqual([r.headers["Avocet-Attempt"] for r in service.requests], list("1234"))

    @tier.deep_only
    def test_an_interval_gathers_a_trickle(self):
        service = self.serve(lambda body: 200, batch_format="array", batch_interval_ms=1000)
        start = time.monotonic()
        for number in numbers(0, 40):
            self.publish([number])
            time.sleep(0.02)
        self.wait_for(delivered=40)
        self.assertLessEqual(len(service.requests), time.monotonic() - start + 1)


if __name__ == "__main__":
    unittest.main()
