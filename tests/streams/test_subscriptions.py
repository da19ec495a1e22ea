"""Each prefix and option of a subscription takes effect, or is refused or reported."""
import pathlib
import unittest

from stream_case import StreamCase, user_property
import mqtt
import tier

NO_LOCAL, RETAIN_AS_PUBLISHED = 4, 8


class OptionsTest(StreamCase):
    def test_what_would_be_silent_is_refused(self):
        client = self.connect()
        for topics in "$exclusive/x", "$oshare/g/x", "$events/#", "$queue/$events/#":
            self.assertEqual(client.subscribe(topics, 1), [0x8F], topics)
        self.assertEqual(client.subscribe("$exclusively/x", 1), [1])

    def test_an_option_without_effect_still_delivers_and_is_logged(self):
        client = self.connect()
        self.assertEqual(client.subscribe("$queue/0", 1, options=NO_LOCAL), [1])
        self.assertEqual(
            client.subscribe("1", 1, properties=user_property("stream-offset", "earliest")), [1])
        for number in 0, 1:
            self.connect().publish(str(number), str(number), 1)
            self.expect(client, [number])
        self.assertEqual(client.subscribe("$delayed/#", 1), [1])
        log = pathlib.Path(self.node.log).read_text()
        self.assertIn("under $delayed gets no message", log)
        self.assertIn("No Local has no effect", log)
        self.assertIn("stream-offset has no effect", log)

    def test_a_filter_must_match_some_topic_of_its_stream(self):
        self.create(topic_filter="a/+/c")
        client = self.connect()
        for reason, filters in [(1, ["#", "+/b/+", "a//c", "a/b/c/#"]),
                                (0x8F, ["b/#", "a/b", "a/b/c/", "+/+/d"])]:
            for topics in filters:
                self.assertEqual(client.subscribe(f"{self.filter}/{topics}", 1), [reason], topics)

    def test_options_of_streams_and_groups(self):
        self.create()
        topic = self.name + "/t"
        for number, topics in enumerate([self.filter, "$share/g/" + self.filter,
                                         "$queue/" + self.filter, "$queue/" + topic,
                                         "$share/g/" + topic]):
            client = self.connect()
            for options in 0, RETAIN_AS_PUBLISHED:
                client.subscribe(topics, 1, options=options, properties=b"\x0b\x07")
                self.connect().publish(topic, str(number), 1, retain=True)
                message, = self.expect(client, [number])
                self.assertEqual(bool(message.retain), options != 0, topics)
                self.assertIn(b"\x0b\x07", message.properties, topics)


class MountTest(StreamCase):
    options = ("mount_point a/",)

    def test_events_is_an_ordinary_level_under_a_mount_point(self):
        client = self.connect()
        self.assertEqual(client.subscribe("$events/#"), [0])
        client.publish("$events/x", "1")
        self.assertEqual(client.message().payload, b"1")


class RetainedTest(StreamCase):
    node_count = 3

    def test_a_message_that_another_node_has_just_retained(self):
        late = self.cluster.followers()[0]
        publisher = self.connect(node=self.cluster.leader())
        neighbour = self.connect(node=late)
        for number in range(200 if tier.DEEP else 20):
            topic = f"state/{number}"
            client = self.connect(node=late)
            if number % 2:
                neighbour.subscribe(topic)  # so the filter is not new to the node
            late.pause()
            try:
                publisher.publish(topic, "on", 1, retain=True)
                client.subscribe(topic, wait=False)
            finally:
                late.resume()
            first = client.receive()  # the message may come before or after the SUBACK
            message = client.expect(mqtt.PUBLISH) if first.kind == mqtt.SUBACK else first
            self.assertTrue(message.retain, number)
            client.close()

    def test_a_filter_that_the_node_has_costs_no_log_entry(self):
        node = self.cluster.followers()[0]

        def proposed():
            return node.api("/api/v5/metrics?aggregate=true")[1]["cluster.proposed"]

        client = self.connect(node=node)
        before = proposed()
        for _ in range(50):
            client.subscribe("known")
        self.assertLess(proposed() - before, 25)


if __name__ == "__main__":
    unittest.main()
