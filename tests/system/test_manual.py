"""Runs the commands in the README and the manual, and checks their links.

Each page's `sh` blocks run in order, in one shell, against a fresh cluster from
deploy/quickstart.sh. Only the port numbers are changed. The lines of a `text`
block that directly follows must appear in the output, in order."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import textwrap
import unittest

import tier
from harness import AVOCETD
from ports import free_offset

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGES = [ROOT / "README.md", *sorted(ROOT.glob("docs/*.md"))]
ALL_PAGES = [*PAGES, ROOT / "CONTRIBUTING.md", *ROOT.glob("tests/*/README.md")]
PORTS = [1900, *(first + node for first in (1883, 8083, 8883, 17881, 18083)
                 for node in range(3))]
BLOCK = re.compile(r"^( *)```(\w*)\n(.*?)^\1```\n"
                   r"(?:\n *```text\n(.*?)^ *```\n)?", re.M | re.S)
SEPARATOR = "---- next block ----"
PAGE_TIMEOUT_S = 120
PARALLEL_PAGES = 3


def blocks(page, language):
    """Returns the (commands, expected output) pairs of a page."""
    return [(textwrap.dedent(code), textwrap.dedent(output))
            for _, tag, code, output in BLOCK.findall(page.read_text())
            if tag == language]


def run_page(page):
    """Returns the shell's exit status and its output."""
    return run_commands("".join(f"echo '{SEPARATOR}'\n{code}"
                                for code, _ in blocks(page, "sh")))


def run_commands(commands):
    offset = free_offset(PORTS)
    commands = re.sub(
        r"(?:(?<=-p )|(?<=127\.0\.0\.1:)|(?<=listener ))\d+",
        lambda port: str(int(port[0]) + offset), commands)
    script = ('deploy/quickstart.sh start\n'
              'eval "$(deploy/quickstart.sh env)"\n' + commands)
    with tempfile.TemporaryDirectory(prefix="avocet-manual-") as directory:
        for name in ("deploy", "plugins"):
            os.symlink(ROOT / name, os.path.join(directory, name))
        env = dict(os.environ,
                   AVOCET_QUICKSTART_DIR=f"{directory}/build/quickstart",
                   AVOCET_QUICKSTART_OFFSET=str(offset),
                   AVOCET_QUICKSTART_BIN=os.path.dirname(
                       os.path.abspath(AVOCETD)))
        output = pathlib.Path(directory, "output")
        with output.open("w") as file:
            shell = subprocess.Popen(
                ["bash", "-e", "-o", "pipefail", "-c", script], cwd=directory,
                env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file,
                start_new_session=True)
        try:
            status = shell.wait(PAGE_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            status = "timed out"
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
            shell.wait()
            subprocess.run([ROOT / "deploy/quickstart.sh", "stop"], env=env,
                           capture_output=True, timeout=60, check=True)
        return status, output.read_text(errors="replace")


def anchors(page):
    headings = re.findall(r"^#+ (.*)$", BLOCK.sub("", page.read_text()), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in headings}


class CommandTest(unittest.TestCase):
    def test_commands_succeed_and_print_what_the_page_shows(self):
        """PAGE=NAME selects one page. VERBOSE=1 prints the output."""
        pages = [page for page in PAGES if blocks(page, "sh") and
                 page.name.startswith(os.environ.get("PAGE", ""))]
        self.assertTrue(pages)
        with concurrent.futures.ThreadPoolExecutor(PARALLEL_PAGES) as pool:
            results = list(pool.map(run_page, pages))
        for page, (status, output) in zip(pages, results):
            if os.environ.get("VERBOSE"):
                print(f"==== {page.name}\n{output}")
            with self.subTest(page.name):
                self.assertEqual(status, 0, output)
                self.check_output(page, output)

    @tier.deep_only
    def test_the_readme_and_the_demo_run_again_on_a_used_cluster(self):
        (example, expected), = blocks(PAGES[0], "sh")
        other_order = "mosquitto_pub -p 1883 -q 1 -t orders/1/paid -m stale\n"
        status, output = run_commands(other_order.join(
            [example, example, "deploy/quickstart.sh demo\n"]))
        self.assertEqual(status, 0, output)
        for line in expected.splitlines():
            self.assertEqual(output.splitlines().count(line), 2, output)

    def check_output(self, page, output):
        printed = output.split(SEPARATOR + "\n")[1:]
        for (code, expected), actual in zip(blocks(page, "sh"), printed,
                                            strict=True):
            remaining = iter(actual.splitlines())
            for line in expected.splitlines():
                self.assertTrue(line in remaining,
                                f"no line {line!r} from\n{code}in\n{actual}")

    def test_commands_that_are_not_run_are_valid_shell(self):
        for page in ALL_PAGES:
            for code, _ in blocks(page, "bash"):
                result = subprocess.run(["bash", "-n"], input=code, text=True,
                                        capture_output=True, timeout=10)
                self.assertEqual(result.stderr, "", f"{page}:\n{code}")


class StructureTest(unittest.TestCase):
    def test_links_lead_to_files_and_headings(self):
        broken = []
        for page in ALL_PAGES:
            for link in re.findall(r"\]\((?!https?:)([^)]+)\)",
                                   page.read_text()):
                name, _, anchor = link.partition("#")
                target = page.parent / name if name else page
                if not target.exists() or (anchor and
                                           anchor not in anchors(target)):
                    broken.append(f"{page.relative_to(ROOT)}: {link}")
        self.assertEqual(broken, [])

    def test_source_paths_exist(self):
        missing = []
        for page in (*PAGES, ROOT / "CONTRIBUTING.md"):
            missing += [f"{page.name}: {path}" for path in re.findall(
                r"`((?:admin|base|broker|deploy|storage|tests|"
                r"(?:cluster|plugins)(?=/[a-z]+/))/[a-z_0-9/.]+)[` ]",
                page.read_text()) if not (ROOT / path).exists()]
        self.assertEqual(missing, [])

    def test_the_readme_is_short_and_lists_every_page(self):
        readme = PAGES[0].read_text()
        self.assertLessEqual(len(readme.splitlines()), 100)
        for page in PAGES[1:]:
            self.assertIn(f"(docs/{page.name})", readme)


if __name__ == "__main__":
    unittest.main(verbosity=2)
