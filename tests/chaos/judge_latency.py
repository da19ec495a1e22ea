"""How long clients wait for the answers to what they publish, by kind of fault.
I13: what befalls one node or one reader does not hold the others up for long."""
import bisect
import collections
import math

AFTER_US = 500000  # a fault is felt for so long after all nodes serve again
# Within so many seconds 99 % of the others' messages are answered.
BOUNDS = {"slow readers": 2, "disk_slow_of_follower": 2,
          "disk_stall_of_follower": 2, "pause_leader": 5, "long_pause": 5,
          "lose_leader": 5, "leader_alone": 5}


def bucket(us):
    """Of a histogram: 20 to each power of ten."""
    return int(20 * math.log10(max(1, us)))


class Client:
    """The nodes that it tried, and when it had no connection and did not try for
    one."""

    def __init__(self):
        self.connection = None
        self.times, self.nodes = [], []
        self.begins, self.ends, self.sums = [], [], [0]

    def connects(self, when, connection, node):
        if len(self.begins) > len(self.ends):
            self.ends.append(when)
            self.sums.append(self.sums[-1] + when - self.begins[-1])
        self.connection = connection
        self.times.append(when)
        self.nodes.append(node)

    def loses(self, when, connection):
        if self.connection == connection:
            self.connection = None
            self.begins.append(when)

    def away(self, until):
        i = bisect.bisect(self.ends, until)
        begun = until - self.begins[i] if i < len(self.begins) else 0
        return self.sums[i] + max(0, begun)

    def met(self, nodes, begin, end):
        """Was it at one of them, or did it try?"""
        first = max(0, bisect.bisect(self.times, begin) - 1)
        return any(n in nodes for n in
                   self.nodes[first:bisect.bisect(self.times, end)])


class Latency:
    def __init__(self, run):
        self.run = run
        self.clients = collections.defaultdict(Client)
        self.asleep = []  # [from, to]: W10's readers did not read
        self.ends = [f["to"] for f in run.faults]
        self.late = collections.Counter()  # by kind: answers beyond BOUNDS

    def on_c(self, when, words):
        self.clients[words[0]].connects(when, words[1], words[2])

    def on_x(self, when, words):
        self.clients[words[0]].loses(when, words[1])

    def on_q(self, when, words):
        if words[0] == "stop":
            self.asleep.append([when, math.inf])
            self.run.seen["w10"] += 1
        else:
            self.asleep[-1][1] = when

    def cause(self, sent, answered):
        """(kind, nodes that were hit) of what was on meanwhile, or just before.
        W10 counts only where no fault does."""
        faults = self.run.faults
        i = bisect.bisect(self.ends, sent)
        if i == len(faults) or faults[i]["from"] > answered:
            i -= 1
            if i < 0 or self.ends[i] + AFTER_US < sent:
                i = bisect.bisect(self.asleep, [answered]) - 1
                slow = i >= 0 and self.asleep[i][1] > sent
                return "slow readers" if slow else "none", ()
        return faults[i]["kind"], faults[i]["hit"]

    def end(self):
        """Without the time that the producer stayed away."""
        answers = [(sent, answered, self.clients[p.client])
                   for p in self.run.delivery.producers.values() if p.answered
                   for sent, answered in zip(p.sent, p.acked) if answered > 0]
        self.run.first = min((a[0] for a in answers), default=0)
        for sent, answered, client in answers:
            took = answered - sent - client.away(answered) + client.away(sent)
            self.count_second((sent - self.run.first) // 1000000, took // 1000)
            kind, hit = self.cause(sent, answered)
            of = self.run.answers.setdefault(kind, {
                "longest_ms": 0, "all": collections.Counter(),
                "others": collections.Counter()})
            of["longest_ms"] = max(of["longest_ms"], took // 1000)
            of["all"][bucket(took)] += 1
            if not hit or not client.met(hit, sent, answered):
                of["others"][bucket(took)] += 1
                if took > BOUNDS.get(kind, math.inf) * 1e6:
                    self.late[kind] += self.had_time(sent, BOUNDS[kind])
        for kind, late in self.late.items():
            total = self.run.answers[kind]["others"].total()
            if late * 100 > total:
                self.run.wrong("I13", "%s: %d of %d answers to others took more "
                               "than %d s" % (kind, late, total, BOUNDS[kind]))

    def had_time(self, sent, seconds):
        """Before the next fault began."""
        return not any(sent < f["from"] < sent + seconds * 1e6
                       for f in self.run.faults)

    def count_second(self, at, took_ms):
        seconds = self.run.seconds
        while len(seconds) <= at:
            seconds.append([0, 0])
        seconds[at][0] += 1
        seconds[at][1] = max(seconds[at][1], took_ms)
