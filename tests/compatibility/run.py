#!/usr/bin/env python3
"""Runs the last release's process tests, from the Git history, on this build. See README.md."""
import argparse
import concurrent.futures
import fnmatch
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import sysconfig
import threading
import time

import system_modules  # noqa: F401
import tier
from harness import AVOCETD
from testlib.releases import PREVIOUS_RELEASE, RELEASES, ROOT

DIFFERENCES = pathlib.Path(__file__).with_name("differences.txt")
LAUNCHER = pathlib.Path(__file__).resolve().with_name("launcher.py")
BUILD = pathlib.Path(AVOCETD).resolve().parents[1]
# The suites that use the broker as programs and operators do, the most telling ones first.
SUITES = ("jobs", "tenants", "api", "shop", "clients", "streams", "sinks", "system", "operations",
          "bridges", "interop", "logins", "plugins/postgresql", "conformance", "abuse")
LIBRARY_TESTS = ("clients/test_*.py", "shop/test_shop_libraries.py", "stacks/test_java_*.py",
                 "stacks/test_python_frameworks.py")
# What the changelog tells the users of the libraries to change: (file, old text, new text).
UPGRADE_STEPS = (("testlib/jvm.py", '"--release", "17"', '"--release", "25"'),
                 ("shop/library_shop.py", "key=value", "dedup_id=value"),
                 ("shop/library_shop.js", "{key: value}", "{dedupId: value}"))
# These need spare CPU time, so they run when the other files have ended.
ALONE = ("system/test_large_messages.py", "system/test_slow_readers.py", "jobs/test_shares.py")
# Tests that cannot pass on a later version, although no program would notice a difference.
INVALID = (
    # These wait for the release's feature level, and their upgrade now reaches a higher one.
    "UpgradeTest.test_an_older_rule_applies_once_it_is_saved_again",
    "UpgradeTest.test_a_repeated_payment_does_not_pay_the_next_order_of_that_name",
    # Its stand-in for the name server is not valid C23.
    "SilentNamesTest.test_nobody_waits_for_it_nor_does_a_reload",
    # These start an earlier release, or hold a feature level at which no node serves any longer.
    "UpgradeTest.test_the_backlog_is_sent_and_a_removed_bridge_stops_collecting",
    "ReleasedBridgeTest.test_nothing_arrives_twice_after_outages_of_the_remote_cluster",
    "BridgeTest.test_an_outgoing_message_is_kept_at_level_4",
    "BridgeTest.test_a_replay_does_not_replace_a_newer_retained_message",
    "BridgeTest.test_rejected_messages_block_no_other_and_a_loss_is_reported",
    "FaultTest.test_an_unfinished_upgrade",
    "TokenTest.test_beside_version_0_4_0",
    "test_a_repair_waits_while_a_full_queue_holds_up_incoming_messages",
    "test_nor_after_the_queue_was_full_for_more_than_a_minute",
    "test_the_last_attempt_without_a_limit_and_with_an_older_broker",
    "test_jobs_outlast_a_deadline_if_the_broker_does_not_state_its_limit",
    "test_an_older_node_cannot_say_nothing",
    "RetryTest.test_another_group_s_retries_do_not_hold_up_a_repeated_step",
    "test_the_plugin_opens_in_a_broker_without_recheck_after",
    "test_the_advice_works_under_a_leader_that_repairs_nothing",
    "test_keys_are_shared_once_a_rolling_upgrade_ends",
    "test_the_runbook_reconciles_a_cluster_from_a_backup_of_0_3_0",
    "test_a_cluster_that_0_3_0_left_in_the_future_heals",
    "ReleasedVolumeTest.test_the_upgraded_cluster_knows_it",
    "ReleasedVolumeTest.test_a_newly_founded_cluster_does_not",
    "FaultyReleaseTest.test_it_fails_each_program",
    "FaultyReleaseTest.test_it_fails_a_load_like_each_program_among_the_first_1000_seeds",
)
INVALID_FILES = ("clients/test_library_upgrade.py",)  # it builds 0.3.0 when it is loaded
TIMEOUT_S = 1200
NO_TESTS = 5  # the exit status of unittest
WHOLE_FILE = "(the whole file)"


