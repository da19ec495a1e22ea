"""A login service revokes the permission of a client that publishes to only one topic."""
import threading
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until
from test_resources import alarms
from webserver import WebServer

ALLOW, DENY, OUTAGE = (200, {"result": "allow"}), (200, {"result": "deny"}), (500, {})
ALARM = "messages_dropped/http"
PATIENCE_S = 60


class RevocationTest(unittest.TestCase):
    def test_the_last_answer_holds_until_the_service_gives_another(self):
        answer = ALLOW
        service = WebServer(lambda request: answer)
        self.addCleanup(service.stop)
        node, = self.enterContext(Cluster(1, options=[
            "plugin http", "plugin_opt_acl_url " + service.url("/"),
            "plugin_opt_acl_cache 0"])).nodes
        sensor = mqtt.Client(node.mqtt, "sensor", version=5)
        began = time.monotonic()

        def may_publish():
            return sensor.publish("temperature", "20", 1).reason != 0x87

        self.assertTrue(may_publish())
        answer = OUTAGE
        wait_until(lambda: self.assertTrue(may_publish()) or len(service.seen) >= 3, PATIENCE_S,
                   "two failed checks")
        self.assertLessEqual(len(service.seen), 1 + time.monotonic() - began)
        answer = DENY
        wait_until(lambda: not may_publish(), PATIENCE_S, "the denial")
        self.assertNotIn(ALARM, alarms(node))
        answer = ALLOW
        wait_until(may_publish, PATIENCE_S, "the new permission")

    def test_a_gateway_does_not_wait_for_a_confirmed_denial(self):
        denials, registered = [], threading.Event()

        def authorize(request):
            if not request.path.endswith("unknown"):
                return ALLOW
            denials.append(request)
            if len(denials) <= 2:
                return 404, {}
            registered.wait(PATIENCE_S)
            return ALLOW

        service = WebServer(authorize)
        self.addCleanup(service.stop)
        self.addCleanup(registered.set)
        node, = self.enterContext(Cluster(1, options=[
            "plugin http", "plugin_opt_acl_url " + service.url("/%t")])).nodes
        gateway = mqtt.Client(node.mqtt, "gateway", version=5, timeout=PATIENCE_S)

        def denied():
            return [topic for topic in ("unknown", "known")
                    if gateway.publish(topic, "20", 1).reason == 0x87]

        wait_until(lambda: self.assertEqual(denied(), ["unknown"]) or len(denials) > 2, PATIENCE_S,
                   "a request that the service does not answer")
        registered.set()
        wait_until(lambda: not denied(), PATIENCE_S, "the new permission")

    def survive_a_proxy(self, status, cache_s):
        """The service is back long before the denial would leave the cache."""
        answer = ALLOW
        service = WebServer(lambda request: answer)
        self.addCleanup(service.stop)
        node, = self.enterContext(Cluster(1, options=[
            "plugin http", "plugin_opt_acl_url " + service.url("/"),
            f"plugin_opt_acl_cache {cache_s}"])).nodes
        sensor, reader = mqtt.Client(node.mqtt, "sensor"), mqtt.Client(node.mqtt, keepalive=0)
        reader.subscribe("temperature")

        def arrives():
            sensor.publish("temperature", "20", 1)
            return reader.receive(0.3)

        wait_until(arrives, PATIENCE_S, "a message")
        answer = status, {}
        wait_until(lambda: time.sleep(0.2) or not arrives() and ALARM in alarms(node),
                   2 * cache_s + PATIENCE_S, "the alarm")
        self.assertTrue(node.log_count(f"to publish with HTTP status {status}"))
        while reader.receive(0.1):
            pass
        answer = ALLOW
        wait_until(arrives, 4, "a message")

    def test_a_denial_by_status_raises_an_alarm(self):
        self.survive_a_proxy(403, cache_s=0)

    @tier.deep_only
    def test_messages_arrive_again_soon_after_a_proxy_has_answered_404(self):
        self.survive_a_proxy(404, cache_s=60)


if __name__ == "__main__":
    unittest.main()
