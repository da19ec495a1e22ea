"""Judges of single workloads: sessions, subscriptions that come and go, delayed
and retained messages."""
import bisect
import collections

SLACK_US = 500000  # of the cluster's time when another node takes over
# When no node runs, only wall clocks tell how long that was. Cluster time may
# have been behind them by what an answer took when a leader was new.
STOPPED_US = 100000
LATE_MS = 5000  # of a delayed message, where there was no fault


class Sessions:
    """I8: a session is there when it must be, and at one place only."""

    def __init__(self, run):
        self.run = run
        self.since = {}  # client -> time of its newest CONNACK
        self.gone = {}  # client -> when its connection ended

    def on_k(self, when, words):
        client, connection, _, present, foreknown = words
        self.since[client] = when
        self.run.counts["connects"] += 1
        # A session's time begins when a node knows that its client is gone; if
        # that died with it, when its end is noticed.
        sure = foreknown == "1" or client not in self.gone or \
            self.run.calm(self.gone[client] - 2000000, when)
        if foreknown not in ("?", present) and sure:
            self.run.wrong("I8", "connection %s of %s: session present is %s" %
                           (connection, client, present))

    def on_x(self, when, words):
        self.gone[words[0]] = when

    def on_y(self, when, words):
        client, connection, reason, since = words
        if reason == "8e":
            self.run.counts["taken_over"] += 1
        elif self.run.calm(int(since) - 2000000, when):
            self.run.wrong("I8", "connection %s of %s was taken over and told "
                           "%s, not 8e" % (connection, client, reason))

    def on_o(self, when, words):
        client, connection, message = words
        if self.run.delivery.sent(message) > self.since[client]:
            self.run.wrong("I8", "connection %s of %s got %s, sent after it was "
                           "taken over" % (connection, client, message))

    def end(self):
        pass


class Passing:
    """I10, I11: what is sent after a SUBACK comes, after an UNSUBACK not."""
    PREFIX = "w6-"
    MARGIN_US = 500000

    def __init__(self, run):
        self.run = run
        self.open = {}  # (client, connection) -> [SUBACK, UNSUBSCRIBE]
        self.stays = []  # (client, from, to)
        self.left = {}  # (client, connection) -> time of UNSUBACK
        self.got = collections.defaultdict(set)
        self.last = {}  # (client, connection) -> highest sequence

    def on_u(self, when, words):
        client, connection, what = words
        key = (client, connection)
        if what == "~":
            self.left.pop(key, None)
        elif what == "+":
            self.open[key] = [when]
        elif what == "?":
            self.open[key].append(when)
        else:  # the connection stood all the time
            self.left[key] = when
            self.stays.append((client, *self.open.pop(key)))

    def on_r(self, when, words):
        if not words[0].startswith(self.PREFIX):
            return
        self.got[words[0]].add(words[2])
        producer, i = self.run.delivery.of(words[2])
        last = self.last.get((words[0], words[1]), 0)
        if i <= last and i not in producer.resent:
            self.run.wrong("I3" if i == last else "I4", "%s got %s after %d" %
                           (words[0], words[2], last))
        self.last[words[0], words[1]] = max(i, last)
        left = self.left.get((words[0], words[1]))
        if left is not None and self.run.delivery.sent(words[2]) > left:
            self.run.wrong("I10", "%s got %s, sent after its UNSUBACK" %
                           (words[0], words[2]))

    def end(self):
        for client, begin, end in self.stays:
            p, _ = self.run.delivery.of(client.replace("-s", "-p"))
            first = max(1, bisect.bisect(p.sent, begin))
            for i in range(first, bisect.bisect(p.sent, end)):
                if 0 < p.acked[i] < end - self.MARGIN_US:
                    self.run.counts["routed"] += 1
                    self.run.seen["w6"] += 1
                    if "%s:%d" % (p.name, i) not in self.got[client]:
                        self.run.wrong("I11", "%s never got %s:%d, sent after "
                                       "its SUBACK" % (client, p.name, i))


class Minority:
    """I11: nodes that are cut off acknowledge nothing that has to be kept."""
    DURABLE = ("w1-", "w2-", "w4-", "w5-")

    def __init__(self, run):
        self.run = run
        self.cuts = [f for f in run.faults
                     if f["kind"] in ("halves", "leader_alone")]
        self.nodes = {}  # client -> where it connected last

    def on_c(self, when, words):
        self.nodes[words[0]] = words[2]

    def on_a(self, when, words):
        cut = next((f for f in self.cuts if f["done"] < when < f["undone"]), None)
        if cut is None or not words[0].startswith(self.DURABLE):
            return
        p, i = self.run.delivery.of(words[0])
        node = self.nodes[p.client]
        if p.acked[i] > 0 and p.sent[i] > cut["done"] and node in cut["hit"]:
            self.run.wrong("I11", "%s acknowledged %s in a minority" %
                           (node, words[0]))

    def end(self):
        pass


