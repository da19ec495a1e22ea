"""I21: a job of an ordered group first arrives after a consumer has acknowledged the previous job
of its key. Repeats are not checked: a member that was cut off may read its copy at any time."""
import itertools

KEYS = 40


def key_of(sequence):
    """One key has a fifth of the jobs."""
    return 0 if sequence % 5 == 0 else sequence % KEYS


class Ordered:
    def __init__(self, run):
        self.run = run
        # Job -> number of the first such event. Jobs that are read together have the same time.
        self.arrived, self.done = {}, {}
        self.events = itertools.count()

    def on_r(self, when, words):
        if words[2].startswith("w16-"):
            self.run.seen["w16 retries"] += words[2] in self.arrived
            self.arrived.setdefault(words[2], next(self.events))

    def on_j(self, when, words):
        if words[1].startswith("w16-"):
            self.done.setdefault(words[1], next(self.events))

    def end(self):
        for producer in self.run.delivery.producers.values():
            if producer.workload == "w16":
                self.check(producer)

    def check(self, producer):
        never = next(self.events)
        last = {}  # key -> its previous job
        for sequence, accepted in enumerate(producer.acked):
            if accepted <= 0:
                continue
            job, key = "%s:%d" % (producer.name, sequence), key_of(sequence)
            self.run.seen["w16"] += 1
            if key in last and self.arrived.get(job, never) < self.done.get(last[key], never):
                self.run.wrong("I21", "%s arrived before %s was acknowledged" % (job, last[key]))
            if self.run.drained and job not in self.done:
                self.run.counts["lost"] += 1
                self.run.wrong("I16", "no consumer acknowledged %s" % job)
            last[key] = job
