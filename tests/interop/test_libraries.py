#!/usr/bin/env python3
"""Every client library, in every version of MQTT that it speaks, does the
everyday things over plain TCP."""
import time
import unittest

from interop import LIBRARIES, NUMBER, PROGRAMS, Cluster, Program, mqtt, \
    wait_until


class Cases:
    """What is asked of each library in each version; the classes are made
    below."""
    library = version = None

    @classmethod
    def setUpClass(cls):
        cls.main = cls.start("main")  # for tests that need nothing special
        cls.addClassCleanup(cls.main.stop)
        cls.main.expect("connected")

    @classmethod
    def start(cls, name, **options):
        options.setdefault("id", cls.id_of(name))
        return Program(cls.library, "tcp://127.0.0.1:%d" % NODE.mqtt,
                       cls.version, **options)

    def program(self, name, **options):
        program = self.start(name, **options)
        self.addCleanup(program.stop)
        return program

    def connected(self, name, present=False, **options):
        program = self.program(name, **options)
        self.assertEqual(program.expect("connected"),
                         self.library.session(self.version, present))
        return program

    def witness(self, *filters):
        client = mqtt.Client(NODE.mqtt, version=4)
        self.addCleanup(client.close)
        if filters:
            client.subscribe(list(filters), 2)
        return client

    @classmethod
    def id_of(cls, name):
        return "%s-%s-%s" % (cls.library.name, cls.version, name)

    @classmethod
    def topic_of(cls, name):
        return "%s/%s/%s" % (cls.library.name, cls.version, name)

    def test_the_version_asked_for_is_the_one_spoken(self):
        _, row = NODE.api("/api/v5/clients/" + self.id_of("main"))
        self.assertEqual(row["proto_ver"], NUMBER[self.version])

    def test_messages_come_and_go_at_every_qos(self):
        program = self.main
        witness = self.witness(self.topic_of("qos/#"))
        filter = self.topic_of("qos/+")
        for granted in (0, 1, 2):
            self.assertEqual(program.subscribe(filter, granted), granted)
            for qos in (0, 1, 2):
                topic = self.topic_of("qos/%d" % qos)
                payload = "m %d of %d" % (qos, granted)
                program.publish(topic, payload, qos)
                self.assertEqual(
                    program.message(),
                    (topic, str(min(qos, granted)), "0", payload))
                m = witness.message()
                self.assertEqual((m.topic, m.qos, m.payload.decode()),
                                 (topic, qos, payload))

    def test_a_long_message_arrives_whole(self):
        program = self.main
        witness = self.witness()
        topic = self.topic_of("long")
        program.subscribe(topic, 1)
        payload = "0123456789abcdef" * 20000
        witness.publish(topic, payload, 1)
        self.assertEqual(program.message(), (topic, "1", "0", payload))

    def test_the_will_of_a_killed_program_is_published(self):
        topic = self.topic_of("will")
        witness = self.witness(topic)
        program = self.connected("will", will_topic=topic,
                                 will_message="gone", will_qos=1)
        program.kill()
        m = witness.message()
        self.assertEqual((m.qos, m.payload), (1, b"gone"))

    def test_the_will_of_one_that_disconnects_is_not(self):
        topic = self.topic_of("nowill")
        witness = self.witness(topic)
        program = self.connected("nowill", will_topic=topic,
                                 will_message="gone", will_qos=1)
        program.disconnect()
        self.assertEqual(program.process.returncode, 0)
        self.assertIsNone(witness.message(0.2))

    def test_a_retained_message_waits_for_subscribers(self):
        topic = self.topic_of("retained")
        program = self.main
        program.publish(topic, "kept", 1, retain=True)
        program.subscribe(topic, 1)
        self.assertEqual(program.message(), (topic, "1", "1", "kept"))
        program.publish(topic, "", 1, retain=True)
        self.assertEqual(program.message()[:3], (topic, "1", "0"))
        witness = self.witness(topic)
        self.assertEqual(witness.take_early(), [])
        self.assertIsNone(witness.message(0.1))

    def test_a_session_keeps_what_comes_while_its_client_is_away(self):
        topic = self.topic_of("away")
        program = self.connected("away", clean="no")
        program.subscribe(topic + "/#", 2)
        program.disconnect()
        witness = self.witness()
        for i in range(10):
            witness.publish("%s/%d" % (topic, i), str(i), 1 + i % 2)
        program = self.connected("away", present=True, clean="no")
        got = [program.message() for _ in range(10)]
        for qos in ("1", "2"):  # libraries may hold QoS 2 for its PUBREL
            self.assertEqual(
                [m for m in got if m[1] == qos],
                [("%s/%d" % (topic, i), qos, "0", str(i))
                 for i in range(int(qos) - 1, 10, 2)])
        program.disconnect()
        NODE.api("/api/v5/clients/" + self.id_of("away"), "DELETE")

    def test_two_members_share_a_group_and_a_queue(self):
        members = [self.main, self.connected("member")]
        for prefix in ("$share/g/", "$queue/"):
            topic = self.topic_of(prefix[1:-1])
            for member in members:
                self.assertEqual(member.subscribe(prefix + topic, 1), 1)
            witness = self.witness()
            for i in range(10):
                witness.publish(topic, str(i), 1)
            wait_until(lambda: sum(m.messages.qsize() for m in members) >= 10,
                       10, "all messages at the members")
            got = [[member.message() for _ in range(member.messages.qsize())]
                   for member in members]
            self.assertEqual(sorted(m[3] for part in got for m in part),
                             [str(i) for i in range(10)])
            self.assertEqual([len(part) for part in got], [5, 5])


for library in LIBRARIES:
    for version in library.versions:
        name = "%s_%s" % (library.name, version.replace(".", ""))
        name = "".join(c for c in name.title() if c.isalnum()) + "Test"
        globals()[name] = type(
            name, (Cases, unittest.TestCase),
            {"library": library, "version": version, "__module__": __name__})
del library, version, name


class DelayedTest(unittest.TestCase):
    def test_a_delayed_message_comes_to_every_client_when_its_time_has(self):
        waiting = []
        for library in LIBRARIES:
            for version in library.versions:
                topic = "delayed/%s/%s" % (library.name, version)
                program = Program(library, "tcp://127.0.0.1:%d" % NODE.mqtt,
                                  version, id=topic)
                self.addCleanup(program.stop)
                program.expect("connected")
                program.subscribe(topic, 1)
                waiting.append((program, topic))
        for program, topic in waiting:
            began = time.monotonic()
            program.publish("$delayed/1/" + topic, "late", 1)
            program.due = began + 1
        for program, topic in waiting:
            self.assertEqual(program.message(), (topic, "1", "0", "late"))
            self.assertGreaterEqual(program.came - program.due, 0, topic)
            self.assertLess(program.came - program.due, 2, topic)


def setUpModule():
    global CLUSTER, NODE
    CLUSTER = Cluster(1, workers=2)
    CLUSTER.__enter__()
    NODE = CLUSTER.nodes[0]


def tearDownModule():
    CLUSTER.__exit__(None, None, None)
    PROGRAMS.remove()


if __name__ == "__main__":
    unittest.main(verbosity=2)