def read_differences(text, libraries=False):
    """Returns {file: {case}}, for a run with or without --libraries."""
    differences = {}
    for number, line in enumerate(text.splitlines(), 1):
        if not line or line.startswith("#"):
            continue
        fields = re.fullmatch(r"(--libraries )?(\S+\.py) (\w+\.\w+): \S.+", line)
        if not fields:
            raise ValueError(f"line {number} is not '[--libraries] FILE CLASS.TEST: REASON'")
        if bool(fields[1]) == libraries:
            differences.setdefault(fields[2], set()).add(fields[3])
    return differences


def failed_cases(status, output):
    """The names CLASS.TEST in the output of unittest."""
    if not re.search(r"^Ran \d+ tests? in", output, re.M):
        return {WHOLE_FILE}
    failed = set()
    for name, place in re.findall(r"^=+\n(?:FAIL|ERROR): (\w+) \(([\w.]+)\)", output, re.M):
        is_test = place.endswith("." + name)  # and not setUpClass, for example
        failed.add(".".join(place.split(".")[-2:]) if is_test else WHOLE_FILE)
    return failed if failed or status in (0, NO_TESTS) else {WHOLE_FILE}


def complaints(failed, expected):
    if WHOLE_FILE in failed:
        return ["the file did not run to its end"]
    return ([f"{case} fails" for case in sorted(failed - expected)] +
            [f"{case} is in differences.txt, but did not fail"
             for case in sorted(expected - failed)])


class Checkout:
    """A release's source tree, whose build/dev is this build. With `libraries`, so is clients."""

    def __init__(self, release, libraries=False):
        self.home = ROOT / "build/compatibility" / (release + "-libraries" * libraries)
        self.patterns = LIBRARY_TESTS if libraries else [suite + "/test_*.py" for suite in SUITES]
        self.source = self.home / "source"
        self.stopping = threading.Event()
        link = self.source / "build/dev"
        if not link.is_symlink():
            link.parent.mkdir(parents=True, exist_ok=True)
            archive = subprocess.check_output(["git", "archive", RELEASES[release].commit],
                                              cwd=ROOT)
            subprocess.run(["tar", "-x", "-C", self.source], input=archive, check=True)
        if libraries and not (self.source / "clients").is_symlink():
            shutil.rmtree(self.source / "clients", ignore_errors=True)
            (self.source / "clients").symlink_to(ROOT / "clients")
            for name, old, new in UPGRADE_STEPS:
                file = self.source / "tests" / name
                file.write_text(file.read_text().replace(old, new))
        if libraries:  # the release's pins are for an older Python
            shutil.copy(ROOT / "tests/stacks/requirements.txt", self.source / "tests/stacks")
        if not (link.parent / "released").is_symlink():  # for tests that build an older release
            (ROOT / "build/released").mkdir(exist_ok=True)
            (link.parent / "released").symlink_to(ROOT / "build/released")
        if link.resolve() != BUILD:
            link.unlink(missing_ok=True)
            link.symlink_to(BUILD)

    def files(self):
        tests = self.source / "tests"
        found = (str(path.relative_to(tests)) for pattern in self.patterns
                 for path in sorted(tests.glob(pattern)))
        return [file for file in found if file not in INVALID_FILES]

    def result_path(self, file):
        return (self.home / "results" / file).with_suffix(".json")

    def attempt(self, file, label, cases=(), without=()):
        log = self.result_path(file).with_suffix(f".{label}.log")
        env = dict(os.environ, AVOCETD=str(BUILD / "admin/avocetd"), AVOCET_BUILD=str(BUILD),
                   WRONG_CLOCK=str(BUILD / "tests/libwrong_clock.so"),
                   AVOCET_TEST_TIER="deep" if tier.DEEP or cases else "first",
                   AVOCET_TEST_SEED="1", LEFT_OUT=" ".join([*INVALID, *without]),
                   ONLY=" ".join(cases))
        if file == "clients/test_library_programs.py":
            # It expects pip, setuptools and Paho in a new environment with the system's packages.
            env["PYTHONPATH"] = sysconfig.get_path("purelib")
        with log.open("w") as out, subprocess.Popen(
                [sys.executable, LAUNCHER, self.source / "tests" / file, "-v"],
                cwd=self.source, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                process_group=0) as test:
            deadline = time.monotonic() + TIMEOUT_S
            try:
                while test.poll() is None:
                    if self.stopping.wait(0.2):
                        raise InterruptedError(file)
                    if time.monotonic() > deadline:
                        return {WHOLE_FILE}
            finally:
                if test.poll() is None:
                    os.killpg(test.pid, signal.SIGKILL)  # with its nodes
        return failed_cases(test.returncode, log.read_text(errors="replace"))

    def run(self, file, expected):
        """A released test cannot be repaired, so an unexpected failure gets a second attempt.
        A failing test can disturb others that share its cluster, so it runs alone."""
        path = self.result_path(file)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        began = time.monotonic()
        first = self.attempt(file, "all", without=expected)
        failed = set()
        if WHOLE_FILE in first:
            first = self.attempt(file, "again", without=expected)
            failed = first & {WHOLE_FILE}
        for case in sorted((first | expected) - failed):
            failed |= self.attempt(file, case, [case])
        path.write_text(json.dumps({"failed": sorted(failed), "flaky": sorted(first - failed),
                                    "seconds": round(time.monotonic() - began),
                                    "deep": tier.DEEP}))

    def result(self, file):
        """None if the file has not run, or if it has left out tests that are wanted now."""
        path = self.result_path(file)
        result = json.loads(path.read_text()) if path.exists() else None
        return result if result and (result["deep"] or not tier.DEEP) else None


