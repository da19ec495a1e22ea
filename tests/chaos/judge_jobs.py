"""I16: every job that a durable group accepted ends as acknowledged by a consumer or as a dead
letter, and a group with a healthy member makes progress. I19: the history agrees with that."""
import collections

from judge_progress import FILLS_A_DISK
from workloads_jobs import is_poison

# Faults and unreliable members turn some good jobs into dead letters, but not most of them.
LEAST_DONE_SHARE = 0.5
# A full disk drops records until the cluster has noticed the free space again.
DISK_RECOVERS_US = 5000000


class Jobs:
    def __init__(self, run):
        self.run = run
        self.done = set()
        self.done_by = set()

    def on_j(self, when, words):
        self.done.add(words[1])
        self.done_by.add((words[1], words[0]))

    def end(self):
        if "dead_letters" not in self.run.observed:
            return
        letters = set(self.run.observed["dead_letters"])
        self.run.counts["dead_letters"] = len(letters)
        self.run.seen["w12 dead letters"] = len(letters)
        for producer in self.run.delivery.producers.values():
            if producer.workload == "w12":
                self.check(producer, letters)
        if "history" in self.run.observed:
            self.check_history(letters, **self.run.observed["history"])

    def agrees(self, letters, job, outcome, consumers):
        if outcome == "acknowledged":  # a clean session's client id is NAME-CONNECTION
            return any((job, name.partition("-")[0]) in self.done_by for name in consumers)
        return outcome == "dead_letter" and job in letters

    def check_history(self, letters, ends, complete_from):
        """A job that its publisher repeated is several messages, each with its own msgid."""
        self.run.seen["w12 final records"] = len(ends)
        counts = collections.Counter(msgid for _, msgid, _, _ in ends)
        wrong = [str(end) for end in ends
                 if counts[end[1]] > 1 or not self.agrees(letters, end[0], *end[2:])]
        if wrong:
            self.run.wrong("I19", "%d final records are repeated or contradict the consumers: %s"
                           % (len(wrong), " ".join(wrong[:3])))
        recorded = {job for job, _, _, _ in ends}
        full_until = max((fault["to"] + DISK_RECOVERS_US for fault in self.run.faults
                          if fault["kind"] in FILLS_A_DISK or fault.get("refuses")), default=0)
        missing = [job for name, first in complete_from.items()
                   for sequence, when in enumerate(self.run.delivery.producers[name].acked)
                   if when > full_until and sequence > first
                   and (job := "%s:%d" % (name, sequence)) not in recorded]
        if missing or (self.done and not ends):
            self.run.wrong("I19", "accepted jobs have no final record: %s" % " ".join(missing[:5]))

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
