"""I20: a stream holds every acknowledged message, and each reader gets it from its offset without
a gap. A plain subscription gets it in order. A message may be delivered again."""
import itertools

from workloads_streams import TOPICS


def producer_of(message):
    return message.partition(":")[0]


class Reader:
    def __init__(self, name, offset, topic):
        self.name, self.topic = name, topic
        self.offset = 0 if offset == "earliest" else int(offset)
        self.is_group = False
        self.received = []  # (ts, message); MQTT 3.1.1 has None for ts

    def wants(self, ts, message):
        return ts >= self.offset and self.topic in ("-", TOPICS[producer_of(message)])


class Streams:
    def __init__(self, run):
        self.run = run
        self.readers = {}

    def on_n(self, when, words):
        self.readers[words[0]] = Reader(*words)

    def on_m(self, when, words):
        client, message, ts = words
        name, _, member = client.partition("/")
        self.readers[name].is_group = bool(member)
        self.readers[name].received.append((None if ts == "-" else int(ts), message))

    def wrong(self, sentence):
        self.run.wrong("I20", sentence)

    def end(self):
        if "stream" not in self.run.observed:
            return
        stored = [tuple(row) for row in self.run.observed["stream"]]
        self.check_content(stored)
        for reader in self.readers.values():
            self.check_reader(reader, [row for row in stored if reader.wants(*row)])
        self.run.seen["w15"] = len(stored)
        self.run.seen["w15 readers"] = self.run.counts["stream_readers"] = len(self.readers)
        self.run.counts["stream_deliveries"] = sum(len(r.received) for r in self.readers.values())

    def check_content(self, stored):
        if any(a[0] >= b[0] for a, b in itertools.pairwise(stored)):
            self.wrong("the offsets of the stream do not rise strictly")
        messages = {message for _, message in stored}
        lost = [message for name in TOPICS
                for sequence, when in enumerate(self.run.delivery.of(name)[0].acked)
                if when > 0 and (message := "%s:%d" % (name, sequence)) not in messages]
        if lost:
            self.wrong("the stream lacks %d acknowledged messages: %s"
                       % (len(lost), " ".join(lost[:5])))

    def check_reader(self, reader, expected):
        """A publisher's repeat at QoS 1 is stored twice, and only `ts` tells the two apart."""
        received = reader.received
        if any(ts is None for ts, _ in received):
            expected, received = ([message for _, message in rows] for rows in (expected, received))
        expected, received = dict.fromkeys(expected), dict.fromkeys(received)  # first occurrences
        missing = [row for row in expected if row not in received]
        extra = [row for row in received if row not in expected]
        if missing:
            self.wrong("%s never got %d of %d messages from offset %d: %s"
                       % (reader.name, len(missing), len(expected), reader.offset, missing[:3]))
        if extra:
            self.wrong("%s got %d messages that the stream does not hold for it from offset %d: %s"
                       % (reader.name, len(extra), reader.offset, extra[:3]))
        if missing or extra or reader.is_group:
            return
        for got, due in zip(received, expected):
            if got != due:
                self.wrong("%s got %s before %s" % (reader.name, got, due))
                return
