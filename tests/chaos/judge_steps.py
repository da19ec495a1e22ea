"""I17: each accepted input of the pipeline is in the last queue exactly once. I18: each order has
exactly one outcome, and its payer was told that one."""
import collections


class Steps:
    def __init__(self, run):
        self.run = run
        self.accepted = []
        self.queued = collections.defaultdict(set)  # message -> {(topic, job id)}
        self.told = collections.defaultdict(set)    # order -> {"paid", "closed"}

    def on_i(self, when, words):
        self.accepted.append(words[0])

    def on_l(self, when, words):
        self.queued[words[0]].add((words[1], words[2]))

    def on_p(self, when, words):
        self.told[words[0]].add(words[1])

    def on_f(self, when, words):
        if words[0].startswith("w13"):
            self.run.seen["w13 late steps" if words[1] == "80" else "w13 refusals"] += 1
            self.run.counts["late_steps"] += words[1] == "80"

    def end(self):
        for message, copies in self.queued.items():
            if len(copies) > 1:
                self.run.counts["doubled_steps"] += 1
                self.run.wrong(self.invariant(message), "%s was queued %d times: %s" % (
                    message, len(copies), ", ".join(map(" as job ".join, sorted(copies)))))
        for message in self.accepted:
            self.check(message)

    @staticmethod
    def invariant(message):
        return "I17" if message.startswith("w13") else "I18"

    def check(self, message):
        outcomes = {topic.partition("/")[2] for topic, _ in self.queued.get(message, ())}
        if not outcomes and self.run.drained:
            self.run.counts["lost"] += 1
            self.run.wrong(self.invariant(message), "%s was accepted, and has no result" % message)
        if message.startswith("w13"):
            self.run.seen["w13"] += 1
            self.run.counts["pipeline_inputs"] += 1
            return
        self.run.counts["orders"] += 1
        for outcome in outcomes:
            self.run.seen["w14 " + outcome] += 1
            self.run.counts["orders_" + outcome] += 1
        if outcomes and not self.told[message] <= outcomes:
            self.run.wrong("I18", "%s is %s, but its payer was told: %s" % (
                message, " and ".join(sorted(outcomes)), " and ".join(sorted(self.told[message]))))
