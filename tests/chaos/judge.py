"""Judges a finished round by its files: `judge(directory)` reads the history
once and gives a summary, of which `violations` must be empty. The names of the
invariants are those of README.md.

Every judge is an object with methods `on_X(time, words)` for lines of kind X,
and `end()`, and says what is wrong by `run.wrong(invariant, sentence)`."""
import bisect
import collections
import json
import os

import history
from judge_delivery import Delivery
from judge_failover import Failover
from judge_http import HttpTimeouts
from judge_jobs import Jobs
from judge_latency import Latency
from judge_ordered import Ordered
from judge_progress import Progress
from judge_rest import Delayed, Minority, Passing, Registers, Rights, Sessions
from judge_steps import Steps
from judge_streams import Streams

EXAMPLES = 5  # sentences kept of each invariant
# Of what each workload is there for, a round must have seen so much: else its
# clients did nothing, and the judge proves nothing.
LEAST = {
    "w1": 100, "w2": 100, "w3": 100, "w4": 20, "w4 void": 1, "w5": 20, "w6": 20,
    "w7": 3, "w7 void": 1, "w8 void": 1, "w9": 10, "w10": 1,
    "w11": 6000, "w12": 100, "w12 dead letters": 1,
    "w13": 100, "w13 late steps": 1, "w13 refusals": 1,
    "w14 paid": 10, "w14 closed": 10, "w15": 100, "w15 readers": 5,
    "w16": 100, "w16 retries": 1, "w17 GET": 20, "w17 DELETE": 5}


class Run:
    def __init__(self, directory):
        self.counts = collections.Counter()
        self.wrongs = collections.Counter()
        self.examples = []
        self.seen = collections.Counter()  # as LEAST
        self.answers = {}  # kind of fault -> how long they took (Latency)
        self.sent_away = []  # when nodes told clients to go elsewhere
        self.waits = {"stay": [], "move": [], "resume": []}  # Failover
        self.first = 0  # time of the first message
        self.seconds = []  # [acknowledged, longest wait in ms] of each
        with open(os.path.join(directory, "faults")) as f:
            self.faults = [json.loads(line) for line in f]
        with open(os.path.join(directory, "observed")) as f:
            self.observed = json.load(f)
        # A round that broke off did not wait for what was under way.
        self.drained = "load" in self.observed
        if not self.drained and not self.observed["violations"]:
            self.wrong("run", "the round broke off")
        for sentence in self.observed["violations"]:
            invariant, _, rest = sentence.partition(": ")
            self.wrong(invariant, rest)
        self.delivery = Delivery(self)

    def wrong(self, invariant, sentence):
        self.wrongs[invariant] += 1
        if self.wrongs[invariant] <= EXAMPLES:
            self.examples.append("%s: %s" % (invariant, sentence))

    def look_for_idleness(self):
        for what, least in LEAST.items():
            if what.split()[0].upper() in self.observed["workloads"] and \
                    self.seen[what] < least and self.drained:
                self.wrong("seen", "%s: %d, which is not enough to judge by" % (
                    what, self.seen[what]))

    def calm(self, begin, end):
        """No fault from `begin` to `end`, and no node that lost touch since the
        machine had no time for it."""
        i = bisect.bisect(self.sent_away, begin)
        alone = i == len(self.sent_away) or self.sent_away[i] > end
        return alone and not any(f["from"] < end and f["to"] > begin
                                 for f in self.faults)


class Clients:
    """What the clients' own process says."""

    def __init__(self, run):
        self.run = run
        self.late = 0

    def on_wrong(self, when, words):
        self.run.wrong("client", " ".join(words))

    def on_x(self, when, words):
        if words[2] == "9c":
            self.run.sent_away.append(when)

    def on_t(self, when, words):
        self.late = max(self.late, int(words[0]))

    def end(self):
        self.run.counts["clock_late_ms"] = self.late // 1000


def check_progress(run, directory):
    """Returns the figures. A run of an older version has no probes."""
    if "setup" not in run.observed:
        return {}
    with open(os.path.join(directory, "probes")) as f:
        records = [json.loads(line) for line in f if line.endswith("\n")]
    progress = Progress(records, run.faults, run.observed["setup"]).check()
    for name, sentence in progress.violations:
        run.wrong(name, sentence)
    if run.drained and not (progress.probes and progress.views and
                            progress.memory):
        run.wrong("seen", "the probes recorded too little to check progress")
    return dict(progress.figures)


def judge(directory):
    run = Run(directory)
    judges = [run.delivery] + [J(run) for J in (
        Sessions, Passing, Minority, Rights, Delayed, Registers, Failover,
        Latency, Jobs, Ordered, Steps, Streams, HttpTimeouts, Clients)]
    table = collections.defaultdict(list)
    for j in judges:
        for name in dir(j):
            if name.startswith("on_"):
                kind = "!" if name == "on_wrong" else name[3:]
                table[kind].append(getattr(j, name))
    for when, kind, words in history.read(os.path.join(directory, "history")):
        for method in table[kind]:
            method(when, words)
    for j in judges:
        j.end()
    run.look_for_idleness()
    progress = check_progress(run, directory)
    return {
        "progress": progress,
        "first": run.first, "counts": dict(run.counts), "faults": run.faults,
        "observed": run.observed, "answers": run.answers,
        "waits_ms": run.waits,
        "seconds": run.seconds, "violations": dict(run.wrongs),
        "examples": run.examples}
