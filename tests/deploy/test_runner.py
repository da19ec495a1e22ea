"""tests/run.sh, on a small project, counts every crash and interruption as a failure."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROJECT = """cmake_minimum_required(VERSION 4.4)
project(small NONE)
enable_testing()
foreach(folder admin plugins deploy tests)
  add_subdirectory(${folder})
endforeach()
"""
TESTS = """add_custom_target(process_test_programs)
add_test(unit true)
set_tests_properties(unit PROPERTIES LABELS unit)
add_test(process ${CMAKE_CURRENT_SOURCE_DIR}/process.sh)
set_tests_properties(process PROPERTIES LABELS first)
"""
INTERRUPT = "kill -KILL 0"  # the process group, which last_line() has created


class RunnerTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("deploy/dependencies.sh", "deploy/supported.sh", "tests/clients/build.sh",
                     "tests/process.sh", "tests/venv.sh"):
            self.script(name, "true")
        self.script("deploy/toolchain.sh", 'echo "$PATH"')
        for name in ("tests/run.sh", "tests/report.py", "CMakePresets.json"):
            shutil.copy(ROOT / name, self.root / name)
        self.write("CMakeLists.txt", PROJECT)
        self.write("tests/CMakeLists.txt", TESTS)
        for folder in "admin", "plugins", "deploy":
            self.write(f"{folder}/CMakeLists.txt", "")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def script(self, name, command):
        self.write(name, f"#!/bin/sh\n{command}\n")
        os.chmod(self.root / name, 0o755)

    def last_line(self, command):
        done = subprocess.run(command.split(), cwd=self.root, text=True, capture_output=True,
                              timeout=120, check=False, start_new_session=True)
        return done.returncode, done.stdout.splitlines()[-1]

    def expect(self, command, passed, failed):
        self.assertEqual(self.last_line(command),
                         (int(failed > 0), f"{passed} passed, {failed} failed, 0 skipped"))

    def test_a_failure_counts_until_its_stage_is_resumed(self):
        for script, command in (("tests/process.sh", "false"),
                                ("tests/process.sh", INTERRUPT),
                                ("tests/clients/build.sh", INTERRUPT)):
            with self.subTest(script=script, command=command):
                self.script(script, command)
                self.assertNotEqual(self.last_line("tests/run.sh")[0], 0)
                self.script(script, "true")
                self.expect("tests/run.sh --resume unit", 1, 1)
                self.expect("tests/run.sh --resume", 2, 0)

    def test_a_tier_that_ends_early_has_failed(self):
        self.script("deploy/dependencies.sh", "false")
        self.assertEqual(self.last_line("tests/run.sh")[0], 1)
        self.expect("tests/report.py summary build/test-logs/first", 0, 1)

    def test_a_unit_test_that_does_not_build_has_failed(self):
        self.write("tests/CMakeLists.txt", TESTS + "add_custom_target(broken ALL COMMAND false)\n")
        self.expect("tests/run.sh", 2, 1)

    def test_a_stage_without_tests_has_failed(self):
        self.write("tests/CMakeLists.txt", TESTS.replace("first", "deep"))
        self.expect("tests/run.sh", 1, 1)

    def test_every_failure_of_ctest_counts(self):
        for verdict in ("***Exception: SegFault100.01 sec",
                        "***Failed  Error regular expression found in output. Regex=[x]100.01 sec",
                        "an unknown form"):
            with self.subTest(verdict):
                self.write("logs/suites/all/1/log",
                           "1/2 Test #1: good ....   Passed  100.01 sec\n"
                           f"2/2 Test #2: bad .....{verdict}\n\n"
                           "50% tests passed, 1 tests failed out of 2\n")
                self.expect("tests/report.py summary logs", 1, 1)


if __name__ == "__main__":
    unittest.main()
