"""A base class for tests of streams with real clients."""
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import wait_until

PATIENCE_S = 60


def user_property(name, value):
    return b"\x26" + mqtt.text(name) + mqtt.text(str(value))


def number_in(message, name):
    """The value of a delivery's user property, or None."""
    _, found, rest = message.properties.partition(b"\x26" + mqtt.text(name))
    return int(rest[2:2 + int.from_bytes(rest[:2], "big")]) if found else None


def group_path(subscription):
    return "/shared_groups/" + urllib.parse.quote(subscription, safe="")


class StreamCase(ApiCase):
    """Each test has its own stream, whose name is also the first level of its topics."""

    def create(self, max_bytes="8MiB", **fields):
        self.name = self.id().rpartition(".test_")[2][:40]
        self.filter, self.path = "$stream/" + self.name, "/stream/" + self.name
        return self.call(200, "POST", "/streams", {
            "name": self.name, "topic_filter": self.name + "/#",
            "limits": {"max_shard_message_bytes": max_bytes}, **fields}).body

    def publish(self, numbers, level="t", padding=0):
        numbers = list(numbers)
        for first in range(0, len(numbers), 100):
            self.call(200, "POST", "/publish/bulk", [
                {"topic": f"{self.name}/{level}", "payload": str(n) + " " * padding, "qos": 1}
                for n in numbers[first:first + 100]])

    def connect(self, client_id="", node=None, version=5, **options):
        client = mqtt.Client((node or self.node).mqtt, client_id, version=version,
                             timeout=PATIENCE_S, **options)
        self.addCleanup(client.close)
        return client

    def reader(self, subscription, *arguments, offset=None, **options):
        client = self.connect(*arguments, **options)
        properties = b"" if offset is None else user_property("stream-offset", offset)
        self.assertEqual(client.subscribe(subscription, qos=1, properties=properties), [1])
        return client

    def expect(self, client, numbers):
        """The client's next messages are exactly these. Returns them."""
        messages = []
        for number in numbers:
            messages.append(client.message())
            self.assertIsNotNone(messages[-1], f"message {number} did not arrive")
            self.assertEqual(int(messages[-1].payload), number)
        return messages

    def wait_status(self, **wanted):
        wait_until(lambda: wanted.items() <= self.get(self.path)["status"].items(), PATIENCE_S,
                   f"the stream has {wanted}")

    def seek(self, subscription, offset):
        self.call(204, "POST", group_path(subscription) + "/seek", {"offset": offset})
