"""Nothing lost, doubled or out of order: I1 to I5, and what must never come."""
import array


class Producer:
    """Messages of one producer, by sequence, from 1."""

    def __init__(self, name):
        self.name = name
        self.workload = name.partition("-")[0]
        self.sent = array.array("q", [0])
        self.acked = array.array("q", [0])  # 0: unknown, -1: refused or void
        self.resent = set()
        self.receivers = {}  # name -> Receiver
        self.client = None  # that sends them
        self.answered = True  # else they are wills


class Receiver:
    """What came from one producer to one receiver, or one group."""

    def __init__(self, name, qos, order):
        self.name, self.qos = name, qos
        self.ordered, self.must = order == "in-order", order != "perhaps"
        self.count = bytearray(1)
        self.last = 0
        self.recent = {}  # sequence -> (client, connection, id)
        self.dup = set()  # came with DUP the first time


class Delivery:
    # No room on a disk, and no right.
    REFUSING = ("disk_full", "cut_and_full", "two", "revoke")

    def __init__(self, run):
        self.run = run
        self.producers = {}
        self.void = []  # (producer, sequence, time, why)
        self.refusals = []  # (time, [message, reason])
        self.members = {}  # of groups -> how many messages they got

    def of(self, message):
        name, _, sequence = message.partition(":")
        if name not in self.producers:
            self.producers[name] = Producer(name)
        return self.producers[name], int(sequence or 0)

    def sent(self, message):
        producer, sequence = self.of(message)
        return producer.sent[sequence]

    def on_e(self, when, words):
        producer, receiver, qos, order = words
        self.of(producer)[0].receivers[receiver] = Receiver(
            receiver, int(qos), order)

    def on_s(self, when, words):
        producer = self.of(words[1])[0]
        producer.client = words[0]
        producer.sent.append(when)
        producer.acked.append(0)

    def on_z(self, when, words):
        producer, sequence = self.of(words[0])
        producer.resent.add(sequence)

    def on_a(self, when, words):
        producer, sequence = self.of(words[0])
        refused = int(words[1], 16) >= 0x80
        if refused:
            self.refusals.append((when, words))
        producer.acked[sequence] = -1 if refused else when

    def on_b(self, when, words):
        producer, sequence = self.of(words[0])
        producer.acked[sequence] = when
        producer.answered = False

    def on_v(self, when, words):
        producer, sequence = self.of(words[0])
        producer.acked[sequence] = -1
        if words[1] != "perhaps":
            self.void.append((producer, sequence, when, words[1]))

    def on_k(self, when, words):
        if "/" in words[0]:
            self.members.setdefault(words[0], 0)

    def on_r(self, when, words):
        producer, sequence = self.of(words[2])
        if sequence >= len(producer.sent):
            self.run.wrong("I10", "%s got %s of a round before" % (words[0],
                                                                   words[2]))
            return
        r = producer.receivers.get(words[0].partition("/")[0])
        if r is None:
            return
        if words[0] in self.members:
            self.members[words[0]] += 1
        count = r.count
        if sequence >= len(count):
            count.extend(bytes(sequence + 1 - len(count)))
        count[sequence] = min(255, count[sequence] + 1)
        if count[sequence] > 1:
            self.repeated(producer, r, sequence, words)
            return
        if r.ordered and sequence < r.last:
            self.run.wrong("I4", "%s got %s after %d" % (r.name, words[2],
                                                         r.last))
        if words[3] == "1":
            r.dup.add(sequence)
        r.last = max(r.last, sequence)
        r.recent[sequence] = (words[0], words[1], words[4])
        if len(r.recent) > 20000:
            for old in list(r.recent)[:10000]:
                del r.recent[old]

    def repeated(self, producer, r, sequence, words):
        if r.qos == 2:
            self.run.counts["doubled"] += 1
            self.run.wrong("I2", "%s got %s again, at QoS 2" % (r.name,
                                                                words[2]))
            return
        self.run.counts["repeated"] += 1
        client, connection, id = r.recent.get(sequence, (None,) * 3)
        if client != r.name or sequence in producer.resent:
            return  # another member of a group, or two messages to the broker
        if connection == words[1]:
            self.run.wrong("I3", "%s got %s again, though neither side "
                           "reconnected" % (r.name, words[2]))
        elif id == words[4] and words[3] == "0":
            self.run.wrong("I3", "%s got %s again without DUP" % (r.name,
                                                                  words[2]))

    # ---- when all is read
    def end(self):
        for p in self.producers.values():
            acked = [i for i, t in enumerate(p.acked) if t > 0]
            self.run.counts["published"] += len(p.sent) - 1
            self.run.counts["acknowledged"] += len(acked)
            self.run.counts["unknown"] += sum(t == 0 for t in p.acked) - 1
            for r in p.receivers.values():
                self.find_missing(p, r, acked)
        self.run.counts["refused"] = len(self.refusals)
        self.find_void()
        self.find_idle()
        self.find_refused()

    def find_missing(self, p, r, acked):
        n = len(r.count)
        lost = [i for i in acked if i >= n or not r.count[i]]
        self.run.seen[p.workload] += len(acked) if r.must else 0
        self.run.counts["delivered"] += n - r.count.count(0)
        if lost and r.must and self.run.drained:
            self.run.counts["lost"] += len(lost)
            self.run.wrong("I1", "%s never got %d of %d acknowledged messages "
                           "of %s: from %d to %d of %d" % (
                               r.name, len(lost), len(acked), p.name, lost[0],
                               lost[-1], len(p.sent) - 1))

    def find_void(self):
        for p, sequence, when, why in self.void:
            if why == "calm" and not self.run.calm(when - 3000000,
                                                   when + 3000000):
                continue
            self.run.counts["void"] += 1
            self.run.seen[p.workload + " void"] += 1
            for r in p.receivers.values():
                begun = why == "expired" and sequence in r.dup
                if sequence < len(r.count) and r.count[sequence] and not begun:
                    self.run.wrong("I10", "%s got %s:%d, which was cancelled or "
                                   "had expired" % (r.name, p.name, sequence))

    def find_idle(self):
        """I5: every member of a busy group gets something."""
        for member, got in self.members.items():
            group = member.partition("/")[0] + "/"
            all = sum(n for m, n in self.members.items() if m.startswith(group))
            if got == 0 and all > 1000:
                self.run.wrong("I5", "%s got nothing of %d" % (member, all))

    def find_refused(self):
        """What is refused is not promised: only some faults are a reason."""
        for when, words in self.refusals:
            if not any(f["from"] < when < f["to"] + 1500000 and
                       (f["kind"] in self.REFUSING or f.get("refuses"))
                       for f in self.run.faults):
                self.run.wrong("I13", "%s was refused: %s" % tuple(words))
