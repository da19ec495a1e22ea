"""The progress checker, on made-up histories. Times in this file are seconds."""
import unittest

from judge_progress import Progress
from spans import Spans

NODES = (1, 2, 3)
SETUP = {"round_trip_ms": 2, "sync_ms": 2, "memory_limit": 100 << 20, "utc_offset_us": 0}


def us(seconds):
    return round(seconds * 1e6)


class History:
    """100 s in which three nodes answer every probe in 10 ms. Methods change parts of it."""

    def __init__(self):
        self.probes = [["probe", node, "PUBLISH", us(i / 10), us(i / 10 + 0.01), "ok"]
                       for i in range(1000) for node in NODES]
        self.views = [["view", node, us(i / 4), {
            "term": 1, "leader": 1, "lease": True, "members": [[n, 1, True] for n in NODES],
            "alarms": []}] for i in range(400) for node in NODES]
        self.records = []
        self.episode = {"faults": []}
        self.faults = [{"episode": self.episode}]

    def probes_of(self, nodes, begin, end):
        return [p for p in self.probes if p[1] in nodes and us(begin) <= p[3] < us(end)]

    def views_of(self, begin, end=100):
        return [view for _, _, time, view in self.views if us(begin) <= time < us(end)]

    def stall(self, begin, end, nodes=NODES, outcome="ok"):
        for probe in self.probes_of(nodes, begin, end):
            probe[4:] = us(end), outcome
        return self

    def fail(self, begin, end, outcome, nodes=NODES):
        for probe in self.probes_of(nodes, begin, end):
            probe[5] = outcome
        return self

    def lag(self, begin, end):
        self.records.append(["lag", us(begin), us(end)])
        return self

    def fault(self, begin, healed, sick=(3,), end=None, **fields):
        self.episode["faults"].append({"begin": us(begin), "healed": us(healed),
                                       "end": us(end or healed), "sick": sick, **fields})
        return self

    def describe(self, key, *item):
        self.episode.setdefault(key, []).append(item)
        return self

    def alarm(self, begin, end, name="node_degraded/avocet3@host"):
        for view in self.views_of(begin, end):
            view["alarms"].append(name)
        return self

    def elect(self, time):
        for view in self.views_of(time):
            view["term"] += 1
        return self

    def drop(self, begin, end, node=3):
        for view in self.views_of(begin, end):
            view["members"][node - 1][2] = False
        for view in self.views_of(end):
            view["members"][node - 1][1] += 1
        return self

    def check(self):
        return Progress(self.probes + self.views + self.records, self.faults, SETUP).check()


