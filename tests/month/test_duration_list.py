"""durations.txt agrees with the product's source, and with the tests that it names."""
import re
import unittest

import durations


class DurationListTest(unittest.TestCase):
    def test_the_list_has_every_duration_of_the_source(self):
        found = set((durations.options() | durations.long_constants()).items())
        listed = {(name, entry.value) for name, entry in durations.listed().items()
                  if not name.startswith("+")}
        self.assertFalse(found - listed, f"add these to {durations.LIST}")
        self.assertFalse(listed - found, f"remove these from {durations.LIST}")

    def test_the_list_names_the_tests_that_exist(self):
        tests = {name for path in durations.LIST.parent.glob("test_*_durations.py")
                 for name in re.findall(r"def (test_\w+)", path.read_text())}
        self.assertEqual({entry.test for entry in durations.listed().values()} - {None}, tests)

    def test_the_tests_in_other_folders_exist(self):
        for file, name in re.findall(r" (test_\w+\.\w+):(\w+)$", durations.LIST.read_text(), re.M):
            paths = (durations.ROOT / "tests").rglob(file)
            self.assertTrue(any(name in path.read_text() for path in paths), f"{file}:{name}")


if __name__ == "__main__":
    unittest.main()
