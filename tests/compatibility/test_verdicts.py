"""run.py overlooks no failure of a released test, and no outdated difference."""
import subprocess
import sys
import tempfile
import unittest

from run import DIFFERENCES, LAUNCHER, WHOLE_FILE, complaints, failed_cases, read_differences

SAMPLE = """
import os, unittest
class A(unittest.TestCase):
    def test_passes(self): pass
    def test_fails(self): self.fail()
    def test_raises(self):
        with self.subTest("part"): raise OSError
class B(A):
    @classmethod
    def setUpClass(cls): raise OSError
class HelpTest(unittest.TestCase):
    def test_examples_are_accepted(self): self.fail()
    def test_other(self): self.fail()
class C(unittest.TestCase):
    def test_exits(self): os._exit(0)
unittest.main()
"""


def failures_of(case):
    with tempfile.NamedTemporaryFile("w", suffix=".py") as file:
        print(SAMPLE, file=file, flush=True)
        done = subprocess.run([sys.executable, LAUNCHER, file.name, "-v", case],
                              capture_output=True, text=True, timeout=60, check=False)
    return failed_cases(done.returncode, done.stderr)


class VerdictTest(unittest.TestCase):
    def test_failures_are_read_from_the_output(self):
        self.assertEqual(failures_of("A.test_passes"), set())
        self.assertEqual(failures_of("A"), {"A.test_fails", "A.test_raises"})
        self.assertEqual(failures_of("B"), {WHOLE_FILE})
        self.assertEqual(failures_of("C"), {WHOLE_FILE})

    def test_a_test_that_could_change_the_host_does_not_run(self):
        self.assertEqual(failures_of("HelpTest"), {"HelpTest.test_other"})

    def test_exactly_the_listed_tests_must_fail(self):
        self.assertFalse(complaints({"A.a"}, {"A.a"}))
        self.assertTrue(complaints({"A.a", "A.b"}, {"A.a"}))
        self.assertTrue(complaints(set(), {"A.a"}))

    def test_a_difference_needs_a_reason(self):
        read_differences(DIFFERENCES.read_text())
        for line in ("a.py A.a:", "0.9.0 a.py A.a: it lost jobs"):
            self.assertRaises(ValueError, read_differences, line)

    def test_the_libraries_have_their_own_differences(self):
        text = "a.py A.a: it lost jobs\n--libraries b.py B.b: it refused an option"
        self.assertEqual(read_differences(text), {"a.py": {"A.a"}})
        self.assertEqual(read_differences(text, libraries=True), {"b.py": {"B.b"}})


if __name__ == "__main__":
    unittest.main()
