"""Runs a released test file as a program, without the few tests that are unsafe or invalid.

    launcher.py FILE [ARGUMENT...]

The variable LEFT_OUT can name further tests as CLASS.TEST, separated by spaces. ONLY selects
tests in the same way; unlike an argument, it also finds classes that the file generates."""
import os
import runpy
import sys
import unittest

LEFT_OUT = {
    # It runs every example in today's help. A newer one, such as "cluster install", can change
    # this host.
    "HelpTest.test_examples_are_accepted",
    # Its node connects to a port that the test has not reserved.
    "FileTest.test_cluster_lines_without_effect_are_told",
    *os.environ.get("LEFT_OUT", "").split(),
}
ONLY = set(os.environ.get("ONLY", "").split())


def selected_tests(case):
    return [name for name in unittest.TestLoader().getTestCaseNames(case)
            if LEFT_OUT.isdisjoint({name, f"{case.__name__}.{name}"})
            and (not ONLY or f"{case.__name__}.{name}" in ONLY)]


if __name__ == "__main__":
    unittest.defaultTestLoader.getTestCaseNames = selected_tests
    del sys.argv[0]
    sys.path[0] = os.path.dirname(sys.argv[0])
    runpy.run_path(sys.argv[0], run_name="__main__")
