"""Reads the code blocks of the manual, and runs them against a quickstart cluster."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import textwrap

import system_modules  # noqa: F401
from harness import AVOCETD
from ports import free_offset

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Those of the quickstart, of a fourth node, and one for a page's own server.
PORTS = [1900, *(first + node for first in (1883, 8083, 8883, 17881, 18083)
                 for node in range(4))]
PORT = re.compile(r"(?:(?<=-p )|(?<=127\.0\.0\.1:)|(?<=listener ))\d+(?!\d|\.\d)")
BLOCK = re.compile(r"^( *)```(\w*)\n(.*?)^\1```\n"
                   r"(?:\n *```text\n(.*?)^ *```\n)?", re.M | re.S)
SEPARATOR = "---- next block ----"
TIMEOUT_S = 120


def section(page, heading):
    """Returns the text below a heading, with its sub-sections."""
    text = page.read_text()
    prose = BLOCK.sub(lambda block: " " * len(block[0][:-1]) + "\n", text)
    start = re.search(rf"^(#+) {re.escape(heading)}$", prose, re.M)
    assert start, f"{page.name} has no heading {heading!r}"
    end = re.compile(rf"^#{{1,{len(start[1])}}} |\Z", re.M).search(prose, start.end())
    return text[start.end():end.start()]


def blocks(page, *languages, heading=None):
    """Returns the (commands, expected output) pairs of a page or of one section."""
    text = section(page, heading) if heading else page.read_text()
    return [(textwrap.dedent(code), textwrap.dedent(output))
            for _, tag, code, output in BLOCK.findall(text) if tag in languages]


def script_of(pairs):
    return "".join(f"echo '{SEPARATOR}'\n{code}" for code, _ in pairs)


def check_output(pairs, output):
    """Checks what script_of(pairs) has printed."""
    printed = output.split(SEPARATOR + "\n")[1:]
    for (code, expected), actual in zip(pairs, printed, strict=True):
        remaining = iter(actual.splitlines())
        for line in expected.splitlines():
            assert line in remaining, f"no line {line!r} from\n{code}in\n{actual}"


class Quickstart:
    """The cluster of deploy/quickstart.sh, in a temporary directory and on free ports."""

    def __enter__(self):
        self.offset = free_offset(PORTS)
        self.mqtt_ports = [1883 + self.offset + node for node in range(3)]
        with contextlib.ExitStack() as stack:
            self.directory = pathlib.Path(
                stack.enter_context(tempfile.TemporaryDirectory(prefix="avocet-manual-")))
            for name in ("clients", "deploy", "plugins"):
                os.symlink(ROOT / name, self.directory / name)
            self.home = self.directory / "build/quickstart"
            self.env = dict(os.environ,
                            AVOCET_QUICKSTART_DIR=str(self.home),
                            AVOCET_QUICKSTART_OFFSET=str(self.offset),
                            AVOCET_QUICKSTART_BIN=os.path.dirname(os.path.abspath(AVOCETD)))
            stack.callback(self._control, "stop")
            self._control("start")
            self._cleanup = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._cleanup.close()

    def _control(self, action):
        result = subprocess.run([ROOT / "deploy/quickstart.sh", action], env=self.env, text=True,
                                capture_output=True, timeout=TIMEOUT_S)
        assert result.returncode == 0, result.stdout + result.stderr

    def run(self, commands):
        """Runs commands in one shell, which stops at the first failure. Only the port numbers
        are changed. Returns the exit status and the output, and ends background jobs."""
        script = 'eval "$(deploy/quickstart.sh env)"\n' + PORT.sub(
            lambda port: str(int(port[0]) + self.offset), commands)
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            shell = subprocess.Popen(
                ["bash", "-e", "-o", "pipefail", "-c", script], cwd=self.directory, env=self.env,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
            try:
                status = shell.wait(TIMEOUT_S)
            except subprocess.TimeoutExpired:
                status = "timed out"
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(shell.pid, signal.SIGKILL)
                shell.wait()
            output.seek(0)
            return status, output.read()
