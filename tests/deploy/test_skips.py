"""Tests that cannot run are reported, and the deep tier needs the releases."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SOME = '''
import unittest
class A(unittest.TestCase):
    def test_runs(self): pass
    @unittest.skip("helm is not installed")
    def test_chart(self):
        """A description."""
    @unittest.skip("only in the deep tier")
    def test_long(self): pass
unittest.main()
'''
ALL = '''
import unittest
@unittest.skip("no release")
class B(unittest.TestCase):
    def test_upgrade(self): pass
unittest.main()
'''


def run(*words, **options):
    return subprocess.run(words, text=True, capture_output=True, timeout=60, check=False, **options)


class Skips(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def attempt(self, number, **tests):
        """Runs ctest as tests/run.sh does. Each test is the arguments of Python."""
        directory = self.directory / "suites/all" / str(number)
        directory.mkdir(parents=True)
        (directory / "some.py").write_text(SOME)
        (directory / "all.py").write_text(ALL)
        (directory / "CTestTestfile.cmake").write_text("".join(
            f"add_test({name} {sys.executable} {words})\n" for name, words in tests.items()))
        (directory / "log").write_text(run("ctest", "--test-dir", directory).stdout)
        result = run(ROOT / "tests/report.py", "summary", self.directory)
        return result.returncode, result.stdout.splitlines()

    def test_skipped_tests_are_listed_with_their_reasons(self):
        (self.directory / "left-out").write_text("one\ntwo\n")
        status, lines = self.attempt(1, some="some.py -v", all="all.py -v", quiet="all.py")
        self.assertEqual((status, lines[-6:]), (0, [
            "some (all) A.test_chart: helm is not installed",
            "all (all) B.test_upgrade: no release",
            "quiet (all) a test: no reason was printed; run it with -v", "",
            "The other tiers have 1 more test cases in these files, and 2 more test files; "
            "see CONTRIBUTING.md.",
            "1 passed, 0 failed, 3 skipped"]))

    def test_a_skipped_unit_test_is_counted_once(self):
        output = self.directory / "unit.py"
        output.write_text('print("[SKIPPED] listens: no IPv6 here")\n'
                          'print("[====] Synthesis: Tested: 2 | Passing: 2 | Failing: 0")\n')
        self.assertEqual(self.attempt(1, unit=output)[1][-3:], [
            "unit (all) listens: no IPv6 here", "", "2 passed, 0 failed, 1 skipped"])

    def test_a_resumed_run_keeps_what_has_passed(self):
        status, lines = self.attempt(1, good="-V", bad="missing.py")
        self.assertEqual((status, lines[-1]), (1, "1 passed, 1 failed, 0 skipped"))
        self.assertIn("-- bad (all)", lines)
        passed = run(ROOT / "tests/report.py", "passed", self.directory / "suites/all")
        self.assertEqual(passed.stdout, "good\n")
        status, lines = self.attempt(2, bad="-V")
        self.assertEqual((status, lines[-1]), (0, "2 passed, 0 failed, 0 skipped"))

    def test_a_missing_release_fails_only_the_deep_tier(self):
        script = self.directory / "tests/deploy/released.sh"
        script.parent.mkdir(parents=True)
        shutil.copy(ROOT / "tests/deploy/released.sh", script)
        for tier, status in (("second", 0), ("deep", 1)):
            result = run(script, env=dict(os.environ, AVOCET_TEST_TIER=tier,
                                          GIT_DIR=str(self.directory / "none")))
            self.assertEqual((result.returncode, result.stdout), (status, ""), tier)
            self.assertIn("is not in the git history", result.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
