"""Runs the README's examples against the quickstart's cluster, as test_manual.py does."""
import re
import sys
import unittest

from manual import ROOT, blocks, check_output
from test_manual import run_commands, run_page

README = ROOT / "README.md"


class ReadmeTest(unittest.TestCase):
    def test_commands_succeed_and_print_what_it_shows(self):
        status, output = run_page(README)
        self.assertEqual(status, 0, output)
        check_output(blocks(README, "sh"), output)

    def test_the_shop_of_the_readme_prints_what_its_comment_says(self):
        (program, _), = blocks(README, "python")
        status, output = run_commands(
            f"cat >shop.py <<'END'\n{program}END\n"
            f"PYTHONPATH='{ROOT}/clients/python' {sys.executable} -u shop.py >printed &\n"
            "until grep -qs closed printed; do kill -0 $!; sleep 0.1; done\n"
            "kill $!; wait $!; cat printed\n")
        self.assertEqual(status, 0, output)
        self.assertEqual(output.splitlines(), re.findall(r'"(shop/\w+ \d)"', program))


if __name__ == "__main__":
    unittest.main()