class Rights:
    """I10: a right that is taken away ends deliveries."""
    MARGIN_US = 1500000

    def __init__(self, run):
        self.run = run
        self.times = [(f["from"] + self.MARGIN_US, f["undone"])
                      for f in run.faults if f["kind"] == "revoke"]

    def on_r(self, when, words):
        if words[0] != "w9-s":
            return
        self.run.seen["w9"] += 1
        if any(a < when < b for a, b in self.times):
            self.run.wrong("I10", "w9-s got %s, for which it has no right" %
                           words[2])

    def end(self):
        pass


class Delayed:
    """I7: never early, not very late, and in order of due time."""

    def __init__(self, run):
        self.run = run
        self.delays = {}  # message -> us
        self.stops = [f["undone"] for f in run.faults if f["stopped"]]
        self.uncounted = [f for f in run.faults if f.get("resumed")]
        self.came = collections.defaultdict(dict)  # receiver -> message -> time

    def on_d(self, when, words):
        self.delays[words[0]] = int(words[1]) * 1000

    def on_r(self, when, words):
        delay = self.delays.get(words[2])
        if delay is None:
            return
        sent = self.run.delivery.sent(words[2])
        early = sent + delay - when
        stopped = any(sent < t < when for t in self.stops)
        if early > (STOPPED_US if stopped else 0):
            self.run.wrong("I7", "%s came %.1f ms early" % (words[2],
                                                            early / 1000))
        self.came[words[0]].setdefault(words[2], when)

    def end(self):
        for receiver, messages in self.came.items():
            latest = {}  # outages before its acknowledgement -> due, message
            for message, when in messages.items():
                producer, i = self.run.delivery.of(message)
                if producer.acked[i] <= 0 or i in producer.resent or \
                        not producer.answered:  # when nodes saw it due, is open
                    continue
                delay = self.delays[message]
                due = producer.acked[i] + delay
                # An outage with wrong clocks postpones all waiting messages
                # alike, so only newer ones may overtake them.
                lost = [f["resumed"] - f["from"]
                        if producer.sent[i] < f["done"] < when else 0
                        for f in self.uncounted]
                for outages, (other_due, other) in latest.items():
                    if due + sum(lost[:outages]) + SLACK_US < other_due:
                        self.run.wrong("I7", "%s came to %s after %s, which was "
                                       "due later" % (message, receiver, other))
                outages = sum(f["from"] < producer.acked[i]
                              for f in self.uncounted)
                own = producer.sent[i] + delay, message
                latest[outages] = max(own, latest.get(outages, own))
                due += sum(lost)
                if self.run.calm(due - 5000000, when):
                    self.run.counts["late_ms"] = max(
                        self.run.counts["late_ms"], (when - due) // 1000)
        if self.run.counts["late_ms"] > LATE_MS:
            self.run.wrong("I7", "one came %d ms late" %
                           self.run.counts["late_ms"])


class Registers:
    """I6: each retained topic is a register, linearizable over all nodes."""

    def __init__(self, run):
        self.run = run
        self.keys = collections.defaultdict(list)  # (time, end?, operation)
        self.writes = {}  # message -> operation
        self.reads = {}

    def on_w(self, when, words):
        message, key, what = words
        # What is written, and the key; a dict, since operations are told apart.
        self.writes[message] = {
            "key": key, "write": message if what == "set" else "-"}
        self.keys[key].append((when, False, self.writes[message]))

    def on_a(self, when, words):
        op = self.writes.get(words[0])
        if op is None:
            return
        events = self.keys[op["key"]]
        if int(words[1], 16) < 0x80:
            events.append((when, True, op))
        else:  # refused: nobody may read it
            events[:] = [e for e in events if e[2] is not op]

    def on_g(self, when, words):
        self.reads[words[0]] = (when, words[1])

    def on_h(self, when, words):
        begin, key = self.reads.pop(words[0])
        op = {"key": key, "read": words[1], "name": words[0]}
        self.run.counts["reads"] += 1
        self.run.seen["w5"] += 1
        self.keys[key] += [(begin, False, op), (when, True, op)]

    def end(self):
        for key, events in self.keys.items():
            events.sort(key=lambda e: e[:2])
            self.linearize(key, events)

    def linearize(self, key, events):
        """All states that are possible after each answer: (value, operations
        under way that have taken effect). What it was at first, nobody says."""
        pending, ops = set(), {}
        states = {(None, frozenset())}
        for _, end, op in events:
            ops[id(op)] = op
            if not end:
                pending.add(id(op))
                continue
            states = {(value, done - {id(op)})
                      for value, done in self.reach(states, pending, ops)
                      if id(op) in done}
            pending.discard(id(op))
            if not states:
                self.run.wrong("I6", "%s: %s cannot be explained" % (key, op))
                return

    @staticmethod
    def reach(states, pending, ops):
        """With any of the operations under way taking effect, in any order."""
        seen, work = set(states), list(states)
        while work:
            value, done = work.pop()
            for i in pending - done:
                op = ops[i]
                if "write" in op:
                    state = (op["write"], done | {i})
                elif value in (None, op["read"]):
                    state = (op["read"], done | {i})
                else:
                    continue
                if state not in seen:
                    seen.add(state)
                    work.append(state)
        return seen
