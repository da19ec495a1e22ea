"""I16: every job that a durable group accepted ends as acknowledged by a consumer or as a dead
letter, and a group with a healthy member makes progress."""
from workloads_jobs import is_poison

# Faults and unreliable members turn some good jobs into dead letters, but not most of them.
LEAST_DONE_SHARE = 0.5


class Jobs:
    def __init__(self, run):
        self.run = run
        self.done = set()

    def on_j(self, when, words):
        self.done.add(words[1])

    def end(self):
        if "dead_letters" not in self.run.observed:
            return
        letters = set(self.run.observed["dead_letters"])
        self.run.counts["dead_letters"] = len(letters)
        self.run.seen["w12 dead letters"] = len(letters)
        for producer in self.run.delivery.producers.values():
            if producer.workload == "w12":
                self.check(producer, letters)

    def check(self, producer, letters):
        accepted = ["%s:%d" % (producer.name, sequence)
                    for sequence, when in enumerate(producer.acked) if when > 0]
        self.run.seen["w12"] += len(accepted)
        lost = [job for job in accepted if job not in self.done and job not in letters]
        if lost:
            self.run.counts["lost"] += len(lost)
            self.run.wrong("I16", "%d of %d accepted jobs are neither acknowledged nor dead "
                           "letters: %s" % (len(lost), len(accepted), " ".join(lost[:5])))
        good = [job for job in accepted if not is_poison(job)]
        done = len(self.done.intersection(good))
        if done < LEAST_DONE_SHARE * len(good):
            self.run.wrong("I16", "only %d of %d good jobs of %s were done"
                           % (done, len(good), producer.name))
