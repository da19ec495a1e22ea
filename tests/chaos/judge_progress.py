"""Checks the progress properties P1 and P3 to P7 (README.md) of one round.

The inputs are the records of probes.py, the round's faults, and `setup`: round_trip_ms, sync_ms,
memory_limit in bytes (0: not checked), and utc_offset_us, which turns a time into that of the
nodes' logs. Times are microseconds.

A fault of faults.py is opaque: from its start until the cluster is stable again, only P3 and the
causes of refusals are checked. An episode (episodes.py) describes itself in its key `episode`:

    faults       Fault, as dictionaries
    links        [begin, end, round trip in ms, bytes a second]: all links were slower
    transfers    [time, bytes] of each large message
    work         [begin, advance, ..., end] of each piece of work that the cluster was given
    refusals     [time, reason code] of the workload's refused messages
"""
import bisect
import collections
import dataclasses
import datetime
import math

import system_modules  # noqa: F401
from spans import Spans
from testlib.links import GIGABIT_BYTES_PER_S

SECOND = 1_000_000
SETTLE_US = 8 * SECOND
ANSWER_US = 100_000
HOLD_US = 3 * SECOND
STANDSTILL_US = 5 * SECOND
PAUSE_US = 2 * SECOND
RETURN_WAIT_US = 10 * SECOND
RETURN_WAIT_MAX_US = 300 * SECOND
ALARM_US = 1_250_000  # a node checks its alarms once a second, and the probes read them in 0.25 s
ALARM_DECAY_US = 22 * SECOND  # the longest time in which a healed node's counter falls to 0
ELECTION_TIMEOUT_US = 500_000
HEARTBEAT_US = 50_000
DISK_BYTES_PER_S = 200_000_000
SLOW_START_ROUND_TRIPS = 10  # for TCP to open its window to 16 MB

REFUSED = "0x97"
REFUSAL_ALARMS = ("disk_full", "disk_low", "memory_full")
PAUSE_ALARMS = ("cluster_slow", "node_degraded", "no_quorum", "node_down", "link_down")
FILLS_A_DISK = ("disk_full", "cut_and_full", "two")

Probe = collections.namedtuple("Probe", "node packet due end outcome")
View = collections.namedtuple("View", "time node term leader lease members alarms")


@dataclasses.dataclass
class Fault:
    """A fault that lasted from `begin` to `healed`. All nodes served again at `end`."""
    begin: int
    healed: int
    end: int
    sick: list = ()  # node numbers
    majority: bool = False  # no healthy majority was left
    restart: bool = False  # the sick nodes were killed and started again
    refuses: bool = False  # it is a true cause of refusals
    alarm: bool = False  # an alarm must name the sick node
    state_bytes: int = 0  # the most that a sick node had to fetch or replay
    opaque: bool = False

    def covers(self, time):
        return self.begin <= time <= self.end + SETTLE_US


def names(alarm, node):
    return "/avocet%d@" % node in alarm


def incidents(probes):
    """Splits probes, sorted by due time, where none of them waited for a second."""
    groups, end = [], -math.inf
    for probe in probes:
        if probe.due > end + SECOND:
            groups.append([])
        groups[-1].append(probe)
        end = max(end, probe.end)
    return groups


