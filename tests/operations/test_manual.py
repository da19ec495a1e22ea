"""Runs the commands in the README and the manual.

Each page's `sh` blocks run in order, in one shell, against a fresh cluster from
deploy/quickstart.sh. Only the port numbers are changed. The lines of a `text`
block that directly follows must appear in the output, in order."""
import concurrent.futures
import os
import re
import subprocess
import unittest

import system_modules  # noqa: F401
import tier
from manual import ROOT, Quickstart, blocks, check_output, script_of
from testlib import page as performance

PAGES = [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
ALL_PAGES = [*PAGES, ROOT / "CONTRIBUTING.md", *ROOT.glob("tests/*/README.md"),
             *ROOT.glob("clients/*/README.md")]
# Other tests in this folder run the commands of these pages, under a probe.
RUNBOOKS = {"production.md", "troubleshooting.md"}
PARALLEL_PAGES = 3


def run_page(page):
    """Returns the shell's exit status and its output."""
    return run_commands(script_of(blocks(page, "sh")))


def run_commands(commands):
    with Quickstart() as cluster:
        return cluster.run(commands)


class CommandTest(unittest.TestCase):
    def test_commands_succeed_and_print_what_the_page_shows(self):
        """PAGE=NAME selects one page. VERBOSE=1 prints the output."""
        pages = [page for page in PAGES if blocks(page, "sh") and
                 page.name not in RUNBOOKS and
                 page.name.startswith(os.environ.get("PAGE", ""))]
        self.assertTrue(pages)
        with concurrent.futures.ThreadPoolExecutor(PARALLEL_PAGES) as pool:
            results = list(pool.map(run_page, pages))
        for page, (status, output) in zip(pages, results):
            if os.environ.get("VERBOSE"):
                print(f"==== {page.name}\n{output}")
            with self.subTest(page.name):
                self.assertEqual(status, 0, output)
                check_output(blocks(page, "sh"), output)

    @tier.deep_only
    def test_the_readme_and_the_demo_run_again_on_a_used_cluster(self):
        example, expected = blocks(PAGES[0], "sh")[0]
        other_order = "mosquitto_pub -p 1883 -q 1 -t orders/1/paid -m stale\n"
        status, output = run_commands(other_order.join(
            [example, example, "deploy/quickstart.sh demo\navocetctl clients list\n"]))
        self.assertEqual(status, 0, output)
        self.assertNotRegex(output, r"shop-\w{8}", "the demo left its session behind")
        for line in expected.splitlines():
            self.assertEqual(output.splitlines().count(line), 2, output)

    def test_commands_that_are_not_run_are_valid_shell(self):
        for page in ALL_PAGES:
            for code, _ in blocks(page, "bash"):
                result = subprocess.run(["bash", "-n"], input=code, text=True,
                                        capture_output=True, timeout=10)
                self.assertEqual(result.stderr, "", f"{page}:\n{code}")


class StructureTest(unittest.TestCase):
    def test_source_paths_exist(self):
        missing = []
        for page in (*PAGES, ROOT / "CONTRIBUTING.md"):
            missing += [f"{page.name}: {path}" for path in re.findall(
                r"`((?:admin|base|broker|deploy|storage|tests|"
                r"(?:cluster|plugins)(?=/[a-z]+/))/[a-z_0-9/.]+)[` ]",
                page.read_text()) if not (ROOT / path).exists()]
        self.assertEqual(missing, [])

    def test_the_readme_is_short(self):
        readme = PAGES[0].read_text()
        self.assertLessEqual(len(readme.splitlines()), 100)

    def test_copying_the_quickstart_does_not_start_the_tests(self):
        self.assertEqual([code.split("#")[0].split() for code, _ in blocks(PAGES[0], "bash")],
                         [["deploy/quickstart.sh"], ["tests/run.sh"]])


class FiguresTest(unittest.TestCase):
    """`tests/bench/run --save` writes the tables of the performance page and of the README."""

    def test_every_table_is_measured(self):
        self.assertEqual(re.findall(r"(.*)\n[|-]+\n(?!\|)", performance.PAGE.read_text()), [])

    def test_the_readme_repeats_the_page(self):
        self.assertEqual(performance.read(performance.README, "Figures"), performance.headlines())
        readme = performance.README.read_text()
        self.assertEqual(performance.with_memory_factor(readme), readme)

    def test_the_checklist_allows_about_the_measured_memory(self):
        def sizes(text):
            return [float(number) * (1000 if kilo else 1)
                    for number, kilo in re.findall(r"([\d.]+) (k?)B", text)]

        allowed = {row[0]: sizes(row[1])
                   for row in performance.read(ROOT / "docs/operations/production.md", "Memory")}
        with_tls, without_tls = allowed["Connections, with one node down"]
        for allowance, *place in (
                (with_tls, "TLS", "TLS 1.3, X25519", "Memory of an idle connection"),
                (without_tls, "Footprint", "Connection without TLS", "Size"),
                (*allowed["Retained messages"], "Footprint", "Retained message", "Size"),
                (*allowed["Delayed messages"], "Footprint", "Delayed message", "Size")):
            with self.subTest(place[1]):
                measured, = sizes(performance.cell(*place))
                self.assertTrue(0.8 <= allowance / measured <= 2.5, (allowance, measured))


if __name__ == "__main__":
    unittest.main(verbosity=2)
