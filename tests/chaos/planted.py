"""The judge judged: bugs that are planted in a build of their own
(base/planted.h), one at a time; each must be found."""
import os
import re
import shutil
import subprocess
import sys

PRESET = "planted"
TRIES = 3  # some need luck: a message under way when a node stops
# A busy machine causes these violations too, so they do not count as a find.
NO_EVIDENCE = ("I13", "seen", "load", "run", "P1", "P3", "P4", "P5", "P6", "P7")
# name -> the round of the profile `ci` that finds it
BUGS = {
    "answer_before_commit": 2,
    "skip_journal_sync": 4,
    "skip_lmdb_sync": 4,
    "forget_received_ids": 2,
    "replicas_differ": 2,
    "lose_inflight": 2,
    "new_before_resent": 2,
    "drop_last": 2,
    "deny_session": 2,
    "double_group": 2,
    "fire_early": 2,
    "deleted_returns": 2,
    "suback_early": 1,
    "answer_in_minority": 1,
    "forget_will": 2,
    "deliver_expired": 2,
    "give_twice": 2,
    "will_at_once": 2,
    "end_as_candidate": 2,
    "key_stored_first": 2,
    "finished_job_accepted": 2,
    "fired_timeout_accepted": 2,
    "skip_stream_tail": 2,
    "ignore_key_limit": 2,
}
# Bugs that need a sequence of events too rare for a round.
# name -> the unit test program and the test that finds it
UNIT_TESTS = {
    "stale_refill": (
        "broker_state_test_backlog",
        "backlog/a_late_refill_is_void_when_its_positions_are_in_use_again"),
}
SIMULATION_SEEDS = 200
# Bugs that break a property of the simulator (tests/sim/README.md).
# name -> the property, and a progress scenario that violates it, or the machine
SIMULATIONS = {
    "wait_for_small": ("P1", "idle,small-memory,replica"),
    "fan_out_at_once": ("P2", "broadcast,none,all"),
    "ignore_memory_limit": ("P3", "broadcast,small-memory,voter"),
    "fanouts_need_waiter": ("P4", "wills,none,all"),
    "no_overtaking": ("P5", "large,100mbit,all"),
    "blame_self": ("P6", "idle,small-memory,voter"),
    "never_return": ("P7", "idle,small-memory,voter"),
    "leave_at_once": ("J2", "jobs"),
    "bury_bystanders": ("J6", "jobs"),
    "reserve_behind_key": ("J4", "jobs"),
    "never_recall": ("J7", "jobs"),
    "merge_clusters": ("D1", "mistakes"),
    "forget_stale": ("D1", "mistakes"),
    "step_moves_delays": ("C1", "clocks"),
    "stay_paused": ("H1", "order"),
    "miss_subscription": ("H2", "order"),
}
MIX_RUNS = 25
# Bugs that need two features.
# name -> the statements of tests/mix/README.md that it can violate
MIXES = {
    "timeout_skips_paused": "M1",
    "refused_payment_cancels": "M1|M8",
    "replay_skips_readers": "E2",
}


def found_by(line):
    """The invariants that a run's last line names."""
    names = line.partition("violated: ")[2].split()
    return " ".join(name for name in names if name not in NO_EVIDENCE)


def built(run, *path):
    return os.path.join(os.path.dirname(os.path.abspath(run)), "..", "..",
                        "build", PRESET, *path)


def run_unit_test(run, name):
    """The test's name, if it passes without the bug and fails with it."""
    program, test = UNIT_TESTS[name]
    passes = [subprocess.run([built(run, "tests", program), "--filter", test],
                             env=dict(os.environ, PLANTED_BUG=bug),
                             capture_output=True).returncode == 0
              for bug in ("", name)]
    return test if passes == [True, False] else ""


def simulate(run, scenario, seed, bug):
    """The violations of one run, as in "P1 P4: what happened"."""
    machine = ["progress", "--scenario", scenario] if "," in scenario else [scenario]
    done = subprocess.run([built(run, "tests", "sim"), "--machine", *machine,
                           "--first", str(seed)],
                          env=dict(os.environ, PLANTED_BUG=bug),
                          capture_output=True, text=True)
    reported = done.stdout.partition("# ")[2].partition("\n")[0]
    return reported or ("" if done.returncode == 0 else "the simulator failed")


def run_simulation(run, name):
    """The violation, if a seed shows it with the bug and passes without."""
    wanted, scenario = SIMULATIONS[name]
    for seed in range(1, SIMULATION_SEEDS + 1):
        found = simulate(run, scenario, seed, name)
        if wanted in found.partition(":")[0].split():
            return "" if simulate(run, scenario, seed, "") else found
    return ""


def run_mix(run, directory, name):
    """The violation, if it is one that the bug can cause."""
    os.makedirs(directory, exist_ok=True)
    done = subprocess.run(
        [sys.executable, os.path.join(os.path.dirname(run), "..", "mix", "run"),
         "--seed", "1", "--nodes", "1", "--runs", str(MIX_RUNS)],
        env=dict(os.environ, PLANTED_BUG=name, TMPDIR=directory,
                 AVOCETD=built(run, "admin", "avocetd")),
        capture_output=True, text=True)
    found = re.search(r"seed .* FAILED: (%s): .{,100}" % MIXES[name], done.stdout)
    if not found:  # another violation may have ended the runs
        print(done.stdout[-2000:], flush=True)
    return found[0] if found else ""


def run_one(run, directory, name, seed):
    env = dict(os.environ, PLANTED_BUG=name,
               AVOCETD=built(run, "admin", "avocetd"))
    place = os.path.join(directory, name, str(seed))
    shutil.rmtree(place, ignore_errors=True)  # of an earlier run with this seed
    done = subprocess.run(
        [sys.executable, run, "--dir", place,
         "--profile", "ci", "--round", str(BUGS[name]), "--seed", str(seed)],
        env=env, capture_output=True, text=True)
    lines = [x for x in done.stdout.splitlines() if "violated: " in x]
    return found_by(lines[0]) if lines and done.returncode == 1 else ""


def run_all(run, directory, names, seed):
    """Prints a table; how many were missed."""
    missed = 0
    names = names or [*BUGS, *UNIT_TESTS, *SIMULATIONS, *MIXES]
    for name in names:
        if name in MIXES:
            by = run_mix(run, directory, name)
            missed += not by
            print("%-22s mix        %s" % (name, by or "NOT FOUND"), flush=True)
            continue
        if name in SIMULATIONS:
            by = run_simulation(run, name)
            missed += not by
            print("%-22s simulator  %s" % (name, by or "NOT FOUND"), flush=True)
            continue
        if name not in BUGS and name not in UNIT_TESTS:
            sys.exit("tests/chaos/planted.py does not list the bug %s: add it "
                     "to BUGS, UNIT_TESTS, SIMULATIONS or MIXES" % name)
        if name in UNIT_TESTS:
            by = run_unit_test(run, name)
            missed += not by
            print("%-22s unit test  %s" % (name, by or "NOT FOUND"), flush=True)
            continue
        for tries in range(1, TRIES + 1):
            by = run_one(run, directory, name, seed + tries)
            if by:
                break
        missed += not by
        print("%-22s round %d, try %d  %s" % (
            name, BUGS[name], tries, by or "NOT FOUND"), flush=True)
    print("%d of %d found" % (len(names) - missed, len(names)))
    return missed
