"""The judge judged: bugs that are planted in a build of their own
(base/planted.h), one at a time; each must be found."""
import os
import subprocess
import sys

PRESET = "planted"
TRIES = 3  # some need luck: a message under way when a node stops
# name -> the round of the profile `ci` that finds it
BUGS = {
    "answer_before_commit": 2,
    "skip_sync": 4,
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
}


def found_by(line):
    """The invariants that a run's last line names."""
    return line.partition("violated: ")[2].strip()


def run_one(run, directory, name, seed):
    env = dict(os.environ, PLANTED_BUG=name,
               AVOCETD=os.path.join(os.path.dirname(os.path.abspath(run)), "..",
                                    "..", "build", PRESET, "admin", "avocetd"))
    done = subprocess.run(
        [sys.executable, run, "--dir", os.path.join(directory, name, str(seed)),
         "--profile", "ci", "--round", str(BUGS[name]), "--seed", str(seed)],
        env=env, capture_output=True, text=True)
    lines = [x for x in done.stdout.splitlines() if "violated: " in x]
    return found_by(lines[0]) if lines and done.returncode == 1 else ""


def run_all(run, directory, names, seed):
    """Prints a table; how many were missed."""
    missed = 0
    for name in names or BUGS:
        for tries in range(1, TRIES + 1):
            by = run_one(run, directory, name, seed + tries)
            if by:
                break
        missed += not by
        print("%-22s round %d, try %d  %s" % (
            name, BUGS[name], tries, by or "NOT FOUND"), flush=True)
    print("%d of %d found" % (len(names or BUGS) - missed, len(names or BUGS)))
    return missed
