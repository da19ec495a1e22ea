"""Generated loads run before, during and after each restart of a rolling upgrade."""
import concurrent.futures
import dataclasses
import itertools
import unittest

import system_modules  # noqa: F401
import tier
from testlib import releases
from testlib.loads import checker, generator, runner
from testlib.loads.driver import Run

RELEASE = releases.PREVIOUS_RELEASE
LOADS = 12  # for each node that a publisher is on, between two restarts
# The release breaks the other rules by itself, and a restart can stall commits.
BASIC_RULES = {"error", "lost", "unexpected", "duplicate", "refused", "unanswered", "topic-order"}


def passes_on_the_release(load):
    return load.ending == generator.STAYS and not load.is_paced_by_subscriber


class RollingUpgradeTest(unittest.TestCase):
    def setUp(self):
        loads = map(generator.generate, itertools.count(tier.SEED))
        self.loads = (load for load in loads if load.setting.nodes == 3 and not load.bridge)
        self.cluster = self.enterContext(runner.Cluster(releases.released_daemon(RELEASE), 3))
        self.failures = []

    def play(self, load, nodes):
        self.cluster.apply(load.setting)
        return Run(load, nodes).play()

    def note(self, verdict, nodes, phase):
        if verdict.findings:
            places = ", ".join(f"{node.number} ({RELEASE if node.program else 'new'})"
                               for node in nodes)
            self.failures.append(f"{phase}, with the places on the nodes {places}: "
                                 + runner.report(verdict))

    def check_basic_rules(self, nodes, phase):
        load = next(filter(passes_on_the_release, self.loads))
        load = dataclasses.replace(load, repetitions=min(load.repetitions, 100))
        record = self.play(load, nodes)
        findings = [found for found in checker.check(load, record) if found.rule in BASIC_RULES]
        self.note(runner.Verdict(load, findings, 1, max(checker.commit_times(record))),
                  nodes, phase)

    def check_each_node(self):
        """A publisher on an upgraded node has all promises, whichever nodes its subscribers use."""
        for node, _ in itertools.product(self.cluster.nodes, range(LOADS)):
            others = [other for other in self.cluster.nodes if other is not node]
            if node.program:
                self.check_basic_rules([node, *others], "between restarts")
                continue
            # A subscriber pauses a publisher on another node only when all are upgraded.
            is_mixed = any(other.program for other in others)
            load = next(load for load in self.loads
                        if not (is_mixed and load.is_paced_across_nodes))
            nodes = others[:load.place] + [node] + others[load.place:]
            self.note(runner.verify(load, lambda load: self.play(load, nodes)), nodes,
                      "between restarts")

    def restart_under_load(self, node):
        others = [other for other in self.cluster.nodes if other is not node]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            restart = pool.submit(releases.upgrade, node)
            while not restart.done():
                self.check_basic_rules(others, f"while node {node.number} restarts")
            restart.result()

    def test_no_load_notices_the_upgrade(self):
        leader = self.cluster.leader()
        first, last = self.cluster.followers()
        for node in first, leader, last:
            self.restart_under_load(node)
            if node is last:
                releases.wait_for_level(self.cluster.nodes, releases.NEW_LEVEL)
            self.check_each_node()
        if self.failures:
            self.fail("\n".join(self.failures))


if __name__ == "__main__":
    unittest.main()
