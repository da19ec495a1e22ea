"""job.reply(). driver.py explains the data of the jobs."""
import json
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from testlib.library_case import ASYNCIO, BAD_ARGUMENT, NODE, PYTHON, LibraryCase, wait_until

EXPIRY_AND_TYPE = b"\x01\x01\x02\0\0\1\0\x03" + mqtt.text("application/json")


def correlation_data(data):
    return b"" if data is None else b"\x09" + mqtt.text(data)


class Replies:
    def start(self, *filters, **options):
        self.client, self.caller = self.connect(), mqtt.Client(self.node.mqtt, version=5)
        self.addCleanup(self.caller.close)
        self.client.call("work", self.topic, **options)
        for each in filters:
            self.caller.subscribe(each)

    def ask(self, response_topic, correlation=None, qos=1, steps=(["reply", {"price": 7}],)):
        """Returns the results of the handler's steps."""
        properties = EXPIRY_AND_TYPE + correlation_data(correlation)
        if response_topic:
            properties += b"\x08" + mqtt.text(response_topic)
        count = len(self.client.seen(ended=self.topic))
        self.caller.publish(self.topic, json.dumps([steps]), qos=qos, properties=properties)
        return self.client.expect(count + 1, ended=self.topic)["results"]

    def assert_reply(self, topic, correlation=None):
        reply = self.caller.message(60)
        self.assertEqual((reply.topic, json.loads(reply.payload), reply.properties),
                         (topic, {"price": 7}, correlation_data(correlation)))

    def assert_no_job_failed(self, warnings):
        self.wait_for_group(unfinished=0, dead_letters=0)
        self.assertEqual(self.client.seen(attempt=2), [])
        wait_until(lambda: self.client.errors().count("cannot reply") == warnings, "the warnings")

    def test_a_reply_reaches_only_a_caller_under_the_prefix(self):
        self.start("replies/web/#", "doors/#")
        for topic in None, "replies/left", "doors/open", "$delayed/1ms/replies/web/1":
            self.assertEqual(self.ask(topic), [False], topic)
        self.assertEqual(self.ask("replies/web/1", steps=[["reply_large", 4_000_000]]), [False])
        self.assertEqual(self.ask("replies/web" + "/x" * 150), [False])  # the broker refuses it
        for qos, correlation in (1, bytes(range(256))), (0, b"\xef\xbb\xbf"), (1, b""), (1, None):
            self.assertEqual(self.ask("replies/web/é\ufeff", correlation, qos), [True])
            self.assert_reply("replies/web/é\ufeff", correlation)
        self.assert_no_job_failed(warnings=4)

    def test_another_prefix(self):
        self.start("replies/web", "answers/web", reply_prefix="answers/")
        self.assertEqual(self.ask("replies/web") + self.ask("answers/web"), [False, True])
        self.assert_reply("answers/web")
        for prefix in "$job/", "answers/#":
            self.assert_error(self.client.answer("work", "a", reply_prefix=prefix),
                              BAD_ARGUMENT, "refix")

    @tier.deep_only
    def test_an_empty_prefix_allows_no_reserved_topic(self):
        self.start("any", reply_prefix="")
        self.assertEqual(self.ask("$delayed/1ms/any") + self.ask("any"), [False, True])
        self.assert_no_job_failed(warnings=1)

    @tier.deep_only
    def test_a_reply_follows_a_result_also_without_a_broker(self):
        self.start("replies/web")
        self.group(topic="results", declared=True)
        steps = [["complete", "results"], ["reply", {"price": 7}]]
        self.assertEqual(self.ask("replies/web", steps=steps), [True, True])
        self.assert_reply("replies/web")
        self.client.call("unit_test", "a", [[*steps, ["replies"]]], attempt=1)
        self.client.expect(ended="a", results=[True, True, [{"price": 7}]])


class NodeTest(Replies, LibraryCase):
    library = NODE


class PythonTest(Replies, LibraryCase):
    library = PYTHON


@tier.deep_only
class AsyncioTest(Replies, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