class CheckerTest(unittest.TestCase):
    def expect(self, history, *properties):
        violations = history.check().violations
        self.assertEqual({name for name, _ in violations}, set(properties), violations[:3])

    def test_a_healthy_cluster_passes_and_every_probe_counts(self):
        progress = History().check()
        self.assertEqual(progress.violations, [])
        self.assertEqual(progress.figures["probes_stable"], 3000)
        self.assertEqual(progress.figures["wait_ms"], 10)

    def test_the_limit_is_100_ms_four_round_trips_and_two_syncs(self):
        self.expect(History().stall(20, 20.112))
        self.expect(History().stall(20, 20.113), "P1")

    def test_slower_links_raise_the_limit_only_while_they_last(self):
        def history():
            return History().describe("links", us(10), us(30), 40, 12_500_000)
        self.expect(history().stall(20, 20.264))
        self.expect(history().stall(20, 20.265), "P1")
        self.expect(history().stall(40, 40.2), "P1")

    def test_exactly_the_lag_during_a_wait_is_allowed(self):
        self.expect(History().stall(20, 20.5).lag(20.1, 20.488))
        self.expect(History().stall(20, 20.5).lag(20.1, 20.487), "P1")
        self.expect(History().stall(20, 20.5).lag(19, 20).lag(20.5, 22), "P1")
        self.expect(History().stall(20, 20.5).lag(20, 20.3).lag(20, 20.3), "P1")

    def test_missing_answers_and_lost_connections_count(self):
        self.expect(History().stall(99, 100, outcome="none"), "P1")
        self.expect(History().fail(20, 20.1, "closed"), "P1")
        self.expect(History().fail(99.9, 100, "none"))  # the probes were stopped

    def test_a_fault_may_stop_everyone_for_8_s_and_its_node_for_longer(self):
        def history():
            return History().fault(10, 11, end=20, restart=True).stall(10, 18)
        self.expect(history().fail(20, 27.9, "closed", [3]))
        self.expect(history().fail(20, 28.2, "closed", [3]), "P1")
        self.expect(history().stall(18, 18.2, [1]), "P1")

    def test_a_sick_node_holds_the_others_back_once_in_each_incarnation(self):
        def history():
            return History().fault(10, 70).alarm(12, 70)
        self.expect(history().stall(30, 33))
        self.expect(history().stall(30, 33.3), "P1")
        self.expect(history().stall(30, 32).stall(50, 51), "P1")
        self.expect(history().stall(30, 32).drop(35, 45).stall(50, 51))

    def test_a_slow_majority_may_pause_publishers_but_needs_an_alarm(self):
        def history():
            return History().fault(10, 70, (1, 2), majority=True).stall(30, 40)
        self.expect(history().alarm(33, 40, "cluster_slow"))
        self.expect(history().alarm(33, 40, "clock_off"), "P6")
        self.expect(history().alarm(50, 60, "cluster_slow"), "P6")

    def test_a_large_message_excuses_its_transfer_time(self):
        def history():
            return History().describe("transfers", us(20), 16_000_000)
        self.expect(history().stall(20, 20.6))
        self.expect(history().stall(20, 20.8), "P1")

    def test_a_fault_without_a_description_excuses_only_its_own_time(self):
        def history():
            made = History().elect(11).elect(12).drop(11, 14).stall(10, 14).stall(20, 23)
            made.faults = [{"kind": "halves", "from": us(10), "undone": us(14), "to": us(15)}]
            return made
        self.expect(history().alarm(11, 22, "no_quorum"))
        self.expect(history().alarm(11, 22, "no_quorum").stall(24, 25).elect(30), "P1", "P5")

    def test_memory_stays_within_the_limit(self):
        history = History()
        history.records.append(["memory", 2, us(5), 100 << 20])
        self.expect(history)
        history.records.append(["memory", 2, us(6), 101 << 20])
        self.expect(history, "P3")

    def test_work_advances_every_5_s(self):
        self.expect(History().describe("work", us(10), us(15), us(20)))
        self.expect(History().describe("work", us(10), us(15), us(20.1)), "P4")
        self.expect(History().describe("work", us(10), us(16)).lag(11, 12))
        self.expect(History().describe("work", us(10), us(23)).fault(10, 11, restart=True))

    def test_load_alone_causes_no_election_and_no_drop(self):
        self.expect(History().elect(20), "P5")
        self.expect(History().drop(20, 22), "P5")
        self.expect(History().drop(20, 20), "P5")  # between two views
        history = History()
        history.views_of(20)[0]["lease"] = False
        self.expect(history, "P5")
        self.expect(history.fault(19, 20, restart=True))

    def test_a_stall_of_the_machine_is_a_fault(self):
        progress = History().lag(19, 19.6).elect(20).stall(19, 21).check()
        self.assertEqual((progress.violations, progress.figures["machine_stalls"]), ([], 1))
        self.expect(History().lag(19, 19.3).elect(20), "P5")
        self.expect(History().lag(10, 11).elect(20), "P5")

    def test_one_fault_causes_one_election_and_drops_only_its_node(self):
        def history():
            return History().fault(10, 35).alarm(12, 35).elect(12).drop(13, 23).drop(24, 30)
        self.expect(history())
        self.expect(history().elect(20), "P5")
        self.expect(history().drop(31, 33), "P5")
        self.expect(history().drop(20, 21, node=2), "P5")
        self.expect(History().fault(10, 70, (1, 2), majority=True).drop(69, 70, node=2), "P5")

    def test_a_refusal_needs_a_cause_and_an_alarm(self):
        def history(**fields):
            return History().fault(10, 70, **fields).fail(11, 13, "0x97")
        self.expect(history(refuses=True).alarm(11, 13, "disk_full"))
        self.expect(history(refuses=True), "P6")
        self.expect(history().alarm(11, 13, "disk_full"), "P6")
        self.expect(History().describe("refusals", us(20), 0x97), "P6")

    def test_alarms_name_the_faulty_node_and_no_other(self):
        self.expect(History().fault(10, 70, alarm=True).alarm(12, 70))
        self.expect(History().fault(10, 70, alarm=True), "P6")
        self.expect(History().fault(10, 70).drop(20, 70), "P6")
        self.expect(History().fault(10, 70, sick=(2,)).alarm(12, 70), "P6")

    def test_an_alarm_outlasts_its_fault_only_while_the_counter_falls(self):
        self.expect(History().fault(10, 30).alarm(12, 52))
        self.expect(History().fault(10, 30).alarm(12, 53), "P6")

    def test_a_drop_just_after_the_healing_belongs_to_the_fault(self):
        def history(back):
            return History().fault(10, 22).alarm(12, back).drop(23, back).fail(23, back, "closed",
                                                                               [3])
        self.expect(history(34))
        self.expect(history(41), "P7")

    def test_a_healed_node_returns_within_its_wait(self):
        def history(back, *drops):
            made = History().fault(10, 40, end=back).alarm(12, back).fail(12, back, "closed", [3])
            for drop in drops:
                made.drop(*drop)
            return made
        self.expect(history(47))
        self.expect(history(49), "P7")
        self.expect(history(57, (12, 57)))
        self.expect(history(59, (12, 59)), "P7")
        self.expect(history(67, (12, 25), (30, 67)))
        self.expect(history(100, (12, 100)), "P7")


class SpansTest(unittest.TestCase):
    def test_against_a_set_of_integers(self):
        pairs = [(12, 15), (2, 5), (4, 7), (7, 8), (13, 14), (18, 19)]
        spans, covered = Spans(pairs), {t for begin, end in pairs for t in range(begin, end)}
        for begin in range(22):
            for end in range(begin, 22):
                free = set(range(begin, end)) - covered
                self.assertEqual(spans.outside(begin, end), len(free))
                self.assertEqual({t for gap in spans.gaps(begin, end) for t in range(*gap)}, free)
                if free:
                    self.assertEqual(spans.after(begin, len(free)), max(free) + 1)


if __name__ == "__main__":
    unittest.main()
