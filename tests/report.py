#!/usr/bin/env python3
"""Reads the logs that tests/run.sh leaves in build/test-logs/TIER.

    report.py summary TIER_DIRECTORY...   prints the result; the exit status is 1 after a failure
    report.py passed SUITE_DIRECTORY      prints the ctest names that need not run again

A tier has a file steps/NAME for each command, and a directory suites/NAME/ATTEMPT for each run of
ctest. The latest result of a test counts. The unit is a test case of Criterion or unittest. Any
other program is one case, and so is a build that fails."""
import collections
import pathlib
import re
import sys

DEEP_REASON = "only in the deep tier"
FAILURE_LINES = 25
SLOWEST = 10
# From 100 seconds on, no space need precede the time: "SegFault100.01 sec".
VERDICT = re.compile(r"^ *\d+/\d+ Test +#\d+: (\S+) \.*\s*(.*?) *([\d.]+) sec$", re.M)
Result = collections.namedtuple("Result", "name passed seconds output")


def read(path):
    return path.read_text(errors="replace") if path.exists() else ""


def attempts(suite):
    return sorted(suite.glob("[0-9]*"), key=lambda path: int(path.name))


def suite_results(suite):
    results = {}
    for attempt in attempts(suite):
        # An interrupted ctest leaves the log with a suffix.
        log = "".join(map(read, attempt.glob("Testing/Temporary/LastTest.log*")))
        outputs = dict(re.findall(r"^\d+/\d+ Test: (\S+)\n.*?^-{58}\n(.*?)<end of output>", log,
                                  re.M | re.S))
        for name, verdict, seconds in VERDICT.findall(read(attempt / "log")):
            if "(Disabled)" not in verdict:
                results[name] = Result(name, verdict == "Passed", float(seconds),
                                       outputs.get(name, "") + verdict)
    return results.values()


def is_complete(suite, results):
    """Whether the last ctest ran to its end, and `results` has every failure that it counted."""
    log = "".join(read(attempt / "log") for attempt in attempts(suite)[-1:])
    if totals := re.findall(r"^\d+% tests passed(?:, (\d+) tests failed)? out of", log, re.M):
        return int(totals[-1] or 0) <= sum(not r.passed for r in results)
    # A resumed run may have nothing left to do.
    return bool(results and re.search("^No tests were found", log, re.M))


def tier_results(tier):
    for suite in sorted(tier.glob("suites/*")):
        results = list(suite_results(suite))
        if not is_complete(suite, results):
            results.append(Result("ctest", False, 0, f"results are missing; see {suite}"))
        for result in results:
            yield result._replace(name=f"{result.name} ({suite.name})")
    for step in sorted(tier.glob("steps/*")):
        status, seconds, name = read(step).strip().split(" ", 2)
        yield Result(name, status == "0", float(seconds), "")


def total(pattern, text):
    return sum(map(int, re.findall(pattern, text, re.M)))


def skips_in(output):
    """Returns (case, reason) for each test that unittest has skipped."""
    skips, case = [], ""
    for line in output.splitlines():
        if found := re.search(r"\(__main__\.([^)]+)\)", line):
            case = found[1]
        if found := re.search(r"""(?:^|\.\.\. )skipped ['"](.*)['"]$""", line):
            skips.append((case, found[1]))
    unlisted = total(r"^(?:OK|FAILED) \(.*skipped=(\d+)", output) - len(skips)
    return skips + [("a test", "no reason was printed; run it with -v")] * unlisted


def all_skips_in(output):
    """Also those of tests/support/skip.h, which Criterion does not count as tested."""
    return skips_in(output) + re.findall(r"\[SKIPPED\] (\w+): (.*)", output)


def count(result):
    """Returns the numbers of passed and of failed cases."""
    output = result.output
    cases = r"(?:^Ran |Synthesis: Tested: )(\d+) (?:tests? in|\|)"
    ran = total(cases, output) if re.search(cases, output, re.M) else int(
        not result.name.startswith("build: "))
    failed = 0 if result.passed else max(
        1, total(r"(?:\| Failing: |^FAILED \(failures=)(\d+)", output)
        + total(r"^FAILED \(.*errors=(\d+)", output))
    return max(0, ran - failed - len(skips_in(output))), failed


def section(title, lines):
    if lines:
        print(f"\n== {title}", *lines, sep="\n")


def summary(tiers):
    results = [result for tier in tiers for result in tier_results(tier)]
    skips = [f"{r.name} {case}: {reason}"
             for r in results for case, reason in all_skips_in(r.output)]
    skipped = [line for line in skips if DEEP_REASON not in line]
    counts = list(map(count, results))
    passed, failed = sum(c[0] for c in counts), sum(c[1] for c in counts)
    files = set.intersection(*(set(read(tier / "left-out").split()) for tier in tiers))
    section("slowest", [f"{r.seconds:5.0f} sec {r.name}"
                        for r in sorted(results, key=lambda r: -r.seconds)[:SLOWEST]])
    section("tests that could not run here", skipped)
    section("what failed", [line for r in results if not r.passed
                            for line in ["-- " + r.name, *r.output.splitlines()[-FAILURE_LINES:]]])
    print()
    if files or len(skips) > len(skipped):
        print(f"The other tiers have {len(skips) - len(skipped)} more test cases in these files, "
              f"and {len(files)} more test files; see CONTRIBUTING.md.")
    print(f"{passed} passed, {failed} failed, {len(skipped)} skipped")
    return int(failed > 0 or passed == 0)


def main():
    paths = list(map(pathlib.Path, sys.argv[2:]))
    if paths and sys.argv[1] == "summary":
        return summary(paths)
    if paths and sys.argv[1] == "passed":
        sys.stdout.writelines(r.name + "\n" for r in suite_results(paths[0]) if r.passed)
        return 0
    return __doc__


if __name__ == "__main__":
    sys.exit(main())