class Progress:
    """After check(), `violations` has (property, sentence) pairs and `figures` has counts."""

    def __init__(self, records, faults, setup):
        self.setup = setup
        self.violations = []
        self.figures = collections.Counter()
        rows = collections.defaultdict(list)
        for kind, *fields in records:
            rows[kind].append(fields)
        self.probes = sorted((Probe(*row) for row in rows["probe"]), key=lambda p: p.due)
        self.views = sorted((View(time, node, **view) for node, time, view in rows["view"]),
                            key=lambda v: v.time)
        self.memory = rows["memory"]
        self.lag = Spans(rows["lag"])
        self.nodes = sorted({p.node for p in self.probes})
        self.start = self.probes[0].due if self.probes else 0
        self.episodes = [f["episode"] for f in faults if "episode" in f]
        self.faults = [Fault(**f) for f in self.described("faults")] + [
            Fault(f["from"], f["undone"], f["to"], self.nodes, majority=True, opaque=True,
                  refuses=f["kind"] in FILLS_A_DISK) for f in faults if "episode" not in f]
        self.holds = []  # when a sick node was allowed to hold the others back
        self.transfers = self.find_transfers()
        self.drops = self.find_drops()
        for time, node in self.drops:  # a drop can take effect just after the healing
            for f in self.faults:
                if node in f.sick and f.covers(time):
                    f.end = max(f.end, self.serves_at(node, time))

    def described(self, key):
        return [item for episode in self.episodes for item in episode.get(key, ())]

    def wrong(self, name, time, sentence):
        utc = datetime.datetime.fromtimestamp((time + self.setup["utc_offset_us"]) / SECOND,
                                              datetime.UTC)
        self.violations.append((name, "at %s, %s" % (utc.strftime("%T.%f")[:-3], sentence)))

    def check(self):
        self.check_membership()  # first, because it finds the stalls of the machine
        self.check_answers()
        self.check_memory()
        self.check_work()
        self.check_refusals()
        self.check_pauses()
        self.check_named_nodes()
        self.check_returns()
        if self.probes:
            end = self.probes[-1].due
            self.figures["probed_ms"] = (end - self.start) // 1000
            self.figures["lag_ms"] = self.lag.inside(self.start, end) // 1000
        return self

    # ---- what the hardware and the faults allow

    def links_at(self, time):
        """The round trip and the bytes a second between healthy nodes."""
        for begin, end, round_trip_ms, bytes_per_s in self.described("links"):
            if begin - SECOND <= time <= end:
                return round_trip_ms * 1000, bytes_per_s
        return self.setup["round_trip_ms"] * 1000, GIGABIT_BYTES_PER_S

    def answer_us(self, time):
        return ANSWER_US + 4 * self.links_at(time)[0] + 2 * self.setup["sync_ms"] * 1000

    def transfer_us(self, time, size):
        """From the client to its node, two hops between nodes, and two writes."""
        round_trip_us, bytes_per_s = self.links_at(time)
        hop_us = size * SECOND / bytes_per_s + SLOW_START_ROUND_TRIPS * round_trip_us
        return size * SECOND * (1 / GIGABIT_BYTES_PER_S + 2 / DISK_BYTES_PER_S) + 2 * hop_us

    def find_transfers(self):
        spans, end = [], 0
        for time, size in sorted(self.described("transfers")):
            end = self.lag.after(max(time, end), self.transfer_us(time, size))
            spans.append((time, end))
        return spans

    def excused(self, node=None):
        """When the node, or else the cluster, owes no answer."""
        return self.transfers + [
            (f.begin, (f.end if f.majority or node in f.sick else f.begin) + SETTLE_US)
            for f in self.faults]

    def alarms_between(self, begin, end):
        first = bisect.bisect(self.views, begin, key=lambda v: v.time)
        last = bisect.bisect(self.views, end, key=lambda v: v.time)
        return {alarm for view in self.views[first:last] for alarm in view.alarms}

    def has_alarm(self, kinds, begin, end):
        alarms = self.alarms_between(begin - ALARM_US, self.lag.after(end, ALARM_US))
        return any(alarm.partition("/")[0] in kinds for alarm in alarms)

    # ---- P1

    def first_late(self, probe, excused):
        """When the part of the probe's wait began that breaks P1, or None."""
        for begin, end in excused.gaps(probe.due, probe.end):
            if self.lag.outside(begin, end) > self.answer_us(begin):
                return begin
        failed = probe.outcome not in ("ok", "none")
        return probe.due if failed and not excused.touches(probe.due, probe.end) else None

    def take_hold(self, time, taken):
        """A lasting fault may hold the others back once in each incarnation of its node."""
        for i, f in enumerate(self.faults):
            if f.begin <= time <= f.end and f.sick and not f.majority and not f.restart:
                incarnation = max((number for v in self.views if v.time <= time
                                   for node, number, _ in v.members if node in f.sick), default=0)
                if (i, incarnation) not in taken:
                    taken.add((i, incarnation))
                    return True
        return False

    def check_answers(self):
        holds, taken, failed = [], set(), []
        excused = {node: Spans(self.excused(node)) for node in self.nodes}
        for probe in self.probes:
            late = self.first_late(probe, excused[probe.node])
            if late is not None and self.take_hold(late, taken):
                holds.append((late, self.lag.after(late, HOLD_US)))
                excused = {node: Spans(self.excused(node) + holds) for node in self.nodes}
                late = self.first_late(probe, excused[probe.node])
            self.count(probe, excused[probe.node])
            if late is not None:
                failed.append(probe)
        self.holds = holds
        for probes in incidents(failed):
            worst = max(probes, key=lambda p: self.lag.outside(p.due, p.end))
            self.wrong("P1", worst.due, "%s; %d probes failed"
                       % (self.describe(worst), len(probes)))

    def count(self, probe, excused):
        self.figures["probes"] += 1
        if excused.touches(probe.due, probe.end):
            return
        self.figures["probes_stable"] += 1
        for key, us in (("wait_ms", probe.end - probe.due),
                        ("net_wait_ms", self.lag.outside(probe.due, probe.end))):
            self.figures[key] = max(self.figures[key], us // 1000)

    def describe(self, probe):
        result = {"ok": "was answered", "none": "had no answer", "closed": "had no connection"}
        return "a bystander's %s on node %d %s after %d ms (lag: %d ms, limit: %d ms)" % (
            probe.packet, probe.node, result.get(probe.outcome, "got " + probe.outcome),
            (probe.end - probe.due) // 1000, self.lag.inside(probe.due, probe.end) // 1000,
            self.answer_us(probe.due) // 1000)

    # ---- P3 and P4

    def check_memory(self):
        limit = self.setup["memory_limit"] or math.inf
        peaks = {node: (time, used) for node, time, used in sorted(self.memory, key=lambda m: m[2])}
        for node, (time, used) in peaks.items():
            self.figures["memory_mib"] = max(self.figures["memory_mib"], used >> 20)
            if used > limit:
                self.wrong("P3", time, "node %d used %d MiB, and its limit is %d MiB"
                           % (node, used >> 20, limit >> 20))

    def check_work(self):
        excused = Spans(self.excused() + self.holds)
        for times in self.described("work"):
            for last, following in zip(times, times[1:]):
                if any(self.lag.outside(*gap) > STANDSTILL_US
                       for gap in excused.gaps(last, following)):
                    self.wrong("P4", last, "the workload stood still for %.1f s"
                               % ((following - last) / SECOND))

    # ---- P5

    def find_elections(self):
        """When each new term was first seen with a leader."""
        elections, term = [], None
        for view in self.views:
            if view.leader and view.term > (term or 0):
                elections += [view.time] * (term is not None)
                term = view.term
        return elections

    def find_drops(self):
        """(time, node) of each incarnation that ended."""
        drops, serving, ended = [], {}, set()
        for view in self.views:
            for node, incarnation, live in view.members if view.lease else ():
                known = serving.get(node, 0)
                lost = incarnation > known or (incarnation == known and not live)
                if lost and known and (node, known) not in ended:
                    ended.add((node, known))
                    drops.append((view.time, node))
                if live:
                    serving[node] = max(known, incarnation)
        return drops

    def machine_stalled(self, time):
        """Shortly before, the lag left less than two heartbeats of an election timeout."""
        return any(self.lag.outside(end - ELECTION_TIMEOUT_US, end) < 2 * HEARTBEAT_US
                   for end in range(time - HOLD_US, time + 1, HEARTBEAT_US))

    def unexplained(self, name, time, sentence):
        """Reports an event without a fault. If the machine stalled, that stall is the fault."""
        if not self.machine_stalled(time):
            self.wrong(name, time, sentence)
            return
        self.figures["machine_stalls"] += 1
        end = max(self.serves_at(node, time) for node in self.nodes)
        self.faults.append(Fault(time - HOLD_US, time, end, self.nodes, majority=True, opaque=True))

    @staticmethod
    def drops_allowed(fault):
        """Each drop is followed by a wait of 10 s, 20 s, 40 s and so on."""
        if fault.restart:
            return 1
        if fault.majority:
            return 0
        return 1 + int(math.log2(1 + (fault.healed - fault.begin) / RETURN_WAIT_US))

    def check_membership(self):
        used = collections.Counter()
        for time, node in sorted([(time, 0) for time in self.find_elections()] + self.drops):
            faults = [f for f in self.faults if f.covers(time)]
            if any(f.opaque or (f.restart and f.majority) for f in faults):
                continue
            if node:
                allowed = sum(self.drops_allowed(f) for f in faults if node in f.sick)
                event = "node %d was dropped" % node
            else:
                allowed, event = sum(bool(f.sick) for f in faults), "a leader was elected"
            key = (node, *(f.begin for f in faults))
            used[key] += 1
            if used[key] > allowed:
                self.unexplained("P5", time, "%s; the faults allow that %d times"
                                 % (event, allowed))
        leases = dict.fromkeys(self.nodes, True)
        for view in self.views:
            lost = leases[view.node] and not view.lease
            leases[view.node] = view.lease
            if lost and not any(f.covers(view.time) for f in self.faults):
                self.unexplained("P5", view.time, "node %d lost its lease without a fault"
                                 % view.node)

    # ---- P6

    def check_refusals(self):
        refusals = [(p.due, p.end) for p in self.probes if p.outcome == REFUSED]
        refusals += [(time, time) for time, _ in self.described("refusals")]
        for begin, end in refusals:
            causes = [f for f in self.faults if f.refuses and (f.covers(begin) or f.covers(end))]
            if not causes:
                self.wrong("P6", end, "a message was refused, although no node lacked space")
            elif not causes[0].opaque and not self.has_alarm(REFUSAL_ALARMS, begin, end):
                self.wrong("P6", end, "a message was refused without an alarm")

    def check_pauses(self):
        excused = Spans(self.transfers + [(f.begin, f.end) for f in self.faults
                                          if f.opaque or f.restart])
        silent = [p for p in self.probes
                  if any(self.lag.outside(*gap) > PAUSE_US + ALARM_US
                         for gap in excused.gaps(p.due, p.end))
                  and not self.has_alarm(PAUSE_ALARMS, p.due, p.end)]
        for p, *_ in incidents(silent):
            self.wrong("P6", p.due, "a %s on node %d waited %.1f s without an alarm"
                       % (p.packet, p.node, (p.end - p.due) / SECOND))

    def check_named_nodes(self):
        for f in self.faults:
            alarms = self.alarms_between(f.begin, f.end + ALARM_US)
            for node in f.sick if not f.opaque and not f.restart else ():
                dropped = any(n == node and f.begin < time < f.healed - PAUSE_US - ALARM_US
                              for time, n in self.drops)
                if (f.alarm or dropped) and not any(names(alarm, node) for alarm in alarms):
                    self.wrong("P6", f.begin, "node %d became faulty, and no alarm named it" % node)
        accused = set()
        for view in self.views:
            for node in self.nodes:
                if node in accused or any(
                        node in f.sick and f.begin <= view.time <= f.end + ALARM_DECAY_US
                        for f in self.faults):
                    continue
                if any(a.startswith("node_degraded") and names(a, node) for a in view.alarms):
                    accused.add(node)
                    if not self.machine_stalled(view.time):
                        self.wrong("P6", view.time, "node %d raised node_degraded for the healthy "
                                   "node %d" % (view.node, node))

    # ---- P7

    def serves_at(self, node, since):
        """When the node first accepted a PUBLISH that was due after `since`. If it never did, the
        time of the last probe."""
        first = bisect.bisect(self.probes, since, key=lambda p: p.due)
        return next((p.end for p in self.probes[first:]
                     if (p.node, p.packet, p.outcome) == (node, "PUBLISH", "ok")),
                    self.probes[-1].end)

    def check_returns(self):
        for f in self.faults:
            for node in f.sick if not f.opaque and self.probes else ():
                times = [time for time, n in self.drops if n == node and f.covers(time)]
                served, drops = self.serves_at(node, max([f.healed, *times])), len(times)
                wait_us = 0 if f.restart or not drops else min(RETURN_WAIT_US << drops - 1,
                                                               RETURN_WAIT_MAX_US)
                limit_us = SETTLE_US + self.transfer_us(f.healed, f.state_bytes)
                self.figures["return_ms"] = max(self.figures["return_ms"],
                                                (served - f.healed) // 1000)
                if served > self.lag.after(f.healed, limit_us) + wait_us:
                    self.wrong("P7", f.healed, "node %d was healed, and did not serve for %.1f s "
                               "(limit: %.1f s)" % (node, (served - f.healed) / SECOND,
                                                    (limit_us + wait_us) / SECOND))