def report(file, result, expected):
    """Prints the result of one file, and returns whether it is as expected."""
    if result is None:
        print(f"not run  {file}")
        return False
    wrong = complaints(set(result["failed"]), expected)
    print(f"{'FAILED' if wrong else 'ok':8} {file} ({result['seconds']} s)")
    for line in wrong + [f"{case} passed only at the second attempt" for case in result["flaky"]]:
        print(" " * 12 + line)
    sys.stdout.flush()
    return not wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="PATTERN",
                        help="only these files, such as 'jobs/*'")
    parser.add_argument("--jobs", type=int, default=2 * os.cpu_count(),
                        help="files that run at the same time (default: %(default)s)")
    parser.add_argument("--libraries", action="store_true",
                        help="run the tests of the client libraries, with today's libraries")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--resume", action="store_true",
                      help="skip the files whose stored result is as expected")
    mode.add_argument("--report", action="store_true", help="only print the stored results")
    args = parser.parse_intermixed_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    checkout = Checkout(PREVIOUS_RELEASE, args.libraries)
    differences = read_differences(DIFFERENCES.read_text(), args.libraries)
    for pattern in [*args.patterns, *differences]:
        if not fnmatch.filter(checkout.files(), pattern):
            parser.error(f"release {PREVIOUS_RELEASE} has no test file '{pattern}'")
    files = dict.fromkeys(file for pattern in args.patterns
                          for file in fnmatch.filter(checkout.files(), pattern))
    if not args.resume and not args.report:
        for file in files:
            checkout.result_path(file).unlink(missing_ok=True)

    def outcome(file):
        expected, stored = differences.get(file, set()), checkout.result(file)
        if not args.report and (stored is None or complaints(set(stored["failed"]), expected)):
            checkout.run(file, expected)
        return file, checkout.result(file), expected

    pool = concurrent.futures.ThreadPoolExecutor(args.jobs)
    try:
        together = pool.map(outcome, (file for file in files if file not in ALONE))
        passed = sum(report(*result) for result in together)
        passed += sum(report(*outcome(file)) for file in files if file in ALONE)
    finally:
        checkout.stopping.set()
        pool.shutdown(cancel_futures=True)
    print(f"{passed} of {len(files)} files are as expected; logs: {checkout.home}/results")
    return 0 if passed == len(files) else 1


if __name__ == "__main__":
    sys.exit(main())
