"""One round: clients come, faults happen, all heals, what was promised must be
there, clients go. Writes the files that judge.py reads."""
import json
import math
import os
import random
import re
import signal
import subprocess
import sys
import time

import mistakes  # noqa: F401 (it adds to FAULTS)
from faults import FAULTS
from history import now
import mqtt
from probes import Probes
from round_ending import end_round
import workloads_jobs
import workloads_ordered
import workloads_steps
import workloads_streams

HERE = os.path.dirname(os.path.abspath(__file__))
LOOK_S = 0.05
# Some promises can be judged only while nothing happens, and it is the measure
# for all that happens later.
CALM_S = 12
# A node may, by itself.
ENDS = ("damage", "disk_error", "little_memory", "swapped_disks")


def wait_for(condition, seconds, what, look_s=LOOK_S):
    """Counts looks instead of seconds: on a busy machine, on which the nodes get
    little time, so do we."""
    for _ in range(int(seconds / look_s)):
        try:
            if condition():
                return
        except OSError:
            pass  # of a question to a node
        time.sleep(LOOK_S)
    raise AssertionError("%s: not within %d s" % (what, seconds))


class Round:
    calm_s = CALM_S

    def __init__(self, cluster, directory, seed, pace, workloads, kinds):
        os.makedirs(directory)
        self.cluster, self.directory = cluster, directory
        self.random = random.Random(seed)
        self.kinds = [k for k in kinds if FAULTS[k][2] <= len(cluster.nodes)]
        if kinds and not self.kinds:
            sys.exit("These faults need more nodes.")
        self.dealer = random.Random(str(seed))  # whatever faults draw
        self.hand = []
        self.observed = {"violations": [], "memory": [],
                         "workloads": list(workloads), "setup": cluster.setup}
        self.descriptors = [n.descriptors() for n in cluster.nodes]
        self.faults = open(os.path.join(directory, "faults"), "w")
        self.groups = workloads_steps.groups_of(workloads)
        if "W16" in workloads:
            self.groups.update(workloads_ordered.GROUPS)
        for group, policy in self.groups.items():
            wait_for(lambda: workloads_steps.declare(cluster.leader(), group,
                                                     policy),
                     20, "run: %s is declared" % group)
        if "W15" in workloads:
            wait_for(lambda: workloads_streams.create(cluster.leader()), 20,
                     "run: the stream is created")
        self.probes = Probes(cluster, directory)
        addresses = [f"{n.host}:{n.mqtt}:{n.http}" for n in cluster.nodes]
        self.load = subprocess.Popen(
            [sys.executable, os.path.join(HERE, "load.py"), directory,
             str(seed), str(pace), ",".join(workloads)] + addresses,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        cluster.storm = lambda: self.load.send_signal(signal.SIGUSR1)

    def run(self, count, gap, end=math.inf):
        """`count` faults, each after a pause of `gap` (least, most) seconds.
        None begins after the monotonic time `end`."""
        try:
            self.probes.wait_ready()
            if self.load.stdout.readline() != "ready\n":
                raise AssertionError("load: the clients did not start")
            term = self.term()
            time.sleep(self.calm_s)
            for _ in range(count):
                time.sleep(self.random.uniform(*gap))
                self.step()
                if time.monotonic() > end:
                    break
            self.serve()
            self.drain()
            assert self.probes.stop(), "load: the probes' process failed"
            if "W12" in self.observed["workloads"]:
                self.collect_dead_letters()
            for group in self.groups:
                wait_for(lambda: workloads_jobs.is_idle(self.cluster.leader(),
                                                        group),
                         60, "I16: %s finishes its jobs" % group)
            if "W15" in self.observed["workloads"]:
                self.collect_stream()
            self.compare()
            self.leave()
            self.observed["elections"] = self.term() - term
            end_round(self.cluster, workloads_jobs.DECLARED.values())
            self.measure()
        except (AssertionError, BrokenPipeError) as e:
            named = re.match(r"([EIP]\d+|load|run): ", str(e))
            self.observed["violations"].append(
                str(e) if named else "I14: %s" % e)
        except OSError as e:  # a node did not answer the harness
            self.observed["violations"].append("run: %r" % e)
        finally:
            self.faults.close()
            self.probes.stop()
            self.load.stdin.close()
            self.load.kill()
            self.load.wait()
            with open(os.path.join(self.directory, "observed"), "w") as f:
                json.dump(self.observed, f)

    def term(self):
        return self.cluster.leader().api("/api/v5/cluster")[1]["term"]

    # ---- faults
    def step(self):
        """Each kind once before one comes again."""
        for n in self.cluster.nodes:
            assert n.alive(), "I14: node %d ended by itself: %s" % (
                n.number, n.tail())
        self.observed["memory"].append(
            [now(), *(n.rss_kb("RssAnon") for n in self.cluster.nodes)])
        if not self.kinds:
            return
        if not self.hand:
            self.hand = self.dealer.sample(self.kinds, len(self.kinds))
        kind = self.hand.pop()
        begin = undone = now()
        done = None
        self.cluster.resumed = None
        self.cluster.deaths.clear()
        self.cluster.hit.clear()
        print("  %s" % kind, end="", flush=True)
        for least, most in FAULTS[kind][1](self.cluster, self.random):
            done = done or now()
            time.sleep(self.random.uniform(least, most))
            undone = now()
        for n in self.cluster.nodes:
            assert not n.failed() or kind in ENDS, \
                "I14: node %d ended by itself: %s" % (n.number, n.tail())
        stopped = not any(n.alive() for n in self.cluster.nodes)
        self.cluster.recover()
        print(" %.1f s" % ((now() - begin) / 1e6), end="", flush=True)
        self.faults.write(json.dumps({
            "kind": kind, "from": begin, "done": done, "undone": undone,
            "to": now(), "deaths": self.cluster.deaths,
            "resumed": self.cluster.resumed,
            "hit": sorted(self.cluster.hit), "stopped": stopped}) + "\n")
        self.faults.flush()

    # ---- after them
    def serve(self):
        """I13: every node takes what needs a quorum."""
        for n in self.cluster.nodes:
            def publishes():
                try:
                    c = mqtt.Client(n.mqtt, "probe", version=5, timeout=2,
                                    host=n.host)
                    c.publish("probe", b"", 1, retain=True)
                    c.disconnect()
                except (AssertionError, mqtt.Closed):
                    if n.is_dropped():  # just after its fault was healed
                        self.cluster.recover()
                    return False
                return True
            wait_for(publishes, 20, "I13: node %d acknowledges after all "
                     "healed" % n.number, look_s=2)

    def drain(self):
        self.load.stdin.write("\n")
        self.load.stdin.flush()
        line = self.load.stdout.readline()
        assert line, "load: the clients' process ended"
        self.observed["load"] = json.loads(line)
        unfinished = self.observed["load"]["unfinished"]
        assert not unfinished, "I13: no answer, though all healed, to %s" % \
            " ".join(unfinished)

    def collect_dead_letters(self):
        """I16: the groups finish their jobs. Their dead letters are noted."""
        letters = []
        for group in workloads_jobs.GROUPS.values():
            wait_for(lambda: workloads_jobs.is_idle(self.cluster.leader(), group),
                     60, "I16: %s finishes its jobs" % group)
            leader = self.cluster.leader()
            letters += workloads_jobs.dead_letters(leader, group)
        self.observed["dead_letters"] = letters
        self.observed["history"] = workloads_jobs.history(self.cluster.leader(),
                                                          self.load.pid)

    def collect_stream(self):
        """I20: the readers reach the end of the stream. Its content is noted."""
        wait_for(lambda: workloads_streams.is_read(self.cluster.leader()), 60,
                 "I20: the readers reach the end of the stream")
        self.observed["stream"] = workloads_streams.stored(self.cluster.leader())

    def end_clients(self):
        self.load.stdin.write("\n")
        self.load.stdin.flush()
        assert self.load.wait() == 0, "load: the clients' process failed"

    def leave(self):
        """I10: with all sessions ended, nothing of them is left."""
        self.end_clients()

        def over():
            status, stats = self.cluster.leader().api(
                "/api/v5/stats?aggregate=true")
            return status == 200 and stats["cluster_sessions.count"] == 0
        wait_for(over, 30, "I10: sessions end with their clients")

    def compare(self):
        """I12: the replicas are equal."""
        states = []

        def equal():
            states[:] = [n.api("/api/v5/cluster/state")[1]
                         for n in self.cluster.nodes]
            return all("hash" in s for s in states) and \
                len({s["applied_index"] for s in states}) == 1
        wait_for(equal, 30, "I12: all nodes apply the same index")
        assert len({s["hash"] for s in states}) == 1, \
            "I12: replicas differ: %s" % states
        self.observed["hash"] = states[0]["hash"]

    def measure(self):
        """I14: what clients took is given back."""
        self.observed["rss_kb"] = [n.rss_kb() for n in self.cluster.nodes]
        for n, before in zip(self.cluster.nodes, self.descriptors):
            wait_for(lambda: n.descriptors() <= before + 5, 10,
                     "I14: node %d closes its descriptors" % n.number)
