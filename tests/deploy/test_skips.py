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

    def test_skipped_tests_are_listed_with_their_reasons(self):
        (self.directory / "some.py").write_text(SOME)
        (self.directory / "all.py").write_text(ALL)
        (self.directory / "CTestTestfile.cmake").write_text(
            f"add_test(some {sys.executable} some.py -v)\n"
            f"add_test(all {sys.executable} all.py -v)\n"
            f"add_test(quiet {sys.executable} some.py)\n")
        self.assertEqual(run("ctest", "--test-dir", self.directory).returncode, 0)
        listed = run("awk", "-f", ROOT / "tests/skipped.awk",
                     self.directory / "Testing/Temporary/LastTest.log")
        self.assertEqual(listed.stdout.splitlines(), [
            "test some A.test_chart: helm is not installed",
            "test all B.test_upgrade: no release",
            "file all",
            "test quiet: no reason was printed; run it with -v"], listed.stderr)

    def test_a_missing_release_fails_only_the_deep_tier(self):
        script = self.directory / "tests/deploy/released.sh"
        script.parent.mkdir(parents=True)
        shutil.copy(ROOT / "tests/deploy/released.sh", script)
        for tier, status in (("first", 0), ("deep", 1)):
            result = run(script, env=dict(os.environ, AVOCET_TEST_TIER=tier,
                                          GIT_DIR=str(self.directory / "none")))
            self.assertEqual((result.returncode, result.stdout), (status, ""), tier)
            self.assertIn("is not in the git history", result.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
