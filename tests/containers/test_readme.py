"""The README's two commands on a system without apt, such as macOS, where they use a container."""
import os
import pathlib
import re
import shutil
import tempfile
import unittest

from engine import CHECKOUT, EngineCase, podman, shell

# The programs of macOS that these commands could use. It has no MQTT clients.
PROGRAMS = "bash cat chmod cksum curl cut dirname env find grep mkdir rm sed sh sleep tar".split()
BUILD_S = 2 * 3600  # the container installs packages and compiles


def block(language, number=0):
    return re.findall(rf"^```{language}\n(.*?)^```", (CHECKOUT / "README.md").read_text(),
                      re.M | re.S)[number]


class ReadmeCase(EngineCase):
    def setUp(self):
        super().setUp()
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in PROGRAMS:
            (self.path / name).symlink_to(shutil.which(name))
        # Podman itself needs its helpers.
        (self.path / "podman").write_text(
            f"#!/bin/sh\nPATH='{os.environ['PATH']}' exec podman \"$@\"\n")
        (self.path / "podman").chmod(0o755)
        shutil.rmtree(CHECKOUT / "build", ignore_errors=True)
        self.quickstart, self.tests = block("bash"), block("bash", 1)

    def without_apt(self, commands):
        return shell(f"PATH={self.path}\n{commands}", timeout_s=BUILD_S)


class QuickstartTest(ReadmeCase):
    def test_the_quickstart_and_the_examples(self):
        output = self.without_apt(self.quickstart)
        self.assertRegex(output, "(?s)using the container.*Killed node 1.*20 distinct.*was called")
        settings = 'eval "$(deploy/quickstart.sh env)"\n'
        self.assertEqual(self.without_apt(settings + block("sh")), block("text"))
        self.assertIn("$queue/mail", self.without_apt(block("sh", 1)))
        # This machine's own client reaches the published ports.
        shell("""mosquitto_pub -p 8884 --cafile build/quickstart/tls/ca.crt -q 1 -t mail -m kept""")

        self.assertIn("Node 3 stopped", self.without_apt("deploy/quickstart.sh stop"))
        self.assertEqual(podman("ps", "--quiet").stdout, "")
        output = self.without_apt("deploy/quickstart.sh start\n" + settings + """
            avocetctl cluster status
            mosquitto_sub -q 1 -t '$queue/mail' -C 1 -W 30""")
        self.assertRegex(output, r"(?s)avocet3@.*\nkept\n")


class FirstTierTest(ReadmeCase):
    def test_a_usage_error_is_passed_on(self):
        output = self.without_apt("tests/run.sh nothing || echo status $?")
        self.assertRegex(output, "(?s)using the container.*has no stage 'nothing'.*status 2")
        self.assertEqual(podman("ps", "--quiet").stdout, "")

    def test_it_passes(self):
        self.assertRegex(self.without_apt(self.tests), r"\n\d{4,} passed, 0 failed")


if __name__ == "__main__":
    unittest.main(verbosity=2)
