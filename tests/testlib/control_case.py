"""A base class for the tests of job control. Each test has its own group."""
import urllib.parse

import mqtt
from api_case import ApiCase
from harness import wait_until

PATIENCE_S = 30


class ControlCase(ApiCase):
    def setUp(self):
        self.topic = self._testMethodName
        self.group = "$queue/" + self.topic
        self.path = "/shared_groups/" + urllib.parse.quote(self.group, safe="")

    def declare(self, **policy):
        self.call(200, "PUT", self.path, dict(policy, declared=True))

    def publish(self, count):
        """The payloads are the numbers from 0."""
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": self.topic, "payload": str(i), "qos": 1} for i in range(count)])

    def member(self, name="", node=None, **options):
        client = mqtt.Client((node or self.node).mqtt, name, timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        client.subscribe(self.group, 1)
        return client

    def wait_for(self, **expected):
        wait_until(lambda: expected.items() <= self.get(self.path).items(), PATIENCE_S,
                   f"the group has {expected}")
